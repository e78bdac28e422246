//! `vm`: the argument is a machine, and the text that ends it.

use nova_executors::vm::{Argument, argument, result};
use serde_json::json;

use crate::task;

#[test]
fn an_argument_is_a_machine_and_the_text_that_ends_it() {
    let Argument { spec, until, .. } =
        argument(&task("vm", &json!({ "memory": 8.0, "kernel": "k", "until": "ready" }))).unwrap();
    assert_eq!((spec.memory, spec.cpus, until.as_deref()), (8, 1, Some("ready")));
    let refused = |with| argument(&task("vm", &with)).unwrap_err().message;
    assert_eq!(refused(json!({ "memory": 8 })), "vm: a machine needs a disk or a kernel to start");
    assert_eq!(
        refused(json!({ "memory": "8", "kernel": "k" })),
        "vm: 'memory' must be a whole number from 0, not text"
    );
    assert_eq!(
        refused(json!({ "memory": 8, "kernel": "../k" })),
        "vm: kernel: '../k' is not a file in the image folder"
    );
    assert_eq!(
        refused(json!({ "memory": 8, "disks": [{}] })),
        "vm: disks[0]: size: 1 to 67108864 (MiB), unless there is an image"
    );
}

#[test]
fn the_last_complete_lines_of_the_console_are_the_result() {
    let machine = argument(&task("vm", &json!({ "memory": 8, "kernel": "k" }))).unwrap();
    assert!(!machine.is_done("+ echo nova-exit: 0\nnova-exit: 1") && machine.is_done("nova-exit: 12\r\n"));
    let output = result("nova-output: 1\r\nnova-output: [12345678901234567890123]\r\nnova-exit: 0\r\n", "a").unwrap();
    assert!(output.ends_with(br#""output":[12345678901234567890123]}"#), "{output:?}");
    let codes = ["nova-exit: 12\n", "nova-exit: x\n", "nova-output: {\n"].map(|it| result(it, "a").unwrap_err().code);
    assert_eq!(codes, ["vm.exit.12", "vm.bad_output", "vm.bad_output"]);
}

//! What a real operating system sees: input, user data and networks.

use std::process::Command;

use nova_testkit::Guest;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{Fleet, eventually};
use crate::rig::{SOON, text};

async fn start(settings: &[&str]) -> Fleet {
    let fleet = Fleet::with(&["a", "b"], settings).await;
    Guest::Linux.build(&fleet.dir.path().join("images/vmlinuz")).unwrap_or_else(|error| panic!("{}", error.chain()));
    fleet
}

fn linux(script: &str, mut more: Value) -> Value {
    (more["memory"], more["cloudInit"]) = (128.into(), script.into());
    (more["kernel"], more["initrd"]) = ("vmlinuz".into(), "initrd".into());
    // The check of the timer fails if the emulation is slow.
    more["commandLine"] = "console=ttyS0 quiet no_timer_check panic=-1".into();
    more
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_hands_input_to_linux_and_gets_its_output_or_waits_for_its_port() {
    let it = start(&[]).await;
    let echo = linux("echo \"nova-output: [$(cat)]\"", json!({ "input": "${ input }" }));
    let serve = linux("echo listening; sleep 3; nc -ll -p 7 -e cat", json!({ "untilPort": 7 }));
    let steps = json!([{ "id": "echo", "type": "vm", "with": echo }, { "id": "serve", "type": "vm", "with": serve }]);
    let spec = json!({ "do": steps, "output": "${ [nodes.echo.output.output, nodes.serve.output.console] }" });
    let workflow =
        json!({ "apiVersion": "nova/v1", "kind": "Workflow", "metadata": { "name": "linux" }, "spec": spec });
    it.dev.apply(&workflow.to_string()).await;
    let begun = it.dev.run("linux", json!({ "name": "Zoë" })).await;
    let done = it.dev.ended(begun["id"].as_str().unwrap()).await;
    assert_eq!(done["output"][0], json!([{ "name": "Zoë" }]), "{done:#}");
    assert!(done["output"][1].as_str().unwrap().contains("listening"), "{done:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_over_a_bridge_survives_a_migration() {
    const INSIDE: &str = "NOVA_TEST_OWN_NETWORK";
    if std::env::var_os(INSIDE).is_none() {
        let network = "ip link set lo up && ip link add br0 address 02:00:00:00:00:01 type bridge && \
            ip address add 10.0.2.2/24 dev br0 && ip link set br0 up && exec \"$0\" a_connection_over_a_bridge";
        // Downloads are only possible out here.
        Guest::Linux.build(&tempfile::tempdir().unwrap().path().join("vmlinuz")).unwrap();
        let mut again = Command::new("unshare");
        again.args(["--net", "sh", "-c", network]).arg(std::env::current_exe().unwrap()).env(INSIDE, "1");
        let output = again.output().unwrap();
        return assert!(text(&output.stdout).contains("1 passed"), "{}{}", text(&output.stdout), text(&output.stderr));
    }
    let it = start(&["bridge=br0"]).await;
    it.create_as(linux("nc -ll -p 7 -e cat", json!({ "name": "web", "host": "a", "network": "bridge" }))).await;
    it.is("web", "running").await;
    let mut stream =
        eventually("its port", async || TcpStream::connect("10.0.2.15:7").await.map_err(|it| it.to_string())).await;
    for (byte, to) in [(1, "b"), (2, "a")] {
        assert_eq!(it.nova("vm migrate web"), format!("web runs on {to}\n"));
        stream.write_u8(byte).await.unwrap();
        assert_eq!(tokio::time::timeout(SOON, stream.read_u8()).await.unwrap().unwrap(), byte);
    }
}

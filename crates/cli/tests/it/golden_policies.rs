//! This build opens a directory with pauses, limits and usage. The ignored test writes the archive of a new format.

use serde_json::json;

use crate::golden_constructs::{pack, unpack};
use crate::rig::{Dev, NOOP};

const ARCHIVE: &str = "crates/cli/tests/golden/format-4.tar.gz";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pauses_limits_and_usage_are_still_known() {
    let (dir, known) = unpack(ARCHIVE);
    let dev = Dev::start_in(dir, &[]);
    dev.until_says("pool list", "default default 0 2 0 for noop").await;
    dev.until_says("quota list", "of 1000").await;
    for (reason, release) in
        [("pause", "workflow resume paused"), ("limit", "pool limit default --workflow noop --remove")]
    {
        let id = known[reason].as_str().unwrap();
        dev.until_says(&format!("explain {id} -o json"), &format!("\"reason\": \"{reason}\"")).await;
        dev.says(release);
        assert_eq!(dev.ended(id).await["state"], "COMPLETED");
    }
    dev.until_says("usage --since 2026-01-01 --total", "default 2 2 0 0 1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes the archive of a new format"]
async fn write() {
    let mut dev = Dev::start();
    dev.apply(NOOP).await;
    dev.workflow("paused", "do: [{ id: a, type: set }]").await;
    for command in [
        "workflow pause paused",
        "pool limit default 0 --workflow noop",
        "pool weight default 2",
        "quota set --attempts 1000",
    ] {
        dev.says(command);
    }
    let known = json!({ "pause": dev.begin("paused").await, "limit": dev.begin("noop").await });
    assert!(
        dev.nova(&["admin", "snapshot", "--coordinator", &format!("http://{}", dev.coordinator())]).status.success()
    );
    assert!(dev.stop().success());
    pack(dev.dir.path(), &known, ARCHIVE);
}

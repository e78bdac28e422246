//! `nova apply` with a folder.

use crate::rig::{Dev, NOOP, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_namespace_follows_a_folder_and_a_mistake_changes_nothing() {
    let (dev, folder) = (Dev::start(), tempfile::tempdir().unwrap());
    let write = |name: &str, bytes: &[u8]| {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).and_then(|()| std::fs::write(path, bytes)).unwrap();
    };
    let apply = |flags: &[&str]| {
        let output = dev.nova(&[&["apply", "-f", folder.path().to_str().unwrap(), "--prune"], flags].concat());
        if output.status.success() {
            return Ok(text(&output.stdout));
        }
        assert_eq!(text(&output.stdout), "");
        Err(text(&output.stderr))
    };
    assert!(apply(&["--yes"]).unwrap_err().contains("has no workflows"));

    let utf16: Vec<u8> = format!("\u{feff}{NOOP}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    write("noop.YAML", &utf16);
    write("noop-test.yaml", b"{ workflow: noop.YAML, tests: [] }");
    write(".github/ci.yml", b"on: push");
    write("team/a.yml", b"{ id: nightly, workflow: old, type: cron, schedule: '0 3 * * *' }");
    write("team/b.yml", NOOP.replace("name: noop", "name: old").as_bytes());
    assert_eq!(apply(&[]).unwrap(), "noop version 1 stored\nold version 1 stored\ntrigger nightly stored\n");

    let wrong = [
        ("{ spec: [", "b.yml:1"),
        (NOOP, "both have the workflow noop"),
        ("{ id: x, workflow: noop, type: cron }", "schedule"),
    ];
    for (document, why) in wrong {
        write("team/b.yml", document.as_bytes());
        let said = apply(&["--yes"]).unwrap_err();
        assert!(said.contains(why), "{said}");
    }
    std::fs::remove_dir_all(folder.path().join("team")).unwrap();
    assert!(apply(&[]).unwrap_err().contains("Remove trigger nightly, workflow old?"));
    assert_eq!(apply(&["--yes"]).unwrap(), "noop version 1 unchanged\ntrigger nightly removed\nworkflow old removed\n");
    assert_eq!(dev.get("/workflows/old").await.0, 404);
}

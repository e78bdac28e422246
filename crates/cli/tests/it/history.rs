//! The history in PostgreSQL, its retention, metering and quotas.

use std::path::Path;

use nova_testkit::{Postgres, until};
use serde_json::{Value, json};

use crate::rig::{Dev, NOOP, SOON};

fn contents(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(all) => all.map(|it| contents(&it.unwrap().path())).collect(),
        Err(_) => String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned(),
    }
}

fn id(execution: &Value) -> &str {
    execution["id"].as_str().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_moves_to_postgres_and_work_goes_on_while_that_is_down() {
    let (mut server, dev) = (Postgres::start().unwrap(), Dev::start());
    dev.workflow("order", "history: { labels: { customer: customer.id } }, do: [{ id: a, type: task, kind: noop }]")
        .await;
    let first = dev.run("order", json!({ "customer": { "id": 7 } })).await;
    dev.ended(id(&first)).await;
    let (config, file) = (dev.dir.path().join("moved.toml"), dev.dir.path().join("data/api/history.db"));
    let settings =
        format!("cluster = '{}'\nhistory = {file:?}\nhistory_url = '{}'", nova_all_in_one::CLUSTER, server.url());
    std::fs::write(&config, &settings).unwrap();
    dev.until_says(&format!("admin move-history --config {}", config.display()), "is copied").await;
    assert!(!dev.says(&format!("serve api --print-config --config {}", config.display())).contains("postgres://"));
    server.stop();
    let dev = Dev::with_api(dev.kill(), &settings, &[]);
    let second = dev.run("order", json!({ "customer": { "id": 8 }, "large": "x".repeat(20_000) })).await;
    assert_eq!(second["state"], "COMPLETED");
    assert_eq!(dev.get("/executions").await.1["detail"], "the history database does not answer");
    server.restart().unwrap();
    for (customer, execution) in [(7, first), (8, second)] {
        dev.until_says(&format!("list executions --label customer={customer} -o wide"), id(&execution)).await;
    }
    dev.until_says("usage --since 1h", "default order 2 2 0 0 2").await;
    dev.until_says("usage --since 1h --total", "default 2 2 0 0 2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_executions_are_archived_and_deleted_unless_others_need_them() {
    let archive = tempfile::tempdir().unwrap();
    let settings = format!(
        "retention = {{ interval = '200ms', completed = '1ms', logs = '1ms', archive = {:?} }}",
        archive.path()
    );
    let dev = Dev::with_api(tempfile::tempdir().unwrap(), &settings, &[]);
    dev.apply(NOOP).await;
    let steps = "do: [{ id: a, type: workflow, workflow: noop }, { id: b, type: process, with: { argv: [sh, -c, 'echo line >&2'] } }]";
    dev.workflow("kept", &format!("history: {{ keep: {{ completed: 1d }} }}, {steps}")).await;
    dev.workflow("fails", "do: [{ id: a, type: task, kind: fail }]").await;
    let (kept, _) = (dev.run("kept", json!({})).await, dev.run("fails", json!({})).await);
    let large = "x".repeat(20_000);
    let expired = dev.run("noop", json!({ "large": large })).await;
    dev.until_says(&format!("get execution {}", id(&expired)), "not found").await;
    dev.until_says(&format!("logs {} -o json", id(&kept)), "\"lines\": []").await;
    let lines: Vec<Value> = contents(archive.path()).lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!((id(&lines[0]["execution"]), &lines[1]["event"]["input"]["large"]), (id(&expired), &json!(large)));
    assert_eq!(dev.get("/executions").await.1["executions"].as_array().unwrap().len(), 3);
    assert!(!contents(dev.dir.path()).contains(&large));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_on_cpu_time_refuses_submissions_until_it_is_raised() {
    let dev = Dev::start();
    dev.apply(NOOP).await;
    dev.workflow(
        "busy",
        "do: [{ id: a, type: process, with: { argv: [sh, -c, 'ulimit -t 2; while :; do :; done'] } }]",
    )
    .await;
    dev.until_says("quota set --workflow busy --cpu 1s", "busy month open 0 of 1").await;
    dev.ended(&dev.begin("busy").await).await;
    let csv = dev.says("usage --since 1h --csv");
    let cpu_ms: u32 = csv.rsplit(',').next().unwrap().parse().unwrap();
    assert!(csv.contains("\"default\",\"busy\",1,0,1,0,1,") && (1_000..4_000).contains(&cpu_ms), "{csv}");
    dev.workflow("busy", "do: [{ id: a, type: set }]").await;
    let refused = || async {
        let (_, body) = dev.submit(&json!({ "workflow": "busy" }), &[]).await;
        if body["code"] == "quota.reached" { Ok(()) } else { Err(body.to_string()) }
    };
    until("the quota", SOON, refused).await.unwrap();
    dev.run("noop", json!({})).await;
    dev.says("quota set --workflow busy --cpu 1h");
    dev.run("busy", json!({})).await;
}

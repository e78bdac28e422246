//! Inputs, arguments and outputs that do not fit into the replicated state.

use std::path::Path;

use axum::extract::DefaultBodyLimit;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::end_to_end::serve;
use crate::rig::Dev;

const WORKFLOW: &str = r#"
apiVersion: nova/v1
kind: Workflow
metadata: { name: large }
spec:
  vars: { kept: null }
  nodes:
    - { id: list, type: http, with: { url: "${ input.url }/items" } }
    - { id: names, type: http, with: { url: "${ input.url }/items" }, output: "${ output.body.map(it, it.name) }" }
    - { id: on, type: task, kind: echo, needs: [list], with: "${ nodes.list.output }" }
    - { id: post, type: http, needs: [on], with: { method: POST, url: "${ input.url }/count", json: "${ nodes.on.output.body }" },
        output: "${ output.body }", set: { kept: "${ nodes.on.output.body }" } }
    - { id: both, type: merge, needs: [on, list] }
  output: { count: "${ nodes.post.output }", first: "${ nodes.names.output[0] }", merged: "${ nodes.both.output.on.body.size() }",
            kept: "${ vars.kept.size() }", text: "${ input.text.size() }" }
"#;

fn items(count: usize) -> Value {
    (0..count).map(|n| json!({ "name": format!("item {n}"), "note": "x".repeat(100) })).collect()
}

fn shop(count: usize) -> Router {
    let counted = |Json(items): Json<Value>| async move { Json(json!(items.as_array().map(Vec::len))) };
    Router::new()
        .route("/items", get(move || async move { Json(items(count)) }))
        .route("/count", post(counted))
        .layer(DefaultBodyLimit::disable())
}

/// Number of objects, without the texts of workflows.
fn stored(dir: &Path) -> usize {
    let files = |folder: &Path| {
        let all = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
        all.filter(|it| !it.ends_with("sources")).collect::<Vec<_>>()
    };
    let executions = files(&dir.join("data/payloads")).into_iter().flat_map(|namespace| files(&namespace));
    executions.flat_map(|execution| files(&execution)).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_of_some_mib_are_fetched_handed_on_read_and_shown() {
    let (dev, url) = (Dev::start(), serve(shop(5_000)).await);
    dev.apply(WORKFLOW).await;
    let text = "ä".repeat(1_000_000);
    let done = dev.run("large", json!({ "url": url, "text": text })).await;
    assert_eq!(done["state"], "COMPLETED", "{done:#}");
    let counted = json!({ "count": 5_000, "first": "item 0", "merged": 5_000, "kept": 5_000, "text": 1_000_000 });
    assert_eq!(done["output"], counted);
    let id = done["id"].as_str().unwrap();
    let (_, execution) = dev.get(&format!("/executions/{id}")).await;
    assert_eq!(execution["input"]["text"], text);
    let nodes = execution["nodes"].as_array().unwrap();
    let node = |name: &str| &nodes.iter().find(|node| node["path"] == name).unwrap()["output"];
    assert_eq!(node("on")["body"], items(5_000));
    // The output that is passed on is the same stored object: it is neither read nor written again.
    let (list, on) = (node("list"), node("on"));
    assert_eq!(list, on);
    let (_, events) = dev.get(&format!("/executions/{id}/events")).await;
    let accepted = &events["events"][0]["input"]["text"];
    assert_eq!(accepted, &json!(text));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_output_outlives_a_kill_and_is_one_object_however_often_it_is_handed_on() {
    let dev = Dev::start();
    dev.apply(
        r#"{ apiVersion: nova/v1, kind: Workflow, metadata: { name: on }, spec: { do: [
            { id: a, type: task, kind: echo, with: "${ input }" }, { id: b, type: task, kind: echo, with: "${ nodes.a.output }" },
            { id: c, type: transform, with: "${ nodes.b.output }" } ] } }"#,
    )
    .await;
    let input = json!({ "text": "x".repeat(20_000) });
    let done = dev.run("on", input.clone()).await;
    assert_eq!(done["output"], input, "{:?}", done["error"]);
    assert_eq!(stored(dev.dir.path()), 1);
    let id = done["id"].as_str().unwrap().to_owned();
    let dev = Dev::start_in(dev.kill(), &[]);
    assert_eq!(dev.ended(&id).await["output"], input);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_above_the_limit_is_refused_and_leaves_nothing() {
    let dev = Dev::start();
    dev.apply(crate::rig::NOOP).await;
    let body = json!({ "workflow": "noop", "input": { "text": "x".repeat(8 << 20) } });
    let (status, problem) = dev.submit(&body, &[]).await;
    assert_eq!((status, &problem["code"]), (413, &json!("limit.payload")), "{problem:#}");
    // A repeated key starts no execution, so the input of the repeat is deleted.
    let body = json!({ "workflow": "noop", "input": { "text": "x".repeat(1 << 20) } });
    for _ in 0..2 {
        let (status, answer) = dev.submit(&body, &[("idempotency-key", "one"), ("prefer", "wait=30")]).await;
        assert!(status == 201 || status == 200, "{answer:#}");
    }
    let one = async || match stored(dev.dir.path()) {
        1 => Ok(()),
        count => Err(format!("{count} inputs")),
    };
    nova_testkit::until("one input is left", crate::rig::SOON, one).await.unwrap();
}

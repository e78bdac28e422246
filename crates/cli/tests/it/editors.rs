//! The routes for editors, as far as the tests of the console do not use them.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use crate::rig::{Dev, answer};

async fn ask(dev: &Dev, method: Method, path: &str, body: Value) -> (u16, Value) {
    answer(dev.http.request(method, dev.path(path)).json(&body).send().await.unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_changed_one_by_one_against_a_base_version() {
    let dev = Dev::start();
    dev.workflow("w", "do: [ { id: a, type: set } ]").await;
    let node = |with: &str| json!({ "id": "b", "type": "transform", "with": with });
    for (method, path, body, expected) in [
        (Method::POST, "?before=a&base=1", node("one"), 200),
        (Method::POST, "?base=1", node("late"), 409),
        (Method::POST, "", node("twice"), 422),
        (Method::PUT, "/c", node("two"), 404),
        (Method::PUT, "/b", node("two"), 200),
        (Method::DELETE, "/a", Value::Null, 200),
    ] {
        let (status, body) = ask(&dev, method, &format!("/workflows/w/nodes{path}"), body).await;
        assert_eq!(status, expected, "{path}: {body:#}");
    }
    assert_eq!(dev.get("/workflows/w/source?version=2").await.1["document"]["spec"]["do"][0], node("one"));
    assert_eq!(dev.get("/workflows/w/source").await.1["document"]["spec"]["do"], json!([node("two")]));
    assert_eq!(dev.get("/workflows/w/versions").await.1["workflows"].as_array().unwrap().len(), 4);
    let diff = dev.http.get(dev.path("/workflows/w/diff?from=2&to=3")).send().await.unwrap().text().await.unwrap();
    let changed: Vec<_> =
        diff.lines().skip(2).filter(|it| it.starts_with(['+', '-'])).map(|it| it.replace(' ', "")).collect();
    assert_eq!(changed, [r#"-"with":"one""#, r#"+"with":"two""#]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rerun_with_another_version_keeps_only_the_results_of_unchanged_nodes() {
    let dev = Dev::start();
    let task = |id: &str, kind: &str| {
        format!("{{ id: {id}, type: task, kind: {kind}, with: {{ message: '${{ execution.id }}' }} }}")
    };
    let spec = |nodes: &[String]| {
        format!(
            "nodes: [{}], output: ['${{ nodes.same.output.message }}', '${{ nodes.other.output.message }}']",
            nodes.join(",")
        )
    };
    let last = |fields: &str| format!("{{ id: last, needs: [same, other], {fields} }}");
    dev.workflow("w", &spec(&[task("same", "echo"), task("other", "noop"), last("type: raise, code: broken")])).await;
    let failed = dev.begin("w").await;
    assert_eq!(dev.ended(&failed).await["state"], "FAILED");
    dev.workflow("w", &spec(&[last("type: set"), task("other", "echo"), task("same", "echo")])).await;
    let (status, again) =
        ask(&dev, Method::POST, &format!("/executions/{failed}/rerun"), json!({ "version": 2 })).await;
    assert_eq!(status, 202, "{again:#}");
    assert_eq!(dev.ended(again["id"].as_str().unwrap()).await["output"], json!([failed, again["id"]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_schedule_skips_its_slots() {
    let dev = Dev::start();
    let trigger = |id: &str| json!({ "id": id, "workflow": id, "type": "cron", "schedule": "* * * * * *" });
    let mut paused = trigger("held");
    paused["paused"] = true.into();
    // The second document does not end the pause.
    for body in [paused, trigger("held"), trigger("free")] {
        dev.workflow(body["id"].as_str().unwrap(), "do: [ { id: a, type: set } ], output: '${ input.slotMs }'").await;
        assert_eq!(ask(&dev, Method::POST, "/triggers", body).await.0, 201);
    }
    let oldest_slot = async |workflow: &str, least: usize| {
        let runs = nova_testkit::until("executions", crate::rig::SOON, async || {
            let list = dev.get(&format!("/executions?workflow={workflow}")).await.1;
            list["executions"].as_array().filter(|it| it.len() >= least).cloned().ok_or(list.to_string())
        })
        .await
        .unwrap();
        dev.ended(runs.last().unwrap()["id"].as_str().unwrap()).await["output"].as_u64().unwrap()
    };
    let first = oldest_slot("free", 3).await;
    assert_eq!(dev.get("/executions?workflow=held").await.1["executions"], json!([]));
    dev.says("trigger resume held");
    assert!(oldest_slot("held", 1).await >= first + 2_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_pages_of_the_server_open_its_socket() {
    let dev = Dev::start();
    for (origin, expected) in [(&*dev.url, 101), ("https://other.example", 403)] {
        let headers = [
            ("origin", origin),
            ("connection", "upgrade"),
            ("upgrade", "websocket"),
            ("sec-websocket-version", "13"),
            ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
        ];
        let request =
            headers.into_iter().fold(dev.http.get(dev.path("/socket")), |it, (name, value)| it.header(name, value));
        assert_eq!(request.send().await.unwrap().status(), expected);
    }
}

#[test]
fn operations_have_unique_ids() {
    let document: Value =
        std::fs::read_to_string(crate::rig::root().join("docs/reference/openapi.json")).unwrap().parse().unwrap();
    let mut seen = BTreeSet::new();
    let operations = document["paths"].as_object().unwrap().values().flat_map(|it| it.as_object().unwrap().values());
    let repeated: Vec<_> =
        operations.map(|it| it["operationId"].as_str().unwrap()).filter(|id| !seen.insert(*id)).collect();
    assert!(repeated.is_empty() && seen.len() > 50, "{repeated:?}");
}

//! Requests of browsers: pages of other sites are refused.

use serde_json::{Value, json};

use crate::rig::{Dev, NOOP, answer};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_other_sites_start_nothing_and_programs_do() {
    let dev = Dev::start();
    dev.apply(NOOP).await;
    let port = dev.url.rsplit(':').next().unwrap();
    let send = async |headers: &[(&str, &str)]| {
        let mut request = dev.http.post(dev.path("/executions")).body("{\"workflow\":\"noop\"}");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (status, body) = answer(request.send().await.unwrap()).await;
        (status, body["code"].as_str().unwrap_or_default().to_owned())
    };
    let refused = |status: u16, code: &str| (status, code.to_owned());
    let foreign = ("origin", "http://evil.example");
    let form = ("content-type", "text/plain;charset=UTF-8");
    assert_eq!(send(&[foreign, form]).await, refused(403, "origin.foreign"));
    assert_eq!(send(&[("origin", "null"), ("content-type", "application/json")]).await, refused(403, "origin.foreign"));
    // DNS rebinding: a foreign host name resolves to this machine, so that the browser sees the same origin.
    let host = format!("evil.example:{port}");
    let rebound = [("host", &*host), ("origin", &*format!("http://{host}")), ("content-type", "application/json")];
    assert_eq!(send(&rebound).await, refused(421, "host.unknown"));
    let own = format!("http://localhost:{port}");
    assert_eq!(send(&[("origin", &own), form]).await, refused(415, "media_type"));
    let (_, list) = dev.get("/executions").await;
    assert_eq!(list["executions"], json!([]));

    // As `curl -d` sends it.
    assert_eq!(send(&[("content-type", "application/x-www-form-urlencoded")]).await, refused(201, ""));
    assert_eq!(send(&[]).await, refused(201, ""));
    assert_eq!(send(&[("origin", &own), ("content-type", "application/json")]).await, refused(201, ""));
}

/// An `EventSource` connects again whenever a stream ends, until it receives the status 204.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_that_has_seen_the_end_is_told_so() {
    let dev = Dev::start();
    dev.apply(NOOP).await;
    let done = dev.run("noop", json!({})).await;
    let watch = async |last: Option<&str>| {
        let mut request = dev.http.get(dev.path(&format!("/executions/{}/watch", done["id"].as_str().unwrap())));
        if let Some(last) = last {
            request = request.header("last-event-id", last);
        }
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    };
    let last =
        |text: &str| text.lines().rev().find_map(|line| Some(line.strip_prefix("id:")?.trim().to_owned())).unwrap();
    let (status, all) = watch(None).await;
    assert!(status == 200 && all.contains("ended"), "{all}");
    let (status, some) = watch(Some("1")).await;
    assert_eq!((status, last(&some)), (200, last(&all)));
    assert_eq!(watch(Some(&last(&all))).await, (204, String::new()));
    let ended = all.lines().rev().find_map(|line| line.strip_prefix("data:")).unwrap();
    let ended: Value = serde_json::from_str(ended).unwrap();
    assert_eq!(ended["type"], "ended");
}

/// An execution with many events is read in pages.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_of_an_ended_execution_sends_all_of_its_events() {
    let dev = Dev::start();
    let loops = "{ apiVersion: nova/v1, kind: Workflow, metadata: { name: loops }, spec: { timeout: 5m, do: [ { id: all, \
        type: foreach, items: 4000, parallel: 1000, collect: none, do: [ { id: a, type: task, kind: noop } ] } ] } }";
    dev.apply(loops).await;
    let done = dev.run("loops", json!({})).await;
    assert_eq!(done["state"], "COMPLETED", "{done:#}");
    let watch = dev.http.get(dev.path(&format!("/executions/{}/watch", done["id"].as_str().unwrap())));
    let all = watch.send().await.unwrap().text().await.unwrap();
    let count =
        |kind: &str| all.lines().filter(|line| line.strip_prefix("event:").map(str::trim) == Some(kind)).count();
    assert_eq!([count("nodeCompleted"), count("ended")], [4001, 1]);
}

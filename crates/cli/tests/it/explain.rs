//! `nova explain`.

use std::time::{Duration, Instant};

use crate::rig::Dev;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_kind_of_waiting_has_its_sentence() {
    let dev = Dev::with_flags(&["--slots", "1"]);
    let (wait, fail) = ("type: wait, for: 3h", "type: task, kind: fail, with: { retryable: true }");
    let cases = [
        (wait.to_owned(), "its timer, which is due in 3 h"),
        (
            "type: receive, signal: paid, key: k, timeout: 5h".into(),
            "the signal 'paid' with the key 'k'; it times out in 5 h",
        ),
        ("type: wait, until: vars.go".into(), "its condition to become true"),
        ("type: approval, name: t".into(), "the decision of a person"),
        ("type: workflow, workflow: w0".into(), "the called execution 0"),
        (format!("type: foreach, items: [1, 2], do: [{{ id: i, {wait} }}]"), "0 of 2 have ended"),
        ("type: repeat, times: 3, delay: 3h, do: [{ id: i, type: set }]".into(), "begins round 2 in 3 h"),
        (
            format!("type: group, parallel: 1, nodes: [{{ id: i, {wait} }}, {{ id: j, {wait} }}]"),
            "a/j waits for its turn",
        ),
        (
            format!("{wait}, concurrency: {{ key: k, limit: 1 }}"),
            "the key 'k': 1 in use, 2 waiting, it is number 2 in line",
        ),
        (format!("{wait}, rate: {{ key: k, limit: 1, per: 2h }}"), "the rate limit 'k': its turn is in 4 h"),
        (
            format!("{fail}, retry: {{ maxAttempts: 2, initial: 3h, maxDelay: 3h, jitter: none }}"),
            "starts attempt 2 in 3 h",
        ),
        ("type: task, kind: noop, pool: gpu".into(), "no worker is in the pool 'gpu', it is number 3 in line"),
    ];
    for (number, (node, sentence)) in cases.iter().enumerate() {
        let name = format!("w{number}");
        dev.workflow(&name, &format!("vars: {{ go: false }}, do: [{{ id: a, {node} }}, {{ id: b, type: set }}]")).await;
        let mut id = String::new();
        for _ in 0..3 {
            id = dev.begin(&name).await;
            while dev.get(&format!("/executions/{id}/explain")).await.1.to_string().contains("scheduler") {}
        }
        dev.until_says(&format!("explain {id}"), sentence).await;
    }
    let circuit = "circuit: { key: k, failures: 1, open: 3h, whileOpen: wait }";
    dev.workflow("broken", &format!("do: [{{ id: a, {fail}, {circuit} }}, {{ id: b, type: set }}]")).await;
    dev.until_says(&format!("explain {}", dev.begin("broken").await), "has ended as failed").await;
    let id = dev.begin("broken").await;
    dev.until_says(&format!("explain {id}"), "the circuit 'k', which is open for another 3 h").await;
    dev.until_says(&format!("explain {id}/b"), "node b has not begun: it comes after 'a'").await;
    dev.until_says(&format!("explain {id}/c"), "not found").await;
    dev.workflow("long", "do: [{ id: a, type: task, kind: sleep, with: { ms: 600000 } }]").await;
    for sentence in ["runs attempt 1 on the worker", "1 of 1 are in use (1 by this namespace), it is number 1 in line"]
    {
        dev.until_says(&format!("explain {}", dev.begin("long").await), sentence).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement, for a release build in NOVA_BIN"]
async fn a_million_waiting_tasks() {
    let dev = Dev::start();
    dev.workflow("w", "do: [{ id: a, type: task, kind: noop, pool: empty }]").await;
    let first = dev.begin("w").await;
    let queued = async || dev.get("/pools").await.1["pools"][1]["queued"].as_u64().unwrap_or(0);
    while queued().await < 1_000_000 {
        let batch = dev.http.post(dev.path("/executions/batch")).body("{\"workflow\":\"w\"}\n".repeat(1_000));
        batch.send().await.unwrap().bytes().await.unwrap();
    }
    for id in [first, dev.begin("w").await] {
        let mut times = Vec::new();
        for _ in 0..100 {
            let begun = Instant::now();
            assert_eq!(dev.get(&format!("/executions/{id}/explain")).await.0, 200);
            times.push(begun.elapsed());
        }
        times.sort();
        println!("p50 {:.1?}, p99 {:.1?}: {}", times[49], times[98], dev.says(&format!("explain {id}")));
        assert!(times[98] < Duration::from_millis(50));
    }
    let (begun, said) = (Instant::now(), dev.says("workflow pause w"));
    while queued().await > 0 {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    println!("{said} after {:.1?}", begun.elapsed());
}

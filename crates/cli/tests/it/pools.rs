//! Limits, pauses and autoscaling of pools.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::StatusCode;
use nova_wire::keda::external_scaler_client::ExternalScalerClient;
use nova_wire::keda::{GetMetricsRequest, ScaledObjectRef};
use serde_json::Value;

use crate::rig::{Dev, NOOP, SOON};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_and_pauses_hold_work_back_across_a_restart() {
    let mut dev = Dev::start();
    dev.apply(NOOP).await;
    dev.workflow("caller", "do: [{ id: a, type: workflow, workflow: noop }]").await;
    for (hold, why, release) in [
        (
            "pool limit default 0 --workflow noop",
            "the workflow has a limit of 0",
            "pool limit default --workflow noop --remove",
        ),
        ("pool pause default --reason repair", "the pool 'default' was paused (repair)", "pool resume default"),
        ("workflow pause noop", "the workflow 'noop' was paused", "workflow resume noop"),
        ("namespace pause default", "the namespace 'default' was paused", "namespace resume default"),
    ] {
        dev.says(hold);
        let (id, caller) = (dev.begin("noop").await, dev.begin("caller").await);
        dev.says(&format!("cancel {caller} --yes"));
        assert_eq!(dev.ended(&caller).await["state"], "CANCELLED");
        assert_eq!(dev.says(&format!("resume {id}")).contains("execution.paused"), hold.contains("pause"));
        dev = Dev::start_in(dev.kill(), &[]);
        dev.until_says(&format!("explain {id}"), why).await;
        dev.says(release);
        assert_eq!(dev.ended(&id).await["state"], "COMPLETED");
    }
    for (command, answer) in [
        ("pool scale default -1", "size: is -1, and must be 0 to 100000"),
        ("pool autoscale default --min 3 --max 2", "min: must not be above max"),
        ("pool weight default 0", "must be 1 to 1000"),
        ("pool weight default 2 -n none", "no such namespace"),
        ("pool pause defualt", "it has no workers"),
        ("workflow resume none", "no such workflow"),
        ("pool weight default 3", "default default 0 3"),
        ("top", "default open 1"),
    ] {
        assert!(dev.says(command).contains(answer), "{command}: {}", dev.says(command));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keda_and_a_webhook_that_fails_once_learn_the_size_for_a_backlog() {
    let ((sender, mut sizes), is_up) = (tokio::sync::watch::channel(Value::Null), Arc::new(AtomicBool::new(false)));
    let hook = axum::routing::post(async move |body: axum::Json<Value>| {
        if !is_up.swap(true, Ordering::Relaxed) {
            return StatusCode::BAD_GATEWAY;
        }
        sender.send_replace(body["size"].clone());
        StatusCode::OK
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let keda = format!("127.0.0.1:{}", nova_testkit::free_port().unwrap());
    let settings = format!("scaling = {{ webhook = 'http://{}', keda = '{keda}' }}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/", hook)).into_future());
    let dev = Dev::with_api(tempfile::tempdir().unwrap(), &settings, &["--slots", "1"]);
    let mut keda = ExternalScalerClient::connect(format!("http://{keda}")).await.unwrap();
    let pool = ScaledObjectRef { scaler_metadata: [("pool".into(), "default".into())].into(), ..Default::default() };
    assert_eq!(keda.is_active(pool.clone()).await.unwrap_err().code(), tonic::Code::NotFound);
    dev.workflow("long", "do: [{ id: a, type: task, kind: sleep, with: { ms: 600000 } }]").await;
    futures::future::join_all((0..5).map(|_| dev.begin("long"))).await;
    for (command, size) in
        [("pool autoscale default --max 3 --backlog 1s --cooldown 1s", 3), ("cancel --workflow long --yes", 0)]
    {
        dev.says(command);
        tokio::time::timeout(SOON, sizes.wait_for(|it| *it == size)).await.unwrap().unwrap();
        let request = GetMetricsRequest { scaled_object_ref: Some(pool.clone()), metric_name: "workers".into() };
        assert_eq!(keda.get_metrics(request).await.unwrap().get_ref().metric_values[0].metric_value, size);
        assert_eq!(keda.is_active(pool.clone()).await.unwrap().get_ref().result, size > 0);
    }
}

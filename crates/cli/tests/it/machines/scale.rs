//! A real cluster with simulated hosts, which follow their records, renew their leases, and report that their machines run.

use std::time::{Duration, Instant};

use futures::StreamExt;
use nova_client::Coordinators;
use nova_client::machines::host_key;
use nova_client::records::Records;
use nova_vm_lifecycle::{Host, Machine, Offer, Resources, Seen};
use serde_json::json;

use super::Fleet;

const RENEW: Duration = Duration::from_secs(3);

async fn simulate(coordinators: Coordinators, name: String, ready: tokio::sync::oneshot::Sender<()>) {
    let (hosts, key) = (Records::<Host>::mentioning(coordinators.clone(), &name), host_key(&name));
    let machines = Records::<Machine>::mentioning(coordinators, &name);
    let offer = Offer { capacity: Resources { memory: 65_536, cpus: 64, disk: 0, gpus: 0 }, ..Offer::default() };
    let mut host = Host { name, offer, lease_ms: 30_000, ..Host::default() };
    hosts.swap(&key, None, Some(host.clone())).await.unwrap();
    ready.send(()).unwrap();
    let renewing = async {
        tokio::time::sleep(RENEW.mul_f64(rand::random())).await;
        while hosts.refresh().await.is_ok() {
            host.renew();
            let _ = hosts.swap(&key, hosts.get(&key).as_deref(), Some(host.clone())).await;
            tokio::time::sleep(RENEW).await;
        }
    };
    let mut changes = machines.changes();
    let reporting = async {
        while changes.changed().await.is_ok() {
            for key in machines.take_changed() {
                let runs = |it: &mut Machine| {
                    it.report(&Seen::Runs(it.instance));
                    Ok::<_, ()>(())
                };
                machines.change(&key, runs).await.unwrap();
            }
        }
    };
    tokio::join!(machines.follow(), renewing, reporting);
}

/// `NOVA_MACHINE_HOSTS` is the number of hosts, each of which gets ten machines.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_hosts_get_equal_shares_and_the_api_answers() {
    let hosts = std::env::var("NOVA_MACHINE_HOSTS").map_or(21, |text| text.parse::<usize>().unwrap());
    let it = &Fleet::start(&[]).await;
    for number in 0..hosts {
        let (ready, registered) = tokio::sync::oneshot::channel();
        tokio::spawn(simulate(
            Coordinators::new(vec![format!("http://{}", it.dev.coordinator())]),
            format!("h{number}"),
            ready,
        ));
        registered.await.unwrap();
    }
    let p99 = |mut times: Vec<Duration>| {
        times.sort();
        times[times.len() * 99 / 100]
    };
    let create = async |number| {
        let begun = Instant::now();
        it.create_as(json!({ "name": format!("m{number}"), "memory": 1_024, "kernel": "k" })).await;
        begun.elapsed()
    };
    let begun = Instant::now();
    let times = futures::stream::iter(0..hosts * 10).map(create).buffer_unordered(4).collect().await;
    println!("{} machines created in {:?}: p99 {:?}", hosts * 10, begun.elapsed(), p99(times));
    super::eventually("all machines", async || {
        let running = it.nova("vm list").matches(" running ").count();
        if running == hosts * 10 { Ok(()) } else { Err(running.to_string()) }
    })
    .await;
    assert_eq!(it.nova("vm hosts").matches(" 10240/65536 ").count(), hosts);
    for path in ["/machines/m7", "/machines", "/machines/m7/placement", "/machine-hosts", "/machine-hosts/h7/drain"] {
        let mut times = Vec::new();
        for _ in 0..hosts / 4 {
            let begun = Instant::now();
            it.dev.http.get(it.dev.path(path)).send().await.unwrap().error_for_status().unwrap().bytes().await.unwrap();
            times.push(begun.elapsed());
        }
        println!("GET {path}: p99 {:?}", p99(times));
    }
}

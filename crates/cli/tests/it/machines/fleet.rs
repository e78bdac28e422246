//! A host is emptied while all its machines count.

use std::path::PathBuf;
use std::time::Instant;

use serde_json::Value;

use super::{Fleet, eventually, is_complete};

/// A number in the log of a host, by machine and migration.
fn logged(log: &str, field: &str, name: &str) -> Vec<((String, u64), u64)> {
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let fields = lines.map(|line| line["fields"].clone()).filter(|it| !it[field].is_null());
    let key = |it: &Value| (it["machine"].as_str().unwrap().to_owned(), it["migration"].as_u64().unwrap());
    fields.map(|it| (key(&it), it[name].as_u64().unwrap())).collect()
}

/// `NOVA_FAULTS_FLEET` is the number of machines.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_machines_of_a_host_leave_it_and_count_on() {
    let count = std::env::var("NOVA_FAULTS_FLEET").map_or(40, |text| text.parse::<usize>().unwrap());
    let fleet = Fleet::with(&["a", "b"], &["memory=8000"]).await;
    let names: Vec<String> = (0..count).map(|number| format!("m{number}")).collect();
    for name in &names {
        fleet.create(name, "counter", "a").await;
    }
    for name in &names {
        fleet.is(name, "running").await;
    }

    // Machines that only run cost their host next to nothing.
    let used = |fleet: &Fleet| fleet.hosts[0].process.usage().unwrap().cpu.as_secs_f64();
    let (before, begun) = (used(&fleet), Instant::now());
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let share = (used(&fleet) - before) / begun.elapsed().as_secs_f64() / count as f64;
    assert!(share < 0.01, "the service needs {:.1} % of a processor for each machine", share * 100.0);

    let begun = Instant::now();
    let drained = fleet.nova("vm drain a");
    let took = begun.elapsed();
    assert!(drained.ends_with(&format!("a is empty; machines that have left: {count}\n")), "{drained}");
    assert_eq!(fleet.hosts[0].copies().len(), 0);
    // Each has counted on its new host, and all of that is stored when it has stopped.
    eventually("output of all machines", async || {
        let has_counted = |dir: &PathBuf| dir.join("console.log").metadata().is_ok_and(|it| it.len() > 30);
        let counting = fleet.hosts[1].machines().into_iter().filter(has_counted).count();
        if counting == count { Ok(()) } else { Err(counting.to_string()) }
    })
    .await;
    for name in &names {
        fleet.dev.http.post(fleet.dev.path(&format!("/machines/{name}/stop"))).send().await.unwrap();
    }
    for name in &names {
        fleet.is(name, "stopped").await;
        let counts = fleet.counts(name, 0).await;
        assert!(counts[0] == 1 && is_complete(&counts), "{counts:?}");
    }
    println!("{count} machines moved in {took:?}; own part of the standstill: {} µs", own_standstill(&fleet, count));
}

/// The median time from the moment at which the memory is on both sides until the target continues, in microseconds.
fn own_standstill(fleet: &Fleet, migrations: usize) -> u64 {
    let log: String = fleet.hosts.iter().map(|host| host.process.errors().unwrap()).collect();
    let left: std::collections::BTreeMap<_, _> = logged(&log, "halted", "migrated").into_iter().collect();
    let [arrived, resumed] = ["migrated", "resumed"].map(|name| logged(&log, "resumed", name));
    let own = arrived.iter().zip(&resumed).map(|((key, arrived), (_, resumed))| resumed - arrived.max(&left[key]));
    let mut own: Vec<u64> = own.collect();
    own.sort_unstable();
    assert_eq!(own.len(), migrations);
    own[migrations / 2]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement, which needs an idle computer"]
async fn the_commit_of_a_migration_takes_at_most_20_ms() {
    let fleet = Fleet::start(&["a", "b"]).await;
    fleet.create_writer("writer").await;
    (0..40).for_each(|_| drop(fleet.nova("vm migrate count")));
    fleet.settles("a", "", 0).await;
    let median = own_standstill(&fleet, 40);
    println!("own part of the standstill: {median} µs");
    assert!(median <= 20_000);
}

//! A machine that moves again and again while processes are killed or stand still: exactly one copy is left each time, and it has
//! lost nothing.

use std::time::Duration;

use nova_testkit::{Signal, until};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};

use super::{Fleet, eventually, missing, records};
use crate::rig::{SOON, answer};

const HOSTS: [&str; 2] = ["a", "b"];

#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    /// The service of a host is killed, and starts again.
    Service(usize),
    /// The copy at the target is killed.
    Copy,
    /// The copy at the target stands still for a while.
    Pause(u64),
}

impl Fault {
    fn random(random: &mut StdRng) -> Self {
        match random.random_range(0..8) {
            0 => Self::None,
            1..=3 => Self::Service(random.random_range(0..HOSTS.len())),
            4 | 5 => Self::Copy,
            _ => Self::Pause(random.random_range(1..1_500)),
        }
    }
}

async fn inflict(fleet: &mut Fleet, target: usize, fault: Fault) {
    match fault {
        Fault::None => {}
        Fault::Service(host) => {
            fleet.hosts[host].restart().await.unwrap_or_else(|error| panic!("{}", error.chain()));
        }
        // The process may have ended by itself.
        Fault::Copy => {
            let copies = fleet.hosts[target].signal(Signal::KILL);
            let is_left = || fleet.hosts[target].copies().iter().any(|copy| copies.contains(copy));
            eventually("its end", async || if is_left() { Err(String::new()) } else { Ok(()) }).await;
        }
        Fault::Pause(ms) => {
            fleet.hosts[target].signal(Signal::STOP);
            tokio::time::sleep(Duration::from_millis(ms)).await;
            fleet.hosts[target].signal(Signal::CONT);
        }
    }
}

/// Waits until the machine does not move, and only its host has a copy.
async fn settled(fleet: &Fleet) -> Value {
    let found = until("one copy of the machine", SOON, async || {
        let (_, machine) = fleet.dev.get("/machines/count").await;
        let is_settled = machine["moving"] == false && machine["state"] != "pending";
        let counts = [0, 1].map(|host: usize| fleet.hosts[host].copies().len());
        let expected = HOSTS.map(|host| usize::from(machine["state"] == "running" && machine["host"] == host));
        if is_settled && counts == expected { Ok(machine) } else { Err(format!("{counts:?} {machine}")) }
    });
    found.await.unwrap_or_else(|error| panic!("{}", error.chain()))
}

/// `NOVA_FAULTS_MACHINES` and `NOVA_FAULTS_SEED` repeat a run or make it longer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_has_one_copy_and_loses_nothing_while_processes_fail() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (rounds, seed) = (number("NOVA_FAULTS_MACHINES").unwrap_or(6), number("NOVA_FAULTS_SEED"));
    let seed = seed.unwrap_or(1);
    println!("NOVA_FAULTS_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut fleet = Fleet::start(&HOSTS).await;
    fleet.create_writer("writer").await;
    let (mut moved, mut stayed, mut killed) = (0, 0, 0);
    for round in 0..rounds {
        let before = settled(&fleet).await;
        let target = if before["host"] == "a" { "b" } else { "a" };
        let request = fleet.dev.http.post(fleet.dev.path("/machines/count/migrate")).json(&json!({ "to": target }));
        let (status, begun) = answer(request.send().await.unwrap()).await;
        assert_eq!(status, 202, "{begun:#}");
        let (fault, after) = (Fault::random(&mut random), random.random_range(0..400));
        tokio::time::sleep(Duration::from_millis(after)).await;
        inflict(&mut fleet, usize::from(target == "b"), fault).await;
        let now = settled(&fleet).await;
        println!("{round}: {fault:?} after {after} ms: {} {}", now["host"], now["message"]);
        let is_stalled = now["message"].as_str().is_some_and(|message| message.contains(" for 20 seconds"));
        assert!(!is_stalled, "only the timeout ended this migration");
        if now["state"] != "running" {
            // The machine already ran at its target when that copy was killed.
            assert!(matches!(fault, Fault::Copy) && now["host"] == target, "{round}: {fault:?} {now:#}");
            assert!(fleet.dev.nova(&["vm", "start", "count"]).status.success());
            fleet.is("count", "running").await;
        }
        *(if now["host"] == target { &mut moved } else { &mut stayed }) += 1;
        killed += u32::from(matches!(fault, Fault::Copy));
        fleet.record("count", |it| it.left_behind.is_empty()).await;
        let counts = fleet.counts("count", 3).await;
        // If the copy is killed after its arrival, the machine starts again behind its last record, which it may not have printed.
        assert!(missing(&counts) <= killed, "{round}: {fault:?} after {after} ms: {counts:?}");
        assert!(records(&fleet.disk("count")) >= *counts.last().unwrap(), "{round}: {fault:?} after {after} ms");
    }
    println!("{} records are on the disk", records(&fleet.disk("count")));
    println!("{moved} migrations completed, {stayed} were aborted");
    fleet.nova("vm delete count --yes");
    fleet.is_empty().await;
}

//! What becomes of machines when the lease of a host ends. A service that is paused is cut off from the cluster.

use nova_testkit::Signal;
use nova_vm_lifecycle::{Machine, State};

use super::{Fleet, is_complete, is_sent};

const SHORT: &str = "lease_ms=10000";
const LONG: &str = "lease_ms=120000";

async fn start(leases: [&str; 2]) -> Fleet {
    let mut fleet = Fleet::start(&[]).await;
    for (name, lease) in ["a", "b"].into_iter().zip(leases) {
        fleet.add(name, &["memory=200", "bandwidth=1", lease]).await;
    }
    fleet
}

fn has_restarted(machine: &Machine) -> bool {
    machine.state == State::Running && machine.events.iter().any(|event| event.kind == "lost")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn machines_of_a_host_that_is_cut_off_end_there_before_they_start_elsewhere() {
    let it = start([SHORT, LONG]).await;
    it.create_writer("busy").await;
    it.nova("vm create waits --memory 8 --kernel counter --host a --on-host-loss wait");
    it.nova("vm create saved --memory 8 --kernel counter --host a --checkpoint-seconds 2");
    it.counts("saved", 1).await;
    let before = it.record("saved", |_| true).await.generation;
    it.record("saved", |it| it.snapshots.values().any(|saved| saved.number > before)).await;
    it.refuses("vm drain a --is-off", "still has its lease");
    it.begin().await;
    it.reaches(is_sent).await;
    it.hosts[0].process.pause().unwrap();

    it.record("count", |it| it.host == "b").await;
    assert_eq!(it.hosts[0].copies().len(), 1, "only the machine that waits is left");
    it.record("saved", has_restarted).await;
    let starts = it.console("saved").await.len();
    super::eventually("output after the checkpoint", async || {
        let console = it.console("saved").await;
        assert_eq!(console.matches("count 1\ncount 2\n").count(), 1, "it has booted again");
        if console.len() > starts + 30 { Ok(()) } else { Err(console) }
    })
    .await;
    assert!(it.nova("explain vm/waits").contains("a is lost, and may still run it"));
    it.refuses("vm remove-host a", "still has the machine default/waits");

    // The host returns with records of an old generation.
    it.hosts[0].process.resume().unwrap();
    assert!(is_complete(&it.counts("waits", 3).await));
    it.nova("vm delete waits --yes");
    it.nova("vm delete saved --yes");
    it.settles("b", "", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_target_is_tried_if_the_first_one_is_lost() {
    let mut it = start([LONG, SHORT]).await;
    it.add("c", &["memory=100"]).await;
    it.create_writer("writer").await;
    it.nova("vm create waits --memory 8 --kernel counter --host b --on-host-loss wait");
    it.hosts[1].process.kill();
    it.hosts[1].signal(Signal::KILL);
    assert_eq!(it.nova("vm migrate count"), "count runs on c\n");
    assert!(it.nova("vm show count").contains("b has lost its lease"));

    it.nova("vm drain b --is-off");
    assert_eq!(it.record("waits", has_restarted).await.host, "a");
    it.nova("vm remove-host b");
    assert!(!it.nova("vm hosts").contains("\nb "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_whose_lease_is_almost_out_stops_sending() {
    let it = start(["lease_ms=20000", LONG]).await;
    it.create_writer("busy").await;
    it.begin().await;
    it.reaches(is_sent).await;
    it.signal_cluster("-STOP");
    it.has_copies(&[1, 0]).await;
    it.signal_cluster("-CONT");
    // Either end may report it first.
    it.settles("a", " ", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_coordinators_both_copies_stand_still_until_their_leases_end() {
    let it = start([SHORT, SHORT]).await;
    it.create_writer("writer").await;
    it.begin_loaded(0).await;
    it.signal_cluster("-STOP");
    let written = super::records(&it.disk("count"));
    it.hosts[0].process.resume().unwrap();
    it.has_copies(&[0, 0]).await;
    assert_eq!(super::records(&it.disk("count")), written);
    it.signal_cluster("-CONT");
    let host = it.record("count", has_restarted).await.host;
    it.settles(&host, "", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loaded_target_gets_the_machine_when_the_lease_of_its_source_has_ended() {
    let it = start([SHORT, LONG]).await;
    it.nova("vm create count --memory 8 --kernel counter --host a");
    it.begin_loaded(0).await;
    it.record("count", |it| it.host == "b").await;
    assert_eq!(it.hosts[0].copies(), []);
    it.hosts[0].process.resume().unwrap();
    it.settles("b", "", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_is_not_revived_if_the_target_is_lost_after_the_commit() {
    let mut it = start([LONG, SHORT]).await;
    it.create_writer("writer").await;
    it.begin_loaded(0).await;
    let source = it.hosts[0].copies();
    it.hosts[1].process.kill();
    it.hosts[0].process.resume().unwrap();
    it.record("count", has_restarted).await;
    assert!(it.hosts[1].copies().is_empty() && it.hosts[0].copies() != source);
    it.hosts[1].restart().await.unwrap();
    it.settles("a", "", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_does_not_outlive_its_shim() {
    let it = Fleet::start(&["a"]).await;
    it.create_writer("writer").await;
    let status = std::fs::read_to_string(format!("/proc/{}/status", it.hosts[0].copies()[0].as_raw_nonzero())).unwrap();
    let shim = status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap().trim();
    it.hosts[0].process.pause().unwrap();
    assert!(std::process::Command::new("kill").args(["-KILL", shim]).status().unwrap().success());
    it.has_copies(&[0]).await;
    it.hosts[0].process.resume().unwrap();
    it.record("count", has_restarted).await;
    it.settles("a", "", 1).await;
}

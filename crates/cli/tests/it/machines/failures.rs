//! What becomes of a machine if a process or the network fails in a certain step of its migration.

use nova_testkit::{Guest, Signal};
use nova_vm_lifecycle::State;

use super::{Fleet, eventually, is_sent};

/// Two hosts, and a machine with a disk on the first one. The guest `busy` needs half a minute for one pass over its memory.
async fn start(kernel: &str) -> Fleet {
    let fleet = Fleet::with(&["a", "b"], &["memory=200", "bandwidth=1", "stall_ms=5000"]).await;
    fleet.create_writer(kernel).await;
    fleet
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_that_cannot_work_is_refused_or_never_begins() {
    let mut it = start("writer").await;
    it.add("other", &["cpu_model=Nehalem"]).await;
    it.add("small", &["memory=4"]).await;
    it.refuses("vm migrate count --to a", "already there");
    it.refuses("vm migrate count --to c", "c: there is no such host");
    it.refuses("vm migrate count --to other", "tcg Nehalem, and the machine needs QEMU");
    it.refuses("vm migrate count --to small", "4 of 4 MiB of memory are free, and the machine needs 8");

    it.hosts[0].process.pause().unwrap();
    it.dev.http.post(it.dev.path("/machines/count/snapshots")).body(r#"{"snapshot":"s"}"#).send().await.unwrap();
    it.refuses("vm migrate count", "is being saved");
    it.hosts[0].process.resume().unwrap();
    it.record("count", |it| it.job.is_none()).await;

    // The target does not answer. Meanwhile, there is only one migration.
    it.hosts[1].process.pause().unwrap();
    it.begin().await;
    it.refuses("vm migrate count", "already moving");
    it.record("count", |it| it.request.is_none()).await;
    it.hosts[1].process.resume().unwrap();
    it.settles("a", "b does not answer for 5 seconds", 0).await;

    // It cannot start the machine.
    std::fs::remove_file(it.dir.path().join("images/writer")).unwrap();
    it.refuses("vm migrate count", "count still runs on a: b: ");
    it.settles("a", "images/writer", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_runs_on_if_the_copy_of_its_memory_fails() {
    let it = Fleet::with(&["a", "b"], &["bandwidth=50", "stall_ms=3000"]).await;
    it.create_writer("busy").await;
    it.begin_frozen(0).await;
    it.hosts[1].signal(Signal::KILL);
    it.settles("a", "b", 0).await;

    it.begin_frozen(0).await;
    it.settles("a", "b receives nothing for 3 seconds", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_writes_faster_than_the_network_only_moves_with_a_longer_downtime() {
    let it = Fleet::with(&["a", "b"], &["bandwidth=4", "stall_ms=5000"]).await;
    // Even with 1 % of a processor, it changes all of these pages once a second.
    Guest::Writer(8).build(&it.dir.path().join("images/busy")).unwrap();
    it.nova("vm create count --memory 16 --kernel busy --host a --max-downtime-ms 1");
    it.counts("count", 1).await;
    it.refuses("vm migrate count", "changes its memory faster than it is sent");
    it.settles("a", "raise maxDowntimeMs", 0).await;
    it.nova("vm create tolerant --memory 16 --kernel busy --host a --max-downtime-ms 10000");
    it.counts("tolerant", 1).await;
    assert_eq!(it.nova("vm migrate tolerant"), "tolerant runs on b\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_already_stands_still_continues_at_its_source_if_its_target_fails() {
    let it = start("writer").await;
    // Its memory fits into the buffers of the network, and nothing confirms it.
    it.begin_frozen(0).await;
    it.settles("a", "does not confirm that it has all of the memory", 0).await;

    it.begin_loaded(0).await;
    it.hosts[1].signal(Signal::KILL);
    it.record("count", |it| it.migration.is_none()).await;
    it.hosts[0].process.resume().unwrap();
    it.settles("a", "b: QEMU has ended with signal: 9", 0).await;

    it.begin_loaded(0).await;
    it.nova("vm migrate count --cancel");
    it.hosts[0].process.resume().unwrap();
    it.settles("a", "cancelled", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_has_arrived_continues_whatever_fails_behind_it() {
    let mut it = start("writer").await;
    // Its source dies with the last report unsent.
    it.begin_loaded(0).await;
    it.hosts[0].signal(Signal::KILL);
    it.hosts[0].process.resume().unwrap();
    it.settles("b", "", 0).await;

    // Both services restart, and find their processes again.
    it.begin_loaded(1).await;
    it.hosts[0].restart().await.unwrap();
    it.hosts[1].restart().await.unwrap();
    it.settles("a", "", 0).await;

    // The service of its new host dies before it lets the machine continue.
    it.begin_loaded(0).await;
    it.hosts[1].process.kill();
    it.hosts[0].process.resume().unwrap();
    it.record("count", |it| it.host == "b" && it.left_behind.is_empty()).await;
    assert_eq!(it.hosts[0].copies(), [], "a migration is only done when its source is gone");
    it.hosts[1].restart().await.unwrap();
    it.settles("b", "", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_ends_while_it_moves_leaves_nothing_behind() {
    let it = start("busy").await;
    it.begin().await;
    it.reaches(is_sent).await;
    it.hosts[0].signal(Signal::KILL);
    assert!(it.record("count", |it| it.state == State::Failed).await.message.contains("signal: 9"));
    it.has_copies(&[0, 0]).await;

    it.nova("vm start count");
    it.settles("a", "", 1).await;
    it.begin().await;
    eventually("a report of progress", async || {
        let (_, machine) = it.dev.get("/machines/count").await;
        if machine["remainingBytes"].as_u64() > Some(0) { Ok(()) } else { Err(machine.to_string()) }
    })
    .await;
    it.nova("vm delete count --yes");
    it.is_empty().await;

    // It switches itself off while its target waits for it.
    Guest::Counter(100).build(&it.dir.path().join("images/brief")).unwrap();
    it.nova("vm create count --memory 8 --kernel brief --host a");
    it.hosts[0].process.pause().unwrap();
    it.begin().await;
    it.has_copies(&[0, 1]).await;
    it.hosts[0].process.resume().unwrap();
    assert_eq!(it.is("count", "stopped").await["host"], "a");
    it.has_copies(&[0, 0]).await;
}

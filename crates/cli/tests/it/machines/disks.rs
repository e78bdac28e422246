//! Disks that belong to machines, and saved states.

use std::path::PathBuf;

use axum::Router;
use nova_testkit::Signal;
use nova_vm_lifecycle::Storage;

use super::{Fleet, eventually, is_complete, is_sent, records};

impl Fleet {
    async fn own_disk(&self, name: &str) -> PathBuf {
        let it = self.record(name, |it| it.left_behind.is_empty()).await;
        self.dir.path().join(match it.spec.storage {
            Storage::Shared => format!("images/.nova/{}/disks/0.raw", it.id),
            Storage::Local => format!("{}/disks/{}/{}/0.raw", it.host, it.id, it.volume),
        })
    }

    async fn has_lost_nothing(&self, name: &str) {
        let (disk, counts) = (self.own_disk(name).await, self.counts(name, 3).await);
        assert!(is_complete(&counts) && records(&disk) >= *counts.last().unwrap(), "{counts:?}");
    }

    fn entries(&self, folder: &str) -> usize {
        std::fs::read_dir(self.dir.path().join(folder)).map_or(0, Iterator::count)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_disks_move_with_their_machine() {
    let it = Fleet::with(&["a", "b"], &["bandwidth=4"]).await;
    let data: Vec<u8> = (0..4_u32 << 20).map(|at| (at % 251) as u8).collect();
    std::fs::write(it.disk("data"), &data).unwrap();
    it.nova("vm create count --memory 8 --kernel writer --host a --storage local --disk size=4 --disk template=data.raw,size=4");
    it.begin_frozen(0).await;
    it.hosts[1].signal(Signal::KILL);
    it.settles("a", "b", 0).await;

    assert_eq!(it.nova("vm migrate count"), "count runs on b\n");
    it.has_lost_nothing("count").await;
    assert_eq!(it.entries("a/disks"), 0);

    // The source cannot clean up, which is only worth a warning.
    let id = it.record("count", |_| true).await.id;
    std::fs::write(it.dir.path().join(format!("b/disks/{id}/0")), "not a folder").unwrap();
    assert_eq!(it.nova("vm migrate count"), "count runs on a\n");
    it.has_lost_nothing("count").await;
    assert!(it.hosts[1].process.errors().unwrap().contains("cannot be removed"));
    assert!(std::fs::read(it.own_disk("count").await.with_file_name("1.raw")).unwrap() == data);

    it.nova("vm create saved --memory 8 --kernel writer --host a --storage local --disk size=4 --migrate checkpoint");
    it.counts("saved", 3).await;
    assert_eq!(it.nova("vm migrate saved"), "saved runs on b\n");
    it.has_lost_nothing("saved").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_is_suspended_restored_cloned_and_resized() {
    let it = Fleet::start(&["a", "b"]).await;
    it.nova("vm create count --memory 8 --kernel counter --host a");
    it.counts("count", 3).await;
    assert_eq!(it.nova("vm suspend count"), "count is suspended\n");
    it.has_copies(&[0, 0]).await;
    it.refuses("vm migrate count", "does not run");
    it.nova("vm drain a");
    assert_eq!(it.nova("vm resume count"), "count runs on b\n");
    it.settles("b", "", 0).await;

    it.nova("vm create db --memory 8 --kernel writer --disk size=4");
    it.counts("db", 3).await;
    it.nova("vm snapshot db early");
    it.refuses("vm snapshot db early", "already has a snapshot");
    it.refuses("vm restore db early --yes", "stop it first");
    it.refuses("vm resize db --memory 16", "stop it first");
    it.has_lost_nothing("db").await;
    it.nova("vm stop db");
    it.nova("vm snapshot db late");
    let (disk, record) = (it.own_disk("db").await, it.record("db", |_| true).await);
    let saved = format!("images/.nova/{}/saved", record.id);
    let early = records(&it.dir.path().join(format!("{saved}/{}/0.raw", record.snapshots["early"].number)));
    it.nova("vm clone db late copy");
    it.has_lost_nothing("copy").await;
    assert_eq!(it.counts("copy", 0).await[0], records(&disk) + 1);

    it.refuses("vm resize db --disk 0=2", "has 4 MiB, and cannot shrink to 2");
    it.nova("vm resize db --memory 16 --disk 0=6");
    it.nova("vm start db");
    assert!(disk.metadata().unwrap().len() == 6 << 20 && it.nova("vm hosts").contains(" 32/100 "));
    it.nova("vm stop db");
    let before = it.console("db").await.len();
    it.nova("vm restore db early --yes");
    assert_eq!(disk.metadata().unwrap().len(), 4 << 20);
    eventually("the counts after the snapshot", async || {
        let console = it.console("db").await.split_off(before);
        // The snapshot may have interrupted the line before.
        if console.lines().take(2).any(|line| line == format!("count {}", early + 1)) { Ok(()) } else { Err(console) }
    })
    .await;

    it.nova("vm snapshot db early --delete");
    eventually("its removal", async || (it.entries(&saved) == 1).then_some(()).ok_or(String::new())).await;
    for name in ["count", "db", "copy"] {
        it.nova(&format!("vm delete {name} --yes"));
    }
    it.is_empty().await;
    assert_eq!(it.entries("images/.nova"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn images_are_downloaded_and_checked() {
    // It has the first record.
    let image = [vec![0; 512], 1_u32.to_le_bytes().repeat(128), vec![0; 1 << 20]].concat();
    let sum = nova_wire::hex(ring::digest::digest(&ring::digest::SHA256, &image).as_ref());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/images/", listener.local_addr().unwrap());
    let server = Router::new().route("/images/a.raw", axum::routing::get(async || image));
    tokio::spawn(async { axum::serve(listener, server).await });
    let it = Fleet::with(&["a"], &[&format!("image_urls=[{url:?}]")]).await;
    let wrong = [
        (format!("url={url}a.raw,sha256={},size=4", "0".repeat(64)), &*format!("its sha256 is {sum}")),
        (format!("url={url}b.raw,sha256={sum},size=4"), "404"),
        (format!("url={url}../a.raw,sha256={sum},size=4"), "image_urls"),
        (format!("url={url}a.raw,size=4"), "a url needs sha256"),
        (format!("url={url}a.raw,sha256={sum},size=1"), "has 2 MiB, and the disk only 1"),
        (format!("url={url}a.raw,sha256={sum},size=4,format=qcow2"), "is not a qcow2 image"),
        ("template=none.raw,size=4".into(), "none.raw: No such file"),
    ];
    for (number, (disk, why)) in wrong.iter().enumerate() {
        it.refuses(&format!("vm create m{number} --memory 8 --kernel writer --disk {disk}"), why);
    }
    it.nova(&format!("vm create count --memory 8 --kernel writer --disk url={url}a.raw,sha256={sum},size=4"));
    assert_eq!((it.counts("count", 1).await[0], it.entries("images/.nova/downloads")), (2, 1));

    // A new copy would hide that data was lost.
    it.nova("vm stop count");
    std::fs::remove_file(it.own_disk("count").await).unwrap();
    it.refuses("vm start count", "No such file");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_loses_no_write_if_the_copy_of_its_disk_dies_or_hangs() {
    let it = Fleet::with(&["a", "b"], &["bandwidth=2", "stall_ms=4000"]).await;
    it.nova("vm create count --memory 40 --kernel busy --host a --storage local --disk size=4");
    it.counts("count", 1).await;
    for signal in [Signal::KILL, Signal::STOP] {
        it.begin().await;
        it.reaches(is_sent).await;
        let record = it.record("count", |_| true).await;
        let copy = it.dir.path().join(format!("b/disks/{}/{}/0.raw", record.id, record.generation));
        eventually("a record", async || (std::fs::read(&copy).unwrap()[512] == 1).then_some(()).ok_or(String::new()))
            .await;
        it.hosts[1].signal(signal);
        it.settles("a", "b", 0).await;
        it.has_lost_nothing("count").await;
        assert_eq!(it.entries("b/disks"), 0);
    }
}

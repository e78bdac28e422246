//! Virtual machines on real QEMU: they move between hosts while they run, and outlive the service that takes care of them.

mod disks;
mod failures;
mod faults;
mod fleet;
mod guests;
mod leases;
mod scale;

use std::path::{Path, PathBuf};

use nova_client::Coordinators;
use nova_client::records::{Key, Never, Records};
use nova_host::tls::TlsSettings;
use nova_testkit::{Guest, MachineHost, Members, MembersOptions, Nova, Signal, until};
use nova_vm_lifecycle::{Host, Machine, Migration, State};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::rig::{Dev, SOON, answer, text};

struct Fleet {
    dev: Dev,
    hosts: Vec<MachineHost>,
    machines: Records<Machine>,
    dir: TempDir,
}

/// Waits for a condition, which otherwise describes what it has found.
async fn eventually<T, F: Future<Output = Result<T, String>>>(what: &str, condition: impl FnMut() -> F) -> T {
    until(what, SOON, condition).await.unwrap_or_else(|error| panic!("{}", error.chain()))
}

/// Whether the target listens, and the source is connected.
fn is_sent(migration: &Migration) -> bool {
    const ESTABLISHED: &str = "01";
    let Some((_, port)) = migration.address.as_ref().and_then(|it| it.rsplit_once([':', '/'])) else { return false };
    let remote = format!(":{:04X}", port.parse::<u16>().unwrap());
    let connections = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let mut connections = connections.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    connections.any(|fields| fields[2].ends_with(&remote) && fields[3] == ESTABLISHED)
}

async fn host(dir: &Path, name: &str, coordinators: &[String], settings: &[String]) -> MachineHost {
    let host = MachineHost::start(&crate::rig::server(), dir, name, coordinators, settings).await;
    host.unwrap_or_else(|error| panic!("{}", error.chain()))
}

impl Fleet {
    async fn start(names: &[&str]) -> Self {
        Self::with(names, &["memory=100"]).await
    }

    async fn with(names: &[&str], settings: &[&str]) -> Self {
        let dev = Dev::start();
        let dir = tempfile::tempdir().unwrap();
        let images = dir.path().join("images");
        std::fs::create_dir(&images).unwrap();
        for (name, guest) in [
            ("counter", Guest::Counter(0)),
            ("brief", Guest::Counter(30)),
            ("writer", Guest::Writer(0)),
            ("busy", Guest::Writer(32)),
        ] {
            guest.build(&images.join(name)).unwrap_or_else(|error| panic!("{}", error.chain()));
        }
        let machines = Records::new(Coordinators::new(vec![format!("http://{}", dev.coordinator())]));
        let mut fleet = Self { dev, hosts: Vec::new(), machines, dir };
        for name in names {
            fleet.add(name, settings).await;
        }
        fleet
    }

    async fn add(&mut self, name: &str, settings: &[&str]) {
        let mut settings: Vec<String> = settings.iter().map(|&setting| setting.to_owned()).collect();
        settings.push(format!("object_store={}", self.dev.dir.path().join("data/payloads").display()));
        let coordinators = [format!("http://{}", self.dev.coordinator())];
        self.hosts.push(host(self.dir.path(), name, &coordinators, &settings).await);
    }

    /// Runs a command of `nova`, and returns its output.
    #[track_caller]
    fn nova(&self, command: &str) -> String {
        let output = self.dev.nova(&command.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{command}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    #[track_caller]
    fn refuses(&self, command: &str, why: &str) {
        let output = self.dev.nova(&command.split(' ').collect::<Vec<_>>());
        assert!(!output.status.success() && text(&output.stderr).contains(why), "{command}: {output:?}");
    }

    /// Stops or continues the process with the coordinator and the controller.
    fn signal_cluster(&self, signal: &str) {
        assert!(
            std::process::Command::new("kill").args([signal, &self.dev.pid().to_string()]).status().unwrap().success()
        );
    }

    async fn record(&self, name: &str, is_wanted: impl Fn(&Machine) -> bool) -> Machine {
        eventually("a certain record", async || {
            self.machines.refresh().await.map_err(|error| error.to_string())?;
            let machine = self.machines.get(&("default".into(), name.into())).ok_or("there is none")?;
            if is_wanted(&machine) { Ok(Machine::clone(&machine)) } else { Err(format!("{machine:?}")) }
        })
        .await
    }

    /// Waits until each host has this number of QEMU processes.
    async fn has_copies(&self, expected: &[usize]) {
        eventually(&format!("the copies {expected:?}"), async || {
            let found: Vec<_> = self.hosts.iter().map(|host| host.copies().len()).collect();
            if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await;
    }

    /// Waits until there is neither a record nor a directory of a machine.
    async fn is_empty(&self) {
        eventually("the end of all machines", async || {
            let (_, all) = self.dev.get("/machines").await;
            let left: Vec<_> = self.hosts.iter().flat_map(MachineHost::machines).collect();
            if all["machines"] == json!([]) && left.is_empty() { Ok(()) } else { Err(format!("{all} {left:?}")) }
        })
        .await;
    }

    /// Asks for a migration of the machine `count`.
    async fn begin(&self) {
        let (status, body) =
            answer(self.dev.http.post(self.dev.path("/machines/count/migrate")).send().await.unwrap()).await;
        assert_eq!(status, 202, "{body:#}");
    }

    async fn reaches(&self, far: impl Fn(&Migration) -> bool) {
        self.record("count", |it| it.migration.as_ref().is_some_and(&far)).await;
    }

    /// Begins a migration between the first two hosts, whose target process stands still, so that it cannot be completed.
    async fn begin_frozen(&self, source: usize) {
        self.hosts[source].process.pause().unwrap();
        self.begin().await;
        self.reaches(|it| it.address.is_some()).await;
        self.hosts[1 - source].signal(Signal::STOP);
        self.hosts[source].process.resume().unwrap();
        self.reaches(is_sent).await;
    }

    /// Lets a migration run until the target is loaded. The service of the source is paused, and has not reported yet.
    async fn begin_loaded(&self, source: usize) {
        self.begin_frozen(source).await;
        self.hosts[source].process.pause().unwrap();
        self.hosts[1 - source].signal(Signal::CONT);
        self.reaches(|it| it.arrived).await;
    }

    /// Waits until the machine `count` runs and does not move, and checks that its console and disk are complete. Each time that
    /// it was killed, it may not have printed its last record.
    async fn settles(&self, host: &str, why: &str, killed: u32) {
        let record = self.record("count", |it| it.request.is_none() && it.state == State::Running).await;
        assert_eq!(record.host, host, "{record:?}");
        assert!(record.message.contains(why) && why.is_empty() == record.message.is_empty(), "{why}: {record:?}");
        self.has_copies(&self.hosts.iter().map(|it| usize::from(it.process.name() == host)).collect::<Vec<_>>()).await;
        self.record("count", |it| it.left_behind.is_empty()).await;
        let counts = self.counts("count", 3).await;
        assert!(missing(&counts) <= killed, "{counts:?}");
        assert!(!self.disk("count").exists() || records(&self.disk("count")) >= *counts.last().unwrap());
    }

    async fn create(&self, name: &str, kernel: &str, host: &str) {
        self.create_as(json!({ "name": name, "memory": 8, "kernel": kernel, "host": host })).await;
    }

    fn disk(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("images/{name}.raw"))
    }

    /// Starts the machine `count` on the host `a`, with a disk to which it writes what it counts.
    async fn create_writer(&self, kernel: &str) {
        std::fs::File::create(self.disk("count")).unwrap().set_len(16 << 20).unwrap();
        let memory = if kernel == "busy" { 40 } else { 8 };
        self.nova(&format!("vm create count --memory {memory} --kernel {kernel} --disk count.raw --host a"));
        self.counts("count", 1).await;
    }

    async fn create_as(&self, body: Value) {
        let (status, made) =
            answer(self.dev.http.post(self.dev.path("/machines")).json(&body).send().await.unwrap()).await;
        assert_eq!(status, 201, "{made:#}");
    }

    async fn is(&self, name: &str, state: &str) -> Value {
        let what = format!("a machine that is {state}");
        let found = until(&what, SOON, async || {
            let (_, machine) = self.dev.get(&format!("/machines/{name}")).await;
            if machine["state"] == state { Ok(machine) } else { Err(machine.to_string()) }
        });
        found.await.unwrap_or_else(|error| panic!("{}", error.chain()))
    }

    async fn console(&self, name: &str) -> String {
        let (mut console, mut next) = (String::new(), Some(String::new()));
        while let Some(after) = next {
            let (status, part) = self.dev.get(&format!("/machines/{name}/console?after={after}")).await;
            assert_eq!(status, 200, "{part:#}");
            console += part["text"].as_str().unwrap();
            next = part["next"].as_str().map(str::to_owned);
        }
        console
    }

    /// The numbers that a machine has counted, once there are `more` after the ones that are known now.
    async fn counts(&self, name: &str, more: usize) -> Vec<u32> {
        let read = async || {
            let console = self.console(name).await;
            let whole = console.rfind('\n').map_or("", |end| &console[..end]);
            // A machine that is killed can leave the beginning of a line.
            let number = |line: &str| line.rsplit_once("count ").and_then(|(_, number)| number.parse().ok());
            whole.lines().map(|line| number(line).unwrap_or_else(|| panic!("{line:?}"))).collect::<Vec<u32>>()
        };
        let before = read().await.len();
        let counted = until("further counts", SOON, async || {
            let all = read().await;
            if all.len() >= before + more { Ok(all) } else { Err(format!("{} counts", all.len())) }
        });
        counted.await.unwrap_or_else(|error| panic!("{}", error.chain()))
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.hosts.iter().for_each(|host| eprintln!("{}", host.process.tail()));
        }
    }
}

/// Number of records on the disk of a writer. None of them is missing or damaged.
fn records(disk: &Path) -> u32 {
    let bytes = std::fs::read(disk).unwrap();
    let sectors = bytes.chunks_exact(512).skip(1).zip(1_u32..);
    let is_whole = |sector: &[u8], number: u32| sector.chunks_exact(4).all(|word| word == number.to_le_bytes());
    let count = sectors.clone().take_while(|(sector, number)| is_whole(sector, *number)).count();
    let rest = sectors.skip(count).find(|(sector, _)| sector.iter().any(|byte| *byte != 0));
    assert!(rest.is_none(), "record {} is missing, and {:?} is there", count + 1, rest.map(|(_, number)| number));
    count as u32
}

/// Numbers that a machine has not printed. It never repeats one.
fn missing(counts: &[u32]) -> u32 {
    counts.windows(2).map(|pair| pair[1].checked_sub(pair[0] + 1).expect("no repeat")).sum()
}

/// Whether a machine has counted without a gap or a repeat.
fn is_complete(counts: &[u32]) -> bool {
    counts.windows(2).all(|pair| pair[1] == pair[0] + 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_counts_on_while_it_moves_and_its_hosts_restart() {
    let mut fleet = Fleet::start(&["a", "b"]).await;
    fleet.create("count", "counter", "a").await;
    fleet.is("count", "running").await;
    fleet.counts("count", 10).await;
    for to in ["b", "a"] {
        let moved = fleet.dev.nova(&["vm", "migrate", "count"]);
        assert_eq!(text(&moved.stdout), format!("count runs on {to}\n"), "{}", text(&moved.stderr));
        let counts = fleet.counts("count", 10).await;
        assert!(is_complete(&counts), "{counts:?}");
    }

    // The machine goes on without the service of its host, which finds it again.
    fleet.hosts[0].process.kill();
    let before = fleet.counts("count", 0).await.len();
    fleet.hosts[0].restart().await.unwrap();
    let counts = fleet.counts("count", 10).await;
    assert!(is_complete(&counts) && counts.len() >= before + 10, "{before}, {counts:?}");

    let printed = text(&fleet.dev.nova(&["vm", "console", "count"]).stdout);
    assert!(printed.starts_with("count 1\ncount 2\n"), "{printed}");

    // What cannot move is named before the drain begins.
    fleet.nova("vm create fixed --memory 8 --kernel counter --migrate never --host a");
    assert!(fleet.nova("vm drain a --dry-run").contains("migrate: never"));
    let drained = text(&fleet.dev.nova(&["vm", "drain", "a"]).stdout);
    assert_eq!(drained, "default/fixed cannot move: the machine has 'migrate: never'\ndefault/count has left\n");
    fleet.hosts[0].restart().await.unwrap();
    fleet.refuses("vm migrate count", "a: it is drained");
    fleet.nova("vm drain a --undo");
    assert_eq!(fleet.nova("vm migrate count"), "count runs on a\n");
    assert!(is_complete(&fleet.counts("count", 5).await));

    for name in ["count", "fixed"] {
        fleet.nova(&format!("vm delete {name} --yes"));
    }
    fleet.is_empty().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_machines_start_workflows() {
    let fleet = Fleet::start(&["a"]).await;
    fleet.dev.apply(crate::rig::NOOP).await;
    let trigger =
        json!({ "id": "t", "workflow": "noop", "type": "kafka", "topic": "machine-events", "from": "earliest" });
    assert!(
        fleet.dev.http.post(fleet.dev.path("/triggers")).json(&trigger).send().await.unwrap().status().is_success()
    );
    let published = async |expected: &str| {
        eventually("all events", async || {
            let mut kinds = Vec::new();
            for it in fleet.dev.get("/executions").await.1["executions"].as_array().unwrap() {
                let (_, execution) = fleet.dev.get(&format!("/executions/{}", it["id"].as_str().unwrap())).await;
                assert_eq!(execution["input"]["machine"], "brief", "{execution:#}");
                kinds.push(execution["input"]["type"].as_str().unwrap().to_owned());
            }
            kinds.sort();
            if kinds.join(" ") == expected { Ok(()) } else { Err(kinds.join(" ")) }
        })
        .await;
    };
    fleet.nova("vm create brief --memory 8 --kernel counter");
    fleet.nova("vm stop brief");
    published("created placed running stopped").await;
    fleet.nova("vm delete brief --yes");
    published("created deleted placed running stopped").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_switches_itself_off_is_stopped_and_one_that_cannot_start_says_why() {
    let fleet = Fleet::start(&["a"]).await;
    fleet.create("brief", "brief", "a").await;
    let stopped = fleet.is("brief", "stopped").await;
    assert_eq!((&stopped["wanted"], &stopped["message"]), (&json!("stopped"), &Value::Null));
    // The console is stored a moment later.
    until("the whole console", SOON, async || {
        let counts = fleet.counts("brief", 0).await;
        if counts.len() == 30 && is_complete(&counts) { Ok(()) } else { Err(format!("{counts:?}")) }
    })
    .await
    .unwrap();
    assert!(fleet.dev.nova(&["vm", "start", "brief"]).status.success());
    until("another run", SOON, async || {
        let counts = fleet.counts("brief", 0).await;
        if counts.len() == 60 { Ok(()) } else { Err(format!("{}", counts.len())) }
    })
    .await
    .unwrap();

    // A machine that is killed has not ended by itself.
    fleet.create("killed", "counter", "a").await;
    fleet.is("killed", "running").await;
    fleet.hosts[0].signal(Signal::KILL);
    let killed = fleet.is("killed", "failed").await;
    assert!(killed["message"].as_str().unwrap().contains("signal: 9"), "{killed:#}");

    fleet.create("broken", "no-such-kernel", "a").await;
    let failed = fleet.is("broken", "failed").await;
    assert!(failed["message"].as_str().unwrap().contains("no-such-kernel"), "{failed:#}");
    for (body, why) in [
        (json!({ "name": "x", "memory": 8, "kernel": "../../etc/passwd" }), "is not a file in the image folder"),
        (json!({ "name": "x", "memory": 8 }), "a disk or a kernel"),
        (json!({ "name": "x", "memory": 4_000, "kernel": "counter" }), "MiB of memory are free"),
        (json!({ "name": "brief", "memory": 8, "kernel": "counter" }), "already a machine"),
    ] {
        let (_, refused) =
            answer(fleet.dev.http.post(fleet.dev.path("/machines")).json(&body).send().await.unwrap()).await;
        assert!(refused["detail"].as_str().unwrap_or_default().contains(why), "{why}: {refused:#}");
    }
    for name in ["brief", "killed", "broken"] {
        assert!(fleet.dev.nova(&["vm", "delete", name, "--yes"]).status.success());
    }
    fleet.is_empty().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_workflow_runs_a_machine_and_gets_its_console() {
    let fleet = Fleet::start(&["a"]).await;
    let workflow = |name: &str, mut with: Value| {
        with["memory"] = json!(8);
        let nodes = json!([{ "id": "machine", "type": "vm", "with": with }]);
        let spec = json!({ "nodes": nodes, "output": "${ nodes.machine.output }" });
        json!({ "apiVersion": "nova/v1", "kind": "Workflow", "metadata": { "name": name }, "spec": spec }).to_string()
    };
    fleet.dev.apply(&workflow("whole", json!({ "kernel": "brief" }))).await;
    fleet.dev.apply(&workflow("part", json!({ "kernel": "counter", "until": "count 7\n" }))).await;
    fleet.dev.apply(&workflow("none", json!({ "kernel": "missing" }))).await;

    let whole = fleet.dev.run("whole", json!({})).await;
    let console: String = (1..=30).map(|count| format!("count {count}\n")).collect();
    assert_eq!(whole["output"], json!({ "console": console, "host": "a", "output": null }), "{whole:#}");
    let part = fleet.dev.run("part", json!({})).await;
    let console = part["output"]["console"].as_str().unwrap_or_else(|| panic!("{part:#}"));
    assert!(console.starts_with("count 1\ncount 2\n") && console.contains("count 7\n"), "{console}");
    let failed = fleet.dev.run("none", json!({})).await;
    assert_eq!(failed["error"]["code"], "vm.failed", "{failed:#}");
    assert!(failed["error"]["message"].as_str().unwrap().contains("missing"), "{failed:#}");

    // A task waits for room, and fails if there can never be any.
    let unfit = json!({ "kernel": "brief", "placement": { "labels": { "disk": "ssd" } } });
    fleet.dev.apply(&workflow("unfit", unfit)).await;
    assert_eq!(fleet.dev.run("unfit", json!({})).await["error"]["code"], "vm.no_host");
    fleet.is_empty().await;
    fleet.nova("vm create large --memory 96 --kernel counter");
    let (_, waiting) = fleet.dev.submit(&json!({ "workflow": "part" }), &[]).await;
    let id = waiting["id"].as_str().unwrap();
    eventually("an explanation", async || {
        let said = fleet.nova(&format!("explain {id}"));
        if said.contains("not on a: 4 of 100 MiB of memory are free, and the machine needs 8") {
            Ok(())
        } else {
            Err(said)
        }
    })
    .await;
    fleet.nova("vm delete large --yes");
    assert_eq!(fleet.dev.ended(id).await["state"], "COMPLETED");

    // The record of a machine would show a secret.
    fleet.dev.apply(&workflow("secret", json!({ "kernel": "brief", "cloudInit": "${ secret('token') }" }))).await;
    let refused = fleet.dev.run("secret", json!({})).await;
    assert!(refused["error"]["message"].as_str().unwrap().contains("cannot contain secrets"), "{refused:#}");

    // No task leaves its machine behind, even if its worker dies before it can delete it.
    let spec = serde_json::from_value(json!({ "memory": 8, "kernel": "counter" })).unwrap();
    let orphan = Machine { execution: id.into(), ..Machine::new(format!("{:032x}", 1), spec, None) };
    assert!(fleet.machines.swap(&("default".into(), "orphan".into()), None, Some(orphan)).await.unwrap());
    fleet.is_empty().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migrations_are_encrypted_and_only_go_to_the_host_that_is_meant() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    std::fs::create_dir(dir.join("images")).unwrap();
    Guest::Counter(0).build(&dir.join("images/counter")).unwrap();
    let (certs, nova) = (dir.join("certs"), Nova::at(env!("CARGO_BIN_EXE_nova")).unwrap());
    nova.run(["admin", "certs", "--dir", certs.to_str().unwrap()]).await.unwrap();
    let file = |name: &str| certs.join(name).display().to_string();
    let files = [("certificate", file("operator.pem")), ("key", file("operator-key.pem")), ("ca", file("ca.pem"))];
    let tls: toml::Table = files.iter().map(|(name, file)| ((*name).to_owned(), file.clone().into())).collect();
    let settings = toml::Table::from_iter([("tls".to_owned(), tls.into())]);
    let options = MembersOptions { count: 1, settings, ..MembersOptions::default() };
    let mut members = Members::start(&nova, &options, dir).unwrap();
    members.ready(SOON).await.unwrap();

    let mut hosts = Vec::new();
    // The certificate is not valid for the last address.
    for (name, address) in [("a", "127.0.0.1"), ("b", "127.0.0.1"), ("c", "127.0.0.2")] {
        let mut more: Vec<String> = files.iter().map(|(name, file)| format!("tls.{name}={file}")).collect();
        more.extend([format!("address={address}"), "memory=100".into()]);
        hosts.push(host(dir, name, members.urls(), &more).await);
    }

    let [certificate, key, ca] = files.map(|(_, file)| file.into());
    let tls = TlsSettings { certificate, key, ca, ..TlsSettings::default() }.open().unwrap();
    let coordinators = Coordinators::dialing(members.urls().to_vec(), tls.dialer());
    let (machines, leases) = (Records::<Machine>::new(coordinators.clone()), Records::<Host>::new(coordinators));
    leases.refresh().await.unwrap();
    // There is no API server, so the test is the controller.
    let decide = async |key: &Key, decision: fn(&mut Machine, &str, u64), host: &str| {
        let epoch = leases.get(&(String::new(), host.into())).unwrap().epoch;
        machines.refresh().await.unwrap();
        let change = |machine: &mut Machine| {
            decision(machine, host, epoch);
            Ok::<_, Never>(())
        };
        machines.change(key, change).await.unwrap();
        eventually("a machine that runs and does not move", async || {
            machines.refresh().await.unwrap();
            let it = machines.get(key).unwrap();
            if it.state == State::Running && it.migration.is_none() { Ok(it) } else { Err(format!("{it:?}")) }
        })
        .await
    };
    for (id, storage) in ["shared", "local"].into_iter().enumerate() {
        let key: Key = ("default".into(), storage.into());
        let spec = json!({ "memory": 8, "kernel": "counter", "storage": storage, "disks": [{ "size": 1 }] });
        let machine = Machine::new(format!("{id:032x}"), serde_json::from_value(spec).unwrap(), None);
        assert!(machines.swap(&key, None, Some(machine)).await.unwrap());
        decide(&key, Machine::place, "a").await;
        let moved = decide(&key, Machine::send_to, "b").await;
        assert_eq!((moved.host.as_str(), moved.message.as_str()), ("b", ""));
        // Both ends notice the failed handshake, and either may report it first.
        let kept = decide(&key, Machine::send_to, "c").await;
        assert!(
            kept.host == "b" && ["hostname 127.0.0.2", "TLS"].iter().any(|it| kept.message.contains(it)),
            "{kept:?}"
        );
    }
}

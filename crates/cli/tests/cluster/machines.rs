//! A worker and a host of machines leave at the same time, and the leader of the coordinators dies: every machine runs once.

use nova_testkit::{Cluster, ClusterOptions, Dir, Guest, MachineHost, MembersOptions, until};
use serde_json::{Value, json};

use crate::{PATIENCE, nova};

const BUILD: &str = "{ apiVersion: nova/v1, kind: Workflow, metadata: { name: build }, spec: { \
    do: [ { id: machine, type: vm, with: { memory: 8, kernel: counter }, retry: { only: [worker.lost], maxAttempts: 9 } } ], output: '${ nodes.machine.output.console }' } }";

const BRIEF: &str = "{ apiVersion: nova/v1, kind: Workflow, metadata: { name: brief }, spec: { \
    do: [ { id: a, type: task, kind: sleep, with: { ms: 300 } } ], output: '${ input.n }' } }";

const MACHINES: usize = 6;
const TASKS: usize = 60;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_and_a_host_leave_with_machines_and_tasks_while_the_leader_dies() {
    let _room = crate::alone().await;
    let options = ClusterOptions {
        members: MembersOptions { count: 3, shards: 4, ..MembersOptions::default() },
        slots: 16,
        store: true,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(&nova(), &options, Dir::temporary().unwrap()).await.unwrap();
    let rest = cluster.rest().clone();
    let dir = cluster.dir().path().to_owned();
    std::fs::create_dir(dir.join("images")).unwrap();
    Guest::Counter(0).build(&dir.join("images/counter")).unwrap();
    let settings = ["memory=100".to_owned(), format!("object_store={}", dir.join("payloads").display())];
    let mut hosts = Vec::new();
    for name in ["a", "b"] {
        let host = MachineHost::start(&nova(), &dir, name, cluster.members().urls(), &settings).await;
        hosts.push(host.unwrap_or_else(|error| panic!("{}", error.chain())));
    }
    rest.apply(BUILD).await.unwrap();
    rest.apply(BRIEF).await.unwrap();

    let mut builds = Vec::new();
    for _ in 0..MACHINES {
        builds.push(rest.submit("build", &Value::Null).await.unwrap());
    }
    until("all machines", PATIENCE, async || {
        let running = hosts.iter().map(|host| host.copies().len()).sum::<usize>();
        if running == MACHINES { Ok(()) } else { Err(format!("{running}")) }
    })
    .await
    .unwrap();
    let mut tasks = Vec::new();
    for n in 0..TASKS {
        tasks.push(rest.submit("brief", &json!({ "n": n })).await.unwrap());
    }

    let leader = cluster.members().leader(PATIENCE).await.unwrap();
    cluster.members().processes()[leader].kill();
    let cli = nova().with_env("NOVA_URL", rest.url().to_owned());
    let drained =
        until("an empty host", PATIENCE, async || cli.run(["vm", "drain", "a"]).await.map_err(|error| error.chain()));
    let (drained, left) = tokio::join!(drained, cluster.workers()[0].stop(PATIENCE));
    drained.unwrap_or_else(|error| panic!("{}", error.chain()));
    assert!(left.unwrap().is_some_and(|status| status.success()), "the worker has closed its session");
    assert_eq!(hosts[0].copies().len(), 0);
    assert_eq!(
        hosts[1].copies().len(),
        MACHINES,
        "the worker has left without waiting for its machines, or ending them"
    );

    // They count until they are switched off, which completes their tasks.
    let names = cli.run(["vm", "list"]).await.unwrap();
    for name in names.split_whitespace().filter(|word| word.starts_with("task-")) {
        until("its output", PATIENCE, async || {
            let console = cli.run(["vm", "console", name]).await.map_err(|error| error.chain())?;
            if console.contains("count 9\n") { Ok(()) } else { Err(console) }
        })
        .await
        .unwrap();
        // The worker may delete it before the command has seen it stopped.
        let _ = cli.run(["vm", "stop", name]).await;
    }
    let counts: String = (1..=20_000).map(|count| format!("count {count}\n")).collect();
    for build in builds {
        let ended = rest.wait(&build.id, PATIENCE).await.unwrap();
        assert_eq!((&*ended.state, ended.error), ("COMPLETED", None));
        let console = ended.output.as_ref().and_then(Value::as_str).unwrap();
        assert!(console.contains("count 9\n") && counts.starts_with(console), "{console}");
    }
    for (n, task) in tasks.iter().enumerate() {
        let ended = rest.wait(&task.id, PATIENCE).await.unwrap();
        assert_eq!((&*ended.state, ended.output), ("COMPLETED", Some(json!(n))));
    }
    until("the end of all machines", PATIENCE, async || {
        let left: usize = hosts.iter().map(|host| host.machines().len()).sum();
        if left == 0 { Ok(()) } else { Err(format!("{left}")) }
    })
    .await
    .unwrap();
}

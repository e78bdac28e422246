//! Runs `nova dev` in a process of its own.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output};
use std::time::{Duration, Instant};

use nova_testkit::{DevCluster, DevOptions, Dir, Nova};
use reqwest::{Client, Response};
use serde_json::{Value, json};
use tempfile::TempDir;

/// Longest wait for anything that must happen.
pub const SOON: Duration = Duration::from_secs(60);

pub const NOOP: &str = "{ apiVersion: nova/v1, kind: Workflow, metadata: { name: noop }, spec: { do: [ { id: a, type: task, kind: noop } ] } }";

pub fn nova() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nova"));
    command.env_remove("NOVA_URL").env_remove("NOVA_LOG").env_remove("NOVA_NAMESPACE");
    command
}

/// The program that runs services. For measurements, `NOVA_BIN` names a release build.
pub fn server() -> Nova {
    Nova::at(std::env::var("NOVA_BIN").unwrap_or(env!("CARGO_BIN_EXE_nova").into())).unwrap()
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Runs asynchronous work on its own thread and runtime, so that it can also be used in synchronous tests.
fn wait<T: Send>(work: impl AsyncFnOnce() -> nova_testkit::Result<T> + Send) -> T {
    let waiting = || tokio::runtime::Runtime::new().unwrap().block_on(work());
    let done = std::thread::scope(|scope| scope.spawn(waiting).join()).expect("waiting does not panic");
    done.unwrap_or_else(|error| panic!("{error}"))
}

/// A cluster in one process, with its own directory.
pub struct Dev {
    cluster: DevCluster,
    pub url: String,
    pub http: Client,
    // The last field, so that the directory is removed after the process has ended.
    pub dir: TempDir,
}

impl Dev {
    pub fn start() -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), &[])
    }

    pub fn start_in(dir: TempDir, wrapper: &[&str]) -> Self {
        let wrapper = wrapper.iter().map(|&word| word.to_owned()).collect();
        Self::start_as(dir, DevOptions { wrapper, ..DevOptions::default() })
    }

    pub fn with_flags(flags: &[&str]) -> Self {
        Self::at_port(None, flags)
    }

    /// Starts with these settings of the api.
    pub fn with_api(dir: TempDir, settings: &str, flags: &[&str]) -> Self {
        let file = dir.path().join("api.toml");
        std::fs::write(&file, settings).unwrap();
        let flags = ["--api-config", file.to_str().unwrap()].iter().chain(flags).map(|&it| it.to_owned()).collect();
        Self::start_as(dir, DevOptions { flags, ..DevOptions::default() })
    }

    /// Stores a workflow with these fields of `spec`.
    pub async fn workflow(&self, name: &str, spec: &str) {
        self.apply(&format!(
            "{{ apiVersion: nova/v1, kind: Workflow, metadata: {{ name: {name} }}, spec: {{ {spec} }} }}"
        ))
        .await;
    }

    /// Starts an execution, and returns its id.
    pub async fn begin(&self, workflow: &str) -> String {
        let (_, body) = self.submit(&json!({ "workflow": workflow }), &[]).await;
        body["id"].as_str().unwrap_or_else(|| panic!("{body:#}")).to_owned()
    }

    /// All output of a command, with single spaces between its words.
    pub fn says(&self, command: &str) -> String {
        let Output { stdout, stderr, .. } = self.nova(&command.split(' ').collect::<Vec<_>>());
        text(&[stdout, stderr].concat()).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Repeats a command until its output contains a text.
    pub async fn until_says(&self, command: &str, wanted: &str) {
        let check = || async {
            let said = self.says(command);
            if said.contains(wanted) { Ok(()) } else { Err(said) }
        };
        nova_testkit::until(wanted, SOON, check).await.unwrap();
    }

    pub fn at_port(port: Option<u16>, flags: &[&str]) -> Self {
        let flags = flags.iter().map(|&flag| flag.to_owned()).collect();
        Self::start_as(tempfile::tempdir().unwrap(), DevOptions { flags, port, ..DevOptions::default() })
    }

    fn start_as(dir: TempDir, options: DevOptions) -> Self {
        let nova = server();
        let options = DevOptions { ledger: true, ..options };
        let kept = Dir::kept(dir.path()).unwrap();
        let cluster = wait(async || DevCluster::start_in(&nova, &options, kept).await);
        let url = cluster.rest().url().to_owned();
        let http = Client::builder().timeout(SOON).build().unwrap();
        Self { cluster, url, http, dir }
    }

    /// Kills the process, and returns its directory.
    pub fn kill(mut self) -> TempDir {
        self.cluster.kill();
        std::mem::replace(&mut self.dir, tempfile::tempdir().unwrap())
    }

    pub fn pid(&self) -> u32 {
        self.cluster.pid().expect("it runs")
    }

    /// Address of the coordinator: `host:port`.
    pub fn coordinator(&self) -> String {
        self.cluster.coordinators()[0].trim_start_matches("http://").to_owned()
    }

    /// Address of the api: `host:port`.
    pub fn api(&self) -> String {
        self.url.trim_start_matches("http://").to_owned()
    }

    /// Stops the process with a signal, and returns its exit status.
    pub fn stop(&mut self) -> ExitStatus {
        wait(async || self.cluster.process().stop(SOON).await).expect("it ran")
    }

    pub fn path(&self, path: &str) -> String {
        format!("{}/api/v1{path}", self.url)
    }

    pub async fn apply(&self, document: &str) -> Value {
        let response = self.http.post(self.path("/workflows")).body(document.to_owned()).send().await.unwrap();
        let status = response.status();
        let body: Value = response.json().await.unwrap();
        assert!(status.is_success(), "{body:#}");
        body
    }

    pub async fn submit(&self, body: &Value, headers: &[(&str, &str)]) -> (u16, Value) {
        let mut request = self.http.post(self.path("/executions")).json(body);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        answer(request.send().await.unwrap()).await
    }

    /// Starts an execution and waits for its end.
    pub async fn run(&self, workflow: &str, input: Value) -> Value {
        let body = json!({ "workflow": workflow, "input": input });
        let (status, body) = self.submit(&body, &[("prefer", "wait=30")]).await;
        assert_eq!(status, 201, "{body:#}");
        body
    }

    pub async fn get(&self, path: &str) -> (u16, Value) {
        answer(self.http.get(self.path(path)).send().await.unwrap()).await
    }

    /// Waits until an execution has ended.
    pub async fn ended(&self, id: &str) -> Value {
        let begun = Instant::now();
        loop {
            let request = self.http.get(self.path(&format!("/executions/{id}/result"))).header("prefer", "wait=10");
            let (status, body) = answer(request.send().await.unwrap()).await;
            if status == 200 {
                return body;
            }
            assert!(status == 202 || status == 503, "{status} {body:#}");
            assert!(begun.elapsed() < SOON, "{id} does not end");
        }
    }

    /// Runs a command of `nova` against this cluster.
    pub fn nova(&self, arguments: &[&str]) -> Output {
        nova().env("NOVA_URL", &self.url).args(arguments).current_dir(root()).output().unwrap()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.cluster.process().tail());
        }
    }
}

pub async fn answer(response: Response) -> (u16, Value) {
    let status = response.status().as_u16();
    let text = response.text().await.unwrap();
    (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

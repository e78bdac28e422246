//! A client of the QEMU Machine Protocol, with out-of-band commands.

use std::collections::HashMap;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{oneshot, watch};

use crate::process::SOCKET;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Why a command has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QmpError {
    /// The process does not exist any more.
    #[error("QEMU has ended")]
    Closed,
    /// It is blocked.
    #[error("QEMU does not answer to {0}")]
    Silent(&'static str),
    /// It refuses.
    #[error("{0}")]
    Refused(String),
    /// The socket failed.
    #[error("cannot talk to QEMU: {0}")]
    Io(#[from] io::Error),
}

/// What QEMU has said by itself.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Events {
    /// Number of events. The end of the process counts as one.
    count: u64,
    /// When the machine was halted last, in microseconds since 1970. 0 means never, as in the other fields.
    pub halted: u64,
    /// When it continued last.
    pub resumed: u64,
    /// When a migration was completed last.
    pub migrated: u64,
}

impl Events {
    fn add(&mut self, event: &Value) {
        self.count += 1;
        let part = |name: &str| event["timestamp"][name].as_u64().unwrap_or(0);
        let at = part("seconds") * 1_000_000 + part("microseconds");
        match event["event"].as_str() {
            Some("STOP") => self.halted = at,
            Some("RESUME") => self.resumed = at,
            Some("MIGRATION") if event["data"]["status"] == "completed" => self.migrated = at,
            _ => {}
        }
    }
}

type Pending = Arc<Mutex<Option<HashMap<u64, oneshot::Sender<Value>>>>>;

/// A connection to a QEMU process.
#[derive(Debug)]
pub(crate) struct Qmp {
    writer: tokio::sync::Mutex<OwnedWriteHalf>,
    /// Commands that wait for their results; `None` once the connection is closed.
    pending: Pending,
    next: AtomicU64,
    events: watch::Receiver<Events>,
}

impl Qmp {
    /// Connects as soon as the process in a directory listens.
    pub(crate) async fn connect(dir: &Path, timeout: Duration) -> Result<Self, QmpError> {
        // The path of a socket can only have 107 bytes.
        let dir = std::fs::File::open(dir)?;
        let socket = &format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd());
        let end = Instant::now() + timeout;
        let stream = loop {
            match UnixStream::connect(socket).await {
                Ok(stream) => break stream,
                Err(error) if Instant::now() > end => return Err(error.into()),
                Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        };
        let (reader, writer) = stream.into_split();
        let mut lines = BufReader::new(reader).lines();
        // The greeting comes first. Another client would have to leave before.
        tokio::time::timeout(TIMEOUT, lines.next_line()).await.map_err(|_| QmpError::Silent("its client"))??;
        let pending = Pending::new(Mutex::new(Some(HashMap::new())));
        let (tell, events) = watch::channel(Events::default());
        tokio::spawn(read(lines, Arc::clone(&pending), tell));
        let qmp = Self { writer: writer.into(), pending, next: AtomicU64::new(1), events };
        qmp.execute("qmp_capabilities", json!({ "enable": ["oob"] })).await?;
        Ok(qmp)
    }

    /// A receiver that changes with each event from now on, and at the end of the process.
    pub(crate) fn events(&self) -> watch::Receiver<Events> {
        let mut events = self.events.clone();
        // A clone has seen what its original has, which is nothing.
        events.mark_unchanged();
        events
    }

    pub(crate) async fn execute(&self, command: &'static str, arguments: Value) -> Result<Value, QmpError> {
        self.send("execute", command, arguments, TIMEOUT).await
    }

    /// Executes a command even while QEMU is blocked, for example by a connection that receives nothing.
    pub(crate) async fn out_of_band(&self, command: &'static str, arguments: Value) -> Result<Value, QmpError> {
        self.send("exec-oob", command, arguments, TIMEOUT).await
    }

    pub(crate) async fn send(
        &self,
        how: &'static str,
        command: &'static str,
        arguments: Value,
        timeout: Duration,
    ) -> Result<Value, QmpError> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.pending.lock().as_mut().ok_or(QmpError::Closed)?.insert(id, sender);
        let line = format!("{}\n", json!({ how: command, "arguments": arguments, "id": id }));
        self.writer.lock().await.write_all(line.as_bytes()).await.map_err(|_| QmpError::Closed)?;
        let answer = match tokio::time::timeout(timeout, receiver).await {
            Ok(answer) => answer.map_err(|_| QmpError::Closed)?,
            Err(_) => {
                self.pending.lock().as_mut().and_then(|pending| pending.remove(&id));
                return Err(QmpError::Silent(command));
            }
        };
        match answer.get("error") {
            Some(error) => Err(QmpError::Refused(error["desc"].as_str().unwrap_or_default().to_owned())),
            None => Ok(answer["return"].clone()),
        }
    }
}

async fn read(mut lines: tokio::io::Lines<BufReader<OwnedReadHalf>>, pending: Pending, tell: watch::Sender<Events>) {
    while let Ok(Some(line)) = lines.next_line().await {
        let Ok(message) = serde_json::from_str::<Value>(&line) else { continue };
        if message.get("event").is_some() {
            tell.send_modify(|events| events.add(&message));
        } else if let Some(id) = message["id"].as_u64()
            && let Some(sender) = pending.lock().as_mut().and_then(|pending| pending.remove(&id))
        {
            let _ = sender.send(message);
        }
    }
    // Everybody who waits learns that the process has ended.
    pending.lock().take();
    tell.send_modify(|events| events.count += 1);
}

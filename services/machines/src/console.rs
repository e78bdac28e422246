//! Stores the output of consoles, so that it can be read from everywhere.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nova_payloads::{Owner, Payloads, StoreError};
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio::sync::Mutex;

use crate::process::{CONSOLE, INSTANCE};

/// Interval between two looks at new output.
const EVERY: Duration = Duration::from_millis(500);
/// The same for a machine that writes all the time, because each part is an object of its own.
const BUSY: Duration = Duration::from_secs(2);
/// Largest part that is stored at once, in bytes.
const PART: u64 = 1 << 20;

/// File with the [`Place`].
const STORED: &str = "console.stored";

/// The console of a machine on this host.
pub(crate) struct Console {
    payloads: Payloads,
    namespace: String,
    id: [u8; 16],
    /// Whether the former host may still store output, which readers must get first.
    is_held: AtomicBool,
    dir: PathBuf,
    place: Mutex<Place>,
}

/// What is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Place {
    /// Number of bytes that are stored.
    stored: u64,
    /// Length and name of the next part. It is decided before the part is stored, so that storing it again changes nothing.
    part: Option<(u64, String)>,
}

impl Place {
    fn read(text: &str) -> Self {
        let mut words = text.split_whitespace();
        let mut number = || words.next().and_then(|word| word.parse::<u64>().ok());
        let (stored, length) = (number().unwrap_or(0), number());
        Self { stored, part: length.zip(words.next().map(str::to_owned)) }
    }

    fn text(&self) -> String {
        match &self.part {
            Some((length, name)) => format!("{} {length} {name}", self.stored),
            None => self.stored.to_string(),
        }
    }
}

fn number(file: &Path) -> u64 {
    std::fs::read_to_string(file).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

impl Console {
    pub(crate) fn new(payloads: Payloads, namespace: &str, id: [u8; 16], dir: &Path) -> Self {
        let place = Place::read(&std::fs::read_to_string(dir.join(STORED)).unwrap_or_default());
        Self {
            payloads,
            namespace: namespace.to_owned(),
            id,
            dir: dir.to_owned(),
            place: Mutex::new(place),
            is_held: true.into(),
        }
    }

    pub(crate) fn hold(&self, is_held: bool) {
        self.is_held.store(is_held, Ordering::Relaxed);
    }

    /// Deletes the output of all hosts.
    pub(crate) async fn remove(&self) {
        self.finish().await;
        if let Err(error) = self.payloads.delete_all(&self.namespace, &self.id).await {
            tracing::warn!(%error, "the console of a deleted machine stays in the object store");
        }
    }

    /// Stores what the machine writes, without end. A machine that moves continues at its new host.
    pub(crate) async fn follow(&self) {
        if !self.payloads.is_open() {
            return std::future::pending().await;
        }
        let mut pause = EVERY;
        loop {
            while self.is_held.load(Ordering::Relaxed) {
                tokio::time::sleep(EVERY / 5).await;
            }
            match self.store().await {
                Ok(PART) => {}
                Ok(1..) => {
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(BUSY);
                }
                Ok(0) => {
                    pause = EVERY;
                    tokio::time::sleep(EVERY).await;
                }
                Err(error) => {
                    tracing::warn!(%error, "the output of a console is not stored yet");
                    tokio::time::sleep(EVERY * 10).await;
                }
            }
        }
    }

    /// Stores the output that is left after the machine has ended here.
    pub(crate) async fn finish(&self) {
        while self.payloads.is_open() {
            match self.store().await {
                Ok(1..) => {}
                Ok(0) => return,
                Err(error) => return tracing::warn!(%error, "the last output of a console is lost"),
            }
        }
    }

    /// Stores the next part. Returns its length, which is 0 if there is none. It can be interrupted at any time.
    async fn store(&self) -> Result<u64, StoreError> {
        let instance = number(&self.dir.join(INSTANCE));
        if instance == 0 {
            // The machine is just starting.
            return Ok(0);
        }
        let mut place = self.place.lock().await;
        let most = place.part.as_ref().map_or(PART, |(length, _)| *length);
        let mut part = Vec::new();
        if let Ok(mut console) = tokio::fs::File::open(self.dir.join(CONSOLE)).await
            && console.seek(std::io::SeekFrom::Start(place.stored)).await.is_ok()
        {
            let _ = console.take(most).read_to_end(&mut part).await;
        }
        if part.is_empty() {
            return Ok(0);
        }
        let length = part.len() as u64;
        let name = match &place.part {
            Some((_, name)) => name.clone(),
            None => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis());
                let name = format!("{instance:08x}-{now:012x}-{:012x}", place.stored);
                place.part = Some((length, name.clone()));
                self.keep(&place);
                name
            }
        };
        let owner = Owner { namespace: &self.namespace, execution: &self.id };
        self.payloads.write_log(owner, &name, part.into()).await?;
        *place = Place { stored: place.stored + length, part: None };
        self.keep(&place);
        Ok(length)
    }

    fn keep(&self, place: &Place) {
        if let Err(error) = std::fs::write(self.dir.join(STORED), place.text()) {
            tracing::warn!(%error, "a part of a console may be stored twice");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_part_that_is_stored_again_is_there_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join("store").display().to_string();
        let payloads = Payloads::open(&store).unwrap();
        std::fs::write(dir.path().join(INSTANCE), "1").unwrap();
        std::fs::write(dir.path().join(CONSOLE), "one\n").unwrap();
        let console = || Console::new(payloads.clone(), "default", [1; 16], dir.path());
        assert_eq!(console().store().await.unwrap(), 4);
        let stored = std::fs::read_to_string(dir.path().join(STORED)).unwrap();
        assert_eq!(stored, "4");
        std::fs::write(dir.path().join(CONSOLE), "one\ntwo\n").unwrap();
        // The service ends after it has stored a part, and before it knows that.
        let interrupted = console();
        assert_eq!(interrupted.store().await.unwrap(), 4);
        let owner = Owner { namespace: "default", execution: &[1; 16] };
        let (_, last) = payloads.read_log(owner, "").await.unwrap();
        std::fs::write(dir.path().join(STORED), format!("4 4 {}", last.unwrap())).unwrap();
        std::fs::write(dir.path().join(CONSOLE), "one\ntwo\nthree\n").unwrap();
        console().finish().await;
        let (parts, _) = payloads.read_log(owner, "").await.unwrap();
        assert_eq!(parts.concat(), b"one\ntwo\nthree\n");
    }
}

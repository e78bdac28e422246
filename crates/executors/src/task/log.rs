//! The lines that a task writes while it runs.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::mask::Mask;

/// Longest line in bytes. The rest is left out.
const LINE: usize = 8 * 1024;

/// Takes the lines of a log.
type Sink = Arc<dyn Fn(String) + Send + Sync>;

/// The log of an attempt. By default, nobody reads it.
#[derive(Clone, Default)]
pub struct Log(Option<Sink>);

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Log").field(&self.0.is_some()).finish()
    }
}

impl Log {
    /// Passes each line to `sink`.
    pub fn new(sink: impl Fn(String) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(sink)))
    }

    /// Whether somebody reads the log.
    pub(crate) fn is_read(&self) -> bool {
        self.0.is_some()
    }

    /// Adds a line without its line break.
    pub fn line(&self, line: &[u8]) {
        if let Some(sink) = &self.0 {
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            sink(String::from_utf8_lossy(&line[..line.len().min(LINE)]).into_owned());
        }
    }

    /// The same log, in which secrets are masked.
    pub(super) fn masked(&self, mask: Mask) -> Self {
        let Some(sink) = self.0.clone() else { return Self::default() };
        Self::new(move |line| sink(String::from_utf8_lossy(&mask.output(Bytes::from(line))).into_owned()))
    }
}

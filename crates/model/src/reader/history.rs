//! `spec.history`. It is only checked here: API servers read it from the stored document.

use super::Reader;
use crate::tree::Tree;
use crate::{codes, limits};

const STATES: [&str; 3] = ["completed", "failed", "cancelled"];
/// Maximum number of labels.
const LABELS: usize = 8;

impl Reader<'_> {
    pub(super) fn history(&mut self, tree: &Tree) {
        let Some(mut fields) = self.fields(tree, "history") else { return };
        if let Some(mut keep) = fields.take("keep").and_then(|tree| self.fields(tree, "history.keep")) {
            for state in STATES {
                if let Some(tree) = keep.take(state) {
                    self.duration(tree, state, false, limits::TIMEOUT_MS);
                }
            }
            self.finish(&keep, "history.keep", &STATES, &[]);
        }
        if let Some(labels) = fields.take("labels").and_then(|tree| self.fields(tree, "history.labels")) {
            for (number, (key, path)) in labels.all().iter().enumerate() {
                if number == LABELS || !(1..=63).contains(&key.name.len()) || key.name.contains('=') {
                    let message = format!("history.labels has at most {LABELS} names, of 1 to 63 bytes without '='");
                    self.report.error(codes::LIMIT, key.at, message);
                }
                self.fixed_word(path, "the path of a field of the input");
            }
        }
        self.finish(&fields, "history", &["keep", "labels"], &[]);
    }
}

//! The text of a draft, as a document of Yjs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use yrs::updates::decoder::Decode;
use yrs::{Doc, GetString, OffsetKind, Options, ReadTxn, StateVector, Text, Transact, Update};

/// Maximum size with the traces of all edits, in bytes.
const MAX_BYTES: usize = 8 << 20;

pub(super) struct SharedText {
    doc: Doc,
    /// Updates that give the document again, after a bad one has damaged it.
    good: Vec<Vec<u8>>,
    bytes: usize,
}

fn empty() -> Doc {
    Doc::with_options(Options { offset_kind: OffsetKind::Utf16, ..Options::default() })
}

fn apply(doc: &Doc, update: &[u8]) -> Option<bool> {
    let applying = || {
        let mut transaction = doc.transact_mut();
        transaction.apply_update(Update::decode_v1(update).ok()?).ok()?;
        Some(!transaction.insert_set().is_empty() || !transaction.delete_set().is_empty())
    };
    catch_unwind(AssertUnwindSafe(applying)).ok()?
}

impl SharedText {
    pub(super) fn new(text: &str) -> Self {
        let mut own = Self { doc: empty(), good: Vec::new(), bytes: 0 };
        // The editor counts each line break as one character.
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
        own.doc.get_or_insert_text("source").push(&mut own.doc.transact_mut(), &text);
        own.state();
        own
    }

    /// Returns whether the update had something new. One that is refused changes nothing.
    pub(super) fn apply(&mut self, update: Vec<u8>) -> Result<bool, &'static str> {
        if self.bytes > MAX_BYTES && self.state().len() > MAX_BYTES {
            return Err("it has more than 8 MiB with its history; download it, and discard it");
        }
        let Some(is_new) = apply(&self.doc, &update) else {
            self.doc = empty();
            self.good.iter().for_each(|update| _ = apply(&self.doc, update));
            return Err("the update cannot be read");
        };
        self.bytes += update.len();
        self.good.push(update);
        Ok(is_new)
    }

    pub(super) fn read(&self) -> String {
        self.doc.get_or_insert_text("source").get_string(&self.doc.transact())
    }

    /// One update with everything.
    pub(super) fn state(&mut self) -> &[u8] {
        self.good = vec![self.doc.transact().encode_state_as_update_v1(&StateVector::default())];
        self.bytes = self.good[0].len();
        &self.good[0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_update_changes_nothing() {
        let update = SharedText::new("other 🙂").state().to_vec();
        let mut refused = 0;
        for at in 0..update.len() {
            for bytes in [&[0][..], &[1], &[0x7f], &[0x84], &[0xff, 0xff, 0xff, 0xff, 0x0f]] {
                let mut own = SharedText::new("\u{feff}a\r\nb");
                if own.apply([&update[..at], bytes, &update[at + 1..]].concat()).is_err() {
                    assert_eq!(own.read(), "a\nb");
                    refused += 1;
                }
                assert!(SharedText::new("").apply(own.state().to_vec()).is_ok());
            }
        }
        assert!(refused > update.len());
    }
}

//! The open executions of a shard: live ones, which can be changed, and parked ones, which are packed.
//!
//! ```text
//!             nothing of it runs, at the end of an entry
//!     live ───────────────────────────────────────────────▶ parked
//!       ▲                                                      │
//!       └──────────────────────────────────────────────────────┘
//!             a timer, a cancel or a step of a cascade concerns it
//! ```
//! Whether an execution is packed makes no difference outside: maps of the same executions are equal and have equal
//! hashes.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::ids::ExecutionId;
use crate::output::NodeState;
use crate::packed::{BadPack, pack, unpack};
use crate::packs::Packs;
use crate::pieces::{Pieces, Place};
use crate::sorted::Sorted;
use crate::state::{Execution, Phase, WorkflowVersion};

/// Maximum number of nodes in all scope instances of a parked execution. Unpacking creates a record of each node, and
/// each timer of the execution requires unpacking.
const MOST_NODES: usize = 256;

/// Maximum number of scope instances of a parked execution, for the same reason.
const MOST_SCOPES: usize = 32;

/// Maximum packed size of a parked execution, in bytes. Larger ones consist mostly of payloads, which packing does not
/// make smaller.
const MOST_BYTES: usize = 8 << 10;

/// Open executions by their ids.
#[derive(Clone, Default)]
pub struct Executions {
    live: Sorted<ExecutionId, Arc<Execution>>,
    /// Position of the live execution that was changed last, because successive steps mostly concern the same one.
    hint: Place,
    parked: Pieces<Packs>,
    /// Total size of the packed executions, in bytes.
    packed_bytes: u64,
    /// Number of suspended executions.
    suspended: usize,
}

/// Several packed executions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Run {
    /// Ids of the executions, in order.
    pub ids: Vec<ExecutionId>,
    /// Length of each packed execution, in bytes.
    pub lengths: Vec<u32>,
    /// The packed executions, one after the other.
    pub bytes: Vec<u8>,
}

/// An open execution in the form in which it is stored.
#[derive(Clone, Copy)]
enum Kept<'a> {
    Live(&'a Arc<Execution>),
    Parked(&'a [u8]),
}

impl Executions {
    /// Number of open executions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.live.len() + self.parked.len()
    }

    /// Whether no execution is open.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of parked executions.
    #[must_use]
    pub fn parked(&self) -> usize {
        self.parked.len()
    }

    /// Estimated memory of the parked executions, in bytes.
    #[must_use]
    pub fn parked_bytes(&self) -> u64 {
        // Pieces keep some spare capacity.
        let entries = self.packed_bytes + self.parked.len() as u64 * 20;
        entries * 5 / 4 + self.parked.pieces_len() as u64 * 128
    }

    /// Whether the execution is open.
    #[must_use]
    pub fn contains(&self, id: ExecutionId) -> bool {
        self.live(id).is_some() || self.find(id).is_some()
    }

    /// Whether the execution is parked.
    #[must_use]
    pub fn is_parked(&self, id: ExecutionId) -> bool {
        self.find(id).is_some()
    }

    fn find(&self, id: ExecutionId) -> Option<Place> {
        self.parked.find(|known| known.cmp(&id))
    }

    /// The execution, if it is live.
    #[must_use]
    pub fn live(&self, id: ExecutionId) -> Option<&Arc<Execution>> {
        Some(self.live.at(self.live.place(&id, self.hint)?))
    }

    /// Mutable access to the execution, if it is live.
    pub(crate) fn live_mut(&mut self, id: ExecutionId) -> Option<&mut Execution> {
        let place = self.live.place(&id, self.hint)?;
        self.hint = place;
        Some(Arc::make_mut(self.live.at_mut(place)))
    }

    /// The execution, live or parked. `versions` are those of the catalogue.
    #[must_use]
    pub fn get(&self, id: ExecutionId, versions: &[Arc<WorkflowVersion>]) -> Option<Arc<Execution>> {
        if let Some(live) = self.live.get(&id) {
            return Some(Arc::clone(live));
        }
        let place = self.find(id)?;
        Some(Arc::new(open(id, self.parked.piece(place).get(place.at), versions)))
    }

    /// All open executions, in order of their ids. `versions` are those of the catalogue.
    pub fn iter(&self, versions: &[Arc<WorkflowVersion>]) -> impl Iterator<Item = (ExecutionId, Arc<Execution>)> {
        self.kept().map(|(id, kept)| match kept {
            Kept::Live(live) => (id, Arc::clone(live)),
            Kept::Parked(bytes) => (id, Arc::new(open(id, bytes, versions))),
        })
    }

    /// All open executions in packed form, in order of their ids, in runs of at least `bytes` bytes.
    pub fn runs(&self, bytes: usize) -> impl Iterator<Item = Run> {
        let mut kept = self.kept();
        std::iter::from_fn(move || {
            let mut run = Run::default();
            while run.bytes.len() < bytes
                && let Some((id, kept)) = kept.next()
            {
                let start = run.bytes.len();
                match kept {
                    Kept::Parked(packed) => run.bytes.extend_from_slice(packed),
                    Kept::Live(execution) => pack(execution, &mut run.bytes),
                }
                run.ids.push(id);
                run.lengths.push((run.bytes.len() - start) as u32);
            }
            (!run.ids.is_empty()).then_some(run)
        })
    }

    fn kept(&self) -> impl Iterator<Item = (ExecutionId, Kept<'_>)> {
        let mut live = self.live.iter().map(|(id, it)| (*id, Kept::Live(it))).peekable();
        let parked = self.parked.pieces().flat_map(Packs::iter).map(|(id, bytes)| (id, Kept::Parked(bytes)));
        let mut parked = parked.peekable();
        std::iter::from_fn(move || match (live.peek(), parked.peek()) {
            (Some((one, _)), Some((other, _))) if one > other => parked.next(),
            (None, _) => parked.next(),
            _ => live.next(),
        })
    }

    /// Ids of the parked executions, in order.
    pub fn parked_ids(&self) -> impl Iterator<Item = ExecutionId> {
        self.parked.pieces().flat_map(Packs::iter).map(|(id, _)| id)
    }

    /// The first `most` ids from this one on, in order.
    pub(crate) fn ids_from(&self, from: ExecutionId, most: usize) -> Vec<ExecutionId> {
        let both = self.live.keys_from(&from).take(most).chain(self.parked.keys_from(&from).take(most));
        let mut ids: Vec<_> = both.copied().collect();
        ids.sort_unstable();
        ids.truncate(most);
        ids
    }

    /// The first live executions, at most `most`.
    pub(crate) fn some_live(&self, most: usize) -> impl Iterator<Item = &Execution> {
        self.live.values().take(most).map(AsRef::as_ref)
    }

    /// Adds a live execution.
    pub fn insert(&mut self, execution: Arc<Execution>) {
        self.hint = self.live.put(execution.id, execution).0;
    }

    /// Adds an execution in the packed form that [`Self::runs`] returns. It is parked if nothing of it runs.
    ///
    /// # Errors
    /// If the bytes are not a valid execution, or the execution is already there.
    pub fn insert_packed(
        &mut self,
        id: ExecutionId,
        bytes: &[u8],
        versions: &[Arc<WorkflowVersion>],
    ) -> Result<(), BadPack> {
        let execution = unpack(id, bytes, versions)?;
        if self.contains(id) {
            return Err(BadPack { why: "the execution comes twice" });
        }
        self.suspended += usize::from(execution.suspension().is_some());
        if rests(&execution) && bytes.len() <= MOST_BYTES {
            self.keep(id, bytes);
        } else {
            self.live.insert(id, Arc::new(execution));
        }
        Ok(())
    }

    fn keep(&mut self, id: ExecutionId, bytes: &[u8]) {
        let Err(place) = self.parked.search(|known| known.cmp(&id)) else { return };
        let (piece, place) = self.parked.make_room(&id, place);
        piece.insert(place.at, id, bytes);
        self.packed_bytes += bytes.len() as u64;
    }

    /// Whether a live execution is suspended.
    pub(crate) fn suspends(&self, id: ExecutionId) -> bool {
        self.suspended > 0 && self.live(id).is_some_and(|execution| execution.suspension().is_some())
    }

    /// Counts an execution that was suspended or continues.
    pub(crate) fn note_suspended(&mut self, suspended: bool) {
        self.suspended = if suspended { self.suspended + 1 } else { self.suspended.saturating_sub(1) };
    }

    /// Removes a live execution.
    pub(crate) fn remove(&mut self, id: ExecutionId) -> Option<Arc<Execution>> {
        self.live.remove(&id)
    }

    /// Like [`Self::is_parked`], but faster if the execution is live or if no execution is parked.
    pub(crate) fn sleeps(&self, id: ExecutionId) -> bool {
        self.parked.len() > 0 && self.live(id).is_none() && self.find(id).is_some()
    }

    /// Unpacks the execution, if it is parked.
    pub(crate) fn wake(&mut self, id: ExecutionId, versions: &[Arc<WorkflowVersion>]) {
        let Some(place) = self.find(id) else { return };
        let bytes = self.parked.piece(place).get(place.at);
        self.packed_bytes -= bytes.len() as u64;
        self.live.insert(id, Arc::new(open(id, bytes, versions)));
        self.parked.piece_mut(place).remove(place.at);
        self.parked.shrunk(place);
    }

    /// Whether the execution is live and can be parked.
    pub(crate) fn may_park(&self, id: ExecutionId) -> bool {
        self.live.get(&id).is_some_and(|execution| rests(execution))
    }

    /// Parks the execution, unless its packed form is too large. `room` is a buffer that is used repeatedly.
    pub(crate) fn park(&mut self, id: ExecutionId, room: &mut Vec<u8>) {
        let Some(execution) = self.live.get(&id) else { return };
        room.clear();
        pack(execution, room);
        if room.len() <= MOST_BYTES {
            self.live.remove(&id);
            self.keep(id, room);
        }
    }

    /// Adds an evaluation request that the execution waits for.
    pub(crate) fn note_offer(&mut self, token: crate::ids::Token, offer: &crate::state::OfferRecord) {
        if let Some(execution) = self.live_mut(offer.execution) {
            execution.note_offer(token, offer.scope, offer.subject);
        }
    }
}

fn packed<'a>(kept: Kept<'a>, own: &'a mut Vec<u8>) -> &'a [u8] {
    match kept {
        Kept::Parked(bytes) => bytes,
        Kept::Live(execution) => {
            own.clear();
            pack(execution, own);
            own
        }
    }
}

fn open(id: ExecutionId, bytes: &[u8], versions: &[Arc<WorkflowVersion>]) -> Execution {
    unpack(id, bytes, versions).expect("the bytes were packed here, or checked when they were put in")
}

/// Whether the execution can be parked: it is small, and nothing of it runs, is queued or is being evaluated, so that
/// only a timer, a cancel, a signal or the end of a called execution can continue it.
fn rests(execution: &Execution) -> bool {
    if !execution.offers.is_empty() || execution.scopes.len() > MOST_SCOPES {
        return false;
    }
    let mut nodes = 0;
    for scope in execution.scopes.values() {
        nodes += scope.nodes.len();
        if nodes > MOST_NODES || scope.phase != Phase::Body {
            return false;
        }
    }
    let mut timed = false;
    for record in execution.scopes.values().flat_map(|scope| &scope.nodes) {
        match record.state {
            NodeState::Evaluating | NodeState::Queued | NodeState::Running | NodeState::Cancelling => return false,
            // The request for further items may not be restored yet.
            NodeState::Waiting if record.progress.has_asked() => return false,
            NodeState::Waiting | NodeState::Retrying => timed |= record.timer.is_some() || record.progress.is_idle(),
            NodeState::Pending
            | NodeState::Completed
            | NodeState::Failed
            | NodeState::Skipped
            | NodeState::Cancelled => {}
        }
    }
    timed || execution.suspension().is_some()
}

impl PartialEq for Executions {
    fn eq(&self, other: &Self) -> bool {
        let mut rooms = (Vec::new(), Vec::new());
        self.len() == other.len()
            && self.kept().zip(other.kept()).all(|((id, one), (other_id, other))| {
                id.cmp(&other_id) == Ordering::Equal
                    && match (one, other) {
                        (Kept::Live(one), Kept::Live(other)) => Arc::ptr_eq(one, other) || one == other,
                        // A parked execution waits for no evaluation.
                        (Kept::Live(live), Kept::Parked(_)) | (Kept::Parked(_), Kept::Live(live))
                            if !live.offers.is_empty() =>
                        {
                            false
                        }
                        _ => packed(one, &mut rooms.0) == packed(other, &mut rooms.1),
                    }
            })
    }
}

/// Evaluation requests are not included here, because they are hashed with their shard.
impl Hash for Executions {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_usize(self.len());
        let mut room = Vec::new();
        self.kept().for_each(|(id, kept)| (id, packed(kept, &mut room)).hash(hasher));
    }
}

impl fmt::Debug for Executions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (id, kept) in self.kept() {
            match kept {
                Kept::Live(execution) => map.entry(&id, execution),
                Kept::Parked(bytes) => map.entry(&id, &format_args!("parked, {} bytes", bytes.len())),
            };
        }
        map.finish()
    }
}

//! Restores a state from the parts that a snapshot contains.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ids::Seq;
use crate::output::Message;
use crate::state::{Outbox, State};

impl Outbox {
    /// An outbox with the messages after `acked`; `None` if their numbers have gaps.
    #[must_use]
    pub fn from_messages(acked: Seq, messages: Vec<Arc<Message>>) -> Option<Self> {
        let gapless = messages.iter().zip(acked.0 + 1..).all(|(message, number)| message.seq.0 == number);
        let bytes = messages.iter().map(|message| message.body.bytes()).sum();
        gapless.then(|| Self { acked, messages: messages.into(), bytes })
    }
}

impl State {
    /// Computes the indexes that follow from the other fields: workers by name, free slots, inboxes, quarantined
    /// workers, the order of the queue, and the evaluation requests of each execution. To be called after the other
    /// fields were filled in.
    pub fn rebuild_indexes(&mut self) {
        let workers = &mut self.workers;
        workers.by_name = workers.all.iter().map(|worker| (worker.name.clone(), worker.id)).collect();
        workers.free = BTreeMap::new();
        workers.inboxes = BTreeMap::new();
        workers.quarantined = Default::default();
        for worker in &workers.all {
            if worker.open {
                *workers.inboxes.entry(worker.inbox).or_default() += 1;
            }
            if worker.quarantine.0.is_some() {
                workers.quarantined.0.insert(worker.id);
            }
            if let Some(free) = worker.free_for_work() {
                workers.free.entry(worker.ability()).or_default().insert((free, worker.id));
            }
        }
        let slots = workers.all.iter().flat_map(|worker| worker.leases.values().map(move |lease| (worker, lease)));
        let slots = slots.filter_map(|(worker, lease)| {
            // An execution with a lease is never parked.
            let shard = self.shards.get(usize::from(lease.execution.shard().0))?;
            let execution = shard.executions.live(lease.execution)?;
            Some((Arc::clone(&worker.pool), Arc::clone(&execution.workflow.namespace)))
        });
        self.queue.recount(slots);
        self.index_policies();
        // Checking the parked executions has unpacked their programs.
        self.catalogue.pack_all();
        for shard in self.shards.iter_mut().map(Arc::make_mut) {
            for (token, offer) in &shard.offers {
                shard.executions.note_offer(*token, offer);
            }
        }
    }
}

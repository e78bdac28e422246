//! Workers, their sessions and leases; the catalogue; ownership of shards; and the assignment of tasks to free slots.

use std::sync::Arc;

use bytes::Bytes;
use nova_plants::Plant;

use nova_program::{Retry, SCOPES_SINCE};

use super::node::{FailureHandling, failure};
use super::{Decider, NoEffect, text_fits};
use crate::code::Code;
use crate::event::Event;
use crate::find::{Found, in_body};
use crate::ids::{Epoch, SessionId, Token, WorkerId};
use crate::input::{EntryBody, Register, Setting};
use crate::limits;
use crate::output::Refusal;
use crate::payload::Failure;
use crate::quarantine::{self, Action};
use crate::queue::{Class, Next};
use crate::state::{State, Worker, WorkflowVersion};
use crate::work::At;

impl State {
    /// The worker with this number.
    #[must_use]
    pub fn worker(&self, id: WorkerId) -> Option<&Worker> {
        self.workers.all.get((id.0 as usize).wrapping_sub(1))
    }
}

impl Decider<'_> {
    pub(super) fn entry(&mut self, body: &EntryBody, term: u64) -> Result<(), NoEffect> {
        match body {
            EntryBody::Propose(_) | EntryBody::Tick | EntryBody::Requeue { .. } => Ok(()),
            EntryBody::Grant { shard, after, owner } => {
                let known = self.state.shard(*shard).ok_or(NoEffect::Refused(Refusal::UnknownShard))?;
                if known.epoch != *after {
                    return refuse(Refusal::StaleEpoch { current: known.epoch });
                }
                self.say(Event::Granted(*shard, Epoch(after.0 + 1), *owner));
                Ok(())
            }
            EntryBody::Register(register) => self.register(register),
            EntryBody::Close { worker, session } => {
                let open = self.session(*worker, *session)?;
                if !open.leases.is_empty() {
                    return refuse(Refusal::LeasesOpen { count: open.leases.len() as u32 });
                }
                self.say(Event::SessionEnded(*worker));
                Ok(())
            }
            EntryBody::SessionLost { worker, session, counted_in_term } => {
                if *counted_in_term != term {
                    return refuse(Refusal::OtherTerm);
                }
                self.session(*worker, *session)?;
                self.say(Event::SessionEnded(*worker));
                Ok(())
            }
            EntryBody::Drain { worker, draining } => {
                self.state.worker(*worker).ok_or(NoEffect::Refused(Refusal::NotFound))?;
                self.say(Event::DrainSet(*worker, *draining));
                Ok(())
            }
            EntryBody::PutNamespace(namespace) => {
                if !text_fits(&namespace.name) {
                    return invalid("name: 1 to 256 bytes");
                }
                self.say(Event::NamespacePut(namespace.clone()));
                Ok(())
            }
            EntryBody::PutWorkflow(put) => {
                if !self.state.catalogue.namespaces.contains_key(&put.namespace) {
                    return refuse(Refusal::UnknownNamespace);
                }
                if !text_fits(&put.name) {
                    return invalid("name: 1 to 256 bytes");
                }
                let key = (put.namespace.clone(), put.name.clone());
                let newest = self.state.catalogue.workflows.get(&key).and_then(|versions| versions.last());
                // A build that compiles the same document to another program corrects a defect of earlier ones.
                let corrected = |newest: &WorkflowVersion| {
                    self.state.level >= SCOPES_SINCE && newest.program != Code::new(&put.program)
                };
                if newest.is_none_or(|newest| newest.hash != put.hash || corrected(newest)) {
                    self.say(Event::WorkflowPut(Box::new(put.clone())));
                }
                Ok(())
            }
            EntryBody::PutTrigger(trigger) => {
                if !self.state.catalogue.namespaces.contains_key(&trigger.namespace) {
                    return refuse(Refusal::UnknownNamespace);
                }
                if !text_fits(&trigger.id) {
                    return invalid("id: 1 to 256 bytes");
                }
                self.say(Event::TriggerPut(trigger.clone()));
                Ok(())
            }
            EntryBody::DeleteTrigger { namespace, id } => {
                if !self.state.catalogue.triggers.contains_key(&(namespace.clone(), id.clone())) {
                    return refuse(Refusal::NotFound);
                }
                self.say(Event::TriggerDeleted(namespace.clone(), id.clone()));
                Ok(())
            }
            EntryBody::PutSetting { setting, only_new, replaces } => {
                self.put_setting(setting, *only_new, replaces.as_ref())
            }
            EntryBody::DeleteSetting { name, replaces } => {
                let Some(known) = self.state.catalogue.settings.0.get(name) else { return refuse(Refusal::NotFound) };
                if replaces.as_ref().is_some_and(|replaces| replaces != known) {
                    return refuse(Refusal::Exists);
                }
                self.say(Event::SettingDeleted(name.clone()));
                Ok(())
            }
            EntryBody::DeleteNamespace(name) => self.delete_namespace(name),
            EntryBody::RaiseLevel { to } => {
                let level = self.state.level;
                if *to < level {
                    return refuse(Refusal::Invalid {
                        what: format!("the feature level is {level}, and never goes down").into(),
                    });
                }
                if *to > level {
                    self.say(Event::LevelRaised(*to));
                }
                Ok(())
            }
            EntryBody::Recover { new_bus } => {
                for worker in self.state.workers.all.iter().filter(|worker| worker.open) {
                    self.say(Event::SessionEnded(worker.id));
                }
                self.say(Event::NumbersSkipped);
                if *new_bus {
                    self.say(Event::BusReplaced);
                }
                Ok(())
            }
        }
    }

    fn put_setting(&mut self, setting: &Setting, only_new: bool, replaces: Option<&Bytes>) -> Result<(), NoEffect> {
        let (kind, namespace, name) = &setting.name;
        let settings = &self.state.catalogue.settings.0;
        if !text_fits(kind) || !text_fits(name) {
            return invalid("kind, name: 1 to 256 bytes");
        }
        if setting.value.len() > limits::SETTING_BYTES {
            return invalid("value: at most 65,536 bytes");
        }
        if !namespace.is_empty() && !self.state.catalogue.namespaces.contains_key(namespace) {
            return refuse(Refusal::UnknownNamespace);
        }
        match settings.get(&setting.name) {
            known if replaces.is_some() && known != replaces => return refuse(Refusal::Exists),
            Some(_) if only_new => return refuse(Refusal::Exists),
            Some(same) if *same == setting.value => return Ok(()),
            // Renewals of leases are frequent, and need no sum of all settings.
            Some(known) if known.len() >= setting.value.len() => {}
            known => {
                let others = settings.values().map(Bytes::len).sum::<usize>() - known.map_or(0, Bytes::len);
                let is_full = others + setting.value.len() > limits::SETTINGS_BYTES;
                if is_full || (known.is_none() && settings.len() >= limits::SETTINGS) {
                    return invalid("at most 50,000 settings with 32 MiB together");
                }
            }
        }
        self.say(Event::SettingPut(setting.clone()));
        Ok(())
    }

    fn delete_namespace(&mut self, name: &str) -> Result<(), NoEffect> {
        let catalogue = &self.state.catalogue;
        let record = catalogue.namespaces.get(name).ok_or(NoEffect::Refused(Refusal::NotFound))?;
        let deleted = |versions: &[Arc<WorkflowVersion>]| {
            versions.last().is_none_or(|newest| crate::deleted::is_marker(&newest.hash))
        };
        let mut workflows = catalogue.workflows.iter().filter(|((namespace, _), _)| **namespace == *name);
        let what = if name == "default" {
            "it is the default namespace"
        } else if record.open > 0 {
            "it has open executions"
        } else if catalogue.triggers.keys().any(|(namespace, _)| **namespace == *name) {
            "it has triggers"
        } else if catalogue.settings.0.keys().any(|(kind, namespace, _)| &**kind == "machine" && **namespace == *name) {
            "it has virtual machines"
        } else if !workflows.all(|(_, versions)| deleted(versions)) {
            "it has workflows"
        } else {
            self.say(Event::NamespaceDeleted(name.into()));
            return Ok(());
        };
        refuse(Refusal::InUse { what: what.into() })
    }

    fn session(&self, worker: WorkerId, session: SessionId) -> Result<&Worker, NoEffect> {
        let known = self.state.worker(worker).filter(|known| known.open && known.session == session);
        known.ok_or(NoEffect::Refused(Refusal::NoSuchSession))
    }

    /// Registers a worker (rule 21).
    fn register(&mut self, register: &Register) -> Result<(), NoEffect> {
        let kinds_fit =
            register.kinds.len() <= limits::WORKER_KINDS && register.kinds.iter().all(|kind| text_fits(kind));
        if !text_fits(&register.name) || !text_fits(&register.pool) || !kinds_fit {
            return invalid("name, pool, kinds: 1 to 256 bytes each, at most 1,000 kinds");
        }
        if register.capacity == 0 || register.capacity > limits::MAX_CAPACITY {
            return invalid("capacity: 1 to 100,000");
        }
        let workers = &self.state.workers;
        let known = workers.by_name.get(&register.name).and_then(|id| self.state.worker(*id));
        let last = known.map_or(SessionId(0), |known| known.session);
        if let Some(known) = known.filter(|known| known.open) {
            if !register.fenced {
                return refuse(Refusal::NameTaken { session: known.session });
            }
            if register.last_session != last {
                return refuse(Refusal::NotLastSession { last });
            }
        } else if register.last_session != last {
            return refuse(Refusal::NotLastSession { last });
        }
        // The session that is replaced frees a place in its inbox.
        let leaving = known.filter(|known| known.open).map(|known| known.inbox);
        let load = |inbox: &u32| {
            workers.inboxes.get(inbox).copied().unwrap_or(0).saturating_sub(u32::from(leaving == Some(*inbox)))
        };
        // A worker that registers again keeps its inbox if there is room, so that it does not have to read another
        // partition.
        let own = known.map(|known| known.inbox).filter(|inbox| *inbox < register.inboxes);
        let inbox = own
            .filter(|inbox| load(inbox) < limits::WORKERS_PER_INBOX)
            .or_else(|| (0..register.inboxes).min_by_key(|inbox| (load(inbox), *inbox)))
            .filter(|inbox| load(inbox) < limits::WORKERS_PER_INBOX);
        let Some(inbox) = inbox else { return refuse(Refusal::NoInbox) };
        if let Some(known) = known.filter(|known| known.open) {
            self.say(Event::SessionEnded(known.id));
        }
        let id = known.map_or(WorkerId(workers.all.len() as u32 + 1), |known| known.id);
        let session = SessionId(workers.last_session.0 + 1);
        self.say(Event::Registered(Box::new(register.clone()), id, session, inbox));
        Ok(())
    }

    /// A lease ended with its session. This counts as an attempt, unless the worker lost several tasks (rule 20).
    pub(super) fn lease_lost(&mut self, worker: WorkerId, token: Token, lost: usize) -> Result<(), NoEffect> {
        let lost = if self.state.level < limits::QUARANTINE_SINCE { 0 } else { lost };
        let message = match lost {
            0 => "the worker's session ended",
            1 => "the worker was lost while it ran this task alone",
            _ => &format!("the worker was lost with {lost} tasks on it"),
        };
        self.lease_gone(worker, token, failure("worker.lost", message, true), lost)
    }

    /// The bus lost the assignment or the result of a lease (rule 27).
    pub(super) fn lease_dropped(&mut self, worker: WorkerId, token: Token) -> Result<(), NoEffect> {
        self.lease_gone(worker, token, failure("worker.lost", "the assignment or its result was lost", true), 0)
    }

    fn lease_gone(&mut self, worker: WorkerId, token: Token, why: Failure, lost: usize) -> Result<(), NoEffect> {
        let known = self.state.worker(worker).ok_or(NoEffect::Stale)?;
        let lease = *known.leases.get(&token).ok_or(NoEffect::Stale)?;
        self.say(Event::LeaseEnded(worker, token));
        let at = At { execution: lease.execution, scope: lease.scope, node: lease.node };
        let Some(found) = self.state.at(at) else { return Ok(()) };
        if lease.revoking {
            // The attempt that could not be stopped may be what ended the worker.
            if lost > 1 {
                self.say(Event::LossNoted(at));
            }
            self.after_stop(at, &found);
        } else {
            self.attempt_lost(at, &found, why, lost);
        }
        Ok(())
    }

    /// An attempt ended through no fault of the task. It is repeated at once while attempts are left. `lost` is the
    /// number of tasks that were lost together with a worker.
    pub(super) fn attempt_lost(&mut self, at: At, found: &Found<'_>, mut why: Failure, lost: usize) {
        let retry = found.node.retry.as_ref();
        let attempts = retry.map_or(limits::ATTEMPTS_WHEN_LOST, Retry::most_attempts);
        let mut policies = std::iter::successors(retry, |retry| retry.next.as_deref());
        let unwanted =
            policies.any(|retry| retry.never.iter().any(|pattern| nova_program::code_matches(pattern, &why.code)));
        let losses = if lost > 0 { found.record.losses.0 } else { 0 };
        why.node = found.node.id.clone();
        // A task with a maximum of one attempt must never start twice.
        if lost > 1 && attempts > 1 && losses < limits::LOSSES_SPARED && !unwanted {
            self.say(Event::LossNotCounted(at, why));
        } else if found.record.attempt + u32::from(losses) < attempts && !unwanted {
            self.say(Event::Retrying(at, why, self.state.now));
        } else {
            self.fail(at, found, why, FailureHandling::Never);
        }
    }

    /// Assigns the first queued task for which a worker has a free slot.
    pub(super) fn fill(&mut self) -> Result<(), NoEffect> {
        self.assign(&pick(self.state).ok_or(NoEffect::Stale)?);
        Ok(())
    }

    /// Assigns a quarantined task, or starts or ends the quarantine of a worker.
    pub(super) fn quarantine(&mut self) -> Result<(), NoEffect> {
        match quarantine::next(self.state).ok_or(NoEffect::Stale)? {
            Action::Lease(next) => self.assign(&next),
            Action::Begin(worker, level) => self.say(Event::Quarantined(worker, level)),
            Action::End(worker) => self.say(Event::Quarantined(worker, 0)),
        }
        Ok(())
    }

    fn assign(&mut self, next: &Next<'_, WorkerId>) {
        let (key, worker) = (next.key, next.worker);
        let at = At { execution: next.queued.execution, scope: next.queued.scope, node: next.queued.node };
        if !self.state.live_scope(at.execution, at.scope).is_some_and(|(execution, scope)| in_body(execution, scope)) {
            self.say(Event::Cancelled(at));
            return;
        }
        let policies = self.state.policies();
        if (policies.has_pauses() || policies.has_limits()) && self.hold_back(at, next) {
            return;
        }
        let token = self.token();
        self.say(Event::Leased { at, key, worker, token });
    }
}

/// The next task for which a capable worker has a free slot, and the capable worker with the most free slots.
pub(crate) fn pick(state: &State) -> Option<Next<'_, WorkerId>> {
    let free = |(pool, kind): &Class| {
        let able = state.workers.free.iter().filter(|((of, kinds), _)| **of == **pool && kinds.contains(kind));
        if nova_plants::is(Plant::UnorderedApply) {
            let all: std::collections::HashSet<WorkerId> =
                able.flat_map(|(_, free)| free.iter().map(|(_, worker)| *worker)).collect();
            return all.into_iter().next();
        }
        able.filter_map(|(_, free)| free.last()).max().map(|(_, worker)| *worker)
    };
    let next = state.queue.next(free);
    if !state.queue.has_held() {
        return next;
    }
    let next = next.and_then(|next| {
        Some((&*state.worker(next.worker)?.pool, &state.open(next.queued.execution)?.workflow.namespace, next))
    });
    state.queue.next_released(state.policies(), next, free)
}

fn refuse<T>(refusal: Refusal) -> Result<T, NoEffect> {
    Err(NoEffect::Refused(refusal))
}

fn invalid<T>(what: &str) -> Result<T, NoEffect> {
    refuse(Refusal::Invalid { what: what.into() })
}

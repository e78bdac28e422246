//! Runs a trigger with a schedule.

use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use nova_trigger_rules::{Cron, Plan, Source, codes, limits, number_of_beginning};

use crate::context::{Context, Entry};
use crate::metrics as names;
use crate::submit::{Dead, Outlet, Start};
use crate::workflows::Target;

/// Interval between checks whether a waiting trigger can continue.
const HELD_PAUSE: Duration = Duration::from_millis(500);
/// Time without an answer of the coordinators after which no slot is submitted, because no execution could start.
const SILENCE: Duration = Duration::from_secs(3);
/// If the stored position is more than this many milliseconds ahead of the clock, it was written with a wrong clock.
const FUTURE_MS: u64 = 60 * 60 * 1_000;

/// Runs until the future is dropped, which is safe at any moment.
pub(crate) async fn run(context: Arc<Context>, entry: Arc<Entry>, cron: Cron) {
    let source = Source::of_cron(&entry.id, &cron);
    let outlet = context.submitter.outlet(&entry.namespace, &entry.id, &entry.workflow, source);
    let mut through = begin(&context, &outlet).await;
    'plan: loop {
        let now = context.clock.now_ms();
        let plan = cron.schedule.plan(through, now, cron.catch_up);
        context.cron_lag(&entry, plan.due.first().map_or(0, |slot| now.saturating_sub(*slot)));
        let mut left_out = plan.left_out_ms;
        for slot in plan.due.iter().copied() {
            let Some(target) = ready(&context, &entry, &outlet).await else {
                // The next plan handles slots that are missed while the trigger waits.
                tokio::time::sleep(HELD_PAUSE).await;
                continue 'plan;
            };
            if let Some(newest) = left_out.take() {
                leave_out(&context, &entry, &outlet, &cron, &plan, newest).await;
            }
            fire(&context, &entry, &outlet, &cron, &target, slot).await;
            through = slot;
            if context.clock.now_ms().saturating_sub(now) > limits::LATE_MS {
                continue 'plan;
            }
        }
        if let Some(newest) = left_out {
            leave_out(&context, &entry, &outlet, &cron, &plan, newest).await;
        }
        through = plan.through_ms;
        context.cron_lag(&entry, 0);
        context.clock.sleep_until(plan.next_ms.unwrap_or(u64::MAX)).await;
    }
}

/// Returns the position of the trigger. All slots up to it are already decided.
async fn begin(context: &Context, outlet: &Outlet) -> u64 {
    let last = context.first_position(outlet).await;
    let now = context.clock.now_ms();
    match last {
        Some(last) => {
            if last > now.saturating_add(FUTURE_MS) {
                let ahead_ms = last - now;
                tracing::error!(source = %outlet.source, ahead_ms, "the position of a trigger lies in the future");
            }
            last
        }
        None => {
            // Slots from now on belong to the trigger, even if this process ends before the first one.
            let beginning = number_of_beginning(now);
            context.submitter.mark(outlet, beginning, now);
            beginning
        }
    }
}

/// Reports missed slots that `catchUp` does not start later.
async fn leave_out(context: &Context, entry: &Entry, outlet: &Outlet, cron: &Cron, plan: &Plan, newest: u64) {
    // Another service may have started these slots while this one was not running.
    if context.first_position(outlet).await >= Some(newest) {
        return;
    }
    counter!(names::LEFT_OUT).increment(plan.left_out as u64);
    tracing::info!(trigger = %entry.id, slots = plan.left_out, "missed slots are skipped");
    // The plan counts missed slots only up to `limits::MAX_MISSED`, so there may be more.
    let more = if plan.left_out + plan.due.len() > limits::MAX_MISSED { " at least" } else { "" };
    let missed = match plan.left_out {
        1 if more.is_empty() => "the slot was missed".to_owned(),
        count => format!("the slot was missed, as were{more} {} before it", count.max(2) - 1),
    };
    let reason = format!("{missed}; catchUp: {} does not start it afterwards", cron.catch_up.word());
    let dead = Dead::slot(outlet, newest, "trigger.slot.missed", reason, context.clock.now_ms());
    context.submitter.put_aside("cron", outlet, vec![dead]).await;
}

/// Returns the workflow version to start, or `None` if the trigger has to wait.
async fn ready(context: &Context, entry: &Entry, outlet: &Outlet) -> Option<Arc<Target>> {
    let still = context.load.decided(outlet.shard).and_then(|decided| context.submitter.stands_still(outlet, decided));
    let why = if context.load.is_busy(outlet.shard) {
        Some("its shard is overloaded")
    } else if context.load.age().is_none_or(|age| age > SILENCE) {
        Some("no coordinator with a quorum answers")
    } else {
        still.map(|_| "its shard makes no progress: no scheduler works on it")
    };
    if let Some(why) = why {
        context.hold(entry, why.into());
        return None;
    }
    match context.target(entry).await {
        Ok(target) => {
            context.release(entry);
            Some(target)
        }
        Err(missing) => {
            context.hold(entry, missing.to_string());
            None
        }
    }
}

async fn fire(context: &Context, entry: &Entry, outlet: &Outlet, cron: &Cron, target: &Target, slot: u64) {
    context.submitter.room().await;
    let input: bytes::Bytes = cron.input_at(&entry.id, slot).into();
    match target.check(&input) {
        Ok(()) => {
            counter!(names::FIRED, "kind" => "cron").increment(1);
            context.submitter.start(outlet, target, Start { number: slot, at_ms: slot, input }).await;
        }
        Err(reason) => {
            let dead = Dead::slot(outlet, slot, codes::INPUT_SCHEMA, reason, context.clock.now_ms());
            context.submitter.put_aside("cron", outlet, vec![Dead { original: input, ..dead }]).await;
            context.submitter.mark(outlet, slot, slot);
        }
    }
    // The next slot is submitted only after this one is acknowledged by the bus.
    let mut acknowledged = outlet.acknowledged.subscribe();
    // This cannot fail, because the outlet holds the sender.
    let _ = acknowledged.wait_for(|number| *number >= Some(slot)).await;
}

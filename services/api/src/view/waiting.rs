//! Reasons why a task stays in the queue.

use nova_wire::v1;

/// Pool of tasks that do not name a pool.
const DEFAULT_POOL: &str = "default";

/// Returns the reason why no worker can take a queued task of this pool and kind even with a free slot.
/// `losses` is the number of lost workers that ran this task together with other tasks.
pub(crate) fn obstacle(pool: &str, kind: &str, losses: u32, workers: &[v1::WorkerView]) -> Option<String> {
    let connected = || workers.iter().filter(|worker| worker.session.is_some());
    let offers = |worker: &&v1::WorkerView| worker.kinds.iter().any(|offered| offered == kind);
    let in_pool = || connected().filter(|worker| worker.pool == pool);
    let able = || in_pool().filter(offers);
    let elsewhere = || {
        let other = connected().filter(offers).map(|worker| &worker.pool).min()?;
        Some(format!("; workers of the pool '{other}' do"))
    };
    if connected().next().is_none() {
        return Some("no worker is connected".into());
    }
    if in_pool().next().is_none() {
        return Some(format!("no worker is in the pool '{pool}'"));
    }
    if able().next().is_none() {
        let of_pool = if pool == DEFAULT_POOL { String::new() } else { format!(" of the pool '{pool}'") };
        // Most workers do not run commands.
        let off = if kind == "process" { "; the setting 'processes' of workers turns it on" } else { "" };
        let where_else = elsewhere().unwrap_or_else(|| off.to_owned());
        return Some(format!("no worker{of_pool} offers the kind '{kind}'{where_else}"));
    }
    let taking = || able().filter(|worker| !worker.draining);
    if taking().next().is_none() {
        return Some(format!("all workers that offer the kind '{kind}' are drained"));
    }
    if losses > 1 {
        return Some(format!("{losses} workers were lost with this task: it waits for a worker in quarantine"));
    }
    taking()
        .all(|worker| worker.quarantine)
        .then(|| format!("all workers that offer the kind '{kind}' are in quarantine"))
}

/// The [`obstacle`], or that all slots are in use.
pub(crate) fn waiting_for(pool: &str, kind: &str, losses: u32, workers: &[v1::WorkerView]) -> Option<String> {
    if let Some(why) = obstacle(pool, kind, losses, workers) {
        return Some(why);
    }
    let taking = workers.iter().filter(|it| it.session.is_some() && !it.draining && !it.quarantine);
    let taking = taking.filter(|it| it.pool == pool && it.kinds.iter().any(|offered| offered == kind));
    let (slots, used) = taking.fold((0_u64, 0_u64), |(slots, used), worker| {
        (slots + u64::from(worker.capacity), used + u64::from(worker.leases.min(worker.capacity)))
    });
    (used == slots).then(|| format!("all {slots} slots of the workers that offer the kind '{kind}' are in use"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn worker(pool: &str, kinds: &[&str]) -> v1::WorkerView {
        let kinds = kinds.iter().map(|&kind| kind.to_owned()).collect();
        v1::WorkerView { pool: pool.into(), kinds, session: Some(1), capacity: 4, ..v1::WorkerView::default() }
    }

    #[test]
    fn a_task_that_nobody_can_take_says_why() {
        let both = [worker("default", &["http", "noop"]), worker("gpu", &["train"])];
        let why = |pool: &str, kind: &str| waiting_for(pool, kind, 1, &both);
        assert_eq!(why("default", "http"), None);
        assert_eq!(why("default", "send-mail").unwrap(), "no worker offers the kind 'send-mail'");
        let elsewhere = "no worker offers the kind 'train'; workers of the pool 'gpu' do";
        assert_eq!(why("default", "train").unwrap(), elsewhere);
        let other = "no worker of the pool 'gpu' offers the kind 'http'; workers of the pool 'default' do";
        assert_eq!(why("gpu", "http").unwrap(), other);
        assert_eq!(why("arm", "http").unwrap(), "no worker is in the pool 'arm'");
    }

    #[test]
    fn a_worker_that_is_gone_drained_or_full_takes_nothing() {
        let one = |change: fn(&mut v1::WorkerView)| {
            let mut worker = worker("default", &["http"]);
            change(&mut worker);
            waiting_for("default", "http", 0, &[worker]).unwrap_or_default()
        };
        assert_eq!(one(|_| {}), "");
        assert_eq!(one(|it| it.session = None), "no worker is connected");
        assert_eq!(one(|it| it.draining = true), "all workers that offer the kind 'http' are drained");
        assert_eq!(one(|it| it.leases = 3), "");
        assert_eq!(one(|it| it.leases = 4), "all 4 slots of the workers that offer the kind 'http' are in use");
    }
}

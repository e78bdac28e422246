//! Pauses and quotas.

use nova_engine::ids::ExecutionId;
use nova_engine::input::Command;
use nova_engine::policies::{ALL, PAUSE, QUOTA_REACHED};

use crate::build::program;
use crate::invariants;
use crate::rig::Rig;

fn suspend(rig: &mut Rig, execution: ExecutionId, resume: bool) {
    rig.commands(vec![Command::Suspend { execution, resume, reason: "".into(), by: "".into(), reply_to: None }]);
}

/// Lets time pass, and returns the number of executions that are still open.
fn open_after(rig: &mut Rig, ms: u64) -> usize {
    rig.advance(ms);
    while rig.state.next_due().is_some_and(|due| due.0 <= rig.now) {
        rig.advance(0);
    }
    invariants::check(&rig.state);
    rig.state.shards[0].executions.len()
}

#[test]
fn a_pause_freezes_the_timers_of_more_executions_than_fit_into_an_entry() {
    for name in ["w", ALL] {
        let mut rig = Rig::new(program("list\n  a wait 1000\n"));
        let all = (0..2_000).map(|_| Command::Submit(rig.submission())).collect();
        rig.commands(all);
        rig.advance(400);
        rig.policy(PAUSE, "default", name, Some(0));
        assert!(!rig.state.work.is_empty());
        rig.submit();
        assert_eq!([0, 5_000].map(|ms| open_after(&mut rig, ms)), [2_001; 2]);
        rig.policy(PAUSE, "default", name, None);
        assert_eq!([0, 599, 1, 399, 1].map(|ms| open_after(&mut rig, ms)), [2_001, 2_001, 1, 1, 0]);
    }
}

#[test]
fn a_pause_and_a_suspension_do_not_end_each_other_and_a_cancel_ends_both() {
    let mut rig = Rig::new(program("list\n  a wait 1000\n"));
    let ids @ [before, during, resumed, execution] = [(); 4].map(|()| rig.submit());
    suspend(&mut rig, before, false);
    suspend(&mut rig, resumed, false);
    rig.policy(PAUSE, "default", "w", Some(0));
    suspend(&mut rig, during, false);
    suspend(&mut rig, resumed, true);
    rig.commands(vec![Command::Cancel { execution, reason: "".into(), by: "".into(), reply_to: None }]);
    assert_eq!(open_after(&mut rig, 5_000), 3);
    rig.policy(PAUSE, "default", "w", None);
    rig.advance(5_000);
    assert_eq!(ids.map(|id| rig.state.is_open(id)), [true, true, false, false]);
}

#[test]
fn tasks_of_a_paused_pool_do_not_time_out() {
    let mut rig = Rig::new(program("list\n  a noop queue 100 total 200\n"));
    rig.submit();
    rig.policy(PAUSE, "", "default", Some(0));
    rig.submit();
    assert_eq!(open_after(&mut rig, 5_000), 2);
    rig.register("one", 4, 0);
    assert!(rig.assignments().is_empty());
    rig.policy(PAUSE, "", "default", None);
    rig.advance(0);
    assert_eq!(rig.assignments().len(), 2);
}

#[test]
fn a_timer_that_is_overdue_at_a_suspension_fires_afterwards() {
    let mut rig = Rig::new(program("list\n  a wait 1000\n"));
    rig.entry(nova_engine::input::EntryBody::RaiseLevel { to: nova_program::HIGHEST_LEVEL });
    let id = rig.submit();
    rig.now += 1_005;
    suspend(&mut rig, id, false);
    suspend(&mut rig, id, true);
    assert_eq!(open_after(&mut rig, 0), 0);
}

#[test]
fn a_quota_refuses_submissions_until_its_period_ends() {
    let mut rig = Rig::new(program("list\n  a noop\n"));
    rig.policy(QUOTA_REACHED, "default", ALL, Some(rig.now + 100));
    rig.submit();
    assert_eq!(open_after(&mut rig, 100), 0);
    rig.submit();
    assert_eq!(open_after(&mut rig, 0), 1);
}

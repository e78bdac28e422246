//! A day of a pool, second by second.

use super::*;

const RULE: Autoscale = Autoscale { min: 0, max: 100, backlog_seconds: 10, cooldown_seconds: 300 };

/// Tasks per second: none at night, most at noon, and four times as many during three peaks of ten minutes.
fn rate(second: u64) -> u64 {
    let usual = 8_u64.saturating_sub((second / 3_600).abs_diff(13));
    if [9, 13, 18].contains(&(second / 3_600)) && second % 3_600 < 600 { 4 * usual } else { usual }
}

#[test]
fn a_day_with_peaks_scales_out_at_once_and_does_not_flap() {
    let (mut pool, mut scaler) = (Pool { autoscale: Some(RULE), ..Pool::default() }, Scaler::default());
    let (mut queue, mut ends, mut sizes) = (VecDeque::new(), Vec::new(), VecDeque::from([0; 30]));
    let (mut random, mut served, mut late_since, mut shrunk) = (1_u64, 0, None, 0);
    let (mut changes, mut longest, mut paid, mut worked) = (0, 0, 0, 0);
    let mut below = |bound: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 33) % bound
    };
    for now in 0..86_400 {
        queue.extend((0..below(2 * rate(now) + 1)).map(|_| now));
        // A worker has eight slots, and takes 30 seconds to start.
        let workers = sizes.pop_front().unwrap().min(pool.size);
        ends.retain(|end| *end > now);
        while ends.len() < workers as usize * 8 && queue.pop_front().is_some() {
            ends.push(now + 1 + below(20));
            served += 1;
        }
        let (age, slots) = (queue.front().map_or(0, |since| now - since), u64::from(workers) * 8);
        let load = Load {
            workers,
            slots,
            busy: ends.len() as u64,
            queued: queue.len() as u64,
            oldest_ms: age * 1_000,
            served,
        };
        let size = scaler.decide(&pool, load, now * 1_000);
        late_since = late_since.or(Some(now)).filter(|_| age > 10 && size <= workers && size < RULE.max);
        assert!(late_since.is_none_or(|since| now - since <= 12), "no new worker at {now}");
        assert!(size <= pool.size || now - shrunk > 300 || rate(now) > rate(shrunk), "it grows again at {now}");
        shrunk = if size < pool.size { now } else { shrunk };
        changes += u32::from(size != pool.size);
        pool.resize(size, now * 1_000);
        sizes.push_back(size);
        (longest, paid, worked) = (longest.max(age), paid + slots, worked + load.busy);
    }
    println!("{changes} changes, longest wait {longest} s, {} % of the slots in use", worked * 100 / paid);
    assert_eq!((pool.size, queue.len()), (0, 0));
    assert!(changes <= 60 && longest <= 90);
    let sized_for_the_peak = rate(13 * 3_600) * 10 * 86_400;
    assert!(paid < sized_for_the_peak / 4);
}

#[test]
fn a_pool_with_tasks_too_short_to_be_seen_keeps_a_worker() {
    let (pool, mut scaler) = (Pool { size: 3, autoscale: Some(RULE), ..Pool::default() }, Scaler::default());
    let load = |served| Load { workers: 3, slots: 24, served, ..Load::default() };
    let sizes: Vec<_> =
        (0..2_000).map(|now| scaler.decide(&pool, load(now.min(1_000) / 100), (900 + now) * 1_000)).collect();
    assert_eq!([0, 299, 300, 1_299, 1_300].map(|at| sizes[at]), [3, 3, 1, 1, 0]);
}

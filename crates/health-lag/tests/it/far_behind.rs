//! The prediction for a follower that is minutes or hours behind.

use std::ops::Range;

use health_lag::{Crossing, FollowerStatus, LagOptions, Sample};

use crate::scenario::{assert_no_catch_up, likely, recorded, replay, simulate, simulated};
use crate::secs;

const TRACE: &str = include_str!("../data/pg_long_catch_up.csv");

fn limits(warning: u64, critical: u64) -> LagOptions {
    LagOptions::new()
        .warning(secs(warning))
        .critical(secs(critical))
}

/// A leader that writes 1,000 positions per second.
fn steady(second: u64) -> u64 {
    1_000 * second
}

/// The same leader with a checkpoint every 5 min, after which it writes three times as much for
/// 30 s.
fn with_checkpoints(second: u64) -> u64 {
    let busy_seconds = 30 * (second / 300) + (second % 300).min(30);
    steady(second) + 2_000 * busy_seconds
}

/// Asserts that each of these `seconds` has a time to catch up, and that the time is within these
/// `multiples` of the real one.
fn assert_catch_up(statuses: &[FollowerStatus], seconds: Range<usize>, multiples: Range<f64>) {
    let has_caught_up = |status: &FollowerStatus| status.lag_duration().unwrap() < secs(1);
    for second in seconds {
        let status = &statuses[second];
        let left = statuses[second..].iter().position(has_caught_up).unwrap();
        let multiple = likely(status.catch_up).map(|time| time.div_duration_f64(secs(left as u64)));
        assert!(
            multiple.is_some_and(|multiple| multiples.contains(&multiple)),
            "{left} s are left in second {second}: {status}"
        );
    }
}

/// The standby resumes in second 610, and has caught up in second 1,561. Its lag hardly falls
/// until about second 800, because it replays the full pages of a checkpoint.
#[tokio::test(start_paused = true)]
async fn a_recorded_standby_keeps_its_time_to_catch_up_through_checkpoints() {
    let statuses = replay(LagOptions::new(), recorded(TRACE));
    assert_catch_up(&statuses, 820..1_420, 0.5..2.0);
}

#[tokio::test(start_paused = true)]
async fn far_behind_the_time_to_catch_up_does_not_follow_each_checkpoint() {
    let capacity = |second| if second < 1_800 { 0 } else { 2_400 };
    let statuses = simulate(3_700, with_checkpoints, capacity);
    assert_catch_up(&statuses, 2_400..3_000, 0.9..1.1);
}

/// A line over several checkpoints passes above and below the lag.
#[tokio::test(start_paused = true)]
async fn far_behind_the_forecast_starts_at_the_current_lag() {
    let capacity = |second| if second < 1_800 { 0 } else { 2_400 };
    let samples = simulated(3_000, with_checkpoints, capacity);
    let statuses = replay(LagOptions::new().horizon(secs(0)), samples);

    for status in &statuses[2_400..] {
        let lag = status.lag_duration().unwrap();
        let error = status.predicted.unwrap().lag.abs_diff(lag);
        assert!(error < secs(2), "off by {error:?}: {status}");
    }
}

/// The follower is five hours behind when it slows down.
#[tokio::test(start_paused = true)]
async fn a_catch_up_that_turns_into_an_overload_is_withdrawn_within_minutes() {
    let capacity = |second| match second {
        ..20_000 => 0,
        20_000..22_000 => 2_400,
        _ => 900,
    };
    let statuses = simulate(23_000, with_checkpoints, capacity);

    assert!(likely(statuses[21_999].catch_up).is_some());
    assert_no_catch_up(&statuses[22_180..]);
}

/// The follower comes back to a lag of 260 s, and stays there for 5 min.
#[tokio::test(start_paused = true)]
async fn below_a_limit_of_minutes_a_follower_that_stops_or_slows_is_warned_of_early() {
    for last_capacity in [0, 100] {
        let capacity = |second| match second {
            ..600 => 0,
            600..940 => 2_000,
            940..1_240 => 1_000,
            _ => last_capacity,
        };
        let statuses = replay(limits(60, 300), simulated(1_300, steady, capacity));

        let has_breached = |status: &FollowerStatus| status.breach == Crossing::Already;
        let breach = 1_240 + statuses[1_240..].iter().position(has_breached).unwrap();
        let status = &statuses[breach - 20];
        assert!(status.breach_predicted, "{last_capacity}: {status}");
    }
}

/// The leader writes a large batch every 5 min, and a small one 20 s after it.
#[tokio::test(start_paused = true)]
async fn a_short_gap_between_batches_does_not_replace_a_long_one() {
    let leader = |second: u64| {
        let backlog = if second < 10 { 0 } else { 2_000_000 };
        let large_batches = second / 300;
        let small_batches = second.saturating_sub(20) / 300;
        backlog + 340_000 * large_batches + 20_000 * small_batches
    };
    let statuses = simulate(2_000, leader, |_| 1_000);

    // Until its second batch, an overload is a single bulk write.
    assert_no_catch_up(&statuses[600..]);
}

/// During the catch-up after an outage, a batch leaves a gap of 200 s.
#[tokio::test(start_paused = true)]
async fn an_old_outage_hides_no_drain_of_a_follower_that_always_stays_a_little_behind() {
    let writes = [(800, 50_000), (10_000, 15_000)];
    let leader = |second| {
        let done = writes.iter().filter(|(at, _)| *at <= second);
        100 * second + done.map(|(_, size)| size).sum::<u64>()
    };
    let capacity = |second| match second {
        ..600 => 0,
        600..1_000 => 200,
        _ => 1_000,
    };
    let delayed = simulated(10_060, |second| leader(second.saturating_sub(2)), capacity);
    let samples =
        delayed.map(|(at, sample)| (at, Sample::new(leader(at.as_secs()), sample.applied)));
    let statuses = replay(LagOptions::new(), samples);

    assert_eq!(statuses[9_999].lag_duration(), Some(secs(2)));
    for status in &statuses[10_000..] {
        assert!(!status.breach_predicted, "{status}");
    }
}

/// The follower stops again in second 10,000. The leader is idle by then, so the backlog does not
/// grow.
#[tokio::test(start_paused = true)]
async fn a_pause_of_30_s_withdraws_the_catch_up() {
    let leader = |second: u64| steady(second.min(9_500));
    let capacity = |second| {
        if (9_000..10_000).contains(&second) {
            2_000
        } else {
            0
        }
    };

    for options in [LagOptions::new(), limits(65 * 60, 90 * 60)] {
        let statuses = replay(options, simulated(10_300, leader, capacity));
        assert!(likely(statuses[10_028].catch_up).is_some());
        assert_no_catch_up(&statuses[10_029..]);
    }
}

/// The leader writes every two minutes, and the follower applies each write an hour later.
#[tokio::test(start_paused = true)]
async fn a_delayed_follower_has_not_stopped_while_it_waits_within_its_limits() {
    let leader = |second| 1_000 * (second / 120);
    let capacity = |second| {
        if second > 3_600 && second % 120 == 0 {
            1_000
        } else {
            0
        }
    };
    let statuses = replay(limits(65 * 60, 90 * 60), simulated(6_000, leader, capacity));

    for status in &statuses[5_000..] {
        assert_eq!(status.breach, Crossing::Never, "{status}");
    }
}

/// After an outage of 10 min, the subscriber applies two seconds of the log in each second, however
/// many full pages they contain.
#[tokio::test(start_paused = true)]
async fn a_logical_follower_is_predicted_from_its_falling_lag() {
    let samples = (0..1_300_u64).map(|second| {
        let applied_until = second.min(2 * second.saturating_sub(600));
        let sample = Sample::new(with_checkpoints(second), with_checkpoints(applied_until));
        (secs(second), sample.logical(true))
    });
    assert_catch_up(&replay(LagOptions::new(), samples), 660..1_170, 0.95..1.05);
}

/// The lag grows until the follower has applied the write.
#[tokio::test(start_paused = true)]
async fn a_logical_follower_still_drains_after_a_bulk_write() {
    let leader = |second| 100 * second + if second < 20 { 0 } else { 15_000 };
    let samples = simulated(60, leader, |_| 1_000).map(|(at, sample)| (at, sample.logical(true)));
    let statuses = replay(LagOptions::new(), samples);

    assert_catch_up(&statuses, 24..32, 0.75..1.25);
    assert!(!statuses.iter().any(|status| status.breach_predicted));
}

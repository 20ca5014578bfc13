//! The time to catch up in a monitor that starts while the follower is far behind.

use health_core::integration::extensions::extension_sections;
use health_lag::{Crossing, FollowerStatus, Lag, LagOptions, Sample};
use tokio::time::sleep;

use crate::scenario::{likely, recorded, replay, simulated};
use crate::{secs, started};

const TRACE: &str = include_str!("../data/pg_long_catch_up.csv");
/// The follower has applied nothing until this second, in which the monitor starts.
const START: u64 = 3_600;

fn steady(second: u64) -> u64 {
    1_000 * second
}

/// The samples of the 90 min after [`START`]. `capacity` takes the second since then.
fn samples(leader: impl Fn(u64) -> u64, capacity: impl Fn(u64) -> u64) -> Vec<Sample> {
    let capacity = |second: u64| second.checked_sub(START).map_or(0, &capacity);
    let all = simulated(START + 5_400, leader, capacity);
    let seen = all.filter(|(at, _)| *at >= secs(START));
    seen.map(|(_, sample)| sample).collect()
}

fn statuses(options: LagOptions, samples: impl IntoIterator<Item = Sample>) -> Vec<FollowerStatus> {
    replay(options, (0..).map(secs).zip(samples))
}

#[track_caller]
fn assert_no_time(case: &str, statuses: &[FollowerStatus]) {
    for status in statuses {
        assert_eq!(likely(status.catch_up), None, "{case}: {status}");
    }
}

/// The lag is a lower bound for the first half of the hour.
#[tokio::test(start_paused = true)]
async fn the_time_to_catch_up_is_known_while_the_lag_is_a_lower_bound() {
    let statuses = statuses(LagOptions::new(), samples(steady, |_| 2_000));
    assert_eq!(statuses[20].lag, Some(Lag::AtLeast(secs(20))));
    assert_eq!(statuses[20].predicted, None);

    for (second, status) in (0..3_590).zip(&statuses).skip(20) {
        let error = likely(status.catch_up).map(|time| time.abs_diff(secs(3_598 - second)));
        assert!(
            error.is_some_and(|error| error < secs(20)),
            "second {second}: {status}"
        );
    }
    assert_eq!(statuses[3_600].catch_up, Crossing::Already);
}

/// The standby resumes in second 610, and has caught up in second 1,561. A checkpoint keeps its
/// backlog growing until second 760.
#[tokio::test(start_paused = true)]
async fn the_interval_is_right_for_a_recorded_standby_in_nine_of_ten_moments() {
    let seen = recorded(TRACE).skip(700).map(|(_, sample)| sample);
    let statuses = statuses(LagOptions::new(), seen);

    let misses = (790..1_500)
        .zip(&statuses[90..])
        .filter(|(second, status)| {
            let Crossing::In {
                earliest, latest, ..
            } = status.catch_up
            else {
                panic!("second {second}: {status}");
            };
            let left = secs(1_561 - second);
            left < earliest || latest.is_some_and(|latest| left > latest)
        });
    let misses = misses.count();
    assert!(misses <= 71, "{misses} of 710 moments");
}

/// The change comes while the lag is a lower bound, or after that.
#[tokio::test(start_paused = true)]
async fn the_time_is_withdrawn_when_the_follower_stops_or_falls_behind_again() {
    for change in [600, 2_400] {
        for (case, capacity, written, noticed_after) in [
            ("a stop", 0, 1_000, 3),
            ("a stop, with an idle leader", 0, 0, 3),
            ("a slow follower", 500, 1_000, 80),
            ("a busy leader", 2_000, 2_100, 600),
        ] {
            let leader = |second: u64| {
                let since = second.saturating_sub(START + change);
                steady(second - since) + written * since
            };
            let capacity = |second| if second <= change { 2_000 } else { capacity };
            let statuses = statuses(LagOptions::new(), samples(leader, capacity));

            let change = usize::try_from(change).unwrap();
            assert!(likely(statuses[change].catch_up).is_some(), "{case}");
            assert_no_time(case, &statuses[change + noticed_after..]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_time_returns_soon_after_a_stop() {
    let capacity = |second| {
        if (600..900).contains(&second) {
            0
        } else {
            2_000
        }
    };
    let statuses = statuses(LagOptions::new(), samples(steady, capacity));
    let time = likely(statuses[920].catch_up).unwrap();
    assert!(time.abs_diff(secs(3_280)) < secs(20), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn a_backlog_that_shrinks_only_for_a_while_gives_no_time() {
    let batches = |second: u64| 72_000 * (second / 60);
    let overloaded = statuses(LagOptions::new(), samples(batches, |_| 1_000));
    // Until its second batch, an overload is a single bulk write.
    assert_no_time("an overload", &overloaded[60..]);

    let quieter = |second: u64| steady(second) - 50 * second.saturating_sub(START);
    let level = statuses(LagOptions::new(), samples(quieter, |_| 1_000));
    assert_no_time("a slightly quieter leader", &level[..3_000]);

    let limits = LagOptions::new().warning(secs(3_900)).critical(secs(5_400));
    let options = LagOptions::new().for_follower("b", limits);
    let idle = |second: u64| steady(second.min(START));
    let delayed = statuses(options, samples(idle, |_| 1_000));
    assert_no_time("a delay on purpose", &delayed[..3_000]);
}

#[tokio::test(start_paused = true)]
async fn the_check_and_the_page_show_the_time() {
    let (health, monitor) = started();
    let follower = monitor.register_follower("b").unwrap();
    for sample in &samples(steady, |_| 2_000)[..=60] {
        sleep(secs(1)).await;
        follower.push(*sample).unwrap();
    }

    let words = "lag at least 60 s, the backlog shrinks, catches up in 59 min (39.3 min to 1.6 h)";
    let check = health.run_now("lag").await.unwrap();
    assert_eq!(check.message(), format!("b: {words}"));
    assert_eq!(extension_sections(&health)["lag"][0].rows[0].message, words);

    follower
        .push(Sample::new(steady(START + 61), 124_000).stopped(true))
        .unwrap();
    assert_eq!(follower.status().unwrap().catch_up, Crossing::Unknown);
}

//! Many threads at once: no sample is lost, and the counts are exact.

use std::thread;
use std::time::Duration;

use health_lag::LagOptions;

use crate::{alert_log, unstarted, unstarted_with};

const THREADS: u64 = 8;
const SAMPLES: u64 = 5_000;

/// Each thread changes the level of a follower of its own at each sample. All have one leader.
#[test]
fn samples_and_alerts_of_many_threads_are_counted_exactly() {
    let monitor = unstarted_with(LagOptions::new().horizon(Duration::ZERO));
    let _unread = monitor.subscribe();

    thread::scope(|scope| {
        for number in 0..THREADS {
            let follower = monitor
                .register_follower_of(&format!("node-{number}"), "leader")
                .unwrap();
            scope.spawn(move || {
                for sample in 1..=SAMPLES {
                    let lag = if sample % 2 == 1 { 40.0 } else { 0.5 };
                    follower.push_lag(Duration::from_secs_f64(lag), 1).unwrap();
                }
                follower.unregister();
            });
        }

        scope.spawn(|| {
            for _ in 0..200 {
                let statistics = monitor.statistics();
                let known = statistics.normal + statistics.warning + statistics.critical;
                assert_eq!(known + statistics.unknown, statistics.followers);
            }
        });
    });

    let statistics = monitor.statistics();
    let total = THREADS * SAMPLES;
    assert_eq!(
        (statistics.samples, statistics.level_changes),
        (total, total)
    );

    let alerts = alert_log(&monitor);
    for event in [" lag:firing", " lag:resolved"] {
        let count = alerts.iter().filter(|alert| alert.ends_with(event)).count();
        assert_eq!(count as u64, THREADS, "{alerts:?}");
    }
}

#[test]
fn followers_can_be_registered_and_unregistered_while_others_push() {
    let monitor = unstarted();
    thread::scope(|scope| {
        for number in 0..THREADS {
            let monitor = &monitor;
            scope.spawn(move || {
                for round in 0..300 {
                    let follower = monitor
                        .register_follower_of(&format!("node-{number}"), "leader")
                        .unwrap();
                    for _ in 0..5 {
                        follower.push_lag(Duration::from_secs(40), round).unwrap();
                    }
                    let _ = monitor.statistics();
                    follower.unregister();
                }
            });
        }
    });

    let statistics = monitor.statistics();
    assert_eq!((statistics.followers, statistics.critical), (0, 0));
    assert_eq!(statistics.samples, THREADS * 1_500);
}

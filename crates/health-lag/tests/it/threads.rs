//! Many threads at once: no sample is lost, and the counts are exact.

use std::thread;
use std::time::Duration;

use health_core::Health;
use health_lag::{AlertEvent, AlertKind, FollowerSpec, LagMonitor};

use crate::{secs, unstarted};

const THREADS: u64 = 8;
const SAMPLES: u64 = 5_000;

/// Each thread changes the level of a follower of its own at each sample. All have one leader.
#[test]
fn samples_and_alerts_of_many_threads_are_counted_exactly() {
    let monitor = LagMonitor::builder(&Health::new())
        .pending(Duration::ZERO)
        .resolve_after(Duration::ZERO)
        .cooldown(Duration::ZERO)
        .prediction(None)
        .build()
        .unwrap();
    let _unread = monitor.subscribe();
    thread::scope(|scope| {
        for number in 0..THREADS {
            let spec = FollowerSpec::new(format!("node-{number}")).of("leader");
            let follower = monitor.follower_at(spec, Duration::ZERO).unwrap();
            scope.spawn(move || {
                for sample in 1..=SAMPLES {
                    let lag = if sample % 2 == 1 { 40.0 } else { 0.5 };
                    let at = Duration::from_millis(sample);
                    follower.push_lag_at(at, lag, 1).unwrap();
                }
            });
        }
        scope.spawn(|| {
            for _ in 0..200 {
                let statistics = monitor.statistics_at(Duration::ZERO);
                let known = statistics.normal + statistics.warning + statistics.critical;
                assert_eq!(known + statistics.unknown, statistics.followers);
            }
        });
    });
    let statistics = monitor.statistics_at(Duration::from_millis(SAMPLES));
    let total = THREADS * SAMPLES;
    assert_eq!(
        (statistics.samples, statistics.level_changes),
        (total, total)
    );
    let alerts = monitor.alerts();
    for event in [AlertEvent::Firing, AlertEvent::Resolved] {
        assert_eq!(alerts.count(AlertKind::Lag, event), total / 2);
    }
    let page = alerts.since(1);
    assert_eq!((page.alerts.len(), page.next), (1_024, total + 1));
    assert_eq!(alerts.dropped(), total - 1_024);
}

#[test]
fn followers_can_be_registered_and_unregistered_while_others_push() {
    let monitor = unstarted();
    thread::scope(|scope| {
        for number in 0..THREADS {
            let monitor = &monitor;
            scope.spawn(move || {
                for round in 0..300 {
                    let spec = FollowerSpec::new(format!("node-{number}")).of("leader");
                    let follower = monitor.follower(spec).unwrap();
                    for _ in 0..5 {
                        follower.push_lag(40.0, round).unwrap();
                    }
                    let _ = monitor.statistics();
                    follower.unregister();
                }
            });
        }
    });
    let statistics = monitor.statistics_at(secs(1));
    assert_eq!((statistics.followers, statistics.critical), (0, 0));
    assert_eq!(statistics.samples, THREADS * 1_500);
}

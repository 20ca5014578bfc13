//! A recorded PostgreSQL trace: the lag is right, the stop is found, and there is no false alarm.

use std::time::Duration;

use health_lag::{Condition, Sample};

use crate::{At, alert_log, unstarted};

const TRACE: &str = include_str!("../data/pg_replication_lag.csv");
/// The last sample that shows progress before replay was resumed.
const STOPPED: f64 = 150.495;
const RESUMED: f64 = 195.100;

struct TraceRow {
    time: f64,
    leader: u64,
    applied: u64,
    lag: f64,
}

fn rows() -> Vec<TraceRow> {
    let row = |line: &str| {
        let fields: Vec<_> = line.split(',').collect();
        TraceRow {
            time: fields[0].parse().unwrap(),
            leader: fields[1].parse().unwrap(),
            applied: fields[2].parse().unwrap(),
            lag: fields[3].parse().unwrap(),
        }
    };
    TRACE.lines().skip(1).map(row).collect()
}

#[tokio::test(start_paused = true)]
async fn the_lag_equals_the_one_that_was_computed_afterwards() {
    let monitor = unstarted();
    let follower = monitor.register_follower("standby").unwrap();
    let mut worst: f64 = 0.0;
    for row in rows() {
        let at = Duration::from_secs_f64(row.time);
        let sample = Sample::new(row.leader, row.applied);
        follower.push_at(at, sample).unwrap();
        let status = follower.status().unwrap();
        let lag = status.lag_duration().unwrap().as_secs_f64();
        worst = worst.max((lag - row.lag).abs());
    }
    assert!(worst < 0.02, "{worst}");
}

#[tokio::test(start_paused = true)]
async fn the_pause_is_a_stall_and_there_is_no_other() {
    let monitor = unstarted();
    let follower = monitor.register_follower("standby").unwrap();
    let mut stalled = Vec::new();
    for row in rows() {
        let at = Duration::from_secs_f64(row.time);
        let sample = Sample::new(row.leader, row.applied);
        follower.push_at(at, sample).unwrap();
        let conditions = follower.status().unwrap().conditions;
        assert!(
            conditions
                .iter()
                .all(|condition| condition == Condition::Stalled),
            "{}",
            row.time
        );
        if conditions.contains(Condition::Stalled) {
            stalled.push(row.time);
        }
    }
    let after = stalled[0] - STOPPED;
    assert!((30.0..=31.0).contains(&after), "{after}");
    let last = stalled.last().unwrap();
    assert!((RESUMED - 1.0..RESUMED + 1.0).contains(last), "{last}");
    let alerts = alert_log(&monitor);
    let count = |words| alerts.iter().filter(|alert| alert.contains(words)).count();
    assert_eq!(
        ["stalled:firing", "no_data", "follower_ahead"].map(count),
        [1, 0, 0]
    );
}

#[tokio::test(start_paused = true)]
async fn the_breach_is_predicted_25_s_ahead() {
    let monitor = unstarted();
    let follower = monitor.register_follower("standby").unwrap();
    let rows = rows();
    let crossed = rows.iter().find(|row| row.lag >= 30.0).unwrap().time;
    let (mut predicted, mut false_alarms) = (Vec::new(), 0);
    let mut fired = None;
    for row in &rows {
        let at = Duration::from_secs_f64(row.time);
        let sample = Sample::new(row.leader, row.applied);
        follower.push_at(at, sample).unwrap();
        if alert_log(&monitor).contains(&"standby predicted_breach:firing".to_owned()) {
            fired.get_or_insert(row.time);
        }
        if follower.status().unwrap().breach_predicted {
            predicted.push(row.time);
            false_alarms += usize::from(!(crossed - 60.0..=crossed).contains(&row.time));
        }
    }
    let ahead = predicted
        .iter()
        .find(|time| **time > crossed - 60.0)
        .unwrap();
    assert!(crossed - ahead >= 25.0, "{}", crossed - ahead);
    assert!(false_alarms * 50 <= rows.len(), "{false_alarms}");
    assert!(crossed - fired.unwrap() >= 25.0, "{fired:?}");
}

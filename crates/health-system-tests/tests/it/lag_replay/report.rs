//! The columns of a report, on synthetic traces.

use std::fmt::Write as _;

use super::{Rows, good, number, replay};

const HEAD: &str = "t_secs,leader_pos,applied_pos\n";

/// A trace with a row of (leader, applied) for each second.
fn trace(rows: impl IntoIterator<Item = (u64, u64)>) -> String {
    let mut text = HEAD.to_owned();
    for (second, (leader, applied)) in rows.into_iter().enumerate() {
        writeln!(text, "{second},{leader},{applied}").unwrap();
    }
    text
}

fn first_line(arguments: &[&str]) -> String {
    let output = replay(arguments, HEAD.as_bytes());
    assert!(output.status.success());
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_header_has_the_horizons() {
    let expected = "t_secs,lag_secs,level,conditions,\
        forecast_10,lo_10,hi_10,forecast_30,lo_30,hi_30,forecast_60,lo_60,hi_60,\
        breach_in_secs,catch_up_in_secs,alerts\n";
    assert_eq!(first_line(&["--horizon", "10,30,60"]), expected);
    assert_eq!(first_line(&[]), expected);
    assert_eq!(
        first_line(&["--horizon", "2m,5", "--threshold", "60"]),
        "t_secs,lag_secs,level,conditions,forecast_2m,lo_2m,hi_2m,forecast_5,lo_5,hi_5,\
         breach_in_secs,catch_up_in_secs,alerts\n"
    );
}

/// The follower stops for 60 s, and is 6,000 entries behind. Then it catches up by 200 entries per
/// second.
#[test]
fn a_follower_that_catches_up_has_a_catch_up_time() {
    let rows = good(
        &[],
        &trace((0..120).map(|t: u64| {
            let drained = 300 * t.saturating_sub(80);
            let applied = if t < 20 { 100 * t } else { 2_000 + drained };
            (100 * t, applied.min(100 * t))
        })),
    );
    assert_eq!(rows[10]["catch_up_in_secs"], "0.0000", "it has");
    for row in &rows[25..80] {
        assert_eq!(row["catch_up_in_secs"], "", "stopped: {row:?}");
    }
    // It has caught up at 110 s.
    for row in &rows[90..108] {
        let left = 110.0 - number(row, "t_secs");
        let reported = number(row, "catch_up_in_secs");
        assert!(
            (reported - left).abs() < 0.1 * left + 1.0,
            "{left}: {row:?}"
        );
    }
    for row in &rows[111..] {
        assert_eq!(row["catch_up_in_secs"], "0.0000");
    }
}

#[test]
fn a_breach_is_empty_if_none_is_expected_and_zero_while_it_lasts() {
    // Always one second behind.
    let flat = good(&[], &trace((0..200).map(|t| (100 * t + 100, 100 * t))));
    assert!(flat.iter().all(|row| row["breach_in_secs"].is_empty()));
    assert_eq!(flat[100]["lag_secs"], "1.0000");
    // The lag grows by 0.5 s per second: it is 30 s after 60 s.
    let grows = good(&[], &trace((0..80).map(|t| (100 * t, 50 * t))));
    assert!(grows[0]["breach_in_secs"].is_empty(), "nothing is known");
    for row in &grows[15..60] {
        let left = 60.0 - number(row, "t_secs");
        let reported = number(row, "breach_in_secs");
        assert!((reported - left).abs() < 0.5, "{left}: {row:?}");
    }
    for row in &grows[60..] {
        assert_eq!(row["breach_in_secs"], "0.0000");
    }
}

#[test]
fn conditions_and_alerts_are_joined() {
    // The leader restarts, and is behind its follower.
    let ahead = good(
        &[],
        &trace((0..10).map(|t| if t < 5 { (900 + t, 900) } else { (t, 50) })),
    );
    assert_eq!(ahead[5]["conditions"], "follower_ahead|reset");
    // No samples for a minute, and then another history.
    let mut text = trace((0..10).map(|t| (900 + t, 900 + t)));
    text.push_str("70,5,5\n");
    let silent = good(&[], &text);
    assert_eq!(silent[10]["conditions"], "no_data|reset");
    // The follower is stalled when the predicted breach happens.
    let stop = good(
        &["--threshold", "10"],
        &trace((0..40).map(|t: u64| (100 * t, 100 * t.min(10)))),
    );
    let reported: Vec<_> = stop.iter().map(|row| row["alerts"].as_str()).collect();
    let both = "predicted_breach:resolved|stalled:firing";
    assert!(reported.contains(&both), "{reported:?}");
    for row in &stop {
        for alert in row["alerts"].split('|').filter(|alert| !alert.is_empty()) {
            let (kind, event) = alert.split_once(':').unwrap();
            assert!(["lag", "stalled", "predicted_breach"].contains(&kind));
            assert!(["firing", "resolved"].contains(&event));
        }
    }
}

/// The lag grows for 150 s and shrinks for 150 s, with noise. While the pace does not change, the
/// intervals contain the lag.
#[test]
fn nine_of_ten_intervals_contain_the_lag() {
    let mut random = fastrand::Rng::with_seed(3);
    // The leader writes one position per millisecond.
    let rows = good(
        &[],
        &trace((0..2_000_u64).map(|second| {
            let part = second % 300;
            let lag = 2_000 + 200 * part.min(300 - part) + random.u64(..400);
            let leader = 1_000 * (second + 100);
            (leader, leader - lag)
        })),
    );
    for horizon in [10, 30, 60] {
        let held = coverage(&rows, horizon);
        assert!(held >= 0.9, "{horizon}: {held}");
    }
}

/// The share of intervals that contain the lag one horizon later, if the pace has not changed.
#[expect(clippy::cast_precision_loss, reason = "some thousands")]
fn coverage(rows: &Rows, horizon: usize) -> f64 {
    let pairs = rows.iter().zip(rows.iter().skip(horizon)).enumerate();
    let same_pace = pairs
        .skip(10)
        .filter(|(second, _)| second / 150 == (second + horizon) / 150);
    let held = same_pace.clone().filter(|(_, (row, later))| {
        let end = |name: &str| number(row, &format!("{name}_{horizon}"));
        (end("lo")..=end("hi")).contains(&number(later, "lag_secs"))
    });
    held.count() as f64 / same_pace.count() as f64
}

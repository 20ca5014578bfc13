//! A job at a local time runs once in each night in which the clocks change.

use std::time::Duration;

use health_cluster::{Job, JobBuilder, JobError, MemoryStore};
use jiff::Timestamp;
use jiff::tz::{Dst, TimeZone};

use super::{DAY, Fleet, HOUR};
use crate::{crash, join};

const HALF_PAST_TWO: Duration = Duration::from_mins(150);

/// Berlin's rules, which a law cannot change in this form. The clocks change at 01:00 UTC.
fn berlin() -> TimeZone {
    TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap()
}

fn in_berlin(job: JobBuilder) -> JobBuilder {
    job.at_local(HALF_PAST_TWO, berlin())
}

/// A fleet that begins at midnight UTC, and whose clocks change to or from summer time at hour 25.
async fn before_change(to: Dst) -> Fleet {
    let zone = berlin();
    let mut changes = zone.following(Timestamp::now() + 2 * DAY);
    let change = changes.find(|change| change.dst() == to).unwrap();
    let wait = Timestamp::now().duration_until(change.timestamp() - 25 * HOUR);
    tokio::time::advance(wait.unsigned_abs()).await;
    Fleet::new()
}

#[tokio::test(start_paused = true)]
async fn a_skipped_time_runs_once_although_the_leader_changes() {
    let fleet = before_change(Dst::Yes).await;
    let a = fleet.join_with("a", in_berlin).await;

    fleet.at_hour(25).await;
    let b = fleet.join_with("b", in_berlin).await;
    a.stop().await;

    fleet.at_hour(26).await;
    let _c = fleet.join_with("c", in_berlin).await;
    crash(&b).await;

    fleet.at_hour(60).await;
    assert_eq!(fleet.starts(), "a@1:30 b@25:30 c@48:30");
}

#[tokio::test(start_paused = true)]
async fn a_repeated_time_runs_once_although_the_leader_changes_in_between() {
    let fleet = before_change(Dst::No).await;
    let a = fleet.join_with("a", in_berlin).await;

    fleet.at_hour(25).await;
    let _b = fleet.join_with("b", in_berlin).await;
    a.stop().await;

    fleet.at_hour(60).await;
    assert_eq!(fleet.starts(), "a@0:30 a@24:30 b@49:30");
}

#[tokio::test(start_paused = true)]
async fn a_repeated_time_that_was_missed_runs_once() {
    let fleet = before_change(Dst::No).await;
    let a = fleet.join_with("a", in_berlin).await;
    fleet.at_hour(24).await;
    a.stop().await;

    fleet.at_hour(25).await;
    let _b = fleet.join_with("b", in_berlin).await;
    fleet.at_hour(60).await;
    assert_eq!(fleet.starts(), "a@0:30 b@25:00 b@49:30");
}

#[tokio::test(start_paused = true)]
async fn a_job_in_utc_keeps_its_time_until_it_moves_to_a_zone() {
    let fleet = before_change(Dst::Yes).await;
    let a = fleet.join_with("a", |job| job.at(HALF_PAST_TWO)).await;

    // The local time of this night has passed, and the time in UTC has not.
    fleet.at_hour(49).await;
    a.stop().await;
    let _b = fleet.join_with("b", in_berlin).await;

    fleet.at_hour(80).await;
    assert_eq!(fleet.starts(), "a@2:30 a@26:30 b@49:00 b@72:30");
}

#[tokio::test(start_paused = true)]
async fn a_move_between_the_old_time_and_a_later_one_adds_no_round() {
    let fleet = before_change(Dst::Yes).await;
    let a = fleet.join_with("a", |job| job.at(HOUR / 2)).await;
    fleet.at_hour(24).await;
    a.stop().await;

    fleet.at_hour(25).await;
    let _b = fleet.join_with("b", in_berlin).await;
    fleet.at_hour(60).await;
    assert_eq!(fleet.starts(), "a@0:30 b@25:30 b@48:30");
}

#[tokio::test(start_paused = true)]
async fn a_local_time_needs_a_known_zone_and_whole_days() {
    let (_health, cluster) = join("a", &MemoryStore::new()).await;
    let every = |period| Job::every("report", period, |_| async {});
    let spawn = |job: JobBuilder| cluster.spawn_job(job.timeout(HOUR));

    for (job, name) in [
        (every(DAY).at_local(HOUR, "Europe/Bonn"), "Europe/Bonn"),
        (
            every(DAY).at_local(HOUR, TimeZone::unknown()),
            "Etc/Unknown",
        ),
    ] {
        let error = spawn(job).unwrap_err();
        assert_eq!(error, JobError::UnknownZone("report".into(), name.into()));
        assert!(error.to_string().contains("install `tzdata`"), "{error}");
    }
    for period in [12 * HOUR, 36 * HOUR] {
        let error = spawn(in_berlin(every(period))).unwrap_err();
        assert_eq!(error, JobError::PartialDays("report".into()));
    }
    let error = spawn(every(DAY).at_local(DAY, berlin())).unwrap_err();
    assert_eq!(error, JobError::InvalidOffset("report".into()));

    let configured = String::from("\u{feff}Europe/Berlin\n");
    spawn(every(7 * DAY).at_local(3 * DAY, &configured)).unwrap();
}

//! Groups whose status is the node's.

use std::assert_matches;

use health_core::{
    Aggregation, CheckExt, Error, Group, Health, NodeStatus, Outcome, Probe, ReporterSpec, Status,
    check_fn,
};
use tokio::time::sleep;

use crate::support::{ManualCheck, check, secs, settle};
use NodeStatus::{Degraded as D, Healthy as H, Starting as S, Unhealthy as U};

fn group(aggregation: Aggregation) -> Group {
    Group::tagged("dns", "dns")
        .aggregation(aggregation)
        .critical()
}

fn readiness(health: &Health) -> NodeStatus {
    let ready = health.verdict(Probe::Ready);
    assert_eq!(ready.passing, matches!(ready.status, H | D));
    ready.status
}

#[tokio::test(start_paused = true)]
async fn the_group_decides_readiness_once_its_members_allow_a_decision() {
    let (h, u) = (Some(Status::Healthy), Some(Status::Unhealthy));
    let rows: [&[Option<Status>]; 6] = [&[h, h], &[h, u], &[u, u], &[h, None], &[None], &[]];
    for (aggregation, expected) in [
        (Aggregation::default(), [H, U, U, S, S, U]),
        (Aggregation::Any, [H, D, U, D, S, U]),
        (Aggregation::Quorum(2), [H, U, U, S, S, U]),
    ] {
        for (row, expected) in rows.into_iter().zip(expected) {
            let health = Health::new();
            let members = (0..row.len()).map(|i| ReporterSpec::new(format!("part-{i}")));
            let members: Vec<_> = members
                .map(|spec| health.register_reporter(spec.tag("dns")).unwrap())
                .collect();
            health.register_group(group(aggregation)).unwrap();
            health.start().unwrap();
            for (member, status) in members.iter().zip(row) {
                status.inspect(|status| member.report(*status));
            }
            assert_eq!(readiness(&health), expected, "{aggregation:?} of {row:?}");
            assert!(health.verdict(Probe::Live).passing);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn members_keep_their_intervals_and_thresholds() {
    let health = Health::new();
    let east = ManualCheck::new(Outcome::healthy);
    let west = ManualCheck::new(Outcome::healthy);
    let quick = east.check("east").interval(secs(1));
    let patient = west
        .check("west")
        .interval(secs(10))
        .confirm_interval(secs(10));
    health.register(quick.tag("dns")).unwrap();
    health
        .register(patient.thresholds(3, 1).tag("dns"))
        .unwrap();
    health.register_group(group(Aggregation::Any)).unwrap();
    health.start().unwrap();
    sleep(secs(60)).await;
    assert_eq!(readiness(&health), H);

    east.set(|| Outcome::unhealthy("refused"));
    west.set(|| Outcome::unhealthy("refused"));
    sleep(secs(15)).await;
    assert_eq!(readiness(&health), D);
    assert_eq!(
        check(&health, "dns").message(),
        "1 of 2 checks not healthy: east"
    );
    sleep(secs(20)).await;
    assert_eq!(readiness(&health), U);

    east.set(Outcome::healthy);
    sleep(secs(2)).await;
    assert_eq!(readiness(&health), D);
}

#[tokio::test(start_paused = true)]
async fn a_group_that_is_added_later_does_not_pass_in_the_grace_period_of_a_member() {
    let health = Health::new();
    health.start().unwrap();
    health
        .register(check_fn("east", |_| async {}).tag("dns"))
        .unwrap();
    let slow = check_fn("west", |_| sleep(secs(2)));
    health.register(slow.tag("dns")).unwrap();
    health.register_group(group(Aggregation::All)).unwrap();
    settle().await;
    assert_eq!(readiness(&health), S);
    sleep(secs(3)).await;
    assert_eq!(readiness(&health), H);
}

#[tokio::test(start_paused = true)]
async fn replacing_a_healthy_member_keeps_the_quorum() {
    let health = Health::new();
    let member = |name: &str| check_fn(name, |_| sleep(secs(1))).tag("dns");
    health.register(member("east")).unwrap();
    health.register(member("west")).unwrap();
    health
        .register_group(group(Aggregation::Quorum(2)))
        .unwrap();
    health.start().unwrap();
    sleep(secs(2)).await;
    health.replace(member("west")).unwrap();
    assert_eq!(readiness(&health), H);
    health.unregister("west").unwrap();
    assert_eq!(readiness(&health), U);
}

#[tokio::test(start_paused = true)]
async fn the_name_is_that_of_a_check_and_cannot_be_listed_by_a_critical_group() {
    let health = Health::new();
    health.register(check_fn("db", |_| async {})).unwrap();
    let taken = health.register_group(Group::listed("db", ["db"]).critical());
    assert_eq!(taken, Err(Error::Taken("db".into())));
    let cycle = Group::listed("any", ["any", "db"]).aggregation(Aggregation::Any);
    health.register_group(cycle.critical()).unwrap();
    assert_matches!(health.start(), Err(Error::InvalidOption { .. }));
}

//! Records as releases have stored them. Each must open in every later release, so add a record for
//! each new shape, and never change or remove one: see `docs/compatibility.md`.

// Two consecutive minor releases share a store, so the records follow these rules:
//
// - A release may add a field or a value. It does not remove or change one that the previous
//   release relies on.
// - If a new field is missing, members behave as they did before it existed. An older member never
//   writes the field, and may drop it when it rewrites a shared record.
// - A record includes the timings that are needed to interpret it.
// - The order in which members are preferred as leader stays the same. With two different orders,
//   members would hand the leadership back and forth.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::availability::restart::Restarts;
use crate::driver::heartbeats::Summary;
use crate::leader::election::LeaseRecord;
use crate::membership::member::Heartbeat;

/// Asserts that this release keeps every field of `golden`, also with an unknown field in each of
/// the `objects`.
#[track_caller]
pub(crate) fn assert_readable<T: Serialize + DeserializeOwned>(golden: &Value, objects: &[&str]) {
    let mut later = golden.clone();
    for pointer in objects {
        later.pointer_mut(pointer).unwrap()["later"] = json!({"kind": [1]});
    }
    for record in [golden, &later] {
        let read: T = serde_json::from_str(&record.to_string()).unwrap();
        assert_contains(&serde_json::to_value(read).unwrap(), golden);
    }
}

#[track_caller]
fn assert_contains(written: &Value, golden: &Value) {
    match golden {
        Value::Object(fields) => {
            for (name, value) in fields {
                assert_contains(&written[name], value);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                assert_contains(&written[index], item);
            }
        }
        _ => assert_eq!(written, golden),
    }
}

fn heartbeat() -> Value {
    json!({
        "beat": 7, "interval_ms": 1000, "epoch": 3, "revision": 2, "maintenance": 5, "audited": [9, 4],
        "fingerprint": "ab", "leader": ["a", 3], "latency": {"secs": 0, "nanos": 5}, "digests": {"8": 1},
        "member": {
            "id": "a", "incarnation": "01", "status": "stopping", "ready": true, "maintenance": "disk",
            "failing": ["db"], "critical": ["db"], "version": "1.2", "address": "a:1", "lag": 0.5, "height": 8,
            "phase": "drain_delay", "has_failed": true,
            "jobs": {"billing": {"problem": "panicked", "rounds": {
                "failure": "panicked", "overdue_since_ms": 7, "ended_ms": 8, "succeeded_ms": 6,
                "has_succeeded_in_term": true, "due_ms": 9,
            }}},
        },
    })
}

#[test]
fn heartbeats_and_the_summary() {
    let objects = [
        "",
        "/member",
        "/member/jobs/billing",
        "/member/jobs/billing/rounds",
    ];
    assert_readable::<Heartbeat>(&heartbeat(), &objects);
    let summary = json!({
        "epoch": 3, "revision": 7,
        "members": [{"heartbeat": heartbeat(), "is_confirmed": true, "is_silent": true, "reaches_store": true}],
        "aggregates": {"usual_latency": {"secs": 0, "nanos": 5}, "divergence": {"height": 8, "members": ["a"]}},
    });
    let objects = ["", "/members/0", "/aggregates", "/aggregates/divergence"];
    assert_readable::<Summary>(&summary, &objects);
}

#[test]
fn a_heartbeat_with_and_without_its_budgets() {
    let mut with_budgets = heartbeat();
    with_budgets["member"]["budgets"] = json!(["db"]);
    assert_readable::<Heartbeat>(&with_budgets, &[]);

    for (record, counts) in [(heartbeat(), true), (with_budgets, false)] {
        let Heartbeat { member, .. } = serde_json::from_str(&record.to_string()).unwrap();
        assert_eq!(member.has_budget("queue"), counts);
    }
}

#[test]
fn a_heartbeat_with_the_end_of_a_maintenance_and_the_explanation_of_a_shutdown() {
    let mut record = heartbeat();
    record["member"]["maintenance_until_ms"] = 9.into();
    record["member"]["stopping"] = json!({"reason": "received SIGTERM", "waiting_for": "a step"});
    assert_readable::<Heartbeat>(&record, &["/member/stopping"]);
}

#[test]
fn a_member_with_an_unknown_status_and_phase_stays_listed() {
    let mut later = heartbeat();
    later["member"]["status"] = "warming".into();
    later["member"]["phase"] = "hand_over".into();
    let Heartbeat { member, .. } = serde_json::from_str(&later.to_string()).unwrap();
    assert!(member.is_present() && member.ready && member.phase.is_none());
}

#[test]
fn the_lease() {
    let lease = json!({
        "epoch": 3, "leader": {"name": "a", "incarnation": "01"}, "beat": 7, "lease_ms": 15000, "summary": 7,
    });
    assert_readable::<LeaseRecord>(&lease, &["", "/leader"]);
}

#[test]
fn the_lease_with_crashes_and_moves() {
    let lease = json!({
        "epoch": 3, "leader": null, "beat": 7, "lease_ms": 15000, "summary": null,
        "crashes": {
            "crashed": [{"name": "a", "incarnation": "01"}],
            "size": 3, "running": 2, "steady_ms": 4, "ran_ms": 5, "wait_ms": 60000,
        },
        "moves": {"counts": {"billing": 2}, "tried": ["a"]},
    });
    assert_readable::<LeaseRecord>(&lease, &["", "/crashes", "/moves"]);
}

#[test]
fn the_round_of_a_job_with_fixed_times() {
    let round = json!({"epoch": 3, "started_ms": 0, "ending": null, "due_ms": 7_200_000});
    assert_readable::<crate::leader::schedule::RoundRecord>(&round, &[""]);
}

#[test]
fn the_round_of_a_job() {
    let round = json!({
        "epoch": 3, "started_ms": 8, "ending": "failed", "ended_ms": 9, "failures": 1, "losses": 2,
        "failure": "panicked", "unfinished_since_ms": 8, "succeeded_ms": 7,
    });
    assert_readable::<crate::leader::schedule::RoundRecord>(&round, &[""]);
}

#[test]
fn the_round_of_a_job_with_its_member() {
    let round = json!({"epoch": 3, "started_ms": 8, "member": "a", "ending": null});
    assert_readable::<crate::leader::schedule::RoundRecord>(&round, &[""]);
}

#[test]
fn restarts() {
    let restarts = json!({"members": {"a": {"check": "db", "unix_ms": 9, "members": 3}}});
    assert_readable::<Restarts>(&restarts, &["", "/members/a"]);
}

#[test]
fn a_restart_while_another_member_is_away() {
    let reservation = json!({"check": "db", "unix_ms": 9, "members": 2, "away": ["b"]});
    assert_readable::<Restarts>(&json!({"members": {"a": reservation}}), &["/members/a"]);
}

#[test]
#[cfg(feature = "recovery")]
fn cooldowns() {
    assert_readable::<crate::recovery::runner::Cooldowns>(&json!({"ends": {"run/db/a": 9}}), &[""]);
}

#[test]
#[cfg(feature = "admin")]
fn the_desired_state() {
    let desired = json!({
        "revision": 2, "step_down": 3, "maintenance": {"a": {"version": 5, "reason": "disk", "until_unix_ms": 9}},
    });
    assert_readable::<crate::admin::desired::DesiredState>(&desired, &["", "/maintenance/a"]);
}

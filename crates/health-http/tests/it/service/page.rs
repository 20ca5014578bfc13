//! The page and what it shows, without a browser.

use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use health_core::integration::extensions::MaintenanceRequest;
use health_core::{BoxError, CheckExt, Health, Outcome, Probe, Reporter, ReporterSpec, check_fn};
use health_http::HealthService;
use serde_json::Value;
use tokio::time::sleep;

use super::{Standby, get, node};

#[tokio::test]
async fn the_page_is_one_document_that_fetches_only_from_the_node() {
    let (_health, service) = node();
    let page = get(&service, "/health/ui").await;
    assert_eq!(page.status, 200);
    assert_eq!(page.headers["content-type"], "text/html; charset=utf-8");
    let policy = page.headers["content-security-policy"].to_str().unwrap();
    assert!(
        policy.starts_with("default-src 'none'; style-src 'sha256-"),
        "{policy}"
    );
    assert!(
        policy.contains("connect-src 'self'") && !policy.contains("unsafe"),
        "{policy}"
    );
    for outside in ["http://", "https://", "//cdn", "@import", "innerHTML", "{{"] {
        let allowed = outside == "http://" && page.text.matches(outside).count() == 1;
        // The namespace of SVG is a name, and nothing is fetched from it.
        assert!(allowed || !page.text.contains(outside), "{outside}");
    }
    assert!(page.text.contains("http://www.w3.org/2000/svg"));
    assert!(page.text.len() < 60 * 1024, "{} bytes", page.text.len());
}

#[tokio::test]
async fn a_report_serializes_as_the_response_of_the_service() {
    let (health, service) = node();
    let db = health.register_reporter(ReporterSpec::new("db")).unwrap();
    db.set_unhealthy("gone");
    health.begin_maintenance("upgrade");
    let mut served = get(&service, "/health").await.json();
    let report = serde_json::json!(*health.report());
    for key in ["timestamp", "uptime"] {
        served[key] = report[key].clone();
    }
    assert_eq!(report, served);
}

#[tokio::test]
async fn the_page_shows_the_score_of_the_summary() {
    let (health, service) = node();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    let cache = health
        .register_reporter(ReporterSpec::new("cache"))
        .unwrap();
    db.set_unhealthy("gone");
    cache.set_healthy();
    let summary = get(&service, "/health/summary").await.json();
    let page = get(&service, "/health/ui/state").await.json();
    assert_eq!(page["score"], summary["overall_score"]);
}

/// The entries of the timeline about the node, oldest first.
async fn node_timeline(service: &HealthService) -> Vec<String> {
    sleep(Duration::from_millis(1)).await;
    let state = get(service, "/health/ui/state").await.json();
    let entries = state["transitions"].as_array().unwrap().iter().rev();
    entries
        .filter(|entry| entry["subject"] == "the node")
        .map(|entry| {
            format!("{} {} {}", entry["from"], entry["to"], entry["message"]).replace('"', "")
        })
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_check_that_has_not_run_is_no_alarm_in_the_timeline() {
    for (passes, expected) in [
        (true, "starting healthy "),
        (false, "starting degraded 1 of 1 check not healthy: cache"),
    ] {
        let (health, service) = node();
        let cache = health
            .register_reporter(ReporterSpec::new("cache"))
            .unwrap();
        health.start().unwrap();
        assert_eq!(node_timeline(&service).await, [""; 0]);
        if passes {
            cache.set_healthy();
        } else {
            cache.set_unhealthy("gone");
        }
        assert_eq!(node_timeline(&service).await, [expected]);

        let late = health.register_reporter(ReporterSpec::new("late")).unwrap();
        late.set_healthy();
        assert_eq!(node_timeline(&service).await, [expected]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_timeline_summarizes_flapping_and_tells_its_last_state() {
    let (health, service) = node();
    let cache = health
        .register_reporter(ReporterSpec::new("cache"))
        .unwrap();
    cache.set_healthy();
    health.start().unwrap();
    for _ in 0..100 {
        cache.set_unhealthy("gone");
        cache.set_healthy();
    }
    cache.set_unhealthy("gone");
    let summary = "degraded degraded 1 of 1 check not healthy: cache";

    // Neither the summary nor its time changes when the log gets it.
    for _ in 0..2 {
        assert_eq!(node_timeline(&service).await[6..], [summary]);
        let state = get(&service, "/health/ui/state").await.json();
        let newest = &state["transitions"][0];
        assert_eq!(newest["count"], 196);
        assert_eq!(newest["to"], state["status"]);
        assert_eq!(newest["at"], state["since"]);
        sleep(Duration::from_secs(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_node_survives_a_burst_of_changes_of_checks() {
    let (health, service) = node();
    let register = |spec| {
        let reporter = health.register_reporter(spec).unwrap();
        reporter.set_healthy();
        reporter
    };
    let db = register(ReporterSpec::new("db").critical());
    let others: Vec<_> = (0..300)
        .map(|number| register(ReporterSpec::new(format!("noop-{number}"))))
        .collect();
    health.start().unwrap();
    db.set_unhealthy("gone");
    db.set_healthy();
    for other in &others {
        other.set_degraded("late");
    }

    let state = get(&service, "/health/ui/state").await.json();
    let entries = state["transitions"].as_array().unwrap();
    let readiness = entries.iter().filter(|it| it["subject"] == "readiness");
    let messages: Vec<_> = readiness.map(|entry| &entry["message"]).collect();
    assert_eq!(messages, ["", "db: gone", ""]);
    // 302 changes of checks, 4 of the node's status, and 3 of its readiness.
    assert_eq!(entries.len(), 200);
    assert_eq!(state["dropped_transitions"], 109);
}

fn healthy(health: &Health, spec: ReporterSpec) -> Reporter {
    let reporter = health.register_reporter(spec).unwrap();
    reporter.set_healthy();
    reporter
}

async fn state(service: &HealthService) -> Value {
    get(service, "/health/ui/state").await.json()
}

/// The statuses that the timeline has for `subject`, oldest first.
fn statuses(state: &Value, subject: &str) -> String {
    let entries = state["transitions"].as_array().unwrap().iter().rev();
    let entries = entries.filter(|entry| entry["subject"] == subject);
    let statuses: Vec<_> = entries.map(|entry| entry["to"].as_str().unwrap()).collect();
    statuses.join(" ")
}

#[tokio::test(start_paused = true)]
async fn outages_and_their_causes_outlast_brief_failures_that_only_degrade_the_node() {
    let (health, service) = node();
    let db = healthy(&health, ReporterSpec::new("db").critical());
    let queue = healthy(&health, ReporterSpec::new("queue").critical());
    let key = healthy(&health, ReporterSpec::new("key").live());
    let cache = healthy(&health, ReporterSpec::new("cache"));
    let slow = healthy(&health, ReporterSpec::new("slow").critical());
    health.start().unwrap();

    // `db` recovers in two steps, and neither of them changes a probe.
    cache.set_unhealthy("gone");
    db.set_unhealthy("gone");
    queue.set_unhealthy("gone");
    db.set_degraded("slow");
    db.set_healthy();
    queue.set_healthy();
    cache.set_healthy();
    key.set_unhealthy("gone");
    key.set_healthy();

    for _ in 0..100 {
        for (check, message) in [(&cache, "gone"), (&slow, "slow")] {
            sleep(Duration::from_mins(1)).await;
            check.set_degraded(message);
            check.set_healthy();
        }
    }

    let state = state(&service).await;
    assert_eq!(statuses(&state, "readiness"), "healthy unhealthy healthy");
    assert_eq!(statuses(&state, "liveness"), "unhealthy healthy");
    assert_eq!(statuses(&state, "db"), "unhealthy degraded healthy");
    assert_eq!(statuses(&state, "queue"), "unhealthy healthy");
    assert_eq!(statuses(&state, "key"), "unhealthy healthy");
    // A failure that caused no outage has made room.
    assert!(!statuses(&state, "cache").contains("unhealthy"));
    assert_eq!(state["transitions"][1]["subject"], "slow");
}

#[tokio::test(start_paused = true)]
async fn an_outage_outlasts_failures_that_leave_an_unhealthy_node_ready() {
    let (health, service) = node();
    let db = healthy(&health, ReporterSpec::new("db").critical());
    let memory = ReporterSpec::new("memory").critical().probes(Probe::Health);
    let memory = healthy(&health, memory);
    health.start().unwrap();
    db.set_unhealthy("gone");
    db.set_healthy();

    for _ in 0..100 {
        sleep(Duration::from_mins(1)).await;
        memory.set_unhealthy("full");
        memory.set_healthy();
    }

    let state = state(&service).await;
    assert_eq!(statuses(&state, "readiness"), "healthy unhealthy healthy");
    assert_eq!(statuses(&state, "db"), "unhealthy healthy");
    assert!(statuses(&state, "the node").ends_with("unhealthy healthy"));
    assert!(state["dropped_transitions"].as_u64() > Some(0));
}

#[tokio::test]
async fn a_banner_keeps_its_time_until_its_probe_passes() {
    let (health, service) = node();
    let db = healthy(&health, ReporterSpec::new("db").critical());
    let since = async || {
        // The times are in milliseconds.
        sleep(Duration::from_millis(3)).await;
        state(&service).await["not_ready"]["since"].as_u64()
    };
    assert_eq!(since().await, state(&service).await["start_time"].as_u64());
    health.start().unwrap();
    assert_eq!(since().await, None);

    db.set_unhealthy("gone");
    let first = since().await.unwrap();
    health.begin_maintenance("repair");
    assert_eq!(since().await, Some(first));

    db.set_healthy();
    health.end_maintenance();
    db.set_unhealthy("gone");
    assert!(since().await.unwrap() > first);
}

#[tokio::test(start_paused = true)]
async fn a_maintenance_has_an_end_only_if_it_ends_then() {
    let (health, service) = node();
    health.start().unwrap();
    let request = |for_ms| {
        let request = MaintenanceRequest::new(Some("disk".into()), for_ms);
        request.apply(&health).unwrap();
    };
    let end = async || state(&service).await["maintenance_end"].take();

    request(Some(u64::MAX));
    assert!(end().await.as_str().unwrap().starts_with("9999-"));
    request(None);
    assert_eq!(end().await, Value::Null);

    request(Some(60_000));
    health.begin_maintenance("reindexing");
    assert_eq!(end().await, Value::Null);
    health.end_maintenance();
    assert!(end().await.is_string());

    sleep(Duration::from_secs(61)).await;
    assert_eq!(end().await, Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_stopping_node_names_only_the_critical_checks_that_failed_before() {
    let (health, service) = node();
    let db = healthy(&health, ReporterSpec::new("db").critical());
    let pool = healthy(&health, ReporterSpec::new("pool").critical());
    let cache = healthy(&health, ReporterSpec::new("cache"));
    health.start().unwrap();
    db.set_unhealthy("gone");
    cache.set_unhealthy("gone");

    health.begin_shutdown();
    // The order is that of the wall clock, which is not paused.
    std::thread::sleep(Duration::from_millis(1));
    pool.set_unhealthy("closed");
    assert_eq!(
        state(&service).await["not_ready"]["causes"],
        serde_json::json!([{"name": "db", "reason": "gone"}])
    );
}

#[tokio::test]
async fn a_banner_has_the_time_of_its_reason_instead_of_that_of_an_earlier_maintenance() {
    for (fails, stops) in [(true, true), (false, true), (true, false)] {
        let (health, service) = node();
        let db = healthy(&health, ReporterSpec::new("db").critical());
        health.start().unwrap();
        health.begin_maintenance("disk");

        // The times are in milliseconds.
        sleep(Duration::from_millis(3)).await;
        if fails {
            db.set_unhealthy("gone");
        }
        sleep(Duration::from_millis(3)).await;
        if stops {
            health.begin_shutdown();
        } else {
            health.end_maintenance();
        }

        let state = state(&service).await;
        let reason = if fails { &state["checks"][0] } else { &state };
        assert_eq!(state["not_ready"]["since"], reason["since"], "{state}");
    }
}

#[tokio::test]
async fn a_banner_keeps_its_time_while_one_failure_follows_another() {
    let (health, service) = node();
    let db = healthy(&health, ReporterSpec::new("db").critical());
    let queue = healthy(&health, ReporterSpec::new("queue").critical());
    health.start().unwrap();
    db.set_unhealthy("gone");
    let first = state(&service).await["not_ready"]["since"].take();

    sleep(Duration::from_millis(3)).await;
    queue.set_unhealthy("gone");
    db.set_healthy();
    assert_eq!(state(&service).await["not_ready"]["since"], first);
}

#[tokio::test(start_paused = true)]
async fn a_start_in_maintenance_is_not_blamed_on_the_application() {
    let (health, service) = node();
    health.begin_maintenance("disk");
    let message = state(&service).await["message"].to_string();
    assert!(message.contains("`Health::start`"), "{message}");

    health.start().unwrap();
    let expected = ["starting maintenance in maintenance: disk"];
    assert_eq!(node_timeline(&service).await, expected);
}

#[tokio::test(start_paused = true)]
async fn the_page_refers_to_the_log_if_only_the_log_has_the_cause() {
    let (health, service) = node();
    let db = healthy(&health, ReporterSpec::new("db").critical());
    health.start().unwrap();

    for (outcome, expected) in [
        (
            Outcome::failed("refused"),
            "check failed (details in the log)",
        ),
        (Outcome::from(false), "check failed"),
        (Outcome::unhealthy("gone").with_error("refused"), "gone"),
    ] {
        let message = outcome.message().to_owned();
        db.report(outcome);

        let state = state(&service).await;
        assert_eq!(state["checks"][0]["message"], expected);
        assert_eq!(state["not_ready"]["causes"][0]["reason"], expected);
        let check = get(&service, "/health/checks/db").await.json();
        assert_eq!([&check["message"], &check["reason"]], [&*message; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_page_does_not_refer_to_the_log_below_the_threshold() {
    let (health, service) = node();
    let passes = AtomicBool::new(true);
    let db = check_fn("db", move |_| {
        let passes = passes.swap(false, Ordering::Relaxed);
        ready(passes.then_some(()).ok_or(BoxError::from("refused")))
    });
    health.register(db.thresholds(2, 1)).unwrap();
    health.start().unwrap();

    let mut messages = Vec::new();
    for _ in 0..600 {
        sleep(Duration::from_millis(100)).await;
        messages.push(state(&service).await["checks"][0]["message"].take());
    }
    messages.dedup();
    let expected = [
        "failing 1 of 2: check failed",
        "check failed (details in the log)",
    ];
    assert_eq!(messages[messages.len() - 2..], expected);
}

#[tokio::test(start_paused = true)]
async fn a_long_history_costs_the_page_no_more_than_a_short_one() {
    let mut allocated = Vec::new();
    for length in [30, 10_000] {
        let (health, service) = node();
        let queue = healthy(&health, ReporterSpec::new("queue").history(length));
        for _ in 0..length {
            queue.set_degraded("late");
        }
        queue.set_healthy();
        let runs = state(&service).await["checks"][0]["runs"]["status"].take();
        assert_eq!(runs, "d".repeat(29) + "h");

        let request = hyper::Request::get("/health/ui/state").header("host", "node");
        let request = request.body(()).unwrap();
        let respond = || assert_eq!(service.respond(&request).status(), 200);
        allocated.push(allocation_counter::measure(respond).bytes_total);
    }
    assert!(allocated[1] < 2 * allocated[0], "{allocated:?}");
}

#[tokio::test(start_paused = true)]
async fn the_page_agrees_with_a_liveness_that_fails_while_stopping() {
    let (health, plain) = node();
    let strict = HealthService::builder(&health).details();
    let strict = strict.live_fails_while_stopping().build();
    health.start().unwrap();
    health.begin_shutdown();
    for (service, fails) in [(plain, false), (strict, true)] {
        let state = get(&service, "/health/ui/state").await.json();
        assert_eq!(state["not_ready"]["message"], "stopping");
        assert_eq!(state["not_live"].is_object(), fails);
    }
}

#[tokio::test(start_paused = true)]
async fn the_state_holds_what_the_page_shows_and_only_what_changed_after_a_moment() {
    let (health, service) = node();
    health.start().unwrap();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    db.set_healthy();
    db.set_unhealthy("no connection");
    health.attach("lag", Standby).unwrap();

    let state = get(&service, "/health/ui/state").await.json();
    assert_eq!(state["node_id"], "node-1");
    assert_eq!(state["status"], "unhealthy");
    assert_eq!(state["checks"][0]["name"], "db");
    assert_eq!(state["checks"][0]["message"], "no connection");
    assert_eq!(state["checks"][0]["runs"]["status"], "hu");
    assert_eq!(state["sections"][0]["rows"][0]["fields"][0]["value"], 12.3);
    assert_eq!(state["sections"][0]["title"], "Replication lag");

    let now = state["now"].as_u64().unwrap();
    let later = get(
        &service,
        &format!("/health/ui/state?after={}", now + 60_000),
    )
    .await
    .json();
    assert_eq!(
        later["checks"].as_array().unwrap().len(),
        1,
        "a clock set back shows all"
    );
    let registry = &state["registry"];
    drop(db);
    let _other = health
        .register_reporter(ReporterSpec::new("other"))
        .unwrap();
    let moved = get(&service, "/health/ui/state").await.json();
    assert_ne!(&moved["registry"], registry);

    for bad in [
        "after=",
        "after=x",
        "after=-1",
        "after=1e9",
        "after=99999999999999999999999",
    ] {
        assert_eq!(
            get(&service, &format!("/health/ui/state?{bad}"))
                .await
                .status,
            400,
            "{bad}"
        );
    }
}

//! What all formats have in common: codes, headers, sizes, and that they show every change.
//!
//! Their bytes are compared with golden files beside this.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use health_core::{CheckExt, Group, Health, Outcome, ReporterSpec, check_fn, check_fn_with_state};
use health_http::HealthService;
use hyper::{Request, header};

use super::format_golden::{Node, everything, node};
use super::{Reply, format_names, get, send};

#[tokio::test(start_paused = true)]
async fn codes_are_the_same_in_every_format() {
    let Node {
        health,
        service,
        _parts,
    } = node();
    let paths = everything("native");

    for started in [false, true] {
        if started {
            health.start().unwrap();
            health.run_now("database").await.unwrap();
        }
        for path in &paths {
            let native = get(&service, path).await.status;
            for format in format_names() {
                let path = path.replace("native", format);
                assert_eq!(get(&service, &path).await.status, native, "{path}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn accept_chooses_and_head_and_headers_agree() {
    let Node {
        health,
        service,
        _parts,
    } = node();
    health.start().unwrap();
    health.run_now("database").await.unwrap();

    for (accept, path, kind) in [
        ("*/*", "/health", "application/json"),
        (
            "application/health+json",
            "/health",
            "application/health+json",
        ),
        (
            "application/health+json",
            "/ready",
            "application/health+json",
        ),
        (
            "application/vnd.spring-boot.actuator.v3+json, application/json;q=0.5",
            "/health/groups/storage",
            "application/vnd.spring-boot.actuator.v3+json",
        ),
        ("text/plain", "/livez", "text/plain; charset=utf-8"),
        (
            "text/plain",
            "/health/checks/cache",
            "text/plain; charset=utf-8",
        ),
        ("image/png", "/health", "application/json"),
        ("q=1;;,/", "/ready", "application/json"),
        // No format but our own has these.
        ("text/plain", "/health/checks", "application/json"),
        ("text/plain", "/health/summary", "application/json"),
        ("text/plain", "/health/history/cache", "application/json"),
        // Spring Boot's paths have no other format.
        (
            "text/plain",
            "/actuator/health",
            "application/vnd.spring-boot.actuator.v3+json",
        ),
    ] {
        let request = |method| {
            Request::builder()
                .method(method)
                .uri(path)
                .header("host", "node")
                .header("accept", accept)
                .body(())
                .unwrap()
        };

        let got = send(&service, request("GET")).await;
        let head = send(&service, request("HEAD")).await;
        assert_eq!(got.headers[header::CONTENT_TYPE], kind, "{accept} {path}");
        assert_eq!((head.status, &head.headers), (got.status, &got.headers));
        for (name, value) in [
            (header::CACHE_CONTROL, "no-store"),
            (header::VARY, "Accept"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ] {
            assert_eq!(got.headers[&name], value, "{path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_format_follows_every_change() {
    let health = Health::new();
    let service = HealthService::builder(&health).details().build();
    let part = health
        .register_reporter(ReporterSpec::new("part").critical().tag("all"))
        .unwrap();
    health.register_group(Group::tagged("all", "all")).unwrap();
    health.start().unwrap();

    for format in format_names() {
        for path in [
            "/health",
            "/ready",
            "/health/groups/all",
            "/health/checks/part",
        ] {
            let path = format!("{path}?format={format}&verbose");
            let mut observed = Vec::new();
            for _ in 0..2 {
                part.set_healthy();
                let up = get(&service, &path).await;
                // The native format has the time of the request.
                if format != "native" {
                    assert_eq!(get(&service, &path).await.text, up.text);
                }

                part.set_unhealthy("gone");
                let down = get(&service, &path).await;
                assert_eq!((up.status, down.status), (200, 503), "{path}");
                assert_ne!(up.text, down.text, "{path}");
                observed.push((up.text, down.text));
            }

            if ["components", "actuator", "microprofile", "kubernetes"].contains(&format) {
                assert_eq!(observed[0], observed[1], "{path}: no time is in it");
            }
        }
    }
}

#[tokio::test]
async fn a_node_without_checks_has_no_components_in_the_actuator_format() {
    let health = Health::new();
    let service = HealthService::builder(&health).details().build();
    health.start().unwrap();
    let node = get(&service, "/actuator/health").await.json();
    assert_eq!(
        (&node["status"], node.get("components")),
        (&"UP".into(), None)
    );
}

#[tokio::test(start_paused = true)]
async fn a_probe_stays_small_in_every_format_that_lists_no_checks() {
    let health = Health::new();
    let service = HealthService::builder(&health).details().build();
    for n in 0..1000 {
        let name = format!("{n:04}-{}", "x".repeat(59));
        let check = check_fn(name, |_| async { Outcome::unhealthy("m".repeat(500)) });
        health.register(check.critical().live()).unwrap();
    }
    health.start().unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;

    for format in format_names().filter(|name| *name != "kubernetes") {
        for path in ["/ready", "/live", "/startup"] {
            let reply = get(&service, &format!("{path}?format={format}")).await;
            assert!(reply.text.len() < 1024, "{path} {format}: {}", reply.text);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_shows_while_a_threshold_still_holds_the_status() {
    let health = Health::new();
    let service = HealthService::builder(&health).details().build();
    let is_down = Arc::<AtomicBool>::default();
    let db = check_fn_with_state("db", is_down.clone(), |is_down| async move {
        if is_down.load(Ordering::Relaxed) {
            return Outcome::unhealthy("connection refused");
        }
        Outcome::healthy().with_message("db answers")
    });
    health.register(db.critical().thresholds(3, 2)).unwrap();
    health.start().unwrap();
    health.run_now("db").await.unwrap();

    is_down.store(true, Ordering::Relaxed);
    health.run_now("db").await.unwrap();

    for path in [
        "/health",
        "/health?format=components",
        "/health?format=ietf",
        "/health?format=actuator",
        "/health?format=microprofile",
        "/health/checks",
        "/health/checks/db",
        #[cfg(feature = "ui")]
        "/health/ui/state",
    ] {
        let Reply { status, text, .. } = get(&service, path).await;
        let words = "failing 1 of 3: connection refused";
        assert!(status == 200 && text.contains(words), "{path}: {text}");
        assert!(!text.contains("db answers"), "{path}: {text}");
    }
}

#[tokio::test]
async fn long_queries_are_refused() {
    let health = Health::new();
    let service = HealthService::builder(&health).details().build();
    let long = format!("/ready?x={}", "y".repeat(5000));
    let many = format!("/readyz?{}", "exclude=a&".repeat(65));
    for (path, status) in [(&long, 414), (&many, 400)] {
        let reply = get(&service, path).await;
        assert_eq!(reply.status, status);
        assert!(reply.json()["error"].is_string());
    }
}

//! A probe that fails says why. If the reason is not a check, the Kubernetes text format has a line
//! for it.

use std::time::Duration;

use health_core::{Group, Health, ReporterSpec};
use health_http::HealthService;

use super::{Reply, get};

async fn text(service: &HealthService, path: &str) -> (u16, String) {
    let Reply { status, text, .. } = get(service, path).await;
    (status, text)
}

fn failed(text: &str) -> (u16, String) {
    (503, text.to_owned())
}

#[tokio::test(start_paused = true)]
async fn the_reason_has_a_line_even_if_a_check_has_the_same_name() {
    let health = Health::new();
    let service = HealthService::builder(&health).details().build();
    // Checks may have the names of these lines.
    let parts = ["shutdown", "startup"].map(|name| {
        let spec = ReporterSpec::new(name).critical().live();
        let part = health.register_reporter(spec).unwrap();
        part.set_healthy();
        part
    });
    health
        .register_group(Group::listed("all", ["shutdown", "startup"]))
        .unwrap();
    let lines = "[+]shutdown ok\n[+]startup ok\n";
    for (path, name) in [
        ("/readyz", "readyz"),
        ("/health", "healthz"),
        ("/health/groups/all", "all"),
    ] {
        let expected = format!("{lines}[-]startup failed: reason withheld\n{name} check failed\n");
        let path = format!("{path}?format=kubernetes");
        assert_eq!(text(&service, &path).await, failed(&expected), "{path}");
    }
    // Excluding the checks does not exclude the reason.
    for path in ["/readyz?", "/health/groups/all?format=kubernetes&"] {
        let (status, text) = text(
            &service,
            &format!("{path}exclude=startup&exclude=shutdown&exclude=runtime"),
        )
        .await;
        let expected = "[+]shutdown excluded: ok\n[+]startup excluded: ok\n\
            [-]startup failed: reason withheld\n\
            warn: some health checks cannot be excluded: no matches for \"runtime\"\n";
        assert_eq!(status, 503, "{path}");
        assert!(text.starts_with(expected), "{path}: {text}");
    }

    health.start().unwrap();
    let passing = (200, format!("{lines}readyz check passed\n"));
    assert_eq!(text(&service, "/readyz?verbose").await, passing);
    parts[0].set_unhealthy("gone");
    let expected = "[-]shutdown failed: reason withheld\n[+]startup ok\nreadyz check failed\n";
    assert_eq!(text(&service, "/readyz?verbose").await, failed(expected));
    parts[0].set_healthy();

    health_core::integration::shutdown::begin_shutdown_deferring_logs(
        &health,
        Duration::from_secs(25),
    )
    .write();
    let stopping = |name| {
        failed(&format!(
            "{lines}[-]shutdown failed: reason withheld\n{name} check failed\n"
        ))
    };
    let ready = text(&service, "/readyz?verbose").await;
    assert_eq!(ready, stopping("readyz"));
    let live = (200, format!("{lines}livez check passed\n"));
    assert_eq!(text(&service, "/livez?verbose").await, live);
    tokio::time::advance(Duration::from_secs(26)).await;
    let overrun = text(&service, "/livez?verbose").await;
    assert_eq!(overrun, stopping("livez"));
    assert_eq!(text(&service, "/startupz?verbose").await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn liveness_that_fails_while_stopping_has_a_reason() {
    let health = Health::new();
    let service = HealthService::builder(&health)
        .details()
        .live_fails_while_stopping()
        .build();
    health.start().unwrap();
    health.begin_shutdown();
    let expected = "[-]shutdown failed: reason withheld\nlivez check failed\n";
    assert_eq!(text(&service, "/livez?verbose").await, failed(expected));
}

#[tokio::test(start_paused = true)]
async fn status_only_shows_only_the_verdict() {
    let health = Health::new();
    let service = HealthService::builder(&health).status_only().build();
    let expected = failed("readyz check failed\n");
    assert_eq!(text(&service, "/readyz?verbose").await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_probe_names_only_the_checks_that_fail_it_and_only_with_details() {
    let health = Health::new();
    let _parts = [
        (ReporterSpec::new("cluster"), "the store is unavailable"),
        (ReporterSpec::new("key").live(), "the file is missing"),
        (ReporterSpec::new("postgres").critical(), "refused"),
    ]
    .map(|(spec, message)| {
        let part = health.register_reporter(spec).unwrap();
        part.set_unhealthy(message);
        part
    });
    health.start().unwrap();

    let details = HealthService::builder(&health).details().build();
    for (path, expected) in [
        ("/readyz", "postgres: refused"),
        ("/livez", "key: the file is missing"),
        (
            "/health",
            "3 of 3 checks not healthy: postgres, cluster, key",
        ),
    ] {
        assert_eq!(get(&details, path).await.json()["message"], expected);
    }

    let expected = r#"{"ready":false,"status":"unhealthy","message":"unhealthy"}"#;
    let status_only = HealthService::from(&health);
    assert_eq!(text(&status_only, "/readyz").await, failed(expected));
}

//! Health in axum applications: where it is mounted, what it leaves alone, and how it ends.
#![allow(
    clippy::disallowed_methods,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "tests: a helper that panics fails the test that called it"
)]

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ::axum::body::Body;
use ::axum::extract::State;
use ::axum::http::{Request, StatusCode};
use ::axum::middleware::map_request;
use ::axum::routing::{any, get, post};
use ::axum::{Extension, Router};
use health_core::integration::util::panic_text;
use health_core::{CheckExt, Health};
use health_http::axum::RouterExt;
use health_http::{Format, HealthService, Token};
use health_testkit::log::Log;
use http_body_util::BodyExt;
use tower::ServiceExt;
use tower::layer::util::Identity;
use tower::limit::GlobalConcurrencyLimitLayer;

mod drain;

/// A running node with one check.
async fn node() -> Health {
    let health = Health::new();
    health
        .register(health_core::check_fn("db", |_| async { true }).critical())
        .unwrap();
    health.start().unwrap();
    health.run_now("db").await.unwrap();
    health
}

async fn send(app: &Router, request: Request<Body>) -> (u16, String) {
    let response = app.clone().oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

/// Sends a request without a `Host`, as tests with `oneshot` do.
async fn fetch(app: &Router, path: &str) -> (u16, String) {
    send(app, Request::get(path).body(Body::empty()).unwrap()).await
}

/// What the response begins with.
const STATUS: &str = r#"{"status":"healthy"}"#;
const REPORT: &str = r#"{"status":"healthy","#;
const READY: &str = r#"{"ready":true"#;
const LIVE: &str = r#"{"live":true"#;
const CHECK: &str = r#"{"name":"db""#;
const PAGE: &str = "<!doctype html>";
const METRICS: &str = "# HELP health_";
/// The fallback of the application.
const ABSENT: &str = "nothing here";

/// Paths, and what their answers begin with.
type Paths = &'static [(&'static str, &'static str)];

const STATUS_ONLY: Paths = &[
    ("/health", STATUS),
    ("/health/ready", READY),
    ("/health/live", LIVE),
    ("/ready", READY),
    ("/readyz", READY),
    ("/live", LIVE),
    ("/livez", LIVE),
    ("/healthz", LIVE),
    ("/startup", r#"{"started":true"#),
    ("/startupz", r#"{"started":true"#),
    ("/", ABSENT),
    ("/metrics", ABSENT),
    ("/health/checks", ABSENT),
    ("/health/checks/db", ABSENT),
    ("/health/ui", ABSENT),
    ("/health/", STATUS),
    ("/live/", ABSENT),
    ("/health/missing", ABSENT),
    ("/actuator/health", r#"{"status":"UP"}"#),
];
const DETAILS: Paths = &[
    ("/health", REPORT),
    ("/readyz", READY),
    ("/health/checks/db", CHECK),
    ("/health/summary", "{"),
    ("/health/history/db", "{"),
    ("/health/ui", PAGE),
    ("/health/ui/state", "{"),
    ("/metrics", METRICS),
    ("/actuator/health", r#"{"status":"UP""#),
    ("/actuator/health/db", r#"{"status":"UP""#),
    ("/", ABSENT),
    ("/health/missing", ABSENT),
];

#[tokio::test]
async fn one_call_serves_the_paths_that_it_promises_at_any_prefix() {
    let health = node().await;
    let options = || HealthService::builder(&health);
    let app = Router::new;

    let mountings: [(Router, &str, Paths); 6] = [
        (app().with_health(&health), "", STATUS_ONLY),
        (
            app().with_health(options().prefix("a/b/")),
            "/a/b",
            STATUS_ONLY,
        ),
        (app().with_health(options().details()), "", DETAILS),
        (
            app().with_health(options().details().prefix("/a")),
            "/a",
            DETAILS,
        ),
        (app().merge(app().with_health(&health)), "", STATUS_ONLY),
        (
            app().nest("/a", app().with_health(&health)),
            "/a",
            STATUS_ONLY,
        ),
    ];

    for (app, prefix, paths) in mountings {
        let app = app.fallback(async || (StatusCode::NOT_FOUND, ABSENT));
        for (path, expected) in paths {
            let (status, body) = fetch(&app, &format!("{prefix}{path}")).await;
            assert!(
                body.starts_with(expected),
                "{prefix}{path}: {status} {body}"
            );
            assert_eq!(status, if *expected == ABSENT { 404 } else { 200 });
        }
        assert_eq!(fetch(&app, "/readyz").await.0 == 200, prefix.is_empty());
    }
}

#[tokio::test]
async fn a_token_opens_the_details_and_leaves_the_status_public() {
    let health = node().await;
    let options = HealthService::builder(&health)
        .details_with_token(Token::new("secret-of-the-test").unwrap());
    let app = Router::new().with_health(options);

    assert_eq!(fetch(&app, "/health").await, (200, STATUS.into()));
    assert_eq!(fetch(&app, "/metrics").await.0, 401);

    let request = Request::get("/metrics").header("authorization", "Bearer secret-of-the-test");
    assert_eq!(
        send(&app, request.body(Body::empty()).unwrap()).await.0,
        200
    );
}

#[tokio::test(start_paused = true)]
async fn the_probes_are_outside_of_the_layers_of_the_application() {
    let health = node().await;
    let app = || Router::new().route("/", get(std::future::pending::<()>));

    let limited = app().layer(GlobalConcurrencyLimitLayer::new(1));
    let limited = limited.with_health(&health);
    let busy = limited.clone();
    tokio::spawn(async move { fetch(&busy, "/").await });
    tokio::task::yield_now().await;

    let deny = async |_: Request<Body>| Err::<Request<Body>, _>(StatusCode::UNAUTHORIZED);
    let private = app().layer(map_request(deny)).with_health(&health);
    assert_eq!(fetch(&private, "/").await.0, 401);

    for app in [limited, private] {
        let live = tokio::time::timeout(Duration::from_secs(1), fetch(&app, "/livez"));
        assert_eq!(live.await.unwrap().0, 200);
    }
}

#[tokio::test]
async fn the_page_finds_its_data_under_any_prefix() {
    let health = node().await;
    for prefix in ["", "/any/prefix"] {
        let app =
            Router::new().with_health(HealthService::builder(&health).details().prefix(prefix));
        let folder = format!("{prefix}/health");
        let (_, page) = fetch(&app, &format!("{folder}/ui")).await;

        for (link, path) in [
            (r#"STATE = "ui/state""#, "ui/state"),
            (r#"EVENTS = "events""#, "events"),
            (r#"href="checks""#, "checks"),
        ] {
            assert!(page.contains(link), "{link}");
            let request = Request::get(format!("{folder}/{path}"));
            let request = request.body(Body::empty()).unwrap();
            // The stream of events has no end.
            let response = app.clone().oneshot(request).await.unwrap();
            assert_eq!(response.status(), 200, "{folder}/{path}");
        }
        assert!(!page.contains(r#"href="/"#) && !page.contains(r#"fetch("/"#));
    }
}

#[tokio::test]
async fn an_application_keeps_its_own_paths_state_and_fallback() {
    let health = node().await;
    let own = || {
        Router::new()
            .route("/", get(async |State(name): State<&'static str>| name))
            .route("/metrics", get(async || "own metrics"))
            .route("/health", post(async || "own post"))
            .fallback(async || "own fallback")
    };
    let details = || HealthService::builder(&health).details();

    for (app, warnings) in [
        (own().with_health(&health), 0),
        (own().with_health(details().without_metrics()), 0),
        (own().with_health(details().prefix("/x")), 0),
        (own().with_health(details()), 1),
    ] {
        let log = Log::up_to(tracing::Level::WARN);
        let _capture = log.capture();
        let app = app.with_state("own state");

        for (path, expected) in [
            ("/", "own state"),
            ("/metrics", "own metrics"),
            ("/nowhere", "own fallback"),
            ("/health/nowhere", "own fallback"),
            ("/x/nowhere", "own fallback"),
        ] {
            assert_eq!(fetch(&app, path).await.1, expected, "{path}");
        }

        let request = Request::post("/health").body(Body::empty()).unwrap();
        assert_eq!(send(&app, request).await.1, "own post");
        assert_eq!(log.lines_with("hides a health endpoint").len(), warnings);
    }
}

#[tokio::test]
async fn an_application_keeps_its_own_health_route() {
    let app = Router::new()
        .route("/health", get(async || "own health"))
        .route("/{*any}", get(async || "own wildcard"))
        .with_health(&node().await);
    assert_eq!(fetch(&app, "/health").await.1, "own health");
    assert!(fetch(&app, "/readyz").await.1.starts_with(READY));
}

#[tokio::test]
async fn an_existing_poller_gets_the_format_that_it_expects() {
    let health = node().await;
    let service = HealthService::builder(&health)
        .default_format(Format::Actuator)
        .build();
    let app = Router::new().with_health(service);

    for (path, accept, expected) in [
        ("/health", "*/*", r#"{"status":"UP"}"#),
        ("/health", "application/json", r#"{"status":"UP"}"#),
        ("/ready", "*/*", r#"{"status":"UP"}"#),
        ("/health", "application/health+json", r#"{"status":"pass"}"#),
        ("/health?format=native", "*/*", STATUS),
        ("/health?format=ietf", "*/*", r#"{"status":"pass"}"#),
    ] {
        let request = Request::get(path).header("accept", accept);
        let (status, body) = send(&app, request.body(Body::empty()).unwrap()).await;
        assert_eq!((status, body.as_str()), (200, expected), "{path} {accept}");
    }
}

#[tokio::test]
async fn a_request_clones_the_layers_of_the_application_as_often_as_behind_one_layer() {
    static CLONES: AtomicU32 = AtomicU32::new(0);
    struct Counted;
    impl Clone for Counted {
        fn clone(&self) -> Self {
            CLONES.fetch_add(1, Ordering::Relaxed);
            Self
        }
    }

    let clones = async |app: Router| {
        let app = app.with_state(());
        CLONES.store(0, Ordering::Relaxed);
        assert_eq!(fetch(&app, "/").await.0, 200);
        CLONES.load(Ordering::Relaxed)
    };

    let app = Router::new()
        .route("/", get(async || "hello"))
        .layer(Extension(Counted));
    let behind_one_layer = clones(app.clone().layer(Identity::new())).await;
    assert_eq!(
        clones(app.with_health(&node().await)).await,
        behind_one_layer
    );
}

#[test]
fn a_route_for_all_methods_panics_unless_the_endpoints_have_a_prefix() {
    const FALLBACKS: &str = "Cannot merge two `MethodRouter`s that both have a fallback";
    const CONFLICT: &str = "conflict with previously registered route";

    let health = Health::new();
    let app = Router::<()>::new;
    let own = app().route("/health", get("own"));

    for (app, expected) in [
        (own.method_not_allowed_fallback("no"), FALLBACKS),
        (app().route("/health", any("own")), FALLBACKS),
        (app().with_health(&health), FALLBACKS),
        (app().route_service("/health", get("own")), CONFLICT),
        (app().nest_service("/health", get("own")), CONFLICT),
    ] {
        let mount = AssertUnwindSafe(|| app.clone().with_health(&health));
        let message = panic_text(&*catch_unwind(mount).unwrap_err());
        assert!(message.contains(expected), "{message}");
        let _ = app.with_health(HealthService::builder(&health).prefix("/ops"));
    }
}

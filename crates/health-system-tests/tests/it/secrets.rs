//! Plants a secret in each kind of error and text, and searches every endpoint while a step holds
//! the shutdown open.

use std::future::pending;
use std::io;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::response::Redirect;
use axum::routing::get;
use health_checks::http::HttpCheck;
use health_cluster::{Cluster, Job, MemoryStore, Recovery};
use health_core::extension::{CriticalFailure, Guard, Veto};
use health_core::{
    BoxError, CheckExt, Group, Health, Outcome, ReporterSpec, async_trait, check_fn,
};
use health_http::{HealthService, axum::RouterExt};
use health_lag::{Expected, LagMonitor, LagSource, Readings, SourceError};
use health_postgres::{ConnectionSource, PostgresCheck};
use health_shutdown::{CriticalPolicy, Phase, Shutdown, ShutdownReport, Step};
use health_testkit::harness::until_async;
use health_testkit::log::Log;
use health_testkit::server::free_port;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tower::ServiceExt;

/// No redaction can recognize it in a sentence.
const SECRET: &str = "c0rrecth0rse";
const FORMATS: [&str; 6] = [
    "native",
    "components",
    "ietf",
    "actuator",
    "microprofile",
    "kubernetes",
];

/// The error of `part`.
fn cause(part: &str) -> String {
    format!("{part} was refused {SECRET}")
}

fn fail(part: &str) -> Result<(), BoxError> {
    Err(cause(part).into())
}

fn panic(part: &str) -> Result<(), BoxError> {
    panic!("{}", cause(part))
}

/// The whole body of a response.
async fn fetch(health: &Health, uri: &str) -> String {
    let app = Router::new().with_health(HealthService::builder(health).details());
    let request = Request::get(uri).body(Body::empty()).unwrap();
    let body = app.oneshot(request).await.unwrap().into_body();
    String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap()
}

/// The responses of all endpoints that have details, in all formats.
async fn everything_served(health: &Health) -> String {
    let fixed = "health readyz livez startupz metrics actuator/health health/checks health/summary health/cluster \
        health/ui/state health/extensions/shutdown health/extensions/lag health/extensions/recovery health/groups/all";
    let mut paths: Vec<_> = fixed.split(' ').map(str::to_owned).collect();
    for check in &health.report().checks {
        paths.extend(["checks", "history"].map(|kind| format!("health/{kind}/{}", check.name())));
    }
    let mut served = Vec::new();
    for path in paths {
        for format in FORMATS {
            served.push(fetch(health, &format!("/{path}?verbose&format={format}")).await);
        }
    }
    served.join("\n")
}

/// Asserts that the endpoints say what has failed, and that none has the secret.
async fn assert_not_served(health: &Health, expected: &[&str]) {
    let served = everything_served(health).await;
    let leak = served.lines().find(|line| line.contains(SECRET));
    assert_eq!(leak, None);
    for words in expected {
        assert!(served.contains(words), "no {words:?} in {served}");
    }
}

/// Runs the shutdown, and searches its events, and the endpoints during its last step.
async fn search_during(health: &Health, shutdown: &Shutdown, expected: &[&str]) -> ShutdownReport {
    let (reached, is_reached) = oneshot::channel();
    let (release, is_released) = oneshot::channel();
    let hold = Step::new("hold", |_| async {
        reached.send(()).unwrap();
        is_released.await.unwrap();
    });
    shutdown.add_step(Phase::Final, hold).unwrap();
    let search = async {
        is_reached.await.unwrap();
        assert_not_served(health, expected).await;
        release.send(()).unwrap();
    };
    let (events, report, ()) =
        tokio::join!(fetch(health, "/health/events"), shutdown.run(), search);
    assert!(
        events.contains("event: ") && !events.contains(SECRET),
        "{events}"
    );
    report
}

async fn assert_logged(log: &Log, part: &str) {
    let cause = cause(part);
    let is_prominent = |line: &String| line.contains(" WARN ") || line.contains(" ERROR ");
    until_async(&cause, || log.lines_with(&cause).iter().any(is_prominent)).await;
}

fn spawn(
    shutdown: &Shutdown,
    kind: &str,
    name: &'static str,
    end: fn(&str) -> Result<(), BoxError>,
) {
    let work = async move { end(name) };
    match kind {
        "worker" => shutdown.spawn_worker(name, Duration::from_mins(1), |_| work),
        "startup task" => shutdown.spawn_startup(name, work),
        _ => shutdown.spawn_server(name, |stop| async {
            let _stop = stop;
            work.await.map_err(io::Error::other)
        }),
    }
    .unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_cause_of_a_shutdown_is_in_the_report_and_the_log_but_is_not_served() {
    for kind in ["worker", "startup task", "server"] {
        for (end, verb) in [(fail as fn(&str) -> _, "failed"), (panic, "panicked")] {
            let log = Log::default();
            let _capture = log.capture_dispatcher();
            let health = Health::new();
            let termination_log = tempfile::NamedTempFile::new().unwrap();
            let builder = Shutdown::builder(&health).print_report(false);
            let shutdown = builder
                .termination_log(termination_log.path())
                .install()
                .unwrap();
            spawn(&shutdown, kind, "first", end);
            // These fail when the shutdown has begun. A second startup task would wait for the
            // first one.
            if kind != "startup task" {
                spawn(&shutdown, kind, "second", end);
            }
            let step = Step::new("flush", move |_| async move { end("flush") });
            shutdown.add_step(Phase::Flush, step).unwrap();

            let what = format!("{kind} `first` {verb}");
            let report = search_during(&health, &shutdown, &[&what]).await;
            assert_eq!(
                report.reason.to_string(),
                format!("{what}: {}", cause("first"))
            );
            let json = serde_json::to_string(&report).unwrap();
            for part in ["first", "second", "flush"] {
                if part == "second" && kind == "startup task" {
                    continue;
                }
                assert!(json.contains(&cause(part)), "{json}");
                assert!(report.to_string().contains(&cause(part)), "{report}");
                assert_logged(&log, part).await;
            }
            let written = || std::fs::read_to_string(termination_log.path()).unwrap();
            until_async("the termination log", || {
                written().contains(&cause("first"))
            })
            .await;
        }
    }
}

/// The panic hook is global, so this test needs a separate process.
#[test]
fn the_panic_of_a_task_is_not_served() {
    health_testkit::harness::alone("secrets::the_panic_of_a_task_is_not_served", || {
        health_testkit::harness::block_on(async {
            let health = Health::new();
            let builder = Shutdown::builder(&health).drain_delay(Duration::ZERO);
            let shutdown = builder.on_panic().install().unwrap();
            health.spawn(async { drop(panic("a task")) });
            health.start().unwrap();
            let report = search_during(&health, &shutdown, &[r#""kind":"panic""#]).await;
            assert!(
                report.reason.to_string().contains(&cause("a task")),
                "{report}"
            );
        });
    });
}

struct Refuses;

#[async_trait]
impl Guard for Refuses {
    async fn permit(&self, _: &CriticalFailure) -> Result<(), Veto> {
        Err(Veto::new("not now"))
    }
}

#[tokio::test(start_paused = true)]
async fn the_cause_of_a_vetoed_failure_is_logged_but_not_served() {
    let log = Log::default();
    let _capture = log.capture_dispatcher();
    let health = Health::new();
    let policy = CriticalPolicy::after(Duration::from_secs(30)).guard(Refuses);
    let shutdown = Shutdown::builder(&health)
        .on_critical_failure(policy)
        .install()
        .unwrap();
    health.start().unwrap();
    spawn(&shutdown, "worker", "ingest", fail);
    sleep(Duration::from_secs(1)).await;
    assert!(!shutdown.is_announced());
    assert_not_served(&health, &["worker `ingest` failed"]).await;
    assert_logged(&log, "ingest").await;
}

struct Panics;

#[async_trait]
impl LagSource for Panics {
    fn expected(&self) -> Expected {
        Expected::Named("standby".into())
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        panic!("{}", cause("the poll"))
    }
}

#[tokio::test(start_paused = true)]
async fn the_errors_of_actions_jobs_queries_and_polls_are_logged_but_not_served() {
    let log = Log::default();
    let _capture = log.capture_dispatcher();
    let health = Health::new();
    let builder = Cluster::builder(&health).audit_key([7; 32]);
    let cluster = builder.join(MemoryStore::new()).await.unwrap();
    for (name, end) in [("disk", fail as fn(&str) -> _), ("memory", panic)] {
        health
            .register(check_fn(name, |_| async { false }))
            .unwrap();
        let action = Recovery::on_exhaustion(name, move |_| async move { end(name) });
        cluster.register_recovery(action).unwrap();
    }
    let job = Job::every("import", Duration::from_hours(1), |_| async {
        fail("the job")
    });
    cluster
        .spawn_job(job.timeout(Duration::from_mins(1)))
        .unwrap();
    let client = ConnectionSource::from_fn((), |(), _| async {
        panic("the query").map(|()| Vec::new())
    });
    health.register(PostgresCheck::new(client)).unwrap();
    let monitor = LagMonitor::new(&health).unwrap();
    monitor.poll("db1", Panics).start().unwrap();
    health.start().unwrap();
    sleep(Duration::from_mins(2)).await;

    let expected = [
        r#""failed""#,
        r#""panicked""#,
        "returned an error",
        "the query panicked",
        "the poll panicked",
    ];
    assert_not_served(&health, &expected).await;
    for part in ["disk", "memory", "the job", "the query", "the poll"] {
        assert_logged(&log, part).await;
    }
}

#[tokio::test]
async fn the_path_of_a_url_and_credentials_in_texts_are_neither_served_nor_logged() {
    let log = Log::default();
    let _capture = log.capture_dispatcher();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let elsewhere = format!("http://localhost:{port}/v3/{SECRET}");
    let api = Router::new().route("/v3/{key}", get(async || "ok")).route(
        "/v2/{key}",
        get(async move || Redirect::temporary(&elsewhere)),
    );
    let health = Health::new();
    health.spawn(async { axum::serve(listener, api).await.unwrap() });
    for (name, port, version) in [
        ("direct", port, 3),
        ("moved", port, 2),
        ("gone", port, 1),
        ("down", free_port(), 3),
    ] {
        let check = HttpCheck::new(&format!("http://127.0.0.1:{port}/v{version}/{SECRET}"));
        let check = check.max_redirects(1).named(name).tag("all");
        health.register(check).unwrap();
    }
    let text = format!("password={SECRET} https://api/?key={SECRET} x-api-key: {SECRET}");
    let outcome = Outcome::unhealthy(text.clone()).detail("note", text.clone());
    let reporter = ReporterSpec::new("reporter").description(&text);
    let reporter = health.register_reporter(reporter.tag("all")).unwrap();
    health.register_group(Group::tagged("all", "all")).unwrap();
    reporter.report(outcome);
    let idle = |name| check_fn(name, |_| pending::<bool>());
    health
        .register(idle("described").description(&text))
        .unwrap();
    health.register(idle("replaced")).unwrap();
    health.replace(idle("replaced").description(&text)).unwrap();
    health.start().unwrap();
    for name in ["direct", "moved", "gone", "down"] {
        health.run_now(name).await.unwrap();
    }

    let shutdown = Shutdown::builder(&health)
        .drain_delay(Duration::ZERO)
        .install()
        .unwrap();
    shutdown.request(&text);
    let moved = format!("GET http://127.0.0.1:{port} returned 200 at http://localhost:{port}");
    let expected = [&moved, "returned 404", "password=***"];
    assert_eq!(
        search_during(&health, &shutdown, &expected)
            .await
            .exit_code(),
        0
    );
    assert!(!log.text().contains(SECRET), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn a_job_or_a_document_with_a_name_like_a_secret_is_served() {
    let health = Health::new();
    let cluster = Cluster::join(&health, MemoryStore::new()).await.unwrap();
    let job = Job::every("refresh-tokens", Duration::from_hours(1), |_| async {});
    cluster
        .spawn_job(job.timeout(Duration::from_mins(1)))
        .unwrap();
    let _limits = cluster
        .register_config("token-limits", |_: &u32| Ok(()))
        .await
        .unwrap();
    health.start().unwrap();
    sleep(Duration::from_mins(1)).await;

    let state: Value = serde_json::from_str(&fetch(&health, "/health/cluster").await).unwrap();
    let member = &state["members"][0];
    assert_eq!(member["jobs"][0]["name"], "refresh-tokens", "{state}");
    assert!(
        member["jobs"][0]["rounds"]["succeeded_ms"].is_u64(),
        "{state}"
    );
    assert_eq!(member["config"][0]["name"], "token-limits", "{state}");
    assert_eq!(member["config"][0]["version"], 0, "{state}");
}

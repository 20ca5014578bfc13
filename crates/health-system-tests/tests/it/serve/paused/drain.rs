//! What a stop waits for, how long, and what it reports meanwhile.

use std::future::pending;

use axum::Router;
use axum::routing::get;
use health_core::Health;
use health_core::integration::extensions::{extension_metrics, extension_state};
use health_http::axum::{Stop, serve};
use health_shutdown::{Phase, Shutdown, Step};
use health_testkit::harness::until;
use health_testkit::log::Log;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{Duration, Instant, sleep};

use super::{Clients, Pipes, hello_and_tunnel, start};

const REQUEST: &str = "GET / HTTP/1.1\r\nhost: a\r\n\r\n";

#[tokio::test(start_paused = true)]
async fn only_a_silent_connection_delays_a_stop_and_by_at_most_200_ms() {
    for (text, delay) in [(None, 0), (Some(REQUEST), 0), (Some(""), 2)] {
        let (shutdown, clients) = start(hello_and_tunnel(), &Health::new());
        let mut client = None;
        if let Some(text) = text {
            client = Some(clients.send(text).await);
        }
        sleep(Duration::from_secs(1)).await;

        shutdown.request("test");
        let report = shutdown.run().await;
        assert_eq!(report.elapsed.as_millis() / 100, 50 + delay, "{report}");
        drop(client);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_follows_its_connection_after_the_stop_is_served() {
    let (shutdown, clients) = start(hello_and_tunnel(), &Health::new());
    let mut client = clients.connect();

    shutdown.request("test");
    let request = async {
        sleep(Duration::from_millis(5_150)).await;
        assert!(clients.0.is_closed());
        client.write_all(REQUEST.as_bytes()).await.unwrap();
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        response
    };
    let (report, response) = tokio::join!(shutdown.run(), request);
    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(response.ends_with("hello"), "{response}");
}

/// Starts a service with a deadline of 115 s and a flush.
fn start_patient(app: Router, health: &Health, for_drain: Option<u64>) -> (Shutdown, Clients) {
    let mut builder = Shutdown::builder(health)
        .drain_delay(Duration::from_secs(5))
        .deadline(Duration::from_secs(115));
    if let Some(seconds) = for_drain {
        builder = builder.phase_deadline(Phase::DrainInFlight, Duration::from_secs(seconds));
    }
    let shutdown = builder.install().unwrap();
    let flush = Step::new("flush", |_| async {});
    shutdown.add_step(Phase::Flush, flush).unwrap();

    let (clients, pipes) = unbounded_channel();
    let server = serve(Pipes(pipes), app, health);
    shutdown.spawn_server("server", server).unwrap();
    (shutdown, Clients(clients))
}

#[tokio::test(start_paused = true)]
async fn the_last_call_comes_2_s_before_the_cut_which_a_deadline_for_the_drain_postpones() {
    let last_call = async |stop: Stop| stop.out_of_time().await;
    let app = Router::new()
        .route("/last-call", get(last_call))
        .route("/", get(pending::<()>));

    for (for_drain, expected) in [(None, [89, 92]), (Some(110), [107, 110])] {
        let (shutdown, clients) = start_patient(app.clone(), &Health::new(), for_drain);
        let began = Instant::now();
        let time = async |path| {
            clients.get(path).await;
            began.elapsed().as_secs()
        };

        shutdown.request("test");
        let (report, call, cut) = tokio::join!(shutdown.run(), time("/last-call"), time("/"));
        assert_eq!([call, cut], expected, "{report}");
        assert_eq!(report.exit_code(), 124, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_log_the_page_and_a_metric_say_what_the_shutdown_waits_for() {
    let log = Log::default();
    let _capture = log.capture_dispatcher();
    let health = Health::new();
    let app = Router::new().route("/", get(|| sleep(Duration::from_secs(21))));
    let (shutdown, clients) = start_patient(app, &health, None);
    let _clients = [clients.send(REQUEST).await, clients.send(REQUEST).await];
    shutdown.spawn_task("mail", sleep(Duration::from_secs(30)));
    let slow = Step::new("upload", |_| sleep(Duration::from_secs(7)));
    shutdown.add_step(Phase::Final, slow).unwrap();

    shutdown.request("test");
    let observe = async {
        for (requests, awaited) in [
            (
                2.0,
                "the server `server` to finish its requests (2 in flight)",
            ),
            (0.0, "the task `mail`"),
            (0.0, "the step `upload`"),
        ] {
            sleep(Duration::from_secs(12)).await;
            let metrics = extension_metrics(&health);
            let name = "health_shutdown_requests_left";
            let metric = metrics.iter().find(|metric| metric.name == name).unwrap();
            let stopping = extension_state(&health).stopping.unwrap();
            let found = (metric.samples[0].value, stopping.waiting_for.as_str());
            assert_eq!(found, (requests, awaited));
        }
    };
    let (report, ()) = tokio::join!(shutdown.run(), observe);
    assert_eq!(report.exit_code(), 0, "{report}");

    // A thread writes these lines.
    until("the last line", || log.text().contains("the step `upload`"));
    assert_eq!(log.lines_with("(2 in flight) time_left=").len(), 3);
    assert_eq!(log.lines_with("waiting for the task `mail`").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_worker_logs_only_if_it_closes_a_queue_that_still_has_a_sender() {
    for is_kept in [false, true] {
        let log = Log::up_to(tracing::Level::INFO);
        let _capture = log.capture();
        let (shutdown, _clients) = start(Router::new(), &Health::new());
        let (jobs, mut queue) = tokio::sync::mpsc::channel::<()>(1);
        let spawned = shutdown.spawn_worker("jobs", Duration::from_mins(1), |worker| async move {
            worker.stopped().await;
            while worker.recv(&mut queue).await.is_some() {}
        });
        spawned.unwrap();
        jobs.send(()).await.unwrap();
        let _kept = is_kept.then_some(jobs);

        shutdown.request("test");
        assert_eq!(shutdown.run().await.exit_code(), 0);
        let lines = log.lines_with("closed a queue that still has senders");
        assert_eq!(lines.len(), usize::from(is_kept));
    }
}

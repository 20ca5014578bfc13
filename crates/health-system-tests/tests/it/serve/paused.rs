//! Servers in paused time, whose connections are in memory.
#![allow(clippy::disallowed_methods, reason = "each client has a task")]

use std::future::pending;
use std::io;

use axum::body::{Body, Bytes};
use axum::extract::WebSocketUpgrade;
use axum::http::{Request, request::Parts};
use axum::routing::{any, get, post};
use axum::{Router, serve::Listener};
use health_core::Health;
use health_core::integration::extensions::extension_metrics;
use health_http::HealthService;
use health_http::axum::{RouterExt as _, Stop, serve};
use health_shutdown::{Shutdown, StepResult};
use health_testkit::log::Log;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Duration, sleep};

use crate::streams::UPGRADE;

const STALLED: &str = "POST /upload HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\nx";

struct Pipes(UnboundedReceiver<DuplexStream>);

impl Listener for Pipes {
    type Io = DuplexStream;
    type Addr = ();

    async fn accept(&mut self) -> (DuplexStream, ()) {
        match self.0.recv().await {
            Some(stream) => (stream, ()),
            None => pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<()> {
        Ok(())
    }
}

struct Clients(UnboundedSender<DuplexStream>);

impl Clients {
    fn connect(&self) -> DuplexStream {
        let (client, server) = duplex(1 << 16);
        self.0.send(server).unwrap();
        client
    }

    async fn send(&self, text: &str) -> DuplexStream {
        let mut client = self.connect();
        client.write_all(text.as_bytes()).await.unwrap();
        client
    }

    async fn open_socket(&self) -> DuplexStream {
        let request = format!("GET / HTTP/1.1\r\nhost: a\r\n{UPGRADE}\r\n");
        let mut client = self.send(&request).await;
        client.read_u8().await.unwrap();
        client
    }

    async fn get(&self, path: &str) -> String {
        let request = format!("GET {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
        let mut response = String::new();
        let mut stream = self.send(&request).await;
        stream.read_to_string(&mut response).await.unwrap();
        response
    }
}

fn start(app: Router, health: &Health) -> (Shutdown, Clients) {
    let shutdown = Shutdown::builder(health).drain_delay(Duration::from_secs(5));
    let shutdown = shutdown.install().unwrap();
    let (clients, pipes) = unbounded_channel();
    let server = serve(Pipes(pipes), app, health);
    shutdown.spawn_server("server", server).unwrap();
    health.start().unwrap();
    (shutdown, Clients(clients))
}

#[tokio::test(start_paused = true)]
async fn only_the_wait_for_silent_clients_is_excused() {
    let working = "GET /work HTTP/1.1\r\nhost: a\r\n\r\n";
    // The requests, the result of the server's step, and whether `HealthShutdownSlow` fires.
    let table = [
        (&[STALLED][..], StepResult::Done, false),
        (&[STALLED, working], StepResult::Aborted, true),
    ];

    for (requests, result, is_slow) in table {
        let health = Health::new();
        let app = Router::new()
            .route("/upload", post(async |_: Bytes| ()))
            .route("/work", get(pending::<()>));
        let (shutdown, clients) = start(app, &health);
        let mut streams = Vec::new();
        for request in requests {
            streams.push(clients.send(request).await);
        }

        shutdown.request("test");
        let scrape = async {
            sleep(Duration::from_secs(24)).await;
            let metrics = extension_metrics(&health);
            let value = |name| {
                let metric = metrics.iter().find(|metric| metric.name == name);
                metric.unwrap().samples[0].value
            };
            value("health_shutdown_elapsed_seconds") - value("health_shutdown_client_wait_seconds")
        };
        let (report, not_excused) = tokio::join!(shutdown.run(), scrape);

        assert_eq!(report.steps[0].result, Some(result), "{report}");
        assert_eq!(not_excused >= 10.0, is_slow, "{not_excused}");
        let note = "cut off 1 connection that was waiting for the client";
        assert!(report.to_string().contains(note), "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn under_axums_own_server_the_report_blames_the_connection_that_holds_a_sender() {
    let builder = Shutdown::builder(&Health::new()).drain_delay(Duration::from_secs(5));
    let shutdown = builder.install().unwrap();
    let (jobs, mut queue) = unbounded_channel();
    let worker = |_| async move { while queue.recv().await.is_some() {} };
    let timeout = Duration::from_mins(1);
    shutdown.spawn_worker("writer", timeout, worker).unwrap();
    let submit = post(async move |job: Bytes| jobs.send(job).unwrap());
    let (clients, pipes) = unbounded_channel();
    let server = axum::serve(Pipes(pipes), Router::new().route("/upload", submit));
    let _stalled = Clients(clients).send(STALLED).await;

    shutdown.request("test");
    let report = shutdown.serve(|stop| server.with_graceful_shutdown(stop));
    let report = report.await.to_string();
    assert!(report.contains("may still hold a sender"), "{report}");
}

#[tokio::test(start_paused = true)]
async fn many_slow_downloads_on_one_http2_connection_still_move() {
    // How long each stream takes for a kilobyte, and the exit code.
    for (pause, code) in [(Duration::from_secs(1), 124), (Duration::from_hours(1), 0)] {
        let app = Router::new().route("/", get(async || vec![0_u8; 1 << 17]));
        let (shutdown, clients) = start(app, &Health::new());
        let handshake = h2::client::Builder::new()
            .initial_window_size(1_000)
            .handshake::<_, Bytes>(clients.connect());
        let (mut client, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        for _ in 0..40 {
            client = client.ready().await.unwrap();
            let request = Request::get("http://a/").body(()).unwrap();
            let (response, _) = client.send_request(request, true).unwrap();
            let mut body = response.await.unwrap().into_body();
            tokio::spawn(async move {
                while let Some(Ok(data)) = body.data().await {
                    sleep(pause).await;
                    let _ = body.flow_control().release_capacity(data.len());
                }
            });
        }

        shutdown.request("test");
        let report = shutdown.run().await;
        assert_eq!(report.exit_code(), code, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_websocket_with_stop_still_moves_while_it_receives() {
    const MESSAGE: &[u8] = b"\x82\x81\0\0\0\0x";

    // The pause between the client's messages, and the exit code.
    for (pause, code) in [(Duration::from_secs(1), 124), (Duration::from_hours(1), 0)] {
        let socket = any(async |stop: Stop, upgrade: WebSocketUpgrade| {
            upgrade.on_upgrade(async |mut socket| {
                while let Some(Ok(_)) = socket.recv().await {}
                drop(stop);
            })
        });
        let (shutdown, clients) = start(Router::new().route("/", socket), &Health::new());
        let mut client = clients.open_socket().await;
        tokio::spawn(async move {
            while client.write_all(MESSAGE).await.is_ok() {
                sleep(pause).await;
            }
        });

        shutdown.request("test");
        let report = shutdown.run().await;
        assert_eq!(report.exit_code(), code, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_websocket_that_ignores_the_shutdown_does_not_prolong_it() {
    let health = Health::new();
    // Some libraries keep the request's head for as long as the socket.
    let socket = any(async |head: Parts, upgrade: WebSocketUpgrade| {
        upgrade.on_upgrade(async |mut socket| {
            while let Some(Ok(_)) = socket.recv().await {}
            drop(head);
        })
    });
    let (shutdown, clients) = start(Router::new().route("/", socket), &health);
    let _client = clients.open_socket().await;

    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(report.elapsed.as_secs(), 5, "{report}");
}

#[tokio::test(start_paused = true)]
async fn a_tunnel_is_closed_like_a_websocket() {
    let log = Log::up_to(tracing::Level::INFO);
    let _capture = log.capture();
    let app = Router::new().fallback(async |request: Request<Body>| {
        tokio::spawn(async {
            let tunnel = hyper::upgrade::on(request).await.unwrap();
            TokioIo::new(tunnel).read_u8().await
        });
    });
    let (shutdown, clients) = start(app, &Health::new());
    let mut client = clients
        .send("CONNECT a:1 HTTP/1.1\r\nhost: a\r\n\r\n")
        .await;
    client.read_u8().await.unwrap();

    shutdown.request("test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    let text = log.text();
    assert!(
        text.contains("closing 1 connection that was upgraded"),
        "{text}"
    );
}

#[tokio::test(start_paused = true)]
async fn every_route_waits_for_the_startup_tasks_and_the_probes_do_not() {
    let health = Health::new();
    let merged = Router::new().route("/merged", get(async || "hello"));
    let app = Router::new().merge(merged).fallback(async || "hello");
    let (shutdown, clients) = start(app, &health);
    let migration = sleep(Duration::from_mins(1));
    shutdown.spawn_startup("migration", migration).unwrap();

    for (path, status) in [("/merged", 503), ("/other", 503), ("/livez", 200)] {
        let response = clients.get(path).await;
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")),
            "{path}"
        );
    }

    sleep(Duration::from_mins(2)).await;
    assert!(clients.get("/merged").await.ends_with("hello"));
}

#[tokio::test(start_paused = true)]
async fn a_route_that_hides_an_endpoint_is_kept_with_a_warning() {
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();
    let app = Router::new().route("/health", get(async || "mine"));
    let (_shutdown, clients) = start(app, &Health::new());

    assert!(clients.get("/readyz").await.starts_with("HTTP/1.1 200"));
    assert!(!log.text().contains("hides"));

    assert!(clients.get("/health").await.ends_with("mine"));
    assert!(log.text().contains("hides a health endpoint"));
}

#[tokio::test(start_paused = true)]
async fn stop_rejects_a_request_that_is_no_upgrade() {
    let app = Router::new().route("/", get(async |_: Stop| ()));
    let (_shutdown, clients) = start(app, &Health::new());
    assert!(clients.get("/").await.starts_with("HTTP/1.1 426"));
}

#[tokio::test]
#[should_panic = "remove `with_health` from the router, and pass its argument to `serve`"]
async fn a_leftover_with_health_is_named() {
    let health = Health::new();
    let _ = start(Router::new().with_health(&health), &health);
}

/// No route conflicts here, but these probes would get 503 during a migration.
#[tokio::test]
#[should_panic = "remove `with_health`"]
async fn a_leftover_with_health_is_named_under_any_prefix() {
    let health = Health::new();
    let endpoints = HealthService::builder(&health).prefix("/internal");
    let nested = Router::new().nest("/api", Router::new().with_health(endpoints));
    let _ = start(nested, &health);
}

//! The endpoints and the shutdown in a real actix-web server. `graceful::load` sends it a SIGTERM.

mod recipes;

use std::assert_matches;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix_web::dev::Service as _;
use actix_web::{App, HttpResponse, HttpServer, error, rt, web};
use futures_util::{StreamExt, stream};
use health_core::{Health, Probe};
use health_http::{HealthService, Token, actix::HealthMiddleware};
use health_shutdown::{ActixServing, Shutdown, ShutdownBuilder};
use health_testkit::harness::WAIT_LIMIT;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Notify, mpsc, oneshot};
use tokio::time::{sleep, timeout};

const TOKEN: &str = "authorization: Bearer secret-of-the-test\r\n";

fn node() -> (Health, ShutdownBuilder) {
    let health = Health::new();
    health.start().unwrap();
    let builder = Shutdown::builder(&health);
    (
        health,
        builder.print_report(false).drain_delay(Duration::ZERO),
    )
}

/// Starts a server whose inner middleware rejects `/private`.
fn serve(
    shutdown: &Shutdown,
    endpoints: HealthMiddleware,
    routes: impl Fn(&mut web::ServiceConfig) + Clone + Send + 'static,
) -> SocketAddr {
    let server = HttpServer::new(move || {
        let app = App::new().configure(&routes).wrap_fn(|request, app| {
            let response = (request.path() != "/private").then(|| app.call(request));
            async { response.ok_or(error::ErrorForbidden(""))?.await }
        });
        app.wrap(endpoints.clone())
    });

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = server.workers(2).shutdown_timeout(0).listen(listener);
    shutdown.spawn_actix("api", server.unwrap()).unwrap();
    address
}

async fn send(address: SocketAddr, request: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("{request} HTTP/1.1\r\nhost: a\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

async fn expect(mut stream: TcpStream, expected: &str) {
    let mut response = Vec::new();
    while !String::from_utf8_lossy(&response).contains(expected) {
        let read = timeout(WAIT_LIMIT, stream.read_buf(&mut response)).await;
        let response = String::from_utf8_lossy(&response);
        assert_matches!(read, Ok(Ok(1..)), "no {expected:?}: {response}");
    }
}

#[tokio::test]
async fn one_call_mounts_the_endpoints_beside_the_routes_of_the_application() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let service = HealthService::builder(&health)
        .details_with_token(Token::new("secret-of-the-test").unwrap());
    let endpoints = HealthMiddleware::new(service.prefix("api/"));
    let address = serve(&shutdown, endpoints, |app| {
        let own = || web::to(|| async { "own route" });
        app.service(
            web::scope("")
                .route("/api/live", own())
                .route("/{any:.*}", own()),
        );
    });

    for (request, headers, expected) in [
        ("GET /api/readyz", "", r#""ready":true"#),
        ("HEAD /api/readyz", "", "200 OK"),
        ("OPTIONS /api/readyz", "", r#""ready":true"#),
        ("POST /api/readyz", "", "405 Method"),
        ("GET /api/health/checks", "", "401 Unauthorized"),
        (
            "GET /api/health/checks",
            &TOKEN.repeat(2),
            "401 Unauthorized",
        ),
        ("GET /api/health?format=actuator", TOKEN, r#""UP""#),
        ("GET /api/health/ui", "", "</html>"),
        ("GET /api/health/ui/state", TOKEN, "200 OK"),
        ("GET /api/health/events", TOKEN, "data:"),
        ("GET /api/metrics", TOKEN, "health_shutdown_phase"),
        ("GET /api/live", "", "own route"),
        ("GET /api/events", "", "own route"),
        ("GET /api/", "", "own route"),
        ("GET /api2/readyz", "", "own route"),
        ("GET /readyz", "", "own route"),
    ] {
        expect(send(address, request, headers).await, expected).await;
    }
}

#[tokio::test]
async fn the_routes_wait_for_a_startup_task_and_the_probes_do_not() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let (finish, finished) = oneshot::channel();
    let migrations = async { finished.await.unwrap() };
    shutdown.spawn_startup("migrations", migrations).unwrap();
    let endpoints = HealthMiddleware::new(HealthService::builder(&health).prefix("/api"));
    let address = serve(&shutdown, endpoints, |app| {
        app.route("/{any:.*}", web::to(|| async { "own route" }));
    });

    for (request, expected) in [
        ("GET /", "503 Service"),
        ("POST /jobs", "retry-after: 5"),
        ("GET /api/livez", r#""live":true"#),
        ("GET /healthz", "own route"),
    ] {
        expect(send(address, request, "").await, expected).await;
    }

    let mut events = health.subscribe();
    finish.send(()).unwrap();
    events.next().await.unwrap();
    expect(send(address, "GET /", "").await, "own route").await;
}

#[tokio::test]
async fn a_stopping_node_ends_keep_alive_except_for_upgrades() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let address = serve(&shutdown, HealthMiddleware::new(&health), |app| {
        let upgrade = || async {
            HttpResponse::SwitchingProtocols()
                .upgrade("websocket")
                .finish()
        };
        app.route("/socket", web::to(upgrade));
    });

    shutdown.request("a test");
    for (request, expected) in [
        ("GET /", "connection: close"),
        ("GET /private", "connection: close"),
        ("GET /readyz", "connection: close"),
        ("GET /socket", "connection: upgrade"),
    ] {
        expect(send(address, request, "").await, expected).await;
    }
}

#[tokio::test]
async fn a_silent_event_stream_does_not_hold_up_the_shutdown() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let address = serve(&shutdown, HealthMiddleware::new(&health), |app| {
        let events = || async {
            let first = std::io::Result::Ok(web::Bytes::from("data: a\n\n"));
            HttpResponse::Ok()
                .content_type("text/event-stream")
                .streaming(stream::iter([first]).chain(stream::pending()))
        };
        app.route("/", web::to(events));
    });

    let mut client = send(address, "GET /", "").await;
    client.peek(&mut [0]).await.unwrap();
    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);

    // Without its last chunk, the client sees that the response is incomplete.
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert!(response.ends_with("data: a\n\n\r\n"), "{response}");
}

#[tokio::test]
async fn the_events_of_a_post_may_pause_during_the_shutdown() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let health = health.clone();
        let answer = move || {
            let stopped = health.streams_closed();
            let last = stream::once(async {
                stopped.await;
                sleep(Duration::from_secs(3)).await;
                "data: last\n\n"
            });
            let events = stream::iter(["data: first\n\n"]).chain(last);
            let events = events.map(|event| std::io::Result::Ok(web::Bytes::from(event)));
            let mut response = HttpResponse::Ok();
            std::future::ready(response.content_type("text/event-stream").streaming(events))
        };
        app.route("/", web::to(answer));
    });

    let client = send(address, "POST /", "content-length: 0\r\n").await;
    client.peek(&mut [0]).await.unwrap();
    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    expect(client, "data: last").await;
}

#[tokio::test]
async fn a_request_may_depend_on_the_runtime_of_an_idle_worker() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();

    // Like a connection in a pool, the task lives on the worker that created it.
    let state = Arc::new((Mutex::new(None::<rt::task::JoinHandle<()>>), Notify::new()));
    let shared = state.clone();
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let (shared, health) = (shared.clone(), health.clone());
        let handler = move || {
            let (shared, stopped) = (shared.clone(), health.streams_closed());
            async move {
                let mut pool = shared.0.lock().await;
                if let Some(task) = pool.take() {
                    shared.1.notify_one();
                    return format!("{:?}", task.await);
                }
                *pool = Some(rt::spawn(async {
                    stopped.await;
                    sleep(Duration::from_millis(1500)).await;
                }));
                "pooled".into()
            }
        };
        app.route("/", web::to(handler));
    });

    // actix assigns connections to its workers in turn.
    expect(send(address, "GET /", "").await, "pooled").await;
    let in_flight = send(address, "GET /", "").await;
    state.1.notified().await;

    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    expect(in_flight, "Ok(())").await;
}

#[tokio::test]
async fn a_late_request_is_served_and_does_not_keep_the_port_open() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let (sender, mut requests) = mpsc::unbounded_channel();
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let sender = sender.clone();
        let handler = move || {
            let (respond, response) = oneshot::channel::<&'static str>();
            sender.send(respond).unwrap();
            async { response.await.unwrap() }
        };
        app.route("/", web::to(handler));
    });

    let mut begin = async || {
        let stream = send(address, "GET /", "").await;
        let respond = timeout(WAIT_LIMIT, requests.recv()).await.unwrap().unwrap();
        async move || {
            respond.send("done").unwrap();
            expect(stream, "done").await;
        }
    };

    let clients = async {
        let finish_early = begin().await;
        shutdown.request("a test");
        health.streams_closed().await;
        let finish_late = begin().await;
        finish_early().await;
        while TcpStream::connect(address).await.is_ok() {
            sleep(Duration::from_millis(10)).await;
        }
        finish_late().await;
    };
    let (report, ()) = tokio::join!(shutdown.run(), clients);
    assert_eq!(report.exit_code(), 0);
}

#[tokio::test]
async fn a_request_that_is_cut_off_gives_exit_code_124() {
    let (health, shutdown) = node();
    let shutdown = shutdown.deadline(Duration::from_secs(2)).install().unwrap();
    let entered = web::Data::new(Notify::new());
    let data = entered.clone();
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let hang = |entered: web::Data<Notify>| {
            entered.notify_one();
            std::future::pending::<String>()
        };
        app.app_data(data.clone()).route("/", web::to(hang));
    });

    let _in_flight = send(address, "GET /", "").await;
    entered.notified().await;
    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 124);
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the test awaits the task")]
async fn the_future_can_be_stored_and_spawned_and_starts_nothing_before() {
    struct Application {
        server: ActixServing,
    }
    static HAS_STARTED: AtomicBool = AtomicBool::new(false);

    let health = Health::new();
    let shutdown = Shutdown::builder(&health).drain_delay(Duration::ZERO);
    let shutdown = shutdown.install().unwrap();

    let endpoints = HealthMiddleware::new(&health);
    let server = HttpServer::new(move || {
        HAS_STARTED.store(true, Ordering::Relaxed);
        App::new().wrap(endpoints.clone())
    });
    let server = server.workers(1).bind("127.0.0.1:0").unwrap();
    let address = server.addrs()[0];
    let application = Application {
        server: shutdown.serve_actix(server),
    };

    let early = send(address, "GET /readyz", "").await;
    sleep(Duration::from_millis(200)).await;
    assert!(!HAS_STARTED.load(Ordering::Relaxed));
    assert!(!health.verdict(Probe::Ready).passing);

    let task = tokio::spawn(application.server);
    expect(early, "200 OK").await;
    shutdown.request("test");
    assert_eq!(task.await.unwrap().exit_code(), 0);
}

#[tokio::test]
async fn after_a_fatal_error_a_request_in_flight_does_not_keep_the_port_serving() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let gate = Arc::new(Mutex::new(()));
    let closed = Arc::clone(&gate).lock_owned().await;
    let (entered, mut has_entered) = mpsc::channel(1);
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let state = (Arc::clone(&gate), entered.clone());
        let slow = move || {
            let (gate, entered) = state.clone();
            async move {
                entered.send(()).await.unwrap();
                drop(gate.lock().await);
                "finished"
            }
        };
        app.route("/slow", web::to(slow));
    });
    let in_flight = send(address, "GET /slow", "").await;
    has_entered.recv().await;

    shutdown.fail("the storage is gone");
    let client = async {
        let is_served = async || {
            let mut stream = send(address, "POST /jobs", "").await;
            let response = timeout(Duration::from_secs(1), stream.read_u8()).await;
            matches!(response, Ok(Ok(_)))
        };
        while is_served().await {
            sleep(Duration::from_millis(10)).await;
        }
        drop(closed);
        expect(in_flight, "finished").await;
    };
    let (report, ()) = tokio::join!(shutdown.run(), client);
    assert!(!report.overran, "{report}");
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "as a pool drives its connection")]
async fn a_task_of_a_handler_can_use_a_connection_of_its_worker_during_the_drain() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    let (sent, mut results) = mpsc::channel(1);
    let state = (shutdown.clone(), health.clone(), sent);
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let state = state.clone();
        let sign_up = move || {
            let (shutdown, health, sent) = state.clone();
            async move {
                let connection = tokio::spawn(async move {
                    health.streams_closed().await;
                    sleep(Duration::from_millis(300)).await;
                });
                let mail = async move { sent.send(connection.await.is_ok()).await };
                shutdown.spawn_task("mail", mail);
                "accepted"
            }
        };
        app.route("/sign-up", web::to(sign_up));
    });
    let request = send(address, "GET /sign-up", "connection: close\r\n").await;
    expect(request, "accepted").await;

    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    assert_eq!(results.try_recv(), Ok(true));
}

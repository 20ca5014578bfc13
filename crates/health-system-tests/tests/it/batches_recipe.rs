//! Runs the code of `docs/recipes/batches.md` with a stuck client, invalid rows, and an outage of a real PostgreSQL.

use std::future::pending;
use std::net::SocketAddr;

use health_core::{CheckStatus, Health};
use health_http::axum::RouterExt;
use health_shutdown::{Phase, Shutdown, ShutdownBuilder, Step, StepResult};
use health_testkit::harness::{START_LIMIT, WAIT_LIMIT, until_async};
use health_testkit::log::Log;
use health_testkit::postgres;
use health_testkit::server::Server;
use rustix::process::Signal;
use sqlx::postgres::PgPoolOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Duration, sleep, timeout};

#[expect(dead_code, reason = "the tests take the place of `main`")]
#[allow(
    clippy::duration_suboptimal_units,
    clippy::redundant_closure_for_method_calls,
    reason = "written as a user would"
)]
mod recipe {
    include!(concat!(env!("OUT_DIR"), "/start_writer.rs"));
}

mod flushing {
    include!(concat!(env!("OUT_DIR"), "/limit_drain.rs"));
}

mod closing {
    include!(concat!(env!("OUT_DIR"), "/next_batch.rs"));
}

const WORKER_TIMEOUT: Duration = Duration::from_mins(1);

/// The recipe's service, and its database.
struct Service {
    database: Server,
    health: Health,
    shutdown: Shutdown,
    address: SocketAddr,
}

impl Service {
    async fn start(configure: fn(ShutdownBuilder) -> ShutdownBuilder) -> Self {
        let database = postgres::start().await;
        let mut lines = include_str!("../../../../docs/recipes/batches.md").lines();
        let table = lines.find(|line| line.starts_with("CREATE")).unwrap();
        let admin = postgres::admin(database.port).await;
        admin.batch_execute(table).await.unwrap();

        let health = Health::new();
        let builder = Shutdown::builder(&health).drain_delay(Duration::ZERO);
        let shutdown = configure(builder).print_report(false).install().unwrap();
        let url = postgres::admin_address(database.port);
        let options = PgPoolOptions::new().acquire_timeout(Duration::from_secs(3));
        let pool = options.connect_lazy(&url).unwrap();
        let app = recipe::start_writer(&shutdown, pool).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = axum::serve(listener, app.with_health(&health));
        let serve = |stop| server.with_graceful_shutdown(stop);
        shutdown.spawn_server("server", serve).unwrap();
        health.start().unwrap();
        Self {
            database,
            health,
            shutdown,
            address,
        }
    }

    /// Sends a `POST` whose headers and body are `rest`, and expects `status`.
    async fn post(&self, rest: &str, status: u16) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        let request = format!("POST /events HTTP/1.1\r\nhost: a\r\n{rest}");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut line = [0; 12];
        stream.read_exact(&mut line).await.unwrap();
        assert_eq!(str::from_utf8(&line).unwrap(), format!("HTTP/1.1 {status}"));
        stream
    }

    async fn submit(&self, event: &str) {
        let rest = format!("content-length: {}\r\n\r\n{event}", event.len());
        self.post(&rest, 202).await;
    }

    async fn submit_valid(&self, ids: std::ops::Range<i64>) {
        for id in ids {
            self.submit(&format!(r#"{{"id":{id}}}"#)).await;
        }
    }

    async fn stored(&self) -> i64 {
        let admin = postgres::admin(self.database.port).await;
        let row = admin.query_one("SELECT count(*) FROM events", &[]).await;
        row.unwrap().get(0)
    }
}

#[tokio::test]
async fn an_outage_and_invalid_rows_cost_no_valid_event() {
    let log = Log::up_to(tracing::Level::ERROR);
    let _capture = log.capture();
    let mut service = Service::start(|builder| builder.deadline(START_LIMIT)).await;
    service.submit_valid(0..10).await;
    // The later events wait in the queue, and so share a batch.
    service.database.stop(Signal::INT);
    let too_deep = "[".repeat(60_000);
    let too_long = format!(r#"{{"id":"{too_deep}"}}"#);
    let invalid = [r#"{"id":"\u0000"}"#, "\0", "", "{}", &too_deep, &too_long];
    for (tens, event) in (1..).zip(invalid) {
        service.submit(event).await;
        service.submit_valid(tens * 10..tens * 10 + 10).await;
    }
    // A repeated event is not an invalid one.
    service.submit_valid(0..1).await;
    until_async("a failed attempt", || {
        service.health.check_state("writer").unwrap().status() == CheckStatus::Degraded
    })
    .await;

    service.shutdown.request("test");
    let restart = async {
        // The worker is asked to stop while it retries.
        sleep(Duration::from_secs(1)).await;
        service.database.restart();
    };
    let (report, ()) = tokio::join!(service.shutdown.run(), restart);
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(service.stored().await, 70);
    assert_eq!(log.lines_with("skipped an invalid").len(), invalid.len());
    postgres::end(service.database);
}

#[tokio::test]
async fn a_stuck_client_costs_no_event_and_is_named_in_the_report() {
    let service = Service::start(|builder| {
        builder
            .phase_deadline(Phase::DrainInFlight, Duration::from_secs(1))
            .phase_deadline(Phase::StopServices, Duration::from_secs(1))
    })
    .await;
    let no_body = "expect: 100-continue\r\ncontent-length: 9\r\n\r\n";
    let _stuck = service.post(no_body, 100).await;
    service.submit_valid(0..20).await;
    let all_stored = async {
        while service.stored().await < 20 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_LIMIT, all_stored).await.unwrap();

    service.shutdown.request("test");
    let report = service.shutdown.run().await.to_string();
    assert!(report.contains("may still hold a sender"), "{report}");
    postgres::end(service.database);
}

/// How long a flush may run after a server and a worker that never end, in milliseconds.
async fn time_to_flush(shutdown: Shutdown) -> u128 {
    let stuck = pending::<()>;
    shutdown.spawn_server("server", |_| stuck()).unwrap();
    shutdown
        .spawn_worker("writer", WORKER_TIMEOUT, |_| stuck())
        .unwrap();
    let flush = Step::new("flush", |cx| cx.token().clone().cancelled_owned());
    shutdown.add_step(Phase::Flush, flush).unwrap();
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 124, "{report}");
    report.steps[2].elapsed.unwrap().as_millis()
}

#[tokio::test(start_paused = true)]
async fn a_limited_drain_leaves_more_time_to_a_flush() {
    let longer = Shutdown::builder(&Health::new())
        .phase_deadline(Phase::DrainInFlight, Duration::from_secs(10))
        .deadline(Duration::from_secs(55));
    for (shutdown, expected) in [
        (Shutdown::new(&Health::new()), 1_500),
        (flushing::limit_drain(&Health::new()), 3_000),
        (longer.install(), 7_500),
    ] {
        assert_eq!(time_to_flush(shutdown.unwrap()).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_closes_its_queue_empties_it_and_ends_despite_a_kept_sender() {
    let shutdown = Shutdown::new(&Health::new()).unwrap();
    let (events, mut queue) = mpsc::channel(2_000);
    for event in 0..2_000 {
        events.send(event.to_string()).await.unwrap();
    }
    let spawned = shutdown.spawn_worker("writer", WORKER_TIMEOUT, |worker| async move {
        let mut file = Vec::new();
        while closing::next_batch(&worker, &mut queue, &mut file).await > 0 {
            sleep(Duration::from_secs(3)).await;
        }
        assert_eq!(file.len(), 2_000);
    });
    spawned.unwrap();
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.steps[0].result, Some(StepResult::Done), "{report}");
}

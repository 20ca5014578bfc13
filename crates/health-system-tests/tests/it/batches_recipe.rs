//! Runs the code of `docs/recipes/batches.md` with a stuck client, invalid rows, and a real
//! PostgreSQL. `worker_guide::stops` runs its program through an outage.

use std::net::SocketAddr;

use axum::Router;
use futures_util::future::join_all;
use health_checks::passive::RateCheck;
use health_core::{BoxError, Health, NodeStatus, Probe};
use health_shutdown::{Phase, Shutdown, ShutdownBuilder, StepResult};
use health_testkit::harness::{WAIT_LIMIT, pass};
use health_testkit::log::Log;
use health_testkit::postgres;
use health_testkit::server::Server;
use sqlx::PgPool;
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

    /// The same writer, which lets each batch fill.
    pub(super) mod costly {
        include!(concat!(env!("OUT_DIR"), "/filling_writer.rs"));
    }
}

mod filling {
    include!(concat!(env!("OUT_DIR"), "/fill_batch.rs"));
}

const RECIPE: &str = include_str!("../../../../docs/recipes/batches.md");
const WORKER_TIMEOUT: Duration = Duration::from_mins(1);

type StartWriter = fn(&Health, &Shutdown, PgPool) -> Result<Router, BoxError>;

/// The recipe's service, and its database.
struct Service {
    database: Server,
    health: Health,
    shutdown: Shutdown,
    address: SocketAddr,
}

impl Service {
    async fn start(
        start_writer: StartWriter,
        configure: fn(ShutdownBuilder) -> ShutdownBuilder,
    ) -> Self {
        let database = postgres::start().await;
        let lines = RECIPE.lines();
        let tables: String = lines.filter(|line| line.starts_with("CREATE")).collect();
        let admin = postgres::admin(database.port).await;
        admin.batch_execute(&tables).await.unwrap();

        let health = Health::new();
        let builder = Shutdown::builder(&health).drain_delay(Duration::ZERO);
        let shutdown = configure(builder).print_report(false).install().unwrap();
        let url = postgres::admin_address(database.port);
        let options = PgPoolOptions::new().acquire_timeout(Duration::from_secs(3));
        let pool = options.connect_lazy(&url).unwrap();
        let app = start_writer(&health, &shutdown, pool).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = health_http::axum::serve(listener, app, &health);
        shutdown.spawn_server("server", server).unwrap();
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

    /// Starts a request, and never sends its body.
    async fn stuck_client(&self) -> TcpStream {
        let no_body = "expect: 100-continue\r\ncontent-length: 9\r\n\r\n";
        self.post(no_body, 100).await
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

    /// The events that were set aside, in order.
    async fn rejected(&self) -> Vec<String> {
        let admin = postgres::admin(self.database.port).await;
        let rows = admin
            .query("SELECT body FROM rejected_events ORDER BY at", &[])
            .await;
        let bodies = rows.unwrap().into_iter().map(|row| row.get(0));
        bodies
            .map(|body| String::from_utf8(body).unwrap())
            .collect()
    }

    async fn until_stored(&self, events: i64) {
        let all_stored = async {
            while self.stored().await < events {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(WAIT_LIMIT, all_stored).await.unwrap();
    }

    /// Waits until the rate check has counted `events` in the last minute, and returns the node's
    /// status. The node must be ready.
    async fn status_after(&self, events: u64) -> NodeStatus {
        let all_counted = async {
            loop {
                let check = self.health.run_now("events").await.unwrap();
                if check.details().unwrap()["samples"] == events {
                    break;
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(WAIT_LIMIT, all_counted).await.unwrap();

        let readiness = self.health.verdict(Probe::Ready);
        assert!(readiness.passing, "{readiness:?}");
        readiness.status
    }
}

#[tokio::test]
async fn rejected_events_are_kept_and_degrade_the_node_unless_they_are_a_small_share() {
    let service = Service::start(recipe::start_writer, |builder| builder).await;
    let admin = postgres::admin(service.database.port).await;

    // With fewer than 20 events, one is enough.
    service.submit("invalid").await;
    service.submit_valid(0..18).await;
    assert_eq!(service.status_after(19).await, NodeStatus::Degraded);

    // Now a tenth of the events are invalid.
    service.submit("invalid").await;
    assert_eq!(service.status_after(20).await, NodeStatus::Healthy);

    // Now a fifth are.
    service.submit_valid(18..20).await;
    for _ in 0..3 {
        service.submit("invalid").await;
    }
    assert_eq!(service.status_after(25).await, NodeStatus::Degraded);

    let new_constraint = "ALTER TABLE events ADD CHECK (body ? 'customer') NOT VALID";
    let missing_partition = "DROP TABLE events;
        CREATE TABLE events (id text PRIMARY KEY, body jsonb) PARTITION BY HASH (id)";
    let new_trigger = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN RAISE EXCEPTION ''no customer''; END';
        CREATE TRIGGER refuse BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION refuse()";
    let events: Vec<_> = (100..120).map(|id| format!(r#"{{"id":{id}}}"#)).collect();
    for fault in [new_constraint, new_trigger, missing_partition] {
        admin
            .batch_execute("DELETE FROM rejected_events")
            .await
            .unwrap();
        pass(Duration::from_secs(70)).await;
        assert_eq!(service.status_after(0).await, NodeStatus::Healthy);

        admin.batch_execute(fault).await.unwrap();
        service.submit_valid(100..120).await;
        assert_eq!(service.status_after(20).await, NodeStatus::Degraded);
        assert_eq!(service.rejected().await, events);
    }
    postgres::end(service.database);
}

#[tokio::test]
async fn the_query_returns_rejected_events_as_they_were_submitted() {
    let service = Service::start(recipe::start_writer, |builder| builder).await;
    let events = [r#"{"a":"a\nb"}"#, r#"{"a":"Zoë \""}"#, r#"{"id":"\u0000"}"#];
    for event in events {
        service.submit(event).await;
    }
    service.submit("a\0").await;
    service.status_after(4).await;

    let mut blocks = RECIPE.split("```");
    let query = blocks.find(|block| block.starts_with("sql\nSELECT"));
    let query = query.unwrap().trim_start_matches("sql");
    let admin = postgres::admin(service.database.port).await;
    let rows = admin.query(query, &[]).await.unwrap();
    let read: Vec<&str> = rows.iter().map(|row| row.get("event")).collect();
    assert_eq!(read[..3], events);
    assert_eq!(read[3..], ["6100"]);
    postgres::end(service.database);
}

#[tokio::test]
async fn invalid_rows_cost_no_other_event_of_their_batch() {
    let log = Log::up_to(tracing::Level::ERROR);
    let _capture = log.capture();
    let service = Service::start(recipe::start_writer, |builder| builder).await;
    let too_deep = "[".repeat(60_000);
    let too_long = format!(r#"{{"id":"{too_deep}"}}"#);
    let invalid = [r#"{"id":"\u0000"}"#, "\0", "", "{}", &too_deep, &too_long];
    let valid = |id| format!(r#"{{"id":{id}}}"#);
    let mut batch = Vec::new();
    for (hundreds, event) in (0..).zip(invalid) {
        batch.push(event.to_owned());
        batch.extend((hundreds * 100..hundreds * 100 + 100).map(valid));
    }
    // A repeated event is not an invalid one.
    batch.push(valid(0));

    let pool = PgPool::connect_lazy(&postgres::admin_address(service.database.port)).unwrap();
    let results = RateCheck::new().recorder();
    recipe::store(&pool, &results, &batch).await.unwrap();
    assert_eq!(service.stored().await, 600);
    assert_eq!(service.rejected().await, invalid);
    assert_eq!(log.lines_with("an invalid event").len(), invalid.len());
    postgres::end(service.database);
}

#[tokio::test]
async fn a_stuck_client_costs_no_event_and_does_not_hold_up_the_writer() {
    let service = Service::start(recipe::start_writer, |builder| {
        builder.phase_deadline(Phase::DrainInFlight, Duration::from_secs(4))
    })
    .await;
    let _stuck = service.stuck_client().await;
    service.submit_valid(0..20).await;
    service.until_stored(20).await;

    service.shutdown.request("test");
    let report = service.shutdown.run().await;
    let results: Vec<_> = report.steps.iter().map(|step| step.result).collect();
    let expected = [StepResult::Aborted, StepResult::Done].map(Some);
    assert_eq!(results, expected, "the server, and the writer: {report}");
    postgres::end(service.database);
}

#[tokio::test]
async fn concurrent_requests_share_a_batch_and_get_their_response_once_it_is_stored() {
    for start_writer in [recipe::start_writer, recipe::costly::start_writer] {
        let service = Service::start(start_writer, |builder| builder).await;
        let admin = postgres::admin(service.database.port).await;

        join_all((0..30).map(|id| service.submit_valid(id..id + 1))).await;
        let counts = "SELECT count(*), count(DISTINCT xmin::text) FROM events";
        let row = admin.query_one(counts, &[]).await.unwrap();
        assert_eq!(row.get::<_, i64>(0), 30);
        assert!(row.get::<_, i64>(1) < 30, "each event had its own insert");
        postgres::end(service.database);
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_the_wait_for_a_full_batch_despite_a_kept_sender() {
    let builder = Shutdown::builder(&Health::new()).drain_delay(Duration::ZERO);
    let shutdown = builder.install().unwrap();
    let (_kept, mut queue) = mpsc::channel(1);
    let spawned = shutdown.spawn_worker("writer", WORKER_TIMEOUT, |worker| async move {
        filling::fill_batch(&worker, &mut queue, &mut vec!["event"]).await;
    });
    spawned.unwrap();
    sleep(Duration::from_millis(100)).await;

    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.steps[0].elapsed, Some(Duration::ZERO), "{report}");
}

#[tokio::test(start_paused = true)]
async fn a_batch_fills_until_it_is_full_or_a_second_has_passed() {
    // The number of events, the milliseconds between them, and the sizes of the batches.
    for (count, pause, expected) in [(10, 300, [4, 4, 2]), (1_200, 1, [500, 500, 200])] {
        let shutdown = Shutdown::new(&Health::new()).unwrap();
        let (events, mut queue) = mpsc::channel(1_000);
        let spawned = shutdown.spawn_worker("writer", WORKER_TIMEOUT, |worker| async move {
            let mut batch = Vec::new();
            let mut sizes = Vec::new();
            while queue.recv_many(&mut batch, 500).await > 0 {
                filling::fill_batch(&worker, &mut queue, &mut batch).await;
                sizes.push(batch.len());
                batch.clear();
            }
            assert_eq!(sizes, expected);
        });
        spawned.unwrap();

        for event in 0..count {
            events.send(event.to_string()).await.unwrap();
            sleep(Duration::from_millis(pause)).await;
        }

        shutdown.request("test");
        drop(events);
        let report = shutdown.run().await;
        assert_eq!(report.exit_code(), 0, "{report}");
    }
}

//! Stops the documented programs during an outage, and compares the jobs that they have
//! acknowledged with those that are stored.
#![allow(
    clippy::disallowed_methods,
    reason = "a test compares a report with the clock"
)]

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use health_testkit::harness::{WAIT_LIMIT, block_on, until_closed};
use health_testkit::postgres;
use health_testkit::server::{Server, free_port};
use tempfile::TempDir;

use crate::examples::Example;
use crate::process::{binary, ended, exchange, signal, until};

const BATCHES: &str = include_str!("../../../../../docs/recipes/batches.md");
const CLIENTS: usize = 8;

type Ids = BTreeSet<u32>;

fn program(name: &str) -> Command {
    let mut command = Command::new(binary("workers"));
    command.arg(name);
    command
}

/// A running program, and the path that takes its jobs.
struct Service {
    process: Example,
    address: String,
    path: &'static str,
}

impl Service {
    fn start(command: &mut Command, path: &'static str) -> Self {
        let address = format!("127.0.0.1:{}", free_port());
        let process = Example::start(command.env("ADDRESS", &address));
        until("the port", || TcpStream::connect(&address).is_ok());
        Self {
            process,
            address,
            path,
        }
    }

    fn is_ready(&self) -> bool {
        exchange(TcpStream::connect(&self.address).unwrap(), "/readyz").0 == 200
    }

    /// Sends a `POST` whose headers and body are `rest`. Returns the status, if there is one.
    fn post(&self, rest: &str) -> Option<(u16, TcpStream)> {
        let mut stream = TcpStream::connect(&self.address).ok()?;
        stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
        let request = format!("POST {} HTTP/1.1\r\nhost: a\r\n{rest}", self.path);
        stream.write_all(request.as_bytes()).ok()?;
        let mut line = [0; 12];
        stream.read_exact(&mut line).ok()?;
        Some((str::from_utf8(&line[9..]).unwrap().parse().unwrap(), stream))
    }

    fn submit(&self, id: u32) -> Option<u16> {
        let job = format!(r#"{{"id":{id}}}"#);
        let response = self.post(&format!("content-length: {}\r\n\r\n{job}", job.len()));
        response.map(|(status, _)| status)
    }

    fn submit_all(&self, ids: std::ops::Range<u32>) {
        for id in ids {
            assert_eq!(self.submit(id), Some(202), "{}", self.process.output());
        }
    }

    /// Submits jobs from several clients, begins an outage, and then sends `stop`. Returns the
    /// acknowledged jobs. SIGTERM must give exit code 0.
    fn stop_under_load(mut self, stop: &str, begin_outage: impl FnOnce()) -> Ids {
        let next_id = AtomicU32::new(0);
        let acknowledged = Mutex::new(Ids::new());
        let is_refused = AtomicBool::new(false);
        let began = Instant::now();
        let client = || {
            // The limit ends the clients if the test fails.
            while began.elapsed() < WAIT_LIMIT {
                let id = next_id.fetch_add(1, Ordering::Relaxed);
                match self.submit(id) {
                    Some(202) => _ = acknowledged.lock().unwrap().insert(id),
                    Some(503) => is_refused.store(true, Ordering::Relaxed),
                    _ => break,
                }
                thread::sleep(Duration::from_millis(10));
            }
        };

        thread::scope(|scope| {
            for _ in 0..CLIENTS {
                scope.spawn(client);
            }
            until("stored jobs", || acknowledged.lock().unwrap().len() >= 50);
            begin_outage();
            until("a refusal", || is_refused.load(Ordering::Relaxed));
            signal(&self.process.child, stop);
        });

        let code = ended(&mut self.process.child).code();
        let expected = (stop == "TERM").then_some(0);
        assert_eq!(code, expected, "{}", self.process.output());
        acknowledged.into_inner().unwrap()
    }
}

#[track_caller]
fn assert_none_lost(acknowledged: &Ids, stored: &Ids) {
    let lost = acknowledged.difference(stored).count();
    assert_eq!(lost, 0, "of {} acknowledged jobs", acknowledged.len());
}

/// Starts PostgreSQL with the tables of the batch writer.
fn start_database() -> Server {
    block_on(async {
        let database = postgres::start().await;
        let lines = BATCHES.lines();
        let tables: String = lines.filter(|line| line.starts_with("CREATE")).collect();
        let admin = postgres::admin(database.port).await;
        admin.batch_execute(&tables).await.unwrap();
        database
    })
}

fn stored_events(database: &Server) -> Ids {
    let rows = block_on(async {
        let admin = postgres::admin(database.port).await;
        admin.query("SELECT id FROM events", &[]).await.unwrap()
    });
    let ids = rows.iter().map(|row| row.get::<_, &str>(0).parse());
    ids.map(Result::unwrap).collect()
}

#[test]
fn the_first_worker_loses_no_acknowledged_job_in_an_outage() {
    for stop in ["TERM", "KILL"] {
        let folder = TempDir::new().unwrap();
        let spool = folder.path().join("spool");
        let unmounted = folder.path().join("unmounted");
        fs::create_dir(&spool).unwrap();
        let service = Service::start(program("first-worker").current_dir(&folder), "/");

        let acknowledged = service.stop_under_load(stop, || fs::rename(spool, &unmounted).unwrap());
        let jobs = fs::read_to_string(unmounted.join("jobs")).unwrap();
        let ids = jobs.split(|c: char| !c.is_ascii_digit());
        let stored = ids.filter_map(|id| id.parse().ok()).collect();
        assert_none_lost(&acknowledged, &stored);
    }
}

fn stop_batch_writer_in_an_outage(stop: &str) {
    let mut database = start_database();
    let url = postgres::admin_address(database.port);
    let service = Service::start(program("batches").env("DATABASE_URL", url), "/events");
    until("readiness", || service.is_ready());

    let acknowledged = service.stop_under_load(stop, || database.kill());
    database.restart();
    assert_none_lost(&acknowledged, &stored_events(&database));
    postgres::end(database);
}

#[test]
fn the_batch_writer_loses_no_acknowledged_event_to_sigterm_in_an_outage() {
    stop_batch_writer_in_an_outage("TERM");
}

#[test]
fn the_batch_writer_loses_no_acknowledged_event_to_sigkill_in_an_outage() {
    stop_batch_writer_in_an_outage("KILL");
}

fn buffer(database_port: u16, spool: &Path) -> Command {
    let mut command = program("buffer");
    command.env("DATABASE_URL", postgres::admin_address(database_port));
    command.env("SPOOL", spool).env("DEADLINE", "10");
    command
}

#[test]
fn the_buffer_keeps_its_events_through_a_deployment_in_an_outage_but_not_through_a_crash() {
    let mut database = start_database();
    let spool = TempDir::new().unwrap();
    let port = database.port;
    let start = || Service::start(&mut buffer(port, spool.path()), "/events");
    let [stopped, held_up, crashed] = [start(), start(), start()];
    for service in [&stopped, &held_up, &crashed] {
        until("readiness", || service.is_ready());
    }

    database.kill();
    stopped.submit_all(0..600);
    held_up.submit_all(600..700);
    crashed.submit_all(700..750);
    let no_body = "expect: 100-continue\r\ncontent-length: 9\r\n\r\n";
    let _stuck_client = held_up.post(no_body).unwrap();
    stopped.process.wait_for("check is unhealthy");
    assert!(stopped.is_ready());

    // As in a rolling update, the successor starts first.
    let successor = start();
    assert!(!successor.is_ready());
    signal(&crashed.process.child, "KILL");
    signal(&stopped.process.child, "TERM");
    signal(&held_up.process.child, "TERM");
    stopped.process.wait_for("saved 600 events");
    stopped.process.assert_clean_exit();
    held_up.process.wait_for("saved 100 events");
    held_up.process.assert_exit(124, "`server` was aborted");

    database.restart();
    let files = || fs::read_dir(&spool).unwrap().count();
    until("an empty spool", || files() == 0);
    assert_eq!(stored_events(&database), (0..700).collect());

    // Without an outage, a stop stores its events and saves none.
    successor.submit_all(700..750);
    signal(&successor.process.child, "TERM");
    successor.process.assert_clean_exit();
    assert_eq!(files(), 0);
    assert_eq!(stored_events(&database), (0..750).collect());
    postgres::end(database);
}

#[test]
fn the_buffer_stores_a_full_queue_in_a_stop_although_a_sender_is_kept() {
    let database = start_database();
    let spool = TempDir::new().unwrap();
    let mut command = buffer(database.port, spool.path());
    let service = Service::start(command.env_remove("DEADLINE"), "/events");
    until("readiness", || service.is_ready());

    let accepted = block_on(async {
        let admin = postgres::admin(database.port).await;
        admin.batch_execute("BEGIN; LOCK events").await.unwrap();
        let accepted = (0..).take_while(|id| service.submit(*id) == Some(202));
        let accepted: Ids = accepted.collect();

        signal(&service.process.child, "TERM");
        until_closed(service.address.parse().unwrap());
        admin.batch_execute("COMMIT").await.unwrap();
        accepted
    });

    assert!(accepted.len() >= 1_000, "{}", accepted.len());
    until("all events", || stored_events(&database) == accepted);
    let Service { mut process, .. } = service;
    assert_eq!(ended(&mut process.child).code(), Some(0));
    // A worker that waits for its senders gets as far as the save.
    assert!(!process.output().contains("saving"), "{}", process.output());
    postgres::end(database);
}

#[test]
fn replicas_of_the_buffer_share_a_volume_and_a_damaged_file_holds_up_no_other() {
    let database = start_database();
    let spool = TempDir::new().unwrap();
    // There are many of each kind, because a folder lists its files in any order.
    for id in 0..20 {
        let saved = format!(r#"["{{\"id\":{id}}}"]"#);
        let path = |kind| spool.path().join(format!("events-{id}-{kind}.json"));
        fs::write(path("damaged"), &saved[..5]).unwrap();
        fs::write(path("whole"), saved).unwrap();
    }

    let start = || Service::start(&mut buffer(database.port, spool.path()), "/events");
    let replicas = [start(), start()];
    let files = || fs::read_dir(&spool).unwrap().count();
    until("only the damaged files", || files() == 20);
    assert_eq!(stored_events(&database), (0..20).collect());
    for replica in replicas {
        replica.process.wait_for("-damaged.json: EOF");
    }
    postgres::end(database);
}

#[test]
fn the_buffer_does_not_start_without_its_volume_and_reports_a_failed_save() {
    let folder = TempDir::new().unwrap();
    let spool = folder.path().join("spool");
    let mut command = buffer(free_port(), &spool);
    let mut unmounted = Example::start(&mut command);
    assert_eq!(ended(&mut unmounted.child).code(), Some(1));
    assert!(unmounted.output().contains("cannot write to"));

    fs::create_dir(&spool).unwrap();
    let service = Service::start(command.env("DEADLINE", "4"), "/events");
    service.submit_all(0..5);
    fs::remove_dir_all(spool).unwrap();
    signal(&service.process.child, "TERM");
    service.process.wait_for("saving 5 events");
    service.process.wait_for("lost 5 events");
    service.process.assert_exit(71, "`writer` failed");
}

#[test]
fn the_report_of_an_aborted_worker_tells_a_lost_job_from_a_stored_one() {
    let folder = TempDir::new().unwrap();
    let mut command = program("kept-sender");
    command.current_dir(&folder).env("DEADLINE", "2");
    // Returns the report, and how long the shutdown took at most.
    let stop = |command: &mut Command, words: &str| {
        let mut process = Example::start(command);
        process.wait_for(words);
        let began = Instant::now();
        signal(&process.child, "TERM");
        assert_eq!(ended(&mut process.child).code(), Some(124));
        let output = process.output();
        let (_, report) = output.split_once("shut down with").unwrap();
        (report.to_owned(), began.elapsed())
    };

    let (lost, took) = stop(command.env("FLUSH", "1"), "failed to store a job");
    let failure = "it had failed to store a job: No such file or directory";
    assert!(lost.contains(failure), "{lost}");
    // The worker is aborted early for the flush, but a slow machine may still miss the deadline.
    let may_have_passed = took >= Duration::from_secs(2);
    assert!(
        may_have_passed || !lost.contains("deadline passed"),
        "{lost}"
    );

    fs::create_dir(folder.path().join("spool")).unwrap();
    let (stored, _) = stop(command.env_remove("FLUSH"), "stored job");
    assert!(!stored.contains("had failed"), "{stored}");
    assert!(stored.contains("still had a sender"), "{stored}");
    assert!(stored.contains("the deadline passed"), "{stored}");
}

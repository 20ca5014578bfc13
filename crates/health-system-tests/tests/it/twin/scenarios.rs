//! The traffic and the event of each row. A scenario returns `None` if the machine does not permit
//! it.
#![allow(clippy::unnecessary_wraps, reason = "all scenarios have the same type")]

use std::thread::sleep;
use std::time::Duration;

use health_testkit::cgroup::Cgroup;
use health_testkit::harness::{block_on, until};
use health_testkit::postgres;

use super::service::{Launcher, Service, is_complete};

/// The service, and the number of complete responses.
pub(super) type Traffic = Option<(Service, usize)>;

/// A load balancer has not noticed the shutdown yet.
pub(super) fn late_request(launcher: &Launcher) -> Traffic {
    let service = launcher.start();
    service.signal("TERM");
    service.wait_until_stopping();
    one_request(service, "GET /page")
}

pub(super) fn interrupt(launcher: &Launcher, request: &str) -> Traffic {
    let service = launcher.start();
    let response = service.open(request);
    service.signal("TERM");
    Some((service, is_complete(response).into()))
}

pub(super) fn interrupt_endless(launcher: &Launcher, request: &str) -> Traffic {
    let mut service = launcher.start();
    service.clients.push(service.open(request));
    service.signal("TERM");
    Some((service, 0))
}

pub(super) fn interrupt_jobs(launcher: &Launcher, part: &str, jobs: usize) -> Traffic {
    let service = launcher.start_with(part);
    let accepted = service.load("POST /jobs", 1, jobs);
    service.signal("TERM");
    Some((service, accepted))
}

/// A client sends `text`, and then neither sends nor reads anything.
pub(super) fn interrupt_stuck(launcher: &Launcher, text: &str) -> Traffic {
    let mut service = launcher.start_with("chain");
    service.stall(text);
    let accepted = service.load("POST /jobs", 1, 8);
    service.signal("TERM");
    Some((service, accepted))
}

pub(super) fn one_job(launcher: &Launcher, part: &str) -> Traffic {
    one_request(launcher.start_with(part), "POST /jobs")
}

pub(super) fn hangup(launcher: &Launcher) -> Traffic {
    let service = launcher.start_with("reload");
    service.signal("HUP");
    one_request(service, "GET /page")
}

pub(super) fn panic(launcher: &Launcher) -> Traffic {
    let service = launcher.start();
    assert!(!service.request("GET /panic"));
    one_request(service, "GET /page")
}

pub(super) fn blocked_runtime(launcher: &Launcher) -> Traffic {
    one_request(launcher.start(), "GET /block")
}

pub(super) fn page_named_like_a_probe(launcher: &Launcher) -> Traffic {
    one_request(launcher.start(), "GET /live")
}

/// The port is open from the start, as under socket activation.
pub(super) fn early_request(launcher: &Launcher) -> Traffic {
    let service = launcher.spawn(Some("migration"), None).with_probes();
    one_request(service, "GET /page")
}

pub(super) fn interrupt_migration(launcher: &Launcher) -> Traffic {
    let service = launcher.spawn(Some("migration"), None).with_probes();
    service.signal("TERM");
    Some((service, 0))
}

pub(super) fn frozen(launcher: &Launcher) -> Traffic {
    let service = launcher.start();
    service.signal("STOP");
    // The result of the database's check expires after 20 s.
    sleep(Duration::from_secs(25));
    service.signal("CONT");
    one_request(service, "GET /page")
}

/// The pool has 10 connections, so each query waits for 9 s, and all take 30 s.
pub(super) fn overloaded_pool(launcher: &Launcher) -> Traffic {
    let service = launcher.start_on(block_on(postgres::start()));
    let responses = service.load("GET /query", 100, 3);
    service.assert_toolkit_logs("the node is degraded");
    Some((service, responses))
}

pub(super) fn changed_password(launcher: &Launcher) -> Traffic {
    let database = block_on(postgres::start());
    let port = database.port;
    let service = launcher.start_on(database);
    // These requests open all connections of the pool.
    let before = service.load("GET /query", 15, 4);
    block_on(async {
        let admin = postgres::admin(port).await;
        let change = admin.batch_execute("ALTER ROLE app PASSWORD 'rotated'");
        change.await.unwrap();
    });
    let after = service.load("GET /query", 15, 16);
    Some((service, before + after))
}

pub(super) fn stopped_database(launcher: &Launcher) -> Traffic {
    let mut service = launcher.start_on(block_on(postgres::start()));
    service.database.take().unwrap().kill();
    one_request(service, "GET /page")
}

/// The jobs fill the second queue of the chain, and the outage outlasts the workers' timeout of
/// 60 s.
pub(super) fn outage_behind_a_chain(launcher: &Launcher) -> Traffic {
    let database = block_on(postgres::start());
    let mut service = launcher
        .spawn(Some("database-chain"), Some(database))
        .ready();
    service.database.as_mut().unwrap().kill();
    let accepted = service.load("POST /jobs", 1, 100);
    sleep(Duration::from_secs(100));
    service.database.as_mut().unwrap().restart();
    Some((service, accepted))
}

pub(super) fn hang_in_a_chain(launcher: &Launcher) -> Traffic {
    let service = launcher.start_with("hung-chain");
    let accepted = service.load("POST /jobs", 1, 100);
    sleep(Duration::from_mins(1));
    service.assert_toolkit_logs("`store` is hung");
    Some((service, accepted))
}

pub(super) fn refused_mails(launcher: &Launcher) -> Traffic {
    let outbox = Outbox::start(launcher);
    outbox.execute("INSERT INTO outbox (mail) VALUES ('refused'), ('refused'), ('refused')");
    outbox.await_output("the mail server refused the mail", 3);
    // The next claims succeed, and find nothing.
    sleep(Duration::from_secs(3));
    let responses = outbox.use_while_degraded("failed to send a mail");
    outbox.execute("UPDATE outbox SET mail = 'job', due = now()");
    outbox.recover(responses)
}

pub(super) fn poisoned_mail(launcher: &Launcher) -> Traffic {
    let outbox = Outbox::start(launcher);
    outbox.execute("INSERT INTO outbox (mail) VALUES ('poison')");
    outbox.await_output("injected", 1);
    let responses = outbox.use_while_degraded("failed to send a mail");
    outbox.execute(&format!("DELETE FROM outbox; {THREE_MAILS}"));
    outbox.recover(responses)
}

/// The lock outlasts the worker's timeout of 60 s.
pub(super) fn locked_outbox(launcher: &Launcher) -> Traffic {
    let outbox = Outbox::start(launcher);
    let migration = format!("BEGIN; LOCK outbox; {THREE_MAILS}; SELECT pg_sleep(100); COMMIT");
    let port = outbox.database_port();
    let responses = std::thread::scope(|scope| {
        scope.spawn(|| execute(port, &migration));
        sleep(Duration::from_secs(80));
        outbox.use_while_degraded("failed to claim a mail")
    });
    outbox.recover(responses)
}

const THREE_MAILS: &str = "INSERT INTO outbox (mail) VALUES ('job'), ('job'), ('job')";

/// A service whose worker sends the mails in a table.
struct Outbox(Service);

impl Outbox {
    fn start(launcher: &Launcher) -> Self {
        let guide = include_str!("../../../../../docs/recipes/outbox.md");
        let create = guide.lines().find(|line| line.starts_with("CREATE TABLE"));
        let database = block_on(postgres::start());
        execute(database.port, create.unwrap());
        let service = launcher.spawn(Some("outbox"), Some(database)).ready();
        service.assert_toolkit_is("healthy");
        Self(service)
    }

    fn database_port(&self) -> u16 {
        self.0.database.as_ref().unwrap().port
    }

    fn execute(&self, sql: &str) {
        execute(self.database_port(), sql);
    }

    fn await_output(&self, words: &str, count: usize) {
        until(words, || self.0.output().matches(words).count() >= count);
    }

    /// Sends three requests that need the database, and returns the number of complete responses.
    fn use_while_degraded(&self, reason: &str) -> usize {
        self.0.assert_toolkit_logs(reason);
        self.0.assert_toolkit_is("degraded");
        self.0.load("GET /query", 1, 3)
    }

    fn recover(self, responses: usize) -> Traffic {
        self.0.assert_toolkit_is("healthy");
        Some((self.0, responses))
    }
}

fn execute(port: u16, sql: &str) {
    block_on(async { postgres::client(port).await.batch_execute(sql).await }).unwrap();
}

/// A leak, or a cache that has reached its size, takes just over 95 % of the container's memory.
pub(super) fn full_memory(launcher: &Launcher) -> Traffic {
    let service = launcher.start().limit(Cgroup::for_process, 256 << 20)?;
    let responses = service.load("GET /allocate", 1, 244);
    service.assert_toolkit_logs("memory of the cgroup");
    service.assert_toolkit_is("unhealthy");
    Some((service, responses))
}

/// With a quarter of a core, each request waits for 8 s, and all take two minutes.
pub(super) fn cpu_load(launcher: &Launcher, request: &str) -> Traffic {
    let service = launcher.start().limit(Cgroup::cpu_for_process, 25_000)?;
    let responses = service.load(request, 400, 15);
    Some((service, responses))
}

fn one_request(service: Service, request: &str) -> Traffic {
    let responses = service.request(request).into();
    Some((service, responses))
}

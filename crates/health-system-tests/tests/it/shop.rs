//! Stops the `shop` example in ways that could lose its work, or that a restart must follow.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;

use health_testkit::postgres;
use tempfile::TempDir;

use crate::process::{binary, ended, exchange, signal, until};

/// A process of the example in a container. Dropping it kills the process.
struct Shop {
    child: Child,
    directory: TempDir,
}

impl Shop {
    fn start(flags: &str) -> Self {
        Self::start_with(flags, &[])
    }

    /// Starts the example with two saved orders, and with only these variables.
    fn start_with(flags: &str, variables: &[(&str, &str)]) -> Self {
        let directory = TempDir::new().unwrap();
        fs::write(directory.path().join("orders"), "1\n2\n").unwrap();
        let log = File::create(directory.path().join("log")).unwrap();

        let mut command = Command::new(binary("shop"));
        command.env_clear().envs(variables.iter().copied());
        if !Path::new("/.dockerenv").exists() {
            command.env("container", "podman");
        }
        let child = command
            .args(flags.split_whitespace())
            .current_dir(&directory)
            .stdin(Stdio::piped())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        Self { child, directory }
    }

    /// Waits for the end of the start, without asking for readiness.
    fn ready(self) -> Self {
        self.until_logged("became ready");
        self
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap()
    }

    fn has_logged(&self, text: &str) -> bool {
        self.read("log").contains(text)
    }

    fn until_logged(&self, text: &str) {
        until(text, || self.has_logged(text));
    }

    #[track_caller]
    fn assert_logged(&self, text: &str, expected: bool) {
        let log = self.read("log");
        assert_eq!(log.contains(text), expected, "{text:?} in {log}");
    }

    fn get(&self, path: &str) -> (u16, String) {
        let log = self.read("log");
        let address = log.lines().next().unwrap();
        exchange(TcpStream::connect(address).unwrap(), path)
    }

    fn fail_check(&self, name: &str) {
        File::create(self.directory.path().join(name)).unwrap();
    }

    #[track_caller]
    fn assert_exits(&mut self, code: i32) {
        let status = ended(&mut self.child);
        assert_eq!(status.code(), Some(code), "{}", self.read("log"));
    }

    #[track_caller]
    fn assert_stops(&mut self, code: i32) {
        signal(&self.child, "TERM");
        self.assert_exits(code);
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn state_is_saved_only_if_it_was_loaded_and_other_steps_always_run() {
    let mut finished = Shop::start("").ready();
    assert_eq!(finished.get("/order/3").0, 200);
    finished.assert_stops(0);

    let mut failed = Shop::start("--migration fails");
    failed.assert_exits(70);

    let mut interrupted = Shop::start("--migration hangs");
    interrupted.until_logged("waiting for the startup task `orders`");
    interrupted.assert_stops(0);

    assert_eq!(finished.read("orders"), "1\n2\n3\n");
    for shop in [failed, interrupted] {
        assert_eq!(shop.read("orders"), "1\n2\n");
        shop.assert_logged("closed the pool", true);
    }
}

#[test]
fn the_tasks_of_handlers_finish_even_if_they_are_spawned_during_the_drain() {
    let mut shop = Shop::start("").ready();
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(shop.get("/late-sign-up").0, 201));
        shop.until_logged("waiting for the drain");
        assert_eq!(shop.get("/sign-up/early").0, 201);
        signal(&shop.child, "TERM");
    });

    shop.assert_exits(0);
    shop.assert_logged("sent a mail to early", true);
    shop.assert_logged("sent a mail to late", true);
}

#[test]
fn a_task_that_hangs_is_named_and_the_state_is_still_saved() {
    let mut shop = Shop::start("--deadline 5s").ready();
    assert_eq!(shop.get("/order/3").0, 200);
    assert_eq!(shop.get("/sign-up/hangs").0, 201);

    shop.assert_stops(124);
    shop.assert_logged("still running: the task `welcome mail`\n", true);
    assert_eq!(shop.read("orders"), "1\n2\n3\n");
}

#[test]
fn a_plain_container_has_a_drain_delay_only_with_a_sign_of_a_load_balancer() {
    #[rustfmt::skip]
    let cases = [
        ("", "", "", false),
        ("", "", "/livez /livez?verbose /startupz /metrics /actuator/health/liveness", false),
        ("", "NOTIFY_SOCKET", "", false),
        ("", "", "/readyz", true),
        ("", "", "/health", true),
        ("--live-fails", "", "/livez", true),
        ("--deregister", "", "", true),
        ("--drain-delay 5s", "", "", true),
        ("", "KUBERNETES_SERVICE_HOST", "", true),
        ("", "ECS_CONTAINER_METADATA_URI_V4", "", true),
    ];
    // Nothing listens at the socket's path, and the other values are never used.
    let directory = TempDir::new().unwrap();
    let value = directory.path().join("unused").display().to_string();

    for (flags, variable, paths, has_delay) in cases {
        let variable = (!variable.is_empty()).then_some((variable, &*value));
        let shop = Shop::start_with(flags, variable.as_slice()).ready();
        for path in paths.split_whitespace() {
            assert_eq!(shop.get(path).0, 200, "{path}");
        }

        signal(&shop.child, "TERM");
        shop.until_logged("shutting down: received SIGTERM");
        let log = shop.read("log");
        let case = format!("{flags} {variable:?} {paths}: {log}");
        assert_eq!(log.contains("drain_delay=5 s"), has_delay, "{case}");
    }
}

#[test]
fn a_misspelt_name_in_the_policy_degrades_the_node_but_a_check_of_the_start_does_not() {
    for option in ["only", "except"] {
        let misspelt = Shop::start(&format!("--{option} queue"));
        let late = Shop::start(&format!("--{option} queue --late-check queue"));

        misspelt.until_logged("check is degraded");
        let (code, body) = misspelt.get("/health");
        let reason = format!("`queue` in `{option}`, but no such check is registered");
        assert_eq!(code, 200, "{body}");
        assert!(body.contains(r#""status":"degraded""#), "{body}");
        assert!(body.contains(&reason), "{body}");

        // The policy compares its names before it looks for failures.
        let mut late = late.ready();
        late.fail_check(if option == "only" { "queue" } else { "db" });
        late.assert_exits(70);
        late.assert_logged("critical policy", false);
    }
}

/// Starts two members, and waits until each has heard of the other.
fn start_members(flags: &str) -> [Shop; 2] {
    let members = [(); 2].map(|()| Shop::start(flags).ready());
    for (member, other) in members.iter().zip(members.iter().rev()) {
        let other = format!(r#""id":"{}""#, other.child.id());
        until("the other member", || {
            member.get("/health/cluster").1.contains(&other)
        });
    }
    members
}

#[tokio::test]
async fn a_leak_waits_for_its_turn_while_the_store_works() {
    let database = postgres::start().await;
    let url = postgres::admin_address(database.port);
    let [mut first, second] = start_members(&format!("--store {url}"));

    first.fail_check("memory");
    first.assert_exits(70);
    // The heartbeats of a cluster do not count as a load balancer.
    first.assert_logged("drain_delay", false);
    second.fail_check("memory");
    second.until_logged("at most 1 may restart at a time");
    second.assert_logged("shutting down", false);
    postgres::end(database);
}

#[tokio::test]
async fn without_the_store_only_a_member_that_knows_no_other_restarts_at_once() {
    let mut database = postgres::start().await;
    let url = postgres::admin_address(database.port);
    let [leaking, failing] = start_members(&format!("--store {url}"));
    database.kill();
    let mut sole = Shop::start(&format!("--store {url}")).ready();

    leaking.fail_check("memory");
    failing.fail_check("db");
    sole.fail_check("memory");
    sole.assert_exits(70);
    leaking.until_logged("cannot see the other members, so the restart waits for ");
    leaking.assert_logged("shutting down", false);
    failing.until_logged("cannot see the other members: ");
    failing.assert_logged("shutting down", false);
}

#[test]
fn the_report_explains_a_pending_read_of_stdin_and_its_remedy_works() {
    let mut with_tokio = Shop::start("--stdin tokio --deadline 2s").ready();
    with_tokio.assert_stops(124);
    with_tokio.assert_logged("a pending read of `tokio::io::stdin`", true);
    with_tokio.assert_logged("`std::io::stdin` on a `std::thread`", true);

    Shop::start("--stdin thread").ready().assert_stops(0);
}

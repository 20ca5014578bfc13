//! Runs the blocks of `docs/cluster.md` and `docs/cluster-operations.md`. Only addresses and times
//! are replaced.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use health_testkit::postgres;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tokio_postgres::{Client, error::SqlState};

use super::program::{Program, free_address, get};
use crate::process::{Directory, binary, until};

/// The first block of the guide that contains `marker`.
pub(super) fn block(marker: &str) -> &'static str {
    let guide = concat!(
        include_str!("../../../../../docs/cluster.md"),
        include_str!("../../../../../docs/cluster-operations.md")
    );
    let mut blocks = guide.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(marker)).unwrap();
    block.split_once('\n').unwrap().1
}

/// Starts HAProxy with the `backend` named `shop`, and returns the address of its frontend.
pub(super) fn start_haproxy(directory: &Directory, backend: &str) -> (Program, String) {
    let front = free_address();
    let config = format!(
        "global\nmaxconn 200\ndefaults\nmode http\ntimeout server 30s\ntimeout check 10s\n\
         frontend front\nbind {front}\ndefault_backend shop\n{backend}"
    );
    std::fs::write(directory.path("haproxy.cfg"), config).unwrap();
    let mut proxy = Program::start(directory, "haproxy", &["-db", "-f", "haproxy.cfg"]);
    proxy.wait("the frontend", || TcpStream::connect(&front).is_ok());
    (proxy, front)
}

/// The three members that the guide sets up.
struct Members {
    /// The shell that has started them, and leads their process group.
    shell: Child,
    addresses: [String; 3],
    /// The admin service of the first one.
    url: String,
    directory: Directory,
}

impl Members {
    fn start(name: &str, store: &str) -> Self {
        let directory = Directory::new(name);
        let [addresses, admins] = [(); 2].map(|()| [(); 3].map(|()| free_address()));
        let nth = |all: &[String]| format!("$(echo {} | cut -d, -f$n)", all.join(","));
        let node = format!(
            "{} --lease 5s --interval 300ms",
            binary("cluster_node").display()
        );
        let script = block("--audit-key-file")
            .replace("cargo ", "# cargo ")
            .replace("target/debug/examples/cluster_node", &node)
            .replace("sqlite:cluster.db", store)
            .replace("127.0.0.1:808$n", &nth(&addresses))
            .replace("127.0.0.1:909$n", &nth(&admins));

        let shell = shell(&directory, &(script + "wait"))
            .process_group(0)
            .spawn()
            .unwrap();
        let members = Self {
            shell,
            addresses,
            url: format!("http://{}", admins[0]),
            directory,
        };

        until("a leader and three ready members", || {
            members.addresses.iter().all(|address| {
                let state = cluster_state(address);
                let members = state["members"].as_array().into_iter().flatten();
                state["leader"].is_string()
                    && members.filter(|member| member["ready"] == true).count() == 3
            })
        });
        members
    }

    /// Runs `script`, checks its exit code, and returns its output.
    #[track_caller]
    fn run(&self, script: &str, code: i32) -> String {
        let script = script.replace("http://127.0.0.1:9091", &self.url);
        let output = shell(&self.directory, &script)
            .env("URL", &self.url)
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{script}\n{text}");
        text
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.shell), Signal::KILL);
        let _ = self.shell.wait();
    }
}

/// A shell that stops at the first failure, and finds the `health` program.
/// `cargo test --workspace` builds it.
fn shell(directory: &Directory, script: &str) -> Command {
    let node = binary("cluster_node");
    let programs = node.ancestors().nth(2).unwrap().display();
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", &format!("PATH='{programs}':$PATH\n{script}")])
        .current_dir(directory.path("."));
    shell
}

/// `Null` without a response.
fn cluster_state(address: &str) -> Value {
    serde_json::from_str(&get(&format!("http://{address}/health/cluster")).1).unwrap_or_default()
}

#[tokio::test]
async fn the_commands_work_and_the_recipe_detects_a_cut_log_that_has_continued() {
    let server = postgres::start().await;
    let members = Members::start("guide-audit", &postgres::address("app", server.port));
    members.run(block("health step-down"), 0);
    members.run(&block("health config history").replace("60s", "1s"), 0);
    let recipe = block("health audit verify");
    assert!(members.run(recipe, 0).contains("intact"));

    let long = r#"printf '{"max_queue": 300}%300s\n' '' > long.json
        health config set $URL limits long.json --token-file ann.token
        health audit show $URL --token-file ann.token | grep "SHA-256 $(sha256sum long.json | cut -c-64)""#;
    members.run(long, 0);

    members.run(
        "echo not-the-token-of-ann > wrong; health members $URL --token-file wrong",
        1,
    );
    members.run(
        "grep 'wrong token' node-1.log; ! grep not-the-token node-1.log",
        0,
    );

    let cut = "UPDATE health_cluster SET version = version + 1, \
        value = convert_to((convert_from(value, 'UTF8')::jsonb - -1)::text, 'UTF8') WHERE key LIKE 'audit/%'";
    let sql = postgres::client(server.port).await;
    assert_eq!(sql.execute(cut, &[]).await.unwrap(), 1);
    members.run("health maintenance off $URL --token-file ann.token", 0);
    let output = members.run(recipe, 1);
    assert!(output.contains("the end was cut off"), "{output}");

    drop((members, sql));
    postgres::end(server);
}

#[test]
fn haproxy_sends_no_requests_to_a_member_in_maintenance() {
    let members = Members::start("guide-haproxy", "sqlite:cluster.db");
    // `cluster_node` has no agent, which HAProxy tolerates.
    let mut backend = block("backend shop").replace("inter 2s", "inter 100ms");
    let no_agent = health_testkit::server::free_port();
    for (name, address) in ["a", "b", "c"].iter().zip(&members.addresses) {
        let server = format!("{address} agent-port {no_agent}");
        backend = backend.replace(&format!("shop-{name}:8080 agent-port 7801"), &server);
    }
    let (mut proxy, front) = start_haproxy(&members.directory, &backend);

    for (state, expected) in [
        ("on", &["node-1", "node-3"][..]),
        ("off", &["node-1", "node-2", "node-3"]),
    ] {
        members.run(
            &format!("health maintenance {state} $URL --member node-2 --token-file ann.token"),
            0,
        );
        proxy.wait(&format!("only {expected:?} respond"), || {
            let ids = (0..6).filter_map(|_| Some(cluster_state(&front)["id"].as_str()?.to_owned()));
            ids.collect::<BTreeSet<_>>().iter().eq(expected)
        });
    }
}

/// Begins a transaction, and raises the fence. Returns the number of changed rows.
async fn fence(leader: &Client, epoch: i64) -> u64 {
    leader.batch_execute(block("BEGIN;")).await.unwrap();
    leader.execute(block("SET epoch"), &[&epoch]).await.unwrap()
}

async fn book(leader: &Client, epoch: i64, payment: &str) -> Result<u64, tokio_postgres::Error> {
    leader
        .execute(block("INTO bookings"), &[&epoch, &payment, &100_i64])
        .await
}

#[tokio::test]
async fn the_ledger_books_a_payment_once_and_outlasts_a_dead_leader() {
    let server = postgres::start().await;
    let connect = || postgres::client(server.port);
    let (a, b, c) = (connect().await, connect().await, connect().await);
    a.batch_execute(block("CREATE TABLE ledger")).await.unwrap();

    // Epochs start at the Unix time in milliseconds.
    let epoch = 1_800_000_000_000;
    for (leader, epoch) in [(&a, epoch), (&b, epoch + 1)] {
        assert_eq!(fence(leader, epoch).await, 1);
        leader.batch_execute("COMMIT").await.unwrap();
    }

    assert_eq!(book(&a, epoch, "rent").await.unwrap(), 0, "a late request");
    assert_eq!(book(&b, epoch + 1, "rent").await.unwrap(), 1);
    let retry = book(&b, epoch + 1, "rent").await.unwrap_err();
    assert_eq!(retry.code(), Some(&SqlState::UNIQUE_VIOLATION));

    // `b` falls silent while it holds the lock.
    b.batch_execute(block("BEGIN;")).await.unwrap();
    assert_eq!(book(&b, epoch + 1, "tax").await.unwrap(), 1);
    assert_eq!(fence(&c, epoch + 2).await, 1);
    assert_eq!(book(&c, epoch + 2, "tax").await.unwrap(), 1);
    c.batch_execute("COMMIT").await.unwrap();
    assert_eq!(fence(&a, epoch).await, 0, "a former leader");

    drop((a, b, c));
    postgres::end(server);
}

//! The operators' commands, against members with real stores.

use std::assert_matches;
use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use health_cluster::{Cluster, MemoryStore, Store};
use health_core::extension::{self, Extension, Field, Role};
use health_core::integration::extensions::extension_sections;
use health_core::{Health, Probe};
use health_http::admin::{AdminError, AdminServer};
use health_postgres::PostgresStore;
use health_testkit::authority::Authority;
use health_testkit::harness::until;
use health_testkit::input::marked;
use health_testkit::log::Log;
use health_testkit::server::{Server, free_port};
use health_testkit::{postgres, raw};
use serde_json::value::RawValue;
use tempfile::TempDir;

const ROLES: [&str; 3] = ["viewer", "operator", "admin"];

struct Node {
    health: Health,
    url: String,
    /// Has a token file for each role, and one named `wrong`.
    directory: TempDir,
}

impl Node {
    fn new(id: &str) -> Self {
        let directory = TempDir::new().unwrap();
        let health = Health::builder()
            .node_id(id)
            .maintenance_file(directory.path().join("down"))
            .build();
        health.start().unwrap();

        let url = format!("unix:{}/socket", directory.path().display());
        let node = Self {
            health,
            url,
            directory,
        };

        for name in ROLES.iter().chain(&["wrong"]) {
            node.write(name, &format!("secret-token-of-{name}\n"));
        }
        node.write(
            "operators",
            &ROLES
                .map(|role| format!("the-{role} {role} secret-token-of-{role}"))
                .join("\n"),
        );

        node.server().serve(&node.url).unwrap().detach();
        node
    }

    fn server(&self) -> AdminServer {
        AdminServer::new(&self.health, self.directory.path().join("operators"))
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.directory.path().join(file), text).unwrap();
    }

    /// Runs `health` with the words of `line`, and checks its exit code and its output.
    #[track_caller]
    fn expect(&self, token: &str, line: &str, code: i32, part: &str) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_health"));
        command
            .current_dir(&self.directory)
            .args(line.replace("URL", &self.url).split(' '));
        if !token.is_empty() {
            command.args(["--token-file", token]);
        }

        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && text.contains(part),
            "{token}: {line}: {text}"
        );
        assert!(!text.contains("secret-"), "{text}");
        text
    }

    /// The page's recent actions, each as `action | subject | outcome`.
    fn recent_actions(&self) -> Vec<String> {
        let mut sections = extension_sections(&self.health).into_values().flatten();
        let section = sections.find(|it| it.title == "Recent actions").unwrap();
        let rows = section.rows.iter().map(|row| {
            let subject = match &row.fields.first().unwrap().field {
                Field::Text(text) => text.as_str(),
                _ => "",
            };
            format!("{} | {subject} | {}", row.name, row.message)
        });
        rows.collect()
    }

    fn is_ready(&self) -> bool {
        self.health.verdict(Probe::Ready).passing
    }
}

async fn pair<S: Store>(store: impl AsyncFn() -> S) -> [Node; 2] {
    let nodes = ["a", "b"].map(Node::new);
    let mut clusters = Vec::new();
    for node in &nodes {
        let cluster = Cluster::builder(&node.health)
            .lease(Duration::from_secs(3))
            .interval(Duration::from_secs(1))
            .audit_key([7; 16])
            .join(store().await)
            .await
            .unwrap();
        let validate = |_: &u32| Ok::<_, String>(());
        cluster.register_config("limit", validate).await.unwrap();
        node.write("document", "7");
        until("a leader", || cluster.state().leader.is_some());
        clusters.push(cluster);
    }

    until("a leader and two ready members", || {
        clusters.iter().map(Cluster::state).all(|state| {
            state.leader.is_some()
                && state.members.iter().filter(|member| member.ready).count() == 2
        })
    });
    nodes
}

fn operate([a, b]: &[Node; 2]) {
    a.expect(
        "operator",
        "maintenance on URL --member b --reason disk --for 30m",
        0,
        "disk",
    );
    assert!(!b.is_ready());
    let members = a.expect("viewer", "members URL", 0, "s ago");
    let ends: Vec<_> = members.lines().map(|line| line.ends_with('Z')).collect();
    assert_eq!(ends, [false, false, true], "{members}");
    a.expect(
        "viewer",
        "members URL --json",
        0,
        r#""maintenance": "disk""#,
    );

    b.expect(
        "operator",
        "maintenance on URL --member a",
        1,
        "no ready member",
    );
    b.expect("operator", "maintenance on URL --member c", 1, "unknown");

    b.expect("operator", "maintenance off URL", 0, "yes");
    b.expect("operator", "step-down URL", 0, "LEADER");

    b.expect("viewer", "audit show URL", 0, r#"reason="disk""#);
    a.expect("viewer", "audit verify URL", 0, "intact");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_command_requires_its_role() {
    let store = MemoryStore::new();
    let [a, _b] = pair(async || store.clone()).await;

    for (line, required) in [
        ("members URL", 0),
        ("audit show URL", 0),
        ("audit verify URL", 0),
        ("config set URL limit document --expected 0", 2),
        ("config rollback URL limit 0", 2),
        (
            "config set URL limit document --watch 1s --threshold 0.5",
            2,
        ),
        ("config get URL limit", 0),
        ("config history URL limit", 0),
        ("step-down URL", 1),
        ("maintenance on URL", 1),
        ("maintenance off URL", 1),
    ] {
        a.expect("", line, 1, "token");
        a.expect("wrong", line, 1, "token");
        for (rank, role) in ROLES.into_iter().enumerate() {
            let (code, part) = if rank < required {
                (1, "requires the role")
            } else {
                (0, "")
            };
            a.expect(role, line, code, part);
        }
    }

    let log = a.expect("viewer", "audit show URL", 0, "the-viewer");
    assert_eq!(log.matches("`maintenance` requires").count(), 1, "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_names_the_subject_of_an_action_and_never_quotes_a_document() {
    let store = MemoryStore::new();
    let [a, b] = pair(async || store.clone()).await;

    a.write("document", r#""hunter2""#);
    a.expect("admin", "config set URL limit document", 1, "hunter2");
    a.expect("operator", "maintenance on URL --member b", 0, "");
    for expected in [
        "config-set | document limit | requested",
        "config | document limit | aborted: refused by the member `",
        "config-set | document limit | failed",
        "maintenance on | member b | done",
    ] {
        until(expected, || {
            b.recent_actions()
                .iter()
                .any(|row| row.starts_with(expected))
        });
    }

    for node in [&a, &b] {
        let sections = format!("{:?}", extension_sections(&node.health));
        assert!(!sections.contains("hunter2"), "{sections}");
    }

    a.expect("viewer", "audit show URL", 0, "hunter2");
    a.expect("viewer", "audit verify URL", 0, "intact");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_change_exits_with_its_verdict() {
    let store = MemoryStore::new();
    let [a, b] = pair(async || store.clone()).await;
    a.expect(
        "admin",
        "config set URL limit document --watch 1s",
        0,
        "passed",
    );

    std::thread::scope(|scope| {
        scope.spawn(|| {
            let line = "config set URL limit document --watch 10m --threshold 0";
            a.expect("admin", line, 1, "automatic rollback to version 1");
        });
        until("version 2", || {
            let state = b.health.check_state("config:limit").unwrap();
            state
                .details()
                .is_some_and(|details| details.get("version") == Some(&2.into()))
        });
        // A dropped reporter fails.
        drop(
            b.health
                .register_reporter(health_core::ReporterSpec::new("worker")),
        );
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_work_on_sqlite() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("cluster.db");
    operate(
        &pair(async || {
            health_sqlite::SqliteStore::open(&file, "shop")
                .await
                .unwrap()
        })
        .await,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_work_on_etcd() {
    let url = |port| format!("http://127.0.0.1:{port}");
    let server = Server::start(move |directory, port| {
        let mut etcd = Command::new("etcd");
        etcd.current_dir(directory)
            .args([
                "--listen-client-urls",
                &url(port),
                "--advertise-client-urls",
                &url(port),
            ])
            .args(["--listen-peer-urls", &url(free_port())]);
        etcd
    });

    operate(
        &pair(async || health_etcd::EtcdStore::connect(&url(server.port), "shop").unwrap()).await,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn on_postgres_an_outage_is_recorded_afterwards_and_an_edit_is_detected() {
    let server = postgres::start().await;
    let address = postgres::address("app", server.port);
    let nodes = pair(async || PostgresStore::connect(&address, "shop").unwrap()).await;
    operate(&nodes);
    let ([a, _], sql) = (&nodes, postgres::client(server.port).await);

    sql.batch_execute("BEGIN; LOCK health_cluster")
        .await
        .unwrap();
    a.expect("operator", "maintenance on URL", 1, "--force");
    assert!(a.is_ready());

    a.expect(
        "operator",
        "maintenance on URL --force --reason outage",
        0,
        "outage",
    );

    sql.batch_execute("COMMIT").await.unwrap();
    a.expect(
        "viewer",
        "audit show URL",
        0,
        r#"done maintenance="outage""#,
    );

    let line = format!("audit verify URL --head 999:{}", "0".repeat(64));
    a.expect("viewer", &line, 1, "cut off");

    let edit = "UPDATE health_cluster SET version = version + 1, \
        value = convert_to(replace(convert_from(value, 'UTF8'), 'disk', 'fan'), 'UTF8') WHERE key LIKE 'audit/%'";
    sql.batch_execute(edit).await.unwrap();
    a.expect("viewer", "audit verify URL", 1, "entry 2 was changed");
    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn maintenance_works_without_a_cluster_and_does_not_override_the_file() {
    let node = Node::new("a");
    node.expect("admin", "maintenance on URL --member b", 1, "other members");
    node.expect("admin", "maintenance off URL --for 1s", 2, "--for");
    node.expect("viewer", "maintenance on URL", 1, "requires the role");

    node.expect("admin", "maintenance on URL", 0, "operator");
    assert!(!node.is_ready());
    node.expect("admin", "maintenance off URL", 0, "yes");

    node.write("down", "");
    until("maintenance", || !node.is_ready());
    node.expect("admin", "maintenance off URL", 1, "maintenance file");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_applies_at_once_despite_a_malformed_line() {
    let node = Node::new("a");
    node.write("operators", "typo\nann admin secret-token-of-wrong");
    node.expect("admin", "maintenance on URL", 1, "token");
    node.expect("wrong", "maintenance on URL", 0, "");

    node.write("operators", "");
    node.expect("wrong", "maintenance on URL", 1, "token");
}

/// Its `members` command returns how many others were running at its start.
struct SlowReads;

impl Extension for SlowReads {
    fn commands(&self) -> Vec<extension::Command> {
        static RUNNING: AtomicUsize = AtomicUsize::new(0);
        let read = |_, _: serde_json::Value| async {
            let others = RUNNING.fetch_add(1, Ordering::SeqCst);
            tokio::time::sleep(Duration::from_millis(100)).await;
            RUNNING.fetch_sub(1, Ordering::SeqCst);
            Ok(others)
        };
        vec![extension::Command::new("members", Role::Viewer, read)]
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn viewers_take_turns() {
    let node = Node::new("a");
    node.health.attach("slow", SlowReads).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let others = node.expect("viewer", "members URL --json", 0, "");
                assert!(others.trim().parse::<usize>().unwrap() < 2, "{others}");
            });
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_outlives_its_client() {
    let store = MemoryStore::new();
    let [a, b] = pair(async || store.clone()).await;

    let mut client =
        std::os::unix::net::UnixStream::connect(a.directory.path().join("socket")).unwrap();
    let request = "POST /commands/maintenance HTTP/1.1\r\nauthorization: Bearer secret-token-of-admin\r\n\
        content-length: 24\r\n\r\n{\"on\":true,\"member\":\"b\"}";
    std::io::Write::write_all(&mut client, request.as_bytes()).unwrap();
    drop(client);

    until("the result", || {
        a.expect("viewer", "audit show URL", 0, "").contains("done")
    });
    assert!(!b.is_ready());
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_cross_the_network_only_with_verified_tls() {
    let (mut node, authority) = (Node::new("a"), Authority::new());
    assert_matches!(
        node.server().serve("0.0.0.0:0"),
        Err(AdminError::NeedsTls(_))
    );

    let error = node.server().tls("", "").serve("localhost:0").unwrap_err();
    assert_matches!(error, AdminError::Tls(_));
    assert_eq!(format!("{error:?}"), error.to_string());

    let identity = authority.issue("localhost", 30);
    let server = node.server().tls(&identity.certificate, &identity.key);
    let server = server.serve("localhost:0").unwrap();
    node.url = format!(
        "https://localhost:{}",
        server.local_addr().tcp().unwrap().port()
    );
    node.write("ca", &authority.root);

    node.expect("admin", "maintenance on URL", 1, "certificate");
    node.expect("admin", "maintenance on URL --ca-file ca", 0, "");
    node.expect("admin", "maintenance off URL --insecure", 0, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_sent_unencrypted_only_to_loopback_or_with_insecure() {
    let mut node = Node::new("a");
    let server = node.server().serve("127.0.0.1:0").unwrap();
    let port = server.local_addr().tcp().unwrap().port();

    node.url = format!("http://127.0.0.1:{port}");
    node.expect("admin", "maintenance on URL", 0, "");

    // These hosts do not count as loopback, although a connection would stay on this machine.
    for host in ["shop.localhost", "0.0.0.0"] {
        node.url = format!("http://{host}:{port}");
        node.expect("admin", "maintenance off URL", 2, "unencrypted");
    }
    node.expect("admin", "maintenance off URL --insecure", 0, "");
}

/// Its `step-down` command fails with a password.
struct QuotesPassword;

impl Extension for QuotesPassword {
    fn commands(&self) -> Vec<extension::Command> {
        let fail = |_, _: serde_json::Value| async {
            Err::<(), _>(extension::CommandError::new("password=hunter2"))
        };
        vec![extension::Command::new("step-down", Role::Operator, fail)]
    }
}

#[tokio::test]
async fn passwords_in_arguments_and_errors_are_redacted() {
    let log = Log::default();
    let _capture = log.capture();
    let node = Node::new("a");
    node.health.attach("quotes", QuotesPassword).unwrap();

    // The server needs this thread, whose log is captured.
    let commands = tokio::task::spawn_blocking(move || {
        node.expect("admin", "maintenance on URL --reason token=hunter2", 0, "");
        node.expect("admin", "step-down URL", 1, "password=***");
    });
    commands.await.unwrap();

    let text = log.lines_with("audit").concat();
    assert!(text.contains("token=***") && text.contains("password=***"));
    assert!(!text.contains("hunter2"), "{text}");
}

/// A cluster of one member, which leads.
async fn single() -> (Node, Cluster) {
    let node = Node::new("a");
    let cluster = Cluster::builder(&node.health)
        .lease(Duration::from_secs(3))
        .interval(Duration::from_secs(1))
        .audit_key([7; 16]);
    let cluster = cluster.join(MemoryStore::new()).await.unwrap();
    until("the leader", || cluster.is_leader());
    (node, cluster)
}

/// Runs a command that succeeds, and returns one field of its result.
fn field(node: &Node, line: &str, name: &str) -> serde_json::Value {
    let output = node.expect("admin", &format!("{line} --json"), 0, name);
    let mut result: serde_json::Value = serde_json::from_str(&output).unwrap();
    result.get_mut(name).unwrap().take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capital_m_is_refused_as_a_unit() {
    let node = Node::new("a");
    for line in [
        "maintenance on URL --for 30M",
        "maintenance on URL --for 1h30M",
        "config set URL limit operators --watch 5M",
        "members URL --timeout 1M",
        "probe URL --wait 1M",
    ] {
        node.expect("admin", line, 2, "`m` for minutes");
    }
    assert!(node.is_ready());

    for time in ["30m", "1h30min", "1800", "1month"] {
        node.expect("admin", &format!("maintenance on URL --for {time}"), 0, "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_maintenance_is_shown() {
    let store = MemoryStore::new();
    let [member, _other] = pair(async || store.clone()).await;
    let alone = Node::new("a");

    for (node, options) in [(&alone, ""), (&member, ""), (&member, " --force")] {
        let line = format!("maintenance on URL{options}");
        let before = SystemTime::now() - Duration::from_secs(1);
        let end = field(node, &format!("{line} --for 30m"), "until");
        let start = humantime::parse_rfc3339(end.as_str().unwrap()).unwrap();
        let start = start - Duration::from_mins(30);
        assert!((before..=SystemTime::now()).contains(&start), "{end}");

        node.expect(
            "admin",
            &format!("{line} --for 999999years"),
            0,
            "9999-12-31",
        );
        assert!(field(node, &line, "until").is_null());
        assert!(field(node, "maintenance off URL", "until").is_null());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn heads_are_read_as_people_type_them_and_still_reveal_a_cut() {
    let (node, _cluster) = single().await;
    let [first, second] = [(); 2].map(|()| {
        node.expect("admin", "maintenance off URL", 0, "");
        let head = field(&node, "audit verify URL", "head");
        head.as_str().unwrap().to_owned()
    });
    let verify = |heads: &str, code, part| {
        let line = format!("audit verify URL --head {heads}");
        node.expect("viewer", &line, code, part);
    };

    let mac = second.split_once(':').unwrap().1;
    for separator in [",", ",\t", "\r\n", "\r", " --head "] {
        verify(&format!("{first}{separator}{second},"), 0, "intact");
        verify(&format!("999:{mac}{separator}{second}"), 1, "cut off");
        verify(&format!("{second}{separator}1:{mac}"), 1, "differs");
    }
    verify(&second.to_uppercase(), 0, "intact");

    let shortened = first.strip_suffix(|_| true).unwrap();
    for wrong in [shortened, &format!("{first};{second}"), mac, "1:", ","] {
        verify(wrong, 2, "NUMBER:MAC");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_with_an_invalid_head_is_a_bad_request() {
    let (node, _cluster) = single().await;
    let beyond_the_end = format!("999:{}", "0".repeat(64));
    for (head, status) in [("1:abc", "400"), (&beyond_the_end, "409")] {
        let body = serde_json::json!({ "head": head }).to_string();
        let request = format!(
            "POST /commands/audit-verify HTTP/1.1\r\nauthorization: Bearer secret-token-of-viewer\r\n\
             connection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let socket = node.directory.path().join("socket");
        let mut client = std::os::unix::net::UnixStream::connect(socket).unwrap();
        std::io::Write::write_all(&mut client, request.as_bytes()).unwrap();

        let response = std::io::read_to_string(client).unwrap();
        assert_eq!(response.split(' ').nth(1), Some(status), "{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_comes_back_as_it_was_set() {
    let (node, cluster) = single().await;
    let received = cluster.register_config::<Option<Box<RawValue>>>("any", |_| Ok(()));
    let received = received.await.unwrap();
    let assert_active = |text: &str| {
        for line in ["get URL any", "get URL any --json", "history URL any"] {
            node.expect("viewer", &format!("config {line}"), 0, text);
        }
        let received = received.borrow().clone().flatten().unwrap();
        assert_eq!(received.get(), text);
    };

    let numbers =
        r#"{"z": 0.21291890726713458, "a": [18446744073709551617, 1.50, 1e3], "m": "a  b"}"#;
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    for text in [numbers, &nested(127)] {
        node.write("document", text);
        node.expect("admin", "config set URL any document", 0, "");
        assert_active(text);
    }
    node.expect("admin", "config rollback URL any 1", 0, "");
    assert_active(numbers);

    node.write("document", &nested(128));
    node.expect("admin", "config set URL any document", 1, "recursion limit");
}

#[tokio::test(flavor = "multi_thread")]
async fn json_output_escapes_what_could_garble_a_terminal() {
    let (node, cluster) = single().await;
    let registered = cluster.register_config("word", |_: &Vec<String>| Ok(()));
    registered.await.unwrap();
    let word = "é\u{9b}2J\u{202e}\u{7f}";
    node.write("document", &format!("[\r\n\t\"{word}\",\r\"b\"]"));
    node.expect("admin", "config set URL word document", 0, "");

    for line in ["config get URL word", "config history URL word"] {
        let escaped = "[\r\n\t\"é\\u009b2J\\u202e\\u007f\",\n\"b\"]";
        node.expect("viewer", &format!("{line} --json"), 0, escaped);
    }
    let document = field(&node, "config get URL word", "document");
    assert_eq!(document, serde_json::json!([word, "b"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_and_the_hash_of_a_document_are_those_of_its_text_in_utf8() {
    let (node, cluster) = single().await;
    let registered = cluster.register_config("word", |_: &String| Ok(()));
    registered.await.unwrap();
    let file = node.directory.path().join("document");
    let largest = format!("\"{}\"", "a".repeat((64 << 10) - 2));

    node.write("document", &largest);
    let hash = Command::new("sha256sum").arg(&file).output().unwrap();
    let hash = String::from_utf8_lossy(&hash.stdout[..64]).into_owned();
    let [utf8, utf16, _] = marked(&largest);
    for content in [utf8, utf16] {
        fs::write(&file, content).unwrap();
        node.expect("admin", "config set URL word document", 0, "");
    }
    // Each command has two entries.
    let log = node.expect("viewer", "audit show URL", 0, "");
    let lines = log.lines().filter(|line| line.contains(&hash));
    assert_eq!(lines.count(), 4, "{log}");

    node.write("document", &(largest + "\n"));
    node.expect("admin", "config set URL word document", 2, "64 KiB");
}

#[test]
fn a_response_that_is_too_large_is_named() {
    let rows = "{},".repeat(2 << 20);
    let port = raw::serve_http(move |mut stream, _| {
        let response = format!("HTTP/1.1 200 OK\r\n\r\n[{rows}{{}}]");
        let _ = std::io::Write::write_all(&mut stream, response.as_bytes());
        raw::hang(&stream);
    });

    let output = crate::health(&["members", &format!("http://127.0.0.1:{port}")]);
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(error.contains("larger than 4 MiB"), "{error}");
}

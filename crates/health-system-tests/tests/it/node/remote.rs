//! `--check` watches real servers.

use health_testkit::postgres::{self, admin, admin_address};

use crate::process::Node;

#[test]
fn tcp_and_http_checks_follow_their_server() {
    for scheme in ["tcp", "http"] {
        let server = Node::start(&[]);
        let url = match scheme {
            "tcp" => server.address.replace("http", "tcp"),
            _ => format!("{}/live", server.address),
        };
        let node = Node::start(&["--check", &format!("peer={url}:critical")]);
        node.wait_for("/ready", 200);
        drop(server);
        assert!(node.wait_for("/ready", 503).contains("peer"), "{url}");
    }
}

#[tokio::test]
async fn a_critical_database_that_is_down_exits_with_70() {
    let database = postgres::start().await;
    let check = format!("--check=db={}:critical", admin_address(database.port));
    let stderr = tempfile::NamedTempFile::new().unwrap();
    let node = Node::start_by(
        std::process::Command::new("sh")
            .args(["-c", "exec \"$@\" 2>\"$0\""])
            .arg(stderr.path())
            .arg(crate::process::binary("node"))
            .args([&check, "--listen=127.0.0.1:0", "--drain-delay=0"])
            .args([
                "--critical-mode=enforce",
                "--critical-sustained=1s",
                "--critical-grace=0",
            ]),
    );
    node.wait_for("/ready", 200);

    postgres::end(database);
    let (status, _) = node.end();
    let report = std::fs::read_to_string(stderr).unwrap();
    assert_eq!(status.code(), Some(70), "{report}");
    assert!(report.contains("critical check `db`"), "{report}");
}

#[tokio::test]
async fn a_standby_whose_replay_is_paused_is_stalled() {
    let primary = postgres::start().await;
    let standby = postgres::start_standby(&primary);
    let node = Node::start(&[
        "--replicas=1",
        &format!("--check=a={}", admin_address(primary.port)),
        &format!("--check=b={}:replica", admin_address(standby.port)),
    ]);

    let wait_for = |stalled: u8, code| {
        for follower in ["a:walreceiver", "b:replica"] {
            node.wait_until("/metrics", |_, body| {
                let mut series = body
                    .lines()
                    .filter(|line| line.contains(r#"condition="stalled""#));
                series.any(|line| line.contains(follower) && line.ends_with(&format!(" {stalled}")))
            });
        }
        node.wait_for("/health/checks/lag", code);
    };
    let execute = async |port, sql| admin(port).await.batch_execute(sql).await.unwrap();
    wait_for(0, 200);

    execute(standby.port, "SELECT pg_wal_replay_pause()").await;
    execute(
        primary.port,
        "CREATE TABLE load AS SELECT generate_series(1, 10000)",
    )
    .await;
    wait_for(1, 503);

    execute(standby.port, "SELECT pg_wal_replay_resume()").await;
    wait_for(0, 200);

    postgres::end(standby);
    postgres::end(primary);
}

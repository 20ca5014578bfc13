//! The check of a member, with a client of the service and with one of its own.

use std::time::Duration;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, ConnectOptions};
use health_core::{CheckExt, CheckState, CheckStatus, Registration};
use health_etcd::{ConnectionSource, EtcdCheck};

use crate::{client, endpoint, member, start, wait_for_leader};
use health_testkit::assertions::{SECRET, assert_run_unhealthy, assert_unhealthy, detail};
use health_testkit::harness::{Monitored, result};
use health_testkit::server::{Server, free_port};

/// A check whose status follows each run.
fn without_hysteresis(check: EtcdCheck) -> Registration {
    check.thresholds(1, 1)
}

fn connect(server: &Server) -> EtcdCheck {
    EtcdCheck::connect(&endpoint(server)).unwrap()
}

/// A check with a password that must not appear in any message.
fn with_secret(endpoint: &str) -> EtcdCheck {
    let options = |options: ConnectOptions| options.with_user("root", SECRET);
    EtcdCheck::new(ConnectionSource::connect_with(endpoint, options).unwrap())
}

#[tokio::test]
async fn a_member_of_a_quorum_is_healthy() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    for check in [connect(&server), EtcdCheck::new(client(&server).await)] {
        let state = result(check).await;
        assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
        assert!(detail(&state, "latency_ms").parse::<f64>().unwrap() > 0.0);
        assert!(detail(&state, "db_size_bytes").parse::<u64>().unwrap() > 0);
        assert!(detail(&state, "db_used_bytes").parse::<u64>().unwrap() > 0);
        assert_eq!(detail(&state, "is_leader"), "true");
        assert_eq!(detail(&state, "alarms"), "[]");
    }
}

#[tokio::test]
async fn wrong_credentials_are_reported_and_not_shown() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let mut admin = client(&server).await;
    admin.user_add("root", "right", None).await.unwrap();
    admin.user_grant_role("root", "root").await.unwrap();
    admin.user_add("guest", "right", None).await.unwrap();
    admin.auth_enable().await.unwrap();

    // The `guest` user may read nothing, but the quorum answers.
    let endpoint = endpoint(&server);
    for user in ["root", "guest"] {
        let options = |options: ConnectOptions| options.with_user(user, "right");
        for source in [
            ConnectionSource::connect_with(&endpoint, options),
            ConnectionSource::connect(&format!("http://{user}:r%69ght@{endpoint}")),
            // Credentials in the URL replace those in the options.
            ConnectionSource::connect_with(&format!("{user}:right@{endpoint}"), |options| {
                options.with_user("root", SECRET)
            }),
        ] {
            let state = result(EtcdCheck::new(source.unwrap())).await;
            assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
        }
    }
    assert_run_unhealthy(with_secret(&endpoint), "authentication failed").await;
    let in_the_url = format!("http://root:{SECRET}@{endpoint}");
    let in_the_url = EtcdCheck::connect(&in_the_url).unwrap();
    assert_run_unhealthy(in_the_url, "authentication failed").await;
    assert_run_unhealthy(connect(&server), "user name is empty").await;
}

#[tokio::test]
async fn an_unreachable_server_is_unhealthy() {
    let check = |scheme: &str| with_secret(&format!("{scheme}127.0.0.1:{}", free_port()));
    assert_run_unhealthy(check("http://"), "cannot be reached").await;
    assert_run_unhealthy(check("https://"), "cannot be reached").await;
    let nowhere = format!("http://root:{SECRET}@db.invalid:2379");
    assert_run_unhealthy(EtcdCheck::connect(&nowhere).unwrap(), "cannot be reached").await;
}

#[tokio::test]
async fn an_alarm_is_unhealthy_until_it_is_disarmed() {
    let server = start(&["--quota-backend-bytes", "100000"]);
    wait_for_leader(&server).await;
    let monitored = Monitored::start(without_hysteresis(connect(&server)));
    let mut filling = client(&server).await;
    let mut filled = 0;
    while filling.put("key", vec![0; 10_000], None).await.is_ok() {
        filled += 1;
        assert!(filled < 1000);
    }
    let state = monitored
        .run_until("the alarm", |state| !state.is_healthy())
        .await;
    assert_unhealthy(&state, "space quota");
    assert_eq!(detail(&state, "alarms"), "[\"NOSPACE\"]");

    let (disarm, space) = (AlarmAction::Deactivate, AlarmType::Nospace);
    let raised = filling.alarm(AlarmAction::Get, space, None).await.unwrap();
    let mut options = AlarmOptions::new();
    options.with_member(raised.alarms()[0].member_id());
    filling.alarm(disarm, space, Some(options)).await.unwrap();
    monitored
        .run_until("the end of the alarm", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

#[tokio::test]
async fn a_member_without_a_quorum_is_unhealthy() {
    let peers = [("one", free_port()), ("two", free_port())];
    let start = move |name: &'static str| {
        Server::start(move |directory, port| member(directory, port, name, &peers))
    };
    // Neither member accepts clients before both run.
    let two = std::thread::spawn(move || start("two"));
    let one = start("one");
    let mut two = two.join().unwrap();
    wait_for_leader(&one).await;

    let monitored =
        Monitored::start(without_hysteresis(connect(&one)).timeout(Duration::from_secs(2)));
    monitored
        .run_until("the quorum", CheckState::is_healthy)
        .await;
    two.kill();
    monitored
        .run_until("the loss of the leader", |state| {
            state.message().contains("no leader")
        })
        .await;
    two.restart();
    monitored
        .run_until("the quorum", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

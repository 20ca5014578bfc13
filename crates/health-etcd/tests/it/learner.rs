//! A learner among the endpoints serves almost no request, but the other members do.

use std::assert_matches;
use std::future::ready;

use etcd_client::MemberAddOptions;
use health_checks::distributed::KeyValueCheck;
use health_cluster::{Store, StoreError};
use health_core::{CheckExt, CheckStatus};
use health_etcd::{EtcdCheck, EtcdKeyValue, EtcdStore};
use health_testkit::assertions::failed_with;
use health_testkit::harness::{Monitored, WAIT_LIMIT, result};
use health_testkit::server::{Server, free_port};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use crate::{client, endpoint, grpc_proxy, member, wait_for_leader};

async fn start_voter_and_learner() -> (Server, Server) {
    let peers = [("voter", free_port()), ("learner", free_port())];
    let [founder, (_, peer)] = peers;
    let voter = Server::start(move |directory, port| member(directory, port, "voter", &[founder]));
    wait_for_leader(&voter).await;

    let options = MemberAddOptions::new().with_is_learner();
    let mut admin = client(&voter).await;
    let added = admin.member_add([format!("http://127.0.0.1:{peer}")], Some(options));
    added.await.unwrap();
    let learner = Server::start(move |directory, port| {
        let mut command = member(directory, port, "learner", &peers);
        command.args(["--initial-cluster-state", "existing"]);
        command
    });
    (voter, learner)
}

/// Since version 3.6, a learner refuses with `FailedPrecondition` instead of `Unavailable`.
async fn with_the_code_of_3_6(learner: &Server) -> String {
    let proxy = grpc_proxy::start(learner.port, |_, response| {
        ready(Ok(match Status::from_header_map(response.headers()) {
            Some(status) if status.message().contains("learner") => {
                Status::failed_precondition(status.message()).into_http()
            }
            _ => response.map(Body::new),
        }))
    });
    proxy.await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_is_skipped() {
    let (voter, learner) = start_voter_and_learner().await;
    for (learner, code) in [
        (endpoint(&learner), "Unavailable"),
        (with_the_code_of_3_6(&learner).await, "FailedPrecondition"),
    ] {
        let refusal = format!("{code}: etcdserver: rpc not supported for learner");
        let alone = Monitored::start(EtcdCheck::connect(&learner).unwrap().thresholds(1, 1));
        alone
            .run_until("a refusal", |state| failed_with(state, &refusal))
            .await;
        alone.stop().await;

        // Each client is new, so its first request goes to the learner.
        let both = format!("{learner},{}", endpoint(&voter));
        for endpoints in [both.clone(), format!("shop:secret@{both}")] {
            let state = result(EtcdCheck::connect(&endpoints).unwrap()).await;
            assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
        }
        let state = result(KeyValueCheck::new(EtcdKeyValue::connect(&both).unwrap())).await;
        // A slow round trip degrades the key-value check.
        assert_matches!(
            state.status(),
            CheckStatus::Healthy | CheckStatus::Degraded,
            "{state:?}"
        );

        // On a busy machine a write may be sent twice, and its result is then in doubt.
        let store = || EtcdStore::connect(&both, code).unwrap();
        let written = store().put("leader", None, b"a").await;
        assert!(
            !matches!(written, Err(StoreError::Refused(_))),
            "{written:?}"
        );
        assert_eq!(store().get("leader").await.unwrap().unwrap().value, b"a");

        // The learner has not applied the write, so the conflict is certain.
        let conflict = async {
            while !matches!(
                store().put("leader", None, b"b").await,
                Err(StoreError::Conflict)
            ) {}
        };
        timeout(WAIT_LIMIT, conflict).await.unwrap();
    }

    // Any other failed precondition is final.
    let proxy = grpc_proxy::start(voter.port, |_, _| {
        let status = Status::failed_precondition("etcdserver: user name not found");
        ready(Ok(status.into_http()))
    });
    let store = EtcdStore::connect(&format!("{0},{0}", proxy.await), "shop").unwrap();
    let read = store.get("leader").await;
    assert_matches!(read, Err(StoreError::Refused(_)));
}

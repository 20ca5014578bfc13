//! If a run leaves its key in the store, the next run deletes it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_checks::distributed::KeyValueCheck;
use health_core::{Check, CheckContext, CheckStatus, Outcome, Registration, model::Cause};
use health_testkit::faults::{Fault, FaultyKeyValue};
use tokio::time::timeout;

use crate::harness::{Monitored, result};
use crate::support::detail;

/// Drops each run after a second.
struct DropsRuns(Arc<dyn Check>);

#[async_trait]
impl Check for DropsRuns {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let run = timeout(Duration::from_secs(1), self.0.check(cx)).await;
        run.unwrap_or_else(|_| Outcome::unhealthy("dropped"))
    }
}

#[tokio::test(start_paused = true)]
async fn the_key_of_a_dropped_run_is_deleted_by_the_next_run() {
    let store = FaultyKeyValue::default();
    let registration: Registration = KeyValueCheck::new(store.clone()).into();
    let check = Monitored::start(registration.wrap(DropsRuns));

    for faults in [store.on_put(), store.on_get(), store.on_delete()] {
        faults.always(Fault::HangAfter);
        assert!(!check.run_now().await.is_healthy());
        faults.always(Fault::None);
        assert!(store.keys().len() <= 1, "{:?}", store.keys());

        let state = check.run_now().await;
        assert!(state.is_healthy(), "{state:?}");
        assert_eq!(store.keys(), [""; 0]);
    }
    check.stop().await;
}

#[tokio::test(start_paused = true)]
async fn keys_that_cannot_be_deleted_do_not_add_up() {
    use CheckStatus::{Degraded, Unhealthy};
    for (fault, cause, refused) in [
        (
            Fault::Fail,
            Cause::Reported,
            "deleting the key of an earlier run failed: deleting failed: injected by the test",
        ),
        (
            Fault::Hang,
            Cause::Timeout,
            "deleting the key of an earlier run timed out after 15 s",
        ),
    ] {
        let store = FaultyKeyValue::default();
        store.on_delete().always(fault);
        let check = Monitored::start(KeyValueCheck::new(store.clone()));

        for (status, cause, message) in [
            (Degraded, Cause::Reported, "the next run will try again"),
            (Unhealthy, cause, refused),
            (Unhealthy, cause, refused),
        ] {
            let state = check.run_now().await;
            assert_eq!(
                (state.status(), state.cause()),
                (status, cause),
                "{state:?}"
            );
            assert!(state.message().contains(message), "{state:?}");
            assert_eq!(store.keys().len(), 1);
        }

        store.on_delete().always(Fault::None);
        assert!(check.run_now().await.is_healthy());
        assert_eq!(store.keys(), [""; 0]);
        check.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_hangs_is_a_timeout_in_each_run() {
    let store = FaultyKeyValue::default();
    for operation in [store.on_put(), store.on_delete()] {
        operation.always(Fault::Hang);
    }
    let check = Monitored::start(KeyValueCheck::new(store.clone()));

    for message in [
        "putting timed out after 15 s",
        "deleting the key of an earlier run timed out after 15 s",
        "deleting the key of an earlier run timed out after 15 s",
    ] {
        let state = check.run_now().await;
        assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
        assert_eq!(state.cause(), Cause::Timeout, "{state:?}");
        assert_eq!(state.message(), message);
        assert_eq!(detail(&state, "result"), "timeout");
    }

    for operation in [store.on_put(), store.on_delete()] {
        operation.always(Fault::None);
    }
    let state = check.run_now().await;
    assert!(state.is_healthy(), "{state:?}");
    assert_eq!(store.keys(), [""; 0]);
    check.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_put_without_an_answer_is_deleted_twice() {
    let store = FaultyKeyValue::default();
    store.on_put().script([Fault::Fail], Fault::None);
    store.on_get().always(Fault::Drop);
    let deletes = store.on_delete();
    // The first run deletes its key. The second run deletes that key again, and fails to delete its
    // own.
    deletes.script([Fault::None, Fault::None], Fault::Fail);
    let check = Monitored::start(KeyValueCheck::new(store.clone()));

    for keys in [0, 1] {
        check.run_now().await;
        assert_eq!(store.keys().len(), keys);
    }
    check.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_key_has_the_prefix_the_time_and_an_id() {
    let store = FaultyKeyValue::default();
    store.on_delete().always(Fault::Drop);
    let check = KeyValueCheck::new(store.clone()).prefix("orders-probe");
    result(check).await;

    let keys = store.keys();
    let parts: Vec<_> = keys[0].split('/').collect();
    let [prefix, seconds, id] = parts.as_slice() else {
        panic!("{keys:?}");
    };
    let age = std::time::SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_secs()
        - seconds.parse::<u64>().unwrap();
    assert!(*prefix == "orders-probe" && age < 3600, "{keys:?}");
    assert!(id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()));
}

//! The round trip through a key-value store, with every fault.

use std::time::Duration;

use health_checks::distributed::KeyValueCheck;
use health_core::{CheckStatus, Registration, model::Cause};
use health_testkit::faults::{Fault, FaultyKeyValue};

use crate::harness::result;
use crate::support::problem;
use crate::support::{detail, ms, secs};

#[allow(clippy::too_many_lines, reason = "a table")]
#[tokio::test(start_paused = true)]
async fn each_fault_has_its_own_message_and_leaves_no_key() {
    use Cause::{Panic, Reported, Timeout};
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    let none = Fault::None;

    for (put, get, status, cause, word, message) in [
        (none, none, Healthy, Reported, "ok", "the value took 0 ms"),
        (
            Fault::Drop,
            none,
            Unhealthy,
            Timeout,
            "timeout",
            "did not arrive within 100 ms",
        ),
        (
            Fault::Delay(ms(95)),
            none,
            Healthy,
            Reported,
            "ok",
            "the value took 100 ms",
        ),
        (
            Fault::Delay(ms(150)),
            none,
            Unhealthy,
            Timeout,
            "timeout",
            "did not arrive within 100 ms",
        ),
        (
            Fault::Corrupt,
            none,
            Unhealthy,
            Reported,
            "corrupt",
            "integrity violation",
        ),
        (
            Fault::Fail,
            none,
            Unhealthy,
            Reported,
            "failed",
            "putting failed",
        ),
        (
            Fault::Hang,
            none,
            Unhealthy,
            Timeout,
            "timeout",
            "putting timed out after 15 s",
        ),
        (
            Fault::HangAfter,
            none,
            Unhealthy,
            Timeout,
            "timeout",
            "putting timed out after 15 s",
        ),
        (
            none,
            Fault::Drop,
            Unhealthy,
            Timeout,
            "timeout",
            "did not arrive within 100 ms",
        ),
        (
            none,
            Fault::Delay(ms(900)),
            Healthy,
            Reported,
            "ok",
            "the value took 900 ms",
        ),
        (
            none,
            Fault::Delay(secs(2)),
            Degraded,
            Reported,
            "ok",
            "the value took 2 s, limit 1 s",
        ),
        (
            none,
            Fault::Delay(secs(16)),
            Unhealthy,
            Timeout,
            "timeout",
            "getting timed out",
        ),
        (
            none,
            Fault::Corrupt,
            Unhealthy,
            Reported,
            "corrupt",
            "integrity violation",
        ),
        (
            none,
            Fault::Fail,
            Unhealthy,
            Reported,
            "failed",
            "getting failed",
        ),
        (
            none,
            Fault::Hang,
            Unhealthy,
            Timeout,
            "timeout",
            "getting timed out after 15 s",
        ),
        (Fault::Panic, none, Unhealthy, Panic, "", "check panicked"),
    ] {
        let store = FaultyKeyValue::default();
        store.on_put().always(put);
        store.on_get().always(get);

        let state = result(KeyValueCheck::new(store.clone())).await;
        let case = format!("{put:?} {get:?}: {state:?}");
        assert_eq!((state.status(), state.cause()), (status, cause), "{case}");
        assert!(state.message().contains(message), "{case}");
        assert_eq!(
            detail(&state, "result").as_str().unwrap_or_default(),
            word,
            "{case}"
        );
        assert!(store.keys().is_empty(), "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_value_is_healthy_within_the_limit() {
    for (propagation, delay, looks, healthy) in [
        (ms(500), ms(450), 10, true),
        (ms(500), ms(550), 11, false),
        (Duration::ZERO, Duration::ZERO, 1, true),
        (Duration::ZERO, ms(1), 1, false),
        (Duration::MAX, secs(10), 11, false),
    ] {
        let store = FaultyKeyValue::default();
        store.on_put().always(Fault::Delay(delay));
        let check = KeyValueCheck::new(store.clone()).propagation(propagation);

        let state = result(check).await;
        assert_eq!(state.is_healthy(), healthy, "{state:?}");
        assert_eq!(detail(&state, "looks"), looks, "{state:?}");
        assert!(store.keys().is_empty(), "{state:?}");
    }
}

#[test]
fn constructors_validate_and_default() {
    let check = || KeyValueCheck::new(FaultyKeyValue::default());
    for prefix in ["", "two words", "ümlaut", "line\nbreak", &"p".repeat(129)] {
        let refused = problem(check().prefix(prefix)).unwrap();
        assert!(refused.contains("prefix"), "{refused}");
    }
    assert!(problem(check().limits(Duration::ZERO, secs(1))).is_some());
    assert!(problem(check().limits(secs(2), secs(1))).is_some());

    let registration: Registration = check().into();
    let spec = registration.spec();
    assert_eq!(
        (spec.name(), spec.interval(), spec.timeout(),),
        ("key-value", secs(90), secs(20))
    );
}

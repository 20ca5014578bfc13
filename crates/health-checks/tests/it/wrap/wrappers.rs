//! Each wrapper around checks that answer, hang and panic.

use health_checks::wrap::Wrap;
use health_core::{CheckExt, CheckStatus, Outcome, Registration, Status};

use super::{Behavior, degraded, healthy, part, unhealthy};
use crate::harness::result;
use crate::support::{ms, secs};

#[tokio::test(start_paused = true)]
async fn statuses_are_changed_but_a_panic_or_timeout_stays_unhealthy() {
    use Status::{Healthy, Unhealthy};
    for (behavior, mapped) in [
        (healthy(), Healthy),
        (degraded(), Healthy),
        (unhealthy(), Healthy),
        (Behavior::Panic, Unhealthy),
        (Behavior::Hang, Unhealthy),
        (Behavior::PanicOnDrop, Unhealthy),
        (Behavior::Return(Outcome::timeout("late")), Unhealthy),
    ] {
        let state = result(part("c", behavior.clone()).map_status(|_| Healthy)).await;
        assert_eq!(state.status, Some(mapped).into(), "{behavior:?}: {state:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_check_is_degraded() {
    for (behavior, status) in [
        (
            Behavior::After(ms(499), Outcome::healthy()),
            CheckStatus::Healthy,
        ),
        (
            Behavior::After(ms(500), Outcome::healthy()),
            CheckStatus::Degraded,
        ),
        (
            Behavior::After(ms(500), Outcome::unhealthy("no")),
            CheckStatus::Unhealthy,
        ),
        (Behavior::Hang, CheckStatus::Unhealthy),
        (Behavior::Panic, CheckStatus::Unhealthy),
    ] {
        let state = result(part("c", behavior).slow_is_degraded(ms(500))).await;
        assert_eq!(state.status, status, "{state:?}");
    }
}

#[test]
fn the_registration_stays_as_it_is() {
    let check: Registration = part("c", healthy())
        .interval(secs(7))
        .timeout(secs(3))
        .critical()
        .map_status(|status| status)
        .slow_is_degraded(secs(1));
    let spec = check.spec();
    assert_eq!(
        (spec.name.as_str(), spec.interval, spec.timeout, spec.impact),
        ("c", secs(7), secs(3), health_core::Impact::Critical)
    );
}

//! Each wrapper around checks that answer, hang and panic.

use health_checks::wrap::Wrap;
use health_core::{CheckStatus, Outcome, Registration, Status};

use super::{Act, bad, good, half, part};
use crate::harness::result;
use crate::support::{ms, secs};

#[tokio::test(start_paused = true)]
async fn statuses_are_changed_but_a_panic_or_timeout_stays_unhealthy() {
    use Status::{Degraded, Healthy, Unhealthy};
    for (act, inverted, forgiven) in [
        (good(), Unhealthy, Healthy),
        (half(), Degraded, Healthy),
        (bad(), Healthy, Healthy),
        (Act::Panic, Unhealthy, Unhealthy),
        (Act::Hang, Unhealthy, Unhealthy),
        (Act::PanicLate, Unhealthy, Unhealthy),
        (Act::Return(Outcome::timeout("late")), Unhealthy, Unhealthy),
    ] {
        let state = result(part("c", act.clone()).invert()).await;
        assert_eq!(state.raw, Some(inverted), "{act:?}: {state:?}");
        let state = result(part("c", act.clone()).map_status(|_| Healthy)).await;
        assert_eq!(state.raw, Some(forgiven), "{act:?}: {state:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_check_is_degraded() {
    for (act, status) in [
        (
            Act::After(ms(499), Outcome::healthy()),
            CheckStatus::Healthy,
        ),
        (
            Act::After(ms(500), Outcome::healthy()),
            CheckStatus::Degraded,
        ),
        (
            Act::After(ms(500), Outcome::unhealthy("no")),
            CheckStatus::Unhealthy,
        ),
        (Act::Hang, CheckStatus::Unhealthy),
        (Act::Panic, CheckStatus::Unhealthy),
    ] {
        let state = result(part("c", act).slow_is_degraded(ms(500))).await;
        assert_eq!(state.status, status, "{state:?}");
    }
}

#[test]
fn the_registration_stays_as_it_is() {
    let check: Registration = part("c", good())
        .every(secs(7))
        .timeout(secs(3))
        .critical()
        .invert()
        .map_status(|status| status)
        .slow_is_degraded(secs(1));
    let spec = check.spec();
    assert_eq!(
        (spec.name.as_str(), spec.interval, spec.timeout, spec.impact),
        ("c", secs(7), secs(3), health_core::Impact::Critical)
    );
}

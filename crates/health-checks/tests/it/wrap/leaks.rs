//! Many runs of each wrapper leak nothing, even if the wrapped check fails, hangs or panics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use health_checks::wrap::{Wrap, all_of, any_of, quorum};
use health_core::{CheckExt, Outcome, Registration, Status, check_fn};

use super::{Behavior, degraded, healthy, part, unhealthy};
use crate::harness::{alone, leaks_nothing};
use crate::support::{block_on, secs};

/// A check that fails every other time, with an error and details.
fn alternating(name: &str) -> Registration {
    let runs = AtomicU64::new(0);
    check_fn(name, move |_| {
        let odd = runs.fetch_add(1, Ordering::SeqCst) % 2 == 1;
        std::future::ready(if odd {
            Outcome::unhealthy("refused")
                .detail("n", 1)
                .with_error("10.0.0.7: refused")
        } else {
            Outcome::healthy().detail("n", 2)
        })
    })
}

fn hanging(name: &str) -> Registration {
    part(name, Behavior::Hang).timeout(Duration::from_millis(1))
}

fn wrapped() -> Vec<Registration> {
    vec![
        part("map_status", unhealthy()).map_status(|_| Status::Healthy),
        part("slow", healthy()).slow_is_degraded(secs(60)),
        any_of(
            "any_of",
            [
                part("a", healthy()),
                alternating("b"),
                hanging("c"),
                part("d", Behavior::Panic),
            ],
        )
        .unwrap(),
        all_of("all_of", [part("a", healthy()), part("b", healthy())]).unwrap(),
        quorum(
            "quorum",
            2,
            [
                part("a", healthy()),
                part("b", degraded()),
                part("c", healthy()),
            ],
        )
        .unwrap(),
    ]
}

#[test]
fn wrappers_leak_nothing() {
    alone("wrap::leaks::wrappers_leak_nothing", || {
        // Silent, because a part panics on purpose in each run.
        std::panic::set_hook(Box::new(|_| {}));
        for check in wrapped() {
            block_on(leaks_nothing(check.timeout(secs(60))));
        }
    });
}

//! Checks that combine others: a part that fails does not affect the others.

use health_checks::wrap::{all_of, any_of, quorum};
use health_core::{CheckExt, CheckStatus, Outcome, Registration, model::Cause};
use tokio::time::{Instant, sleep};

use super::{Behavior, degraded, healthy, part, unhealthy};
use crate::harness::{Monitored, result};
use crate::support::{detail, secs};

fn parts(behaviors: &[Behavior]) -> Vec<Registration> {
    let named = (0..).zip(behaviors);
    named
        .map(|(number, behavior)| part(&format!("p{number}"), behavior.clone()))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn any_quorum_and_all_combine_the_statuses() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    for (behaviors, any, two, all) in [
        ([healthy(), healthy(), healthy()], Healthy, Healthy, Healthy),
        (
            [healthy(), degraded(), healthy()],
            Healthy,
            Healthy,
            Degraded,
        ),
        (
            [healthy(), unhealthy(), degraded()],
            Healthy,
            Degraded,
            Unhealthy,
        ),
        (
            [unhealthy(), Behavior::Panic, healthy()],
            Healthy,
            Unhealthy,
            Unhealthy,
        ),
        (
            [Behavior::Hang, Behavior::PanicOnDrop, healthy()],
            Healthy,
            Unhealthy,
            Unhealthy,
        ),
        (
            [
                Behavior::PanicOnDrop,
                Behavior::PanicOnDrop,
                Behavior::Panic,
            ],
            Unhealthy,
            Unhealthy,
            Unhealthy,
        ),
    ] {
        for (registration, status) in [
            (any_of("w", parts(&behaviors)), any),
            (quorum("w", 2, parts(&behaviors)), two),
            (all_of("w", parts(&behaviors)), all),
        ] {
            let state = result(registration.unwrap()).await;
            assert_eq!(state.status, status, "{behaviors:?}: {state:?}");
            assert_eq!(state.cause, Cause::Reported, "{state:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_part_has_a_detail() {
    let behaviors = [healthy(), unhealthy(), Behavior::Hang, Behavior::Panic];
    let mut parts = parts(&behaviors);
    parts[2] = part("p2", Behavior::Hang).timeout(secs(2));
    let state = result(quorum("w", 2, parts).unwrap()).await;
    assert_eq!(
        &*state.message,
        "1 of 4 parts are healthy; 2 are required; failing: p1, p2, p3"
    );
    for (name, status, cause, message) in [
        ("part:p0", "healthy", "reported", ""),
        ("part:p1", "unhealthy", "reported", "refused"),
        ("part:p2", "unhealthy", "timeout", "no result within 2 s"),
        ("part:p3", "unhealthy", "panic", "check panicked"),
    ] {
        let part = detail(&state, name);
        assert_eq!(
            (&part["status"], &part["cause"], &part["message"]),
            (&status.into(), &cause.into(), &message.into())
        );
    }
    let shown = format!("{:?}", state.details);
    assert!(!shown.contains("10.0.0.7"), "the private error: {shown}");
}

#[tokio::test(start_paused = true)]
async fn parts_run_at_the_same_time() {
    let slow = || Behavior::After(secs(3), Outcome::healthy());
    let behaviors = [(); 32].map(|()| slow());
    let begin = Instant::now();
    let state = result(all_of("w", parts(&behaviors)).unwrap()).await;
    assert!(state.healthy(), "{state:?}");
    assert_eq!(state.details_dropped, 0, "all parts fit into the details");
    // The clock is paused. The first run takes 3 s, and the requested one at most 3 s.
    assert!(begin.elapsed() < secs(7), "{:?}", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn parts_that_panic_when_they_are_dropped_do_not_end_the_process() {
    let behaviors = [
        Behavior::PanicOnDrop,
        Behavior::PanicOnDrop,
        Behavior::PanicOnDrop,
    ];
    let check = Monitored::start(all_of("w", parts(&behaviors)).unwrap());
    sleep(secs(1)).await;
    check.stop().await;
}

#[tokio::test(start_paused = true)]
async fn combined_checks_can_be_nested() {
    let inner = any_of("inner", parts(&[Behavior::Hang, healthy()])).unwrap();
    let outer = all_of("outer", [inner, part("other", healthy())]).unwrap();
    let state = result(outer).await;
    assert!(state.healthy(), "{state:?}");
    assert_eq!(
        detail(&state, "part:inner")["message"],
        "1 of 2 parts are healthy; failing: p0"
    );
}

#[test]
fn invalid_combinations_are_refused_by_name() {
    let many = |count: usize| {
        (0..count)
            .map(|n| part(&format!("p{n}"), healthy()))
            .collect()
    };
    let none: Vec<Registration> = Vec::new();
    let twice = || [part("p", healthy()), part("p", healthy())];
    let three: Vec<Registration> = many(3);
    let refused: [(Result<Registration, _>, &str); 6] = [
        (
            all_of("w", [part("p", healthy()).disabled()]),
            "is disabled",
        ),
        (any_of("w", none), "`w` has no parts"),
        (all_of("w", Vec::<Registration>::new()), "`w` has no parts"),
        (quorum("w", 0, many(3)), "`w` cannot need 0 of 3 parts"),
        (quorum("w", 4, three), "`w` cannot need 4 of 3 parts"),
        (all_of("w", twice()), "`w` has two parts `p`"),
    ];
    for (refused, words) in refused {
        let refused = refused.err().unwrap().to_string();
        assert!(refused.contains(words), "{refused}");
    }
    let timed = parts(&[healthy(), healthy()]).into_iter().zip([3, 20]);
    let timed = timed.map(|(part, seconds)| part.timeout(secs(seconds)));
    assert_eq!(all_of("w", timed).unwrap().spec().timeout, secs(21));
}

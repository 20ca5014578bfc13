//! The system refuses threads for a while.

use health_checks::system::MemoryCheck;
use health_core::CheckStatus::{Degraded, Unhealthy};
use health_core::{CheckState, blocking_fn};
use health_testkit::shortage::without_threads;

use crate::harness::{Monitored, alone};

#[test]
fn only_the_memory_of_a_container_is_merely_degraded() {
    #[tokio::main(flavor = "current_thread")]
    async fn test() {
        for (check, status) in [
            (
                MemoryCheck::of_container().limits(1.0, 1.0).into(),
                Degraded,
            ),
            (MemoryCheck::of_process(u64::MAX).into(), Unhealthy),
            (blocking_fn("config", |_| true), Unhealthy),
        ] {
            let monitored = Monitored::start(check);

            let state = without_threads(monitored.run_now()).await;
            assert_eq!(state.status(), status, "{state:?}");
            assert_eq!(state.message(), "cannot start a thread for the check");

            monitored.run_until("a pass", CheckState::is_healthy).await;
        }
    }
    alone(
        "system::shortage::only_the_memory_of_a_container_is_merely_degraded",
        test,
    );
}

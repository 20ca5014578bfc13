//! Assertions about the messages of checks, and about the resources that checks release.

use health_core::{CheckState, CheckStatus, Registration};
use tokio::runtime::Handle;
use tracing::Level;

use crate::harness::{RecordedOutcomes, connections, eventually, result};
use crate::log::Log;

/// The password of the servers.
pub const PASSWORD: &str = "sw0rdfish";

/// The password of checks that must fail. It must not appear in any message.
pub const SECRET: &str = "swordfish-9";

/// Asserts that a check is unhealthy with `words` in its message, and does not show [`SECRET`].
#[track_caller]
pub fn assert_unhealthy(state: &CheckState, words: &str) {
    assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
    assert!(state.message().contains(words), "no {words:?}: {state:?}");
    assert!(!format!("{state:?}").contains(SECRET), "{state:?}");
}

/// Runs a check once and calls [`assert_unhealthy`]. The private error and the log must not show
/// [`SECRET`] either. The runtime must have one thread.
pub async fn assert_run_unhealthy(check: impl Into<Registration>, words: &str) {
    let outcomes = RecordedOutcomes::default();
    // At TRACE a client logs its messages.
    let log = Log::up_to(Level::DEBUG);
    let _captured = log.capture();
    let state = result(outcomes.record(check)).await;
    assert_unhealthy(&state, words);
    for text in [outcomes.text(), log.text()] {
        assert!(!text.is_empty() && !text.contains(SECRET), "{text}");
    }
}

/// Whether a run failed with `words` in its message. Asserts that the message has no password.
pub fn failed_with(state: &CheckState, words: &str) -> bool {
    assert!(!state.message().contains(PASSWORD), "{state:?}");
    !state.is_healthy() && state.message().contains(words)
}

#[track_caller]
pub fn assert_failed_with(state: &CheckState, words: &str) {
    assert!(failed_with(state, words), "no {words:?}: {state:?}");
}

pub fn detail(state: &CheckState, name: &str) -> String {
    state.details().unwrap()[name].to_string()
}

/// Waits until this runtime has no tasks, and this process no connections to `port`.
pub async fn wait_for_cleanup(port: u16) {
    eventually("tasks and connections to end", || {
        let tasks = Handle::current().metrics().num_alive_tasks();
        let left = (tasks, connections(port));
        (left != (0, 0)).then_some(left)
    })
    .await;
}

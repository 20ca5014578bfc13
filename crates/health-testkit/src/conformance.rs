//! Tests that the check of every server must pass. Each server crate runs them against a real
//! server.

use std::time::Duration;

use health_core::Registration;

use crate::assertions::{assert_defaults, wait_for_cleanup};
use crate::harness::{Monitored, alone, connections, leaks_nothing};
use crate::resolver;
use crate::server::Server;

/// How long a run of a check may take while its server is suspended.
const TIMEOUT: Duration = Duration::from_secs(2);
/// After this many runs a check still has one connection.
const RUNS: u32 = 100;

/// A server, and the ways in which its check connects.
#[allow(async_fn_in_trait, reason = "called by `run` alone")]
pub trait ServerCheck {
    /// The name of the check.
    const NAME: &'static str;

    /// Starts a server, and waits until it answers.
    async fn start() -> Server;

    /// Ends the server.
    fn end(server: Server) {
        drop(server);
    }

    /// The check with a connection of its own.
    fn own(port: u16) -> Registration;

    /// The checks that connect to `host` by its name: that of the server, and others that use the
    /// same connection.
    fn by_name(host: &str) -> Vec<Registration>;

    /// The check on each kind of client or pool that connects again after an outage.
    async fn shared(_port: u16) -> Vec<Registration> {
        Vec::new()
    }

    /// The check on each kind of client that does not connect again.
    async fn shared_without_reconnect(_port: u16) -> Vec<Registration> {
        Vec::new()
    }
}

/// Runs the suite in a process of its own. `test` is the path of the calling test.
pub fn run<S: ServerCheck>(test: &str) {
    alone(test, || {
        let runtime = tokio::runtime::Builder::new_current_thread();
        { runtime }
            .enable_all()
            .build()
            .unwrap()
            .block_on(all::<S>());
    });
}

/// Runs the check in a process whose name server hangs. `test` is the path of the calling test.
pub fn run_with_hung_resolver<S: ServerCheck>(test: &str) {
    resolver::hangs(test, S::by_name);
}

async fn all<S: ServerCheck>() {
    assert_defaults(S::NAME, S::own(1));
    let mut server = S::start().await;
    let port = server.port;

    one_connection_is_kept_until_the_check_is_dropped(S::own(port), port).await;

    leaks_nothing(S::own(port)).await;
    for check in S::shared(port).await {
        leaks_nothing(check).await;
    }
    for check in S::shared_without_reconnect(port).await {
        leaks_nothing(check).await;
    }

    // Suspended, the server keeps its connections and does not answer.
    server
        .hang_under(S::own(port).timeout(TIMEOUT), "in time")
        .await;
    wait_for_cleanup(port).await;
    for check in S::shared(port).await {
        server.hang_under(check.timeout(TIMEOUT), "in time").await;
    }

    server.kill_under(S::own(port)).await;
    for check in S::shared(port).await {
        server.kill_under(check).await;
    }
    S::end(server);
}

async fn one_connection_is_kept_until_the_check_is_dropped(check: Registration, port: u16) {
    wait_for_cleanup(port).await;
    let monitored = Monitored::start(check);
    for _ in 0..RUNS {
        let state = monitored.run_now().await;
        assert!(state.healthy(), "{state:?}");
        assert_eq!(connections(port), 1, "the check keeps one connection");
    }
    monitored.stop().await;
    wait_for_cleanup(port).await;
}

//! The conformance suite for checks. Each server crate runs it against a real server or file.

use std::path::Path;
use std::time::Duration;

use health_core::{Impact, Registration};

use crate::assertions::wait_for_cleanup;
use crate::harness::{
    Monitored, alone, block_on, connections, descriptors, eventually, leaks_nothing,
};
use crate::outage::{CheckedFile, recovers_from_hang, recovers_from_kill};
use crate::resolver;
use crate::server::Server;

/// After this many runs a check still has one connection.
const RUNS: u32 = 10;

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

    /// Every check, adapter and lag source that resolves `host` to connect.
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
///
/// `cargo xtask soak` selects tests by name, so the name must contain `leak`.
pub fn run<S: ServerCheck>(test: &str) {
    assert!(test.contains("leak"), "the soak would skip {test}");
    alone(test, || block_on(run_on_server::<S>()));
}

/// Runs the parts of the suite that apply to a file. `create` creates the file, and `check` returns
/// a check that only reads it. `name` is the name of the check, and `test` is as for [`run`].
pub fn run_on_file(
    test: &str,
    name: &str,
    create: impl AsyncFnOnce(&Path),
    check: impl Fn(&Path) -> Registration,
) {
    assert!(test.contains("leak"), "the soak would skip {test}");
    alone(test, || {
        block_on(async {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("file");
            assert_defaults(name, &check(&path), 5, 2);
            create(&path).await;
            let before = descriptors();

            leaks_nothing(check(&path)).await;
            let mut file = CheckedFile::new(&path);
            recovers_from_hang(&file, check(&path)).await;
            recovers_from_kill(&mut file, [check(&path)]).await;
            eventually("the file to be closed", || {
                Some(descriptors()).filter(|now| *now > before)
            })
            .await;
        });
    });
}

/// Runs the check in a process whose name server hangs. `test` is the path of the calling test.
pub fn run_with_hung_resolver<S: ServerCheck>(test: &str) {
    resolver::hangs(test, S::by_name);
}

async fn run_on_server<S: ServerCheck>() {
    assert_defaults(S::NAME, &S::own(1), 2, 1);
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

    recovers_from_hang(&server, S::own(port)).await;
    wait_for_cleanup(port).await;
    for check in S::shared(port).await {
        recovers_from_hang(&server, check).await;
    }

    let mut checks = S::shared(port).await;
    checks.push(S::own(port));
    recovers_from_kill(&mut server, checks).await;
    S::end(server);
}

fn assert_defaults(name: &str, check: &Registration, interval_secs: u64, successes: u32) {
    let spec = check.spec();
    assert_eq!(spec.name(), name);
    assert_eq!(spec.impact(), Impact::NonCritical);
    assert_eq!(spec.interval(), Duration::from_secs(interval_secs));
    assert_eq!(spec.timeout(), Duration::from_secs(5));
    assert_eq!(
        (spec.thresholds().down, spec.thresholds().up),
        (3, successes)
    );
}

async fn one_connection_is_kept_until_the_check_is_dropped(check: Registration, port: u16) {
    wait_for_cleanup(port).await;
    let monitored = Monitored::start(check);
    for _ in 0..RUNS {
        let state = monitored.run_now().await;
        assert!(state.is_healthy(), "{state:?}");
        assert_eq!(connections(port), 1, "the check keeps one connection");
    }
    monitored.stop().await;
    wait_for_cleanup(port).await;
}

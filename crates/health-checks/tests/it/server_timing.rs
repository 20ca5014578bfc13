//! How soon the check of a server counts an outage, and what it rides out, with its defaults.

use std::time::Duration;

use health_checks::server::{self, ErrorKind, ServerError, Stage, within};
use health_connection::connect_to_any;
use health_core::{
    Check, CheckContext, CheckExt, Health, Outcome, Probe, Registration, async_trait,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use State::{Busy, Dead, Full, Silent, Slow, Up};

const TICK: Duration = Duration::from_millis(10);
const POOL_WAIT: Duration = Duration::from_millis(4_700);

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    /// Responds after this many milliseconds.
    Up(u64),
    /// Needs this many round trips of this many milliseconds, as for a login.
    Slow(u32, u64),
    /// Responds after a wait for the pool, which ends early if the server dies.
    Busy,
    /// Refuses the connection.
    Dead,
    /// Degrades the check.
    Full,
    /// Responds once it is in another state.
    Silent,
}

struct Client(watch::Receiver<State>);

impl Client {
    async fn query(&self) -> Result<(), ServerError> {
        let mut states = self.0.clone();
        let state = *states.wait_for(|state| *state != Silent).await.unwrap();
        if state == Full {
            return Err(ServerError::new(ErrorKind::PoolBusy));
        }
        if state == Busy {
            let death = timeout(POOL_WAIT, states.wait_for(|state| *state == Dead));
            if death.await.is_err() {
                return Ok(());
            }
        }
        let (round_trips, latency) = match state {
            Up(latency) => (1, latency),
            Slow(round_trips, latency) => (round_trips, latency),
            _ => return Err(ServerError::new(ErrorKind::Refused)),
        };
        for _ in 0..round_trips {
            sleep(ms(latency)).await;
        }
        Ok(())
    }
}

#[async_trait]
impl Check for Client {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        // The other hosts are tried again while the server is silent or slow.
        let query = connect_to_any(&["db", "down", "replica"], |&host| async move {
            match host {
                "db" => return self.query().await,
                "replica" if *self.0.borrow() == Silent => {
                    sleep(ms(1)).await;
                    sleep(ms(1)).await;
                }
                _ => {}
            }
            Err(ServerError::new(ErrorKind::Refused))
        });
        match within(server::deadline(cx), Stage::Query, query).await {
            Ok(Ok(())) => Outcome::healthy(),
            Ok(Err(error)) | Err(error) => error.outcome("db"),
        }
    }
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Times at which a fault begins, which cover an interval of the check.
fn phases() -> impl Iterator<Item = Duration> {
    (0..20).map(|step| ms(step * 100 + 95))
}

struct Node {
    health: Health,
    server: watch::Sender<State>,
}

impl Node {
    /// Starts a node, and returns once it has been ready for some runs and for `phase`.
    async fn start(
        state: State,
        phase: Duration,
        options: fn(Registration) -> Registration,
    ) -> Self {
        let server = watch::Sender::new(state);
        let check = server::registration("db", "a server", Client(server.subscribe()));
        let health = Health::new();
        health.register(options(check.critical())).unwrap();
        health.start().unwrap();
        sleep(ms(20_000) + phase).await;

        let node = Self { health, server };
        assert!(node.is_ready());
        node
    }

    fn is_ready(&self) -> bool {
        self.health.verdict(Probe::Ready).passing
    }

    /// Sets the server's state. Only a change wakes the check, which takes that for a response.
    fn set(&self, state: State) {
        if *self.server.borrow() != state {
            self.server.send_replace(state);
        }
    }

    /// Sets the server's state, and returns how long it takes until `holds`.
    async fn time_until(&self, state: State, holds: impl Fn(&Self) -> bool) -> Duration {
        self.set(state);
        let begin = Instant::now();
        while !holds(self) {
            assert!(begin.elapsed() < ms(600_000), "{:?}", self.health.report());
            sleep(TICK).await;
        }
        begin.elapsed()
    }

    async fn fail_once(&self, state: State) {
        let has_failed = |node: &Self| {
            let check = node.health.check_state("db").unwrap();
            check.reason().starts_with("failing 1 of 3")
        };
        self.time_until(state, has_failed).await;
    }

    async fn assert_stays_ready(&self, state: State, time: Duration) {
        self.set(state);
        let begin = Instant::now();
        while begin.elapsed() < time {
            assert!(self.is_ready(), "{state:?}: {:?}", self.health.report());
            sleep(TICK).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_counts_within_seconds_and_its_end_at_the_next_run() {
    for (fault, limit) in [(Dead, 7_000), (Silent, 9_700)] {
        for phase in phases() {
            let node = Node::start(Up(1), phase, |check| check).await;

            let time = node.time_until(fault, |node| !node.is_ready()).await;
            assert!(time <= ms(limit), "{fault:?} at {phase:?}: {time:?}");

            sleep(ms(20_000)).await;
            let time = node.time_until(Up(1), Node::is_ready).await;
            assert!(time <= ms(2_000) + TICK, "{fault:?} at {phase:?}: {time:?}");
        }
    }
}

/// A client whose own timer wakes it while its server is silent, as in a loop of reconnects.
struct Reconnecting(watch::Receiver<State>, Stage);

#[async_trait]
impl Check for Reconnecting {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let query = async {
            while *self.0.borrow() == Silent {
                sleep(ms(300)).await;
            }
        };
        let response = within(server::deadline(cx), self.1, query).await;
        response.map_or_else(|error| error.outcome("db"), |()| Outcome::healthy())
    }
}

#[tokio::test(start_paused = true)]
async fn a_wake_counts_as_a_response_only_during_a_login() {
    for (stage, is_hang) in [
        (Stage::Query, true),
        (Stage::Answer, true),
        (Stage::Pool, true),
        (Stage::Connect, false),
    ] {
        let server = watch::Sender::new(Up(0));
        let check = server::registration("db", "", Reconnecting(server.subscribe(), stage));
        let health = Health::new();
        health.register(check.critical()).unwrap();
        health.start().unwrap();
        sleep(ms(1_000)).await;

        let node = Node { health, server };
        let time = node.time_until(Silent, |node| !node.is_ready()).await;
        assert_eq!(time <= ms(9_700), is_hang, "{stage:?}: {time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_degraded_result_neither_delays_nor_hastens_the_outage_after_it() {
    for (fault, patience, rest) in [(Dead, 6_800, 200), (Silent, 9_400, 300)] {
        let node = Node::start(Up(1), ms(95), |check| check).await;
        node.assert_stays_ready(Full, ms(2_000)).await;

        node.assert_stays_ready(fault, ms(patience)).await;
        let time = node.time_until(fault, |node| !node.is_ready()).await;
        assert!(time <= ms(rest), "{fault:?}: {time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_outage_and_slow_responses_after_it_are_ridden_out() {
    for fault in [Dead, Silent] {
        for phase in phases() {
            let node = Node::start(Up(1), phase, |check| check).await;

            node.assert_stays_ready(fault, ms(4_900)).await;
            node.assert_stays_ready(Up(2_500), ms(10_000)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_busy_pool_is_no_part_of_an_outage() {
    for phase in phases() {
        let node = Node::start(Busy, phase * 3, |check| check).await;

        node.assert_stays_ready(Dead, ms(4_900)).await;
        node.assert_stays_ready(Busy, ms(20_000)).await;
        let time = node.time_until(Dead, |node| !node.is_ready()).await;
        assert!(time <= ms(7_000), "{phase:?}: {time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_stays_ready_after_a_single_failure() {
    for (before, fault, after) in [
        (1, Dead, 4_500),
        (1, Silent, 1_200),
        (1, Silent, 2_700),
        (1_200, Silent, 4_500),
    ] {
        let node = Node::start(Up(before), Duration::ZERO, |check| check).await;

        node.fail_once(fault).await;
        node.assert_stays_ready(Up(after), ms(20_000)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_keeps_responding_after_a_hang_gets_the_whole_timeout() {
    for slow in [Slow(3, 1_200), Slow(2, 2_300), Slow(9, 500)] {
        let node = Node::start(Up(1), Duration::ZERO, |check| check).await;

        node.fail_once(Silent).await;
        node.assert_stays_ready(slow, ms(20_000)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_shorter_run_after_a_hang_does_not_count_if_the_server_keeps_responding() {
    let node = Node::start(Up(1), Duration::ZERO, |check| check).await;
    node.fail_once(Silent).await;

    // The shorter run takes 2.85 s, and each of the next two 4.75 s.
    node.assert_stays_ready(Slow(100, 1_200), ms(12_200)).await;
    let time = node.time_until(Slow(100, 1_200), |node| !node.is_ready());
    assert!(time.await <= ms(300));
}

#[tokio::test(start_paused = true)]
async fn responses_do_not_excuse_a_server_that_never_completes_a_run() {
    let node = Node::start(Up(1), ms(95), |check| check).await;

    node.assert_stays_ready(Slow(100, 500), ms(16_000)).await;
    let time = node.time_until(Slow(100, 500), |node| !node.is_ready());
    assert!(time.await <= ms(300));
}

#[tokio::test(start_paused = true)]
async fn liveness_keeps_its_patience_unless_the_user_sets_an_interval() {
    let is_dead = |node: &Node| !node.health.verdict(Probe::Live).passing;
    for phase in phases() {
        let node = Node::start(Up(1), phase, CheckExt::live).await;
        let time = node.time_until(Dead, is_dead).await;
        assert!((ms(10_000)..=ms(15_000)).contains(&time), "{time:?}");

        let node = Node::start(Up(1), phase, |check| check.interval(ms(2_000)).live()).await;
        let time = node.time_until(Dead, is_dead).await;
        assert!((ms(4_000)..=ms(6_000)).contains(&time), "{time:?}");
    }
}

#[test]
fn results_expire_as_late_as_those_of_other_checks_unless_the_user_sets_an_interval() {
    let check = || server::registration("db", "", Client(watch::channel(Dead).1));
    for (check, max_age) in [
        (check(), 20_000),
        (check().live(), 20_000),
        (check().min_interval(ms(10_000)), 35_000),
        (check().interval(ms(2_000)), 11_000),
    ] {
        assert_eq!(check.spec().effective_max_age(), ms(max_age));
    }
}

#[tokio::test(start_paused = true)]
async fn options_that_ask_for_patience_get_it() {
    type Options = fn(Registration) -> Registration;
    let cases: [(Options, u64, u64); 5] = [
        (|check| check.thresholds(13, 1), 29_000, 40_000),
        (|check| check.timeout(ms(30_000)), 45_000, 45_000),
        (|check| check.min_interval(ms(30_000)), 30_000, 70_000),
        (|check| check.confirm_interval(ms(2_000)), 14_000, 20_000),
        (CheckExt::live, 14_000, 20_000),
    ];
    for (options, patience, limit) in cases {
        let node = Node::start(Up(1), Duration::ZERO, options).await;

        node.assert_stays_ready(Silent, ms(patience)).await;
        let time = node.time_until(Silent, |node| !node.is_ready()).await;
        assert!(time <= ms(limit), "{patience}: {time:?}");
    }
}

//! Acting on lag: the throttle, `followers_within` and `wait_for`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use health_core::{CheckStatus, Health};
use health_lag::{
    Expected, FollowerReading, Guarantee, LagMonitor, LagSource, Polling, Position, Readings,
    Sample, Selection, SourceError, Throttle, WaitError, Waitable,
};
use health_testkit::log::Log;
use tokio::time::{Instant, sleep, timeout};

use crate::metrics::scrape;
use crate::{alert_log, secs, started};

const LIMIT: Duration = Duration::from_secs(2);
/// Shorter than the default poll interval.
const MOMENT: Duration = Duration::from_millis(300);

/// Returns the given result, or hangs if there is none.
#[derive(Clone)]
struct Source(Arc<Mutex<Option<Result<Readings, SourceError>>>>, Expected);

impl Source {
    fn new(required: usize) -> Self {
        Self(Arc::default(), Expected::AtLeast(required))
    }

    fn set(&self, followers: &[(&str, Sample)]) {
        let readings = followers
            .iter()
            .map(|(name, sample)| FollowerReading::new(*name, Ok(*sample)));
        *self.0.lock().unwrap() = Some(Ok(readings.fold(Readings::new(), Readings::follower)));
    }

    /// A leader in this epoch, with these idle followers.
    fn lead(&self, epoch: u64, followers: &[&str]) {
        let reading = |name: &&str| FollowerReading::new(*name, Ok(idle().epoch(epoch)));
        let (readings, leader) = (
            followers.iter().map(reading),
            Readings::new().leader(100, epoch),
        );
        *self.0.lock().unwrap() = Some(Ok(readings.fold(leader, Readings::follower)));
    }

    fn fail(&self, error: SourceError) {
        *self.0.lock().unwrap() = Some(Err(error));
    }
}

#[async_trait]
impl LagSource for Source {
    fn expected(&self) -> Expected {
        self.1.clone()
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let result = self.0.lock().unwrap().clone();
        match result {
            Some(result) => result,
            None => std::future::pending().await,
        }
    }
}

fn idle() -> Sample {
    Sample::new(100, 100)
}

fn data(waitable: Waitable) -> Sample {
    idle().guarantee(Guarantee::Data(waitable, Duration::ZERO))
}

/// A node that has polled the idle followers `a` and `b` of `db`.
async fn polled() -> (Health, LagMonitor, Source, Polling) {
    let (health, monitor) = started();
    let source = Source::new(2);
    source.set(&[("a", idle()), ("b", idle())]);
    let polling = monitor.poll("db", source.clone()).start().unwrap();
    polling.clone().next().await;
    (health, monitor, source, polling)
}

fn within(selection: &Selection) -> String {
    let followers = selection.followers_within(LIMIT).unwrap();
    followers.iter().map(health_lag::Follower::name).collect()
}

#[track_caller]
fn assert_timeout(result: Result<(), WaitError>, words: &str) {
    match result {
        Err(WaitError::Timeout(reason)) if reason.contains(words) => {}
        other => panic!("expected a timeout with {words:?}: {other:?}"),
    }
}

#[track_caller]
fn assert_unavailable(result: Result<(), WaitError>, words: &str) {
    match result {
        Err(WaitError::Unavailable(reason)) if reason.contains(words) => {}
        other => panic!("expected an unavailable follower with {words:?}: {other:?}"),
    }
}

async fn write(throttle: &mut Throttle, batches: u32) {
    for _ in 0..batches {
        throttle.ready().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_stale_or_unproven_lag_is_too_much() {
    type Fault = fn(&Source);
    #[rustfmt::skip]
    let faults: [(Fault, &str, &str); 6] = [
        (|source| source.set(&[("a", Sample::new(200, 200)), ("b", Sample::new(200, 100))]), "a", "b: lag"),
        (|source| source.set(&[("a", idle())]), "a", "1 of 2 required; b is gone"),
        (|source| source.set(&[("a", idle()), ("b", idle().stopped(true))]), "a", "b: stopped"),
        (|source| source.set(&[("a", idle()), ("b", Sample::new(100, 150))]), "a", "ahead"),
        (|source| source.fail(SourceError::new("refused")), "", "refused"),
        (|source| *source.0.lock().unwrap() = None, "", "ago; the limit is 2 s"),
    ];
    for (fault, readable, reason) in faults {
        let (_health, monitor, source, _) = polled().await;
        let mut throttle = monitor.throttle(LIMIT);
        write(&mut throttle, 100).await;
        assert_eq!(within(&monitor.select()), "ab");

        fault(&source);
        sleep(secs(3)).await;
        assert_eq!(within(&monitor.select()), readable, "{reason}");
        assert_timeout(throttle.clone().timeout(MOMENT).ready().await, reason);

        source.set(&[("a", Sample::new(200, 200)), ("b", Sample::new(200, 200))]);
        write(&mut throttle, 100).await;
        assert_eq!(throttle.reason(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn the_throttle_waits_for_followers_that_it_does_not_know() {
    let (_health, monitor, _, polling) = polled().await;
    let mut throttle = monitor.throttle(LIMIT).timeout(secs(30));
    let source = Source::new(2);
    let other = monitor.poll("other", source.clone()).start().unwrap();
    assert_timeout(throttle.ready().await, "source of other");
    source.set(&[("c", idle())]);
    assert_timeout(throttle.ready().await, "of 2 required");
    write(&mut monitor.select().leader("db").throttle(LIMIT), 10).await;

    tokio::join!(other.stop(), polling.stop());
    assert_timeout(throttle.ready().await, "no follower");
}

#[tokio::test(start_paused = true)]
async fn a_source_that_cannot_prove_fails_the_throttle_unless_excluded() {
    let (_health, monitor, _, _) = polled().await;
    let follower = monitor.register_follower("c").unwrap();
    follower.push(idle().unproven(true)).unwrap();
    assert_eq!(within(&monitor.select()), "ab");
    let alone = monitor.select().exclude("a").exclude("b");
    let error = alone.followers_within(LIMIT).unwrap_err();
    assert_eq!(&*error.follower, "c");
    assert_eq!(monitor.throttle(LIMIT).ready().await, Err(error.into()));
    follower.wait_for(100, Duration::ZERO).await.unwrap();

    let others = monitor.select().exclude("c").exclude("a");
    assert_eq!(within(&others), "b");
    write(&mut others.throttle(LIMIT), 10).await;
}

#[tokio::test(start_paused = true)]
async fn an_unprovable_follower_is_logged_once_and_is_an_error_only_without_another() {
    let log = Log::default();
    let _capture = log.capture();
    let (_health, monitor, source, _) = polled().await;
    let slot = idle().guarantee(Guarantee::Log);

    for (other, expected) in [
        (idle(), Some(1)),
        (idle().stopped(true), Some(0)),
        (
            idle().guarantee(Guarantee::Copying(Waitable::Applied)),
            Some(0),
        ),
        (slot, None),
    ] {
        source.set(&[("a", slot), ("b", other)]);
        sleep(LIMIT).await;
        let routed = monitor.followers_within(LIMIT).ok();
        assert_eq!(routed.as_ref().map(Vec::len), expected, "{other:?}");
    }
    assert_eq!(log.lines_with("the source of `a` cannot prove").len(), 1);

    // A follower without a sample may still be proven.
    monitor.register_follower("c").unwrap();
    assert_eq!(within(&monitor.select()), "");
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_and_paused_writers_do_not_block_the_throttle() {
    let (_health, monitor, _, _) = polled().await;
    let mut paused = monitor.throttle(LIMIT).timeout(LIMIT);
    let mut other = paused.clone();
    paused.ready().await.unwrap();
    for _ in 0..100 {
        let call = timeout(Duration::from_millis(1), other.ready());
        call.await.unwrap_err();
    }
    assert!(paused.reason().unwrap().contains("earlier writes"));
    write(&mut other, 1_000).await;
}

#[tokio::test(start_paused = true)]
async fn the_throttle_starts_slowly_after_a_failover() {
    let (_health, monitor, source, _) = polled().await;
    let mut throttle = monitor.throttle(LIMIT).timeout(MOMENT);
    write(&mut throttle.clone(), 100).await;
    source.set(&[("a", idle().epoch(2)), ("b", idle().epoch(2))]);
    sleep(MOMENT).await;
    throttle.ready().await.unwrap();
    let mut throttle = throttle.timeout(Duration::ZERO);
    assert_timeout(throttle.ready().await, "earlier writes");
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_the_throttle_first_and_reads_last() {
    let (health, monitor) = started();
    let follower = monitor.register_follower("a").unwrap();
    let mut throttle = monitor.throttle(Duration::MAX).timeout(Duration::MAX);
    let writer = tokio::spawn(async move { throttle.ready().await });
    let reader = tokio::spawn(async move { follower.wait_for(1, Duration::MAX).await });
    sleep(MOMENT).await;
    health.begin_shutdown();
    assert_eq!(writer.await.unwrap(), Err(WaitError::Shutdown));
    sleep(MOMENT).await;
    assert!(!reader.is_finished());
    health.stop().await;
    assert_eq!(reader.await.unwrap(), Err(WaitError::Shutdown));
}

#[tokio::test(start_paused = true)]
async fn wait_for_needs_the_position_in_the_same_epoch() {
    let (_health, monitor, source, polling) = polled().await;
    let follower = monitor.follower("a").unwrap();
    assert_timeout(follower.wait_for(101, MOMENT).await, "applied 100 of 101");
    source.set(&[("a", Sample::new(200, 101))]);
    follower.wait_for(101, MOMENT).await.unwrap();

    source.set(&[("a", Sample::new(300, 300).epoch(1))]);
    for position in [200.into(), Position::new(200, 0)] {
        assert_unavailable(follower.wait_for(position, MOMENT).await, "from epoch 0");
    }
    let (result, ()) = tokio::join!(follower.wait_for(400, MOMENT), polling.stop());
    assert_eq!(result, Err(WaitError::Unregistered("a".into())));

    let measured = monitor.register_follower("c").unwrap();
    measured.push_lag(Duration::ZERO, 0).unwrap();
    let result = measured.wait_for(1, MOMENT).await;
    assert_eq!(result, Err(WaitError::NoPositions("c".into())));
    measured
        .push(idle().waitable(false).unproven(true))
        .unwrap();
    assert_eq!(measured.wait_for(1, MOMENT).await, result);
    measured.push(idle().waitable(false).stopped(true)).unwrap();
    assert_unavailable(measured.wait_for(1, MOMENT).await, "stopped");
}

#[tokio::test(start_paused = true)]
async fn a_position_that_needs_a_new_sample_waits_for_one_fast_poll() {
    let (_health, monitor, source, polling) = polled().await;
    let follower = monitor.follower("a").unwrap();
    let read_now = || Position::new(100, 0).read_at(Instant::now().into_std());
    let fast_poll = Duration::from_millis(10);

    for _ in 0..3 {
        sleep(Duration::from_millis(1)).await;
        let before = polling.state().polls;
        follower.wait_for(read_now(), fast_poll).await.unwrap();
        assert_eq!(polling.state().polls, before + 1);
    }

    // A doubt may end, so the call waits instead of failing.
    source.set(&[
        ("a", idle().guarantee(Guarantee::Nothing).unproven(true)),
        ("b", idle()),
    ]);
    sleep(fast_poll).await;
    assert_timeout(follower.wait_for(read_now(), MOMENT).await, "0 of 100");
    source.set(&[("a", idle()), ("b", idle())]);
    follower.wait_for(read_now(), MOMENT).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stored_position_needs_a_new_sample_only_if_the_leader_reuses_positions() {
    for (sample, polls) in [(idle(), 0), (data(Waitable::ReadEarlier(100)), 1)] {
        let (_health, monitor, source, polling) = polled().await;
        source.set(&[("a", sample), ("b", idle())]);
        sleep(Duration::from_millis(2_500)).await;

        let written = Position::new(100, 0).read_at(Instant::now().into_std());
        let stored = serde_json::to_string(&written).unwrap();
        let restored: Position = serde_json::from_str(&stored).unwrap();
        let before = polling.state().polls;
        let follower = monitor.follower("a").unwrap();
        follower.wait_for(restored, MOMENT).await.unwrap();
        assert_eq!(polling.state().polls, before + polls);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_wait_for_ends_the_fast_polls_and_disturbs_no_other_wait() {
    let (_health, monitor, source, polling) = polled().await;
    let follower = monitor.follower("a").unwrap();
    let wait = || follower.wait_for(101, secs(60));

    assert!(timeout(MOMENT, wait()).await.is_err());
    sleep(secs(10)).await;
    let before = polling.state().polls;
    sleep(secs(10)).await;
    assert!(polling.state().polls - before <= 11, "one in each second");

    let cancelled = async {
        assert!(timeout(MOMENT, wait()).await.is_err());
        source.set(&[("a", Sample::new(200, 101)), ("b", idle())]);
    };
    assert_eq!(tokio::join!(wait(), cancelled).0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn polling_is_fast_only_while_a_call_needs_it() {
    let (_health, monitor) = started();
    let source = Source::new(0);
    source.set(&[("a", idle())]);
    let poller = monitor
        .poll("db", source)
        .expect_follower("a")
        .interval(secs(20));
    let polling = poller.start().unwrap();
    let follower = monitor.follower("a").unwrap();
    let wait = || follower.wait_for(101, secs(1));
    let _ = tokio::join!(wait(), wait(), wait());
    sleep(MOMENT).await;
    let polls = polling.state().polls;
    assert!((100..=102).contains(&polls), "{polls}");

    sleep(secs(70)).await;
    assert_eq!(polling.state().polls, polls + 3);
    assert_eq!(alert_log(&monitor), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn routing_polls_four_times_per_limit() {
    let (_health, monitor, _, polling) = polled().await;
    for _ in 0..200 {
        monitor.followers_within(secs(1)).unwrap();
        sleep(Duration::from_millis(50)).await;
    }
    let polls = polling.state().polls;
    assert!((40..=42).contains(&polls), "{polls}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_response_is_stale_when_it_arrives() {
    struct Slow;

    #[async_trait]
    impl LagSource for Slow {
        fn expected(&self) -> Expected {
            Expected::AtLeast(1)
        }

        async fn poll(&self) -> Result<Readings, SourceError> {
            sleep(LIMIT + MOMENT).await;
            Ok(Readings::new().follower(FollowerReading::new("a", Ok(idle()))))
        }
    }

    let (_health, monitor) = started();
    let polling = monitor.poll("db", Slow).start().unwrap();
    polling.clone().next().await;
    assert_eq!(within(&monitor.select()), "");
    assert_eq!(monitor.followers_within(2 * LIMIT).unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_throttle_backs_off_while_no_batch_ends() {
    let (_health, monitor, _, _) = polled().await;
    let mut writers = vec![monitor.throttle(LIMIT); 32];
    let mut admitted = 0;
    let blocked = timeout(secs(15), async {
        for writer in &mut writers {
            writer.ready().await.unwrap();
            admitted += 1;
        }
    });
    blocked.await.unwrap_err();
    assert_eq!(admitted, 6);
    // The earlier writers may also have finished for good.
    for writer in &mut writers[admitted..] {
        writer.ready().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn positions_that_may_hide_missing_data_admit_no_read_and_raise_no_alarm() {
    for (sample, readable, has_write, status) in [
        (
            idle().guarantee(Guarantee::Copying(Waitable::Applied)),
            "b",
            false,
            CheckStatus::Degraded,
        ),
        (
            idle().possible_lag(secs(5)),
            "b",
            true,
            CheckStatus::Healthy,
        ),
        (data(Waitable::UpTo(99)), "ab", false, CheckStatus::Healthy),
    ] {
        let (health, monitor, source, _) = polled().await;
        source.set(&[("a", sample), ("b", idle())]);
        sleep(secs(60)).await;
        assert_eq!(within(&monitor.select()), readable, "{sample:?}");
        let result = monitor.follower("a").unwrap().wait_for(100, MOMENT).await;
        assert_eq!(result.is_ok(), has_write, "{sample:?}");
        assert_eq!(alert_log(&monitor), [""; 0]);
        assert_eq!(health.check_state("lag").unwrap().status(), status);
    }
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_log_serves_the_throttle_but_no_read() {
    let (health, monitor, source, _) = polled().await;
    source.set(&[("a", idle().guarantee(Guarantee::Log)), ("b", idle())]);
    sleep(secs(60)).await;
    let follower = monitor.follower("a").unwrap();
    assert_eq!(follower.status().unwrap().explain(), "log confirmed");
    assert!(health.check_state("lag").unwrap().is_healthy());
    monitor.throttle(LIMIT).ready().await.unwrap();

    let alone = monitor.select().exclude("b");
    let error = alone.followers_within(LIMIT).unwrap_err();
    assert_eq!(&*error.follower, "a");
    assert_eq!(follower.wait_for(100, MOMENT).await, Err(error.into()));
    assert_eq!(within(&monitor.select()), "b");

    follower.wait_for_confirmed(100, MOMENT).await.unwrap();
    assert_timeout(follower.wait_for_confirmed(101, MOMENT).await, "100 of 101");
}

#[tokio::test(start_paused = true)]
async fn a_dated_backlog_is_healthy_only_if_it_is_known_to_be_young() {
    for (min, max, status) in [
        (1, 4, CheckStatus::Healthy),
        (1, 3_600, CheckStatus::Degraded),
        (30, 3_600, CheckStatus::Unhealthy),
    ] {
        let (health, monitor) = started();
        let sample = Sample::new(100, 50).age_between(secs(min), secs(max));
        let follower = monitor.register_follower("a").unwrap();
        follower.push(sample).unwrap();

        let state = health.run_now("lag").await.unwrap();
        assert_eq!(state.status(), status, "{}", state.message());
        assert_eq!(within(&monitor.select()), "");
    }
}

#[tokio::test(start_paused = true)]
async fn sources_of_one_leader_may_use_different_units() {
    let (_health, monitor, _, _) = polled().await;
    let source = Source::new(0);
    source.set(&[("c", Sample::new(9_000, 9_000))]);
    monitor.poll("db", source).start().unwrap();
    sleep(secs(60)).await;
    assert_eq!(within(&monitor.select()), "abc");
}

#[tokio::test(start_paused = true)]
async fn a_follower_is_excluded_by_either_spelling() {
    let (_health, monitor, _, _) = polled().await;
    let sample = idle().started(Instant::now().into_std());
    monitor
        .register_follower("16_main")
        .unwrap()
        .push(sample)
        .unwrap();
    for name in ["16/main", "16_main"] {
        assert_eq!(within(&monitor.select().exclude(name)), "ab");
    }
}

#[tokio::test(start_paused = true)]
async fn wait_for_fails_at_once_while_the_follower_is_unavailable() {
    type Fault = fn(&Source);
    #[rustfmt::skip]
    let faults: [(Fault, u64, &str, bool); 7] = [
        (|source| source.set(&[("a", idle().stopped(true))]), 1, "stopped", true),
        (|source| source.set(&[("a", Sample::new(200, 100))]), 4, "applied 100 of 150", true),
        (|source| source.set(&[("a", Sample::new(200, 100))]), 15, "no progress for", true),
        (|source| source.set(&[("a", Sample::new(100, 150))]), 4, "ahead", false),
        (|source| source.set(&[("b", idle())]), 3, "does not list it", false),
        (|source| source.fail(SourceError::new("refused")), 3, "refused", false),
        (|source| *source.0.lock().unwrap() = None, 7, "did not respond", false),
    ];
    for (fault, seconds, reason, has_earlier_writes) in faults {
        let (_health, monitor, source, _) = polled().await;
        let follower = monitor.follower("a").unwrap();
        fault(&source);
        sleep(secs(seconds) + MOMENT).await;
        assert_unavailable(follower.wait_for(150, Duration::ZERO).await, reason);
        assert_unavailable(follower.wait_for(150, MOMENT).await, reason);
        assert_eq!(
            follower.wait_for(100, MOMENT).await.is_ok(),
            has_earlier_writes
        );

        source.set(&[("a", Sample::new(200, 200))]);
        sleep(secs(10)).await;
        follower.wait_for(150, MOMENT).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn wait_for_gives_up_after_10_s_without_progress_although_that_is_no_stall() {
    let (_health, monitor, source, _) = polled().await;
    let follower = monitor.follower("a").unwrap();
    source.set(&[("a", Sample::new(200, 100))]);
    assert_unavailable(follower.wait_for(150, secs(60)).await, "no progress for 10");
    assert!(follower.status().unwrap().conditions.is_empty());
}

#[tokio::test(start_paused = true)]
async fn wait_for_outlasts_a_failed_poll_and_a_short_pause() {
    let (_health, monitor, source, mut polling) = polled().await;
    let follower = monitor.follower("a").unwrap();
    source.fail(SourceError::new("reset"));
    while polling.next().await.unwrap().error.is_none() {}
    source.set(&[("a", Sample::new(150, 150))]);
    follower.wait_for(150, MOMENT).await.unwrap();

    source.set(&[("a", Sample::new(200, 150))]);
    let resume = async {
        sleep(secs(4)).await;
        source.set(&[("a", Sample::new(200, 200))]);
    };
    tokio::join!(follower.wait_for(200, secs(5)), resume)
        .0
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_leader_without_followers_is_not_throttled() {
    let log = Log::default();
    let _capture = log.capture();
    let (_health, monitor) = started();
    let ready = async |leader| {
        let throttle = monitor.select().leader(leader).throttle(LIMIT);
        throttle.timeout(secs(3)).ready().await
    };
    let (source, candidate) = (Source::new(0), Source::new(0));
    source.lead(1, &[]);
    monitor.poll("db", source.clone()).start().unwrap();
    write(&mut monitor.throttle(LIMIT).timeout(MOMENT), 100).await;
    assert_eq!(log.lines_with("not throttled").len(), 1);

    assert_timeout(ready("typo").await, "no source");
    let poller = |leader| monitor.poll(leader, source.clone());
    let two = Source(Arc::clone(&source.0), Expected::AtLeast(2));
    monitor.poll("two", two).start().unwrap();
    assert_timeout(ready("two").await, "of 2 required");
    poller("named").expect_follower("x").start().unwrap();
    assert_timeout(ready("named").await, "does not list it");
    *candidate.0.lock().unwrap() = Some(Ok(Readings::inactive()));
    monitor.poll("raft", candidate).start().unwrap();
    assert_timeout(ready("raft").await, "no follower");
    source.fail(SourceError::new("refused"));
    sleep(secs(2)).await;
    assert_timeout(ready("db").await, "refused");
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_leaves_while_the_number_is_met_is_a_log_line() {
    let log = Log::default();
    let _capture = log.capture();
    let (health, monitor, source, _) = polled().await;
    let (mut throttle, old) = (monitor.throttle(LIMIT), monitor.follower("b").unwrap());
    // Then a dead connection that is still listed ends. Two connections with one name are two
    // followers.
    for followers in [
        &["a", "b", "c"][..],
        &["a", "c"],
        &["a", "a", "a"],
        &["a", "a"],
    ] {
        source.lead(0, followers);
        sleep(LIMIT).await;
        assert_eq!(
            health.check_state("lag").unwrap().status(),
            CheckStatus::Healthy
        );
        write(&mut throttle, 10).await;
    }
    sleep(secs(60)).await;
    assert_unavailable(old.wait_for(1, MOMENT).await, "does not list it");
    assert_eq!(log.lines_with("a follower has left").len(), 3);
    assert_eq!(alert_log(&monitor), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn too_few_followers_raise_one_alert_that_names_those_that_left() {
    let (health, monitor, source, polling) = polled().await;
    source.lead(0, &[]);
    sleep(secs(120)).await;
    let message = "0 of 2 required; a, b are gone";
    assert_eq!(alert_log(&monitor), ["db too_few_followers:firing"]);
    assert!(monitor.alerts()[0].message.contains(message));
    assert!(
        health
            .run_now("lag")
            .await
            .unwrap()
            .message()
            .contains(message)
    );
    let metrics = scrape(&health);
    assert!(metrics.contains("health_lag_followers_missing{leader=\"db\"} 2"));
    assert!(!metrics.contains("health_lag_max_seconds"), "{metrics}");

    source.lead(0, &["a"]);
    let mut throttle = monitor.throttle(LIMIT).timeout(LIMIT);
    assert_timeout(throttle.ready().await, "1 of 2 required; b is gone");
    polling.stop().await;
    assert_eq!(alert_log(&monitor)[1..], ["db too_few_followers:resolved"]);
}

#[tokio::test(start_paused = true)]
async fn a_short_failover_holds_the_throttle_raises_no_alert_and_keeps_handles_working() {
    let (health, monitor, source, _) = polled().await;
    let follower = monitor.follower("b").unwrap();
    let mut throttle = monitor.throttle(LIMIT).timeout(secs(6));
    source.lead(1, &[]);
    sleep(LIMIT).await;
    assert_timeout(throttle.ready().await, "0 of 2 required");
    assert_eq!(
        health.check_state("lag").unwrap().status(),
        CheckStatus::Degraded
    );
    source.lead(1, &["b", "c"]);
    write(&mut throttle, 10).await;
    let position = Position::new(100, 1);
    follower.wait_for(position, MOMENT).await.unwrap();
    assert!(follower.status().unwrap().is_proven());
    assert_eq!(alert_log(&monitor), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_source_for_a_single_replica_expects_it_unless_it_is_promoted() {
    let (health, monitor) = started();
    let source = Source(Arc::default(), Expected::Named("a".to_owned()));
    source.fail(SourceError::new("refused"));
    monitor.poll("db", source.clone()).start().unwrap();
    sleep(secs(20)).await;
    assert_eq!(alert_log(&monitor), ["a no_data:firing"]);
    *source.0.lock().unwrap() = Some(Ok(Readings::inactive()));
    sleep(secs(20)).await;
    assert_eq!(
        health.check_state("lag").unwrap().status(),
        CheckStatus::Degraded
    );
}

#[tokio::test(start_paused = true)]
async fn an_absent_follower_that_is_expected_by_name_raises_only_its_own_alert() {
    let (_health, monitor) = started();
    let source = Source::new(1);
    source.lead(0, &[]);
    monitor
        .poll("db", source)
        .expect_follower("a")
        .start()
        .unwrap();
    sleep(secs(60)).await;
    assert_eq!(alert_log(&monitor), ["a no_data:firing"]);
}

#[tokio::test(start_paused = true)]
async fn wait_for_awaits_the_next_report_of_a_consumer() {
    let (_health, monitor, source, _) = polled().await;
    let confirmed = |position| Sample::new(200, position).report_interval(secs(10));
    source.set(&[("a", confirmed(100))]);
    sleep(secs(7)).await;
    let report = async {
        sleep(secs(3)).await;
        source.set(&[("a", confirmed(200))]);
    };
    let follower = monitor.follower("a").unwrap();
    tokio::join!(follower.wait_for(150, secs(5)), report)
        .0
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_permanent_error_fails_the_throttle_unless_its_followers_are_excluded() {
    let (_health, monitor, _, _) = polled().await;
    let source = Source::new(0);
    source.fail(SourceError::new("wrong password").permanent(true));
    let expected = Err(WaitError::Source("source of db: wrong password".into()));
    let polling = monitor.poll("db", source.clone()).start().unwrap();
    assert_eq!(monitor.throttle(LIMIT).ready().await, expected);
    polling.stop().await;

    let poller = monitor.poll("db", source).prefix("x:").expect_follower("c");
    poller.start().unwrap();
    assert_eq!(monitor.throttle(LIMIT).ready().await, expected);
    write(&mut monitor.select().exclude("x:c").throttle(LIMIT), 10).await;
}

#[tokio::test(start_paused = true)]
async fn the_reason_names_a_limit_that_is_too_close_to_the_usual_delay() {
    /// The leader writes one position per millisecond, and the follower is this many behind.
    struct Delayed(Instant, u64);

    #[async_trait]
    impl LagSource for Delayed {
        fn expected(&self) -> Expected {
            Expected::AtLeast(1)
        }

        async fn poll(&self) -> Result<Readings, SourceError> {
            let leader = 10_000 + u64::try_from(self.0.elapsed().as_millis()).unwrap();
            let sample = Sample::new(leader, leader - self.1);
            Ok(Readings::new().follower(FollowerReading::new("a", Ok(sample))))
        }
    }

    for (delay, words) in [
        (1_200, "too close to its usual delay of 1.2 s"),
        (100, "earlier writes"),
    ] {
        let (_health, monitor) = started();
        monitor
            .poll("db", Delayed(Instant::now(), delay))
            .start()
            .unwrap();
        let mut throttle = monitor.throttle(LIMIT);
        write(&mut throttle, 20).await;
        let mut throttle = throttle.timeout(Duration::ZERO);
        while throttle.ready().await.is_ok() {}
        assert_timeout(throttle.ready().await, words);
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_former_primary_holds_the_throttle_unless_it_is_excluded() {
    let (_health, monitor, ..) = polled().await;
    let as_primary = Arc::new(Mutex::new(Some(Ok(Readings::inactive()))));
    let old = Source(as_primary, Expected::Named("old".into()));
    monitor
        .poll("db", old.clone())
        .prefix("eu:")
        .start()
        .unwrap();
    sleep(secs(5)).await;
    old.fail(SourceError::new("refused"));
    sleep(secs(20)).await;
    let without = |name| monitor.select().exclude(name).throttle(LIMIT);
    assert_eq!(without("eu:old").ready().await, Ok(()));
    assert_timeout(without("a").ready().await, "refused");
}

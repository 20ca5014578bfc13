//! Tests single decisions of the engine, step by step. The simulator tests its invariants.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::effect::Effect;
use super::entry::Counts;
use super::node::MaintenanceSource;
use super::{Engine, Key, NextStep};
use crate::error::Error;
use crate::model::aggregation::Aggregation;
use crate::model::change::Subject;
use crate::model::group::Group;
use crate::model::moment::{Moment, Now};
use crate::model::readiness::{KeptReady, ReadinessOverride};
use crate::model::report::Identity;
use crate::model::spec::Spec;
use crate::model::status::Status::{Degraded, Healthy, Unhealthy};
use crate::model::status::{
    Cause, CheckStatus, Impact, Kind, Lifecycle, NodeStatus, Probe, Status,
};
use crate::sanitize::Sanitized;
use crate::verdict::Verdict;

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn at(seconds: u64) -> Now {
    Now {
        mono: Moment(0).after(secs(seconds)),
        wall: SystemTime::UNIX_EPOCH + secs(seconds),
    }
}

fn unstarted() -> Engine {
    Engine::new(Identity::default(), SystemTime::UNIX_EPOCH)
}

fn started() -> Engine {
    let mut engine = unstarted();
    engine.start(at(0)).unwrap();
    engine
}

fn spec(name: &str, change: impl FnOnce(&mut Spec)) -> Spec {
    let mut spec = Spec::new(name);
    change(&mut spec);
    spec
}

fn critical(name: &str) -> Spec {
    spec(name, |spec| spec.impact = Impact::Critical)
}

fn live(name: &str) -> Spec {
    spec(name, |spec| spec.probes = spec.probes.with(Probe::Live))
}

fn result(status: Status) -> Sanitized {
    Sanitized::trusted(status, Cause::Reported, "its message")
}

fn is_check(subject: &Subject) -> bool {
    matches!(subject, Subject::Check { .. })
}

impl Engine {
    fn add_check(&mut self, spec: Spec) -> Key {
        self.register(spec, at(0)).unwrap().0
    }

    fn add_reporter(&mut self, spec: Spec, status: Status) -> Key {
        let key = self.register_reporter(spec, at(0)).unwrap();
        self.report(key, result(status), None, at(0));
        key
    }

    fn starts_run(&mut self, key: Key, now: Now) -> bool {
        matches!(self.begin(key, now), NextStep::Run { .. })
    }

    fn verdict(&self, probe: Probe) -> Verdict {
        self.verdicts().probe(probe).clone()
    }

    /// The statuses of checks that were logged since the last call.
    fn logged(&mut self) -> Vec<&'static str> {
        let effects = self.take_effects().into_iter();
        let logged = effects.filter_map(|effect| match effect {
            Effect::Log(change) => match change.subject {
                Subject::Check { to, .. } => Some(to.as_str()),
                Subject::Probe { .. } | Subject::Leader { .. } => None,
            },
            _ => None,
        });
        logged.collect()
    }

    /// Runs the sweeper on time, up to `now`.
    fn sweep_until(&mut self, now: Now) {
        while self.next_due() <= now.mono {
            let mono = self.next_due();
            self.catch_up(Now { mono, ..now });
        }
    }

    /// Adds a check that passes once, and whose second run begins at second 0 and does not return.
    fn add_hanging_check(&mut self, spec: Spec) -> Key {
        let key = self.add_check(spec);
        assert!(self.starts_run(key, at(0)));
        self.finish(key, result(Healthy), at(0));
        self.run_now("lock").unwrap();
        assert!(self.starts_run(key, at(0)));
        key
    }

    /// Takes one step per second on the `part` reporter: `h` healthy, `u` unhealthy, `s` stopping,
    /// `d` dropped, `b` a heartbeat, `-` disabled, `+` enabled, `!` the shutdown of the node, `.`
    /// nothing.
    fn play(&mut self, heartbeat: Option<u64>, steps: &str) {
        let spec = spec("part", |spec| spec.max_age = heartbeat.map(secs));
        let key = self.register_reporter(spec, at(0)).unwrap();
        for (now, step) in (0..).map(at).zip(steps.chars()) {
            self.catch_up(now);
            match step {
                'h' => self.report(key, result(Healthy), None, now),
                'u' => self.report(key, result(Unhealthy), None, now),
                's' => self.report(key, result(Unhealthy), Some(CheckStatus::Stopping), now),
                'd' => {
                    let dropped = Sanitized::trusted(Unhealthy, Cause::Dropped, "");
                    self.report(key, dropped, Some(CheckStatus::Stopped), now);
                }
                'b' => self.beat(key, now),
                '-' | '+' => self.set_enabled("part", step == '+', now).unwrap(),
                '!' => self.begin_shutdown(Moment::NEVER, now),
                _ => {}
            }
        }
    }
}

#[test]
fn a_reporter_keeps_its_last_report_unless_another_one_is_expected() {
    for (heartbeat, steps, status, counts, since) in [
        (Some(3), "h..", "healthy", Counts::As(Healthy), 0),
        (Some(3), "h....", "unhealthy", Counts::As(Unhealthy), 3),
        (Some(3), "h.b..", "healthy", Counts::As(Healthy), 0),
        (Some(3), "hsb....", "stopping", Counts::As(Unhealthy), 1),
        (Some(3), "h-+", "starting", Counts::NotAtAll, 2),
        (None, "h-+", "healthy", Counts::As(Healthy), 2),
        (None, "-b+", "starting", Counts::NotAtAll, 2),
    ] {
        let mut engine = started();
        engine.play(heartbeat, steps);
        let state = engine.check("part").unwrap();
        assert_eq!(
            (
                state.status.as_str(),
                engine.entry("part").unwrap().counts(),
                state.since
            ),
            (status, counts, at(since).wall),
            "{steps}"
        );
    }
}

#[test]
fn the_end_of_a_reporter_is_logged_unless_the_node_stops() {
    for (steps, expected) in [
        ("hd", &["stopped"][..]),
        ("h!d", &[]),
        ("h!u", &["unhealthy"]),
    ] {
        let mut engine = started();
        engine.play(None, steps);
        assert_eq!(engine.logged(), expected, "{steps}");
    }
}

#[test]
fn a_replaced_check_is_logged_as_unknown_only_after_its_grace_period() {
    let mut engine = started();
    let key = engine.add_check(Spec::new("db"));
    engine.begin(key, at(0));
    engine.finish(key, result(Healthy), at(0));
    engine.replace(Spec::new("db"), at(1)).unwrap();
    assert_eq!(engine.logged(), [""; 0]);
    engine.catch_up(at(6));
    assert_eq!(engine.logged(), ["unknown"]);
}

#[test]
fn the_timeline_keeps_the_newest_changes() {
    let mut engine = unstarted();
    let key = engine.add_reporter(Spec::new("queue"), Healthy);
    for (round, status) in (1..=250).zip([Degraded, Healthy].into_iter().cycle()) {
        engine.report(key, result(status), None, at(round * 60));
    }
    let changes = engine.timeline().changes;
    let numbers: Vec<_> = changes.iter().map(|change| change.seq).collect();
    assert_eq!(numbers, (51..=250).rev().collect::<Vec<_>>());
}

#[test]
fn neither_checks_nor_the_node_push_the_other_out_of_the_timeline() {
    let mut engine = started();
    let ignored = spec("queue", |spec| spec.impact = Impact::Informational);
    let key = engine.add_reporter(ignored, Healthy);
    let kinds = |engine: &Engine| {
        let timeline = engine.timeline();
        let entries = timeline.changes.iter();
        let checks = entries.filter(|entry| is_check(&entry.subject)).count();
        (checks, timeline.changes.len() - checks, timeline.dropped)
    };

    for (round, status) in (1..=300).zip([Degraded, Healthy].into_iter().cycle()) {
        engine.report(key, result(status), None, at(round * 60));
    }
    assert_eq!(kinds(&engine), (198, 2, 102));

    // Each step changes the node's status and its readiness, so three kinds share the timeline.
    for round in 301..=400 {
        let reason = (round % 2 == 1).then(|| "upgrade".into());
        engine.set_maintenance(MaintenanceSource::Call, reason, at(round * 60));
    }
    assert_eq!(kinds(&engine), (66, 134, 302));
}

#[test]
fn an_outage_and_its_cause_outlast_bursts_of_other_checks() {
    let mut engine = started();
    let db = engine.add_reporter(critical("db"), Healthy);
    let cache = engine.add_reporter(Spec::new("cache"), Healthy);
    let mut others = Vec::new();
    for number in 0..300 {
        let name = format!("other-{number}");
        others.push(engine.add_check(spec(&name, |spec| spec.max_age = Some(secs(15)))));
    }
    let run_others = |engine: &mut Engine, status, second| {
        for &key in &others {
            engine.catch_up(at(second));
            engine.begin(key, at(second));
            engine.finish(key, result(status), at(second));
        }
    };
    let changes_of = |engine: &Engine, check: &str| {
        let changes = engine.timeline().changes;
        let statuses = changes.iter().filter_map(|entry| match &entry.subject {
            Subject::Check { name, to, .. } if name == check => Some(to.as_str()),
            _ => None,
        });
        statuses.collect::<Vec<_>>()
    };
    run_others(&mut engine, Healthy, 0);

    // `cache` changes no probe, because the node is already unhealthy.
    engine.report(db, result(Unhealthy), None, at(1));
    engine.report(cache, result(Unhealthy), None, at(2));
    engine.report(cache, result(Healthy), None, at(3));
    engine.report(db, result(Healthy), None, at(4));

    // All other results expire, and are renewed.
    run_others(&mut engine, Healthy, 20);
    assert!(engine.timeline().dropped > 400);
    assert_eq!(changes_of(&engine, "db"), ["healthy", "unhealthy"]);
    assert_eq!(changes_of(&engine, "cache"), ["healthy", "unhealthy"]);

    run_others(&mut engine, Unhealthy, 30);
    assert_eq!(changes_of(&engine, "db"), ["healthy", "unhealthy"]);
    assert_eq!(changes_of(&engine, "other-299")[0], "unhealthy");
}

#[test]
fn the_timeline_has_the_present_state_of_what_flaps_and_the_time_of_its_last_change() {
    let mut engine = started();
    let key = engine.add_reporter(critical("db"), Healthy);
    let newest = |engine: &Engine| {
        let changes = engine.timeline().changes;
        let entries = changes.iter().take(3).map(|entry| match entry.subject {
            Subject::Check { to, .. } => (to.as_str(), entry.at),
            Subject::Probe { to, .. } => (to.as_str(), entry.at),
            Subject::Leader { .. } => panic!("{entry:?}"),
        });
        entries.collect::<Vec<_>>()
    };

    for (second, status) in (60..=70).zip([Unhealthy, Healthy].into_iter().cycle()) {
        engine.report(key, result(status), None, at(second));
        assert_eq!(newest(&engine), [(status.as_str(), at(second).wall); 3]);
    }
    engine.sweep_until(at(100));
    assert_eq!(newest(&engine), [("unhealthy", at(70).wall); 3]);

    let changes = engine.timeline().changes;
    let of_check = changes.iter().filter(|entry| is_check(&entry.subject));
    let counts: Vec<_> = of_check.map(|entry| entry.count).collect();
    assert_eq!(counts, [5, 1, 1, 1, 1, 1, 1]);
}

#[test]
fn a_failing_probe_names_only_the_checks_that_fail_it() {
    let mut engine = started();
    engine.add_reporter(Spec::new("cache"), Unhealthy);
    engine.add_reporter(critical("slow"), Degraded);
    engine.add_reporter(critical("shared"), Unhealthy);
    engine.keep_ready("shared", Some(KeptReady::Isolated), at(0));
    engine.add_reporter(critical("db"), Unhealthy);
    engine.add_reporter(live("loop"), Unhealthy);
    let mut stale = live("api");
    stale.impact = Impact::Critical;
    stale.max_age = Some(secs(10));
    let key = engine.add_check(stale);
    engine.begin(key, at(0));
    engine.finish(key, result(Healthy), at(0));
    engine.catch_up(at(10));

    let failures = |engine: &mut Engine| {
        let overview = engine.overview(at(10));
        [overview.readiness, overview.liveness].map(|failure| {
            let failure = failure?;
            let names: Vec<_> = failure.checks.iter().map(|check| check.name()).collect();
            Some(format!("{names:?} {}", failure.message))
        })
    };
    let ready =
        r#"["db", "api"] db: its message; api: no fresh result: the last one is past its max age"#;
    let alive = r#"["loop"] loop: its message"#;
    let expected = [ready, alive].map(|text| Some(text.to_owned()));
    assert_eq!(failures(&mut engine), expected);

    let startup = spec("warm", |spec| {
        spec.probes = spec.probes.with(Probe::Startup);
    });
    let key = engine.register_reporter(startup, at(10)).unwrap();
    engine.report(key, result(Unhealthy), None, at(10));
    let starting = r#"["warm"] starting: waiting for warm (its message)"#;
    assert_eq!(failures(&mut engine)[0].as_deref(), Some(starting));

    engine.set_maintenance(MaintenanceSource::Call, Some("disk".into()), at(10));
    let expected = [Some("[] in maintenance: disk".to_owned()), None];
    assert_eq!(failures(&mut engine), expected);
}

#[test]
fn a_check_cannot_replace_a_reporter() {
    let mut engine = started();
    engine.add_reporter(Spec::new("db"), Healthy);
    let error = engine.replace(Spec::new("db"), at(1)).unwrap_err();
    assert_eq!(error, Error::Taken("db".into()));
}

#[test]
fn a_check_past_its_max_age_is_unknown_and_confirms_nothing() {
    let mut engine = started();
    let key = engine.add_check(spec("db", |spec| {
        spec.max_age = Some(secs(10));
        spec.thresholds.down = 3;
    }));
    for (second, status) in [(0, Healthy), (5, Unhealthy)] {
        assert!(engine.starts_run(key, at(second)));
        engine.finish(key, result(status), at(second));
    }
    let state = engine.check("db").unwrap();
    assert_eq!(state.problem().unwrap(), "failing 1 of 3: its message");
    engine.catch_up(at(15));
    let state = engine.check("db").unwrap();
    assert_eq!(
        (state.status, state.confirmation),
        (CheckStatus::Unknown, None)
    );
}

#[test]
fn a_slow_run_replaces_only_a_better_result() {
    for (status, message) in [
        (Healthy, "slow: took 2 s, limit 1 s"),
        (Degraded, "its message"),
        (Unhealthy, "its message"),
    ] {
        let mut engine = started();
        let key = engine.add_check(spec("db", |spec| {
            spec.latency_limits = Some((secs(1), secs(3)));
        }));
        engine.begin(key, at(0));
        engine.finish(key, result(status), at(2));
        assert_eq!(engine.check("db").unwrap().message, message);
    }
}

#[test]
fn a_check_runs_after_the_start_while_it_is_enabled_and_never_twice_at_once() {
    let mut engine = unstarted();
    let key = engine.add_check(Spec::new("db"));
    assert!(!engine.is_started() && !engine.starts_run(key, at(0)));
    assert!(!engine.check("db").unwrap().counted);
    engine.start(at(1)).unwrap();
    assert!(engine.is_started() && engine.starts_run(key, at(1)));
    assert!(!engine.starts_run(key, at(2)));
    engine.set_enabled("db", false, at(2)).unwrap();
    engine.finish(key, result(Healthy), at(3));
    assert!(!engine.starts_run(key, at(60)));
    engine.set_enabled("db", true, at(61)).unwrap();
    assert!(engine.starts_run(key, at(61)));
}

#[test]
fn a_request_joins_the_run_in_progress_unless_that_has_timed_out() {
    for (second, runs_again) in [(1, false), (6, true)] {
        let mut engine = started();
        let key = engine.add_check(Spec::new("db"));
        engine.begin(key, at(0));
        engine.catch_up(at(second));
        let _next = engine.run_now("db").unwrap();
        engine.finish(key, result(Healthy), at(second));
        assert_eq!(engine.starts_run(key, at(second)), runs_again, "{second}");
    }
}

/// A liveness check with an interval and a timeout of 2 s, whose results expire after 8 s.
fn lock(down: u32) -> Spec {
    let mut spec = live("lock");
    spec.interval = secs(2);
    spec.timeout = secs(2);
    spec.thresholds.down = down;
    spec
}

/// Plays a check whose run hangs, one step per second: `.` nothing, `z` the process is suspended,
/// `r` the run returns healthy, `p` a new run passes, `?` a run is requested, `-` disabled, `+`
/// enabled, `!` the node stops.
///
/// Compares the number of timeouts after each step, and liveness: `x` where it fails.
fn assert_hang(down: u32, [steps, expected_timeouts, expected_liveness]: [&str; 3]) {
    let mut engine = started();
    let key = engine.add_hanging_check(lock(down));
    let mut timeouts = String::new();
    let mut liveness = String::new();
    let mut was_suspended = false;
    for (now, step) in (0..).map(at).zip(steps.chars()) {
        match step {
            'z' => {}
            _ if was_suspended => engine.catch_up(now),
            _ => engine.sweep_until(now),
        }
        was_suspended = step == 'z';
        match step {
            'r' | 'p' => {
                assert_eq!(engine.starts_run(key, now), step == 'p', "{steps}");
                engine.finish(key, result(Healthy), now);
            }
            '?' => drop(engine.run_now("lock").unwrap()),
            '-' | '+' => engine.set_enabled("lock", step == '+', now).unwrap(),
            '!' => engine.stop(now),
            _ => {}
        }
        let results = engine.history("lock").unwrap().entries;
        let timed_out = results.iter().filter(|run| run.cause == Cause::Timeout);
        timeouts += &timed_out.count().to_string();
        let is_alive = engine.verdict(Probe::Live).passing;
        liveness.push(if is_alive { '.' } else { 'x' });
    }
    assert_eq!(timeouts, expected_timeouts, "{steps}");
    assert_eq!(liveness, expected_liveness, "{steps}");
}

#[test]
fn a_run_that_hangs_is_another_timeout_in_each_interval() {
    for (down, case) in [
        (1, ["..............", "00011223344556", "...xxxxxxxxxxx"]),
        (3, ["..............", "00011223344556", ".......xxxxxxx"]),
        (3, ["...?????......", "00011223344556", ".......xxxxxxx"]),
    ] {
        assert_hang(down, case);
    }
}

#[test]
fn the_timeouts_end_when_the_run_returns_and_only_a_new_run_recovers() {
    for (down, case) in [
        (1, ["......r..p....", "00011222222222", "...xxxxxx....."]),
        (3, ["......r..p....", "00011222222222", ".............."]),
    ] {
        assert_hang(down, case);
    }
}

#[test]
fn a_run_that_returns_in_time_is_no_timeout() {
    assert_hang(1, ["..r......", "000000000", "........."]);
}

#[test]
fn a_suspension_adds_one_timeout_to_a_run_that_then_returns() {
    for (down, case) in [
        (3, [".zzzzzzr..p...", "00000001111111", ".............."]),
        (1, [".zzzzzzzzzr..p", "00000000001111", "..........xxx."]),
    ] {
        assert_hang(down, case);
    }
}

#[test]
fn a_suspension_adds_one_timeout_to_a_run_that_still_hangs() {
    assert_hang(
        1,
        ["....zzzzzzzzz...", "0001111111111223", "...xxxxxxxxxxxxx"],
    );
}

#[test]
fn a_disabled_check_and_a_stopped_node_record_no_timeout() {
    for case in [
        [".-........", "0000000000", ".........."],
        ["....-.....", "0001111111", "...x......"],
        ["....!.....", "0001111111", "...x......"],
        [".!-+......", "0000000000", ".........."],
        ["-+r..p....", "0000000000", ".........."],
    ] {
        assert_hang(1, case);
    }
}

#[test]
fn a_check_that_is_enabled_while_its_run_hangs_fails_again() {
    for case in [
        [".-...+......", "000000001122", "........xxxx"],
        ["....-+......", "000111112233", "...x....xxxx"],
    ] {
        assert_hang(1, case);
    }
}

#[test]
fn a_run_that_hangs_does_not_count_for_a_replacement() {
    let mut engine = started();
    let old = engine.add_hanging_check(lock(1));
    engine.sweep_until(at(3));
    engine.replace(lock(1), at(3)).unwrap();
    engine.sweep_until(at(60));
    let next = engine.finish(old, result(Healthy), at(60));
    assert!(matches!(next, NextStep::Exit));
    assert_eq!(engine.check("lock").unwrap().runs, 0);
}

#[test]
fn a_run_that_hangs_is_logged_once_even_if_the_sweeper_is_late() {
    let mut engine = started();
    engine.add_hanging_check(lock(1));
    engine.sweep_until(at(3));
    assert_eq!(engine.logged(), ["unhealthy"]);
    engine.sweep_until(at(600));
    engine.catch_up(at(1_200));
    let effects = engine.take_effects();
    assert!(
        !effects
            .iter()
            .any(|effect| matches!(effect, Effect::Log(_)))
    );
    let state = engine.check("lock").unwrap();
    assert_eq!(
        state.message,
        "no result within 2 s; still running after 20 min"
    );
    // health-shutdown's critical policy reads these.
    assert_eq!(state.status, CheckStatus::Unhealthy);
    assert_eq!(state.confirmation, None);
    assert_eq!(state.consecutive_failures, 300);
}

#[test]
fn a_first_run_that_hangs_holds_startup_only_for_a_startup_check() {
    for is_for_startup in [false, true] {
        let mut engine = unstarted();
        let mut spec = critical("lock");
        if is_for_startup {
            spec.probes = spec.probes.with(Probe::Startup);
        }
        let key = engine.add_check(spec);
        engine.start(at(0)).unwrap();
        assert!(engine.starts_run(key, at(0)));
        engine.sweep_until(at(600));
        let passing =
            [Probe::Ready, Probe::Live, Probe::Startup].map(|probe| engine.verdict(probe).passing);
        assert_eq!(passing, [false, true, !is_for_startup]);
        assert_eq!(engine.check("lock").unwrap().cause, Cause::Timeout);
    }
}

#[test]
fn a_request_gets_the_next_timeout_of_a_run_that_hangs() {
    let mut engine = started();
    engine.add_hanging_check(lock(1));
    engine.sweep_until(at(3));
    engine.take_effects();
    let _next = engine.run_now("lock").unwrap();
    engine.sweep_until(at(5));
    let is_response = |effect: &Effect| matches!(effect, Effect::Finished { .. });
    assert!(engine.take_effects().iter().any(is_response));
}

#[test]
fn a_run_wakes_the_sweeper_if_its_deadline_is_the_earliest() {
    let mut engine = unstarted();
    let runs = [
        ("a", 5, true),
        ("b", 9, false),
        ("c", 5, false),
        ("d", 2, true),
    ];
    for (name, timeout, expected) in runs {
        let key = engine.add_check(spec(name, |spec| {
            // The deadline of the first result is later than that of any run.
            spec.timeout = secs(timeout);
            spec.initial_delay = secs(60);
        }));
        engine.start(at(0)).unwrap();
        let _next = engine.run_now(name).unwrap();
        let step = engine.begin(key, at(0));
        let woke = matches!(
            step,
            NextStep::Run {
                woke_sweeper: true,
                ..
            }
        );
        assert_eq!(woke, expected, "{name}");
    }
}

#[test]
fn the_jitter_differs_between_replicas_checks_and_runs() {
    let mut delays = BTreeSet::new();
    for seed in [0, u64::MAX] {
        let mut engine = started();
        engine.seed = seed;
        for name in ["a", "b", "c"] {
            let key = engine.add_check(spec(name, |spec| spec.jitter = secs(1)));
            for second in [10, 20, 30] {
                // Slots begin at whole seconds.
                delays.insert(engine.entry(name).unwrap().schedule.starts_at.0 % 1_000_000_000);
                assert!(engine.starts_run(key, at(second)));
                engine.finish(key, result(Healthy), at(second));
            }
        }
    }
    assert_eq!(delays.len(), 2 * 3 * 3);
}

#[test]
fn a_starting_node_names_the_checks_that_it_awaits() {
    let mut engine = unstarted();
    engine.add_check(spec("warm", |spec| {
        spec.probes = spec.probes.with(Probe::Startup);
    }));
    for name in ["a", "b", "c", "d"] {
        engine.add_check(critical(name));
    }
    engine.start(at(0)).unwrap();
    let message = engine.verdict(Probe::Ready).message;
    assert_eq!(&*message, "starting: waiting for warm, a, b and 2 more");
}

#[test]
fn maintenance_fails_readiness_and_spares_liveness_until_the_shutdown() {
    let mut engine = started();
    engine.add_reporter(live("loop"), Unhealthy);
    assert!(!engine.verdict(Probe::Live).passing);
    engine.set_maintenance(MaintenanceSource::Call, Some("upgrade".into()), at(1));
    let checks = "1 of 1 check not healthy: loop";
    for (probe, status, message) in [
        (Probe::Live, NodeStatus::Degraded, "loop: its message"),
        (
            Probe::Ready,
            NodeStatus::Maintenance,
            "in maintenance: upgrade",
        ),
        (
            Probe::Health,
            NodeStatus::Maintenance,
            &format!("in maintenance: upgrade; {checks}"),
        ),
    ] {
        let verdict = engine.verdict(probe);
        assert_eq!((verdict.status, &*verdict.message), (status, message));
    }
    engine.begin_shutdown(Moment::NEVER, at(2));
    assert_eq!(engine.verdict(Probe::Ready).status, NodeStatus::Stopping);
}

#[test]
fn a_second_shutdown_emits_no_event() {
    let mut engine = started();
    let before = engine.last_event();
    engine.begin_shutdown(Moment::NEVER, at(1));
    let after = engine.last_event();
    engine.begin_shutdown(Moment::NEVER, at(2));
    assert!(before < after && after == engine.last_event());
}

#[test]
fn a_stall_is_reported_until_it_ends() {
    let mut engine = started();
    for (seconds, fails_liveness) in [(3, Some(false)), (10, Some(true)), (0, None)] {
        let duration = secs(seconds);
        engine.set_stall(duration, at(20));
        let expected = fails_liveness.map(|fails_liveness| ReadinessOverride::Stalled {
            duration,
            fails_liveness,
        });
        assert_eq!(engine.verdict(Probe::Ready).passing, expected.is_none());
        assert_eq!(engine.node_report(at(20)).readiness_override, expected);
    }
}

#[test]
fn a_node_is_reported_as_kept_ready_only_while_the_check_fails() {
    let mut engine = started();
    let key = engine.add_reporter(critical("db"), Healthy);
    engine.keep_ready("db", Some(KeptReady::Isolated), at(0));
    let kept = Some(ReadinessOverride::KeptReady(KeptReady::Isolated));
    for (status, expected, reason) in [
        (Degraded, None, "its message"),
        (
            Unhealthy,
            kept,
            "its message; stays ready: no other member can be reached",
        ),
    ] {
        engine.report(key, result(status), None, at(1));
        assert_eq!(engine.node_report(at(1)).readiness_override, expected);
        assert_eq!(engine.check("db").unwrap().reason(), reason);
    }
}

#[test]
fn a_critical_group_has_a_new_result_when_its_status_or_message_changes() {
    let mut engine = started();
    let [a, b] = ["a", "b"].map(|name| engine.add_reporter(Spec::new(name), Healthy));
    let group = |name| Group::listed(name, ["a", "b"]);
    engine.add_group(group("both").critical(), at(0)).unwrap();
    engine.add_group(group("plain"), at(0)).unwrap();
    for (key, status, runs, message) in [
        (a, Degraded, 2, "1 of 2 checks not healthy: a"),
        (a, Unhealthy, 3, "1 of 2 checks not healthy: a"),
        (b, Degraded, 4, "2 of 2 checks not healthy: a, b"),
        (b, Unhealthy, 4, "2 of 2 checks not healthy: a, b"),
    ] {
        engine.report(key, result(status), None, at(1));
        let state = engine.check("both").unwrap();
        assert_eq!((state.runs, &*state.message), (runs, message));
        assert_eq!(state.spec.kind, Kind::Passive);
        let plain = engine.group_report("plain", at(1)).unwrap();
        assert_eq!(plain.status, NodeStatus::Degraded, "no member is critical");
    }
}

#[test]
fn a_critical_group_waits_for_a_new_member_only_if_that_can_save_it() {
    for (aggregation, status, expected) in [
        (Aggregation::Any, Degraded, "degraded"),
        (Aggregation::Any, Unhealthy, "healthy"),
        (Aggregation::All, Unhealthy, "unhealthy"),
    ] {
        let mut engine = started();
        let member = |name| spec(name, |spec| spec.tags = vec!["pool".into()]);
        let key = engine.add_reporter(member("old"), Healthy);
        let group = Group::tagged("pool", "pool")
            .aggregation(aggregation)
            .critical();
        engine.add_group(group, at(0)).unwrap();
        engine.add_check(member("new"));
        engine.report(key, result(status), None, at(1));
        let actual = engine.check("pool").unwrap().status;
        assert_eq!(actual.as_str(), expected, "{aggregation:?}, {status}");
    }
}

#[test]
fn each_probe_explains_its_answer() {
    use Lifecycle::{Running, Starting, Stopped, Stopping};
    let failing = "loop: its message";
    for (lifecycle, probe, status, expected) in [
        (Starting, Probe::Live, Some(Healthy), "alive, starting"),
        (Starting, Probe::Live, Some(Unhealthy), failing),
        (Running, Probe::Live, None, "alive"),
        (Running, Probe::Live, Some(Unhealthy), failing),
        (Running, Probe::Startup, None, "started"),
        (Stopping, Probe::Live, Some(Unhealthy), "stopping"),
        (Stopped, Probe::Ready, None, "stopped"),
    ] {
        let mut engine = unstarted();
        if let Some(status) = status {
            engine.add_reporter(live("loop"), status);
        }
        match lifecycle {
            Starting => {}
            Running => engine.start(at(0)).unwrap(),
            Stopping => engine.begin_shutdown(Moment::NEVER, at(0)),
            Stopped => engine.stop(at(0)),
        }
        assert_eq!(&*engine.verdict(probe).message, expected);
    }
}

#[test]
fn a_quorum_says_when_it_has_too_few_members() {
    for (needed, expected) in [
        (1, "1 check healthy"),
        (2, "1 check; at least 2 are required"),
    ] {
        let mut engine = started();
        engine.add_reporter(Spec::new("a"), Healthy);
        let group = Group::listed("pool", ["a"]).aggregation(Aggregation::Quorum(needed));
        engine.add_group(group, at(0)).unwrap();
        assert_eq!(
            &*engine.group_report("pool", at(0)).unwrap().message,
            expected
        );
    }
}

#[test]
fn the_verdicts_of_a_stopping_node_hold_until_its_deadline_and_then_liveness_fails() {
    let mut engine = started();
    engine.begin_shutdown(at(30).mono, at(0));
    for (second, passing, valid_until) in [(29, true, at(30).mono), (30, false, Moment::NEVER)] {
        engine.catch_up(at(second));
        assert_eq!(engine.verdict(Probe::Live).passing, passing);
        assert_eq!(engine.verdicts().valid_until, valid_until);
    }
}

impl Engine {
    /// Runs a check once. Returns whether its result has made the engine walk all checks.
    fn walks_for(&mut self, name: &str, status: Status, message: &'static str) -> bool {
        let key = self.entry(name).unwrap().key;
        self.run_now(name).unwrap();
        assert!(self.starts_run(key, at(0)));

        let before = Arc::clone(self.verdicts());
        let result = Sanitized::trusted(status, Cause::Reported, message);
        self.finish(key, result, at(0));
        !Arc::ptr_eq(&before, self.verdicts())
    }
}

#[test]
fn only_a_result_that_a_verdict_reads_walks_the_checks() {
    let tolerant = spec("a", |spec| spec.thresholds.down = 3);
    for (spec, first, second, message, walks) in [
        (critical("a"), Healthy, Healthy, "new", false),
        (critical("a"), Degraded, Degraded, "new", false),
        (critical("a"), Unhealthy, Unhealthy, "old", false),
        (Spec::new("a"), Unhealthy, Unhealthy, "new", false),
        (tolerant, Healthy, Unhealthy, "new", false),
        (Spec::new("a"), Healthy, Degraded, "old", true),
        (critical("a"), Unhealthy, Unhealthy, "new", true),
        (live("a"), Unhealthy, Unhealthy, "new", true),
    ] {
        let mut engine = started();
        engine.add_check(spec);
        assert!(engine.walks_for("a", first, "old"));
        engine.node_report(at(0));

        let case = format!("{first}, then {second}: {message}");
        assert_eq!(engine.walks_for("a", second, message), walks, "{case}");
        assert_eq!(engine.node_report(at(0)).checks[0].message(), message);
    }
}

#[test]
fn a_changed_score_walks_the_checks_only_for_a_group_that_uses_it() {
    for (aggregation, walks) in [(Aggregation::All, false), (Aggregation::score(), true)] {
        let mut engine = started();
        engine.add_check(Spec::new("a"));
        let group = Group::listed("pool", ["a"]).aggregation(aggregation);
        engine.add_group(group, at(0)).unwrap();
        engine.walks_for("a", Unhealthy, "");
        engine.walks_for("a", Healthy, "");

        assert_eq!(engine.walks_for("a", Healthy, ""), walks);
    }
}

#[test]
fn a_timely_heartbeat_skips_the_walk_and_still_moves_the_expiry() {
    let mut engine = started();
    let key = engine.add_reporter(spec("a", |spec| spec.max_age = Some(secs(3))), Healthy);
    let verdicts = Arc::clone(engine.verdicts());
    let report = engine.node_report(at(0));

    engine.beat(key, at(2));
    assert!(Arc::ptr_eq(&verdicts, engine.verdicts()));

    engine.sweep_until(at(4));
    assert_eq!(engine.verdicts().valid_until, at(5).mono);
    assert!(Arc::ptr_eq(&report, &engine.node_report(at(4))));

    engine.sweep_until(at(5));
    assert_eq!(engine.verdict(Probe::Health).status, NodeStatus::Degraded);
}

#[test]
fn the_deadline_of_a_run_that_has_ended_recomputes_nothing() {
    let mut engine = started();
    engine.add_check(Spec::new("a"));
    engine.walks_for("a", Healthy, "");
    engine.walks_for("a", Healthy, "");
    let verdicts = Arc::clone(engine.verdicts());

    engine.sweep_until(at(10));
    assert!(Arc::ptr_eq(&verdicts, engine.verdicts()));
    assert_eq!(engine.next_due(), verdicts.valid_until);
}

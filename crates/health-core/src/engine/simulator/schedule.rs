//! A random schedule, which applies each step to the engine and to the model.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use fastrand::Rng;
use tokio::sync::Notify;

use crate::engine::effect::Effect;
use crate::engine::{Engine, Key, NextStep};
use crate::model::KeptReady;
use crate::model::aggregation::Aggregation;
use crate::model::group::Group;
use crate::model::hysteresis::Thresholds;
use crate::model::moment::{Moment, Now};
use crate::model::report::Identity;
use crate::model::spec::Spec;
use crate::model::status::{Cause, CheckStatus, Impact, Lifecycle, Probe, Status};
use crate::sanitize::Sanitized;
use crate::verdict::Verdicts;

use super::model::CheckModel;

/// Few names, so that schedules also use names that are taken or not registered.
const NAMES: [&str; 6] = ["api", "cache", "db", "disk", "queue", "tls"];

/// The engine reports the timeout of a run that is late by this much.
const TIMEOUT_GRACE: Duration = Duration::from_millis(100);

pub(super) struct Schedule {
    random: Rng,
    /// Intervals, timeouts and delays are multiples of this.
    unit: Duration,
    pub(super) now: Moment,
    pub(super) engine: Engine,
    /// What probes read.
    pub(super) verdicts: Arc<Verdicts>,
    is_started: bool,
    /// The expected lifecycle.
    pub(super) lifecycle: Lifecycle,
    /// Whether the expected lifecycle has been `Running`.
    pub(super) was_running: bool,
    pub(super) checks: BTreeMap<&'static str, CheckModel>,
    pub(super) groups: Vec<Group>,
    tasks: Vec<Task>,
    last_event: u64,
}

/// The task that runs a check.
struct Task {
    name: &'static str,
    key: Key,
    wake: Arc<Notify>,
    /// When its timer fires, or its run ends.
    next: Moment,
    run: Option<Run>,
}

struct Run {
    /// When it counts as a timeout next, unless it has returned.
    times_out: Moment,
    /// Its result does not count any more.
    abandoned: bool,
}

impl Schedule {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let units = [
            Duration::from_millis(10),
            Duration::from_secs(1),
            Duration::from_secs(3600),
        ];
        let unit = pick(&mut random, &units);
        let engine = Engine::new(Identity::default(), SystemTime::UNIX_EPOCH);
        Self {
            random,
            unit,
            now: Moment(0),
            verdicts: Arc::clone(engine.verdicts()),
            engine,
            is_started: false,
            lifecycle: Lifecycle::Starting,
            was_running: false,
            checks: BTreeMap::new(),
            groups: Vec::new(),
            tasks: Vec::new(),
            last_event: 0,
        }
    }

    pub(super) fn run(mut self) {
        for _ in 0..self.random.u32(20..140) {
            match self.random.u32(0..100) {
                0..48 => self.continue_next_task(),
                48..58 => self.sweep(),
                58..60 => self.wake_any_task(),
                60..67 => self.register(),
                67..70 => self.replace(),
                70 => self.unregister(),
                71..74 => self.toggle(),
                74..84 => self.report(),
                84..89 => self.run_now(),
                89 => self.keep_ready(),
                90 => self.add_group(),
                91..95 => self.start(),
                95 if self.random.bool() => self.shut_down(),
                _ => self.pass_time(),
            }
            self.update_lifecycle();
            self.check_invariants();
        }
    }

    /// Takes one step of the engine, and carries out its effects as the driver does.
    pub(super) fn step<R>(&mut self, step: impl FnOnce(&mut Engine, Now) -> R) -> R {
        let now = Now {
            mono: self.now,
            wall: SystemTime::UNIX_EPOCH + Duration::from_nanos(self.now.0),
        };
        self.engine.catch_up(now);
        for check in self.checks.values_mut() {
            check.expire(self.now);
        }
        self.time_out_runs();
        self.update_lifecycle();

        let result = step(&mut self.engine, now);
        let from = self.verdicts.lifecycle;
        let to = self.engine.verdicts().lifecycle;
        assert!(from <= to, "the lifecycle went back from {from} to {to}");
        self.verdicts = Arc::clone(self.engine.verdicts());
        assert!(self.now < self.verdicts.valid_until, "expired verdicts");
        assert!(self.now < self.engine.next_due(), "the sweeper would spin");

        for effect in self.engine.take_effects() {
            match effect {
                Effect::Wake(wake) => {
                    let mut tasks = self.tasks.iter_mut();
                    let task = tasks.find(|task| Arc::ptr_eq(&task.wake, &wake));
                    if let Some(task) = task.filter(|task| task.run.is_none()) {
                        task.next = self.now;
                    }
                }
                Effect::Emit(event) => {
                    assert_eq!(
                        event.seq,
                        self.last_event + 1,
                        "event numbers are not consecutive"
                    );
                    self.last_event = event.seq;
                }
                Effect::Finished { .. } | Effect::Log(_) => {}
            }
        }

        result
    }

    /// A run whose task is blocked counts as a timeout in each interval, and its result does not
    /// count any more.
    fn time_out_runs(&mut self) {
        for task in &mut self.tasks {
            let check = self.checks.get_mut(task.name);
            if let Some(check) = check.filter(|check| check.key == task.key && check.enabled)
                && let Some(run) = &mut task.run
                && run.times_out <= self.now
                && self.lifecycle != Lifecycle::Stopped
            {
                run.abandoned = true;
                run.times_out = self.now.after(check.spec.interval);
                check.record(Status::Unhealthy, None, self.now);
            }
        }
    }

    /// A node that was started is running as soon as it awaits no check.
    fn update_lifecycle(&mut self) {
        let is_starting = self.is_started && self.lifecycle == Lifecycle::Starting;
        if is_starting && !self.checks.values().any(CheckModel::is_awaited) {
            self.lifecycle = Lifecycle::Running;
            self.was_running = true;
        }
    }

    /// The sweeper runs on time, unless a task is due before it.
    fn sweep(&mut self) {
        let due = self.engine.next_due();
        if due == Moment::NEVER || self.tasks.iter().any(|task| task.next < due) {
            self.continue_next_task();
        } else {
            self.now = due;
        }
    }

    fn continue_next_task(&mut self) {
        let tasks = self.tasks.iter().enumerate();
        match tasks.min_by_key(|(_, task)| task.next) {
            Some((index, task)) if task.next != Moment::NEVER => {
                self.now = self.now.max(task.next);
                match &task.run {
                    Some(_) => self.finish(index),
                    None => self.begin(index),
                }
            }
            _ => self.pass_time(),
        }
    }

    /// A task may ask for a run at any time.
    fn wake_any_task(&mut self) {
        if !self.tasks.is_empty() {
            let index = self.random.usize(..self.tasks.len());
            self.begin(index);
        }
    }

    fn begin(&mut self, index: usize) {
        let key = self.tasks[index].key;
        let begin = self.step(|engine, now| engine.begin(key, now));

        let task = &mut self.tasks[index];
        match begin {
            NextStep::Run { deadline, .. } => {
                let name = task.name;
                assert!(task.run.is_none(), "two runs of {name} overlap");
                let check = self.checks.get(name).filter(|check| check.key == key);
                assert!(
                    check.is_some_and(|check| check.enabled),
                    "{name} runs, but is disabled or unregistered"
                );

                let timeout = deadline.since(self.now);
                task.next = match self.random.u32(0..20) {
                    0..16 => self.now.after(up_to(&mut self.random, timeout)),
                    // It blocks its thread, and answers late.
                    16..19 => deadline.after(up_to(&mut self.random, timeout * 4)),
                    _ => Moment::NEVER,
                };
                task.run = Some(Run {
                    times_out: deadline.after(TIMEOUT_GRACE),
                    abandoned: false,
                });
            }
            _ if task.run.is_some() => {}
            NextStep::Wait(until) => task.next = until,
            NextStep::Exit => {
                self.tasks.swap_remove(index);
            }
        }
    }

    fn finish(&mut self, index: usize) {
        let Task { name, key, .. } = self.tasks[index];
        let status = self.status();
        let result = self.result(status);
        let next = self.step(|engine, now| engine.finish(key, result, now));

        let task = &mut self.tasks[index];
        let counts = task.run.take().is_some_and(|run| !run.abandoned);
        task.next = match next {
            NextStep::Wait(until) => until,
            _ => self.now,
        };

        let check = self.checks.get_mut(name);
        if let Some(check) = check.filter(|check| counts && check.key == key) {
            check.record(status, None, self.now);
        }
    }

    fn register(&mut self) {
        let (name, mut spec) = self.spec();
        if self.random.bool() {
            let registered = self.step(|engine, now| engine.register(spec.clone(), now));
            if let Ok((key, wake)) = registered {
                self.add_check(name, spec, key, wake);
            }
        } else {
            // A reporter has no thresholds, and its heartbeat also limits the wait for its first
            // report.
            spec.thresholds = Thresholds::default();
            spec.initial_delay = Duration::ZERO;
            spec.jitter = Duration::ZERO;
            spec.timeout = spec.max_age.unwrap_or(spec.timeout);
            let registered = self.step(|engine, now| engine.register_reporter(spec.clone(), now));
            if let Ok(key) = registered {
                self.insert(name, CheckModel::new(key, true, spec));
            }
        }
    }

    fn replace(&mut self) {
        let (name, spec) = self.spec();
        if let Ok((old, (key, wake))) = self.step(|engine, now| engine.replace(spec.clone(), now)) {
            self.remove_task(old);
            self.add_check(name, spec, key, wake);
        }
    }

    fn add_check(&mut self, name: &'static str, spec: Spec, key: Key, wake: Arc<Notify>) {
        self.insert(name, CheckModel::new(key, false, spec));
        self.tasks.push(Task {
            name,
            key,
            wake,
            next: if self.is_started {
                self.now
            } else {
                Moment::NEVER
            },
            run: None,
        });
    }

    /// Adds a model, in place of the one with the same name if there is one.
    fn insert(&mut self, name: &'static str, mut check: CheckModel) {
        let mut may_have_grace = self.lifecycle != Lifecycle::Starting;
        if let Some(old) = self.checks.get(name) {
            check.has_passed = old.has_passed && !check.reporter;
            check.replaces_passing = if old.counts(self.now) {
                !old.is_failing(self.now)
            } else {
                old.enabled && old.replaces_passing
            };
            may_have_grace &= !old.is_failing(self.now);
        }
        if self.is_started {
            check.expect_result(may_have_grace, self.now);
        }
        self.checks.insert(name, check);
    }

    fn unregister(&mut self) {
        let name = pick(&mut self.random, &NAMES);
        if let Ok(key) = self.step(|engine, now| engine.unregister(name, now)) {
            self.checks.remove(name);
            self.remove_task(key);
        }
    }

    /// An aborted task may still call `finish`. The engine must ignore its result.
    fn remove_task(&mut self, key: Key) {
        self.tasks
            .retain(|task| task.key != key || task.run.is_some());
    }

    fn toggle(&mut self) {
        let name = pick(&mut self.random, &NAMES);
        let enabled = self.random.bool();
        let _ = self.step(|engine, now| engine.set_enabled(name, enabled, now));

        let check = self.checks.get_mut(name);
        let Some(check) = check.filter(|check| check.enabled != enabled) else {
            return;
        };
        check.set_enabled(enabled, self.now);
        if self.is_started {
            check.expect_result(self.lifecycle != Lifecycle::Starting, self.now);
        }

        // An old run that delays the first one has as much time as the first one would have.
        let allowed = check.spec.initial_delay + check.spec.timeout + TIMEOUT_GRACE;
        for task in self.tasks.iter_mut().filter(|task| task.key == check.key) {
            if let Some(run) = &mut task.run {
                run.abandoned = true;
                run.times_out = self.now.after(allowed);
            }
        }
    }

    fn report(&mut self) {
        let name = pick(&mut self.random, &NAMES);
        let Some(&CheckModel { key, .. }) = self.checks.get(name).filter(|check| check.reporter)
        else {
            return;
        };

        let is_beat = self.random.u32(0..4) == 0;
        let ending = match self.random.u32(0..10) {
            0 => Some(CheckStatus::Stopping),
            1 => Some(CheckStatus::Stopped),
            _ => None,
        };
        let status = self.status();
        let result = self.result(status);

        self.step(|engine, now| {
            if is_beat {
                engine.beat(key, now);
            } else {
                engine.report(key, result, ending, now);
            }
        });

        let Some(check) = self.checks.get_mut(name) else {
            return;
        };
        if is_beat {
            check.beat(self.now);
        } else {
            check.record(status, ending, self.now);
        }
    }

    fn run_now(&mut self) {
        let name = pick(&mut self.random, &NAMES);
        drop(self.step(|engine, _| engine.run_now(name)));
    }

    fn keep_ready(&mut self) {
        let name = pick(&mut self.random, &NAMES);
        let reason = self.random.bool().then_some(KeptReady::Isolated);
        self.step(|engine, now| engine.keep_ready(name, reason, now));
        if let Some(check) = self.checks.get_mut(name) {
            check.is_kept_ready = reason.is_some();
        }
    }

    fn add_group(&mut self) {
        let name = pick(&mut self.random, &["left", "right"]);
        let group = if self.random.bool() {
            Group::tagged(name, "tag")
        } else {
            Group::listed(name, [pick(&mut self.random, &NAMES)])
        };
        let group = group.aggregation(aggregation(&mut self.random));

        if self
            .step(|engine, now| engine.add_group(group.clone(), now))
            .is_ok()
        {
            self.groups.push(group);
        }
    }

    fn start(&mut self) {
        let can_start = !self.is_started && self.lifecycle == Lifecycle::Starting;
        if can_start && self.step(Engine::start).is_ok() {
            self.is_started = true;
            for check in self.checks.values_mut() {
                check.expect_result(false, self.now);
            }
            for task in &mut self.tasks {
                task.next = self.now;
            }
        }
    }

    fn shut_down(&mut self) {
        if self.random.bool() {
            let deadline = self.now.after(self.unit * 20);
            self.step(|engine, now| engine.begin_shutdown(deadline, now));
            self.lifecycle = self.lifecycle.max(Lifecycle::Stopping);
        } else {
            self.step(Engine::stop);
            self.lifecycle = Lifecycle::Stopped;
            self.tasks.retain(|task| task.run.is_some());
            for run in self.tasks.iter_mut().filter_map(|task| task.run.as_mut()) {
                run.abandoned = true;
            }
        }
    }

    /// Nothing runs for a while, for example because the process is suspended.
    fn pass_time(&mut self) {
        let max = self.unit * pick(&mut self.random, &[4, 4, 4, 1_000, 100_000]);
        self.now = self.now.after(up_to(&mut self.random, max));
    }

    fn status(&mut self) -> Status {
        use Status::{Degraded, Healthy, Unhealthy};
        let statuses = [Healthy, Healthy, Healthy, Degraded, Unhealthy, Unhealthy];
        pick(&mut self.random, &statuses)
    }

    fn result(&mut self, status: Status) -> Sanitized {
        let message = pick(&mut self.random, &["", "", "refused"]);
        Sanitized::trusted(status, Cause::Reported, message)
    }

    fn spec(&mut self) -> (&'static str, Spec) {
        let random = &mut self.random;
        let unit = self.unit;
        let name = pick(random, &NAMES);
        let mut spec = Spec::new(name);

        spec.interval = unit * random.u32(1..=20);
        spec.timeout = unit * random.u32(1..=8);
        spec.initial_delay = unit * pick(random, &[0, 0, 1, 5]);
        spec.jitter = unit * pick(random, &[0, 0, 1, 3]);
        spec.max_age = random
            .bool()
            .then(|| spec.interval + spec.jitter + unit * random.u32(1..10));
        spec.thresholds = Thresholds {
            down: random.u32(1..=3),
            up: random.u32(1..=3),
        };

        spec.impact = pick(random, Impact::ALL);
        for probe in [Probe::Live, Probe::Startup] {
            let is_allowed = probe != Probe::Live || spec.impact != Impact::Informational;
            if random.u32(0..4) == 0 && is_allowed {
                spec.probes = spec.probes.with(probe);
            }
        }

        spec.history = random.usize(1..10);
        spec.enabled = random.u32(0..10) > 0;
        if random.bool() {
            spec.tags.push("tag".to_owned());
        }
        (name, spec)
    }
}

fn pick<T: Copy>(random: &mut Rng, options: &[T]) -> T {
    options[random.usize(..options.len())]
}

fn up_to(random: &mut Rng, max: Duration) -> Duration {
    max.mul_f64(random.f64())
}

fn aggregation(random: &mut Rng) -> Aggregation {
    let aggregations = [
        Aggregation::WorstOf,
        Aggregation::WorstOf,
        Aggregation::All,
        Aggregation::Any,
        Aggregation::Quorum(2),
        Aggregation::score(),
    ];
    pick(random, &aggregations)
}

//! Runs of checks and reports of reporters.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::error::Error;
use crate::model::event::EventKind;
use crate::model::moment::{Moment, Now};
use crate::model::state::CheckState;
use crate::model::status::{Cause, CheckStatus, Lifecycle, Status};
use crate::sanitize::Sanitized;

use super::effect::Effect;
use super::entry::{Entry, Key, Run, TIMEOUT_GRACE, Validity};
use super::schedule;
use super::{Engine, update_timer};

/// The next result of a check. The sender is dropped if none will come.
#[derive(Debug)]
pub(crate) struct NextResult {
    pub(crate) receiver: oneshot::Receiver<Arc<CheckState>>,
    pub(crate) timeout: Duration,
}

/// What the task of a check does next.
#[derive(Debug)]
pub(crate) enum NextStep {
    /// Run the check, and pass its result to [`Engine::finish`].
    Run {
        deadline: Moment,
        /// The deadline is the next thing that is due, so the sweeper was woken.
        woke_sweeper: bool,
    },
    /// Wait until then, or until woken.
    Wait(Moment),
    /// The check was unregistered, or the node has stopped.
    Exit,
}

impl Engine {
    /// Starts a run if it is due or requested, and no other one is in progress.
    pub(crate) fn begin(&mut self, key: Key, now: Now) -> NextStep {
        let next_due = self.next_due();
        let entry = self.entries.get_mut(&key);
        let Some(entry) = entry.filter(|_| self.node.lifecycle != Lifecycle::Stopped) else {
            return NextStep::Exit;
        };
        if entry.run.is_some() || !entry.enabled || !self.node.started {
            return NextStep::Wait(Moment::NEVER);
        }
        if !entry.requested && now.mono < entry.starts_at {
            return NextStep::Wait(entry.starts_at);
        }
        entry.requested = false;
        entry.started_runs += 1;
        let deadline = now.mono.after(entry.spec.timeout);
        entry.run = Some(Run {
            began: now.mono,
            deadline,
            abandoned: false,
        });
        update_timer(&mut self.timers, entry);
        NextStep::Run {
            deadline,
            woke_sweeper: deadline.after(TIMEOUT_GRACE) < next_due,
        }
    }

    /// Records the result of a run, and returns when the next one starts. A late result is dropped.
    pub(crate) fn finish(&mut self, key: Key, result: Sanitized, now: Now) -> NextStep {
        let entry = self.entries.get_mut(&key);
        let Some(run) = entry.and_then(|entry| entry.run.take()) else {
            return NextStep::Exit;
        };
        if !run.abandoned {
            self.record(key, result, Some(now.mono.since(run.began)), now);
        }
        let Some(entry) = self.entries.get_mut(&key) else {
            return NextStep::Exit;
        };
        // A check that was disabled during the run has no result. Enabling it schedules its first run.
        if entry.has_result() {
            entry.starts_at = next_start(entry, run.began, self.seed, now.mono);
        }
        if entry.requested {
            NextStep::Wait(now.mono)
        } else {
            NextStep::Wait(entry.starts_at)
        }
    }

    /// Reports the timeout of a run whose task is blocked and cannot report it.
    pub(super) fn abandon_run(&mut self, key: Key, now: Now) {
        let entry = self.entries.get_mut(&key);
        let Some(run) = entry.and_then(|entry| entry.run.as_mut()) else {
            return;
        };
        run.abandoned = true;
        let took = now.mono.since(run.began);
        let message = format!("no result within {:?}", run.deadline.since(run.began));
        let result = Sanitized::trusted(Status::Unhealthy, Cause::Timeout, message);
        self.record(key, result, Some(took), now);
    }

    fn record(&mut self, key: Key, result: Sanitized, latency: Option<Duration>, now: Now) {
        self.change(key, now, |entry| entry.record(result, latency, now));
        let Some(entry) = self.entries.get_mut(&key) else {
            return;
        };
        let check = Arc::clone(&entry.state);
        let waiting = std::mem::take(&mut entry.waiting);
        let event = EventKind::Result {
            check: Arc::clone(&check),
        };
        self.emit(event, now);
        if !waiting.is_empty() {
            self.effects.push(Effect::Finished { check, waiting });
        }
    }

    /// Records a report of a reporter. `ending` overrides its status.
    pub(crate) fn report(
        &mut self,
        key: Key,
        result: Sanitized,
        ending: Option<CheckStatus>,
        now: Now,
    ) {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.ending = ending;
        }
        self.record(key, result, None, now);
    }

    /// Records a heartbeat of a reporter. Without an earlier report it counts as a healthy one.
    pub(crate) fn beat(&mut self, key: Key, now: Now) {
        if self
            .entries
            .get(&key)
            .is_some_and(|entry| entry.enabled && !entry.has_result())
        {
            let healthy = Sanitized::trusted(Status::Healthy, Cause::Reported, "");
            return self.record(key, healthy, None, now);
        }
        let report = self.report.take();
        let was_stale = self.change(key, now, |entry| {
            let was_stale = entry.validity == Validity::Stale;
            entry.beat(now.mono);
            was_stale
        });
        if was_stale != Some(true) {
            // Nothing that a report shows has changed.
            self.report = report;
        }
    }

    /// Keeps the last report of a reporter valid forever.
    pub(crate) fn freeze(&mut self, key: Key, now: Now) {
        self.change(key, now, Entry::freeze);
    }

    /// Requests a run, which starts as soon as no other one is in progress. `None` for a reporter,
    /// which never runs.
    pub(crate) fn run_now(&mut self, name: &str) -> Result<Option<NextResult>, Error> {
        let entry = self
            .names
            .get(name)
            .and_then(|key| self.entries.get_mut(key));
        let Some(entry) = entry else {
            return Err(Error::UnknownCheck(name.to_owned()));
        };
        if entry.is_reporter() {
            return Ok(None);
        }
        if !entry.enabled {
            return Err(Error::Disabled(name.to_owned()));
        }
        if !self.node.started || self.node.lifecycle == Lifecycle::Stopped {
            return Err(Error::NotRunning(name.to_owned()));
        }
        if entry.waiting.len() == entry.waiting.capacity() {
            // Removes callers that no longer wait. Otherwise they would accumulate while a check hangs.
            entry.waiting.retain(|sender| !sender.is_closed());
        }
        let (sender, receiver) = oneshot::channel();
        entry.waiting.push(sender);
        let next = NextResult {
            receiver,
            timeout: entry.spec.timeout.saturating_add(Duration::from_secs(1)),
        };
        // An abandoned run gives no result, so another one follows it.
        let in_progress = entry.run.is_some_and(|run| !run.abandoned);
        if !in_progress && !entry.requested {
            entry.requested = true;
            self.effects.push(Effect::Wake(Arc::clone(&entry.wake)));
        }
        Ok(Some(next))
    }
}

/// When a check starts next, after a run that has ended now.
fn next_start(entry: &Entry, began: Moment, seed: u64, now: Moment) -> Moment {
    let (spec, key) = (&entry.spec, entry.key.0);
    let jitter = |max| schedule::jitter(seed ^ key, entry.started_runs, max);
    let regular = schedule::next_slot(entry.index, spec.interval, now).after(jitter(spec.jitter));
    let retry = schedule::backoff(entry.unhealthy_runs, spec.interval);
    let pause = entry.confirms_after().into_iter().chain(retry).min();
    // Replicas that see the same outage must not repeat the check at the same time.
    let repeated = pause.map_or(Moment::NEVER, |pause| {
        now.after(pause.saturating_sub(jitter(pause / 4)))
    });
    let earliest = began.after(spec.min_interval);
    regular.min(repeated).max(earliest)
}

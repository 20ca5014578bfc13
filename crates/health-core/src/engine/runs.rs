//! Runs of checks and reports of reporters.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::error::Error;
use crate::human_duration::HumanDuration;
use crate::model::event::EventKind;
use crate::model::moment::{Moment, Now};
use crate::model::state::CheckState;
use crate::model::status::{Cause, CheckStatus, Lifecycle, Status};
use crate::sanitize::Sanitized;

use super::Engine;
use super::effect::Effect;
use super::entry::Key;
use super::streak::EndedRun;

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
        if self.node.lifecycle == Lifecycle::Stopped {
            return NextStep::Exit;
        }
        let Some((_, entry)) = self.by_key(key) else {
            return NextStep::Exit;
        };
        let schedule = &mut entry.schedule;
        if schedule.run.is_some() {
            return NextStep::Wait(Moment::NEVER);
        }
        if !schedule.is_requested && now.mono < schedule.starts_at {
            return NextStep::Wait(schedule.starts_at);
        }
        let deadline = schedule.begin_run(&entry.spec, now.mono);
        let overdue_at = schedule.overdue_at();
        let woke_sweeper = overdue_at < self.next_due;
        self.next_due = self.next_due.min(overdue_at);
        NextStep::Run {
            deadline,
            woke_sweeper,
        }
    }

    /// Records the result of a run, and returns when the next one starts. A late result is dropped.
    pub(crate) fn finish(&mut self, key: Key, result: Sanitized, now: Now) -> NextStep {
        let Some((_, entry)) = self.by_key(key) else {
            return NextStep::Exit;
        };
        let Some(run) = entry.schedule.run.take() else {
            return NextStep::Exit;
        };
        let ended = EndedRun {
            began: run.began,
            ended: now.mono,
            silence: result.outcome.silence,
        };
        if !run.is_abandoned {
            let streak = entry.schedule.streak;
            let has_failed = result.outcome.status == Status::Unhealthy;
            if has_failed && streak.has_cut_short(&entry.spec, ended) {
                entry.hysteresis.excuse_next_failure();
            } else if has_failed && streak.is_confirmed_by(&entry.spec, ended) {
                entry.hysteresis.skip_to_last_failure(entry.spec.thresholds);
            }
            self.record(key, result, Some(now.mono.since(run.began)), None, now);
        }
        let seed = self.seed ^ key.0;
        let Some((_, entry)) = self.by_key(key) else {
            return NextStep::Exit;
        };
        // A check that was disabled during the run may have no result. Enabling it plans its first
        // run.
        if entry.has_result() {
            let schedule = &mut entry.schedule;
            schedule.plan_next_run(&entry.spec, entry.hysteresis, seed, ended);
        }
        if entry.schedule.is_requested {
            NextStep::Wait(now.mono)
        } else {
            NextStep::Wait(entry.schedule.starts_at)
        }
    }

    /// Records a timeout for each run whose task is blocked and cannot report it. Returns the
    /// indices of their checks.
    pub(super) fn time_out_overdue_runs(&mut self, now: Now) -> Vec<usize> {
        let mut timed_out = Vec::new();
        for (index, entry) in self.checks.iter_mut().enumerate() {
            let Some(run) = entry.schedule.time_out_run(&entry.spec, now.mono) else {
                continue;
            };
            let elapsed = now.mono.since(run.began);
            let timeout = HumanDuration(run.timeout);
            let message = if run.is_abandoned {
                let elapsed = HumanDuration::compared(elapsed, run.timeout);
                format!("no result within {timeout}; still running after {elapsed}")
            } else {
                format!("no result within {timeout}")
            };
            let result = Sanitized::trusted(Status::Unhealthy, Cause::Timeout, message);
            // Thresholds must not keep a status whose result is too old.
            entry.expire(now.mono);
            entry.record(result, Some(elapsed), None, now);
            timed_out.push(index);
        }
        timed_out
    }

    fn record(
        &mut self,
        key: Key,
        result: Sanitized,
        latency: Option<Duration>,
        ending: Option<CheckStatus>,
        now: Now,
    ) {
        if let Some(index) = self.keys.get(key) {
            self.change_check(index, now, |entry| {
                entry.record(result, latency, ending, now);
            });
            self.announce_result(index, now);
        }
    }

    /// Passes the latest result of a check to the subscribers, and to the callers that wait for it.
    pub(super) fn announce_result(&mut self, index: usize, now: Now) {
        let Some(entry) = self.checks.get_mut(index) else {
            return;
        };
        let check = Arc::clone(&entry.state);
        let waiting = std::mem::take(&mut entry.schedule.waiting);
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
        self.record(key, result, None, ending, now);
    }

    /// Records a heartbeat of a reporter. Without an earlier report it counts as a healthy one.
    pub(crate) fn beat(&mut self, key: Key, now: Now) {
        let Some((index, entry)) = self.by_key(key).filter(|(_, entry)| entry.enabled) else {
            return;
        };
        if !entry.has_result() {
            let healthy = Sanitized::trusted(Status::Healthy, Cause::Reported, "");
            return self.report(key, healthy, None, now);
        }
        let is_timely = entry.is_valid();
        // A timely heartbeat changes nothing that a report shows.
        let report = self.report.take().filter(|_| is_timely);
        self.change_check(index, now, |entry| entry.renew(now.mono));
        self.report = report;
    }

    /// Keeps the last report of a reporter valid forever.
    pub(crate) fn freeze(&mut self, key: Key, now: Now) {
        if let Some((index, entry)) = self.by_key(key) {
            entry.freeze();
            self.update_check(index, now);
            self.recompute(now);
        }
    }

    /// Requests a run, which starts as soon as no other one is in progress. `None` for a reporter,
    /// which never runs.
    pub(crate) fn run_now(&mut self, name: &str) -> Result<Option<NextResult>, Error> {
        let index = self.find(name)?;
        let Some(entry) = self.checks.get_mut(index) else {
            return Err(Error::UnknownCheck(name.to_owned()));
        };
        if entry.is_reporter() {
            return Ok(None);
        }
        if !entry.enabled {
            return Err(Error::Disabled(name.to_owned()));
        }
        if !self.node.is_started || self.node.lifecycle == Lifecycle::Stopped {
            return Err(Error::NotRunning(name.to_owned()));
        }

        let schedule = &mut entry.schedule;
        if schedule.waiting.len() == schedule.waiting.capacity() {
            // Removes callers that no longer wait. Otherwise they would accumulate while a check
            // hangs.
            schedule.waiting.retain(|sender| !sender.is_closed());
        }
        let (sender, receiver) = oneshot::channel();
        schedule.waiting.push(sender);

        // An abandoned run gives no result, so another one follows it.
        let in_progress = schedule.run.is_some_and(|run| !run.is_abandoned);
        if !in_progress && !schedule.is_requested {
            schedule.is_requested = true;
            self.effects.push(Effect::Wake(Arc::clone(&schedule.wake)));
        }

        Ok(Some(NextResult {
            receiver,
            timeout: entry.spec.timeout.saturating_add(Duration::from_secs(1)),
        }))
    }
}

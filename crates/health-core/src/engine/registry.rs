//! Registers, replaces, unregisters, enables and disables checks.

use std::sync::Arc;

use tokio::sync::Notify;

use crate::error::Error;
use crate::model::event::EventKind;
use crate::model::moment::{Moment, Now};
use crate::model::readiness::KeptReady;
use crate::model::spec::Spec;
use crate::model::state::CheckState;
use crate::model::status::{CheckStatus, Impact, Lifecycle, Probe, Status};

use super::Engine;
use super::effect::Effect;
use super::entry::{Entry, Key};
use super::schedule;
use super::scope::{Scope, ScopeKind};

/// The key of a check or reporter, and what wakes its task.
type Added = (Key, Arc<Notify>);

impl Engine {
    pub(super) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.get(self.names.get(name)?)
    }

    fn key(&self, name: &str) -> Result<Key, Error> {
        let key = self.names.get(name).copied();
        key.ok_or_else(|| Error::UnknownCheck(name.to_owned()))
    }

    pub(crate) fn register(&mut self, spec: Spec, now: Now) -> Result<Added, Error> {
        self.validate(&spec, false)?;
        let entry = self.new_entry(spec, false, now);
        Ok(self.add(entry, false, now))
    }

    /// A reporter may take the name of one whose handle was dropped.
    pub(crate) fn register_reporter(&mut self, spec: Spec, now: Now) -> Result<Key, Error> {
        self.validate(&spec, true)?;
        Ok(self.add_or_replace(spec, true, now).0)
    }

    /// Replaces the check of the same name, and drops its results. Also returns the key of the old check.
    pub(crate) fn replace(&mut self, spec: Spec, now: Now) -> Result<(Key, Added), Error> {
        spec.validate(false)?;
        let old = match self.entry(&spec.name) {
            Some(old) if old.is_reporter() => return Err(Error::Taken(spec.name)),
            Some(old) => old.key,
            None => return Err(Error::UnknownCheck(spec.name)),
        };
        Ok((old, self.add_or_replace(spec, false, now)))
    }

    /// Adds an entry, and removes the one of the same name.
    fn add_or_replace(&mut self, spec: Spec, reporter: bool, now: Now) -> Added {
        let mut entry = self.new_entry(spec, reporter, now);
        let mut failed = false;
        if let Some(old) = self.entry(&entry.name) {
            failed =
                old.state.counted && matches!(old.state.effective, None | Some(Status::Unhealthy));
            entry.index = old.index;
            // A new reporter stands for a new attempt at the work.
            entry.has_passed = old.has_passed && !reporter;
            // Keep the log state, so that a recovery from the old check's failure is logged.
            entry.log = old.log;
            entry.log.hold(now.mono);
            if entry.spec.budget.is_some() {
                let state = Arc::make_mut(&mut entry.state);
                state.kept_ready = old.state.kept_ready;
            }
        }
        self.replacing = true;
        let _ = self.unregister(&entry.name, now);
        let added = self.add(entry, failed, now);
        self.replacing = false;
        self.update_lifecycle(now);
        added
    }

    fn validate(&self, spec: &Spec, reporter: bool) -> Result<(), Error> {
        spec.validate(reporter)?;
        let gone = |entry: &Entry| {
            matches!(
                entry.ending,
                Some(CheckStatus::Stopped | CheckStatus::Panicked)
            )
        };
        match self.entry(&spec.name) {
            Some(entry) if !(reporter && gone(entry)) => Err(Error::Taken(spec.name.clone())),
            _ => Ok(()),
        }
    }

    fn new_entry(&mut self, spec: Spec, reporter: bool, now: Now) -> Entry {
        let key = Key(self.registered);
        self.registered += 1;
        let mut entry = Entry::new(key, spec, reporter, now.wall);
        entry.index = self.entries.len() as u64;
        entry
    }

    /// `unknown`: see [`expect_result`](Self::expect_result).
    fn add(&mut self, mut entry: Entry, unknown: bool, now: Now) -> Added {
        entry.memberships = self.memberships(&entry.state);
        let (key, wake, enabled) = (entry.key, Arc::clone(&entry.wake), entry.spec.enabled);
        self.names.insert(Arc::clone(&entry.name), key);
        self.entries.insert(key, entry);
        self.change(key, now, |entry| entry.enabled = enabled);
        self.expect_result(key, unknown, now);
        self.emit_registered(key, now);
        (key, wake)
    }

    fn emit_registered(&mut self, key: Key, now: Now) {
        if let Some(entry) = self.entries.get(&key) {
            let check = Arc::clone(&entry.state);
            self.emit(EventKind::Registered { check }, now);
        }
    }

    /// Expects the first result of a check, if the node was started.
    ///
    /// A check that is added to a running node has a grace period. It has none if it holds readiness, if it replaces a
    /// check that failed (`unknown`), or if the node is starting.
    pub(super) fn expect_result(&mut self, key: Key, unknown: bool, now: Now) {
        let unknown = unknown || self.node.lifecycle == Lifecycle::Starting;
        let (started, seed) = (self.node.started, self.seed);
        self.change(key, now, |entry| {
            if started && entry.enabled {
                entry.expect_result(unknown || entry.holds_readiness(), now.mono);
                if !entry.is_reporter() {
                    let jitter =
                        schedule::jitter(seed ^ key.0, entry.started_runs, entry.spec.jitter);
                    let delay = entry.spec.initial_delay.saturating_add(jitter);
                    entry.starts_at = now.mono.after(delay);
                }
            }
        });
    }

    /// The probes and groups in which a check counts, each with its impact there.
    fn memberships(&self, check: &CheckState) -> Vec<(usize, Impact)> {
        let impact = |scope: &Scope| match &scope.kind {
            // Startup counts nothing: the node has started once no check is awaited.
            ScopeKind::Probe(Probe::Startup) => None,
            ScopeKind::Probe(probe) => check.impact_for(*probe),
            ScopeKind::Group { members, .. } => {
                members.contains(&check.spec).then_some(check.spec.impact)
            }
        };
        let scopes = self.scopes.iter().enumerate();
        scopes
            .filter_map(|(index, scope)| Some((index, impact(scope)?)))
            .collect()
    }

    pub(crate) fn unregister(&mut self, name: &str, now: Now) -> Result<Key, Error> {
        let key = self.key(name)?;
        // A disabled entry counts nowhere, so it can go.
        self.change(key, now, |entry| entry.enabled = false);
        self.names.remove(name);
        self.report = None;
        if let Some(entry) = self.entries.remove(&key) {
            self.timers.remove(&(entry.timer, key));
            self.effects.push(Effect::Wake(entry.wake));
            self.emit(EventKind::Unregistered { name: entry.name }, now);
        }
        Ok(key)
    }

    /// Enables or disables a check.
    pub(crate) fn set_enabled(&mut self, name: &str, enabled: bool, now: Now) -> Result<(), Error> {
        let key = self.key(name)?;
        if self
            .entries
            .get(&key)
            .is_some_and(|entry| entry.enabled == enabled)
        {
            return Ok(());
        }
        self.change(key, now, |entry| {
            entry.enabled = enabled;
            entry.requested = false;
            entry.waiting.clear();
            entry.starts_at = Moment::NEVER;
            entry.forget();
            if let Some(run) = &mut entry.run {
                run.abandoned = true;
            }
        });
        self.expect_result(key, false, now);
        self.emit_registered(key, now);
        if let Some(entry) = self.entries.get(&key) {
            self.effects.push(Effect::Wake(Arc::clone(&entry.wake)));
        }
        Ok(())
    }

    /// With a reason, the failure of a critical check only degrades the node. Liveness and groups do not
    /// change.
    pub(crate) fn keep_ready(&mut self, name: &str, reason: Option<KeptReady>, now: Now) {
        let entry = self.entry(name);
        let Some(entry) = entry.filter(|it| it.state.kept_ready != reason) else {
            return;
        };
        let (key, mut state) = (entry.key, CheckState::clone(&entry.state));
        state.kept_ready = reason;
        let memberships = self.memberships(&state);
        self.change(key, now, |entry| {
            entry.state = Arc::new(state);
            entry.memberships = memberships;
        });
    }
}

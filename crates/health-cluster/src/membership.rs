//! The task of a member: performs the actions of the election, and exchanges health with the other
//! members.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use health_core::{Outcome, Reporter, Status, model::Budget};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::clock::{self, Clock};
use crate::election::{self, Claim, Election, ElectionAction, ElectionEvent, MemberId};
use crate::fleet::{self, Fleet};
use crate::incident::{Incident, IncidentChange, Incidents};
use crate::leadership::TermPublisher;
use crate::member::Member;
use crate::store::{Record, Records, Store, StoreError, Version};
use crate::{peers, restart};

/// The shortest time between two reads by the first candidate. That member reads often, so that it
/// takes over soon when the leader stops.
const MIN_READ_INTERVAL: Duration = Duration::from_millis(40);

/// A command from a handle to the election. Each variant includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ElectionCommand {
    /// Let another member lead.
    StepDown,
    /// Let another member lead, and do not lead again.
    Retire,
    /// End the membership.
    Leave,
}

/// What the task and the handles of a member share.
pub(crate) struct Membership {
    pub(crate) me: MemberId,
    pub(crate) lease: Duration,
    pub(crate) interval: Duration,
    pub(crate) clock: Arc<Clock>,
    store: Box<dyn Store>,
    /// The record of the leader, as the exchange has read it, and when that read began.
    leader_record: watch::Sender<(Duration, Option<Record>)>,
    view: Mutex<ClusterView>,
}

/// The cluster as this member sees it.
struct ClusterView {
    /// The name of the leader, and its epoch.
    leader: Option<(String, u64)>,
    /// When this member last knew a leader.
    leader_known_at: Duration,
    /// When the store answered last.
    store_answered_at: Duration,
    fleet: Fleet,
    incidents: Incidents,
}

impl Membership {
    pub(crate) fn new(
        me: MemberId,
        lease: Duration,
        interval: Duration,
        store: Box<dyn Store>,
    ) -> Self {
        let clock = Arc::new(Clock::new());
        let view = ClusterView {
            leader: None,
            leader_known_at: clock.now(),
            store_answered_at: clock.now(),
            fleet: Fleet::new(me.clone(), interval),
            incidents: Incidents::new(interval * 2, lease * 2),
        };
        Self {
            me,
            lease,
            interval,
            clock,
            store,
            leader_record: watch::Sender::default(),
            view: Mutex::new(view),
        }
    }

    fn view(&self) -> MutexGuard<'_, ClusterView> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The name of the leader, and its epoch.
    pub(crate) fn leader(&self) -> Option<(String, u64)> {
        self.view().leader.clone()
    }

    /// Called when this member no longer takes part in the election.
    pub(crate) fn forget_leader(&self) {
        self.view().leader = None;
    }

    /// All members, with `me` as it is now.
    pub(crate) fn members(&self, me: Member) -> Vec<Member> {
        self.view().fleet.members(me, self.clock.now())
    }

    /// Sets the names of the expected members.
    pub(crate) fn expect(&self, names: BTreeSet<String>) {
        self.view().fleet.expect(names);
    }

    /// The incidents that `members` show.
    pub(crate) fn incidents(&self, members: &[Member]) -> Vec<Incident> {
        self.view().incidents.list(members, clock::wall())
    }

    /// Updates the incidents from `members`. The leader logs them, so each is logged once; without
    /// a leader the first member does.
    pub(crate) fn observe_incidents(&self, members: &[Member]) {
        let leader = self.leader().map(|(leader, _)| leader);
        let present = members.iter().filter(|member| member.is_present());
        let logger = leader.or_else(|| present.map(|member| member.id.clone()).min());
        let is_logger = logger.is_some_and(|name| name == self.me.name);
        let (now, wall) = (self.clock.now(), clock::wall());
        let changes = self.view().incidents.observe(members, is_logger, now, wall);
        for change in changes {
            match change {
                IncidentChange::Begun(Incident {
                    check, members, of, ..
                }) => {
                    let (count, members) = (members.len(), members.join(", "));
                    tracing::warn!(check, members, "`{check}` fails on {count} of {of} members");
                }
                IncidentChange::Ended(check) => {
                    tracing::info!(check, "`{check}` does not fail on several members any more");
                }
            }
        }
    }

    /// Whether there has been no leader for longer than a change of leaders takes.
    fn has_no_leader(&self) -> bool {
        self.clock.now().saturating_sub(self.view().leader_known_at) > self.lease * 2
    }

    fn has_duplicate(&self) -> bool {
        self.view().fleet.has_duplicate()
    }

    /// Whether the store has answered within a lease.
    pub(crate) fn is_store_available(&self) -> bool {
        self.clock
            .now()
            .saturating_sub(self.view().store_answered_at)
            < self.lease
    }

    /// Takes part in the election until the command to leave arrives, or the sender of commands is
    /// dropped.
    pub(crate) async fn elect(
        &self,
        terms: &TermPublisher,
        mut commands: watch::Receiver<ElectionCommand>,
        reporter: Reporter,
    ) {
        let mut election = Election::new(self.me.clone(), self.lease);
        let mut check = ElectionCheck {
            reporter,
            error: String::new(),
            reported: None,
            beat: Duration::ZERO,
        };
        // The election may begin long after this member was created.
        self.view().leader_known_at = self.clock.now();
        let mut leader_record = self.leader_record.subscribe();
        let mut event = ElectionEvent::Due;
        let mut leaving = false;
        loop {
            let now = self.clock.now();
            let action = election.step(event, now);
            let term = election.term(now);
            terms.publish(term);
            self.view().observe_leader(election.leader(now), now);
            check.report(self, now);
            // A leader must have time left for a retry. Other members can wait longer for a slow
            // store.
            let limit = match term {
                Some(term) => term.until.saturating_sub(now).min(self.lease / 4),
                None => self.lease / 2,
            };
            event = match action {
                ElectionAction::Wait(_) if leaving => return,
                ElectionAction::Wait(until) => tokio::select! {
                    () = sleep(self.pause(until.saturating_sub(now))) => ElectionEvent::Due,
                    changed = commands.changed() => {
                        let command = *commands.borrow_and_update();
                        leaving = changed.is_err() || command == ElectionCommand::Leave;
                        if leaving || command == ElectionCommand::Retire {
                            ElectionEvent::Retire
                        } else {
                            ElectionEvent::StepDown
                        }
                    }
                    // A follower reuses the record that the exchange has read.
                    Ok(()) = leader_record.changed(), if term.is_none() => {
                        let (began, record) = leader_record.borrow_and_update().clone();
                        match parse(record) {
                            // A read that began earlier may be older than what the election knows.
                            Ok(claim) if began > now => ElectionEvent::Read(claim),
                            _ => ElectionEvent::Due,
                        }
                    }
                },
                ElectionAction::Read => {
                    let read = async { parse(self.store.read_one(election::KEY).await?) };
                    match self.call(limit, read).await {
                        Ok(claim) => ElectionEvent::Read(claim),
                        Err(error) => check.failed(&error),
                    }
                }
                ElectionAction::Write(expected, claim) => {
                    if claim.leader.is_none() {
                        terms.wait_for_work_to_stop(self.lease).await;
                    }
                    let value = serde_json::to_vec(&claim).unwrap_or_default();
                    let write = self.store.write(election::KEY, expected, Some(&value));
                    match self.call(limit, write).await {
                        Ok(version) => ElectionEvent::Written(version),
                        Err(StoreError::Conflict) => ElectionEvent::Conflict,
                        Err(error) => check.failed(&error),
                    }
                }
            };
        }
    }

    /// How long to wait instead of `pause` before the next read. The first two candidates read often, so that one of them
    /// takes over at once when the leader hands over. Candidates after the fourth use the record that the exchange reads,
    /// if it does so often enough: 100 of them would keep the store busy.
    fn pause(&self, pause: Duration) -> Duration {
        let first = (self.lease / 64).max(MIN_READ_INTERVAL);
        match self.view().rank(&self.me) {
            Some(0) => pause.min(first),
            Some(1) => pause.min(first * 4),
            Some(4..) if self.interval * 2 <= self.lease => pause.max(self.interval * 5 / 4),
            _ => pause,
        }
    }

    /// Publishes `me`, and reads the others. A leader also deletes the records of members that are gone.
    pub(crate) async fn exchange(&self, me: &Member, leads: bool) -> Result<(), StoreError> {
        let began = self.clock.now();
        let (key, value) = (
            fleet::key(&self.me),
            serde_json::to_vec(me).unwrap_or_default(),
        );
        let exchange = |expected| {
            let exchange = self.store.write_and_read(&key, expected, &value);
            self.call(self.interval, exchange)
        };
        let expected = self.view().fleet.own_version();
        let records = match exchange(expected).await {
            // The answer to an earlier write was lost, or the record was deleted during a long silence.
            Err(StoreError::Conflict) => {
                let record = self.call(self.interval, self.store.read_one(&key)).await?;
                exchange(record.map(|record| record.version)).await?
            }
            result => result?,
        };
        self.leader_record
            .send_replace((began, records.get(election::KEY).cloned()));
        let gone = self.observe(&records);
        if leads {
            let delete = async {
                for (key, version) in gone {
                    self.store.write(&key, Some(version), None).await?;
                }
                Ok(())
            };
            // All deletes share one timeout, so that a slow store does not keep the leader from
            // publishing its health.
            if let Err(error) = self.call(self.interval, delete).await {
                tracing::debug!(%error, "cannot delete the records of members that are gone");
            }
        }
        Ok(())
    }

    /// Queries the other members directly, and returns `me` and those that answer. Returns `None`
    /// if no member answers and this member does not count as isolated yet.
    pub(crate) async fn query_peers(&self, me: Member) -> Option<Vec<Member>> {
        let addresses = self.view().fleet.addresses();
        let answers = peers::query_all(addresses, self.interval).await;
        let mut members: Vec<_> = answers.iter().filter_map(|it| it.1.clone()).collect();
        let (mut view, now) = (self.view(), self.clock.now());
        if !members.is_empty() {
            view.fleet.observe_answers(answers, now);
        } else if !view.fleet.is_isolated(now) {
            return None;
        }
        members.push(me);
        Some(members)
    }

    /// Adds this member to the list of restarting members, because `check` fails. The inner error is the reason to wait.
    pub(crate) async fn reserve_restart(
        &self,
        me: Member,
        check: &str,
        budget: Option<Budget>,
    ) -> Result<Result<(), String>, StoreError> {
        let records = self.call(self.interval, self.store.read()).await?;
        self.observe(&records);
        let before = self.view().fleet.restarting(&records, self.clock.now());
        let members = self.members(me);
        let restarting =
            match restart::reserve(&self.me.name, check, before.clone(), &members, budget) {
                // Not written again: a member that repeats this would keep the record from expiring.
                Ok(restarting) if restarting == before => return Ok(Ok(())),
                Ok(restarting) => restarting,
                Err(reason) => return Ok(Err(reason)),
            };
        let value = serde_json::to_vec(&restarting).unwrap_or_default();
        let expected = records.get(restart::KEY).map(|record| record.version);
        let write = self.store.write(restart::KEY, expected, Some(&value));
        self.call(self.interval, write).await?;
        Ok(Ok(()))
    }

    /// Merges the members, and returns the records of members that are gone.
    fn observe(&self, records: &Records) -> Vec<(String, Version)> {
        let now = self.clock.now();
        let mut view = self.view();
        view.fleet.observe(records, now);
        view.fleet.gone()
    }

    /// Deletes the record of this member.
    pub(crate) async fn leave(&self) -> Result<(), StoreError> {
        let key = fleet::key(&self.me);
        while let Some(record) = self.call(self.interval, self.store.read_one(&key)).await? {
            let delete = self.store.write(&key, Some(record.version), None);
            match self.call(self.interval, delete).await {
                // The write of a cancelled exchange arrived after the read.
                Err(StoreError::Conflict) => {}
                result => return result.map(drop),
            }
        }
        Ok(())
    }

    async fn call<T>(
        &self,
        limit: Duration,
        call: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let Ok(result) = timeout(limit, call).await else {
            return Err(StoreError::Unavailable(
                format!("no answer within {limit:?}").into(),
            ));
        };
        if matches!(result, Ok(_) | Err(StoreError::Conflict)) {
            self.view().store_answered_at = self.clock.now();
        }
        result
    }
}

/// The claim in the record of the leader.
fn parse(record: Option<Record>) -> Result<Option<(Version, Claim)>, StoreError> {
    let claim = record.map(|record| {
        let claim = serde_json::from_slice(&record.value);
        claim.map(|claim| (record.version, claim))
    });
    claim
        .transpose()
        .map_err(|error| StoreError::Unavailable(error.into()))
}

impl ClusterView {
    /// How many members come before `me` when the leader stops. `None`: there is no other leader.
    fn rank(&self, me: &MemberId) -> Option<usize> {
        let (leader, _) = self.leader.as_ref()?;
        (*leader != me.name).then(|| self.fleet.rank(leader))
    }

    fn observe_leader(&mut self, leader: Option<(&MemberId, u64)>, now: Duration) {
        self.leader = leader.map(|(leader, epoch)| (leader.name.clone(), epoch));
        if leader.is_some() {
            self.leader_known_at = now;
        }
    }
}

/// Reports on the election as the check `cluster`. If the task ends, the check fails with it.
struct ElectionCheck {
    reporter: Reporter,
    /// The last error of the store.
    error: String,
    reported: Option<(Status, Option<(String, u64)>)>,
    /// The time of the last report or heartbeat.
    beat: Duration,
}

impl ElectionCheck {
    fn failed(&mut self, error: &StoreError) -> ElectionEvent {
        self.error = error.to_string();
        ElectionEvent::Failed
    }

    /// Reports each change, and sends a heartbeat once per lease.
    fn report(&mut self, membership: &Membership, now: Duration) {
        let leader = membership.leader();
        let outcome = if membership.has_no_leader() {
            let cause = if membership.is_store_available() {
                "no member leads, though the store answers"
            } else {
                "this member sees no leader: the store does not answer"
            };
            Outcome::unhealthy(cause).with_error(self.error.clone())
        } else if membership.has_duplicate() {
            let name = &membership.me.name;
            Outcome::degraded(format!(
                "another process also uses the member name `{name}`; rename one"
            ))
        } else {
            Outcome::healthy()
        };
        let state = Some((outcome.status(), leader.clone()));
        if self.reported == state {
            if now >= self.beat + membership.lease {
                self.beat = now;
                self.reporter.beat();
            }
            return;
        }
        (self.reported, self.beat) = (state, now);
        let (leader, epoch) = leader.unzip();
        let outcome = outcome.detail("leader", leader).detail("epoch", epoch);
        self.reporter.report(outcome);
    }
}

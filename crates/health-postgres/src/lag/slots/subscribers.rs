//! Proves that the subscriber of a slot has its rows.
//!
//! The proof reads the slot first, and then the publications and the subscriber. If the subscriber
//! has copied every published table by then, it has all rows up to the slot's position.
//!
//! Each subscriber is queried in a separate task, which may outlive its poll. A poll waits only
//! briefly for that task, and only if the subscriber responded quickly the last time. Otherwise the
//! poll uses the result of the last query, which is valid for the slot's position and the time at
//! which that query began.
//!
//! Shards often have slots and publications of the same names. So the service may have named a
//! subscriber of another primary by mistake. A result therefore counts only after the subscriber
//! has once reported a position between that of its slot and the end of the primary's log.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use health_core::integration::util::{HumanDuration, catch_panic};
use health_lag::{FollowerReading, Guarantee, SourceError, Waitable};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{timeout, timeout_at};

use super::publications::Publications;
use super::slot::{Kind, Primary, Slot};
use crate::connection::{ConnectionSource, Target, TextRow};
use crate::lag::{leader, position, query, text, unexpected_answer};

/// Selects the slot of each subscription that is running in this database, with each of its
/// publications and each table that it has copied. A standby or a clone of the subscriber has the
/// same catalogs, but no worker. The last column is how far the subscription has received the log.
const SQL: &str = concat!(
    "SELECT s.subslotname, x.kind, x.name, w.received_lsn \
    FROM pg_catalog.pg_subscription s \
    JOIN pg_catalog.pg_stat_subscription w ON w.subname = s.subname AND w.relid IS NULL \
    JOIN pg_catalog.pg_stat_activity a ON a.pid = w.pid AND a.datid = s.subdbid \
    AND a.datname = pg_catalog.current_database(), \
    LATERAL (SELECT 'publication', pg_catalog.unnest(s.subpublications) \
    UNION ALL SELECT 'table', ",
    table_name_sql!(),
    " \
    FROM pg_catalog.pg_subscription_rel r JOIN pg_catalog.pg_class c ON c.oid = r.srrelid \
    JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
    WHERE r.srsubid = w.subid AND r.srsubstate = 'r') AS x (kind, name)"
);

/// How long a poll waits for the subscribers.
const PATIENCE: Duration = Duration::from_millis(500);
/// After this time a subscriber is silent.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a query that failed or found tables missing. The poll itself has succeeded, so
/// the poller does not back off. Without the pause, the frequent polls during `wait_for` could each
/// cause a rejected login.
const RETRY_DELAY: Duration = Duration::from_millis(500);

const OTHER_LOG: &str =
    "the subscriber's position does not match the slot, so it may follow another primary";

/// Whether a subscriber has its rows.
#[derive(Clone, Debug)]
pub(super) enum Proof {
    /// It has all rows up to the position that this poll has read.
    Current,
    /// It had all rows up to `position`, which a poll read at this time.
    Earlier { position: u64, at: Instant },
    /// It lacks rows, or that is unknown. The text says why.
    Missing(String),
}

impl Proof {
    /// Turns the reading of a slot into that of its subscriber.
    pub(super) fn apply(&self, reading: &mut FollowerReading) {
        let Ok(sample) = &mut reading.sample else {
            return;
        };
        sample.guarantee = match self {
            Self::Current => Guarantee::Data(Waitable::Applied, Duration::ZERO),
            Self::Earlier { position, at } => Guarantee::Data(
                Waitable::UpTo(sample.applied.min(*position)),
                health_connection::now().saturating_duration_since(*at),
            ),
            Self::Missing(reason) => {
                reading.remark = Some(match &reading.remark {
                    Some(remark) => format!("{remark}; {reason}"),
                    None => reason.clone(),
                });
                Guarantee::Copying(Waitable::Applied)
            }
        };
    }
}

/// The subscribers by the name of their slot.
#[derive(Debug, Default)]
pub(super) struct Subscribers(Mutex<HashMap<String, Subscriber>>);

impl Subscribers {
    pub(super) fn insert(&mut self, slot: String, source: ConnectionSource) {
        let subscriber = Subscriber {
            source: Arc::new(source),
            running: JoinSet::new(),
            last: Proof::Missing("the subscriber has not responded yet".to_owned()),
            received: None,
            is_prompt: true,
            is_identified: false,
            retry_at: None,
        };
        self.0.get_mut().insert(slot, subscriber);
    }

    /// Returns a proof for each of `slots` that has a subscriber. `source` leads to `primary`.
    pub(super) async fn prove<'a>(
        &self,
        source: &ConnectionSource,
        primary: &Primary<'_>,
        slots: &[Slot<'a>],
    ) -> HashMap<&'a str, Proof> {
        let read_at = health_connection::now();
        let mut subscribers = self.0.lock().await;
        let mut proofs = HashMap::new();
        if subscribers.is_empty() {
            return proofs;
        }
        let publications = Publications::query(source, primary.version).await;
        let publications = publications.map(Arc::new);

        let mut started = Vec::new();
        for slot in slots.iter().filter(|slot| slot.kind == Kind::Logical) {
            let Some(subscriber) = subscribers.get_mut(slot.name) else {
                continue;
            };
            let proof = match (&publications, slot.database) {
                (_, Some(database)) if database != primary.database => Proof::Missing(format!(
                    "its publications are in the `{database}` database, so connect the source to it"
                )),
                (Err(error), _) => Proof::Missing(format!("cannot read the publications: {error}")),
                (Ok(publications), _) => {
                    if subscriber.start(slot, publications, read_at) && subscriber.is_prompt {
                        started.push(slot.name);
                    }
                    subscriber.last.clone()
                }
            };
            proofs.insert(slot.name, proof);
        }

        let deadline = health_connection::now() + PATIENCE;
        for slot in started {
            if let Some(subscriber) = subscribers.get_mut(slot) {
                proofs.insert(slot, subscriber.wait(deadline).await);
            }
        }

        for (slot, proof) in &mut proofs {
            if !matches!(proof, Proof::Missing(_))
                && let Some(subscriber) = subscribers.get_mut(*slot)
                && let Err(error) = subscriber.identify(source).await
            {
                *proof = Proof::Missing(error.to_string());
            }
        }
        proofs
    }
}

/// The result of one query of a subscriber.
#[derive(Debug)]
struct Outcome {
    proof: Proof,
    received: Option<u64>,
    latency: Duration,
}

#[derive(Debug)]
struct Subscriber {
    source: Arc<ConnectionSource>,
    /// At most one query.
    running: JoinSet<Outcome>,
    last: Proof,
    /// How far the subscriber had received the log at the last proof.
    received: Option<u64>,
    is_prompt: bool,
    /// Whether it is known to follow this primary.
    is_identified: bool,
    retry_at: Option<Instant>,
}

impl Subscriber {
    /// Starts a query and returns true, unless an earlier one is still running or has just failed.
    fn start(&mut self, slot: &Slot<'_>, publications: &Arc<Publications>, at: Instant) -> bool {
        if let Some(Ok(result)) = self.running.try_join_next() {
            self.record(result);
        }
        if !self.running.is_empty() || self.retry_at > Some(at) {
            return false;
        }

        let source = Arc::clone(&self.source);
        let publications = Arc::clone(publications);
        let position = slot.position.unwrap_or(0);
        let slot = slot.name.to_owned();
        self.running.spawn(async move {
            let started = health_connection::now();
            let rows = query_subscriber(&source).await;
            let checked = rows.and_then(|rows| check_tables(&rows, &slot, &publications));
            let (proof, received) = match checked {
                Ok(received) => (Proof::Earlier { position, at }, received),
                Err(reason) => (Proof::Missing(reason.to_string()), None),
            };
            Outcome {
                proof,
                received,
                latency: health_connection::now().saturating_duration_since(started),
            }
        });
        true
    }

    /// Waits for the query that this poll has started.
    async fn wait(&mut self, deadline: Instant) -> Proof {
        if let Ok(Some(Ok(result))) = timeout_at(deadline.into(), self.running.join_next()).await {
            self.record(result);
            if matches!(self.last, Proof::Earlier { .. }) {
                return Proof::Current;
            }
        }
        self.last.clone()
    }

    fn record(&mut self, outcome: Outcome) {
        let has_failed = matches!(outcome.proof, Proof::Missing(_));
        self.retry_at = has_failed.then(|| health_connection::now() + RETRY_DELAY);
        self.last = outcome.proof;
        self.received = outcome.received;
        self.is_prompt = outcome.latency < PATIENCE;
    }

    /// Fails unless the last proof, or an earlier one, is from a subscriber of `primary`.
    async fn identify(&mut self, primary: &ConnectionSource) -> Result<(), SourceError> {
        if !self.is_identified
            && let (&Proof::Earlier { position, .. }, Some(received)) = (&self.last, self.received)
        {
            // The subscriber may have overtaken the end that the poll has read.
            let rows = query(primary, leader_sql!(), Target::Primary).await?;
            let (end, _) = leader(rows.first().ok_or_else(unexpected_answer)?)?;
            self.is_identified = (position..=end).contains(&received);
        }

        if self.is_identified {
            Ok(())
        } else {
            Err(SourceError::new(OTHER_LOG))
        }
    }
}

async fn query_subscriber(source: &ConnectionSource) -> Result<Vec<TextRow>, SourceError> {
    // A panic that ended the task would count for the shutdown's `on_panic`.
    let rows = catch_panic(|| timeout(TIMEOUT, query(source, SQL, Target::Primary)));
    let problem = match rows.await {
        Ok(Ok(Ok(rows))) => return Ok(rows),
        Ok(Ok(Err(error))) => format!("cannot query the subscriber: {error}"),
        Ok(Err(_)) => format!(
            "the subscriber did not respond within {}",
            HumanDuration(TIMEOUT)
        ),
        Err(_) => "the query of the subscriber panicked".to_owned(),
    };
    Err(SourceError::new(problem))
}

/// Fails unless the result of [`SQL`] shows that the subscription of `slot` has all its tables.
/// Returns how far it has received the log.
fn check_tables(
    rows: &[TextRow],
    slot: &str,
    publications: &Publications,
) -> Result<Option<u64>, SourceError> {
    let mut received = None;
    let mut subscribed = Vec::new();
    let mut copied = HashSet::new();
    for row in rows {
        if text(row, 0)? != Some(slot) {
            continue;
        }
        let name = text(row, 2)?.ok_or_else(unexpected_answer)?;
        if text(row, 1)? == Some("publication") {
            subscribed.push(name);
            received = received.max(position(row, 3)?);
        } else {
            copied.insert(name);
        }
    }
    if subscribed.is_empty() {
        return Err(SourceError::new(
            "no subscription of this slot is running in the subscriber's database",
        ));
    }

    let published = publications.tables(&subscribed)?;
    let mut missing = published.iter().filter(|table| !copied.contains(*table));
    let Some(first) = missing.next() else {
        return Ok(received);
    };
    Err(SourceError::new(match missing.count() {
        0 => format!("the subscriber has not copied {first}"),
        others => format!("the subscriber has not copied {first} and {others} more"),
    }))
}

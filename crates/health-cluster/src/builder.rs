//! The options of a membership, and the tasks that it starts.

use std::fmt;
use std::future::ready;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use health_core::{EventKind, Health, ReporterSpec, Subscription, model::Lifecycle};
use thiserror::Error;
use tokio::sync::watch;

use crate::cluster::{Cluster, Inner};
use crate::election::MemberId;
use crate::exchange::{self, next_matching};
use crate::extension::ClusterExtension;
use crate::leadership::TermPublisher;
use crate::membership::{ElectionCommand, Membership};
use crate::store::Store;

/// The name of the check and of the section.
const NAME: &str = "cluster";
/// A call to the store times out after a quarter of the lease, so the lease needs a minimum.
const MIN_LEASE: Duration = Duration::from_millis(100);

/// The options of a membership.
#[must_use = "call `join`"]
pub struct ClusterBuilder {
    health: Health,
    name: String,
    address: Option<String>,
    lease: Duration,
    interval: Duration,
    on_acquired: Box<dyn FnMut(u64) -> PrepareFuture + Send>,
}

type PrepareFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Why a node cannot join.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The lease is shorter than 100 ms.
    #[error("a lease of {0:?} is too short; the minimum is {MIN_LEASE:?}")]
    Lease(Duration),
    /// The interval is zero.
    #[error("the interval is zero; choose a few seconds")]
    Interval,
    /// Other members cannot reach this one at `0.0.0.0` or `[::]`.
    #[error("others cannot reach this member at {0}; give its own address")]
    Address(String),
    /// There is a check or a section named `cluster`, probably because the node has joined already.
    #[error(transparent)]
    Health(#[from] health_core::Error),
}

impl fmt::Debug for ClusterBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterBuilder")
            .field("name", &self.name)
            .field("address", &self.address)
            .field("lease", &self.lease)
            .field("interval", &self.interval)
            .finish_non_exhaustive()
    }
}

impl ClusterBuilder {
    pub(crate) fn new(health: Health) -> Self {
        Self {
            health,
            name: String::new(),
            address: None,
            lease: Duration::from_secs(3),
            interval: Duration::from_secs(1),
            on_acquired: Box::new(|_| Box::pin(ready(()))),
        }
    }

    /// The name of this member; by default the id of the node, or a random one if it has none.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Where the other members can reach this one, as `HOST:PORT`; not `0.0.0.0`. While the store
    /// does not answer, they query `/health/cluster`, without a token. `HealthService` and
    /// `HealthServer` of `health-http` serve that path; `axum::router`, which has no details, does
    /// not.
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.address = Some(address.into());
        self
    }

    /// Runs `prepare` with the epoch whenever the member is elected, and before it leads:
    /// [`Cluster::is_leader`] is `false` and [`Cluster::while_leader`] waits until it has
    /// completed. Use it to load the state of the former leader, for example. Like the work of a
    /// leader it is dropped when the lease ends.
    pub fn on_acquired<P>(mut self, mut prepare: impl FnMut(u64) -> P + Send + 'static) -> Self
    where
        P: Future<Output = ()> + Send + 'static,
    {
        self.on_acquired = Box::new(move |epoch| Box::pin(prepare(epoch)));
        self
    }

    /// How long a leader may act without a renewal; 3 s by default. A leader that was killed is replaced
    /// after about that time. The first member after the leader reads the store up to 64 times within a lease, the next one
    /// up to 16 times. A cluster of 100 should have a lease of 10 s or more.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = lease;
        self
    }

    /// How often a member publishes its health; 1 s by default. After five intervals without an
    /// update a member is shown as unknown. All members should use the same interval; for 100
    /// members 5 s is enough.
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval;
        self
    }

    /// Joins the cluster in `store`. Waits for the first exchange, so that
    /// [`members`](Cluster::members) is complete. Each call to the store times out after an
    /// interval, so a node also starts while its store is down.
    pub async fn join(self, store: impl Store) -> Result<Cluster, JoinError> {
        let health = self.health.clone();
        let (cluster, run) = self.prepare(Box::new(store))?;
        // The check `cluster` reports a store that keeps failing.
        let _ = cluster.inner.exchange().await;
        health.spawn(run);
        Ok(cluster)
    }

    /// Returns the handle, and the future that runs the membership.
    pub(crate) fn prepare(
        self,
        store: Box<dyn Store>,
    ) -> Result<(Cluster, impl Future<Output = ()> + Send + use<>), JoinError> {
        if self.lease < MIN_LEASE {
            return Err(JoinError::Lease(self.lease));
        }
        if self.interval.is_zero() {
            return Err(JoinError::Interval);
        }
        let is_unspecified = |address: &SocketAddr| address.ip().is_unspecified();
        if let Some(address) = &self.address
            && address
                .parse()
                .is_ok_and(|address| is_unspecified(&address))
        {
            return Err(JoinError::Address(address.clone()));
        }
        let health = self.health;
        let heartbeat = self.lease * 2 + Duration::from_secs(5);
        let reporter = health.reporter(ReporterSpec::new(NAME).heartbeat(heartbeat))?;
        let handle = Arc::new(OnceLock::<Weak<Inner>>::new());
        let me = member_id(self.name, &health);
        let membership = Membership::new(me, self.lease, self.interval, store);
        let membership = Arc::new(membership);
        let terms = TermPublisher::new(Arc::clone(&membership.clock));
        let (commands, command_receiver) = watch::channel(ElectionCommand::StepDown);
        let (ended, membership_ended) = watch::channel(());
        let events = [health.subscribe(), health.subscribe(), health.subscribe()];
        // Holds no sender, because the election ends when the last sender is dropped.
        let step_down = {
            let handle = Arc::clone(&handle);
            move || {
                if let Some(inner) = handle.get().and_then(Weak::upgrade) {
                    inner.send_command(ElectionCommand::StepDown);
                }
            }
        };
        let (leadership, prepare) = terms.prepared(self.on_acquired, step_down);
        let inner = Arc::new(Inner {
            health,
            membership: Arc::clone(&membership),
            leadership,
            commands,
            membership_ended,
            address: self.address,
            figures: Mutex::default(),
        });
        let weak = Arc::downgrade(&inner);
        let _ = handle.set(weak.clone());
        inner.health.attach(NAME, ClusterExtension(weak.clone()))?;
        let run = async move {
            let [changes, checks, lifecycle] = events;
            let guard = MembershipGuard(weak.clone());
            let others = async {
                tokio::join!(
                    prepare,
                    exchange::run(&weak, changes),
                    exchange::keep_ready(&weak, checks),
                    hand_over(&weak, lifecycle)
                );
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = membership.elect(&terms, command_receiver, reporter) => {}
                () = others => {}
            }
            // If this fails, the record stays and the other members list this member as unknown.
            let _ = membership.leave().await;
            drop(guard);
            drop(ended);
        };
        Ok((Cluster { inner }, run))
    }
}

/// Forgets the leader and stops applying budgets when the membership ends, even by a panic.
struct MembershipGuard(Weak<Inner>);

impl Drop for MembershipGuard {
    fn drop(&mut self) {
        if let Some(inner) = self.0.upgrade() {
            inner.membership.forget_leader();
            exchange::clear_keep_ready(&inner.health);
        }
    }
}

/// The name that was chosen, or else the id of the node, or else a random one.
fn member_id(name: String, health: &Health) -> MemberId {
    // The keys of `RandomState` are random in each process.
    let incarnation = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
    let names = [name, health.report().node_id.to_string()];
    let name = names.into_iter().find(|name| !name.is_empty());
    MemberId {
        name: name.unwrap_or_else(|| incarnation.clone()),
        incarnation,
    }
}

/// Steps down permanently when the node begins its shutdown.
async fn hand_over(cluster: &Weak<Inner>, mut events: Subscription) {
    loop {
        let Some(inner) = cluster.upgrade() else {
            return;
        };
        if inner.health.lifecycle() >= Lifecycle::Stopping {
            return inner.send_command(ElectionCommand::Retire);
        }
        drop(inner);
        let is_lifecycle = |kind: &EventKind| matches!(kind, EventKind::Lifecycle { .. });
        if next_matching(&mut events, is_lifecycle).await.is_none() {
            return;
        }
    }
}

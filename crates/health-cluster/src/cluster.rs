//! The handle on the membership of a node.

use std::fmt;
use std::sync::Arc;

use health_core::BoxError;
use health_core::Health;
use health_core::model::Budget;
use tokio::sync::{broadcast, watch};

use crate::leader::leadership::Leadership;
use crate::membership::event::ClusterEvent;
use crate::membership::member::Member;
use crate::shared::{ClusterState, ElectionCommand, Shared};

/// The membership of a node in a cluster. Cheap to clone; all clones are the same member.
///
/// The node takes part from [`Health::start`] until it stops or [leaves](Self::leave), also if this handle is dropped.
/// When the node begins its shutdown, another member takes over.
///
/// The check `cluster` is unhealthy while the store fails or no member leads. It is degraded while a peer is
/// unreachable, a job keeps failing, or the leader keeps changing. The check is not critical.
///
/// # Examples
///
/// ```
/// # use health_cluster::{Cluster, MemoryStore};
/// # async fn example(health: health_core::Health, store: MemoryStore) -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = Cluster::join(&health, store).await?;
/// cluster.while_leader(|epoch| async move {
///     println!("leading in epoch {epoch}");
///     Ok(())
/// });
/// health.start()?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Cluster {
    pub(crate) health: Health,
    pub(crate) shared: Arc<Shared>,
    /// The terms of this member, each from the end of its preparation.
    pub(crate) leadership: Leadership,
}

impl Cluster {
    /// Runs `work` in the background whenever this member leads, with its epoch. Returns at once.
    ///
    /// The future is dropped at an await before the lease ends, so it must not block its thread. If it returns
    /// an error or panics, another member takes over after about a lease. If it succeeds, the member keeps leading.
    /// `?` works with any error.
    ///
    /// # Examples
    ///
    /// ```
    /// # async fn example(cluster: health_cluster::Cluster) {
    /// cluster.while_leader(|epoch| async move {
    ///     loop {
    ///         println!("run the jobs that are due, in epoch {epoch}");
    ///         tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    ///     }
    /// });
    /// # }
    /// ```
    pub fn while_leader<W>(&self, work: impl FnMut(u64) -> W + Send + 'static)
    where
        W: Future<Output = Result<(), BoxError>> + Send + 'static,
    {
        self.health.spawn(self.lead(work));
    }

    /// The future that the task of [`while_leader`](Self::while_leader) runs.
    pub(crate) fn lead<F, W>(&self, work: F) -> impl Future<Output = ()> + Send + use<F, W>
    where
        F: FnMut(u64) -> W + Send + 'static,
        W: Future<Output = Result<(), BoxError>> + Send + 'static,
    {
        let shared = Arc::clone(&self.shared);
        self.leadership
            .clone()
            .run(work, move |event| shared.observe_job(event))
    }

    /// Whether this member leads at this moment, by its own clock.
    pub fn is_leader(&self) -> bool {
        self.epoch().is_some()
    }

    /// The epoch, while this member leads. Pass it along with each write, so that the database can refuse
    /// those of former leaders.
    pub fn epoch(&self) -> Option<u64> {
        self.leadership.epoch()
    }

    /// Changes whenever this member begins or ceases to lead. It may report the end a moment late;
    /// [`epoch`](Self::epoch) does not.
    pub fn watch_leadership(&self) -> watch::Receiver<Option<u64>> {
        self.leadership.watch()
    }

    /// Lets another member lead: stops the work of the leader, then gives up the lease. This member does not
    /// lead again within a lease.
    pub fn step_down(&self) {
        self.shared.send(ElectionCommand::StepDown);
    }

    /// Ends the membership: stops the work of the leader, hands over, and removes this member from the list.
    /// Waits until that is done, at most for a lease.
    ///
    /// [`Health::stop`] does this too, and so does a graceful shutdown. Cancel safe: the member leaves all the same.
    pub async fn leave(&self) {
        self.shared.leave().await;
    }

    /// All members by name, this one included. A member that crashed is `unknown` and not ready; it is
    /// listed for 10 minutes, or until it is back.
    pub fn members(&self) -> Vec<Member> {
        self.state().members
    }

    /// Subscribes to joins, departures and changes of the leader, which this member observes once per interval.
    /// A receiver that falls 256 events behind gets `Lagged`, and can catch up with [`state`](Self::state).
    pub fn subscribe(&self) -> broadcast::Receiver<ClusterEvent> {
        self.shared.events.subscribe()
    }

    /// Publishes the `hash` of the whole application state at `height`, such as the number of entries in a ledger.
    /// Different hashes at one height are an [incident](crate::Incident::DIGEST), until the members agree again.
    ///
    /// Call it at the same heights on all members, for example after each entry; it does no I/O. A member that lags is
    /// compared too: at its own height within 1,024 digests, and otherwise at an earlier checkpoint. After a rollback,
    /// a lower height replaces the greater ones.
    pub fn set_digest(&self, height: u64, hash: impl AsRef<[u8]>) {
        let hash = hash.as_ref();
        self.shared.lock().digests.record(height, hash);
    }

    /// Runs `task` in the background until the membership ends.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let shared = Arc::clone(&self.shared);
        self.health.spawn(async move {
            tokio::select! {
                biased;
                () = shared.commands.closed() => {}
                () = task => {}
            }
        });
    }

    /// For [`CheckExt::within`](health_core::CheckExt::within): a critical check makes this node unready only
    /// if at most this share (0 to 1) of the members fails the same check. The share is rounded up, and one member always
    /// stays ready.
    ///
    /// When the check fails, the member publishes the failure and waits while the others run the same check: for 1.5
    /// [intervals](crate::ClusterBuilder::interval), and half a lease more in a cluster of 8 or more. If more members are
    /// unavailable than the budget allows, all stay ready, and unready ones become ready again. Members in maintenance are
    /// unavailable, and so is a silent member that was last seen unready, for 10 minutes.
    ///
    /// - A member on which the check has never passed is unready. So a faulty deployment does not replace the
    ///   members that work.
    /// - A member that sees neither the store nor a peer (feature `peers`) keeps its last decision.
    ///
    /// # Guarantee
    ///
    /// Among members that have reached the store or each other for 5 intervals and a lease, the check keeps at most the
    /// budget unready. Members that are cut off, or on which the check has never passed, come in addition.
    ///
    /// Without the store a member queries 12 peers. In a larger cluster the budget then applies to each such sample of 13,
    /// rounded up: 0.3 allows 4 of 13, and 0.01 allows 1 of 13. Near the limit some failing members stay ready.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_core::CheckExt;
    /// # use health_cluster::Cluster;
    /// # use health_core::{Health, check_fn};
    /// # fn example(health: &Health, cluster: &Cluster) -> Result<(), health_core::Error> {
    /// health.register(check_fn("db", |_| async {}).critical().within(cluster.budget(0.3)))?;
    /// # Ok(()) }
    /// ```
    pub fn budget(&self, share: f64) -> Budget {
        Budget::new(share)
    }

    /// The cluster as this member sees it. `health-http` serves it at `/health/cluster`, and the page shows it.
    pub fn state(&self) -> ClusterState {
        self.shared.cluster_state()
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("id", &self.shared.me.name)
            .field("epoch", &self.epoch())
            .finish_non_exhaustive()
    }
}

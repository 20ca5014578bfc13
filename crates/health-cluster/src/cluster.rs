//! The handle on the membership of a node.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use health_core::{Health, Status, model::Budget};
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::budget::{Snapshot, SnapshotSource};
use crate::builder::{ClusterBuilder, JoinError};
use crate::exchange::clear_keep_ready;
use crate::incident::Incident;
use crate::leadership::Leadership;
use crate::member::Member;
use crate::membership::{ElectionCommand, Membership};
use crate::store::Store;

/// The maximum number of figures that a member publishes.
const MAX_FIGURES: usize = 8;

/// The membership of a node in a cluster. Cheap to clone; all clones are the same member.
///
/// Keep it for as long as the service runs: when the last clone is dropped, the node leaves the cluster. The
/// election runs from [`Health::start`] on. When the node begins its shutdown, another member takes over.
///
/// The check `cluster` fails while the store does not answer, and if the election itself has ended. It is
/// not critical: without its store a cluster has no leader, but its nodes stay ready.
#[derive(Clone)]
#[must_use = "dropping the last handle leaves the cluster"]
pub struct Cluster {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) health: Health,
    pub(crate) membership: Arc<Membership>,
    pub(crate) leadership: Leadership,
    pub(crate) commands: watch::Sender<ElectionCommand>,
    /// Closed when this member has left.
    pub(crate) membership_ended: watch::Receiver<()>,
    pub(crate) address: Option<String>,
    pub(crate) figures: Mutex<BTreeMap<String, f64>>,
}

/// The cluster as one member sees it.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ClusterState {
    /// The name of this member.
    pub id: String,
    /// The name of the leader, if there is one.
    pub leader: Option<String>,
    /// The epoch of the leader.
    pub epoch: Option<u64>,
    /// Unhealthy while the store does not answer. `members` may then be out of date.
    pub store: Status,
    /// All members by name, this one included.
    pub members: Vec<Member>,
    /// The checks that fail on several members.
    pub incidents: Vec<Incident>,
}

impl Cluster {
    /// Joins the cluster in `store`, with the default options: see [`ClusterBuilder::join`].
    pub async fn join(health: &Health, store: impl Store) -> Result<Self, JoinError> {
        Self::builder(health).join(store).await
    }

    /// Returns a builder for a membership with other options.
    pub fn builder(health: &Health) -> ClusterBuilder {
        ClusterBuilder::new(health.clone())
    }

    /// Runs `work` in the background whenever this member leads, with its epoch. Returns at once.
    ///
    /// The future is dropped at an await before the lease ends, so it must not block its thread. If it
    /// panics, another member takes over, after about a lease. If it completes, the member goes on leading.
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
        W: Future<Output = ()> + Send + 'static,
    {
        self.inner.health.spawn(self.lead(work));
    }

    /// The future that the task of [`while_leader`](Self::while_leader) runs.
    pub(crate) fn lead<F, W>(&self, work: F) -> impl Future<Output = ()> + Send + use<F, W>
    where
        F: FnMut(u64) -> W + Send + 'static,
        W: Future<Output = ()> + Send + 'static,
    {
        let inner = Arc::downgrade(&self.inner);
        let step_down = move || {
            if let Some(inner) = inner.upgrade() {
                inner.send_command(ElectionCommand::StepDown);
            }
        };
        self.inner.leadership.clone().run(work, step_down)
    }

    /// Whether this member leads at this moment, by its own clock.
    pub fn is_leader(&self) -> bool {
        self.epoch().is_some()
    }

    /// The epoch, while this member leads. Pass it along with each write, so that the database can refuse
    /// those of former leaders.
    pub fn epoch(&self) -> Option<u64> {
        self.inner.leadership.epoch()
    }

    /// Changes whenever this member begins or ceases to lead. It may report the end a moment late;
    /// [`epoch`](Self::epoch) does not.
    pub fn watch_leadership(&self) -> watch::Receiver<Option<u64>> {
        self.inner.leadership.watch()
    }

    /// Lets another member lead: stops the work of the leader, then gives up the lease. This member does not
    /// lead again within a lease.
    pub fn step_down(&self) {
        self.inner.send_command(ElectionCommand::StepDown);
    }

    /// Ends the membership: stops the work of the leader, hands over, and removes this member from the list.
    /// Waits until that is done, at most for a lease.
    ///
    /// A node hands over anyway when it begins its shutdown. Call this if the process may end right after, so
    /// that the others need not wait for the end of the lease.
    pub async fn leave(&self) {
        self.inner.send_command(ElectionCommand::Leave);
        // The task drops its end of the channel.
        let mut ended = self.inner.membership_ended.clone();
        let left = async { while ended.changed().await.is_ok() {} };
        let _ = timeout(self.inner.membership.lease, left).await;
    }

    /// All members by name, this one included. A member that crashed is `unknown` and not ready; it is
    /// listed for 10 minutes, or until it is back.
    pub fn members(&self) -> Vec<Member> {
        self.inner.members()
    }

    /// Replaces the names of the expected members. An expected member that has never joined is
    /// listed as `unknown`.
    pub fn expect_members(&self, names: impl IntoIterator<Item = impl Into<String>>) {
        let names = names.into_iter().map(Into::into).collect();
        self.inner.membership.expect(names);
    }

    /// Publishes a figure of the application, such as the length of a queue, with the health of this member. At
    /// most 8 are kept. A value that is not finite removes the figure.
    pub fn set_figure(&self, name: impl Into<String>, value: f64) {
        let mut figures = self.inner.figures();
        let name = name.into();
        if !value.is_finite() {
            figures.remove(&name);
        } else if figures.len() < MAX_FIGURES || figures.contains_key(&name) {
            figures.insert(name, value);
        }
    }

    /// For [`Registration::within`](health_core::Registration::within): a critical check makes this node unready only
    /// if at most this share of the members fails the same check. The share is rounded up, and one member always
    /// stays ready.
    ///
    /// ```
    /// # use health_cluster::Cluster;
    /// # use health_core::{Health, check_fn};
    /// # fn example(health: &Health, cluster: &Cluster) -> Result<(), health_core::Error> {
    /// health.register(check_fn("db", |_| async {}).critical().within(cluster.budget(0.3)))?;
    /// # Ok(()) }
    /// ```
    ///
    /// When the check fails, the member publishes that, and waits for one and a half
    /// [intervals](ClusterBuilder::interval). Meanwhile the others run the same check. If more fail than the budget
    /// allows, all stay ready, and those that are unready become ready again. The report, the page and the log show the
    /// true state of the check, and why the node stays ready.
    ///
    /// A check that has never passed on this member makes it unready as long as it passes on another one. So a faulty
    /// deployment does not replace the members that work.
    ///
    /// **If the check tests the database that also holds the cluster, set the
    /// [address](ClusterBuilder::address) of each member.** While the database is down, the members
    /// query each other there. A member that reaches no other one stays ready.
    ///
    /// The budget holds among members that see each other. If an unready member is cut off, the others stop counting it
    /// after 5 intervals. It may need several more to become ready again, and meanwhile the budget can be exceeded.
    pub fn budget(&self, share: f64) -> Budget {
        Budget::new(share)
    }

    /// The cluster as this member sees it. `health-http` serves it at `/health/cluster`, and the page shows it.
    pub fn state(&self) -> ClusterState {
        self.inner.state()
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("id", &self.inner.membership.me.name)
            .field("epoch", &self.epoch())
            .finish_non_exhaustive()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        clear_keep_ready(&self.health);
        self.health.detach("cluster");
    }
}

impl Inner {
    pub(crate) fn is_leader(&self) -> bool {
        self.leadership.epoch().is_some()
    }

    pub(crate) fn send_command(&self, command: ElectionCommand) {
        self.commands
            .send_modify(|latest| *latest = command.max(*latest));
    }

    fn figures(&self) -> MutexGuard<'_, BTreeMap<String, f64>> {
        self.figures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// This member at this moment.
    pub(crate) fn member(&self) -> Member {
        Member {
            address: self.address.clone(),
            figures: self.figures().clone(),
            ..Member::new(&self.health, self.membership.me.clone())
        }
    }

    fn members(&self) -> Vec<Member> {
        self.membership.members(self.member())
    }

    pub(crate) fn state(&self) -> ClusterState {
        let membership = &self.membership;
        let (leader, epoch) = membership.leader().unzip();
        let members = self.members();
        ClusterState {
            id: membership.me.name.clone(),
            leader,
            epoch,
            store: if membership.is_store_available() {
                Status::Healthy
            } else {
                Status::Unhealthy
            },
            incidents: membership.incidents(&members),
            members,
        }
    }

    /// Publishes the health of this node, and reads that of the others. If the store does not
    /// answer, queries the members directly. Returns `None` while neither answers, until this
    /// member counts as isolated.
    pub(crate) fn exchange(&self) -> impl Future<Output = Option<Snapshot>> + Send + use<> {
        let (me, leads) = (self.member(), self.is_leader());
        let membership = Arc::clone(&self.membership);
        async move {
            let begin = membership.clock.now();
            let (members, source) = match membership.exchange(&me, leads).await {
                Ok(()) => (membership.members(me.clone()), SnapshotSource::Store),
                Err(error) => {
                    tracing::debug!(%error, "cannot exchange the health of the members");
                    let members = membership.query_peers(me.clone()).await;
                    (members?, SnapshotSource::Peers)
                }
            };
            Some(Snapshot {
                begin,
                me,
                members,
                source,
            })
        }
    }
}

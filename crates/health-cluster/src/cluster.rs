//! The handle on the membership of a node.

use std::fmt;
use std::sync::Arc;

use health_core::Health;
use health_core::integration::validate_name;
use tokio::sync::{broadcast, watch};

use crate::leader::job::{Job, JobError};
use crate::leader::job_status::OwnJob;
use crate::leader::supervisor;
use crate::membership::event::ClusterEvent;
use crate::membership::member::Member;
use crate::shared::{ClusterState, Shared};

/// The membership of a node in a cluster. Cheap to clone; all clones are the same member.
///
/// The node takes part from [`Health::start`] until it stops or [leaves](Self::leave), also if this handle is dropped.
/// When the node begins its shutdown, another member takes over.
///
/// The check `cluster` is unhealthy while the store fails or no member leads. It is degraded while a peer is
/// unreachable, a job is failing, delays a handover or is missing on the leader, or the leader keeps changing. The
/// check is not critical.
///
/// # Examples
///
/// ```
/// # use health_cluster::{Cluster, MemoryStore};
/// # async fn example(health: health_core::Health, store: MemoryStore) -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = Cluster::join(&health, store).await?;
/// println!("{} members", cluster.members().len());
/// health.start()?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Cluster {
    pub(crate) health: Health,
    pub(crate) shared: Arc<Shared>,
}

impl Cluster {
    /// Runs `job` in the background whenever this member leads, once the node's startup tasks have succeeded. Returns
    /// at once. A job never ends the process.
    ///
    /// | event | effect |
    /// |---|---|
    /// | a planned handover: a step-down, a fitter member, [`leave`](Self::leave) or a shutdown | The job is asked to stop. The lease is renewed until the job returns, at most for its timeout. After a lease, the check `cluster` names the job. |
    /// | the lease or the [quorum](crate::ClusterBuilder::require_quorum) is lost | The job is dropped at once, at an await. |
    /// | the job fails | The check `cluster` is degraded on all members. The member keeps leading. |
    /// | the job cannot be dropped for a lease, because it blocks its thread | The member steps down. |
    ///
    /// `health-shutdown` asks the job to stop at the signal, and awaits it in the phase `StopServices`, as far as its
    /// deadline allows. If the job has to be dropped, the exit code is 71. [`Health::stop`] alone waits 3 s.
    ///
    /// # Which member leads
    ///
    /// One member runs all jobs. A member with a job is preferred, then a ready one, then the one with the most jobs.
    /// The leader hands over to such a member; if a failing check is the only reason, it waits for a lease first. An
    /// unready member takes a lease that has been vacant for two lease periods, so the cluster always gets a leader.
    ///
    /// The check `cluster` is degraded while the leader lacks a job that a live member has, or that this member
    /// [expects](crate::ClusterBuilder::expect_job).
    ///
    /// # Errors
    ///
    /// The name is invalid or taken, or the period or the timeout is zero.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    /// use health_cluster::Job;
    ///
    /// # async fn send_invoices(_epoch: u64) -> std::io::Result<()> { Ok(()) }
    /// # fn example(cluster: health_cluster::Cluster) -> Result<(), health_cluster::JobError> {
    /// let billing = Job::every("billing", Duration::from_secs(3600), |round| async move {
    ///     Ok(send_invoices(round.epoch()).await?)
    /// });
    /// cluster.spawn_job(billing.timeout(Duration::from_secs(600)))?;
    /// # Ok(()) }
    /// ```
    pub fn spawn_job(&self, job: Job) -> Result<(), JobError> {
        self.health.spawn(self.add_job(job)?);
        Ok(())
    }

    /// Publishes that this member has the job, and returns the task of its supervisor.
    pub(crate) fn add_job(&self, job: Job) -> Result<impl Future<Output = ()> + use<>, JobError> {
        let name = &job.name;
        if validate_name(name).is_err() {
            return Err(JobError::InvalidName(job.name));
        }
        if job.period.is_some_and(|period| period.is_zero()) {
            return Err(JobError::ZeroPeriod(job.name));
        }
        if job.timeout.is_zero() {
            return Err(JobError::ZeroTimeout(job.name));
        }
        let mut jobs = self.shared.context.jobs();
        if jobs.contains_key(name) {
            return Err(JobError::Duplicate(job.name));
        }
        jobs.insert(name.clone(), OwnJob::new(job.timeout, job.period.is_some()));
        self.shared.wake_heartbeats.notify_one();
        Ok(supervisor::run(Arc::clone(&self.shared.context), job))
    }

    /// Whether this member leads at this moment, by its own clock.
    pub fn is_leader(&self) -> bool {
        self.epoch().is_some()
    }

    /// The epoch, while this member leads. Pass it along with each write, so that the database can refuse
    /// those of former leaders.
    pub fn epoch(&self) -> Option<u64> {
        self.shared.lease.epoch()
    }

    /// Changes whenever this member begins or ceases to lead. It may report the end a moment late;
    /// [`epoch`](Self::epoch) does not.
    pub fn watch_leadership(&self) -> watch::Receiver<Option<u64>> {
        self.shared.lease.watch()
    }

    /// Lets another member lead: asks the jobs to stop, and gives up the lease when they have returned. This member
    /// does not lead again within a lease.
    pub fn step_down(&self) {
        self.shared.lease.request_stop();
    }

    /// Ends the membership: asks the jobs to stop, hands over, and removes this member from the list. Waits for the
    /// jobs, and then at most for a lease.
    ///
    /// [`Health::stop`] does this too, and so does a graceful shutdown. Cancel safe: the member leaves all the same.
    pub async fn leave(&self) {
        self.shared.context.leave().await;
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
        let lease = self.shared.lease.clone();
        self.health.spawn(async move {
            tokio::select! {
                biased;
                () = lease.closed() => {}
                () = task => {}
            }
        });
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

//! The metrics of a cluster, for the crate `prometheus`.

use std::sync::{Mutex, PoisonError};

use health_core::CheckStatus;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGauge, IntGaugeVec, Opts};

use crate::cluster::Cluster;

/// Collects the metrics of a [`Cluster`]. Register it once, with the registry that the service exposes: for `/metrics`
/// of `health-http` that is the one of `HealthServiceBuilder::registry`. Each member has the metrics of the whole
/// cluster, as it sees it.
///
/// | metric | type | meaning |
/// |---|---|---|
/// | `health_cluster_members{status}` | gauge | members by status; `unknown` are silent or have never joined |
/// | `health_cluster_ready_members` | gauge | members that are ready |
/// | `health_cluster_is_leader` | gauge | 1 on the member that leads |
/// | `health_cluster_epoch` | gauge | the epoch of the leader; 0 without one |
/// | `health_cluster_incident_members{check}` | gauge | on how many members a check fails, if they are several |
///
/// ```
/// # use health_cluster::{Cluster, ClusterCollector};
/// # fn example(cluster: &Cluster, registry: &prometheus::Registry) -> Result<(), prometheus::Error> {
/// registry.register(Box::new(ClusterCollector::new(cluster)?))?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct ClusterCollector {
    cluster: Cluster,
    members: IntGaugeVec,
    ready: IntGauge,
    is_leader: IntGauge,
    epoch: IntGauge,
    incidents: IntGaugeVec,
    /// Held during a scrape, which clears and sets all series.
    scraping: Mutex<()>,
}

impl ClusterCollector {
    /// A collector for `cluster`. Fails only if the crate `prometheus` refuses a name.
    pub fn new(cluster: &Cluster) -> Result<Self, prometheus::Error> {
        let opts = |name, help| Opts::new(format!("health_cluster_{name}"), help);
        let gauge = |name, help| IntGauge::with_opts(opts(name, help));
        let incidents = opts("incident_members", "Members on which a check fails.");
        Ok(Self {
            cluster: cluster.clone(),
            members: IntGaugeVec::new(opts("members", "Members by status."), &["status"])?,
            ready: gauge("ready_members", "Members that are ready.")?,
            is_leader: gauge("is_leader", "1 on the member that leads.")?,
            epoch: gauge("epoch", "The epoch of the leader.")?,
            incidents: IntGaugeVec::new(incidents, &["check"])?,
            scraping: Mutex::default(),
        })
    }

    fn collectors(&self) -> [&dyn Collector; 5] {
        [
            &self.members,
            &self.ready,
            &self.is_leader,
            &self.epoch,
            &self.incidents,
        ]
    }
}

impl Collector for ClusterCollector {
    fn desc(&self) -> Vec<&Desc> {
        let collectors = self.collectors().into_iter();
        collectors.flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let _scraping = self.scraping.lock().unwrap_or_else(PoisonError::into_inner);
        let state = self.cluster.state();
        let count = |is_counted: &dyn Fn(CheckStatus, bool) -> bool| {
            let members = state.members.iter();
            let counted = members.filter(|member| is_counted(member.status, member.ready));
            i64::try_from(counted.count()).unwrap_or(i64::MAX)
        };
        self.members.reset();
        for status in state.members.iter().map(|member| member.status) {
            let gauge = self.members.with_label_values(&[status.as_str()]);
            gauge.set(count(&|other, _| other == status));
        }
        self.ready.set(count(&|_, ready| ready));
        self.is_leader.set(self.cluster.is_leader().into());
        let epoch = state.epoch.unwrap_or_default();
        self.epoch.set(i64::try_from(epoch).unwrap_or(i64::MAX));
        self.incidents.reset();
        for incident in &state.incidents {
            let members = i64::try_from(incident.members.len()).unwrap_or(i64::MAX);
            let gauge = self.incidents.with_label_values(&[&incident.check]);
            gauge.set(members);
        }
        let collectors = self.collectors().into_iter();
        collectors.flat_map(Collector::collect).collect()
    }
}

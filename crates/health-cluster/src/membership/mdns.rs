//! Finds the expected members by multicast DNS.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::DropGuard;

use async_trait::async_trait;
use health_core::integration::peek;
use health_core::integration::text::trim;
use health_core::integration::util::debug_as_sentence;
use health_core::{BoxError, Health};
use mdns_sd::{Receiver, ServiceDaemon, ServiceEvent, ServiceInfo};
use thiserror::Error;
use tokio::sync::watch;

use crate::membership::discovery::{Discovery, MAX_EXPECTED};

/// The TXT key of the node id, which may be too long for the name of an instance.
const ID: &str = "id";

/// Node ids by the names of their instances.
type Instances = BTreeMap<String, String>;

/// A [`Discovery`] that announces this node by multicast DNS, and finds the nodes that announce the
/// same service.
///
/// Use it on a local network that has no service registry.
///
/// # Examples
///
/// ```no_run
/// # use health_cluster::{Cluster, Mdns};
/// # use health_core::BoxError;
/// # fn example(health: &health_core::Health, cluster: &Cluster) -> Result<(), BoxError> {
/// cluster.expect_members(Mdns::announce(health, "shop")?);
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Mdns(watch::Receiver<Instances>);

/// The error returned when [`Mdns::announce`] cannot announce the node.
#[derive(Error)]
#[error("cannot announce the mDNS service {service:?}: {error}")]
pub struct MdnsError {
    service: String,
    error: BoxError,
}

debug_as_sentence!(MdnsError);

impl Mdns {
    /// Announces the node id under `_SERVICE._udp.local.` on all interfaces, until the node stops
    /// or the value is dropped. The responder runs on a dedicated thread.
    ///
    /// # Errors
    ///
    /// Fails if `service` is not 1 to 15 letters, digits and hyphens, or if the responder cannot
    /// start.
    pub fn announce(health: &Health, service: &str) -> Result<Self, MdnsError> {
        let service = trim(service);
        Self::start(health, service).map_err(|error| MdnsError {
            service: service.to_owned(),
            error,
        })
    }

    fn start(health: &Health, service: &str) -> Result<Self, BoxError> {
        if !is_valid_service_name(service) {
            return Err("expected a name of 1 to 15 letters, digits and hyphens".into());
        }
        let domain = format!("_{service}._udp.local.");
        let id = peek::report(health).node_id.clone();
        let instance = format!("{:016x}", getrandom::u64()?);
        let host = format!("{instance}.local.");
        let info = ServiceInfo::new(&domain, &instance, &host, (), 0, &[(ID, &*id)][..])?;
        // The shutdown withdraws the announcement, and ends the thread.
        let daemon = DropGuard::new(ServiceDaemon::new()?, |daemon| drop(daemon.shutdown()));
        daemon.register(info.enable_addr_auto())?;
        let (sender, instances) = watch::channel(Instances::new());
        health.spawn(async move {
            if let Ok(events) = daemon.browse(&domain) {
                tokio::select! {
                    () = sender.closed() => {}
                    () = collect(events, &sender) => {}
                }
            }
            drop(daemon);
        });
        Ok(Self(instances))
    }
}

#[async_trait]
impl Discovery for Mdns {
    async fn members(&self) -> Result<BTreeSet<String>, BoxError> {
        self.0
            .has_changed()
            .map_err(|_| "the mDNS responder has stopped")?;
        Ok(self.0.borrow().values().cloned().collect())
    }
}

fn is_valid_service_name(name: &str) -> bool {
    (1..=15).contains(&name.len())
        && name
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || character == '-')
}

async fn collect(events: Receiver<ServiceEvent>, instances: &watch::Sender<Instances>) {
    while let Ok(event) = events.recv_async().await {
        instances.send_modify(|instances| match event {
            ServiceEvent::ServiceResolved(service) if instances.len() < MAX_EXPECTED => {
                if let Some(id) = service.get_property_val_str(ID) {
                    instances.insert(service.fullname.clone(), id.to_owned());
                }
            }
            ServiceEvent::ServiceRemoved(_, name) => drop(instances.remove(&name)),
            _ => {}
        });
    }
}

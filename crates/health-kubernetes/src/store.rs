//! Keeps the records of a cluster in the API server.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use health_cluster::keys::{self, ClusterName};
use health_cluster::{Record, Records, Store, StoreError, Timings, Version};
use health_core::integration::text::trim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{
    Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions,
};
use kube::{Client, ResourceExt};
use ring::rand::{SystemRandom, generate};

use crate::error::explain;
use crate::object;

/// The annotation that identifies the latest write of an object.
const WRITE_ID: &str = "health-cluster/write-id";

/// A cluster store that keeps its records as objects in one namespace.
///
/// Use it to elect a leader among pods that have no database. It needs
/// [permissions](crate#permissions).
///
/// Shared configuration and the audit log are ConfigMaps; all other records are Leases. The objects
/// of a cluster named `shop` are named `health.shop.*`, and have the `health-cluster/name=shop`
/// label.
///
/// By default, the leader's lease lasts 15 s and each member publishes its health every 5 s, so a
/// member of a quiet cluster sends less than one request a second. The leader keeps its epoch
/// through an outage of the API server of up to about 7 s. The cluster times out and retries the
/// calls; the store does neither. The leader deletes the Lease of a crashed pod after 10 minutes.
///
/// kube logs each failed request as well, which the `kube_client=off` filter suppresses.
///
/// # Examples
///
/// ```
/// # use health_cluster::{Cluster, JoinError};
/// use health_kubernetes::{KubernetesStore, kube::Client};
///
/// # async fn example(health: health_core::Health, client: Client) -> Result<(), JoinError> {
/// let store = KubernetesStore::new(client, "shop").namespace("shop-cluster");
/// let cluster = Cluster::join(&health, store).await?;
/// # Ok(()) }
/// ```
pub struct KubernetesStore {
    client: Client,
    namespace: String,
    cluster: ClusterName,
}

impl KubernetesStore {
    /// Creates the store of the cluster with this name. Services that share a namespace need
    /// different names.
    ///
    /// Any name works. A name of at most 63 characters appears unchanged in the objects' names and
    /// labels if it consists of lowercase letters and digits, with single hyphens between them. Any
    /// other name is simplified, and followed by a hash.
    ///
    /// White space and a byte order mark around the name are removed, unless the namespace already
    /// has records under the untrimmed name.
    pub fn new(client: Client, cluster: impl Into<String>) -> Self {
        Self {
            namespace: trim(client.default_namespace()).to_owned(),
            client,
            cluster: ClusterName::new(cluster),
        }
    }

    /// Sets the namespace of the objects. The default is the client's, which in a pod is the pod's
    /// namespace. A separate namespace keeps the store's Role away from the objects of other
    /// programs. White space and a byte order mark around it are ignored.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        trim(&namespace.into()).clone_into(&mut self.namespace);
        self
    }

    fn api(&self, key: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.namespace, &object::resource(key))
    }

    fn explain(&self, verb: &str, key: &str, error: kube::Error) -> StoreError {
        explain(verb, &object::resource(key).plural, &self.namespace, error)
    }

    async fn cluster(&self) -> Result<&str, StoreError> {
        self.cluster.resolve(|name| self.has_records(name)).await
    }

    /// Looks for both kinds of object.
    async fn has_records(&self, cluster: &str) -> Result<bool, StoreError> {
        let params = ListParams::default().labels(&object::cluster_selector(cluster));
        for key in [keys::LEADER, keys::CONFIG] {
            let found = self.api(key).list(&params).await;
            match found.map_err(|error| self.explain("list", key, error)) {
                Ok(found) if found.items.is_empty() => {}
                // Only some features need a Role for ConfigMaps.
                Err(StoreError::Refused(_)) if key == keys::CONFIG => {}
                found => return found.map(|_| true),
            }
        }
        Ok(false)
    }

    async fn read(&self, key: &str) -> Result<Option<DynamicObject>, StoreError> {
        let name = object::name(self.cluster().await?, key);
        match self.api(key).get(&name).await {
            Ok(found) => Ok(Some(found)),
            // `get_opt` would also accept the 404 of a proxy.
            Err(kube::Error::Api(status)) if status.reason == "NotFound" => Ok(None),
            Err(error) => Err(self.explain("get", key, error)),
        }
    }
}

fn decode(cluster: &str, key: &str, found: &DynamicObject) -> Result<Record, StoreError> {
    let (_, record) = object::decode(cluster, found).ok_or_else(|| {
        let kind = object::resource(key).kind;
        let name = object::name(cluster, key);
        let message = format!("the {kind} `{name}` is not a record of this cluster");
        StoreError::Refused(message.into())
    })?;
    Ok(record)
}

#[async_trait]
impl Store for KubernetesStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        let cluster = self.cluster().await?;
        let found = self.read(key).await?;
        found.map(|found| decode(cluster, key, &found)).transpose()
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        let cluster = self.cluster().await?;
        // Without a `resourceVersion` the list is consistent.
        let params = ListParams::default().labels(&object::selector(cluster, prefix));
        let found = self.api(prefix).list(&params).await;
        let found = found.map_err(|error| self.explain("list", prefix, error))?;
        let records = found
            .iter()
            .filter_map(|object| object::decode(cluster, object));
        Ok(records.filter(|(key, _)| key.starts_with(prefix)).collect())
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        let cluster = self.cluster().await?;
        let api = self.api(key);
        let name = object::name(cluster, key);
        let mut object = object::encode(cluster, key, value, &MicroTime(Timestamp::now()));
        let id = write_id()?;
        object
            .annotations_mut()
            .insert(WRITE_ID.to_owned(), id.clone());
        let (verb, written) = if let Some(version) = expected {
            object.metadata.resource_version = Some(version.as_str().to_owned());
            // A PUT would create a deleted Lease again, whatever the version.
            let params = PatchParams::default();
            let patch = Patch::Merge(object);
            ("patch", api.patch(&name, &params, &patch).await)
        } else {
            ("create", api.create(&PostParams::default(), &object).await)
        };
        let written = match written.map_err(|error| self.explain(verb, key, error)) {
            // The service's client may retry after a 503 or 504. Its second attempt then conflicts
            // with its first.
            Err(StoreError::Conflict) => match self.read(key).await? {
                Some(found) if found.annotations().get(WRITE_ID) == Some(&id) => found,
                _ => return Err(StoreError::Conflict),
            },
            written => written?,
        };
        Ok(decode(cluster, key, &written)?.version)
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        let cluster = self.cluster().await?;
        let params = DeleteParams::default().preconditions(Preconditions {
            resource_version: Some(expected.as_str().to_owned()),
            uid: None,
        });
        let name = object::name(cluster, key);
        let deleted = self.api(key).delete(&name, &params).await;
        deleted
            .map(drop)
            .map_err(|error| self.explain("delete", key, error))
    }

    /// The read interval is the same as client-go's. A lone member that waits to succeed the leader
    /// sends the most requests per second: 0.5 for the lease, 0.4 for heartbeats, and 0.02 for
    /// discovery.
    fn timings(&self) -> Timings {
        let mut timings = Timings::default();
        timings.interval = Duration::from_secs(5);
        timings.min_read_interval = Duration::from_secs(2);
        timings
    }
}

fn write_id() -> Result<String, StoreError> {
    let random = generate(&SystemRandom::new())
        .map_err(|_| StoreError::Unavailable("the system provides no random number".into()))?;
    Ok(format!("{:016x}", u64::from_be_bytes(random.expose())))
}

impl fmt::Debug for KubernetesStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KubernetesStore")
            .field("namespace", &self.namespace)
            .field("cluster", &self.cluster)
            .finish_non_exhaustive()
    }
}

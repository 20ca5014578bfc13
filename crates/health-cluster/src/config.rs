//! Shared configuration.
//!
//! Each document is one record of the store. Heartbeats carry its revision and the votes, so a quiet cluster never
//! reads the record.

pub(crate) mod commands;
pub(crate) mod coordinator;
pub(crate) mod document;
mod records;
mod subscriber;
mod validator;
mod watch;

use std::sync::Arc;

use health_core::ReporterSpec;
use serde::de::DeserializeOwned;
use tokio::sync::watch::Receiver;

use crate::cluster::Cluster;
use subscriber::Subscriber;
use validator::Validator;

impl Cluster {
    /// Uses the shared JSON document `name`. The receiver holds its active version, or `T::default()` until an operator
    /// sets one with `health config set`.
    ///
    /// A change becomes active only if `validate` accepts it on every live member that uses the document. It runs on a
    /// dedicated thread. A panic is a refusal, and so is a call that takes more than 2 s.
    ///
    /// - **The decision is atomic:** one write activates or aborts a change, and versions never go back.
    /// - **The effect is not simultaneous:** for a few intervals, members use different versions. A member that is
    ///   cut off from the store keeps its last value, and may skip versions.
    /// - **A document is no place for secrets:** the store holds it in plain text, and every viewer can read it.
    ///
    /// # At startup
    ///
    /// This function reads the active version before it returns. The receiver still holds the default in three cases,
    /// which the check `config:NAME` reports:
    ///
    /// | case | the node is |
    /// |---|---|
    /// | The store fails. | degraded |
    /// | This member refuses the active version. | degraded |
    /// | The version is watched and may have crashed the other members, or the store has just lost it. | unready for a few seconds |
    ///
    /// Cancel safe: the member does not use the document then.
    ///
    /// # Errors
    ///
    /// This member uses the document already, or `config:NAME` is not a valid name for a check.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_cluster::{Cluster, MemoryStore};
    /// #[derive(Default, serde::Deserialize)]
    /// #[serde(deny_unknown_fields)]
    /// struct Limits { max_queue: Option<u32> }
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = Cluster::join(&health_core::Health::new(), MemoryStore::new()).await?;
    /// let limits = cluster.config::<Limits>("limits", |limits| match limits.max_queue {
    ///     Some(0) => Err("max_queue must be at least 1".into()),
    ///     _ => Ok(()),
    /// }).await?;
    /// assert_eq!(limits.borrow().max_queue, None);
    /// # Ok(()) }
    /// ```
    pub async fn config<T>(
        &self,
        name: &str,
        validate: impl Fn(&T) -> Result<(), String> + Send + Sync + 'static,
    ) -> Result<Receiver<T>, health_core::Error>
    where
        T: Default + DeserializeOwned + Send + Sync + 'static,
    {
        let (receiver, task) = self.subscribe_config(name, validate).await?;
        self.health.spawn(task);
        Ok(receiver)
    }

    /// The receiver of [`config`](Self::config), and the future that its task runs.
    pub(crate) async fn subscribe_config<T, V>(
        &self,
        name: &str,
        validate: V,
    ) -> Result<(Receiver<T>, impl Future<Output = ()> + Send + use<T, V>), health_core::Error>
    where
        T: Default + DeserializeOwned + Send + Sync + 'static,
        V: Fn(&T) -> Result<(), String> + Send + Sync + 'static,
    {
        let spec = ReporterSpec::new(subscriber::check_name(name)).critical();
        let reporter = self.health.reporter(spec)?;
        let (mut subscriber, receiver) = Subscriber::new(
            Arc::clone(&self.shared),
            name,
            Validator::new(validate),
            reporter,
        );
        subscriber.update().await;
        Ok((receiver, subscriber.run()))
    }
}

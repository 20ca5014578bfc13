//! Selects the name under which a store keeps the records of its cluster.

use std::fmt;
use std::sync::OnceLock;

use crate::store::StoreError;

/// The name of a cluster, without the white space around it.
///
/// If the store has records under the untrimmed name, that name applies. Otherwise those records
/// would be lost, and a rolling update would have two leaders.
pub struct ClusterName {
    given: String,
    keeps_white_space: OnceLock<bool>,
}

impl ClusterName {
    /// Takes the name as the user has given it.
    pub fn new(given: impl Into<String>) -> Self {
        Self {
            given: given.into(),
            keeps_white_space: OnceLock::new(),
        }
    }

    /// Returns the name to use. If the given name has white space around it, `has_records` is
    /// called with it until one call has succeeded.
    ///
    /// # Errors
    ///
    /// Returns the error of `has_records`.
    pub async fn resolve<'a, F>(
        &'a self,
        has_records: impl FnOnce(&'a str) -> F,
    ) -> Result<&'a str, StoreError>
    where
        F: Future<Output = Result<bool, StoreError>>,
    {
        let trimmed = self.given.trim();
        if trimmed != self.given && self.keeps_white_space.get().is_none() {
            // Of concurrent calls, the first decides.
            let _ = self.keeps_white_space.set(has_records(&self.given).await?);
        }

        match self.keeps_white_space.get() {
            Some(true) => Ok(&self.given),
            _ => Ok(trimmed),
        }
    }
}

impl fmt::Debug for ClusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.given.fmt(f)
    }
}

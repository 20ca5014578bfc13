//! Selects the name under which a store keeps the records of its cluster.

use std::fmt;
use std::sync::OnceLock;

use health_core::integration::text::{trim, untrimmed};

use crate::store::StoreError;

/// The name of a cluster, without the white space and the byte order marks around it.
///
/// If the store has records under an [untrimmed] name, that name applies. Otherwise those records
/// would be lost, and a rolling update would have two leaders.
pub struct ClusterName {
    given: String,
    resolved: OnceLock<String>,
}

impl ClusterName {
    /// Takes the name as the user has given it.
    pub fn new(given: impl Into<String>) -> Self {
        Self {
            given: given.into(),
            resolved: OnceLock::new(),
        }
    }

    /// Returns the name to use. Until one call has succeeded, `has_records` is called with each
    /// untrimmed form of the name.
    ///
    /// # Errors
    ///
    /// Returns the error of `has_records`.
    pub async fn resolve<'a, F>(
        &'a self,
        has_records: impl Fn(&'a str) -> F,
    ) -> Result<&'a str, StoreError>
    where
        F: Future<Output = Result<bool, StoreError>>,
    {
        if let Some(name) = self.resolved.get() {
            return Ok(name);
        }

        let mut found = trim(&self.given);
        for name in untrimmed(&self.given) {
            if has_records(name).await? {
                found = name;
                break;
            }
        }
        // Of concurrent calls, the first decides.
        Ok(self.resolved.get_or_init(|| found.to_owned()))
    }
}

impl fmt::Debug for ClusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.given.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn the_first_name_that_has_records_applies() {
        const GIVEN: &str = "\u{feff}shop\r\n";
        const MARKED: &str = "\u{feff}shop";
        for (stored, expected) in [
            (&[][..], "shop"),
            (&["shop"], "shop"),
            (&["shop", MARKED], MARKED),
            (&["shop", MARKED, GIVEN], GIVEN),
        ] {
            let name = ClusterName::new(GIVEN);
            // An outage decides nothing.
            let outage = |_| ready(Err(StoreError::Unavailable("down".into())));
            assert!(name.resolve(outage).await.is_err());

            let resolved = name.resolve(|name| ready(Ok(stored.contains(&name))));
            assert_eq!(resolved.await.unwrap(), expected);
            assert_eq!(name.resolve(outage).await.unwrap(), expected);
        }
    }
}

//! Keeps rendered bodies until the report changes.

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

use crate::formats::Format;

/// The maximum number of cached bodies.
const MAX_BODIES: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CacheKey {
    Report {
        /// The name of a group; `None` for the node.
        group: Option<String>,
        format: Format,
        verbose: bool,
        status_only: bool,
    },
    Checks,
    Summary,
}

/// The bodies of the current revision.
#[derive(Debug, Default)]
pub(crate) struct RenderCache {
    current: Mutex<(u64, Vec<(CacheKey, Bytes)>)>,
}

impl RenderCache {
    pub(crate) fn get(
        &self,
        revision: u64,
        key: CacheKey,
        render: impl FnOnce() -> Vec<u8>,
    ) -> Bytes {
        // Held while rendering: concurrent requests share one body.
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let (cached, bodies) = &mut *current;
        if *cached != revision {
            *cached = revision;
            bodies.clear();
        }
        if let Some((_, body)) = bodies.iter().find(|(cached, _)| *cached == key) {
            return body.clone();
        }
        let body = Bytes::from(render());
        if bodies.len() < MAX_BODIES {
            bodies.push((key, body.clone()));
        }
        body
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_rendered_once_for_each_state() {
        let cache = RenderCache::default();
        let mut rendered = 0;
        let mut get = |revision, key| {
            cache.get(revision, key, || {
                rendered += 1;
                revision.to_string().into()
            })
        };
        for revision in [1, 2, 1] {
            for key in [CacheKey::Checks, CacheKey::Summary, CacheKey::Checks] {
                assert_eq!(get(revision, key), revision.to_string());
            }
        }
        assert_eq!(rendered, 6);
    }
}

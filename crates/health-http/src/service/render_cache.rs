//! Keeps rendered bodies until the report changes.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

use crate::formats::Format;
use crate::server::Stall;

/// The most bodies that are kept.
const MOST: usize = 64;

/// What bodies depend on: the stamp of the report, and whether the application is stalled.
pub(crate) type State = (u64, Stall);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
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

/// Bodies of the current state.
#[derive(Debug, Default)]
pub(crate) struct RenderCache {
    current: Mutex<(State, HashMap<Key, Bytes>)>,
}

impl RenderCache {
    pub(crate) fn get(&self, state: State, key: Key, render: impl FnOnce() -> Vec<u8>) -> Bytes {
        // Held while rendering: clients that ask at the same time get the same body.
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let (known, bodies) = &mut *current;
        if *known != state {
            *known = state;
            bodies.clear();
        }
        if let Some(body) = bodies.get(&key) {
            return body.clone();
        }
        let body = Bytes::from(render());
        if bodies.len() < MOST {
            bodies.insert(key, body.clone());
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
        let mut get = |stamp, key| {
            cache.get((stamp, Stall::default()), key, || {
                rendered += 1;
                stamp.to_string().into()
            })
        };
        for stamp in [1, 2, 1] {
            for key in [Key::Checks, Key::Summary, Key::Checks] {
                assert_eq!(get(stamp, key), stamp.to_string());
            }
        }
        assert_eq!(rendered, 6);
    }
}

//! Finds a check by its key, without a walk over all checks.

use super::entry::Key;

/// The key of each check, and its index in the engine's checks. Sorted by key.
#[derive(Debug, Default)]
pub(super) struct KeyIndex(Vec<(Key, usize)>);

impl KeyIndex {
    pub(super) fn get(&self, key: Key) -> Option<usize> {
        let position = self.0.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        self.0.get(position).map(|(_, index)| *index)
    }

    /// Follows the insertion of a check at `index`. Its key is greater than all earlier ones.
    pub(super) fn check_inserted(&mut self, index: usize, key: Key) {
        for (_, other) in &mut self.0 {
            *other += usize::from(*other >= index);
        }
        self.0.push((key, index));
    }

    /// Follows the removal of the check at `index`.
    pub(super) fn check_removed(&mut self, index: usize) {
        self.0.retain(|(_, other)| *other != index);
        for (_, other) in &mut self.0 {
            *other -= usize::from(*other > index);
        }
    }
}

//! Converts a file and an offset of the binary log into bytes since the first known file.

use std::collections::HashMap;

/// The position at which each file of a primary begins.
#[derive(Clone, Debug, Default)]
pub(super) struct Binlogs {
    begins: HashMap<String, u64>,
}

impl Binlogs {
    /// Sets the present files, oldest first, with their sizes. Returns the end of the last file; `None`
    /// if there are no files.
    ///
    /// Purging files does not change the positions of the others.
    pub(super) fn update(&mut self, files: &[(String, u64)]) -> Option<u64> {
        let first = files.first()?;
        let mut next = self.begins.get(&first.0).copied().unwrap_or(0);
        self.begins.clear();
        for (file, size) in files {
            self.begins.insert(file.clone(), next);
            next = next.saturating_add(*size);
        }
        Some(next)
    }

    /// The position of an offset in a file; `None` if the file does not exist any more.
    pub(super) fn position(&self, file: &str, offset: u64) -> Option<u64> {
        Some(self.begins.get(file)?.saturating_add(offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_stay_when_files_are_added_and_purged() {
        let mut logs = Binlogs::default();
        for (files, end, location, position) in [
            (
                &[("a.1", 100), ("a.2", 50)][..],
                Some(150),
                ("a.1", 40),
                Some(40),
            ),
            (
                &[("a.1", 100), ("a.2", 80)],
                Some(180),
                ("a.2", 30),
                Some(130),
            ),
            // Rotated.
            (
                &[("a.1", 100), ("a.2", 90), ("a.3", 10)],
                Some(200),
                ("a.3", 4),
                Some(194),
            ),
            // Purged.
            (&[("a.3", 20)], Some(210), ("a.3", 4), Some(194)),
            (&[("a.3", 20), ("a.4", 7)], Some(217), ("a.2", 90), None),
            // RESET MASTER.
            (&[("a.1", 9)], Some(9), ("a.1", 9), Some(9)),
            (&[], None, ("a.1", 9), Some(9)),
        ] {
            let files: Vec<_> = files
                .iter()
                .map(|(file, size)| ((*file).to_owned(), *size))
                .collect();
            assert_eq!(logs.update(&files), end, "{files:?}");
            assert_eq!(logs.position(location.0, location.1), position, "{files:?}");
        }
    }
}

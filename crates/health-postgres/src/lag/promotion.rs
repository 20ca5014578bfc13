//! Finds out which standby has become the primary.

use std::mem;

/// The name of every standby that has no other.
const DEFAULT_NAME: &str = "walreceiver";

#[derive(Debug, Default)]
pub(super) struct Promotion {
    timeline: u64,
    /// The standbys that were last seen on this timeline, and on the previous one.
    standbys: Vec<String>,
    candidates: Vec<String>,
    promoted: Option<String>,
}

impl Promotion {
    /// Returns the name that the primary had as a standby.
    ///
    /// `configured` is that name according to its settings. Failover tools may remove them; the promoted standby
    /// is then the only one that does not connect to the new primary.
    ///
    /// Servers often share the default name or a `cluster_name`. Such a name counts only if the promotion was observed.
    pub(super) fn observe(
        &mut self,
        timeline: u64,
        configured: Option<&str>,
        cluster_name: Option<&str>,
        standbys: Vec<String>,
    ) -> Option<&str> {
        if timeline != self.timeline {
            self.candidates = mem::take(&mut self.standbys);
            self.promoted = None;
            if timeline < self.timeline {
                self.candidates.clear();
            }
            self.timeline = timeline;
        }
        if self.promoted.is_none() && timeline > 1 {
            let is_shared = |name: &str| name == DEFAULT_NAME || Some(name) == cluster_name;
            self.promoted = match configured {
                Some(name) if is_shared(name) && self.candidates.is_empty() => None,
                Some(name) => Some(name.to_owned()),
                None => only_missing(self.candidates.clone(), &standbys),
            };
        }
        // Once the standbys are back, one that disappears is lost.
        if standbys.len() >= self.candidates.len() {
            self.candidates.clear();
        }
        if !standbys.is_empty() {
            self.standbys = standbys;
        }
        self.promoted.as_deref()
    }
}

fn only_missing(mut earlier: Vec<String>, present: &[String]) -> Option<String> {
    for name in present {
        if let Some(index) = earlier.iter().position(|it| it == name) {
            earlier.swap_remove(index);
        }
    }
    earlier.pop().filter(|_| earlier.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_promoted_standby_is_known_by_its_settings_or_by_elimination() {
        let mut promotion = Promotion::default();
        for (timeline, configured, standbys, expected) in [
            (1, Some("a"), "", None),
            (2, Some(DEFAULT_NAME), "a b", None),
            (3, None, "", None),
            (3, None, "b", Some("a")),
            (3, None, "", Some("a")),
            (4, Some("b"), "a", Some("b")),
            (5, None, "a", None),
            (5, None, "", None),
            (3, None, "", None),
            (6, Some("16/main"), "", None),
            (6, Some("16/main"), "16/main", None),
            (7, Some("16/main"), "", Some("16/main")),
        ] {
            let standbys = standbys.split_whitespace().map(str::to_owned).collect();
            assert_eq!(
                promotion.observe(timeline, configured, Some("16/main"), standbys),
                expected,
                "{timeline}"
            );
        }
    }
}

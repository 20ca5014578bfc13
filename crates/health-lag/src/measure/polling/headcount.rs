//! Compares the number of followers with the required number.

use std::collections::BTreeSet;
use std::time::Duration;

use health_core::Status;

use crate::alert::level::Level;

/// The message names at most this many followers.
const MAX_NAMES: usize = 10;

/// The number of followers of one source.
#[derive(Debug, Default)]
pub(super) struct Headcount {
    pub(super) required: usize,
    listed: usize,
    /// Since when there are too few followers.
    short_since: Option<Duration>,
    was_met: bool,
    /// Whether the shortage continues a critical alert, and so gets no tolerance.
    is_urgent: bool,
    /// The followers that have left since the number was last met. They affect only the message.
    left: BTreeSet<String>,
}

impl Headcount {
    /// Records that a follower has lost a connection.
    pub(super) fn leave(&mut self, name: &str) {
        if self.left.len() < MAX_NAMES {
            self.left.insert(name.to_owned());
        }
    }

    /// Records that a follower has gained a connection.
    pub(super) fn join(&mut self, name: &str) {
        self.left.remove(name);
    }

    /// Records the number of listed followers. `excused` is the number of absent followers that
    /// must not raise this alert.
    pub(super) fn count(&mut self, listed: usize, excused: usize, now: Duration) {
        self.listed = listed;
        if listed.saturating_add(excused) < self.required {
            self.short_since.get_or_insert(now);
        } else {
            self.short_since = None;
            self.was_met = true;
            self.is_urgent = false;
            self.left.clear();
        }
    }

    /// Ends the tolerance of the current shortage. Returns `false` if there is no shortage.
    pub(super) fn end_tolerance(&mut self) -> bool {
        self.is_urgent = self.short_since.is_some();
        self.is_urgent
    }

    pub(super) fn missing(&self) -> usize {
        self.short_since.map_or(0, |_| self.required - self.listed)
    }

    /// The status of the check and its message, if followers are missing. If the required number
    /// was never reached, the check is unhealthy at once. A new process then agrees with an older
    /// one that saw the followers leave long ago.
    pub(super) fn shortage(&self, now: Duration, tolerance: Duration) -> Option<(Status, String)> {
        self.short_since?;
        let status = if self.was_met && self.alert_level(now, tolerance).is_none() {
            Status::Degraded
        } else {
            Status::Unhealthy
        };
        Some((status, self.message()))
    }

    pub(super) fn message(&self) -> String {
        let listed = self.listed;
        let required = self.required;
        let names: Vec<_> = self.left.iter().map(String::as_str).collect();
        let gone = match names.as_slice() {
            [] => String::new(),
            [name] => format!("; {name} is gone"),
            names => format!("; {} are gone", names.join(", ")),
        };
        format!("too few followers ({listed} of {required} required{gone})")
    }

    pub(super) fn is_met(&self) -> bool {
        self.listed >= self.required
    }

    /// The level of the alert, once followers have been missing for `tolerance`.
    pub(super) fn alert_level(&self, now: Duration, tolerance: Duration) -> Option<Level> {
        let has_lasted = now.saturating_sub(self.short_since?) >= tolerance;
        (has_lasted || self.is_urgent).then_some(Level::Critical)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_shortage_raises_the_alert() {
        use Status::{Degraded, Unhealthy};
        let mut headcount = Headcount {
            required: 2,
            ..Headcount::default()
        };
        let tolerance = Duration::from_secs(10);
        for (case, second, listed, excused, status, alerts) in [
            ("never met", 0, 1, 0, Some(Unhealthy), false),
            ("met", 1, 2, 0, None, false),
            ("a restart", 2, 1, 0, Some(Degraded), false),
            ("9 s later", 11, 1, 0, Some(Degraded), false),
            ("more than required", 12, 3, 0, None, false),
            ("excused", 13, 1, 1, None, false),
            ("a death", 20, 1, 0, Some(Degraded), false),
            ("10 s later", 30, 1, 0, Some(Unhealthy), true),
            ("a day later", 86_400, 0, 0, Some(Unhealthy), true),
            ("replaced", 86_401, 2, 0, None, false),
        ] {
            let now = Duration::from_secs(second);
            headcount.count(listed, excused, now);
            let actual = headcount
                .shortage(now, tolerance)
                .map(|shortage| shortage.0);
            assert_eq!(actual, status, "{case}");
            let actual = headcount.alert_level(now, tolerance).is_some();
            assert_eq!(actual, alerts, "{case}");
        }
    }
}

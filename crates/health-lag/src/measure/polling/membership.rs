//! Counts the followers of a leader, and decides which are lost. Pure: time is an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// After a failover, writers wait this long for the last followers to reconnect.
const RECONNECT_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Membership {
    pub(super) expected: BTreeSet<String>,
    pub(super) min_followers: usize,
    pub(super) expire_after: Duration,
    counts: BTreeMap<String, Count>,
    epoch: Option<u64>,
    /// When the count last started anew, and how many followers there were before.
    restart: Option<(Instant, usize)>,
}

/// The followers of one name.
#[derive(Debug, Default)]
struct Count {
    connected: usize,
    lost: usize,
    lost_at: Option<Instant>,
}

impl Membership {
    /// Adds the number of connected followers by name. Returns the names of the followers that have expired.
    pub(super) fn update(
        &mut self,
        connected: &BTreeMap<String, usize>,
        epoch: Option<u64>,
        now: Instant,
    ) -> Vec<String> {
        if epoch.zip(self.epoch).is_some_and(|(new, old)| new != old) {
            if !self.counts.is_empty() {
                self.restart = Some((now, self.total()));
            }
            self.counts.clear();
        }
        self.epoch = epoch.or(self.epoch);
        for name in connected.keys() {
            self.counts.entry(name.clone()).or_default();
        }
        let mut joined = 0;
        for (name, count) in &mut self.counts {
            let before = count.connected + count.lost;
            let connected = connected.get(name).copied().unwrap_or(0);
            if connected < count.connected {
                count.lost_at = Some(now);
            }
            joined += connected.saturating_sub(before);
            (count.connected, count.lost) = (connected, before.saturating_sub(connected));
        }
        self.remove_lost(joined, Duration::ZERO, now);
        let surplus = self.total().saturating_sub(self.min_followers);
        self.remove_lost(surplus, self.expire_after, now)
    }

    /// Removes up to `limit` followers that have been lost for `age` and are not expected, the oldest first.
    pub(super) fn remove_lost(&mut self, limit: usize, age: Duration, now: Instant) -> Vec<String> {
        let mut lost = Vec::new();
        for (name, count) in &self.counts {
            let required = usize::from(count.connected == 0 && self.expected.contains(name));
            if count.lost_at.is_some_and(|at| now - at >= age) {
                lost.extend((required..count.lost).map(|_| (count.lost_at, name.clone())));
            }
        }
        lost.sort();
        let names: Vec<_> = lost.into_iter().take(limit).map(|it| it.1).collect();
        for name in &names {
            self.counts.entry(name.clone()).or_default().lost -= 1;
        }
        self.counts.retain(|_, it| it.connected + it.lost > 0);
        names
    }

    /// Forgets the lost followers of this name. A connected one stays, so that it does not count as a replacement.
    pub(super) fn remove(&mut self, name: &str, is_connected: bool) {
        match self.counts.get_mut(name) {
            Some(count) if is_connected => count.lost = 0,
            _ => _ = self.counts.remove(name),
        }
    }

    /// The number of connected and lost followers of this name.
    pub(super) fn count(&self, name: &str) -> usize {
        self.counts.get(name).map_or(0, |it| it.connected + it.lost)
    }

    fn total(&self) -> usize {
        self.counts.values().map(|it| it.connected + it.lost).sum()
    }

    /// How many followers of the previous leader have not connected to this one. One of them may be the new leader.
    pub(super) fn missing_since_failover(&self) -> usize {
        let before = self.restart.map_or(0, |(_, before)| before);
        before.saturating_sub(self.total() + 1)
    }

    /// Whether followers of the previous leader are probably about to connect.
    pub(super) fn is_reconnecting(&self, now: Instant) -> bool {
        let is_recent = |(at, _)| now - at < RECONNECT_TIME.min(self.expire_after);
        self.missing_since_failover() > 0 && self.restart.is_some_and(is_recent)
    }

    /// Whether the leader has no followers, and those of the previous leader would have expired.
    pub(super) fn is_standalone(&self, now: Instant) -> bool {
        let has_expired = |(at, _)| now - at >= self.expire_after;
        self.counts.is_empty() && self.restart.is_none_or(has_expired)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minute, the epoch, and the connected followers; then the lost ones, and those that expire.
    type Step = (u64, u64, &'static str, &'static str, &'static str);

    fn membership(expected: &str, min_followers: usize) -> Membership {
        Membership {
            expected: expected.chars().map(String::from).collect(),
            min_followers,
            expire_after: Duration::from_secs(3_600),
            ..Membership::default()
        }
    }

    /// Each letter is a follower.
    fn connected(letters: &str) -> BTreeMap<String, usize> {
        let count = |name| (String::from(name), letters.matches(name).count());
        letters.chars().map(count).collect()
    }

    #[test]
    fn followers_are_counted() {
        #[rustfmt::skip]
        let cases: [(&str, Membership, &[Step]); 10] = [
            ("returns", membership("", 0), &[(0, 1, "ab", "", ""), (1, 1, "", "ab", ""), (2, 1, "b", "a", "")]),
            ("expires", membership("", 0), &[(0, 1, "ab", "", ""), (9, 1, "a", "b", ""), (68, 1, "a", "b", ""), (69, 1, "a", "", "b")]),
            ("is replaced", membership("", 0), &[(0, 1, "ab", "", ""), (1, 1, "a", "b", ""), (2, 1, "ac", "", ""), (3, 1, "ad", "", "")]),
            ("one replaces one", membership("", 0), &[(0, 1, "ab", "", ""), (1, 1, "a", "b", ""), (2, 1, "c", "a", "")]),
            ("one name", membership("", 0), &[(0, 1, "aa", "", ""), (1, 1, "a", "a", ""), (2, 1, "aa", "", ""), (3, 1, "", "aa", ""), (4, 1, "ab", "", "")]),
            ("failover", membership("", 0), &[(0, 1, "abc", "", ""), (1, 2, "", "", ""), (2, 2, "bc", "", ""), (3, 2, "b", "c", "")]),
            ("failover with one name", membership("", 0), &[(0, 1, "aa", "", ""), (1, 2, "a", "", "")]),
            ("expected", membership("a", 0), &[(0, 1, "ab", "", ""), (1, 1, "c", "a", ""), (99, 1, "c", "a", "")]),
            ("expected once", membership("a", 0), &[(0, 1, "aa", "", ""), (1, 1, "", "aa", ""), (99, 1, "", "a", "a")]),
            ("minimum", membership("", 2), &[(0, 1, "abc", "", ""), (1, 1, "a", "bc", ""), (99, 1, "a", "c", "b"), (999, 1, "a", "c", "")]),
        ];
        let origin = crate::clock::instant();
        for (case, mut membership, steps) in cases {
            for &(minute, epoch, letters, lost, expired) in steps {
                let now = origin + Duration::from_secs(60 * minute);
                let actual = membership.update(&connected(letters), Some(epoch), now);
                assert_eq!(actual.concat(), expired, "{case}, minute {minute}");
                let counts = membership.counts.iter();
                let actual: String = counts.map(|(name, it)| name.repeat(it.lost)).collect();
                assert_eq!(actual, lost, "{case}, minute {minute}");
            }
        }
    }

    #[test]
    fn a_new_leader_awaits_the_followers_of_the_previous_one() {
        let (mut membership, origin) = (membership("", 0), crate::clock::instant());
        for (second, epoch, letters, is_reconnecting, is_standalone) in [
            (0, 1, "", false, true),
            (1, 2, "", false, true),
            (2, 2, "abc", false, false),
            (3, 3, "", true, false),
            (4, 3, "b", true, false),
            (5, 3, "bc", false, false),
            (6, 3, "bcd", false, false),
            (10, 4, "", true, false),
            (70, 4, "", false, false),
            (3_610, 4, "", false, true),
            (3_620, 4, "b", false, false),
            (3_630, 4, "", false, false),
            (7_230, 4, "", false, true),
        ] {
            let now = origin + Duration::from_secs(second);
            membership.update(&connected(letters), Some(epoch), now);
            let actual = (
                membership.is_reconnecting(now),
                membership.is_standalone(now),
            );
            assert_eq!(actual, (is_reconnecting, is_standalone), "at {second}");
        }
    }

    #[test]
    fn a_removed_follower_counts_only_while_it_is_connected() {
        let now = crate::clock::instant();
        for (is_connected, count) in [(true, 1), (false, 0)] {
            let mut membership = membership("", 0);
            membership.update(&connected("aa"), None, now);
            membership.update(&connected("a"), None, now);
            membership.remove("a", is_connected);
            assert_eq!(membership.count("a"), count);
        }
    }
}

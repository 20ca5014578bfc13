//! Compares the members' digests of the application state. Pure.
//!
//! Members are rarely at the same height. So each member also publishes checkpoints at exponentially growing
//! distances, and any two members share one near the lower of their heights.

use std::collections::{BTreeMap, BTreeSet};

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// How many of its latest digests a member remembers.
const MAX_RECENT: usize = 1024;
/// For how many heights of other members a member publishes its own digest.
const MAX_ECHOED: usize = 4;
/// Checkpoints are 1, 8, 64 and so on apart, in this many levels.
const LEVELS: usize = 12;

/// Shortened hashes by height.
pub(crate) type Digests = BTreeMap<u64, u64>;

/// The digests of this member.
#[derive(Debug, Default)]
pub(crate) struct DigestHistory {
    recent: Digests,
    /// For each level, the first digest in each of the last two spans of heights.
    checkpoints: [Digests; LEVELS],
    /// The digests at the heights of other members, which may have stopped between two checkpoints.
    echoed: Digests,
}

impl DigestHistory {
    /// Adds a digest. It replaces those at the same and greater heights.
    pub(crate) fn record(&mut self, height: u64, hash: &[u8]) {
        let hash = digest(&SHA256, hash);
        let prefix = hash.as_ref().first_chunk();
        let hash = prefix.copied().map_or(0, u64::from_be_bytes);
        let push = |digests: &mut Digests, shift: usize, limit| {
            digests.split_off(&height);
            let last_span = digests.keys().next_back().map(|last| last >> shift);
            if last_span != Some(height >> shift) {
                digests.insert(height, hash);
            }
            if digests.len() > limit {
                digests.pop_first();
            }
        };
        push(&mut self.recent, 0, MAX_RECENT);
        for (level, checkpoints) in self.checkpoints.iter_mut().enumerate() {
            push(checkpoints, level * 3, 2);
        }
        self.echoed.split_off(&height);
    }

    pub(crate) fn height(&self) -> Option<u64> {
        self.recent.keys().next_back().copied()
    }

    /// The digests for a heartbeat, given the heights of the other members.
    pub(crate) fn publish(&mut self, others: &BTreeSet<u64>) -> Digests {
        let known = |height: &u64| {
            let hash = self.recent.get(height).or(self.echoed.get(height))?;
            Some((*height, *hash))
        };
        self.echoed = others.iter().filter_map(known).take(MAX_ECHOED).collect();
        let all = self.checkpoints.iter().flatten().chain(&self.echoed);
        all.map(|(height, hash)| (*height, *hash)).collect()
    }
}

/// Different hashes at one height.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Divergence {
    pub(crate) height: u64,
    /// The members that differ from the majority at that height; all of them if there is no majority.
    pub(crate) members: BTreeSet<String>,
}

/// Finds the disputed height that most members have published.
pub(crate) fn compare(members: &[(&str, &Digests)]) -> Option<Divergence> {
    let mut heights = BTreeMap::<u64, Vec<_>>::new();
    for (name, digests) in members {
        for (height, hash) in *digests {
            let votes = heights.entry(*height).or_default();
            votes.push((*name, *hash, *digests));
        }
    }
    let disputed = heights.into_iter().filter_map(|(height, votes)| {
        let mut counts = BTreeMap::<u64, usize>::new();
        for (_, hash, _) in &votes {
            *counts.entry(*hash).or_default() += 1;
        }
        let majority = counts
            .into_iter()
            .find_map(|(hash, count)| (count * 2 > votes.len()).then_some(hash));
        let outliers = votes.iter().filter(|(_, hash, ours)| {
            Some(*hash) != majority
                && votes.iter().any(|(_, other, theirs)| {
                    other != hash
                        && majority.is_none_or(|majority| majority == *other)
                        && still_differ(ours, theirs)
                })
        });
        let members: BTreeSet<_> = outliers.map(|(name, ..)| (*name).to_owned()).collect();
        (!members.is_empty()).then_some((votes.len(), Divergence { height, members }))
    });
    disputed
        .max_by_key(|(votes, _)| *votes)
        .map(|(_, divergence)| divergence)
}

/// Compares the greatest common height, because a member that was repaired keeps its old checkpoints.
fn still_differ(ours: &Digests, theirs: &Digests) -> bool {
    ours.iter()
        .rev()
        .find_map(|(height, hash)| Some(theirs.get(height)? != hash))
        == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_compared_at_any_heights() {
        // The heights of `a`, `b` and `c`, the step between heights, and where `c` is wrong.
        for (heights, step, wrong, expected) in [
            ([9, 9, 9], 1, 0..0, ""),
            ([9, 900, 5000], 1, 0..0, ""),
            ([9, 9, 9], 1, 9..10, "c"),
            ([900, 950, 77], 1, 77..78, "c"),
            ([9000, 7000, 5000], 1, 4000..9999, "c"),
            ([90_001, 70_001, 50_001], 10, 30_000..99_999, "c"),
            ([90, 3, 95], 1, 50..99, "ac"),
            ([90, 91, 92], 1, 50..80, ""),
        ] {
            let digests = [0, 1, 2].map(|member| {
                let mut history = DigestHistory::default();
                for height in (1..=heights[member]).step_by(step) {
                    history.record(height, &[u8::from(member == 2 && wrong.contains(&height))]);
                }
                history.publish(&heights.into())
            });
            assert!(digests.iter().all(|published| published.len() <= 16));
            let members: Vec<_> = ["a", "b", "c"].into_iter().zip(&digests).collect();
            let named: String = compare(&members)
                .into_iter()
                .flat_map(|divergence| divergence.members)
                .collect();
            assert_eq!(named, expected, "{heights:?} {wrong:?}");
        }
    }

    #[test]
    fn only_a_strict_majority_is_right() {
        // The hash of each member at the heights 0, 1 and so on.
        for (hashes, expected) in [
            ("x y", "ab"),
            ("x x y y", "abcd"),
            ("x x x y y", "de"),
            ("x x y y z", "abcde"),
            // `d` was repaired, and `e` was not.
            ("xx xx xx yx z", "e"),
        ] {
            let digests = hashes
                .split(' ')
                .map(|hashes| (0..).zip(hashes.bytes().map(u64::from)).collect());
            let digests: Vec<Digests> = digests.collect();
            let members: Vec<_> = ["a", "b", "c", "d", "e"]
                .into_iter()
                .zip(&digests)
                .collect();
            let named: String = compare(&members).unwrap().members.into_iter().collect();
            assert_eq!(named, expected, "{hashes}");
        }
    }

    #[test]
    fn the_checkpoints_grow_apart_by_a_factor_of_eight() {
        let mut history = DigestHistory::default();
        for height in 1..=150 {
            history.record(height, b"");
        }
        assert_eq!(history.height(), Some(150));
        let published = history.publish(&[70].into());
        assert_eq!(
            published.into_keys().collect::<Vec<_>>(),
            [1, 64, 70, 128, 136, 144, 149, 150]
        );
    }
}

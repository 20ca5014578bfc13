//! Compares the members' digests of the application state. Pure.
//!
//! Members are rarely at the same height. So each member also publishes checkpoints at
//! exponentially growing distances, and any two members share one near the lower of their heights.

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
        self.recent.split_off(&height);
        self.recent.insert(height, hash);
        if self.recent.len() > MAX_RECENT {
            self.recent.pop_first();
        }
        for (level, checkpoints) in self.checkpoints.iter_mut().enumerate() {
            add_checkpoint(checkpoints, level, height, hash);
        }
        self.echoed.split_off(&height);
    }

    pub(crate) fn height(&self) -> Option<u64> {
        self.recent.keys().next_back().copied()
    }

    /// The digests for a heartbeat, given the heights of the other members.
    pub(crate) fn publish(&mut self, others: &BTreeSet<u64>) -> Digests {
        self.echoed = others
            .iter()
            .filter_map(|&height| Some((height, self.hash_at(height)?)))
            .take(MAX_ECHOED)
            .collect();
        let all = self.checkpoints.iter().flatten().chain(&self.echoed);
        all.map(|(height, hash)| (*height, *hash)).collect()
    }

    fn hash_at(&self, height: u64) -> Option<u64> {
        self.recent
            .get(&height)
            .or(self.echoed.get(&height))
            .copied()
    }
}

/// Adds a digest to the `checkpoints` of a `level` if it is the first in its span, and keeps the
/// last two.
fn add_checkpoint(checkpoints: &mut Digests, level: usize, height: u64, hash: u64) {
    checkpoints.split_off(&height);
    let shift = level * 3;
    let last_span = checkpoints.keys().next_back().map(|last| last >> shift);
    if last_span != Some(height >> shift) {
        checkpoints.insert(height, hash);
    }
    if checkpoints.len() > 2 {
        checkpoints.pop_first();
    }
}

/// Different hashes at one height.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Divergence {
    pub(crate) height: u64,
    /// The members that differ from the majority at that height; all of them if there is no
    /// majority.
    pub(crate) members: BTreeSet<String>,
}

/// The hash that one member has published for a height.
struct Sample<'a> {
    member: &'a str,
    hash: u64,
    /// All digests of the member.
    digests: &'a Digests,
}

/// Finds the disputed height that most members have published.
pub(crate) fn compare(members: &[(&str, &Digests)]) -> Option<Divergence> {
    let mut heights = BTreeMap::<u64, Vec<_>>::new();
    for &(member, digests) in members {
        for (&height, &hash) in digests {
            let samples = heights.entry(height).or_default();
            samples.push(Sample {
                member,
                hash,
                digests,
            });
        }
    }
    let mut disputed = Vec::new();
    for (height, samples) in heights {
        let members = outliers(&samples);
        if !members.is_empty() {
            disputed.push((samples.len(), Divergence { height, members }));
        }
    }
    disputed
        .into_iter()
        .max_by_key(|(samples, _)| *samples)
        .map(|(_, divergence)| divergence)
}

/// The members that still differ from a member of the majority, or from any member if there is no
/// majority.
fn outliers(samples: &[Sample<'_>]) -> BTreeSet<String> {
    let majority = majority_hash(samples);
    let mut outliers = BTreeSet::new();
    for ours in samples.iter().filter(|ours| Some(ours.hash) != majority) {
        let differs = samples.iter().any(|theirs| {
            theirs.hash != ours.hash
                && majority.is_none_or(|majority| majority == theirs.hash)
                && still_differ(ours.digests, theirs.digests)
        });
        if differs {
            outliers.insert(ours.member.to_owned());
        }
    }
    outliers
}

/// The hash that more than half of the samples have.
fn majority_hash(samples: &[Sample<'_>]) -> Option<u64> {
    let mut counts = BTreeMap::<u64, usize>::new();
    for sample in samples {
        *counts.entry(sample.hash).or_default() += 1;
    }
    counts
        .into_iter()
        .find(|(_, count)| count * 2 > samples.len())
        .map(|(hash, _)| hash)
}

/// Compares the greatest common height, because a member that was repaired keeps its old
/// checkpoints.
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

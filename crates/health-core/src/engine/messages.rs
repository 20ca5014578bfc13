//! The messages of probes.

use std::fmt::Write as _;
use std::sync::Arc;

use crate::model::tallies::Tallies;

/// How many names a sentence lists.
pub(crate) const MAX_NAMES: usize = 3;

/// `a, b, c and 4 more`.
fn names<'a>(names: impl Iterator<Item = &'a str>, total: usize) -> String {
    let mut text = String::new();
    let mut listed = 0;
    for name in names.take(MAX_NAMES) {
        if listed > 0 {
            text.push_str(", ");
        }
        text.push_str(name);
        listed += 1;
    }
    if total > listed {
        // Writing to a `String` cannot fail.
        let _ = write!(text, " and {} more", total - listed);
    }
    text
}

/// The sentence for a probe or group: the failing checks, or that all are healthy.
pub(crate) fn checks<'a>(
    tallies: &Tallies,
    failing: impl Iterator<Item = &'a str>,
    failing_count: usize,
) -> Arc<str> {
    let total = tallies.total();
    let noun = if total == 1 { "check" } else { "checks" };
    match (failing_count, total) {
        (0, 0) => "no checks".into(),
        (0, 1) => "1 check healthy".into(),
        (0, _) => format!("all {total} checks healthy").into(),
        (n, _) => format!("{n} of {total} {noun} not healthy: {}", names(failing, n)).into(),
    }
}

/// The sentence for a group in which no check counts.
pub(crate) const EMPTY_GROUP: &str =
    "no check counts in this group: none matches, or all are disabled or informational";

/// The sentence for a quorum of more checks than there are.
pub(crate) fn too_few(tallies: &Tallies, needed: u32) -> Arc<str> {
    let total = tallies.total();
    let noun = if total == 1 { "check" } else { "checks" };
    format!("{total} {noun}; at least {needed} are required").into()
}

/// The sentence while the node is starting.
pub(crate) fn starting<'a>(
    started: bool,
    (awaited, total): (impl Iterator<Item = &'a str>, usize),
) -> Arc<str> {
    if !started {
        return "starting: `Health::start` has not been called".into();
    }
    format!("starting: waiting for {}", names(awaited, total)).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::status::{Impact, Status};

    #[test]
    fn sentences() {
        let healthy = |n: usize| {
            (0..n).fold(Tallies::EMPTY, |t, _| {
                t.with(Impact::Critical, Some(Status::Healthy))
            })
        };
        let none: [&str; 0] = [];
        for (tallies, failing, expected) in [
            (healthy(0), &none[..], "no checks"),
            (healthy(1), &none[..], "1 check healthy"),
            (healthy(4), &none[..], "all 4 checks healthy"),
            (healthy(1), &["db"][..], "1 of 1 check not healthy: db"),
            (
                healthy(9),
                &["a", "b", "c", "d", "e"][..],
                "5 of 9 checks not healthy: a, b, c and 2 more",
            ),
        ] {
            assert_eq!(
                &*checks(&tallies, failing.iter().copied(), failing.len()),
                expected
            );
        }
        assert_eq!(
            &*starting(true, (["db", "cache"].into_iter(), 2)),
            "starting: waiting for db, cache"
        );
    }
}

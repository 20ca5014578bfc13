//! The messages of probes and groups.

use std::sync::Arc;

use crate::model::aggregation::{Aggregation, Input, mean_score};
use crate::model::status::{Impact, Status};

use super::entry::Entry;

/// How many names a sentence lists.
const MAX_NAMES: usize = 3;
/// How many bytes of JSON the reasons of those checks may take together, so that the response to a
/// probe stays under 1 KiB.
const MAX_REASONS: usize = 600;

pub(super) const EMPTY_GROUP: &str =
    "no check counts in this group: none matches, or all are disabled or informational";
pub(super) const OVERRUN: &str = "stopping: the shutdown has overrun its deadline";

/// `a, b, c and 4 more`.
fn list(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(MAX_NAMES);
    let listed = names.take(MAX_NAMES).collect::<Vec<_>>().join(", ");
    match more {
        0 => listed,
        _ => format!("{listed} and {more} more"),
    }
}

/// Names the failing checks, the worst first, or says that all are healthy.
pub(super) fn checks(aggregation: Aggregation, inputs: &[Input<'_>]) -> Arc<str> {
    let mut failing: Vec<_> = inputs
        .iter()
        .filter(|input| input.status != Some(Status::Healthy))
        .collect();
    failing.sort_by_key(|input| match input.status {
        Some(Status::Unhealthy) => (input.impact, 0),
        None => (input.impact, 1),
        Some(_) => (Impact::NonCritical, 2),
    });
    let names = failing.iter().map(|input| {
        let remark = match input.status {
            Some(_) => "",
            None if input.is_stale => " (no fresh result)",
            None => " (no result yet)",
        };
        format!("{}{remark}", input.name)
    });
    let total = inputs.len();
    let noun = if total == 1 { "check" } else { "checks" };
    match (aggregation, failing.len(), total) {
        (_, _, 0) => "no checks".into(),
        (Aggregation::Score { healthy, .. }, 0, _) if mean_score(inputs) < healthy => {
            format!("no check is failing, but the score is below {healthy} after earlier failures")
                .into()
        }
        (Aggregation::Quorum(needed), ..) if total < needed as usize => {
            format!("{total} {noun}; at least {needed} are required").into()
        }
        (_, 0, 1) => "1 check healthy".into(),
        (_, 0, _) => format!("all {total} checks healthy").into(),
        (_, count, _) => format!("{count} of {total} {noun} not healthy: {}", list(names)).into(),
    }
}

/// Names the checks that fail a probe, each with its reason: `a: refused; b: full; and 4 more`.
pub(super) fn failures(failing: &[&Entry]) -> Arc<str> {
    let listed = failing.iter().take(MAX_NAMES);
    let mut parts: Vec<_> = listed
        .map(|check| format!("{}: {}", check.name(), short_reason(check, failing.len())))
        .collect();
    if failing.len() > MAX_NAMES {
        parts.push(format!("and {} more", failing.len() - MAX_NAMES));
    }
    parts.join("; ").into()
}

/// Names the checks that a starting node waits for. One that has failed has its reason.
pub(super) fn starting(is_started: bool, awaited: &[&Entry]) -> Arc<str> {
    if !is_started {
        return "starting: `Health::start` has not been called".into();
    }
    let names = awaited.iter().map(|check| {
        if check.has_result() {
            format!("{} ({})", check.name(), short_reason(check, awaited.len()))
        } else {
            check.name().to_owned()
        }
    });
    format!("starting: waiting for {}", list(names)).into()
}

/// The reason of one of `count` checks, cut to its share of [`MAX_REASONS`].
fn short_reason(check: &Entry, count: usize) -> String {
    let limit = MAX_REASONS / count.clamp(1, MAX_NAMES);
    let mut reason = String::new();
    let mut bytes = 0;
    for character in check.state.reason().chars() {
        let is_escaped = matches!(character, '"' | '\\');
        bytes += character.len_utf8() + usize::from(is_escaped);
        if bytes > limit {
            reason.push('…');
            break;
        }
        reason.push(character);
    }
    reason
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_score_is_explained_once_all_checks_have_recovered() {
        let fine = Input::new(Impact::Critical, Some(Status::Healthy));
        let recovered = Input { score: 0.5, ..fine };
        assert_eq!(&*checks(Aggregation::score(), &[fine]), "1 check healthy");
        assert_eq!(
            &*checks(Aggregation::score(), &[fine, recovered]),
            "no check is failing, but the score is below 0.95 after earlier failures"
        );
    }

    #[test]
    fn the_worst_checks_are_named_first() {
        use Impact::{Critical, NonCritical};
        let [healthy, degraded, unhealthy] =
            [Status::Healthy, Status::Degraded, Status::Unhealthy].map(Some);
        let input = |name, impact, status| Input {
            name,
            ..Input::new(impact, status)
        };
        let fine = input("fine", Critical, healthy);
        let stale = Input {
            is_stale: true,
            ..input("db", Critical, None)
        };
        let mixed = vec![
            input("a", Critical, degraded),
            input("b", NonCritical, None),
            input("c", NonCritical, unhealthy),
            input("d", Critical, None),
            input("e", Critical, unhealthy),
            fine,
        ];
        for (inputs, expected) in [
            (vec![], "no checks"),
            (vec![fine], "1 check healthy"),
            (vec![fine; 4], "all 4 checks healthy"),
            (
                vec![stale],
                "1 of 1 check not healthy: db (no fresh result)",
            ),
            (
                mixed[..3].to_vec(),
                "3 of 3 checks not healthy: c, b (no result yet), a",
            ),
            (
                mixed,
                "5 of 6 checks not healthy: e, d (no result yet), c and 2 more",
            ),
        ] {
            assert_eq!(&*checks(Aggregation::WorstOf, &inputs), expected);
        }
    }
}

//! Decides whether searches for damage have failed because of the service's writes. Pure.
//!
//! A search without a lock sees pages of different transactions, which looks like damage. A search
//! with a lock blocks all writes, so it needs evidence of real damage.

use crate::writer::FileVersion;

/// Writes cause these findings again and again, and they name no place in the file.
const VAGUE_FINDINGS: [&str; 3] = [
    "database disk image is malformed",
    "wrong # of entries",
    // SQLite takes the journal of a commit that has just ended for a hot one.
    "attempt to write a readonly database",
];
/// How many searches of a changing file must agree.
const MIN_AGREEMENT: usize = 3;

/// Whether writes explain the `findings` of searches that began at version `before` of the file and
/// ended at `after`. Real damage stays in one place.
pub(crate) fn is_disturbed(
    findings: &[String],
    before: Option<FileVersion>,
    after: Option<FileVersion>,
) -> bool {
    let has_changed = before.zip(after).is_some_and(|(old, new)| old != new);
    let specific: Vec<_> = findings
        .iter()
        .filter(|finding| !VAGUE_FINDINGS.iter().any(|words| finding.contains(words)))
        .collect();
    let agree = specific.windows(2).all(|pair| pair.first() == pair.last());
    has_changed && !(agree && specific.len() >= MIN_AGREEMENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_findings_that_agree_count_in_a_changing_file() {
        let [malformed, count, journal] = VAGUE_FINDINGS;
        let version = |size| FileVersion {
            size,
            modified: None,
        };

        for (findings, size, expected) in [
            (&["page 4"][..], Some(1), false),
            (&[malformed], Some(1), false),
            (&["unable to open"], None, false),
            (&["page 4"], Some(2), true),
            (&["page 4", malformed, "page 4", "page 4"], Some(2), false),
            (&["page 4", "page 5", "page 4", "page 4"], Some(2), true),
            (&[malformed; 3], Some(2), true),
            (&[count; 3], Some(2), true),
            (&[journal; 3], Some(2), true),
        ] {
            let findings: Vec<_> = findings.iter().map(ToString::to_string).collect();
            let found = is_disturbed(&findings, Some(version(1)), size.map(version));
            assert_eq!(found, expected, "{findings:?} {size:?}");
        }
    }
}

//! The audit log as an HMAC chain, in segments of a fixed length. Pure.
//!
//! The newest segment determines which older segments must exist. So verification can tell segments
//! that retention has dropped from segments that were deleted to hide entries.

use std::collections::{BTreeMap, BTreeSet};

use health_core::integration::extensions::Summary;
use health_core::integration::heads::Heads;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The entries in one record of the store.
const SEGMENT_LENGTH: u64 = 50;
/// How many full segments are kept besides the newest one.
const RETAINED_SEGMENTS: u64 = 20;

/// The entries by the number of their segment. An unreadable segment is empty.
pub(super) type Segments = BTreeMap<u64, Vec<Entry>>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Action {
    /// Makes an append idempotent.
    pub(super) id: String,
    pub(super) unix_ms: u64,
    pub(super) member: String,
    pub(super) who: String,
    pub(super) what: String,
    pub(super) result: String,
    pub(super) summary: Summary,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Starts at 1.
    pub(super) number: u64,
    #[serde(flatten)]
    pub(super) action: Action,
    key_id: String,
    /// The MAC of the entry before.
    previous: String,
    mac: String,
}

impl Entry {
    /// Identifies the log up to this entry.
    pub(super) fn head(&self) -> String {
        format!("{}:{}", self.number, self.mac)
    }

    /// The key that the entry names.
    fn key<'a>(&self, keys: &'a [AuditKey]) -> Option<&'a AuditKey> {
        keys.iter().find(|key| key.id() == self.key_id)
    }
}

pub(crate) struct AuditKey(hmac::Key);

impl AuditKey {
    pub(crate) fn new(secret: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    fn id(&self) -> String {
        self.sign("key id").chars().take(8).collect()
    }

    fn mac(&self, entry: &Entry) -> String {
        let Action {
            id,
            unix_ms,
            member,
            who,
            what,
            result,
            summary,
        } = &entry.action;

        let number = entry.number;
        let previous = &entry.previous;
        // An array, because the order of an object's fields depends on the features of
        // `serde_json`.
        let summary = [&summary.action, &summary.subject, &summary.outcome];
        let signed = json!([
            number, previous, id, unix_ms, member, who, what, result, summary
        ]);
        self.sign(&signed.to_string())
    }

    /// Compares the MACs of both MACs, so the time of the comparison reveals nothing.
    fn has_signed(&self, entry: &Entry) -> bool {
        self.sign(&self.mac(entry)) == self.sign(&entry.mac)
    }

    fn sign(&self, text: &str) -> String {
        hex::encode(hmac::sign(&self.0, text.as_bytes()))
    }
}

pub(super) fn segment_of(number: u64) -> u64 {
    number.saturating_sub(1) / SEGMENT_LENGTH
}

/// The number of the next entry in `segment`; `None` if the segment is full or unreadable.
pub(super) fn next_in(segment: u64, entries: &[Entry]) -> Option<u64> {
    let next = entries.last()?.number.checked_add(1)?;
    (segment_of(next) == segment).then_some(next)
}

pub(super) fn oldest_retained(segments: &Segments) -> u64 {
    let newest = segments.keys().next_back().copied().unwrap_or(0);
    newest.saturating_sub(RETAINED_SEGMENTS)
}

/// The entries that have not expired, oldest first.
pub(super) fn retained(segments: &Segments) -> impl Iterator<Item = &Entry> {
    let retained = segments.range(oldest_retained(segments)..);
    retained.flat_map(|(_, entries)| entries)
}

/// Appends as many of `actions` as fit into one segment, and returns its number. A damaged log is
/// continued.
pub(super) fn append(
    segments: &mut Segments,
    actions: impl IntoIterator<Item = Action>,
    key: &AuditKey,
) -> u64 {
    let next = segments.last_key_value().map_or(1, |(segment, entries)| {
        next_in(*segment, entries).unwrap_or((segment + 1) * SEGMENT_LENGTH + 1)
    });
    let segment = segment_of(next);

    for (number, action) in (next..=(segment + 1) * SEGMENT_LENGTH).zip(actions) {
        let last = segments.values().flatten().next_back();
        let previous = last.map_or_default(|entry| entry.mac.clone());
        let mut entry = Entry {
            number,
            action,
            key_id: key.id(),
            previous,
            mac: String::new(),
        };
        entry.mac = key.mac(&entry);
        segments.entry(segment).or_default().push(entry);
    }
    segment
}

/// Returns the retained entries if all are intact and they contain the `heads`. Otherwise names the
/// first damaged entry, and the entries that none of the `keys` can verify.
pub(super) fn verify<'a>(
    segments: &'a Segments,
    keys: &[AuditKey],
    heads: Option<&Heads>,
) -> Result<Vec<&'a Entry>, String> {
    let entries: Vec<_> = retained(segments).collect();
    let damage = verify_chain(segments, keys)
        .and_then(|()| heads.map_or(Ok(()), |heads| verify_heads(&entries, heads)));
    match (damage, describe_unverifiable(&entries, keys)) {
        (Ok(()), None) => Ok(entries),
        (Ok(()), Some(unverifiable)) => Err(format!("{unverifiable}; no other damage was found")),
        (Err(damage), None) => Err(damage),
        (Err(damage), Some(unverifiable)) => Err(format!("{damage}; also, {unverifiable}")),
    }
}

/// Names the first damaged entry. Of an entry with an unknown key, only the position is checked.
fn verify_chain(segments: &Segments, keys: &[AuditKey]) -> Result<(), String> {
    let oldest = oldest_retained(segments);
    let mut number = oldest * SEGMENT_LENGTH + 1;
    let mut previous = None;

    for (segment, entries) in segments.range(oldest..) {
        if entries.is_empty() {
            return Err(format!(
                "entry {number} was removed, or its record is unreadable"
            ));
        }

        for entry in entries {
            if entry.key(keys).is_some_and(|key| !key.has_signed(entry)) {
                return Err(format!("entry {number} was changed"));
            }
            if entry.number != number || segment_of(number) != *segment {
                let mut all = segments.values().flatten();
                let exists = entry.number < number || all.any(|other| other.number == number);
                let damage = if exists { "reordered" } else { "removed" };
                return Err(format!("entry {number} was {damage}"));
            }
            if previous.is_some_and(|mac| mac != &entry.previous) {
                return Err(format!(
                    "entry {number} does not follow the entry before; one of them was replaced"
                ));
            }

            previous = Some(&entry.mac);
            number += 1;
        }
    }
    Ok(())
}

/// Describes the entries with an unknown key. They are never intact: an attacker can change the
/// name of a key too.
fn describe_unverifiable(entries: &[&Entry], keys: &[AuditKey]) -> Option<String> {
    let unknown: Vec<_> = entries
        .iter()
        .filter(|entry| entry.key(keys).is_none())
        .collect();
    let first = unknown.first()?.number;
    let last = unknown.last()?.number;
    let members: BTreeSet<_> = unknown.iter().map(|entry| &*entry.action.member).collect();

    Some(format!(
        "{} of {} entries, from {first} to {last}, cannot be verified: they were changed, or written with a \
         different audit key (by `{}`)",
        unknown.len(),
        entries.len(),
        Vec::from_iter(members).join("`, `")
    ))
}

/// Checks that `entries` contain all `heads`, except those that have expired. The latest head alone
/// proves nothing, because members continue a log whose end was cut off, and log the new heads too.
fn verify_heads(entries: &[&Entry], Heads(heads): &Heads) -> Result<(), String> {
    let first = entries.first().map_or(1, |first| first.number);
    let next = entries.last().map_or(1, |last| last.number + 1);
    let mut result = Err("no head names a retained entry; supply the latest heads".to_owned());

    for (number, mac) in heads {
        match entries.iter().find(|entry| entry.number == *number) {
            Some(entry) if entry.mac == *mac => result = Ok(()),
            Some(_) => {
                return Err(format!(
                    "entry {number} differs from its head: the end was cut off, and the log has continued"
                ));
            }
            None if *number < first => {}
            None => return Err(format!("entry {next} was removed: the end was cut off")),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_golden_segment_is_readable() {
        let segment = json!([{
            "number": 1, "id": "01-1", "unix_ms": 9, "member": "a", "who": "ann", "what": "step-down",
            "result": "done", "key_id": "ab", "previous": "cd", "mac": "ef",
            "summary": {"action": "step-down", "subject": "the leader", "outcome": "done"},
        }]);
        crate::tests::golden::assert_readable::<Vec<Entry>>(&segment, &["/0", "/0/summary"]);
    }

    /// Parses `text`, in which `#` stands for a MAC that no entry has.
    fn heads(text: &str) -> Heads {
        text.replace('#', &"0".repeat(64)).parse().unwrap()
    }

    fn log(length: usize) -> Segments {
        let mut log = Segments::new();
        for _ in 0..length {
            append(&mut log, [Action::default()], &AuditKey::new(b"key"));
        }
        log.split_off(&oldest_retained(&log))
    }

    #[test]
    fn the_first_damaged_entry_is_named() {
        type Edit = fn(&mut Segments);
        fn at(log: &mut Segments, segment: u64) -> &mut Vec<Entry> {
            log.entry(segment).or_default()
        }

        let intact = log(1110);
        let keys = [AuditKey::new(b"key")];
        let entries = verify(&intact, &keys, None).unwrap();
        assert_eq!((entries[0].number, entries.len()), (101, 1010));
        let head = heads(&entries[1009].head());
        assert!(verify(&intact, &keys, Some(&head)).is_ok());

        let cases: [(Edit, &str); 12] = [
            (
                |log| at(log, 2)[0].action.summary.outcome.push('x'),
                "entry 101 was changed",
            ),
            (
                |log| at(log, 2)[0].action.who.push('x'),
                "entry 101 was changed",
            ),
            (
                |log| at(log, 2)[1].number = u64::MAX,
                "entry 102 was changed",
            ),
            (|log| drop(at(log, 2).remove(4)), "entry 105 was removed"),
            (|log| drop(log.pop_first()), "entry 101 was removed"),
            (|log| at(log, 2).swap(2, 7), "entry 103 was reordered"),
            (
                |log| at(log, 22).extend_from_within(9..),
                "entry 1111 was reordered",
            ),
            (|log| at(log, 3).clear(), "entry 151 was removed, or"),
            (|log| at(log, 30).clear(), "entry 1111 was removed, or"),
            (
                |log| at(log, 22).truncate(5),
                "entry 1106 was removed: the end",
            ),
            (
                |log| _ = append(log, [Action::default()], &AuditKey::new(b"other")),
                "different audit key",
            ),
            (
                |log| {
                    let mut action = at(log, 22).pop().unwrap().action;
                    action.unix_ms += 1;
                    append(log, [action], &AuditKey::new(b"key"));
                },
                "entry 1110 differs",
            ),
        ];
        for (edit, expected) in cases {
            let mut log = intact.clone();
            edit(&mut log);
            let error = verify(&log, &keys, Some(&head)).unwrap_err();
            assert!(error.contains(expected), "{error}; expected {expected}");
        }
    }

    #[test]
    fn each_field_is_signed() {
        let keys = [AuditKey::new(b"key")];
        let edits: [fn(&mut Entry); 7] = [
            |entry| entry.previous.push('x'),
            |entry| entry.action.id.push('x'),
            |entry| entry.action.member.push('x'),
            |entry| entry.action.what.push('x'),
            |entry| entry.action.result.push('x'),
            |entry| entry.action.summary.action.push('x'),
            |entry| entry.action.summary.subject.push('x'),
        ];
        for edit in edits {
            let mut log = log(1);
            edit(&mut log.get_mut(&0).unwrap()[0]);
            let error = verify(&log, &keys, None).unwrap_err();
            assert_eq!(error, "entry 1 was changed");
        }
    }

    #[test]
    fn a_signed_entry_of_another_log_breaks_the_chain() {
        let keys = [AuditKey::new(b"key")];
        let mut other = Segments::new();
        let action = Action {
            who: "ann".to_owned(),
            ..Action::default()
        };
        append(&mut other, [action], &keys[0]);

        let mut log = log(2);
        log.get_mut(&0).unwrap()[0] = other[&0][0].clone();
        let error = verify(&log, &keys, None).unwrap_err();
        assert!(error.starts_with("entry 2 does not follow"), "{error}");
    }

    #[test]
    fn entries_of_a_former_key_are_reported_and_hide_no_edit() {
        let mut log = log(3);
        let keys = [b"key", b"new"].map(|secret| AuditKey::new(secret));
        append(&mut log, vec![Action::default(); 2], &keys[1]);
        assert!(verify(&log, &keys, None).is_ok());

        let unverifiable = "3 of 5 entries, from 1 to 3, cannot be verified";
        let error = verify(&log, &keys[1..], None).unwrap_err();
        assert!(error.starts_with(unverifiable), "{error}");
        let error = verify(&log, &keys[1..], Some(&heads("6:#"))).unwrap_err();
        assert!(error.starts_with("entry 6 was removed"), "{error}");

        log.get_mut(&0).unwrap()[4].action.who.push('x');
        let error = verify(&log, &keys[1..], None).unwrap_err();
        assert!(error.starts_with("entry 5 was changed"), "{error}");
        assert!(error.contains(unverifiable), "{error}");
    }

    #[test]
    fn every_retained_head_must_match() {
        let log = log(1110);
        let keys = [AuditKey::new(b"key")];
        let error = verify(&Segments::new(), &keys, Some(&heads("1:#"))).unwrap_err();
        assert!(error.starts_with("entry 1 was removed"), "{error}");

        let latest = log[&22][9].head();
        for (text, expected) in [
            (format!("100:#\n{latest}"), None),
            (format!("101:#\n{latest}"), Some("entry 101 differs")),
            (format!("{latest} 1111:#"), Some("entry 1111 was removed")),
            ("100:#".to_owned(), Some("no head")),
        ] {
            match (verify(&log, &keys, Some(&heads(&text))), expected) {
                (Err(error), Some(part)) => assert!(error.starts_with(part), "{error}"),
                (result, _) => assert_eq!(result.err().as_deref(), expected, "{text}"),
            }
        }
    }
}

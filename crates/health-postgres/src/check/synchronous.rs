//! Detects that commits wait for synchronous standbys.

use std::time::{Duration, Instant};

use crate::connection::TextRow;

/// Selects the standbys that commits require and the oldest commit that waits, and then a row for
/// each standby. Without `pg_monitor`, `sync_state` and the commits of other users are hidden.
pub(super) const SQL: &str = "SELECT \
    CASE WHEN pg_catalog.current_setting('synchronous_commit') NOT IN ('off', 'local') \
    THEN pg_catalog.current_setting('synchronous_standby_names', true) END, \
    (SELECT pg_catalog.concat(pid, ' ', xact_start) FROM pg_catalog.pg_stat_activity \
     WHERE wait_event = 'SyncRep' ORDER BY xact_start LIMIT 1); \
    SELECT application_name, sync_state FROM pg_catalog.pg_stat_replication";

/// A commit hangs if two runs that are this far apart see it wait.
const HANGS_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct SynchronousCommits {
    /// The oldest commit that waits, and when it was first seen.
    waiting: Option<(String, Instant)>,
}

impl SynchronousCommits {
    /// Whether commits complete, from the result of [`SQL`]; `None` if it is malformed.
    pub(super) fn observe(
        &mut self,
        rows: &[TextRow],
        now: Instant,
    ) -> Option<Result<(), &'static str>> {
        let (first, standbys) = rows.split_first()?;
        let [setting, commit] = first.as_slice() else {
            return None;
        };
        if self.waiting.as_ref().map(|(commit, _)| commit) != commit.as_ref() {
            self.waiting = commit.clone().map(|commit| (commit, now));
        }
        let waited = self
            .waiting
            .as_ref()
            .map(|(_, since)| now.saturating_duration_since(*since));
        Some(match setting {
            Some(setting) if !has_quorum(setting, standbys) => {
                Err("too few synchronous standbys are connected")
            }
            Some(_) if waited >= Some(HANGS_AFTER) => {
                Err("a commit keeps waiting for a synchronous standby")
            }
            _ => Ok(()),
        })
    }
}

fn has_quorum(setting: &str, standbys: &[TextRow]) -> bool {
    let (required, names) = parse(setting);
    let synchronous = standbys.iter().filter(|row| is_synchronous(row, &names));
    synchronous.count() >= required
}

/// Whether a standby confirms commits. If its `sync_state` is hidden, it counts if `names` lists
/// it.
fn is_synchronous(standby: &TextRow, names: &[String]) -> bool {
    match standby.as_slice() {
        [_, Some(state)] => state == "sync" || state == "quorum",
        [Some(name), None] if name != "pg_basebackup" => names
            .iter()
            .any(|listed| listed == "*" || listed.eq_ignore_ascii_case(name)),
        _ => false,
    }
}

/// Parses `[FIRST | ANY] 2 (a, "b")` or `a, b` into the required number and the names. The server
/// has validated it.
fn parse(setting: &str) -> (usize, Vec<String>) {
    let mut required = usize::from(!setting.trim().is_empty());
    let mut names = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    let mut characters = setting.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => word.push('"'),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => word.push(character),
            '(' => {
                required = word
                    .trim_start_matches(char::is_alphabetic)
                    .parse()
                    .unwrap_or(1);
                word.clear();
            }
            ',' => names.push(std::mem::take(&mut word)),
            _ if character == ')' || character.is_ascii_whitespace() => {}
            _ => word.push(character),
        }
    }
    names.push(word);
    (required, names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_privileges_standbys_count_by_their_names() {
        for (setting, connected, expected) in [
            ("", &[][..], true),
            ("a", &["b"], false),
            ("a, B", &["b"], true),
            ("2", &["2"], true),
            ("*", &["b"], true),
            ("*", &["pg_basebackup"], false),
            ("2(a,b)", &["a"], false),
            ("FIRST 2 (a, b, c)", &["a", "c"], true),
            ("any 2 (a, b, c)", &["a", "d"], false),
            ("ANY 2 (a)", &["a", "a"], true),
            (r#""2 (a, ""b"")""#, &[r#"2 (a, "b")"#], true),
        ] {
            let rows: Vec<_> = connected
                .iter()
                .map(|name| vec![Some((*name).to_owned()), None])
                .collect();
            assert_eq!(
                has_quorum(setting, &rows),
                expected,
                "{setting}: {connected:?}"
            );
        }
    }
}

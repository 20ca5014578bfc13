//! Shows the latest entries of the audit log on the page.
//!
//! The log stores text: a command or its result is a word, followed by `name=JSON` for each argument. The page needs
//! no operator's role, so it shows only the arguments that identify the subject, and never a document.

use health_core::extension::{Field, Row, Section};
use serde::de::DeserializeOwned;

use super::chain::Action;
use crate::clock::system_time;
use crate::shared::Shared;

pub(super) fn recent_actions(shared: &Shared) -> Section {
    let recent = shared.admin.actions().recent.clone();
    Section::new("Recent actions", recent.iter().map(row))
}

fn row(action: &Action) -> Row {
    let (kind, rest) = action.what.split_once(' ').unwrap_or((&action.what, ""));
    let kind = kind.trim_end_matches(':');
    let name = match (kind, argument(&action.what, "on")) {
        ("maintenance", Some(true)) => "maintenance on",
        ("maintenance", Some(false)) => "maintenance off",
        _ => kind,
    };
    let subject = subject(kind, rest, action).unwrap_or_default();
    Row::new(name)
        .message(message(kind, &action.result))
        .field("about", Field::Text(subject))
        .field("who", Field::Text(action.who.clone()))
        .field("when", Field::Time(system_time(action.unix_ms)))
}

/// What the action was about. `rest` is the text that follows its kind.
fn subject(kind: &str, rest: &str, action: &Action) -> Option<String> {
    let what = &action.what;
    Some(match kind {
        "config" => format!("document {rest}"),
        "config-set" => format!("document {}", argument::<String>(what, "name")?),
        "config-rollback" => {
            let name: String = argument(what, "name")?;
            let version: u64 = argument(what, "version")?;
            format!("document {name}, to version {version}")
        }
        // A command that the role does not allow is recorded without its arguments.
        "maintenance" if action.result.starts_with("refused") => return None,
        "maintenance" => {
            let member: Option<String> = argument(what, "member");
            format!("member {}", member.as_ref().unwrap_or(&action.member))
        }
        "step-down" => "the leader".to_owned(),
        "recovery" => rest.to_owned(),
        // A change of leader, an overflow of the log and a custom command concern the member that recorded them.
        _ => format!("member {}", action.member),
    })
}

fn message(kind: &str, result: &str) -> String {
    if result.starts_with("done ")
        && let Some(effect) = effect(kind, result)
    {
        return effect;
    }
    if kind.starts_with("config") {
        // In `aborted: refused by MEMBER: REASON`, the last part may quote the document.
        let parts: Vec<_> = result.split(": ").take(2).collect();
        return parts.join(": ");
    }
    result.to_owned()
}

/// Describes the result of a built-in command that has succeeded.
fn effect(kind: &str, result: &str) -> Option<String> {
    Some(match kind {
        "config-set" | "config-rollback" => {
            let version: u64 = argument(result, "version")?;
            let applied: u64 = argument(result, "applied")?;
            let members: u64 = argument(result, "members")?;
            format!("done: version {version} is on {applied} of {members} members")
        }
        "maintenance" => match argument::<String>(result, "maintenance") {
            Some(reason) => format!("done: in maintenance ({reason})"),
            None => "done: the maintenance has ended".to_owned(),
        },
        "step-down" => {
            let leader: String = argument(result, "leader")?;
            format!("done: `{leader}` is the leader")
        }
        _ => return None,
    })
}

/// Reads the value of `name=JSON` in `text`.
fn argument<T: DeserializeOwned>(text: &str, name: &str) -> Option<T> {
    // The name may also occur within an earlier string. There a quote is escaped, so no string is read from it.
    text.match_indices(&format!(" {name}="))
        .find_map(|(start, prefix)| {
            let json = text.get(start + prefix.len()..)?;
            let mut values = serde_json::Deserializer::from_str(json).into_iter();
            values.next()?.ok()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The name, the subject and the message of an action that the member `a` has recorded.
    fn shown(what: &str, result: &str) -> String {
        let row = row(&Action {
            member: "a".to_owned(),
            what: what.to_owned(),
            result: result.to_owned(),
            ..Action::default()
        });
        let Field::Text(subject) = &row.fields[0].field else {
            panic!("{row:?}");
        };
        format!("{} | {subject} | {}", row.name, row.message)
    }

    #[test]
    fn commands_name_their_subject() {
        for (what, result, expected) in [
            (
                r#"maintenance for_ms=5 member="b" on=true reason="disk""#,
                r#"done maintenance="disk" member="b" ready=false"#,
                "maintenance on | member b | done: in maintenance (disk)",
            ),
            (
                "maintenance on=false",
                r#"done member="a" ready=true"#,
                "maintenance off | member a | done: the maintenance has ended",
            ),
            (
                "maintenance",
                "refused (1 so far): `maintenance` requires the role operator",
                "maintenance |  | refused (1 so far): `maintenance` requires the role operator",
            ),
            (
                "step-down",
                r#"done epoch=3 leader="b""#,
                "step-down | the leader | done: `b` is the leader",
            ),
            (
                r#"config-rollback name="limits" version=1"#,
                r#"done applied=2 members=3 name="limits" note="rollback to version 1" version=4"#,
                "config-rollback | document limits, to version 1 | done: version 4 is on 2 of 3 members",
            ),
            ("flush cache=1", "requested", "flush | member a | requested"),
        ] {
            assert_eq!(shown(what, result), expected);
        }
    }

    #[test]
    fn automatic_actions_name_their_subject() {
        for (what, result, expected) in [
            ("maintenance", "expired", "maintenance | member a | expired"),
            (
                "config limits",
                "aborted: the member `b` did not respond",
                "config | document limits | aborted: the member `b` did not respond",
            ),
            (
                "recovery: `memory` fails on a, b",
                "started",
                "recovery | `memory` fails on a, b | started",
            ),
            (
                "leader-change",
                "became the leader in epoch 2",
                "leader-change | member a | became the leader in epoch 2",
            ),
        ] {
            assert_eq!(shown(what, result), expected);
        }
    }

    #[test]
    fn a_document_is_never_quoted() {
        let what = r#"config-set document="[\" name=\",\"hunter2\"]" name="limits""#;
        let reason = "refused by the member `b`: invalid: hunter2";
        assert_eq!(
            shown(what, &format!("failed: {reason}")),
            "config-set | document limits | failed: refused by the member `b`"
        );
        assert_eq!(
            shown("config limits", &format!("aborted: {reason}")),
            "config | document limits | aborted: refused by the member `b`"
        );
    }
}

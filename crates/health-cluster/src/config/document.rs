//! The record of a document, and its two-phase commit: a pure state machine.
//!
//! Any member proposes, the users of the document vote, and the leader decides. Each step is one
//! compare-and-set of the record, so a new leader continues where the old one stopped.
//!
//! A member writes back the fields that only a later release knows. The records contain no enums
//! and no tuples, because a later release could not extend those.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use health_core::CheckStatus;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::bake::BakePeriod;
use crate::membership::member_list::{Liveness, Process};

/// How many outcomes are kept for their proposers.
const MAX_OUTCOMES: usize = 8;
/// An older proposal has been abandoned. Long enough for clocks that differ.
const MAX_PROPOSAL_AGE_MS: u64 = 300_000;

type UnknownFields = serde_json::Map<String, serde_json::Value>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Document {
    /// Increases with each write.
    pub(super) revision: u64,
    pub(crate) active: DocumentVersion,
    pub(crate) proposal: Option<Proposal>,
    pub(crate) bake: Option<BakePeriod>,
    /// The outcomes of the latest proposals, newest first.
    #[serde(default)]
    outcomes: VecDeque<Outcome>,
    /// How many versions have failed in their bake period.
    #[serde(default)]
    pub(super) rollbacks: u64,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// One version of a document. Version 0 is the default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DocumentVersion {
    pub(crate) version: u64,
    /// `null` stands for the default of each member. The field is required, so that its absence
    /// cannot select that.
    #[serde(deserialize_with = "Option::deserialize")]
    pub(crate) content: Option<Box<RawValue>>,
    #[serde(default)]
    pub(super) by: String,
    /// Unix time in milliseconds.
    #[serde(default)]
    pub(super) at_ms: u64,
    #[serde(default)]
    pub(super) note: String,
    #[serde(flatten)]
    pub(super) unknown: UnknownFields,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(super) id: String,
    pub(super) candidate: DocumentVersion,
    /// A rollback replaces a pending proposal, and only a refusal aborts it.
    #[serde(default)]
    pub(super) is_rollback: bool,
    pub(super) bake: Option<BakePeriod>,
    /// The incarnations that were silent already. They need not vote.
    #[serde(default)]
    pub(super) absent: BTreeSet<String>,
    #[serde(flatten)]
    pub(super) unknown: UnknownFields,
}

/// What became of a proposal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Outcome {
    id: String,
    /// The version that it became; `None` if it was aborted.
    version: Option<u64>,
    /// Why it was aborted, or why it failed in its bake period.
    reason: String,
    /// Whether it has passed its bake period.
    has_passed: bool,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// What the leader knows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence<'a> {
    pub(super) name: &'a str,
    /// The processes that use the document.
    pub(super) users: &'a [Process],
    pub(super) unix_ms: u64,
    pub(super) is_vote_over: bool,
    /// How long this member has known the active version. It ends a watch even if the wall clock is
    /// behind.
    pub(super) active_for: Duration,
    /// Whether failures may stem from a recent outage of the store.
    pub(super) is_recovering: bool,
}

/// What the leader must write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Activate,
    Abort(String),
    /// Aborts because of a member's validator, whose `message` may quote the document.
    Refuse {
        member: String,
        message: String,
    },
    Pass,
    RollBack(String),
}

impl DocumentVersion {
    pub(crate) fn text(&self) -> Option<&str> {
        self.content.as_deref().map(RawValue::get)
    }
}

impl Document {
    pub(super) fn is_newer_than(&self, other: &Self) -> bool {
        (self.active.version, self.revision) > (other.active.version, other.revision)
    }

    pub(super) fn outcome(&self, id: &str) -> Option<Result<u64, String>> {
        let outcome = self.outcomes.iter().find(|outcome| outcome.id == id)?;
        Some(outcome.version.ok_or_else(|| outcome.reason.clone()))
    }

    /// Whether `version` has passed its bake period, or why not. `None` during the period.
    pub(super) fn verdict(&self, version: u64) -> Option<Result<(), String>> {
        if self.active.version == version && self.bake.is_some() {
            return None;
        }
        let outcome = self
            .outcomes
            .iter()
            .find(|outcome| outcome.version == Some(version));
        Some(match outcome {
            Some(outcome) if outcome.has_passed => Ok(()),
            Some(outcome) if !outcome.reason.is_empty() => Err(outcome.reason.clone()),
            _ => Err(format!(
                "no verdict is known, and version {} is active",
                self.active.version
            )),
        })
    }

    pub(super) fn pending_id(&self) -> Option<&String> {
        self.proposal.as_ref().map(|proposal| &proposal.id)
    }

    /// Phase one. The proposal must have the next version.
    pub(super) fn propose(&mut self, mut proposal: Proposal) -> Result<(), String> {
        let active = self.active.version;
        let expected = proposal.candidate.version.saturating_sub(1);
        if active != expected {
            return Err(format!(
                "conflict: expected version {expected}, but version {active} is active"
            ));
        }
        if let Some(pending) = self.proposal.as_ref().filter(|_| !proposal.is_rollback) {
            return Err(format!(
                "conflict: a change by {} is in progress; try again",
                pending.candidate.by
            ));
        }
        // Its rollback would restore a version that may be just as bad.
        if self.bake.is_some() && proposal.bake.is_some() {
            return Err(format!(
                "version {active} is still being watched; wait for the verdict, or roll back"
            ));
        }

        if self.bake.is_some() && !proposal.is_rollback {
            proposal.candidate.note = format!("ends the watch of version {active}");
        }
        self.abort(format!(
            "conflict: a rollback by {} replaced the change",
            proposal.candidate.by
        ));
        self.proposal = Some(proposal);
        Ok(())
    }

    pub(super) fn decide(&self, evidence: Evidence<'_>) -> Option<Decision> {
        if let Some(bake) = self.bake.as_ref().filter(|_| !evidence.is_recovering) {
            if let Some(failure) = bake.failure(evidence.users, Liveness::Silent) {
                return Some(Decision::RollBack(failure));
            }
            let is_over = evidence.unix_ms >= bake.deadline_ms
                || evidence.active_for >= Duration::from_millis(bake.duration_ms);
            // Late members may turn out to have crashed before the deadline.
            if is_over && bake.failure(evidence.users, Liveness::Late).is_none() {
                return Some(Decision::Pass);
            }
        }
        self.proposal.as_ref()?.count_votes(evidence)
    }

    /// Phase two, if the members agree.
    pub(super) fn activate(&mut self, Evidence { users, unix_ms, .. }: Evidence<'_>) {
        if let Some(proposal) = self.close(Ok(self.active.version + 1)) {
            self.active = proposal.candidate;
            self.bake = proposal.bake.map(|bake| bake.start(users, unix_ms));
        }
    }

    /// Phase two otherwise.
    pub(super) fn abort(&mut self, reason: String) {
        self.close(Err(reason));
    }

    /// Ends the bake period of the active version with a verdict.
    pub(super) fn end_bake(&mut self, verdict: Result<(), String>) {
        self.bake = None;
        self.rollbacks += u64::from(verdict.is_err());
        let version = Some(self.active.version);
        let mut outcomes = self.outcomes.iter_mut();
        if let Some(outcome) = outcomes.find(|outcome| outcome.version == version) {
            outcome.has_passed = verdict.is_ok();
            outcome.reason = verdict.err().unwrap_or_default();
        }
    }

    /// Replaces the watched version, without a vote.
    pub(super) fn roll_back(
        &mut self,
        previous: DocumentVersion,
        failure: &str,
        leader: &str,
        unix_ms: u64,
    ) {
        let note = format!(
            "automatic rollback to version {}: {failure}",
            previous.version
        );
        self.abort(format!("conflict with an {note}"));
        self.end_bake(Err(note.clone()));
        self.active = DocumentVersion {
            version: self.active.version + 1,
            by: leader.to_owned(),
            at_ms: unix_ms,
            note,
            ..previous
        };
    }

    fn close(&mut self, outcome: Result<u64, String>) -> Option<Proposal> {
        let proposal = self.proposal.take()?;
        self.outcomes.push_front(Outcome {
            id: proposal.id.clone(),
            version: outcome.as_ref().ok().copied(),
            reason: outcome.err().unwrap_or_default(),
            ..Outcome::default()
        });

        // Aborted proposals must not displace the outcome that will hold the verdict of the active
        // version.
        let active = Some(self.active.version);
        if self.outcomes.len() > MAX_OUTCOMES
            && let Some(oldest) = self
                .outcomes
                .iter()
                .rposition(|outcome| outcome.version != active)
        {
            self.outcomes.remove(oldest);
        }
        Some(proposal)
    }
}

impl Proposal {
    fn count_votes(&self, evidence: Evidence<'_>) -> Option<Decision> {
        if evidence.unix_ms.saturating_sub(self.candidate.at_ms) > MAX_PROPOSAL_AGE_MS {
            return Some(Decision::Abort(
                "the change has expired, or the clocks of the members differ by minutes".to_owned(),
            ));
        }
        let bake = self.bake.as_ref();
        if let Some(failure) = bake.and_then(|bake| bake.existing_failure(evidence.users)) {
            return Some(Decision::Abort(format!(
                "the change cannot be watched, because {failure} already; wait, roll back, or set it without a watch"
            )));
        }

        let mut is_accepted = false;
        let mut missing = Vec::new();
        for Process { member, liveness } in evidence.users {
            let is_excused = match liveness {
                Liveness::Fresh => false,
                Liveness::Silent if self.is_rollback => true,
                Liveness::Late | Liveness::Silent => self.absent.contains(&member.incarnation),
                Liveness::Gone => true,
            };

            let config = member.config.get(evidence.name);
            let vote = config.and_then(|config| config.vote.as_ref());
            let vote = vote.filter(|vote| vote.proposal == self.id);
            match vote.map(|vote| &vote.refusal) {
                Some(Some(message)) => {
                    return Some(Decision::Refuse {
                        member: member.id.clone(),
                        message: message.clone(),
                    });
                }
                Some(None) => is_accepted = true,
                None if is_excused || member.status == CheckStatus::Stopping => {}
                None => missing.push(&member.id),
            }
        }

        let reason = match missing.as_slice() {
            [] if is_accepted || self.is_rollback => return Some(Decision::Activate),
            _ if !evidence.is_vote_over => return None,
            _ if self.is_rollback => return Some(Decision::Activate),
            [] => "no live member uses the document".to_owned(),
            [member] => format!("the member `{member}` did not respond"),
            [member, more @ ..] => format!(
                "the member `{member}` and {} more did not respond",
                more.len()
            ),
        };
        Some(Decision::Abort(reason))
    }
}

#[cfg(test)]
mod tests {
    use super::Decision::{Abort, Activate, Pass, Refuse, RollBack};
    use super::*;
    use crate::config::bake::tests::users;

    const EVIDENCE: Evidence<'_> = Evidence {
        name: "limits",
        users: &[],
        unix_ms: 0,
        is_vote_over: false,
        active_for: Duration::ZERO,
        is_recovering: false,
    };

    fn proposal(version: u64, is_rollback: bool) -> Proposal {
        let candidate = DocumentVersion {
            version,
            ..DocumentVersion::default()
        };
        Proposal {
            id: "p".into(),
            candidate,
            is_rollback,
            bake: (!is_rollback).then(|| BakePeriod::new(60, 0.5)),
            absent: ["z".into()].into(),
            ..Proposal::default()
        }
    }

    #[test]
    fn a_change_needs_every_live_member_and_a_rollback_only_no_refusal() {
        let yes = || Some(Activate);
        let abort = |reason: &str| Some(Abort(reason.into()));
        let refused = || {
            Some(Refuse {
                member: "b".into(),
                message: "too low".into(),
            })
        };

        for (text, is_vote_over, change, rollback) in [
            ("a:yes b:yes", false, yes(), yes()),
            ("a b:no", false, refused(), refused()),
            ("a:yes b:other", false, None, None),
            ("a:yes b:-", false, None, yes()),
            (
                "a:yes b",
                true,
                abort("the member `b` did not respond"),
                yes(),
            ),
            ("a:yes b:stops c:gone z:-", false, yes(), yes()),
            ("a:yes z", false, None, None),
            (
                "a:yes b c",
                true,
                abort("the member `b` and 1 more did not respond"),
                yes(),
            ),
            ("a:yes,db b:yes", false, yes(), yes()),
            (
                "a:yes,db b:yes,db",
                false,
                abort(
                    "the change cannot be watched, because `db` fails on 2 of 2 members already; \
                     wait, roll back, or set it without a watch",
                ),
                yes(),
            ),
            (
                "z:-",
                true,
                abort("no live member uses the document"),
                yes(),
            ),
        ] {
            let evidence = Evidence {
                users: &users(text),
                is_vote_over,
                ..EVIDENCE
            };
            assert_eq!(
                [false, true].map(|is_rollback| proposal(1, is_rollback).count_votes(evidence)),
                [change, rollback],
                "{text}"
            );
        }
    }

    #[test]
    fn a_proposal_expires_after_five_minutes() {
        for (unix_ms, has_expired) in [(300_000, false), (300_001, true)] {
            let decision = proposal(1, true).count_votes(Evidence {
                unix_ms,
                ..EVIDENCE
            });
            assert_eq!(matches!(decision, Some(Abort(_))), has_expired);
        }
    }

    /// A record of the first release. Every later release must read it.
    const GOLDEN: &str = r#"{
        "revision": 9, "rollbacks": 1,
        "active": {"version": 3, "content": {"max": 200}, "by": "ada", "at_ms": 5, "note": ""},
        "bake": {"duration_ms": 60, "threshold": 0.5, "deadline_ms": 65, "members": 2, "absent": ["z"]},
        "proposal": {
            "id": "p", "is_rollback": true, "bake": null, "absent": [],
            "candidate": {"version": 4, "content": null, "by": "bob", "at_ms": 8, "note": "rollback to version 0"}
        },
        "outcomes": [
            {"id": "o", "version": 3, "reason": "", "has_passed": false},
            {"id": "n", "version": null, "reason": "too low", "has_passed": false}
        ]
    }"#;

    #[test]
    fn a_record_is_written_back_with_the_fields_of_a_later_release() {
        let mut record: serde_json::Value = serde_json::from_str(GOLDEN).unwrap();
        for path in [
            "",
            "/active",
            "/bake",
            "/proposal",
            "/proposal/candidate",
            "/outcomes/0",
        ] {
            let document: Document = serde_json::from_str(&record.to_string()).unwrap();
            assert_eq!(serde_json::to_value(&document).unwrap(), record);
            assert_eq!(document.outcome("n"), Some(Err("too low".into())));
            record.pointer_mut(path).unwrap()["later"] = serde_json::json!({"mode": "canary"});
        }

        let mut document: Document = serde_json::from_str(&record.to_string()).unwrap();
        document.activate(EVIDENCE);
        let written = serde_json::to_value(&document).unwrap();
        for path in ["/later", "/active/later", "/outcomes/1/later"] {
            assert_eq!(written.pointer(path), Some(&record["later"]), "{path}");
        }
    }

    #[test]
    fn a_record_without_content_is_not_mistaken_for_the_default() {
        for (record, is_readable) in [
            ("{}", false),
            (r#"{"revision": 1, "active": {"version": 1}}"#, false),
            (
                r#"{"revision": 1, "active": {"version": 1, "content": 7}}"#,
                true,
            ),
        ] {
            assert_eq!(
                serde_json::from_str::<Document>(record).is_ok(),
                is_readable
            );
        }
    }

    #[test]
    fn a_vote_with_the_fields_of_a_later_release_counts() {
        let golden =
            r#"{"revision": 9, "version": 3, "vote": {"proposal": "p", "refusal": "too low"}}"#;
        for record in [golden, &golden.replace('{', r#"{"later": [1], "#)] {
            let mut users = users("b");
            let state = serde_json::from_str(record).unwrap();
            users[0].member.config.insert("limits".into(), state);
            assert_eq!(
                proposal(1, false).count_votes(Evidence {
                    users: &users,
                    ..EVIDENCE
                }),
                Some(Refuse {
                    member: "b".into(),
                    message: "too low".into()
                })
            );
        }
    }

    #[test]
    fn only_a_rollback_replaces_a_pending_proposal() {
        let mut document = Document::default();
        for (version, is_rollback, is_ok) in [
            (2, false, false),
            (1, false, true),
            (1, false, false),
            (1, true, true),
        ] {
            assert_eq!(
                document.propose(proposal(version, is_rollback)).is_ok(),
                is_ok
            );
        }
        assert!(document.outcome("p").unwrap().is_err());
    }

    #[test]
    fn a_watch_ends_only_with_evidence() {
        let mut document = Document::default();
        document.propose(proposal(1, false)).unwrap();
        document.activate(Evidence {
            users: &users("a"),
            ..EVIDENCE
        });

        for (text, unix_ms, is_recovering, expected) in [
            ("a", 59, false, None),
            ("a", 60, false, Some(Pass)),
            ("a:late", 99, false, None),
            (
                "a:-",
                99,
                false,
                Some(RollBack("1 of 1 members crashed".into())),
            ),
            ("a:db", 99, true, None),
        ] {
            let evidence = Evidence {
                users: &users(text),
                unix_ms,
                is_recovering,
                ..EVIDENCE
            };
            assert_eq!(document.decide(evidence), expected, "{text} at {unix_ms}");
        }
    }

    #[test]
    fn the_verdict_outlasts_many_aborted_changes() {
        for verdict in [Ok(()), Err("`db` fails".to_owned())] {
            let mut document = Document::default();
            document.propose(proposal(1, false)).unwrap();
            document.activate(EVIDENCE);

            for number in 0..20 {
                let id = number.to_string();
                document
                    .propose(Proposal {
                        id,
                        ..proposal(2, true)
                    })
                    .unwrap();
                document.abort("too low".into());
            }

            assert!(document.outcome("12").is_none() && document.outcome("13").is_some());
            assert_eq!(document.verdict(1), None);
            assert!(
                document
                    .verdict(0)
                    .unwrap()
                    .unwrap_err()
                    .starts_with("no verdict")
            );

            document.end_bake(verdict.clone());
            assert_eq!(document.verdict(1), Some(verdict));
        }
    }

    #[test]
    fn an_automatic_rollback_is_a_new_version_by_the_leader() {
        let mut document = Document::default();
        document.propose(proposal(1, false)).unwrap();
        document.activate(EVIDENCE);

        document.roll_back(DocumentVersion::default(), "`db` fails", "a", 9);
        let DocumentVersion {
            version,
            by,
            at_ms,
            note,
            ..
        } = document.active;
        assert_eq!((version, &*by, at_ms, document.rollbacks), (2, "a", 9, 1));
        assert_eq!(note, "automatic rollback to version 0: `db` fails");
    }

    #[test]
    fn a_change_without_a_watch_has_no_verdict_and_ends_no_watch() {
        let mut document = Document::default();
        document
            .propose(Proposal {
                bake: None,
                ..proposal(1, false)
            })
            .unwrap();
        document.activate(EVIDENCE);
        assert_eq!(document.active.note, "");
        let error = document.verdict(1).unwrap().unwrap_err();
        assert!(error.starts_with("no verdict"), "{error}");
    }

    #[test]
    fn the_version_orders_records_before_the_revision() {
        let ascending = [(1, 8), (1, 9), (2, 1)].map(|(version, revision)| {
            let mut document = Document::default();
            document.active.version = version;
            document.revision = revision;
            document
        });
        assert!(ascending.is_sorted_by(|a, b| b.is_newer_than(a) && !a.is_newer_than(b)));
        assert!(!ascending[0].is_newer_than(&ascending[0]));
    }
}

//! The record of a document, and its two-phase commit: a pure state machine.
//!
//! Any member proposes, the users of the document vote, and the leader decides. Each step is one compare-and-set of
//! the record, so a new leader continues where the old one stopped.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use health_core::CheckStatus;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::watch::Watch;
use crate::membership::member_list::{Liveness, Process};

/// How many outcomes are kept for their proposers.
const MAX_OUTCOMES: usize = 8;
/// An older proposal has been abandoned. Long enough for clocks that differ.
const MAX_PROPOSAL_AGE_MS: u64 = 300_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Document {
    /// Increases with each write.
    pub(super) revision: u64,
    pub(crate) active: Edition,
    pub(crate) proposal: Option<Proposal>,
    pub(crate) watch: Option<Watch>,
    /// The latest proposals by id, newest first: the version of each, or why it was aborted.
    outcomes: VecDeque<(String, Result<u64, String>)>,
}

/// One version of a document. Version 0 is the default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Edition {
    pub(crate) version: u64,
    /// `None` stands for the default of each member.
    pub(crate) content: Option<Box<RawValue>>,
    pub(super) by: String,
    /// Unix time in milliseconds.
    pub(super) at_ms: u64,
    pub(super) note: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(super) id: String,
    pub(super) edition: Edition,
    /// A rollback replaces a pending proposal, and only a refusal aborts it.
    pub(super) is_rollback: bool,
    /// The duration of the watch in milliseconds, and its threshold.
    pub(super) watch: Option<(u64, f64)>,
    /// The incarnations that were silent already. They need not vote.
    pub(super) absent: BTreeSet<String>,
}

/// What the leader knows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence<'a> {
    pub(super) name: &'a str,
    /// The processes that use the document.
    pub(super) users: &'a [Process],
    pub(super) unix_ms: u64,
    pub(super) is_vote_over: bool,
    /// How long this member has known the active version. It ends a watch even if the wall clock is behind.
    pub(super) active_for: Duration,
    /// Whether failures may stem from a recent outage of the store.
    pub(super) is_recovering: bool,
}

/// What the leader must write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Activate,
    Abort(String),
    EndWatch,
    RollBack(String),
}

impl Edition {
    pub(crate) fn text(&self) -> Option<&str> {
        self.content.as_deref().map(RawValue::get)
    }
}

impl Document {
    pub(super) fn is_newer_than(&self, other: &Self) -> bool {
        (self.active.version, self.revision) > (other.active.version, other.revision)
    }

    pub(super) fn outcome(&self, id: &str) -> Option<Result<u64, String>> {
        self.outcomes
            .iter()
            .find_map(|(it, outcome)| (it == id).then(|| outcome.clone()))
    }

    pub(super) fn pending_id(&self) -> Option<&String> {
        self.proposal.as_ref().map(|it| &it.id)
    }

    /// Phase one. The proposal must have the next version.
    pub(super) fn propose(&mut self, mut proposal: Proposal) -> Result<(), String> {
        let (active, expected) = (
            self.active.version,
            proposal.edition.version.saturating_sub(1),
        );
        if active != expected {
            return Err(format!(
                "conflict: expected version {expected}, but version {active} is active"
            ));
        }
        if let Some(pending) = self.proposal.as_ref().filter(|_| !proposal.is_rollback) {
            return Err(format!(
                "conflict: a change by {} is in progress; try again",
                pending.edition.by
            ));
        }
        if self.watch.is_some() && !proposal.is_rollback {
            proposal.edition.note = format!("ends the watch of version {active}");
        }
        self.abort(format!(
            "conflict: a rollback by {} replaced the change",
            proposal.edition.by
        ));
        self.proposal = Some(proposal);
        Ok(())
    }

    pub(super) fn decide(&self, evidence: Evidence<'_>) -> Option<Decision> {
        if let Some(watch) = self.watch.as_ref().filter(|_| !evidence.is_recovering) {
            if let Some(failure) = watch.failure(evidence.users, Liveness::Silent) {
                return Some(Decision::RollBack(failure));
            }
            let is_over = evidence.unix_ms >= watch.deadline_ms
                || evidence.active_for >= Duration::from_millis(watch.duration_ms);
            // Late members may turn out to have crashed before the deadline.
            if is_over && watch.failure(evidence.users, Liveness::Late).is_none() {
                return Some(Decision::EndWatch);
            }
        }
        self.proposal.as_ref()?.count_votes(evidence)
    }

    /// Phase two, if the members agree.
    pub(super) fn activate(&mut self, Evidence { users, unix_ms, .. }: Evidence<'_>) {
        if let Some(proposal) = self.close(Ok(self.active.version + 1)) {
            self.active = proposal.edition;
            self.watch = proposal
                .watch
                .map(|(ms, threshold)| Watch::new(users, unix_ms, ms, threshold));
        }
    }

    /// Phase two otherwise.
    pub(super) fn abort(&mut self, reason: String) {
        self.close(Err(reason));
    }

    /// Replaces the watched version, without a vote.
    pub(super) fn roll_back(
        &mut self,
        previous: Edition,
        failure: &str,
        leader: &str,
        unix_ms: u64,
    ) {
        let note = format!(
            "automatic rollback to version {}: {failure}",
            previous.version
        );
        self.abort(format!("conflict with an {note}"));
        self.watch = None;
        self.active = Edition {
            version: self.active.version + 1,
            by: leader.to_owned(),
            at_ms: unix_ms,
            note,
            ..previous
        };
    }

    fn close(&mut self, outcome: Result<u64, String>) -> Option<Proposal> {
        let proposal = self.proposal.take()?;
        self.outcomes.push_front((proposal.id.clone(), outcome));
        self.outcomes.truncate(MAX_OUTCOMES);
        Some(proposal)
    }
}

impl Proposal {
    fn count_votes(&self, evidence: Evidence<'_>) -> Option<Decision> {
        if evidence.unix_ms.saturating_sub(self.edition.at_ms) > MAX_PROPOSAL_AGE_MS {
            return Some(Decision::Abort(
                "the change has expired, or the clocks of the members differ by minutes".to_owned(),
            ));
        }
        let (mut is_accepted, mut missing) = (false, Vec::new());
        for Process { member, liveness } in evidence.users {
            let is_excused = match liveness {
                Liveness::Fresh => false,
                Liveness::Silent if self.is_rollback => true,
                Liveness::Late | Liveness::Silent => self.absent.contains(&member.incarnation),
                Liveness::Gone => true,
            };
            let vote = member
                .config
                .get(evidence.name)
                .and_then(|it| it.vote.as_ref());
            match vote
                .filter(|it| it.proposal == self.id)
                .map(|it| &it.refusal)
            {
                Some(Some(reason)) => {
                    return Some(Decision::Abort(format!(
                        "refused by the member `{}`: {reason}",
                        member.id
                    )));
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
    use super::Decision::{Abort, Activate, EndWatch, RollBack};
    use super::*;
    use crate::config::watch::tests::users;

    const EVIDENCE: Evidence<'_> = Evidence {
        name: "limits",
        users: &[],
        unix_ms: 0,
        is_vote_over: false,
        active_for: Duration::ZERO,
        is_recovering: false,
    };

    fn proposal(version: u64, is_rollback: bool) -> Proposal {
        let edition = Edition {
            version,
            ..Edition::default()
        };
        Proposal {
            id: "p".into(),
            edition,
            is_rollback,
            watch: Some((60, 0.5)),
            absent: ["z".into()].into(),
        }
    }

    #[test]
    fn a_change_needs_every_live_member_and_a_rollback_only_no_refusal() {
        let (yes, abort) = (|| Some(Activate), |reason: &str| Some(Abort(reason.into())));
        let refused = || abort("refused by the member `b`: too low");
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
                [false, true].map(|it| proposal(1, it).count_votes(evidence)),
                [change, rollback],
                "{text}"
            );
            let abandoned = Evidence {
                unix_ms: 400_000,
                ..evidence
            };
            assert!(matches!(
                proposal(1, true).count_votes(abandoned),
                Some(Abort(_))
            ));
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
            ("a", 60, false, Some(EndWatch)),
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
}

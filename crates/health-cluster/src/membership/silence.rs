//! Finds the members that have fallen silent or have returned, for the leader's log. Pure.

use std::collections::{BTreeSet, VecDeque};

use crate::membership::member::Member;

/// How many silent members are remembered after their records are gone. The name of a replaced pod
/// never returns.
const MAX_FORMER_MEMBERS: usize = 256;

/// A change of the member with this name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SilenceChange {
    FellSilent(String),
    Returned(String),
}

/// The members that this process has reported as silent, oldest first.
#[derive(Debug, Default)]
pub(crate) struct SilentMembers(VecDeque<String>);

impl SilentMembers {
    /// Returns what has changed since the last call. A member that has left in an orderly way is no
    /// longer listed, and one that is only expected was never seen, so neither is silent.
    pub(crate) fn observe(&mut self, members: &[Member]) -> Vec<SilenceChange> {
        let present = members.iter().filter(|member| member.is_present());
        let present: BTreeSet<_> = present.map(|member| &member.id).collect();
        let mut changes = Vec::new();
        self.0.retain(|name| {
            let has_returned = present.contains(name);
            if has_returned {
                changes.push(SilenceChange::Returned(name.clone()));
            }
            !has_returned
        });
        for Member { id, seen, .. } in members {
            if seen.is_some() && !present.contains(id) && !self.0.contains(id) {
                self.0.push_back(id.clone());
                changes.push(SilenceChange::FellSilent(id.clone()));
            }
        }
        if self.0.len() > members.len() + MAX_FORMER_MEMBERS {
            self.forget_oldest_former_member(members);
        }
        changes
    }

    /// Removes the oldest name that is not among `members`.
    fn forget_oldest_former_member(&mut self, members: &[Member]) {
        let oldest = self
            .0
            .iter()
            .position(|name| members.iter().all(|member| member.id != *name));
        if let Some(oldest) = oldest {
            self.0.remove(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use health_core::CheckStatus;

    use super::*;

    /// A member named by the first letter, which is silent with `-`, and only expected with `?`.
    fn member(text: &str) -> Member {
        let mut member = Member::missing(text[..1].to_owned());
        member.seen = (!text.ends_with('?')).then_some(Duration::ZERO);
        if text.len() == 1 {
            member.status = CheckStatus::Healthy;
        }
        member
    }

    #[test]
    fn a_silence_and_its_end_are_reported_once() {
        use SilenceChange::{FellSilent, Returned};
        let mut silent = SilentMembers::default();
        for (members, expected) in [
            ("a b c z?", None),
            // `c` has left.
            ("a b- z?", Some(FellSilent("b".into()))),
            ("a b-", None),
            // `b` has restarted.
            ("a b- b", Some(Returned("b".into()))),
            ("a b-", Some(FellSilent("b".into()))),
            ("a", None),
            ("a b", Some(Returned("b".into()))),
        ] {
            let listed: Vec<_> = members.split(' ').map(member).collect();
            let changes = silent.observe(&listed);
            assert_eq!(changes, Vec::from_iter(expected), "{members}");
        }
    }

    #[test]
    fn only_the_oldest_former_member_is_forgotten() {
        let pod = |number: usize, state| Member {
            id: format!("pod-{number}"),
            ..member(state)
        };
        let mut silent = SilentMembers::default();
        // `a` stays listed, while each pod replaces the previous one.
        for number in 0..=MAX_FORMER_MEMBERS + 1 {
            silent.observe(&[member("a-"), pod(number, "p-")]);
        }
        let changes = silent.observe(&[member("a"), pod(0, "p"), pod(1, "p")]);
        let remembered = ["a", "pod-1"].map(|name| SilenceChange::Returned(name.into()));
        assert_eq!(changes, remembered);
    }
}

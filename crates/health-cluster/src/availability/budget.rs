//! Decides whether a failing critical check makes this member unready. Pure.
//!
//! A member publishes its failure first, and reads the others afterwards. So of several members that fail, the last
//! one to decide sees them all.

use health_core::CheckStatus;
use health_core::model::{Budget, KeptReady};

use crate::membership::member::Fitness;
use crate::membership::member_list::{Observed, Source};

/// A check with a budget that fails on this member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failure<'a> {
    pub(crate) check: &'a str,
    pub(crate) budget: Budget,
    /// Whether the check has ever passed in this process.
    pub(crate) has_passed: bool,
    /// The decision so far; `None` is unready.
    pub(crate) kept_ready: Option<KeptReady>,
}

impl Failure<'_> {
    /// Why the member stays ready, or `None` if it is unready. Without a `source` the member sees no other one.
    pub(crate) fn decide(
        &self,
        source: Option<Source>,
        others: &[Observed<'_>],
    ) -> Option<KeptReady> {
        let Some(source) = source else {
            return match self.kept_ready {
                Some(KeptReady::Undecided) => Some(KeptReady::Isolated),
                decided => decided,
            };
        };
        // Otherwise a deployment with a wrong password could replace the members that work.
        if !self.has_passed {
            return None;
        }
        let is_ready = self.kept_ready.is_some();
        // Peers that restart are no evidence of a shared outage. Without the store, their successors stay unseen.
        let is_stopping = |other: &Observed<'_>| other.member.status == CheckStatus::Stopping;
        let restarts = |other: &Observed<'_>| {
            is_stopping(other) || !other.is_silent && !other.member.is_running()
        };
        let fails_too =
            |other: &Observed<'_>| !is_stopping(other) && other.member.fails(self.check);
        if !is_ready && others.iter().any(restarts) && !others.iter().any(fails_too) {
            return None;
        }
        // Leaving the service needs fresh evidence. Staying out of it does not.
        let is_seen = |other: &Observed<'_>| {
            if is_ready {
                other.is_fresh
            } else {
                !other.is_silent
            }
        };
        let is_unavailable = |other: &Observed<'_>| {
            other.member.fails(self.check)
                || other.member.maintenance.is_some()
                || other.is_silent && !other.member.ready
        };
        // Only the store can show that the cluster has shrunk.
        let counts_all = !is_ready && source == Source::Peers;
        // Members that start or stop do not count, so a deployment does not enlarge the budget.
        let running = || others.iter().filter(|other| other.member.is_running());
        let members = 1 + running()
            .filter(|other| counts_all || is_seen(other) || is_unavailable(other))
            .count();
        let unavailable = 1 + running().filter(|other| is_unavailable(other)).count();
        let allowed = self.budget.of(members);
        let is_healthy = |other: &Observed<'_>| {
            (counts_all || is_seen(other)) && other.member.fitness() == Fitness::Ready
        };
        if !others.iter().any(is_seen) {
            Some(KeptReady::Isolated)
        } else if unavailable > allowed {
            Some(KeptReady::over_budget(unavailable, members, allowed))
        } else if !others.iter().any(is_healthy) {
            Some(KeptReady::NoHealthyMember)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::member_list::tests::parse;
    use KeptReady::{Isolated, NoHealthyMember, Undecided};

    const FAILURE: fn() -> Failure<'static> = || Failure {
        check: "db",
        budget: Budget::new(0.3),
        has_passed: true,
        kept_ready: Some(Undecided),
    };

    fn over(unavailable: usize, members: usize, allowed: usize) -> KeptReady {
        KeptReady::over_budget(unavailable, members, allowed)
    }

    #[test]
    fn a_member_becomes_unready_only_within_the_budget() {
        for (others, expected) in [
            ("b c", None),
            ("b:db c", Some(over(2, 3, 1))),
            ("b:db c d", None),
            ("", Some(Isolated)),
            ("b:- c:old", Some(Isolated)),
            ("b:- c", None),
            ("b:-,out c", Some(over(2, 3, 1))),
            ("b:maint c", Some(over(2, 3, 1))),
            // Failures of another check do not count, but one member has to stay ready.
            ("b:queue c", None),
            ("b:queue", Some(NoHealthyMember)),
            ("b:out", Some(NoHealthyMember)),
            ("b:db c d:new", Some(over(2, 3, 1))),
        ] {
            assert_eq!(
                FAILURE().decide(Some(Source::Store), &parse(others)),
                expected,
                "{others}"
            );
        }
    }

    #[test]
    fn losing_sight_changes_no_decision() {
        for (kept_ready, source, others, expected) in [
            (None, None, "b c", None),
            (Some(over(2, 3, 1)), None, "b c", Some(over(2, 3, 1))),
            (Some(Undecided), None, "b c", Some(Isolated)),
            (None, Some(Source::Peers), "b:db,out c d:-", None),
            (
                Some(over(2, 3, 1)),
                Some(Source::Peers),
                "b:db,- c",
                Some(over(2, 3, 1)),
            ),
            (None, Some(Source::Peers), "b:db,out c:- d:-", None),
            (
                Some(Undecided),
                Some(Source::Peers),
                "b:db c d:- e:-",
                Some(over(2, 3, 1)),
            ),
            // Neither do peers that restart.
            (None, Some(Source::Peers), "b:stop,- c:stop", None),
            (None, Some(Source::Peers), "b:- c:stop,db", None),
            (None, Some(Source::Store), "b:new c:stop", None),
            (None, Some(Source::Store), "b:new", None),
            // These are evidence.
            (None, Some(Source::Store), "b:new,-", Some(Isolated)),
            (
                None,
                Some(Source::Peers),
                "b:db c:stop",
                Some(over(2, 2, 1)),
            ),
            (None, Some(Source::Peers), "b:db c", Some(over(2, 3, 1))),
            (None, Some(Source::Store), "b:- c:-", Some(Isolated)),
        ] {
            let failure = Failure {
                kept_ready,
                ..FAILURE()
            };
            assert_eq!(
                failure.decide(source, &parse(others)),
                expected,
                "{kept_ready:?} {others}"
            );
        }
    }

    #[test]
    fn a_check_that_never_passed_keeps_the_member_unready() {
        let failure = Failure {
            has_passed: false,
            kept_ready: None,
            ..FAILURE()
        };
        assert_eq!(failure.decide(None, &[]), None);
        for others in ["", "b c", "b:db c:db"] {
            assert_eq!(
                failure.decide(Some(Source::Store), &parse(others)),
                None,
                "{others}"
            );
        }
    }
}

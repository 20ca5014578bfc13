//! Decides whether a failing critical check makes this member unready. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use health_core::{
    CheckStatus,
    model::{Budget, KeptReady},
};

use crate::member::{Member, count};

/// The members at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    /// When the exchange began.
    pub(crate) begin: Duration,
    /// What this member published before it read the others.
    pub(crate) me: Member,
    /// All members that were read, including this one.
    pub(crate) members: Vec<Member>,
    pub(crate) source: SnapshotSource,
}

/// Where the members were read. A failure that was published in one source is not known in the
/// other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SnapshotSource {
    Store,
    /// Each member was queried directly.
    Peers,
}

/// The effect of a failing check on readiness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The other members need more time to read the failure and run the same check.
    Wait,
    /// This member becomes unready.
    BecomeUnready,
    /// This member stays ready, or becomes ready again, for this reason.
    StayReady(KeptReady),
}

/// The failures of this member, and when they were first published in each source.
#[derive(Debug)]
pub(crate) struct PublishedFailures {
    /// How long the other members have to run the same check and publish the result.
    grace_period: Duration,
    published: BTreeMap<(SnapshotSource, String), Duration>,
}

impl PublishedFailures {
    pub(crate) fn new(grace_period: Duration) -> Self {
        Self {
            grace_period,
            published: BTreeMap::new(),
        }
    }

    /// Forgets the failure of a check that passes again.
    pub(crate) fn end(&mut self, check: &str) {
        self.published.retain(|(_, name), _| name != check);
    }

    /// Decides on a failing check. `has_passed` is whether the check has passed on this member
    /// before.
    pub(crate) fn decide(
        &mut self,
        check: &str,
        has_passed: bool,
        budget: Budget,
        snapshot: &Snapshot,
    ) -> Decision {
        if !snapshot.me.critical.iter().any(|name| name == check) {
            return Decision::Wait;
        }
        let published = self.published.entry((snapshot.source, check.to_owned()));
        if snapshot.begin < *published.or_insert(snapshot.begin) + self.grace_period {
            return Decision::Wait;
        }
        match may_become_unready(check, budget, snapshot) {
            Ok(()) => Decision::BecomeUnready,
            // Otherwise a faulty deployment would replace the members that work.
            Err(_) if !has_passed && passes_elsewhere(check, snapshot) => Decision::BecomeUnready,
            Err(reason) => Decision::StayReady(reason),
        }
    }
}

fn passes_elsewhere(check: &str, snapshot: &Snapshot) -> bool {
    let mut members = snapshot.members.iter();
    members.any(|member| member.ready && !member.critical.iter().any(|name| name == check))
}

/// Returns the reason to stay ready as an error. All members that reach each other decide alike:
/// within the budget all failing members become unready; beyond it all stay ready.
fn may_become_unready(check: &str, budget: Budget, snapshot: &Snapshot) -> Result<(), KeptReady> {
    let present = || snapshot.members.iter().filter(|member| member.is_present());
    let others = || present().filter(|member| member.id != snapshot.me.id);
    let fails = |member: &&Member| member.critical.iter().any(|name| name == check);
    // Members that start or stop do not count, so a deployment does not enlarge the budget.
    let is_running = |member: &&Member| {
        use CheckStatus::{Starting, Stopping};
        !matches!(member.status, Starting | Stopping)
    };
    let running = || present().filter(is_running);
    let (members, failing) = (count(running()), count(running().filter(fails)));
    let allowed = budget.of(members);
    if others().count() == 0 {
        Err(KeptReady::Isolated)
    } else if failing > allowed {
        Err(KeptReady::OverBudget {
            unavailable: failing,
            members,
            allowed,
        })
    } else if !others().any(|member| member.ready && member.critical.is_empty()) {
        Err(KeptReady::NoHealthyMember)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// `a:db` fails the check `db`, `a:-` is silent, `a:out` is not ready, `a:new` is starting.
    fn snapshot(at: u32, members: &str) -> Snapshot {
        let members = members.split(' ').map(|text| {
            let (name, state) = text.split_once(':').unwrap_or((text, ""));
            let mut member = Member::missing(name.to_owned());
            (member.status, member.ready) = match state {
                "-" => (CheckStatus::Unknown, false),
                "new" => (CheckStatus::Starting, false),
                _ => (CheckStatus::Healthy, state != "out"),
            };
            if !["", "-", "out", "new"].contains(&state) {
                member.critical.push(state.to_owned());
            }
            member
        });
        let members: Vec<_> = members.collect();
        Snapshot {
            begin: SECOND * at,
            me: members[0].clone(),
            members,
            source: SnapshotSource::Store,
        }
    }

    #[test]
    fn a_member_becomes_unready_only_within_the_budget() {
        for (percent, members, expected) in [
            (30, "a:db b c", Ok(())),
            (
                30,
                "a:db b:db c",
                Err(KeptReady::OverBudget {
                    unavailable: 2,
                    members: 3,
                    allowed: 1,
                }),
            ),
            (30, "a:db b:db c d", Ok(())),
            (
                100,
                "a:db b:db c:db",
                Err(KeptReady::OverBudget {
                    unavailable: 3,
                    members: 3,
                    allowed: 2,
                }),
            ),
            (
                0,
                "a:db b c",
                Err(KeptReady::OverBudget {
                    unavailable: 1,
                    members: 3,
                    allowed: 0,
                }),
            ),
            (30, "a:db", Err(KeptReady::Isolated)),
            (30, "a:db b:- c:-", Err(KeptReady::Isolated)),
            // A silent member does not count as failing.
            (30, "a:db b:- c", Ok(())),
            // Failures of another check do not count, but one member has to stay ready.
            (30, "a:db b:queue c", Ok(())),
            (30, "a:db b:queue", Err(KeptReady::NoHealthyMember)),
            (30, "a:db b:out", Err(KeptReady::NoHealthyMember)),
            // A deployment does not enlarge the budget.
            (
                30,
                "a:db b:db c d:new",
                Err(KeptReady::OverBudget {
                    unavailable: 2,
                    members: 3,
                    allowed: 1,
                }),
            ),
            // `c` was restarted a moment ago: its old record is still there.
            (
                30,
                "a:db b:db c c",
                Err(KeptReady::OverBudget {
                    unavailable: 2,
                    members: 3,
                    allowed: 1,
                }),
            ),
            (30, "a:db b:db b:db c d", Ok(())),
        ] {
            let found = may_become_unready(
                "db",
                Budget::new(f64::from(percent) / 100.0),
                &snapshot(0, members),
            );
            assert_eq!(found, expected, "{percent} % of {members}");
        }
    }

    #[test]
    fn a_failure_is_published_before_the_member_becomes_unready() {
        use Decision::{BecomeUnready, StayReady, Wait};
        let mut failures = PublishedFailures::new(SECOND);
        let stay = || {
            StayReady(KeptReady::OverBudget {
                unavailable: 2,
                members: 3,
                allowed: 1,
            })
        };
        for (at, members, expected) in [
            // The failure began after the member had published its health.
            (0, "a b c", Wait),
            (1, "a:db b c", Wait),
            (2, "a:db b c", BecomeUnready),
            (3, "a:db b:db c", stay()),
            (4, "a:db b c", BecomeUnready),
        ] {
            let found = failures.decide("db", true, Budget::new(0.3), &snapshot(at, members));
            assert_eq!(found, expected, "{at}: {members}");
        }
        let mut from_peers = snapshot(5, "a:db b:- c:-");
        from_peers.source = SnapshotSource::Peers;
        let next = failures.decide("db", true, Budget::new(0.3), &from_peers);
        assert_eq!(next, Wait, "each source has its own grace period");
        let next = failures.decide("db", true, Budget::new(0.3), &snapshot(6, "a:db b c"));
        assert_eq!(next, BecomeUnready, "the failure is still in the store");
        from_peers.begin = SECOND * 7;
        from_peers.members = snapshot(7, "a:db b c").members;
        let next = failures.decide("db", true, Budget::new(0.3), &from_peers);
        assert_eq!(
            next, BecomeUnready,
            "a flaky store does not delay the decision"
        );
        failures.end("db");
        let next = failures.decide("db", true, Budget::new(0.3), &snapshot(20, "a:db b c"));
        assert_eq!(next, Wait, "another failure");
    }

    #[test]
    fn a_check_that_has_only_passed_elsewhere_makes_the_member_unready() {
        let mut failures = PublishedFailures::new(Duration::ZERO);
        for (members, is_unready) in [("a:db b:db c:db d e", true), ("a:db b:db c:db", false)] {
            let snapshot = snapshot(0, members);
            let found = failures.decide("db", false, Budget::new(0.3), &snapshot);
            assert_eq!(
                found == Decision::BecomeUnready,
                is_unready,
                "{members}: {found:?}"
            );
        }
    }
}

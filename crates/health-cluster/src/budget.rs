//! Decides whether a failing critical check makes this member unready. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use health_core::{CheckStatus, model::Budget};

use crate::member::{Member, count};

/// Why a member stays ready at first.
pub(crate) const UNDECIDED: &str = "stays ready while the other members run the same check";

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
    StayReady(String),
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
fn may_become_unready(check: &str, budget: Budget, snapshot: &Snapshot) -> Result<(), String> {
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
        let needs_address =
            snapshot.source == SnapshotSource::Peers && snapshot.me.address.is_none();
        let remedy = if needs_address {
            "; set `ClusterBuilder::address` on each"
        } else {
            ""
        };
        Err(format!("no other member can be reached{remedy}"))
    } else if failing > allowed {
        Err(format!(
            "{failing} of {members} members fail this check, and at most {allowed} may be unready"
        ))
    } else if !others().any(|member| member.ready && member.critical.is_empty()) {
        Err("no other member is healthy".to_owned())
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
                Err("2 of 3 members fail this check, and at most 1 may be unready"),
            ),
            (30, "a:db b:db c d", Ok(())),
            (
                100,
                "a:db b:db c:db",
                Err("3 of 3 members fail this check, and at most 2 may be unready"),
            ),
            (
                0,
                "a:db b c",
                Err("1 of 3 members fail this check, and at most 0 may be unready"),
            ),
            (30, "a:db", Err("no other member can be reached")),
            (30, "a:db b:- c:-", Err("no other member can be reached")),
            // A silent member does not count as failing.
            (30, "a:db b:- c", Ok(())),
            // Failures of another check do not count, but one member has to stay ready.
            (30, "a:db b:queue c", Ok(())),
            (30, "a:db b:queue", Err("no other member is healthy")),
            (30, "a:db b:out", Err("no other member is healthy")),
            // A deployment does not enlarge the budget.
            (
                30,
                "a:db b:db c d:new",
                Err("2 of 3 members fail this check, and at most 1 may be unready"),
            ),
            // `c` was restarted a moment ago: its old record is still there.
            (
                30,
                "a:db b:db c c",
                Err("2 of 3 members fail this check, and at most 1 may be unready"),
            ),
            (30, "a:db b:db b:db c d", Ok(())),
        ] {
            let found = may_become_unready("db", Budget::percent(percent), &snapshot(0, members));
            assert_eq!(
                found,
                expected.map_err(str::to_owned),
                "{percent} % of {members}"
            );
        }
    }

    #[test]
    fn a_failure_is_published_before_the_member_becomes_unready() {
        use Decision::{BecomeUnready, StayReady, Wait};
        let mut failures = PublishedFailures::new(SECOND);
        let stay =
            || StayReady("2 of 3 members fail this check, and at most 1 may be unready".to_owned());
        for (at, members, expected) in [
            // The failure began after the member had published its health.
            (0, "a b c", Wait),
            (1, "a:db b c", Wait),
            (2, "a:db b c", BecomeUnready),
            (3, "a:db b:db c", stay()),
            (4, "a:db b c", BecomeUnready),
        ] {
            let found = failures.decide("db", true, Budget::percent(30), &snapshot(at, members));
            assert_eq!(found, expected, "{at}: {members}");
        }
        let mut from_peers = snapshot(5, "a:db b:- c:-");
        from_peers.source = SnapshotSource::Peers;
        let next = failures.decide("db", true, Budget::percent(30), &from_peers);
        assert_eq!(next, Wait, "each source has its own grace period");
        let next = failures.decide("db", true, Budget::percent(30), &snapshot(6, "a:db b c"));
        assert_eq!(next, BecomeUnready, "the failure is still in the store");
        from_peers.begin = SECOND * 7;
        from_peers.members = snapshot(7, "a:db b c").members;
        let next = failures.decide("db", true, Budget::percent(30), &from_peers);
        assert_eq!(
            next, BecomeUnready,
            "a flaky store does not delay the decision"
        );
        failures.end("db");
        let next = failures.decide("db", true, Budget::percent(30), &snapshot(20, "a:db b c"));
        assert_eq!(next, Wait, "another failure");
    }

    #[test]
    fn a_check_that_has_only_passed_elsewhere_makes_the_member_unready() {
        let mut failures = PublishedFailures::new(Duration::ZERO);
        for (members, is_unready) in [("a:db b:db c:db d e", true), ("a:db b:db c:db", false)] {
            let snapshot = snapshot(0, members);
            let found = failures.decide("db", false, Budget::percent(30), &snapshot);
            assert_eq!(
                found == Decision::BecomeUnready,
                is_unready,
                "{members}: {found:?}"
            );
        }
    }
}

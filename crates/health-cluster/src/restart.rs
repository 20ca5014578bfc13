//! Keeps members from restarting together after critical failures.

use std::collections::BTreeSet;
use std::sync::Weak;

use async_trait::async_trait;
use health_core::CheckStatus;
use health_core::extension::{CriticalFailure, Guard, Veto};
use health_core::model::Budget;

use crate::cluster::Inner;
use crate::member::Member;
use crate::store::StoreError;

/// The key of the record with the names of the members that restart.
pub(crate) const KEY: &str = "restarts";
/// How often the record is read again if another member wrote first.
const ATTEMPTS: usize = 5;

/// Vetoes the shutdown of a member while too many others restart.
#[derive(Debug)]
pub(crate) struct RestartGuard(pub(crate) Weak<Inner>);

#[async_trait]
impl Guard for RestartGuard {
    async fn permit(&self, failure: &CriticalFailure) -> Result<(), Veto> {
        let Some(inner) = self.0.upgrade() else {
            return Ok(());
        };
        let check = inner.health.check(&failure.check);
        let budget = check.and_then(|check| check.spec.budget);
        for _ in 0..ATTEMPTS {
            match inner
                .membership
                .reserve_restart(inner.member(), &failure.check, budget)
                .await
            {
                Ok(permitted) => return permitted.map_err(Veto::new),
                Err(StoreError::Conflict) => {}
                Err(error) => {
                    let me = inner.member();
                    let answers = inner.membership.query_peers(me.clone()).await;
                    if answers.is_none_or(|answers| answers.len() == 1) {
                        return Err(Veto::new(format!("cannot see the other members: {error}")));
                    }
                    let members = inner.membership.members(me.clone());
                    let permitted = reserve_without_store(&me.id, &failure.check, &members, budget);
                    return permitted.map_err(Veto::new);
                }
            }
        }
        Err(Veto::new("other members are about to restart"))
    }
}

/// Adds `me` to the names of the members that restart because of `check`, or returns the reason to
/// wait. A member counts as restarting until it is ready again, and neither `check` nor a critical
/// one fails.
pub(crate) fn reserve(
    me: &str,
    check: &str,
    mut restarting: BTreeSet<String>,
    members: &[Member],
    budget: Option<Budget>,
) -> Result<BTreeSet<String>, String> {
    let is_back = |name: &String| {
        let mut members = members.iter().filter(|member| member.id == *name);
        // A check may count for liveness only, so that its member is still ready.
        members.any(|member| {
            member.ready
                && member.critical.is_empty()
                && !member.failing.iter().any(|it| it == check)
        })
    };
    restarting.retain(|name| !is_back(name));
    let others = restarting.iter().filter(|name| *name != me).count();
    let present = members.iter().filter(|member| member.is_present());
    let all: BTreeSet<_> = present
        .map(|member| &member.id)
        .chain(&restarting)
        .collect();
    // A restart may be the remedy, so one is always possible.
    let allowed = budget.map_or(1, |budget| budget.of(all.len()).max(1));
    if others >= allowed {
        return Err(format!(
            "{others} of {} members are restarting; at most {allowed} may restart at a time",
            all.len()
        ));
    }
    restarting.insert(me.to_owned());
    Ok(restarting)
}

/// Like [`reserve`], while the store does not answer. The members cannot agree on a list, so those
/// that fail restart in the order of their names.
fn reserve_without_store(
    me: &str,
    check: &str,
    members: &[Member],
    budget: Option<Budget>,
) -> Result<(), String> {
    let is_away = |member: &&Member| {
        let is_restarting = matches!(member.status, CheckStatus::Starting | CheckStatus::Stopping);
        is_restarting || !member.is_present()
    };
    let fails = |member: &&Member| member.failing.iter().any(|name| name == check);
    let mut before = members.iter().filter(|member| *member.id < *me);
    if let Some(first) = before.find(|member| fails(member) && !is_away(member)) {
        let first = &first.id;
        return Err(format!("the member `{first}` restarts first"));
    }
    let away = members.iter().filter(is_away);
    let away = away.map(|member| member.id.clone()).collect();
    reserve(me, check, away, members, budget).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_restart_within_the_budget() {
        let members = ["a", "b", "c", "d", "e"].map(|name| {
            let mut member = Member::missing(name.to_owned());
            member.status = health_core::CheckStatus::Healthy;
            // `d` and `e` are healthy, the others have the critical failure.
            member.ready = matches!(name, "d" | "e");
            member
        });
        let waits = "1 of 5 members are restarting; at most 1 may restart at a time";
        for (budget, restarting, expected) in [
            (None, "", Ok("a")),
            (None, "b", Err(waits)),
            (None, "d", Ok("a")),
            (None, "a", Ok("a")),
            (Some(0.4), "b", Ok("a b")),
            (
                Some(0.4),
                "b c",
                Err("2 of 5 members are restarting; at most 2 may restart at a time"),
            ),
            (Some(0.0), "", Ok("a")),
            // The member has a new name, or is not back yet.
            (
                None,
                "old",
                Err("1 of 6 members are restarting; at most 1 may restart at a time"),
            ),
        ] {
            let names = restarting.split_whitespace().map(str::to_owned).collect();
            let found = reserve("a", "db", names, &members, budget.map(Budget::new));
            let found = found.map(|names| names.into_iter().collect::<Vec<_>>().join(" "));
            let expected = expected.map(str::to_owned).map_err(str::to_owned);
            assert_eq!(found, expected, "{budget:?} {restarting}");
        }
    }

    #[test]
    fn without_the_store_the_first_that_fails_restarts() {
        // `-` is silent, `db` fails.
        for (members, permitted) in [
            ("a b:db c", true),
            ("a b:db c:db", true),
            ("a:db b:db c", false),
            ("a:- b:db c", false),
        ] {
            let members = members.split(' ').map(|text| {
                let (name, state) = text.split_once(':').unwrap_or((text, ""));
                let mut member = Member::missing(name.to_owned());
                if state != "-" {
                    member.status = CheckStatus::Healthy;
                }
                if state == "db" {
                    member.failing.push(state.to_owned());
                }
                member
            });
            let members: Vec<_> = members.collect();
            let found = reserve_without_store("b", "db", &members, None);
            assert_eq!(found.is_ok(), permitted, "{members:?}: {found:?}");
        }
    }
}

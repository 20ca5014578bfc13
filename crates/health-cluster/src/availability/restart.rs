//! Decides whether a member may restart after a critical failure. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use health_core::integration::util::HumanDuration;
use health_core::model::Budget;
use serde::{Deserialize, Serialize};

use crate::membership::member::{Fitness, Member, MemberId};
use crate::membership::member_list::Observed;
use crate::store::StoreError;

/// A reservation expires after 5 minutes, so that a restart that does not help cannot block the
/// other members.
const EXPIRY_MS: u64 = 300_000;
/// The first member without sight waits this long, so that a short outage of the store restarts
/// none.
const SHORTEST_WAIT: Duration = Duration::from_mins(1);
/// The last member without sight waits this long.
const LONGEST_WAIT: Duration = Duration::from_mins(5);

/// The members that restart, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Restarts {
    members: BTreeMap<String, Reservation>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reservation {
    check: String,
    unix_ms: u64,
    /// How many members were running or restarting.
    members: usize,
    /// The other members that were down or starting. Their return does not replace this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    away: BTreeSet<String>,
}

impl Reservation {
    fn age_ms(&self, unix_ms: u64) -> u64 {
        self.unix_ms.abs_diff(unix_ms)
    }

    /// Whether a new member has taken the place of this one, given those that are `running`.
    fn is_replaced(&self, running: &[&str]) -> bool {
        let counted = running.iter().filter(|name| !self.away.contains(**name));
        counted.count() >= self.members
    }

    /// Whether it is the turn of the other members, which lasts as long as the reservation did.
    fn has_just_expired(&self, unix_ms: u64) -> bool {
        (EXPIRY_MS..2 * EXPIRY_MS).contains(&self.age_ms(unix_ms))
    }
}

/// A member that wants to restart.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestartRequest<'a> {
    pub(crate) name: &'a str,
    pub(crate) check: &'a str,
    /// Whether a failure of the check can make the member unready.
    pub(crate) counts_for_readiness: bool,
    pub(crate) budget: Option<Budget>,
}

impl Restarts {
    /// Reserves a restart, or returns the reason to wait.
    pub(crate) fn reserve(
        &mut self,
        request: RestartRequest<'_>,
        others: &[Observed<'_>],
        unix_ms: u64,
    ) -> Result<(), String> {
        let running: Vec<&Member> = others
            .iter()
            .filter(|other| !is_away(other))
            .map(|other| other.member)
            .collect();
        if let Some(own) = self.members.get(request.name)
            && own.has_just_expired(unix_ms)
            && running.iter().any(|other| other.fails(request.check))
        {
            return Err("the last restart did not help; other members restart first".to_owned());
        }

        let mut names: Vec<&str> = running.iter().map(|other| &*other.id).collect();
        names.push(request.name);
        self.members.retain(|name, reservation| {
            let is_replaced = !names.contains(&&**name) && reservation.is_replaced(&names);
            reservation.age_ms(unix_ms) < EXPIRY_MS && !is_replaced
        });
        if self.members.contains_key(request.name) {
            return Ok(());
        }

        let absent = self
            .members
            .keys()
            .filter(|name| !names.contains(&&***name));
        let members = names.len() + absent.count();
        let outsiders = running.iter().filter(|other| !request.counts(other));
        request.check_limit(self.members.len(), members - outsiders.count())?;

        let away = others
            .iter()
            .map(|other| &other.member.id)
            .filter(|name| !names.contains(&&***name) && !self.members.contains_key(*name));
        let reservation = Reservation {
            check: request.check.to_owned(),
            unix_ms,
            members,
            away: away.cloned().collect(),
        };
        self.members.insert(request.name.to_owned(), reservation);
        Ok(())
    }

    /// Ends the reservation of `me` if it has recovered. Returns whether it still has one.
    pub(crate) fn release(&mut self, me: &Member) -> bool {
        self.members.retain(|name, reservation| {
            *name != me.id || me.fitness() != Fitness::Ready || me.fails(&reservation.check)
        });
        self.members.contains_key(&me.id)
    }
}

impl RestartRequest<'_> {
    /// Decides while the store is down. The members cannot agree on a list, so they restart in
    /// order of their names.
    pub(crate) fn decide_without_store(&self, others: &[Observed<'_>]) -> Result<(), String> {
        let mut restarting = 0;
        for other in others {
            let member = other.member;
            if is_away(other) || !other.is_fresh {
                restarting += 1;
            } else if member.id.as_str() < self.name && member.fails(self.check) {
                return Err(format!("the member `{}` restarts first", member.id));
            }
        }
        let counted = others.iter().filter(|other| self.counts(other.member));
        self.check_limit(restarting, counted.count() + 1)
    }

    /// Whether the member waits until it sees the others again, after the store has failed with
    /// `error` and no peer has responded.
    ///
    /// A check that counts for readiness may fail everywhere, for the same reason as the store. Any
    /// other check, such as that of the memory, must not wait for the end of an unrelated outage.
    pub(crate) fn needs_sight(&self, error: &StoreError) -> bool {
        // After a conflict the store works, and other members are reserving their restarts.
        self.counts_for_readiness || matches!(error, StoreError::Conflict)
    }

    /// Whether `other` is one of the members of which a budget allows its share to restart.
    fn counts(&self, other: &Member) -> bool {
        self.budget.is_none() || other.has_budget(self.check)
    }

    fn check_limit(&self, restarting: usize, members: usize) -> Result<(), String> {
        // A restart may be the remedy, so one is always possible.
        let allowed = self.budget.map_or(1, |budget| budget.of(members).max(1));
        if restarting < allowed {
            return Ok(());
        }
        Err(format!(
            "{restarting} of {members} members are restarting; at most {allowed} may restart at a time"
        ))
    }
}

/// The wait of a member without *sight*, which means that it reaches neither the store nor a peer.
///
/// Such members cannot take turns, so they spread their restarts in the order of their names. The
/// length is fixed at the start: a member that moved up as the others leave would follow them at
/// once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestartWait {
    since: Duration,
    length: Duration,
}

impl RestartWait {
    /// Begins the wait of `me`, given the last known `others`.
    pub(crate) fn new(me: &MemberId, others: &[MemberId], now: Duration) -> Self {
        let earlier = others.iter().filter(|other| *other < me).count();
        let length = match others.len() {
            0 => Duration::ZERO,
            count => {
                #[allow(clippy::cast_precision_loss, reason = "exact up to 2^53")]
                let share = earlier as f64 / count as f64;
                SHORTEST_WAIT + LONGEST_WAIT.saturating_sub(SHORTEST_WAIT).mul_f64(share)
            }
        };
        Self { since: now, length }
    }

    /// Permits the restart once the wait is over. The store has failed with `error`.
    pub(crate) fn decide(self, error: &StoreError, now: Duration) -> Result<(), String> {
        if now >= self.since + self.length {
            return Ok(());
        }
        let length = HumanDuration::rounded(self.length);
        Err(format!(
            "cannot see the other members, so the restart waits for {length}: {error}"
        ))
    }
}

fn is_away(other: &Observed<'_>) -> bool {
    other.is_silent || !other.member.is_running()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::member_list::tests::parse;

    fn request(name: &str, share: Option<f64>) -> RestartRequest<'_> {
        RestartRequest {
            name,
            check: "db",
            counts_for_readiness: true,
            budget: share.map(Budget::new),
        }
    }

    #[test]
    fn a_reservation_lasts_until_the_member_is_replaced_or_it_expires() {
        let waits = Err("1 of 3 members are restarting; at most 1 may restart at a time");
        let yields = Err("the last restart did not help; other members restart first");
        // `b` has reserved a restart at time 0.
        for (name, share, others, unix_ms, expected) in [
            ("a", None, "b:db c", 1, waits),
            ("a", None, "c", 1, waits),
            ("a", None, "b:- c d:new", 1, waits),
            ("a", Some(0.5), "b:db c", 1, Ok(())),
            ("x", None, "y z", 1, Ok(())),
            ("a", Some(0.0), "b:db c", EXPIRY_MS, Ok(())),
            ("b", None, "a:db c", 1, Ok(())),
            ("b", None, "a:db c", EXPIRY_MS, yields),
            ("b", None, "a c", EXPIRY_MS, Ok(())),
            ("b", None, "a:db c", 2 * EXPIRY_MS - 1, yields),
            ("b", None, "a:db c", 2 * EXPIRY_MS, Ok(())),
        ] {
            let mut restarts = Restarts::default();
            restarts
                .reserve(request("b", None), &parse("a c"), 0)
                .unwrap();
            let found = restarts.reserve(request(name, share), &parse(others), unix_ms);
            assert_eq!(found, expected.map_err(str::to_owned), "{name} {others}");
        }
    }

    #[test]
    fn a_member_that_returns_does_not_replace_another_one() {
        let mut restarts = Restarts::default();
        let reserve = |restarts: &mut Restarts, name, others| {
            restarts.reserve(request(name, Some(0.3)), &parse(others), 0)
        };
        reserve(&mut restarts, "a", "b c d e f").unwrap();
        reserve(&mut restarts, "b", "c d e f").unwrap();
        assert!(!restarts.release(parse("a")[0].member));
        reserve(&mut restarts, "c", "a d e f").unwrap();
        let veto = reserve(&mut restarts, "d", "a c e f").unwrap_err();
        assert!(veto.starts_with("2 of 6 members"), "{veto}");
    }

    #[test]
    fn only_a_new_member_replaces_one_that_restarts() {
        // `b` reserves a restart while it sees the first members.
        for (before, after, is_replaced) in [
            ("a:- c", "a", false),
            ("a:new c", "a", false),
            ("a:stop c", "a", false),
            ("a:- c", "d", true),
            ("a:- c", "a d", true),
        ] {
            let mut restarts = Restarts::default();
            restarts
                .reserve(request("b", None), &parse(before), 0)
                .unwrap();
            let found = restarts.reserve(request("c", None), &parse(after), 1);
            assert_eq!(found.is_ok(), is_replaced, "{before}; {after}");
        }
    }

    #[test]
    fn without_the_store_the_first_that_fails_restarts() {
        for (others, permitted) in [
            ("", true),
            ("a c", true),
            ("a c:db", true),
            // Two processes with one name must not wait for each other.
            ("b:db c", true),
            ("a:db c", false),
            ("a:old c", false),
        ] {
            let found = request("b", None).decide_without_store(&parse(others));
            assert_eq!(found.is_ok(), permitted, "{others}: {found:?}");
        }
    }

    #[test]
    fn without_the_store_the_budget_counts_all_members_that_have_it() {
        let veto = request("a", Some(0.5)).decide_without_store(&parse("b:- c:old d"));
        assert!(veto.unwrap_err().starts_with("2 of 4 members"));
        let veto = request("a", Some(0.5)).decide_without_store(&parse("b:- c:web d:web"));
        assert!(veto.unwrap_err().starts_with("1 of 2 members"));
    }

    #[test]
    fn without_sight_only_a_check_outside_of_readiness_may_restart() {
        for (counts_for_readiness, error, permitted) in [
            (false, StoreError::Unavailable("timeout".into()), true),
            (false, StoreError::Refused("read-only".into()), true),
            (false, StoreError::Conflict, false),
            (true, StoreError::Unavailable("timeout".into()), false),
            (true, StoreError::Refused("read-only".into()), false),
        ] {
            let request = RestartRequest {
                counts_for_readiness,
                ..request("a", None)
            };
            assert_eq!(
                request.needs_sight(&error),
                !permitted,
                "{request:?}: {error}"
            );
        }
    }

    #[test]
    fn without_sight_the_members_are_spread_over_minutes_one_to_five() {
        let id = |text: &str| {
            let (name, incarnation) = text.split_once('/').unwrap_or((text, ""));
            MemberId {
                name: name.to_owned(),
                incarnation: incarnation.to_owned(),
            }
        };
        let error = StoreError::Unavailable("timeout".into());
        let start = Duration::from_hours(1);
        for (me, others, seconds) in [
            ("a", "", 0),
            ("a", "b", 60),
            ("b", "a", 300),
            ("a", "b c", 60),
            ("b", "c a", 180),
            ("c", "a b", 300),
            ("b", "a c d e", 120),
            // Two processes with one name must not restart together.
            ("a/1", "a/2", 60),
            ("a/2", "a/1", 300),
        ] {
            let others: Vec<_> = others.split_whitespace().map(id).collect();
            let wait = RestartWait::new(&id(me), &others, start);
            let is_over = |second: &u64| {
                let now = start + Duration::from_secs(*second);
                wait.decide(&error, now).is_ok()
            };
            assert_eq!((0..600).find(is_over), Some(seconds), "{me} {others:?}");
        }
    }

    #[test]
    fn only_its_own_recovery_ends_the_reservation_of_a_member() {
        for (member, is_kept) in [("b", false), ("b:out", true), ("b:db", true), ("a", true)] {
            let mut restarts = Restarts::default();
            restarts
                .reserve(request("b", None), &parse("a c"), 0)
                .unwrap();
            restarts.release(parse(member)[0].member);
            assert_eq!(
                restarts.release(parse("b:new")[0].member),
                is_kept,
                "{member}"
            );
        }
    }
}

//! The state machine of one alert: pending, firing, escalated, resolved.
//!
//! During the cooldown after a report, changes of the alert are not reported, unless it becomes
//! worse.

use std::time::Duration;

use super::{AlertEvent, AlertKind};
use crate::alert::level::Level;
use crate::policy::LagPolicy;

/// A prediction that no longer holds is resolved after this time at the latest.
const MAX_PREDICTION_RESOLVE_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AlertPhase {
    #[default]
    Clear,
    /// The condition holds, but not yet for long enough.
    Pending { is_reported: bool },
    Firing {
        /// Since when the condition no longer holds.
        clear_since: Option<Duration>,
    },
}

/// The alert of one kind of one follower.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AlertState {
    phase: AlertPhase,
    level: Level,
    /// Since when the condition holds.
    since: Duration,
    /// The time and level of the last report. A report of a pending alert counts as normal.
    reported: Option<(Duration, Level)>,
}

impl AlertState {
    /// The severity of the condition.
    pub(crate) fn level(&self) -> Level {
        self.level
    }

    /// Since when the condition holds, and whether the alert fires; `None` if it is clear.
    pub(crate) fn active(&self) -> Option<(Duration, bool)> {
        let is_firing = matches!(self.phase, AlertPhase::Firing { .. });
        (self.phase != AlertPhase::Clear).then_some((self.since, is_firing))
    }

    /// Updates the alert at `now`. `condition` is its level, or `None` if it does not hold. Returns
    /// the event to report.
    pub(crate) fn update(
        &mut self,
        kind: AlertKind,
        condition: Option<Level>,
        now: Duration,
        policy: &LagPolicy,
    ) -> Option<AlertEvent> {
        match (self.phase, condition) {
            (AlertPhase::Clear, None) => None,
            (AlertPhase::Clear, Some(level)) => {
                self.phase = AlertPhase::Pending { is_reported: false };
                self.since = now;
                self.confirm(kind, level, now, policy)
            }
            (AlertPhase::Pending { .. }, Some(level)) => self.confirm(kind, level, now, policy),
            (AlertPhase::Pending { .. }, None) => self.end(),
            (AlertPhase::Firing { .. }, Some(level)) => self.escalate(level, now, policy),
            (AlertPhase::Firing { clear_since }, None) => {
                let since = clear_since.unwrap_or(now);
                let clear_since = Some(since);
                self.phase = AlertPhase::Firing { clear_since };
                let is_over = now.saturating_sub(since) >= resolve_after(kind, policy);
                if is_over { self.end() } else { None }
            }
        }
    }

    /// Fires a pending alert whose condition has held for long enough.
    fn confirm(
        &mut self,
        kind: AlertKind,
        level: Level,
        now: Duration,
        policy: &LagPolicy,
    ) -> Option<AlertEvent> {
        self.level = level;
        let has_held = now.saturating_sub(self.since) >= pending(kind, level, policy);
        if has_held && !self.is_suppressed(level, now, policy) {
            self.phase = AlertPhase::Firing { clear_since: None };
            self.reported = Some((now, level));
            return Some(AlertEvent::Firing);
        }
        let is_reported = self.phase == AlertPhase::Pending { is_reported: true };
        if is_reported || self.is_cooling_down(now, policy) {
            return None;
        }
        self.phase = AlertPhase::Pending { is_reported: true };
        self.reported = Some((now, Level::Normal));
        Some(AlertEvent::Pending)
    }

    /// Escalates a firing alert that became worse.
    fn escalate(&mut self, level: Level, now: Duration, policy: &LagPolicy) -> Option<AlertEvent> {
        self.phase = AlertPhase::Firing { clear_since: None };
        if level > self.level {
            self.level = level;
            self.reported = Some((now, level));
            return Some(AlertEvent::Escalated);
        }
        // After a cooldown at a lower level the alert may escalate again.
        if !self.is_suppressed(level, now, policy) {
            self.level = level;
        }
        None
    }

    fn is_cooling_down(&self, now: Duration, policy: &LagPolicy) -> bool {
        let is_recent = |(at, _)| now.saturating_sub(at) < policy.cooldown;
        self.reported.is_some_and(is_recent)
    }

    /// Whether an alert as bad as this was reported within the cooldown.
    fn is_suppressed(&self, level: Level, now: Duration, policy: &LagPolicy) -> bool {
        let was_as_bad = self.reported.is_some_and(|(_, worst)| level <= worst);
        was_as_bad && self.is_cooling_down(now, policy)
    }

    /// Ends the alert, even if its condition still holds.
    pub(crate) fn end(&mut self) -> Option<AlertEvent> {
        let phase = std::mem::take(&mut self.phase);
        let is_reported = !matches!(
            phase,
            AlertPhase::Clear | AlertPhase::Pending { is_reported: false }
        );
        is_reported.then_some(AlertEvent::Resolved)
    }
}

/// How long a condition must hold before its alert fires. A stall, silence and a prediction have been
/// confirmed already, and a critical lag does not wait.
fn pending(kind: AlertKind, level: Level, policy: &LagPolicy) -> Duration {
    match (kind, level) {
        (AlertKind::Lag, Level::Critical)
        | (AlertKind::Stalled | AlertKind::NoData | AlertKind::PredictedBreach, _) => {
            Duration::ZERO
        }
        _ => policy.pending,
    }
}

fn resolve_after(kind: AlertKind, policy: &LagPolicy) -> Duration {
    match kind {
        AlertKind::PredictedBreach => policy.resolve_after.min(MAX_PREDICTION_RESOLVE_TIME),
        _ => policy.resolve_after,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn policy() -> LagPolicy {
        LagPolicy::default()
    }

    fn condition(letter: char) -> Option<Level> {
        match letter {
            'w' => Some(Level::Warning),
            'c' => Some(Level::Critical),
            _ => None,
        }
    }

    /// The events that are reported for a series of levels, one letter for each second: `.` normal,
    /// `w` warning, `c` critical.
    fn reports(kind: AlertKind, levels: &str) -> String {
        let mut alert = AlertState::default();
        let mut words = Vec::new();
        for (second, letter) in (0..).zip(levels.chars()) {
            let condition = condition(letter);
            let event = alert.update(kind, condition, Duration::from_secs(second), &policy());
            words.extend(event.map(|event| format!("{second}:{}", event.name())));
        }
        words.join(" ")
    }

    #[test]
    fn an_alert_is_pending_fires_escalates_and_resolves() {
        use AlertKind::{FollowerAhead, Lag, NoData, PredictedBreach, Stalled};
        let dots = |n| ".".repeat(n);
        for (kind, levels, expected) in [
            (Lag, "ww.".to_owned(), "0:pending 2:resolved"),
            (Lag, "ww.ww.ww.".to_owned(), "0:pending 2:resolved"),
            (Lag, "ww.www".to_owned(), "0:pending 2:resolved 5:firing"),
            (Lag, "wwww".to_owned(), "0:pending 2:firing"),
            (
                Lag,
                format!("www{}", dots(10)),
                "0:pending 2:firing 8:resolved",
            ),
            // Clear for less than the time to resolve: the alert goes on.
            (
                Lag,
                "www....w......".to_owned(),
                "0:pending 2:firing 13:resolved",
            ),
            (Lag, "c".to_owned(), "0:firing"),
            (Lag, "wc".to_owned(), "0:pending 1:firing"),
            (Lag, "wwwc".to_owned(), "0:pending 2:firing 3:escalated"),
            (Lag, "wwwcwcwc".to_owned(), "0:pending 2:firing 3:escalated"),
            (Stalled, "c".to_owned(), "0:firing"),
            (NoData, format!("c{}", dots(6)), "0:firing 6:resolved"),
            (FollowerAhead, "c.".to_owned(), "0:pending 1:resolved"),
            (FollowerAhead, "ccc".to_owned(), "0:pending 2:firing"),
            (PredictedBreach, "www..".to_owned(), "0:firing 4:resolved"),
        ] {
            assert_eq!(reports(kind, &levels), expected, "{kind:?} {levels}");
        }
    }

    #[test]
    fn the_cooldown_suppresses_repeated_alerts_and_never_a_worse_one() {
        let quiet = ".".repeat(10);
        let flaps = format!("www{quiet}").repeat(4);
        assert_eq!(
            reports(AlertKind::Lag, &flaps),
            "0:pending 2:firing 8:resolved",
            "52 s of flaps"
        );
        let again = format!("{}www", flaps + &quiet);
        assert_eq!(
            reports(AlertKind::Lag, &again),
            "0:pending 2:firing 8:resolved 62:pending 64:firing"
        );
        let worse = format!("www{quiet}wc");
        assert_eq!(
            reports(AlertKind::Lag, &worse),
            "0:pending 2:firing 8:resolved 14:firing"
        );
        let held = format!("c{quiet}{}", "c".repeat(60));
        assert_eq!(
            reports(AlertKind::Lag, &held),
            "0:firing 6:resolved 60:firing",
            "a condition that still holds after the cooldown fires"
        );
    }

    #[test]
    fn an_alert_may_escalate_again_after_a_cooldown_at_a_lower_level() {
        let levels = format!("wwwc{}c", "w".repeat(61));
        assert_eq!(
            reports(AlertKind::Lag, &levels),
            "0:pending 2:firing 3:escalated 65:escalated"
        );
    }

    #[test]
    fn an_alert_that_is_ended_is_resolved_if_it_was_reported() {
        let mut alert = AlertState::default();
        assert_eq!(alert.end(), None);
        let step = |alert: &mut AlertState, second| {
            let now = Duration::from_secs(second);
            alert.update(AlertKind::Lag, Some(Level::Warning), now, &policy())
        };
        step(&mut alert, 0);
        assert_eq!(alert.end(), Some(AlertEvent::Resolved));
        assert_eq!((alert.end(), alert.active()), (None, None));
    }

    proptest! {
        /// A cooldown passes between two firings unless the later one is worse.
        #[test]
        fn firing_and_resolved_alternate_and_no_critical_lag_goes_unreported(levels in "[.wc]{0,300}") {
            let mut fires = false;
            let mut last: Option<(Duration, Level)> = None;
            let mut alert = AlertState::default();
            for (second, letter) in (0..).zip(levels.chars()) {
                let now = Duration::from_secs(second);
                let condition = condition(letter);
                let event = alert.update(AlertKind::Lag, condition, now, &policy());
                match event {
                    Some(AlertEvent::Firing) => {
                        prop_assert!(!fires);
                        let level = alert.level();
                        if let Some((at, worst)) = last {
                            prop_assert!(level > worst || now.saturating_sub(at) >= policy().cooldown);
                        }
                        fires = true;
                        last = Some((now, level));
                    }
                    Some(AlertEvent::Escalated) => {
                        prop_assert!(fires);
                        last = Some((now, Level::Critical));
                    }
                    Some(AlertEvent::Resolved) => fires = false,
                    _ => {}
                }
                prop_assert_eq!(fires, alert.active().is_some_and(|(_, firing)| firing));
                if letter == 'c' {
                    let is_reported = last.is_some_and(|(at, level)| {
                        level == Level::Critical
                            && (fires || now.saturating_sub(at) < policy().cooldown)
                    });
                    prop_assert!(is_reported, "at {}", second);
                }
            }
        }
    }
}

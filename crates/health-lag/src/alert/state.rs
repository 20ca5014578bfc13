//! The state machine of one alert: it fires, cools down and resolves.

use std::time::Duration;

use super::{AlertEvent, AlertKind};
use crate::alert::level::Level;

/// Samples must show a noisy condition for this time before its alert fires.
pub(crate) const CONFIRM_TIME: Duration = Duration::from_secs(2);
/// An alert resolves once its condition has been over for this time.
const RESOLVE_TIME: Duration = Duration::from_secs(5);
const PREDICTION_RESOLVE_TIME: Duration = Duration::from_secs(1);

/// The alert of one kind of one follower.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AlertState {
    is_firing: bool,
    /// Since when the condition has held without an alert, or has been over during one.
    pending_since: Option<Duration>,
    /// The level at which the alert last fired. After the cooldown, it is lowered if the condition
    /// has improved.
    level: Level,
    fired_at: Option<Duration>,
}

impl AlertState {
    /// The severity of the alert.
    pub(crate) fn level(&self) -> Level {
        self.level
    }

    pub(crate) fn is_critical(&self) -> bool {
        self.is_firing && self.level == Level::Critical
    }

    /// Lets the alert fire again at once.
    pub(crate) fn end_cooldown(&mut self) {
        self.fired_at = None;
    }

    /// Updates the alert at `now`, and returns the event to report. `condition` is its level, or
    /// `None` if it does not hold.
    pub(crate) fn update(
        &mut self,
        kind: AlertKind,
        condition: Option<Level>,
        now: Duration,
        last_sample: Duration,
        cooldown: Duration,
    ) -> Option<AlertEvent> {
        let Some(level) = condition else {
            return self.resolve(kind, now);
        };
        let is_cooling_down = self.fired_at.is_some_and(|at| now < at + cooldown);
        let is_worse = level > self.level;
        if self.is_firing {
            self.pending_since = None;
            if !is_worse && !is_cooling_down {
                self.level = level;
            }
            return is_worse.then(|| self.fire(level, now));
        }

        let since = *self.pending_since.get_or_insert(now);
        // Only a later sample confirms the condition. Elapsed time does not, because samples may be
        // rare.
        let is_confirmed = !is_noisy(kind, level) || last_sample >= since + CONFIRM_TIME;
        (is_confirmed && (is_worse || !is_cooling_down)).then(|| self.fire(level, now))
    }

    fn fire(&mut self, level: Level, now: Duration) -> AlertEvent {
        self.is_firing = true;
        self.pending_since = None;
        self.level = level;
        self.fired_at = Some(now);
        AlertEvent::Firing
    }

    /// Ends the alert once its condition has been over for long enough.
    fn resolve(&mut self, kind: AlertKind, now: Duration) -> Option<AlertEvent> {
        let wait = match kind {
            AlertKind::PredictedBreach => PREDICTION_RESOLVE_TIME,
            _ => RESOLVE_TIME,
        };
        if self.is_firing && now < *self.pending_since.get_or_insert(now) + wait {
            return None;
        }
        self.end()
    }

    /// Ends the alert, even if its condition still holds.
    pub(crate) fn end(&mut self) -> Option<AlertEvent> {
        self.pending_since = None;
        std::mem::take(&mut self.is_firing).then_some(AlertEvent::Resolved)
    }
}

/// Whether one sample can cause the condition by chance. A stall, silence and a prediction have
/// been confirmed already, and a critical lag does not wait.
fn is_noisy(kind: AlertKind, level: Level) -> bool {
    matches!(
        (kind, level),
        (AlertKind::Lag, Level::Warning) | (AlertKind::FollowerAhead, _)
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const COOLDOWN: Duration = Duration::from_secs(60);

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
            let now = Duration::from_secs(second);
            let event = alert.update(kind, condition, now, now, COOLDOWN);
            words.extend(event.map(|event| format!("{second}:{}", event.as_str())));
        }
        words.join(" ")
    }

    #[test]
    fn an_alert_fires_once_it_is_confirmed_and_again_if_it_becomes_worse() {
        use AlertKind::{FollowerAhead, Lag, NoData, PredictedBreach, Stalled};
        let dots = |n| ".".repeat(n);
        for (kind, levels, expected) in [
            (Lag, "ww.".to_owned(), ""),
            (Lag, "ww.ww.ww.".to_owned(), ""),
            (Lag, "ww.www".to_owned(), "5:firing"),
            (Lag, "wwww".to_owned(), "2:firing"),
            (Lag, format!("www{}", dots(10)), "2:firing 8:resolved"),
            // Clear for less than the time to resolve: the alert goes on.
            (Lag, "www....w......".to_owned(), "2:firing 13:resolved"),
            (Lag, "c".to_owned(), "0:firing"),
            (Lag, "wc".to_owned(), "1:firing"),
            (Lag, "wwwc".to_owned(), "2:firing 3:firing"),
            (Lag, "wwwcwcwc".to_owned(), "2:firing 3:firing"),
            (Stalled, "c".to_owned(), "0:firing"),
            (NoData, format!("c{}", dots(6)), "0:firing 6:resolved"),
            (FollowerAhead, "c.".to_owned(), ""),
            (FollowerAhead, "ccc".to_owned(), "2:firing"),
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
            "2:firing 8:resolved",
            "52 s of flaps"
        );
        let again = format!("{}www", flaps + &quiet);
        assert_eq!(
            reports(AlertKind::Lag, &again),
            "2:firing 8:resolved 64:firing"
        );
        let worse = format!("www{quiet}wc");
        assert_eq!(
            reports(AlertKind::Lag, &worse),
            "2:firing 8:resolved 14:firing"
        );
        let held = format!("c{quiet}{}", "c".repeat(60));
        assert_eq!(
            reports(AlertKind::Lag, &held),
            "0:firing 6:resolved 60:firing",
            "a condition that still holds after the cooldown fires"
        );
    }

    #[test]
    fn an_alert_may_become_critical_again_after_a_cooldown_at_a_lower_level() {
        let levels = format!("wwwc{}c", "w".repeat(61));
        assert_eq!(
            reports(AlertKind::Lag, &levels),
            "2:firing 3:firing 65:firing"
        );
    }

    #[test]
    fn an_alert_that_is_ended_is_resolved_if_it_was_reported() {
        let mut alert = AlertState::default();
        assert_eq!(alert.end(), None);
        let mut start = |level| {
            let now = Duration::ZERO;
            alert.update(AlertKind::Lag, Some(level), now, now, COOLDOWN);
            [alert.end(), alert.end()]
        };
        assert_eq!(start(Level::Warning), [None, None]);
        assert_eq!(start(Level::Critical), [Some(AlertEvent::Resolved), None]);
    }

    proptest! {
        /// A cooldown passes between two firings unless the later one is worse.
        #[test]
        fn only_a_firing_alert_resolves_and_no_critical_lag_goes_unreported(levels in "[.wc]{0,300}") {
            let mut fires = false;
            let mut last: Option<(Duration, Level)> = None;
            let mut alert = AlertState::default();
            for (second, letter) in (0..).zip(levels.chars()) {
                let now = Duration::from_secs(second);
                let condition = condition(letter);
                let event = alert.update(AlertKind::Lag, condition, now, now, COOLDOWN);
                match event {
                    Some(AlertEvent::Firing) => {
                        prop_assert!(!fires || letter == 'c');
                        let level = alert.level();
                        if let Some((at, worst)) = last {
                            prop_assert!(level > worst || now.saturating_sub(at) >= COOLDOWN);
                        }
                        fires = true;
                        last = Some((now, level));
                    }
                    Some(AlertEvent::Resolved) => {
                        prop_assert!(fires);
                        fires = false;
                    }
                    None => {}
                }
                prop_assert_eq!(fires, alert.is_firing);
                if letter == 'c' {
                    let is_reported = last.is_some_and(|(at, level)| {
                        level == Level::Critical
                            && (fires || now.saturating_sub(at) < COOLDOWN)
                    });
                    prop_assert!(is_reported, "at {}", second);
                }
            }
        }
    }
}

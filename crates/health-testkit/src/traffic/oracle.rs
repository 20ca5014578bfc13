//! Compares the readiness of a node with what the requests of its service have experienced. Pure.
//!
//! The oracle knows nothing of the check. Besides the requests, it is only told when the server was
//! out of order, because a request cannot tell that from a long wait. All times are in seconds.

use std::ops::Range;

use health_core::CheckStatus;

use super::client::Failure;

/// Successes that are closer together than this mean that the service is working, even if requests
/// between them have failed.
const MIN_GAP: f64 = 3.0;
/// For how long a pool may serve nothing before its node may be unready.
const STUCK_AFTER: f64 = 60.0;

/// What was recorded for one node.
#[derive(Clone, Debug)]
pub(super) struct Timeline {
    /// In the order of their ends. A quiet service has none.
    pub(super) requests: Vec<Request>,
    /// From the start of the node.
    pub(super) samples: Vec<Sample>,
    pub(super) event: Range<f64>,
    /// Whether the server was out of order during the event.
    pub(super) is_outage: bool,
    /// How many logins of other clients have failed at the end of the event.
    pub(super) refused_logins: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) sent: f64,
    pub(super) ended: f64,
    pub(super) result: Result<(), Failure>,
}

#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) time: f64,
    pub(super) is_ready: bool,
    pub(super) status: CheckStatus,
    /// What the check says. It is only printed.
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// How soon a node is unready when all requests fail.
    pub(super) failure: f64,
    /// How soon a node is unready when all requests only wait.
    pub(super) no_progress: f64,
    /// How soon a node is ready after its start, or after requests succeed again.
    pub(super) recovery: f64,
    /// Whether a check that is degraded has noticed that all requests fail.
    pub(super) degraded_suffices: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// While the server works, and requests succeed or only wait, the node stays ready. A pool that
    /// serves nothing for a minute is the exception.
    StaysReady,
    /// When all requests fail, the node is unready within the documented time, or degraded where
    /// that suffices.
    BecomesUnready,
    /// The node is ready soon after requests succeed again.
    BecomesReady,
}

/// A run of samples that break one rule.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Violation {
    pub(super) rule: Rule,
    pub(super) time: Range<f64>,
    /// The message of the first sample.
    pub(super) message: String,
}

/// A time in which no request has succeeded.
#[derive(Clone, Debug)]
pub(super) struct Gap {
    /// It ends at infinity if no request has succeeded since.
    pub(super) time: Range<f64>,
    /// When the server broke down, or else when the first request got an error. `None` if the
    /// requests have only waited.
    pub(super) failing_since: Option<f64>,
}

impl Gap {
    fn allows_unready(&self, time: f64, limits: Limits) -> bool {
        let start = self.failing_since.unwrap_or(self.time.start + STUCK_AFTER);
        start < self.time.end && (start..self.time.end + limits.recovery).contains(&time)
    }

    /// The node may see the recovery before the first request does.
    fn requires_unready(&self, time: f64, limits: Limits) -> bool {
        const LEAD: f64 = 10.0;
        let start = match self.failing_since {
            Some(since) => since + limits.failure,
            None => self.time.start + limits.no_progress,
        };
        (start..self.time.end - LEAD).contains(&time)
    }
}

impl Timeline {
    pub(super) fn gaps(&self) -> Vec<Gap> {
        if self.requests.is_empty() {
            // A request of the quiet service could have succeeded except during an outage.
            return Vec::from_iter(self.is_outage.then(|| Gap {
                time: self.event.clone(),
                failing_since: Some(self.event.start),
            }));
        }

        let first_sent = self.requests.iter().map(|each| each.sent).reduce(f64::min);
        let successes = self.requests.iter().filter(|each| each.result.is_ok());
        let mut bounds = vec![first_sent.unwrap_or(0.0)];
        bounds.extend(successes.map(|request| request.ended));
        // The recording ends between two successes, unless the service has not recovered.
        let end = self.samples.last().map_or(0.0, |sample| sample.time);
        if bounds
            .last()
            .is_some_and(|last| end - last >= 2.0 * MIN_GAP)
        {
            bounds.push(f64::INFINITY);
        }

        bounds
            .array_windows()
            .filter(|[start, end]| end - start >= MIN_GAP)
            .map(|&[start, end]| Gap {
                time: start..end,
                failing_since: self.failing_since(&(start..end)),
            })
            .collect()
    }

    fn failing_since(&self, gap: &Range<f64>) -> Option<f64> {
        if self.is_outage && gap.start < self.event.end && self.event.start < gap.end {
            return Some(gap.start.max(self.event.start));
        }
        let errors = self.requests.iter();
        let errors = errors.filter(|request| request.result == Err(Failure::Error));
        errors.map(|error| error.ended).find(|at| gap.contains(at))
    }

    pub(super) fn violations(&self, limits: Limits) -> Vec<Violation> {
        let gaps = self.gaps();
        let started = self.samples.first().map_or(0.0, |sample| sample.time);
        let mut violations: Vec<Violation> = Vec::new();
        let mut previous = None;
        // Whether the node has been unready ever since it was allowed to be.
        let mut is_recovering = false;

        for sample in &self.samples {
            let time = sample.time;
            let may_be_unready = time < started + limits.recovery
                || gaps.iter().any(|gap| gap.allows_unready(time, limits));
            is_recovering = !sample.is_ready && (is_recovering || may_be_unready);

            let broken = if sample.is_ready {
                let is_late = gaps.iter().any(|gap| gap.requires_unready(time, limits));
                let has_warned = limits.degraded_suffices && sample.status == CheckStatus::Degraded;
                (is_late && !has_warned).then_some(Rule::BecomesUnready)
            } else if may_be_unready {
                None
            } else if is_recovering {
                Some(Rule::BecomesReady)
            } else {
                Some(Rule::StaysReady)
            };

            match (broken, violations.last_mut()) {
                (Some(_), Some(last)) if broken == previous => last.time.end = time,
                (Some(rule), _) => violations.push(Violation {
                    rule,
                    time: time..time,
                    message: sample.message.clone(),
                }),
                (None, _) => {}
            }
            previous = broken;
        }
        violations
    }
}

#[cfg(test)]
mod tests {
    use super::Rule::{BecomesReady, BecomesUnready, StaysReady};
    use super::*;

    const LIMITS: Limits = Limits {
        failure: 10.0,
        no_progress: 71.0,
        recovery: 10.0,
        degraded_suffices: false,
    };

    /// What happens to the requests from second 20 on.
    #[derive(Clone, Copy, Debug)]
    enum Trouble {
        Timeouts,
        Errors,
        EveryOtherError,
        /// Timeouts, while the server is out of order.
        Outage,
    }

    /// A request ends in each of 200 seconds. The last success before the trouble is at 19 s.
    fn timeline(trouble: Trouble, until: u32, unready: &Range<u32>) -> Timeline {
        let request = |second: u32| Request {
            sent: f64::from(second),
            ended: f64::from(second),
            result: match trouble {
                _ if !(20..until).contains(&second) => Ok(()),
                Trouble::EveryOtherError if second.is_multiple_of(2) => Ok(()),
                Trouble::Errors | Trouble::EveryOtherError => Err(Failure::Error),
                Trouble::Timeouts | Trouble::Outage => Err(Failure::Timeout),
            },
        };
        let sample = |second| Sample {
            time: f64::from(second),
            is_ready: !unready.contains(&second),
            status: CheckStatus::Healthy,
            message: format!("at {second}"),
        };
        Timeline {
            requests: (0..200).map(request).collect(),
            samples: (0..200).map(sample).collect(),
            event: 20.0..f64::from(until),
            is_outage: matches!(trouble, Trouble::Outage),
            refused_logins: 0,
        }
    }

    #[test]
    fn a_degraded_check_counts_only_where_that_suffices() {
        for (degraded_suffices, degraded, is_late) in [
            (true, 30..65, false),
            (true, 35..65, true),
            (false, 30..65, true),
        ] {
            let mut timeline = timeline(Trouble::Errors, 65, &(0..0));
            for sample in &mut timeline.samples[degraded] {
                sample.status = CheckStatus::Degraded;
            }
            let limits = Limits {
                degraded_suffices,
                ..LIMITS
            };
            assert_eq!(!timeline.violations(limits).is_empty(), is_late);
        }
    }

    #[test]
    fn a_quiet_service_may_be_unready_only_for_an_outage() {
        for (trouble, unready, expected) in [
            (Trouble::Timeouts, 0..10, None),
            (Trouble::Timeouts, 0..200, Some(BecomesReady)),
            (Trouble::Timeouts, 22..30, Some(StaysReady)),
            (Trouble::Outage, 22..30, None),
            (Trouble::Outage, 22..200, Some(BecomesReady)),
        ] {
            let mut timeline = timeline(trouble, 21, &unready);
            timeline.requests.clear();
            let broken = timeline.violations(LIMITS).first().map(|first| first.rule);
            assert_eq!(broken, expected, "{trouble:?}, unready in {unready:?}");
        }
    }

    #[test]
    fn readiness_is_judged_by_the_requests() {
        use Trouble::{Errors, EveryOtherError, Outage, Timeouts};

        for (trouble, until, unready, expected) in [
            // Nothing happens.
            (Errors, 20, 0..0, None),
            (Errors, 20, 50..53, Some((StaysReady, 50, 52))),
            // The node starts.
            (Errors, 20, 0..10, None),
            (Errors, 20, 0..41, Some((BecomesReady, 10, 40))),
            // Requests only wait, for less than a minute.
            (Timeouts, 65, 0..0, None),
            (Timeouts, 65, 30..66, Some((StaysReady, 30, 65))),
            (Timeouts, 75, 80..82, Some((StaysReady, 80, 81))),
            // The pool serves nothing for longer.
            (Timeouts, 120, 79..125, None),
            (Timeouts, 120, 90..125, None),
            (Timeouts, 120, 70..125, Some((StaysReady, 70, 78))),
            (Timeouts, 120, 95..125, Some((BecomesUnready, 90, 94))),
            // The same wait is a failure if the server is out of order.
            (Outage, 65, 30..66, None),
            (Outage, 65, 0..0, Some((BecomesUnready, 30, 54))),
            (Outage, 24, 0..0, None),
            (Outage, 24, 22..30, None),
            // All requests fail.
            (Errors, 65, 21..75, None),
            (Errors, 65, 30..55, None),
            (Errors, 65, 35..66, Some((BecomesUnready, 30, 34))),
            (Errors, 65, 30..45, Some((BecomesUnready, 45, 54))),
            (Errors, 65, 30..80, Some((BecomesReady, 75, 79))),
            (Errors, 65, 15..66, Some((StaysReady, 15, 19))),
            (Errors, 200, 30..200, None),
            (Errors, 200, 30..195, Some((BecomesUnready, 195, 199))),
            // Some requests fail.
            (EveryOtherError, 65, 0..0, None),
            (EveryOtherError, 65, 30..50, Some((StaysReady, 30, 49))),
        ] {
            let expected = expected.map(|(rule, start, end)| Violation {
                rule,
                time: f64::from(start)..f64::from(end),
                message: format!("at {start}"),
            });
            assert_eq!(
                timeline(trouble, until, &unready).violations(LIMITS),
                expected.as_slice(),
                "{trouble:?} until {until}, unready in {unready:?}"
            );
        }
    }
}

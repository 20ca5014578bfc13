//! Turns `Seconds_Behind_Source` into a lower bound of the lag.
//!
//! The server counts from the start of the statement that the replica is applying, so the value
//! includes the time that this statement waited on the primary. A real lag grows no faster than the
//! clock. But MariaDB also reports zero while it waits for a slow link, so a jump can be real. It
//! counts as far as the link has been slow, or once a second transaction confirms it.

use std::time::{Duration, Instant};

use crate::replication::{Channel, LogPosition};

/// Even behind a slow link, a poll can fall between two transactions.
const POLLS_TO_END_CONGESTION: u32 = 4;

/// A period in which the replica keeps waiting for the rest of a transaction.
#[derive(Clone, Copy, Debug)]
struct Congestion {
    since: Instant,
    /// The consecutive polls that have found neither such a wait nor a lag.
    clear_polls: u32,
}

/// A lag, and the position that the replica had executed at that time.
#[derive(Clone, Debug)]
struct Observation {
    lag: Duration,
    at: Instant,
    executed: LogPosition,
}

impl Observation {
    /// The largest value to which the lag can have grown.
    fn grown(&self, now: Instant) -> Duration {
        self.lag.saturating_add(self.age(now))
    }

    fn age(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.at)
    }

    /// Whether `later` is another transaction that was late for most of the same time.
    fn is_confirmed_by(&self, later: &Self) -> bool {
        self.executed != later.executed && self.age(later.at) <= self.lag.min(later.lag) / 2
    }
}

/// The reports of one channel.
#[derive(Debug, Default)]
pub(super) struct ReportedLag {
    /// The most that the lag can have been at the last report.
    limit: Option<Observation>,
    /// The last report that was not zero.
    last_late: Option<Observation>,
    congestion: Option<Congestion>,
}

impl ReportedLag {
    /// Returns the part of the channel's reported lag for which there is evidence.
    pub(super) fn observe(&mut self, channel: &Channel, now: Instant) -> Option<Duration> {
        let report = Observation {
            lag: Duration::from_secs(channel.seconds_behind?),
            at: now,
            executed: channel.executed.clone(),
        };

        let previous = self.limit.take();
        let by_clock = previous.as_ref().map(|limit| limit.grown(now));
        let by_clock = by_clock.unwrap_or(report.lag);
        let confirmed = self.last_late.as_ref();
        let confirmed = confirmed.filter(|earlier| earlier.is_confirmed_by(&report));
        let confirmed = confirmed.map_or(Duration::ZERO, |earlier| earlier.grown(now));
        let congested = self.observe_link(channel, now);
        let lag = report.lag.min(by_clock.max(confirmed).max(congested));

        // A transaction that is still arriving ages, whatever the server reports meanwhile.
        let is_unfinished = channel.received != channel.executed
            && previous.is_some_and(|limit| limit.executed == channel.executed);
        self.limit = Some(Observation {
            lag: if is_unfinished {
                by_clock.max(lag)
            } else {
                lag
            },
            ..report.clone()
        });
        if !report.lag.is_zero() {
            self.last_late = Some(report);
        }
        Some(lag)
    }

    /// Returns for how long the link has been slower than the replica.
    fn observe_link(&mut self, channel: &Channel, now: Instant) -> Duration {
        let reports_zero = channel.seconds_behind == Some(0);
        if reports_zero && channel.waits_for_events && channel.received != channel.executed {
            self.congestion = Some(Congestion {
                since: self.congestion.map_or(now, |congestion| congestion.since),
                clear_polls: 0,
            });
        } else if reports_zero && let Some(congestion) = &mut self.congestion {
            congestion.clear_polls += 1;
        }

        self.congestion
            .take_if(|congestion| congestion.clear_polls >= POLLS_TO_END_CONGESTION);
        self.congestion.map_or(Duration::ZERO, |congestion| {
            now.saturating_duration_since(congestion.since)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second, the received and the executed offset, the server's report, and the expected lag.
    type Poll = (u64, u64, u64, u64, u64);

    fn assert_lags(polls: &[Poll]) {
        let origin = health_connection::now();
        let position = |offset| LogPosition {
            offset,
            ..LogPosition::default()
        };
        let mut reported = ReportedLag::default();
        for &(second, received, executed, report, expected) in polls {
            let channel = Channel {
                received: position(received),
                executed: position(executed),
                seconds_behind: Some(report),
                waits_for_events: report == 0,
                ..Channel::default()
            };
            let lag = reported.observe(&channel, origin + Duration::from_secs(second));
            assert_eq!(lag, Some(Duration::from_secs(expected)), "second {second}");
        }
    }

    #[test]
    fn statements_that_waited_on_the_primary_count_from_their_arrival() {
        assert_lags(&[
            (0, 1, 1, 0, 0),
            (45, 1, 1, 0, 0),
            (46, 2, 1, 46, 1),
            (47, 2, 1, 47, 2),
            (48, 3, 2, 2, 2),
            (49, 3, 3, 0, 0),
            // The primary is busy now.
            (95, 50, 50, 0, 0),
            (96, 60, 55, 46, 1),
            (97, 70, 55, 47, 2),
            (98, 80, 80, 0, 0),
            (139, 90, 90, 0, 0),
            (140, 95, 92, 42, 1),
        ]);
    }

    #[test]
    fn a_large_transaction_ages_while_a_slow_link_delivers_it() {
        assert_lags(&[
            (0, 1, 1, 0, 0),
            (26, 26, 1, 0, 0),
            (27, 27, 1, 0, 0),
            (28, 28, 1, 28, 28),
            (31, 31, 1, 31, 31),
            (32, 32, 1, 0, 0),
            (33, 33, 1, 33, 33),
        ]);
    }

    #[test]
    fn a_single_report_counts_while_the_link_is_slow() {
        assert_lags(&[
            (0, 2, 1, 0, 0),
            (20, 4, 3, 0, 0),
            (21, 5, 5, 0, 0),
            (42, 7, 6, 0, 0),
            (43, 9, 8, 41, 41),
            // The link has caught up.
            (80, 20, 20, 0, 0),
            (81, 21, 21, 0, 0),
            (82, 22, 22, 0, 0),
            (83, 23, 23, 0, 0),
            (84, 25, 24, 45, 1),
        ]);
    }

    #[test]
    fn a_second_late_transaction_confirms_a_jump() {
        assert_lags(&[
            (27, 27, 27, 0, 0),
            (28, 29, 28, 28, 1),
            (29, 30, 29, 29, 29),
            (30, 31, 29, 30, 30),
            (31, 31, 29, 31, 31),
            (32, 32, 32, 0, 0),
            (33, 33, 32, 33, 33),
            (44, 44, 44, 0, 0),
            (45, 45, 44, 45, 45),
        ]);
    }

    #[test]
    fn the_first_report_counts_in_full() {
        assert_lags(&[(0, 9, 1, 3_600, 3_600), (1, 9, 1, 3_601, 3_601)]);
    }
}

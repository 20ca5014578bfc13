//! Decides what becomes of a connection while its server drains.
//!
//! Times are counted in ticks, so that a runtime that was blocked does not mistake its own pause
//! for that of a client.

use std::time::Duration;

pub(super) const TICK: Duration = Duration::from_millis(100);

/// A connection without a request is closed after this time without a byte.
pub(super) const GRACE: Duration = Duration::from_secs(2);

/// A transfer that has not moved for this long has stalled.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// For this long an HTTP/2 response may still wait in the kernel. After a close, the client's next
/// frame would cause a reset, which loses that response.
pub(super) const DELIVERY: Duration = Duration::from_secs(15);

/// A longer write of HTTP/2 is a part of a response. The reply to a ping has 17 bytes, and less
/// than 100 in a TLS record.
pub(super) const MAX_CONTROL_WRITE: usize = 256;

/// What a connection does at a tick.
#[derive(Clone, Copy, Debug)]
pub(super) struct Activity {
    pub(super) occupation: Occupation,
    /// The ticks since it last had a request, or read or wrote any byte.
    pub(super) quiet_ticks: u32,
    /// The ticks since a request's handler last worked, or a part of a body moved.
    pub(super) still_ticks: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occupation {
    /// It has no request. It may have a part of a header.
    Idle,
    /// It was upgraded, and the shutdown does not wait for it.
    Upgraded,
    /// The client has yet to send or to read something.
    WaitsForClient,
    /// The service has yet to produce something.
    Working,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// If this still holds when the server's step is aborted, the shutdown has missed its deadline.
    Keep,
    /// The connection closes itself, unless it finds something to read.
    Expire,
    Cut,
}

impl Activity {
    /// Whether a request has made progress since the previous tick.
    pub(super) fn is_active(self) -> bool {
        match self.occupation {
            Occupation::Working => true,
            Occupation::WaitsForClient => self.still_ticks == 0,
            Occupation::Idle | Occupation::Upgraded => false,
        }
    }
}

/// Whether an idle connection has had its grace.
pub(super) fn is_grace_over(quiet_ticks: u32) -> bool {
    TICK * quiet_ticks >= GRACE
}

/// `overdue_after` is the length of the drain in ticks, once the time for requests is over.
pub(super) fn judge(activity: Activity, overdue_after: Option<u32>) -> Verdict {
    let Some(drain_ticks) = overdue_after else {
        return match activity.occupation {
            Occupation::Idle if is_grace_over(activity.quiet_ticks) => Verdict::Expire,
            _ => Verdict::Keep,
        };
    };

    // A short drain cannot observe a long pause.
    let max_pause = MAX_PAUSE.min(TICK * drain_ticks * 2 / 3);
    match activity.occupation {
        Occupation::Working | Occupation::Upgraded => Verdict::Keep,
        Occupation::WaitsForClient if TICK * activity.still_ticks < max_pause => Verdict::Keep,
        Occupation::WaitsForClient | Occupation::Idle => Verdict::Cut,
    }
}

#[cfg(test)]
mod tests {
    use super::Occupation::{Idle, Upgraded, WaitsForClient, Working};
    use super::Verdict::{Cut, Expire, Keep};
    use super::*;

    #[test]
    fn only_a_client_that_makes_no_progress_is_closed() {
        // The occupation, its quiet and still ticks, and the length of a drain that is overdue.
        let table = [
            (Idle, 19, 19, None, Keep),
            (Idle, 20, 20, None, Expire),
            // A header that trickles in.
            (Idle, 3, 100, None, Keep),
            (Idle, 3, 145, Some(145), Cut),
            (Upgraded, 100, 100, None, Keep),
            (WaitsForClient, 0, 140, None, Keep),
            (WaitsForClient, 0, 145, Some(145), Cut),
            // A pause of 8 s.
            (WaitsForClient, 0, 80, Some(145), Keep),
            (WaitsForClient, 0, 99, Some(1_000), Keep),
            (WaitsForClient, 0, 100, Some(1_000), Cut),
            (WaitsForClient, 0, 28, Some(30), Cut),
            (WaitsForClient, 0, 5, Some(30), Keep),
            (Working, 0, 0, Some(145), Keep),
            (Working, 0, 0, Some(0), Keep),
        ];

        for (occupation, quiet_ticks, still_ticks, overdue_after, expected) in table {
            let activity = Activity {
                occupation,
                quiet_ticks,
                still_ticks,
            };
            assert_eq!(
                judge(activity, overdue_after),
                expected,
                "{activity:?}, {overdue_after:?}"
            );
        }
    }
}

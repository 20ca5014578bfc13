//! Remembers the earlier responses of an NTP server: when it may be queried again, and whether a
//! missing sample is due only to its first rate limit.

use std::time::{Duration, Instant};

use super::sntp::{ClockSample, SntpError};

const PAUSE_AFTER_RATE_LIMIT: Duration = Duration::from_secs(3600);
const PAUSE_AFTER_DENIAL: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    paused_until: Option<Instant>,
    rate_limit: RateLimit,
    last_sample: Option<ClockSample>,
}

/// Whether the server has asked for fewer requests since its last sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RateLimit {
    #[default]
    Never,
    /// For the first time, in its latest response.
    First,
    /// The query after the pause has failed too.
    Lasting,
}

impl History {
    pub(super) fn record(&mut self, result: &Result<ClockSample, SntpError>, now: Instant) {
        self.paused_until = match result {
            Err(SntpError::TooManyRequests) => Some(now + PAUSE_AFTER_RATE_LIMIT),
            Err(SntpError::Denied) => Some(now + PAUSE_AFTER_DENIAL),
            _ => None,
        };
        self.rate_limit = match (result, self.rate_limit) {
            (Err(SntpError::TooManyRequests), RateLimit::Never) => RateLimit::First,
            (Ok(_), _) | (Err(_), RateLimit::Never) => RateLimit::Never,
            (Err(_), _) => RateLimit::Lasting,
        };
        if let Ok(sample) = result {
            self.last_sample = Some(*sample);
        }
    }

    /// Whether the server must not be queried, because it denied or limited an earlier request.
    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|end| now < end)
    }

    /// Whether a sample is missing only because of a single rate limit. The next query ends this.
    pub(super) fn is_excused(&self) -> bool {
        self.rate_limit == RateLimit::First
    }

    pub(super) fn last_sample(&self) -> Option<ClockSample> {
        self.last_sample
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;

    #[test]
    fn only_the_first_rate_limit_after_a_sample_is_excused() {
        use SntpError::{Denied, Timeout, TooManyRequests};
        let sample = ClockSample {
            offset_ms: 0.0,
            uncertainty_ms: 0.0,
        };
        let mut history = History::default();

        for (result, is_excused) in [
            (Err(Timeout), false),
            (Err(TooManyRequests), true),
            (Err(TooManyRequests), false),
            (Ok(sample), false),
            (Err(TooManyRequests), true),
            (Err(Timeout), false),
            (Err(TooManyRequests), false),
            (Ok(sample), false),
            (Err(Denied), false),
        ] {
            history.record(&result, clock::now());
            assert_eq!(history.is_excused(), is_excused, "{history:?}");
        }
    }
}

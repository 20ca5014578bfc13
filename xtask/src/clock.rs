//! Reads the clock, waits for conditions and formats durations.
#![allow(
    clippy::disallowed_methods,
    reason = "this is the clock file of this package"
)]

use std::time::{Duration, Instant};

use anyhow::{Context, Result};

pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Repeats `attempt` until it succeeds. After `timeout`, returns its last error.
pub(crate) fn retry<T>(timeout: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let start = now();
    loop {
        let result = attempt();
        if result.is_ok() || start.elapsed() > timeout {
            return result.with_context(|| format!("after {}", display(timeout)));
        }
        std::thread::sleep(Duration::from_millis(250));
    }
}

/// `0.4 s`, `38.0 s` or `12 min 03 s`.
pub(crate) fn display(duration: Duration) -> String {
    let seconds = duration.as_secs();
    if seconds < 60 {
        format!("{:.1} s", duration.as_secs_f64())
    } else {
        format!("{} min {:02} s", seconds / 60, seconds % 60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_read_well() {
        assert_eq!(display(Duration::from_millis(420)), "0.4 s");
        assert_eq!(display(Duration::from_secs(38)), "38.0 s");
        assert_eq!(display(Duration::from_secs(723)), "12 min 03 s");
    }
}

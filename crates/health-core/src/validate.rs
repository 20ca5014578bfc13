//! Refuses invalid names, and options that are invalid or can have no effect.

use std::time::Duration;

use crate::error::Error;
use crate::human_duration::HumanDuration;
use crate::model::spec::{MAX_DESCRIPTION, MAX_HISTORY, MAX_NAME, MAX_TAGS, Spec};
use crate::model::status::{Impact, Probe};
use crate::sanitize::redact::Redaction;
use crate::sanitize::sanitize_line;

impl Spec {
    pub(crate) fn validate(&self, is_reporter: bool) -> Result<(), Error> {
        validate_name(&self.name)?;
        self.tags.iter().try_for_each(|tag| validate_name(tag))?;
        let checked = self.check_options(is_reporter);
        checked.map_err(|problem| Error::InvalidOption {
            check: self.name.clone(),
            problem,
        })
    }

    /// Fails with a sentence about the first invalid option.
    fn check_options(&self, is_reporter: bool) -> Result<(), String> {
        if let Some(problem) = &self.problem {
            return Err(problem.clone());
        }

        for (what, duration) in [
            ("interval", Some(self.interval)),
            ("timeout", Some(self.timeout)),
            ("confirm_interval", self.confirm_interval),
            ("max_age", self.max_age),
        ] {
            if duration == Some(Duration::ZERO) {
                return Err(format!("{what} is zero; expected a positive duration"));
            }
        }
        if let Some((degraded, unhealthy)) = self.latency_limits
            && (degraded.is_zero() || degraded > unhealthy)
        {
            return Err(format!(
                "the latency limits are {} and {}; expected 0 < degraded <= unhealthy",
                HumanDuration(degraded),
                HumanDuration(unhealthy)
            ));
        }
        if self.thresholds.down == 0 || self.thresholds.up == 0 {
            return Err("a threshold is 0; the minimum is 1".into());
        }

        if self.impact_for(Probe::Live) == Some(Impact::Informational) {
            return Err("`live` has no effect on an informational check".into());
        }
        if let Some(budget) = self.budget {
            if self.probes.contains(Probe::Live) {
                return Err("a budget cannot limit a liveness failure; remove `live`".into());
            }
            if !budget.is_valid() {
                return Err("a budget is a share from 0 to 1, such as 0.3".into());
            }
            if self.impact_for(Probe::Ready) != Some(Impact::Critical) {
                return Err("a budget needs a check that fails readiness; add `critical`".into());
            }
        }

        let period = self.interval.saturating_add(self.jitter);
        if let Some(max_age) = self.max_age.filter(|age| !is_reporter && *age <= period) {
            return Err(format!(
                "max_age {} ends between two runs; raise it above interval + jitter, {}",
                HumanDuration(max_age),
                HumanDuration(period)
            ));
        }

        for (what, got, max) in [
            ("runs of history", self.history, MAX_HISTORY),
            ("tags", self.tags.len(), MAX_TAGS),
            (
                "bytes of description",
                self.description.len(),
                MAX_DESCRIPTION,
            ),
        ] {
            if got > max {
                return Err(format!("{got} {what}; at most {max} are allowed"));
            }
        }

        Ok(())
    }
}

/// Checks the name of a check, a tag, an extension or a job.
///
/// # Errors
///
/// The name is not allowed.
pub fn validate_name(name: &str) -> Result<(), Error> {
    // `.` and `..` have a meaning of their own in a path.
    let is_valid = (1..=MAX_NAME).contains(&name.len())
        && name.chars().all(is_name_char)
        && name.chars().any(|c| c != '.');
    if is_valid {
        Ok(())
    } else {
        // The caller may have passed the address of a database by mistake.
        let name = sanitize_line(name.into(), &Redaction::default(), MAX_NAME);
        Err(Error::InvalidName(name.into_owned()))
    }
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::spec::Budget;

    #[test]
    fn invalid_specs_are_refused() {
        let refused = |change: fn(&mut Spec)| {
            let mut spec = Spec::new("db");
            change(&mut spec);
            spec.validate(false).unwrap_err().to_string()
        };

        for (text, word) in [
            (refused(|s| s.interval = Duration::ZERO), "interval is zero"),
            (refused(|s| s.timeout = Duration::ZERO), "timeout is zero"),
            (refused(|s| s.thresholds.up = 0), "threshold is 0"),
            (
                refused(|s| s.budget = Some(Budget::new(0.3))),
                "add `critical`",
            ),
            (
                refused(|s| s.budget = Some(Budget::new(30.0))),
                "from 0 to 1",
            ),
            (
                refused(|s| s.budget = Some(Budget::new(f64::NAN))),
                "from 0 to 1",
            ),
            (
                refused(|s| {
                    s.impact = Impact::Informational;
                    s.probes = s.probes.with(Probe::Live);
                }),
                "no effect",
            ),
            (
                refused(|s| s.max_age = Some(s.interval)),
                "between two runs",
            ),
            (
                refused(|s| {
                    s.max_age = Some(s.interval * 2);
                    s.jitter = s.interval;
                }),
                "between two runs",
            ),
            (
                refused(|s| s.history = 1_000_000),
                "1000000 runs of history",
            ),
            (refused(|s| s.tags = vec!["a b".into()]), "\"a b\""),
            (
                refused(|s| s.name = "postgres://app:hunter2@db".into()),
                "postgres://***@db",
            ),
        ] {
            assert!(text.contains(word), "{text}");
        }

        let at_the_limits = Spec {
            history: MAX_HISTORY,
            latency_limits: Some((Duration::from_secs(1), Duration::from_secs(1))),
            ..Spec::new("db")
        };
        assert_eq!(at_the_limits.validate(false), Ok(()));
        assert_eq!(Spec::new("db").effective_max_age(), Duration::from_secs(20));
    }

    #[test]
    fn names() {
        for good in [
            "db",
            "disk:/var".split('/').next().unwrap(),
            "A-1_b.c:d",
            &"x".repeat(64),
        ] {
            assert_eq!(validate_name(good), Ok(()), "{good}");
        }

        for bad in [
            "",
            ".",
            "..",
            "a b",
            "a/b",
            "dé",
            "a\n",
            "a\0b",
            "a%2e",
            &"x".repeat(65),
        ] {
            assert!(validate_name(bad).is_err(), "{bad:?}");
        }

        let text = validate_name(&"x".repeat(10_000)).unwrap_err().to_string();
        assert!(text.len() < 200, "{text}");
    }
}

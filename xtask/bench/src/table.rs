//! Prints the results as a Markdown table, each row as soon as it is measured.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::scope;

use anyhow::{Result, anyhow};

use crate::budgets::Figure;

/// A part of a measurement that can fail without the other parts.
pub(crate) type Case<'a> = (&'a str, &'a (dyn Fn() -> Result<()> + Sync));

pub(crate) struct Table {
    has_failed: AtomicBool,
}

impl Table {
    pub(crate) fn new() -> Self {
        println!("| figure | measured | budget | details |\n|---|---|---|---|");
        Self {
            has_failed: AtomicBool::new(false),
        }
    }

    /// Prints a row. NaN, which is the result of no measured values, misses every budget.
    pub(crate) fn add(&self, figure: Figure, value: f64, details: &str) {
        let Figure { title, unit, .. } = figure;
        let budget = match figure.at_most {
            None => String::new(),
            Some(limit) if value <= limit => format!("≤ {limit}: met"),
            Some(limit) => {
                self.has_failed.store(true, Ordering::Relaxed);
                format!("≤ {limit}: missed")
            }
        };
        println!("| {title} | {value:.2} {unit} | {budget} | {details} |");
    }

    /// Runs a measurement. An error or a panic is reported, and does not stop the other
    /// measurements.
    pub(crate) fn attempt(&self, name: &str, run: impl FnOnce() -> Result<()>) {
        let result = catch_unwind(AssertUnwindSafe(run));
        if let Err(error) = result.unwrap_or_else(|_| Err(anyhow!("it panicked"))) {
            self.has_failed.store(true, Ordering::Relaxed);
            eprintln!("`{name}` failed: {error:#}");
        }
    }

    /// Runs cases that mostly wait, each on a separate thread.
    pub(crate) fn attempt_concurrently(&self, cases: &[Case<'_>]) {
        scope(|threads| {
            for (name, run) in cases {
                threads.spawn(move || self.attempt(name, run));
            }
        });
    }

    pub(crate) fn exit_code(self) -> ExitCode {
        u8::from(self.has_failed.into_inner()).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_met_up_to_its_limit() {
        for (value, at_most, code) in [
            (2.0, Some(2.0), ExitCode::SUCCESS),
            (2.1, Some(2.0), ExitCode::FAILURE),
            (f64::NAN, Some(2.0), ExitCode::FAILURE),
            (2.1, None, ExitCode::SUCCESS),
        ] {
            let (table, title, unit) = (Table::new(), "a figure", "ms");
            table.add(
                Figure {
                    title,
                    unit,
                    at_most,
                },
                value,
                "",
            );
            assert_eq!(table.exit_code(), code, "{value}");
        }
    }

    #[test]
    fn a_case_that_fails_or_panics_does_not_stop_the_others() {
        let failures: [Case<'_>; 2] = [
            ("error", &|| Err(anyhow!("broken"))),
            ("panic", &|| panic!("broken")),
        ];
        for failure in failures {
            let (table, has_run) = (Table::new(), AtomicBool::new(false));
            let other = || {
                has_run.store(true, Ordering::Relaxed);
                Ok(())
            };
            table.attempt_concurrently(&[failure, ("other", &other)]);
            assert!(has_run.into_inner());
            assert_eq!(table.exit_code(), ExitCode::FAILURE);
        }
    }
}

//! The report of a shutdown: a table for people, and one line of JSON for machines.

use std::collections::BTreeMap;
use std::fmt;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use serde::{Serialize, Serializer};

use crate::output;
use crate::plan::Phase;

/// The exit code of a clean shutdown that a critical failure began.
pub const EXIT_CRITICAL: u8 = 70;
/// The exit code after a step failed, panicked or was aborted, or after a panic began the shutdown.
pub const EXIT_STEP: u8 = 71;
/// The exit code after the deadline of the whole shutdown has passed.
pub const EXIT_DEADLINE: u8 = 124;

/// How long [`ShutdownReport::print`] waits for stdout and stderr.
const PRINT_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a shutdown began. The first reason counts; later ones are only logged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// A signal arrived, such as `SIGTERM`.
    Signal(&'static str),
    /// The service requested the shutdown, for this reason.
    Requested(String),
    /// A critical check failed for as long as the [`CriticalPolicy`](crate::CriticalPolicy) says.
    Critical(String),
    /// A task or thread of the service panicked.
    Panic(String),
}

impl Reason {
    /// `signal`, `requested`, `critical` or `panic`.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Signal(_) => "signal",
            Self::Requested(_) => "requested",
            Self::Critical(_) => "critical",
            Self::Panic(_) => "panic",
        }
    }

    /// The signal, the request, the failed check, or the message of the panic.
    pub fn detail(&self) -> &str {
        match self {
            Self::Signal(name) => name,
            Self::Requested(text) | Self::Critical(text) | Self::Panic(text) => text,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signal(name) => f.write_str(name),
            _ => write!(f, "{}: {}", self.kind(), self.detail()),
        }
    }
}

/// As `{"kind":"signal","detail":"SIGTERM"}`.
impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("kind", self.kind()), ("detail", self.detail())])
    }
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StepResult {
    /// The step ended before its deadline.
    Done,
    /// The step ended after its deadline, before it was aborted.
    Late,
    /// The step returned an error.
    Failed,
    /// The step panicked.
    Panicked,
    /// The step did not end in time and was aborted.
    Aborted,
    /// The step never ran, because the time of its phase or of the whole shutdown was up.
    Skipped,
}

impl StepResult {
    /// The name in logs and reports, such as `done`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Late => "late",
            Self::Failed => "failed",
            Self::Panicked => "panicked",
            Self::Aborted => "aborted",
            Self::Skipped => "skipped",
        }
    }

    /// Whether the step did its work: [`Done`](Self::Done) or [`Late`](Self::Late).
    pub const fn is_success(self) -> bool {
        matches!(self, Self::Done | Self::Late)
    }
}

impl Serialize for StepResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// The result of a shutdown, or its progress so far.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ShutdownReport {
    /// Why the shutdown began.
    pub reason: Reason,
    /// When the shutdown began.
    #[serde(serialize_with = "timestamp")]
    pub began: SystemTime,
    /// The time since the shutdown began.
    #[serde(rename = "elapsed_ms", serialize_with = "millis")]
    pub elapsed: Duration,
    /// The last phase that began.
    pub phase: Option<Phase>,
    /// Whether the deadline passed before all steps had ended.
    pub overran: bool,
    /// The steps, in the order in which they run; `components` in JSON.
    #[serde(rename = "components")]
    pub steps: Vec<StepReport>,
    /// When each phase began, since the beginning of the shutdown.
    #[serde(skip)]
    pub(crate) phase_starts: BTreeMap<Phase, Duration>,
    /// Whether the plan has ended.
    #[serde(skip)]
    pub(crate) finished: bool,
}

/// The result or progress of one step.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct StepReport {
    /// The name of the step.
    pub name: String,
    /// The phase in which the step runs.
    pub phase: Phase,
    /// How the step ended; `None` before its end. `ending` in JSON.
    #[serde(rename = "ending")]
    pub result: Option<StepResult>,
    /// How long the step took, or has taken so far; `None` before it runs.
    #[serde(rename = "elapsed_ms", serialize_with = "optional_millis")]
    pub elapsed: Option<Duration>,
    /// The last note from [`StepContext::progress`](crate::StepContext::progress).
    pub note: Option<String>,
    /// The error or the message of the panic.
    pub error: Option<String>,
    /// When the step began, since the beginning of the shutdown.
    #[serde(skip)]
    pub(crate) started: Option<Duration>,
}

impl StepReport {
    pub(crate) fn new(name: &str, phase: Phase) -> Self {
        Self {
            name: name.to_owned(),
            phase,
            result: None,
            elapsed: None,
            note: None,
            error: None,
            started: None,
        }
    }
}

impl ShutdownReport {
    pub(crate) fn new(reason: Reason, began: SystemTime) -> Self {
        Self {
            reason,
            began,
            elapsed: Duration::ZERO,
            phase: None,
            overran: false,
            steps: Vec::new(),
            phase_starts: BTreeMap::new(),
            finished: false,
        }
    }

    /// The report as of `elapsed`, with the times of the steps that are running.
    pub(crate) fn as_of(&self, elapsed: Duration) -> Self {
        let mut report = self.clone();
        report.elapsed = elapsed;
        for step in report.steps.iter_mut().filter(|step| step.result.is_none()) {
            step.elapsed = step.started.map(|started| elapsed.saturating_sub(started));
        }
        report
    }

    /// Records that the plan has ended. Steps without a result count as skipped.
    pub(crate) fn finish(&mut self, deadline_passed: bool) {
        let mut in_time = true;
        for step in &mut self.steps {
            let result = *step.result.get_or_insert(StepResult::Skipped);
            in_time &= !matches!(result, StepResult::Aborted | StepResult::Skipped);
        }
        self.overran = deadline_passed && !in_time;
        self.finished = true;
    }

    /// How many steps have not ended.
    pub(crate) fn steps_left(&self) -> usize {
        self.steps
            .iter()
            .filter(|step| step.result.is_none())
            .count()
    }

    /// The exit code for the service, the first that applies:
    ///
    /// | code | meaning |
    /// |---|---|
    /// | 124 | the deadline of the whole shutdown passed |
    /// | 71 | a step failed, panicked or was aborted, or a panic began the shutdown |
    /// | 70 | a critical failure began the shutdown |
    /// | 0 | otherwise |
    pub fn exit_code(&self) -> u8 {
        let succeeded = |step: &StepReport| step.result.is_some_and(StepResult::is_success);
        if self.overran {
            EXIT_DEADLINE
        } else if !self.steps.iter().all(succeeded) || matches!(self.reason, Reason::Panic(_)) {
            EXIT_STEP
        } else if matches!(self.reason, Reason::Critical(_)) {
            EXIT_CRITICAL
        } else {
            0
        }
    }

    /// The [`exit_code`](Self::exit_code), to return from `main`.
    pub fn exit(&self) -> ExitCode {
        self.exit_code().into()
    }

    /// Prints the table to stderr and the line of JSON to stdout. It waits 1 s at most for streams that are
    /// not read.
    pub fn print(&self) {
        output::write(format!("{self}\n"), self.to_json() + "\n", PRINT_TIMEOUT);
    }

    /// One line of JSON, without a line break.
    pub fn to_json(&self) -> String {
        // The report has only strings and numbers, which always serialize.
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl fmt::Display for ShutdownReport {
    /// A line for the shutdown, then a line for each step.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = match self.exit_code() {
            EXIT_DEADLINE => "deadline passed",
            EXIT_STEP => "with failures",
            _ => "clean",
        };
        write!(
            f,
            "shutdown after {}: {summary} in {}, last phase {}, exit code {}",
            self.reason,
            DisplayDuration(self.elapsed),
            self.phase.map_or("none", Phase::as_str),
            self.exit_code()
        )?;
        let name_width = self.steps.iter().map(|step| step.name.len()).max();
        for step in &self.steps {
            write!(
                f,
                "\n  {:15}  {:name_width$}  {:10}  {:>8}",
                step.phase.as_str(),
                step.name,
                step.result.map_or("unfinished", StepResult::as_str),
                step.elapsed
                    .map(|it| DisplayDuration(it).to_string())
                    .unwrap_or_default(),
                name_width = name_width.unwrap_or_default(),
            )?;
            for text in step.error.iter().chain(&step.note) {
                write!(f, "  {text}")?;
            }
        }
        Ok(())
    }
}

/// Displays `340 ms` or `6.2 s`.
struct DisplayDuration(Duration);

impl fmt::Display for DisplayDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < Duration::from_secs(1) {
            write!(f, "{} ms", self.0.as_millis())
        } else {
            write!(f, "{:.1} s", self.0.as_secs_f64())
        }
    }
}

fn timestamp<S: Serializer>(time: &SystemTime, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&humantime::format_rfc3339_millis(*time))
}

fn millis<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u128(time.as_millis())
}

#[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
fn optional_millis<S: Serializer>(
    time: &Option<Duration>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    time.map(|time| time.as_millis()).serialize(serializer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(reason: Reason, overran: bool, results: &[Option<StepResult>]) -> ShutdownReport {
        let step = |result: &Option<StepResult>| StepReport {
            result: *result,
            elapsed: result.map(|_| Duration::from_millis(340)),
            ..StepReport::new("queue", Phase::Flush)
        };
        ShutdownReport {
            elapsed: Duration::from_millis(6_240),
            phase: Some(Phase::Final),
            overran,
            steps: results.iter().map(step).collect(),
            ..ShutdownReport::new(reason, SystemTime::UNIX_EPOCH)
        }
    }

    #[test]
    fn exit_codes() {
        use StepResult::{Aborted, Done, Failed, Late, Panicked, Skipped};
        let critical = || Reason::Critical("db".to_owned());
        let signal = || Reason::Signal("SIGTERM");
        for (reason, overran, results, code) in [
            (signal(), false, &[][..], 0),
            (signal(), false, &[Some(Done), Some(Late)], 0),
            (signal(), false, &[Some(Done), Some(Failed)], 71),
            (signal(), false, &[Some(Panicked)], 71),
            (signal(), false, &[Some(Aborted)], 71),
            (signal(), false, &[None], 71),
            (signal(), true, &[Some(Aborted), Some(Skipped)], 124),
            (Reason::Panic("boom".to_owned()), false, &[Some(Done)], 71),
            (critical(), false, &[Some(Done)], 70),
            (critical(), false, &[Some(Failed)], 71),
            (critical(), true, &[], 124),
        ] {
            let report = report(reason, overran, results);
            assert_eq!(report.exit_code(), code, "{report}");
        }
    }

    #[test]
    fn one_line_of_json() {
        let results = [Some(StepResult::Done), None];
        let mut report = report(Reason::Signal("SIGTERM"), false, &results);
        report.steps[0].note = Some("9 of 9\nwritten".to_owned());
        assert_eq!(
            report.to_json(),
            concat!(
                r#"{"reason":{"kind":"signal","detail":"SIGTERM"},"began":"1970-01-01T00:00:00.000Z","#,
                r#""elapsed_ms":6240,"phase":"final","overran":false,"components":["#,
                r#"{"name":"queue","phase":"flush","ending":"done","elapsed_ms":340,"note":"9 of 9\nwritten","error":null},"#,
                r#"{"name":"queue","phase":"flush","ending":null,"elapsed_ms":null,"note":null,"error":null}]}"#
            )
        );
    }

    #[test]
    fn a_table_for_people() {
        let results = [Some(StepResult::Failed)];
        let mut report = report(Reason::Signal("SIGTERM"), false, &results);
        report.steps[0].error = Some("disk full".to_owned());
        assert_eq!(
            report.to_string(),
            "shutdown after SIGTERM: with failures in 6.2 s, last phase final, exit code 71\n  \
             flush            queue  failed        340 ms  disk full"
        );
    }
}

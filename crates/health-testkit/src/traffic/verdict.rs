//! Judges a cell, and describes it in one line. Pure.

use std::any::Any;
use std::fmt;
use std::ops::Range;

use super::cell::{Cell, Event};
use super::clock::Clock;
use super::limits::{exception, limits};
use super::oracle::{Gap, Rule, Timeline, Violation};
use super::script::duration;

pub(super) struct Verdict {
    cell: Cell,
    grade: Grade,
    text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Grade {
    Passed,
    /// The cell breaks a rule within the bound of its exception.
    Known,
    Failed,
}

impl Verdict {
    /// Returns the verdict on the worst node. Among equals, that is the last.
    pub(super) fn new(cell: Cell, clock: Clock, timelines: &[Timeline]) -> Self {
        let verdicts = timelines
            .iter()
            .map(|each| Self::of_node(cell, clock, each));
        verdicts.max_by_key(|verdict| verdict.grade).unwrap()
    }

    pub(super) fn of_panic(cell: Cell, panic: &(dyn Any + Send)) -> Self {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| panic.downcast_ref().copied());
        Self {
            cell,
            grade: Grade::Failed,
            text: format!("panicked: {}", message.unwrap_or_default()),
        }
    }

    fn of_node(cell: Cell, clock: Clock, timeline: &Timeline) -> Self {
        let mut parts = measure(cell, timeline);
        let mut grade = Grade::Passed;

        let mut violations = timeline.violations(limits(cell, clock));
        if let Some(exception) = exception(cell) {
            let is_known = |violation: &Violation| violation.rule == exception.rule;
            let known = violations.iter().filter(|each| is_known(each));
            let seconds = known.map(|each| length(&each.time)).reduce(|a, b| a + b);
            if let Some(seconds) = seconds.filter(|seconds| *seconds <= exception.bound) {
                violations.retain(|each| !is_known(each));
                parts.push(format!("wrong for {seconds:.0} s: {}", exception.reason));
                grade = Grade::Known;
            }
        }

        let problem = violations.first().map(|first| describe(first, timeline));
        let problem = problem.or_else(|| problem_at_end(cell, timeline));
        if let Some(problem) = problem.or_else(|| flaw(cell, clock, timeline)) {
            parts.push(problem);
            parts.extend(stall(timeline));
            grade = Grade::Failed;
        }
        Self {
            cell,
            grade,
            text: parts.join("; "),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.grade == Grade::Failed
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let grade = match self.grade {
            Grade::Passed => "ok",
            Grade::Known => "known",
            Grade::Failed => "FAILED",
        };
        write!(f, "{grade:6} {:52} {}", self.cell.to_string(), self.text)
    }
}

fn length(time: &Range<f64>) -> f64 {
    time.end - time.start
}

fn longest_gap(timeline: &Timeline) -> Option<Gap> {
    let gaps = timeline.gaps().into_iter();
    gaps.max_by(|a, b| length(&a.time).total_cmp(&length(&b.time)))
}

/// Describes what the requests and the node have done.
fn measure(cell: Cell, timeline: &Timeline) -> Vec<String> {
    let Timeline {
        requests, samples, ..
    } = timeline;
    let successes = requests.iter().filter(|each| each.result.is_ok()).count();
    let mut parts = vec![format!("{successes} of {} succeed", requests.len())];
    let gap = longest_gap(timeline);
    if let Some(gap) = &gap {
        parts.push(format!("none for {:.0} s", length(&gap.time)));
    }

    let Some(first_ready) = samples.iter().position(|sample| sample.is_ready) else {
        parts.push("never ready".to_owned());
        return parts;
    };
    let startup = samples[first_ready].time - samples[0].time;
    if cell.event == Event::NewNode || startup > 10.0 {
        parts.push(format!("starts in {startup:.0} s"));
    }

    let mut unready = samples[first_ready..].iter().filter(|each| !each.is_ready);
    let Some(first) = unready.next() else {
        parts.push("stays ready".to_owned());
        return parts;
    };
    let last = unready.next_back().unwrap_or(first);
    let gap = gap.filter(|gap| (gap.time.start..gap.time.end + 10.0).contains(&first.time));
    let cause = gap.as_ref().and_then(|gap| gap.failing_since);
    let after = first.time - cause.unwrap_or(timeline.event.start);
    parts.push(format!("unready after {after:.1} s"));
    if let Some(gap) = gap {
        let recovery = (last.time - gap.time.end).max(0.0);
        parts.push(format!("ready {recovery:.1} s after the requests"));
    }
    parts
}

fn describe(violation: &Violation, timeline: &Timeline) -> String {
    let problem = match violation.rule {
        Rule::StaysReady => "unready although the service works",
        Rule::BecomesUnready => "ready although no request succeeds",
        Rule::BecomesReady => "still unready although requests succeed",
    };
    let start = violation.time.start - timeline.event.start;
    let end = violation.time.end - timeline.event.start;
    let message = &violation.message;
    format!("{problem}, from {start:.1} to {end:.1} s after the event began: \"{message}\"")
}

/// Describes what is wrong at the end of the event.
fn problem_at_end(cell: Cell, timeline: &Timeline) -> Option<String> {
    let refused = timeline.refused_logins;
    if refused > 0 {
        return Some(format!("{refused} logins of other clients have failed"));
    }

    let expected = cell.event.final_status()?;
    let samples = &timeline.samples;
    let last = samples
        .iter()
        .rfind(|each| each.time < timeline.event.end)?;
    let (status, message) = (last.status, &last.message);
    (status != expected).then(|| format!("{status:?} instead of {expected:?}: \"{message}\""))
}

/// Reports a pause in the samples. It means that the machine was too busy to run the cell.
fn stall(timeline: &Timeline) -> Option<String> {
    let pauses = timeline.samples.array_windows();
    let longest = pauses.map(|[a, b]| b.time - a.time).fold(0.0, f64::max);
    (longest > 1.0).then(|| format!("the machine stalled for {longest:.1} s"))
}

/// Finds out whether the cell has failed to test what its name says.
fn flaw(cell: Cell, clock: Clock, timeline: &Timeline) -> Option<String> {
    let unserved: f64 = timeline.gaps().iter().map(|gap| length(&gap.time)).sum();
    let has_long_wait = || {
        timeline
            .requests
            .iter()
            .any(|each| each.ended - each.sent > 10.0)
    };

    let flaw = if unserved.is_infinite() {
        "the requests do not recover"
    } else if cell.event.stops_requests() && unserved < duration(cell, clock) - 9.0 {
        "the event has not stopped the requests"
    } else if cell.load.exceeds_capacity() && !has_long_wait() {
        "the pool was not overloaded"
    } else {
        return None;
    };
    Some(flaw.to_owned())
}

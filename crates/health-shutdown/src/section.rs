//! Shows the shutdown as a section of the node, for the page of `health-http`.

use std::time::Duration;

use health_core::CheckStatus;
use health_core::extension::{Field, Row};
use health_core::model::Phase;

use crate::report::{ShutdownReport, StepReport, StepResult};

/// A row for the shutdown, then one for each phase, followed by its steps.
pub(crate) fn rows(report: &ShutdownReport, deadline: Duration) -> Vec<Row> {
    let mut rows = vec![shutdown_row(report, deadline)];
    for phase in Phase::ALL {
        rows.push(phase_row(report, phase));
        let steps = report.steps.iter().filter(|step| step.phase == phase);
        rows.extend(steps.map(step_row));
    }
    rows
}

fn shutdown_row(report: &ShutdownReport, deadline: Duration) -> Row {
    let failed = |step: &StepReport| step.result.is_some_and(|result| !result.is_success());
    let (state, status) = if report.overran {
        ("deadline passed", CheckStatus::Unhealthy)
    } else if !report.finished {
        ("stopping", CheckStatus::Stopping)
    } else if report.steps.iter().any(failed) {
        ("ended with failures", CheckStatus::Unhealthy)
    } else {
        ("ended", CheckStatus::Healthy)
    };
    let used = report.elapsed.as_secs_f64() / deadline.as_secs_f64().max(f64::MIN_POSITIVE);
    row("shutdown", state, Some(status))
        .field("elapsed", Field::Seconds(report.elapsed.as_secs_f64()))
        .field("of its deadline", Field::Share(used.min(1.0)))
        .message(format!(
            "after {}; {} of {} steps left, {} s at most",
            report.reason,
            report.steps_left(),
            report.steps.len(),
            deadline.saturating_sub(report.elapsed).as_secs(),
        ))
}

fn phase_row(report: &ShutdownReport, phase: Phase) -> Row {
    let name = format!("phase {}", phase.as_str().replace('_', " "));
    let Some(start) = report.phase_starts.get(&phase) else {
        let state = if report.finished {
            "not reached"
        } else {
            "pending"
        };
        return row(name, state, None);
    };
    let is_last = report.phase == Some(phase);
    let (state, status) = if is_last && !report.finished {
        ("running", CheckStatus::Stopping)
    } else {
        ("done", CheckStatus::Healthy)
    };
    let mut later = report.phase_starts.range(phase..).skip(1);
    let end = later.next().map_or(report.elapsed, |(_, start)| *start);
    let elapsed = end.saturating_sub(*start).as_secs_f64();
    row(name, state, Some(status)).field("elapsed", Field::Seconds(elapsed))
}

fn step_row(step: &StepReport) -> Row {
    let (state, status) = match step.result {
        Some(StepResult::Panicked) => ("panicked", Some(CheckStatus::Panicked)),
        Some(result) if result.is_success() => (result.as_str(), Some(CheckStatus::Healthy)),
        Some(result) => (result.as_str(), Some(CheckStatus::Unhealthy)),
        None if step.started.is_some() => ("stopping", Some(CheckStatus::Stopping)),
        None => ("waiting", None),
    };
    let texts: Vec<&str> = step
        .error
        .iter()
        .chain(&step.note)
        .map(String::as_str)
        .collect();
    let row = row(&step.name, state, status).message(texts.join("; "));
    match step.elapsed {
        Some(elapsed) => row.field("elapsed", Field::Seconds(elapsed.as_secs_f64())),
        None => row,
    }
}

fn row(name: impl Into<String>, state: &str, status: Option<CheckStatus>) -> Row {
    let mut row = Row::new(name).field("state", Field::Text(state.to_owned()));
    row.status = status;
    row
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::report::Reason;

    fn step(name: &str, phase: Phase, result: Option<StepResult>, ms: Option<u64>) -> StepReport {
        let elapsed = ms.map(Duration::from_millis);
        StepReport {
            result,
            elapsed,
            started: elapsed,
            ..StepReport::new(name, phase)
        }
    }

    /// A report after 10 s, whose phases began at `starts`.
    fn report(steps: Vec<StepReport>, starts: &[u64]) -> ShutdownReport {
        let starts = starts.iter().map(|ms| Duration::from_millis(*ms));
        let phase_starts = Phase::ALL.into_iter().zip(starts).collect();
        ShutdownReport {
            elapsed: Duration::from_secs(10),
            phase: Some(Phase::Flush),
            steps,
            phase_starts,
            ..ShutdownReport::new(Reason::Signal("SIGTERM"), SystemTime::UNIX_EPOCH)
        }
    }

    fn lines(report: &ShutdownReport) -> Vec<String> {
        let line = |row: &Row| {
            let fields = row.fields.iter().map(|named| match &named.field {
                Field::Text(text) => text.clone(),
                Field::Seconds(time) => format!("{time:.1}s"),
                Field::Share(share) => format!("{:.0}%", share * 100.0),
                other => panic!("{other:?}"),
            });
            let fields = fields.collect::<Vec<_>>().join(" ");
            let status = row.status.map_or("-", CheckStatus::as_str);
            let line = format!("{status} {}: {fields} {}", row.name, row.message);
            line.trim_end().to_owned()
        };
        rows(report, Duration::from_secs(25))
            .iter()
            .map(line)
            .collect()
    }

    #[test]
    fn a_shutdown_in_progress() {
        let mut hung = step("queue", Phase::Flush, None, Some(3_500));
        hung.note = Some("9 of 12 written".to_owned());
        let mut failed = step(
            "jobs",
            Phase::StopServices,
            Some(StepResult::Failed),
            Some(200),
        );
        failed.error = Some("disk full".to_owned());
        let steps = vec![
            step("web", Phase::StopIntake, Some(StepResult::Done), Some(100)),
            failed,
            hung,
            step("pool", Phase::CloseResources, None, None),
        ];
        assert_eq!(
            lines(&report(steps, &[0, 0, 5_000, 5_100, 6_100, 6_500])),
            [
                "stopping shutdown: stopping 10.0s 40% after SIGTERM; 2 of 4 steps left, 15 s at most",
                "healthy phase announce: done 0.0s",
                "healthy phase drain delay: done 5.0s",
                "healthy phase stop intake: done 0.1s",
                "healthy web: done 0.1s",
                "healthy phase drain in flight: done 1.0s",
                "healthy phase stop services: done 0.4s",
                "unhealthy jobs: failed 0.2s disk full",
                "stopping phase flush: running 3.5s",
                "stopping queue: stopping 3.5s 9 of 12 written",
                "- phase close resources: pending",
                "- pool: waiting",
                "- phase final: pending",
            ]
        );
    }

    #[test]
    fn a_shutdown_that_has_ended() {
        for (result, overran, expected) in [
            (StepResult::Late, false, "healthy shutdown: ended 10"),
            (
                StepResult::Aborted,
                false,
                "unhealthy shutdown: ended with failures",
            ),
            (
                StepResult::Skipped,
                true,
                "unhealthy shutdown: deadline passed",
            ),
        ] {
            let mut report = report(vec![step("a", Phase::Final, Some(result), None)], &[0]);
            (report.finished, report.overran) = (true, overran);
            let line = lines(&report).remove(0);
            assert!(line.starts_with(expected), "{line}");
        }
    }
}

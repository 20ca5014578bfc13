//! The lint rules. Each finds a setting that leads to outages, and suggests a replacement.

use std::time::Duration;

use humantime::format_duration as time;

use super::container::{Container, DEADLINE, DRAIN_DELAY};
use super::request::ProbeRequest;

pub(super) struct LintFinding {
    pub(super) problem: String,
    pub(super) why: String,
    pub(super) instead: String,
}

type Rule = fn(&Container) -> Vec<LintFinding>;

pub(super) const RULES: [Rule; 7] = [
    dependency_in_liveness,
    same_request,
    timeout_above_period,
    no_startup_probe,
    short_grace,
    long_drain_delay,
    late_readiness,
];

/// A start is slow if a probe waits this long for it.
const SLOW_START_SECONDS: u64 = 30;
/// The time that the program needs after its deadline to report its shutdown.
const REPORT_TIME: Duration = Duration::from_secs(5);

/// The request of the liveness probe, if it includes dependencies.
fn dependent_request(container: &Container) -> Option<&ProbeRequest> {
    let request = container.liveness.as_ref()?.request.as_ref()?;
    request.includes_dependencies().then_some(request)
}

fn dependency_in_liveness(container: &Container) -> Vec<LintFinding> {
    let finding = dependent_request(container).map(|request| LintFinding {
        problem: format!("livenessProbe asks {request}"),
        why: "if this includes a dependency, such as a database, its outage restarts every pod"
            .into(),
        instead: match request {
            ProbeRequest::Http(path) if path.contains("/actuator/") => {
                "path: /actuator/health/liveness".into()
            }
            ProbeRequest::Grpc(_) => {
                "service: liveness, as in health-grpc, or another that asks no dependency".into()
            }
            _ => "path: /live, or another that asks no dependency".into(),
        },
    });
    finding.into_iter().collect()
}

fn same_request(container: &Container) -> Vec<LintFinding> {
    let (Some(liveness), Some(readiness)) = (&container.liveness, &container.readiness) else {
        return Vec::new();
    };
    let same = liveness.request.as_ref();
    let same = same.filter(|_| liveness.request == readiness.request);
    // `dependency_in_liveness` already reports that case.
    let same = same.filter(|_| dependent_request(container).is_none());
    let finding = same.map(|request| LintFinding {
        problem: format!("livenessProbe and readinessProbe share {request}"),
        why: "a pod that should only get no traffic for a while is restarted".into(),
        instead: "one for each, such as /live and /ready; liveness asks no dependency".into(),
    });
    finding.into_iter().collect()
}

fn timeout_above_period(container: &Container) -> Vec<LintFinding> {
    let slow = container.probes().filter(|it| it.timeout > it.period);
    slow.map(|probe| {
        let (timeout, period) = (probe.timeout, probe.period);
        LintFinding {
            problem: format!("{} has timeoutSeconds {timeout}, above periodSeconds {period}", probe.field),
            why: format!(
                "each probe waits for the one before: a container that hangs is noticed after {} s, not {} s",
                timeout.saturating_mul(probe.threshold),
                probe.detection_seconds(),
            ),
            instead: format!("timeoutSeconds: {period}"),
        }
    })
    .collect()
}

fn no_startup_probe(container: &Container) -> Vec<LintFinding> {
    let (Some(liveness), None) = (&container.liveness, &container.startup) else {
        return Vec::new();
    };
    let delays = container.probes().map(|it| it.initial_delay);
    let delay = delays.max().unwrap_or_default();
    if delay < SLOW_START_SECONDS {
        return Vec::new();
    }
    let limit = liveness
        .initial_delay
        .saturating_add(liveness.detection_seconds());
    vec![LintFinding {
        problem: format!("starts slowly (initialDelaySeconds {delay}), and has no startupProbe"),
        why: format!(
            "a start that takes longer than {limit} s is ended by the livenessProbe, each time anew"
        ),
        instead: format!(
            "a startupProbe with periodSeconds: 2 and failureThreshold: {} or more, and no initialDelaySeconds",
            limit.max(60).div_ceil(2)
        ),
    }]
}

/// The grace period that a shutdown with this deadline needs, rounded up to whole seconds.
fn needed_grace(container: &Container, deadline: Duration) -> Duration {
    let needed = container.pre_stop.saturating_add(deadline);
    let needed = needed.saturating_add(REPORT_TIME);
    let partial_second = u64::from(needed.subsec_nanos() > 0);
    Duration::from_secs(needed.as_secs().saturating_add(partial_second))
}

fn short_grace(container: &Container) -> Vec<LintFinding> {
    if container.probes().next().is_none() {
        return Vec::new();
    }
    let needed = needed_grace(container, container.deadline);
    let mut graces = vec![("terminationGracePeriodSeconds", container.grace)];
    let liveness_field = "livenessProbe.terminationGracePeriodSeconds";
    graces.extend(
        container
            .liveness_grace
            .map(|grace| (liveness_field, grace)),
    );
    let short = graces.into_iter().filter(|(_, grace)| *grace < needed);
    short
        .map(|(field, grace)| LintFinding {
            problem: format!("{field} is {}", grace.as_secs()),
            why: format!(
                "SIGKILL may come before the shutdown has ended: preStop {}, deadline {}, {} to report",
                time(container.pre_stop),
                format_setting(container.deadline, DEADLINE),
                time(REPORT_TIME),
            ),
            instead: format!("{field}: {}", needed.as_secs()),
        })
        .collect()
}

/// Suggests a deadline and a grace period that leave at least 20 s after `drain_delay`, as the defaults do.
fn describe_deadline(container: &Container, drain_delay: Duration) -> String {
    let needed = drain_delay.saturating_add(DEADLINE.saturating_sub(DRAIN_DELAY));
    let deadline = container.deadline.max(needed);
    let grace = container.grace.max(needed_grace(container, deadline));
    format!(
        "a deadline of {} and terminationGracePeriodSeconds: {}",
        time(deadline),
        grace.as_secs()
    )
}

fn long_drain_delay(container: &Container) -> Vec<LintFinding> {
    if container.drain_delay < container.deadline {
        return Vec::new();
    }
    vec![LintFinding {
        problem: format!(
            "the drain delay is {}, the deadline is {}",
            time(container.drain_delay),
            format_setting(container.deadline, DEADLINE)
        ),
        why: "the deadline includes the drain delay: a service with health-shutdown does not start"
            .into(),
        instead: describe_deadline(container, container.drain_delay),
    }]
}

fn late_readiness(container: &Container) -> Vec<LintFinding> {
    // Readiness fails only after SIGTERM, which follows preStop.
    let drain_delay = container.drain_delay;
    // A program that is probed by TCP or a command is usually a database, which has no drain delay.
    let readiness = container.readiness.as_ref();
    let is_service =
        |request: &ProbeRequest| matches!(request, ProbeRequest::Http(_) | ProbeRequest::Grpc(_));
    let Some(probe) = readiness.filter(|it| it.request.as_ref().is_some_and(is_service)) else {
        return Vec::new();
    };
    let detection_time = Duration::from_secs(probe.detection_seconds());
    if detection_time <= drain_delay {
        return Vec::new();
    }
    let longer = format!(
        "a drain delay of {} with {}",
        time(detection_time),
        describe_deadline(container, detection_time)
    );
    vec![LintFinding {
        problem: format!(
            "readinessProbe notices a shutdown after {} (periodSeconds {} × failureThreshold {}), the drain delay is {}",
            time(detection_time),
            probe.period,
            probe.threshold,
            format_setting(drain_delay, DRAIN_DELAY)
        ),
        why: "a container that restarts still gets requests after it has stopped taking them"
            .into(),
        instead: match drain_delay.as_secs() / 2 {
            0 => longer,
            period => format!("periodSeconds: {period} and failureThreshold: 2, or {longer}"),
        },
    }]
}

/// Formats a setting. The default is marked, because it may not appear in the manifest.
fn format_setting(setting: Duration, default: Duration) -> String {
    let note = if setting == default {
        " (the default)"
    } else {
        ""
    };
    format!("{}{note}", time(setting))
}

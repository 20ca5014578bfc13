//! The probes and the shutdown of a container, with the defaults of Kubernetes and of `health-shutdown`.

use std::time::Duration;

use serde_json::Value;

use super::request::ProbeRequest;
use crate::arguments::parse_duration;

/// The default deadline of `health-shutdown`.
pub(super) const DEADLINE: Duration = Duration::from_secs(25);
/// The default drain delay of `health-shutdown`, unless a fifth of the deadline is shorter.
pub(super) const DRAIN_DELAY: Duration = Duration::from_secs(5);
/// The default grace period of Kubernetes.
const GRACE: Duration = Duration::from_secs(30);

pub(super) struct Container {
    pub(super) name: String,
    pub(super) liveness: Option<ProbeSpec>,
    pub(super) readiness: Option<ProbeSpec>,
    pub(super) startup: Option<ProbeSpec>,
    /// The time until SIGKILL, including the `preStop` hook.
    pub(super) grace: Duration,
    /// The grace period of the liveness probe, if it sets its own.
    pub(super) liveness_grace: Option<Duration>,
    /// How long the `preStop` hook sleeps.
    pub(super) pre_stop: Duration,
    /// How long the program keeps serving after SIGTERM.
    pub(super) drain_delay: Duration,
    /// How long the whole shutdown of the program may take, the drain delay included.
    pub(super) deadline: Duration,
}

pub(super) struct ProbeSpec {
    pub(super) field: &'static str,
    pub(super) request: Option<ProbeRequest>,
    pub(super) initial_delay: u64,
    pub(super) period: u64,
    pub(super) timeout: u64,
    pub(super) threshold: u64,
}

impl Container {
    /// Returns the containers and sidecars of a pod. Other init containers cannot have probes.
    pub(super) fn all(pod: &Value) -> Vec<Self> {
        let sidecars = items(&pod["initContainers"]).filter(|it| it["restartPolicy"] == "Always");
        let containers = items(&pod["containers"]).chain(sidecars);
        containers.map(|it| Self::new(pod, it)).collect()
    }

    fn new(pod: &Value, container: &Value) -> Self {
        let settings = settings(container);
        let setting = |matches: fn(&str) -> bool| {
            // An argument may be `--drain-delay=$(DRAIN_DELAY)`: then the variable has the value.
            let mut found = settings.iter().filter(|(name, _)| matches(name));
            found.find_map(|(_, value)| parse_duration(value).ok())
        };
        let deadline = setting(|it| it == "deadline" || it.ends_with("shutdown-deadline"));
        let deadline = deadline.unwrap_or(DEADLINE);
        let drain_delay = setting(|it| it.ends_with("drain-delay"));
        let grace = |spec: &Value| {
            let seconds = spec["terminationGracePeriodSeconds"].as_u64();
            seconds.map(Duration::from_secs)
        };
        Self {
            name: container["name"].as_str().unwrap_or("?").to_owned(),
            liveness: ProbeSpec::new(container, "livenessProbe"),
            readiness: ProbeSpec::new(container, "readinessProbe"),
            startup: ProbeSpec::new(container, "startupProbe"),
            grace: grace(pod).unwrap_or(GRACE),
            liveness_grace: grace(&container["livenessProbe"]),
            pre_stop: sleep(&container["lifecycle"]["preStop"]),
            drain_delay: drain_delay.unwrap_or(DRAIN_DELAY.min(deadline / 5)),
            deadline,
        }
    }

    pub(super) fn probes(&self) -> impl Iterator<Item = &ProbeSpec> {
        let probes = [&self.startup, &self.readiness, &self.liveness];
        probes.into_iter().flatten()
    }
}

impl ProbeSpec {
    fn new(container: &Value, field: &'static str) -> Option<Self> {
        let spec = container.get(field).filter(|it| it.is_object())?;
        // Kubernetes treats 0 as unset.
        let number = |name, default| match spec[name].as_u64() {
            None | Some(0) => default,
            Some(number) => number,
        };
        Some(Self {
            field,
            request: ProbeRequest::new(spec),
            initial_delay: number("initialDelaySeconds", 0),
            period: number("periodSeconds", 10),
            timeout: number("timeoutSeconds", 1),
            threshold: number("failureThreshold", 3),
        })
    }

    /// How long the probe must fail before Kubernetes acts.
    pub(super) fn detection_seconds(&self) -> u64 {
        self.period.saturating_mul(self.threshold)
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Splits a command into words, including a script that is passed to a shell.
pub(super) fn words(command: &Value) -> impl Iterator<Item = &str> {
    let texts = items(command).filter_map(Value::as_str);
    texts.flat_map(str::split_whitespace)
}

/// The options of a command, written as `--name=VALUE`, `--name VALUE` or with one `-`.
pub(super) fn options<'a>(command: &[&'a str]) -> impl Iterator<Item = (&'a str, &'a str)> {
    let next = command.iter().skip(1).copied().chain([""]);
    command.iter().zip(next).filter_map(|(word, next)| {
        let option = word.strip_prefix('-')?.trim_start_matches('-');
        Some(option.split_once('=').unwrap_or((option, next)))
    })
}

/// The flags and environment variables of a container, with their names in kebab case.
fn settings(container: &Value) -> Vec<(String, String)> {
    let arguments = words(&container["command"]).chain(words(&container["args"]));
    let arguments: Vec<&str> = arguments.collect();
    let variables = items(&container["env"])
        .filter_map(|it| Some((it["name"].as_str()?, it["value"].as_str()?)));
    let settings = options(&arguments).chain(variables);
    settings
        .map(|(name, value)| (name.to_lowercase().replace('_', "-"), value.to_owned()))
        .collect()
}

/// How long a `preStop` hook sleeps.
fn sleep(hook: &Value) -> Duration {
    if let Some(seconds) = hook["sleep"]["seconds"].as_u64() {
        return Duration::from_secs(seconds);
    }
    let mut command = words(&hook["exec"]["command"]);
    let is_sleep = |word: &str| word == "sleep" || word.ends_with("/sleep");
    let time = command
        .find(|word| is_sleep(word))
        .and_then(|_| command.next());
    // As in `sleep 10; nginx -s quit`.
    let time = time.map(|it| it.trim_end_matches(';'));
    time.and_then(|it| parse_duration(it).ok())
        .unwrap_or_default()
}

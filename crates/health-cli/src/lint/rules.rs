//! The lint rules. Each reports only what the manifest or an option proves.

use std::time::Duration;

use serde_json::Value;

/// Returns one message for each finding, with its remedy.
type Rule = fn(&Container<'_>) -> Vec<String>;

pub(super) const RULES: [(&str, Rule); 4] = [
    ("unknown-port", unknown_port),
    ("invalid-probe", invalid_probe),
    ("short-grace", short_grace),
    ("late-readiness", late_readiness),
];

const GRACE: &str = "terminationGracePeriodSeconds";
const DEFAULT_GRACE_SECONDS: u64 = 30;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LintOptions {
    /// The names of the rules to skip.
    pub(crate) ignored: Vec<String>,
    /// How long the program keeps serving after SIGTERM.
    pub(crate) drain_delay: Option<Duration>,
    /// How long its whole shutdown may take.
    pub(crate) deadline: Option<Duration>,
}

pub(super) struct Container<'a> {
    pub(super) pod: &'a Value,
    pub(super) spec: &'a Value,
    pub(super) options: &'a LintOptions,
}

impl Container<'_> {
    fn probes(&self) -> impl Iterator<Item = (&'static str, &Value)> {
        let fields = ["startupProbe", "readinessProbe", "livenessProbe"].into_iter();
        fields
            .map(|field| (field, &self.spec[field]))
            .filter(|(_, probe)| probe.is_object())
    }
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The port of a handler, unless it is a number or a placeholder such as `${PORT}`.
fn port_name(handler: &Value) -> Option<&str> {
    handler["port"]
        .as_str()
        .filter(|it| !it.contains(['$', '{', '<', '%']))
}

/// The value of a numeric field, or its default; `None` for a placeholder.
fn number_or(field: &Value, default: u64) -> Option<u64> {
    field.as_u64().or(field.is_null().then_some(default))
}

fn unknown_port(container: &Container<'_>) -> Vec<String> {
    let findings = container.probes().filter_map(|(field, probe)| {
        let port = port_name(&probe["httpGet"]).or(port_name(&probe["tcpSocket"]))?;
        let is_declared = items(&container.spec["ports"]).any(|it| it["name"] == port);
        (!is_declared).then(|| {
            format!("{field} uses the undeclared port `{port}`; add it to the container's ports, or give a number")
        })
    });
    findings.collect()
}

fn invalid_probe(container: &Container<'_>) -> Vec<String> {
    let findings = container.probes().filter_map(|(field, probe)| {
        let handlers = ["exec", "httpGet", "tcpSocket", "grpc"].into_iter();
        let remedy = if handlers.filter(|it| !probe[it].is_null()).count() != 1 {
            "give exactly one of exec, httpGet, tcpSocket and grpc"
        } else if port_name(&probe["grpc"]).is_some() {
            "give the gRPC port as a number"
        } else if field != "readinessProbe" && probe["successThreshold"].as_u64() > Some(1) {
            "set successThreshold to 1"
        } else {
            return None;
        };
        Some(format!("Kubernetes rejects this {field}; {remedy}"))
    });
    findings.collect()
}

fn short_grace(container: &Container<'_>) -> Vec<String> {
    let sleep = sleep_seconds(&container.spec["lifecycle"]["preStop"]).unwrap_or(0);
    let has_probe = container.probes().next().is_some();
    let deadline = container.options.deadline.filter(|_| has_probe);
    let needed = Duration::from_secs(sleep).saturating_add(deadline.unwrap_or_default());
    let pod = number_or(&container.pod[GRACE], DEFAULT_GRACE_SECONDS);
    let probes = container
        .probes()
        .filter_map(|(field, probe)| Some((field, probe[GRACE].as_u64()?)));
    let graces = probes.chain(pod.map(|grace| ("pod", grace)));
    // A hook that uses the whole period leaves none for the program.
    let short = graces
        .filter(|&(_, grace)| Duration::from_secs(grace) < needed || sleep > 0 && sleep == grace);
    let findings = short.map(|(owner, grace)| {
        format!(
            "preStop and shutdown need {needed:?}, but the {owner}'s {GRACE} is {grace}; raise it"
        )
    });
    findings.collect()
}

/// How long a hook sleeps, if that is its first action. A later `sleep` in a script may be conditional.
fn sleep_seconds(hook: &Value) -> Option<u64> {
    let command = items(&hook["exec"]["command"]).filter_map(Value::as_str);
    let words = command.flat_map(str::split_whitespace);
    let names: Vec<_> = words.filter_map(|it| it.rsplit('/').next()).collect();
    match names.as_slice() {
        ["sleep", time] | [_, "-c", "sleep", time, ..] if !names.contains(&"&") => {
            time.trim_end_matches([';', 's']).parse().ok()
        }
        _ => hook["sleep"]["seconds"].as_u64(),
    }
}

fn late_readiness(container: &Container<'_>) -> Vec<String> {
    let probe = &container.spec["readinessProbe"];
    // Kubernetes treats 0 as unset.
    let number = |name: &str, default| {
        number_or(&probe[name], default).map(|it| if it == 0 { default } else { it })
    };
    let (Some(period), Some(failures)) =
        (number("periodSeconds", 10), number("failureThreshold", 3))
    else {
        return Vec::new();
    };
    let seconds = period.saturating_mul(failures);
    match container.options.drain_delay {
        Some(delay) if probe.is_object() && Duration::from_secs(seconds) > delay => vec![format!(
            "readinessProbe needs up to {seconds}s to notice a restart, but the drain delay is {delay:?}; lower periodSeconds or failureThreshold"
        )],
        _ => Vec::new(),
    }
}

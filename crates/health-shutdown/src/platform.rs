//! Recognizes the platform on which the process runs, for the default drain delay.

use std::path::Path;
use std::time::Duration;
use std::{env, process};

const DEFAULT_DRAIN_DELAY: Duration = Duration::from_secs(5);
/// Leaves time for the steps on a platform that sends SIGKILL after 5 s.
const SHORT_DRAIN_DELAY: Duration = Duration::from_secs(2);

/// Set by Kubernetes, ECS in two versions, Nomad, Fly.io and systemd.
const PLATFORM_VARIABLES: [&str; 6] = [
    "KUBERNETES_SERVICE_HOST",
    "ECS_CONTAINER_METADATA_URI",
    "ECS_CONTAINER_METADATA_URI_V4",
    "NOMAD_ALLOC_ID",
    "FLY_MACHINE_ID",
    "INVOCATION_ID",
];
/// Set by Podman and by Cloud Run, which both send SIGKILL after 10 s, as Docker does.
const CONTAINER_VARIABLES: [&str; 2] = ["container", "K_SERVICE"];
/// Created by Docker and by Podman.
const CONTAINER_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// The drain delay for the platform that has set its variables in the environment.
pub fn default_drain_delay(deadline: Duration, is_set: impl Fn(&str) -> bool) -> Duration {
    let is_nomad_or_fly = is_set("NOMAD_ALLOC_ID") || is_set("FLY_MACHINE_ID");
    // A pod has its own grace period, whatever runs its node.
    let delay = if is_nomad_or_fly && !is_set("KUBERNETES_SERVICE_HOST") {
        SHORT_DRAIN_DELAY
    } else {
        DEFAULT_DRAIN_DELAY
    };
    delay.min(deadline / 5)
}

/// Whether the process runs in a container, and on no platform that we know.
pub(crate) fn is_plain_container(looks_contained: bool, is_set: impl Fn(&str) -> bool) -> bool {
    let is_container = looks_contained || CONTAINER_VARIABLES.into_iter().any(&is_set);
    is_container && !PLATFORM_VARIABLES.into_iter().any(is_set)
}

/// Whether the process ID or a file shows that the process runs in a container.
pub(crate) fn looks_contained() -> bool {
    process::id() == 1 || CONTAINER_FILES.iter().any(|file| Path::new(file).exists())
}

pub(crate) fn has_variable(name: &str) -> bool {
    env::var_os(name).is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_drain_delay() {
        for (variables, deadline, expected) in [
            // Seconds.
            (&[][..], 25, 5),
            (&[], 60, 5),
            (&[], 10, 2),
            (&["NOMAD_ALLOC_ID"], 25, 2),
            (&["FLY_MACHINE_ID"], 25, 2),
            (&["FLY_MACHINE_ID"], 5, 1),
            (&["FLY_MACHINE_ID", "KUBERNETES_SERVICE_HOST"], 25, 5),
            // Their clients read these on any machine.
            (&["NOMAD_ADDR", "FLY_API_TOKEN"], 25, 5),
        ] {
            let is_set = |name: &str| variables.contains(&name);
            let delay = default_drain_delay(Duration::from_secs(deadline), is_set);
            assert_eq!(delay, Duration::from_secs(expected), "{variables:?}");
        }
    }

    #[test]
    fn a_container_is_plain_unless_a_platform_has_set_its_variable() {
        for (looks_contained, variables, expected) in [
            (false, &[][..], false),
            (true, &[], true),
            (false, &["container"], true),
            (false, &["K_SERVICE"], true),
            // Podman passes the socket on, and still kills after 10 s.
            (true, &["NOTIFY_SOCKET"], true),
            (true, &["KUBERNETES_SERVICE_HOST"], false),
            (false, &["K_SERVICE", "KUBERNETES_SERVICE_HOST"], false),
            (true, &["ECS_CONTAINER_METADATA_URI"], false),
            (true, &["ECS_CONTAINER_METADATA_URI_V4"], false),
            (true, &["NOMAD_ALLOC_ID"], false),
            (true, &["FLY_MACHINE_ID"], false),
            (true, &["INVOCATION_ID"], false),
        ] {
            let is_plain = is_plain_container(looks_contained, |name| variables.contains(&name));
            assert_eq!(is_plain, expected, "{looks_contained} {variables:?}");
        }
    }
}

//! The wire formats: one file each, and the table of all.
//!
//! A new format is a file in `formats`, its `mod` line, and its line in the table. The tests then
//! cover it; `UPDATE_GOLDEN=1 cargo test -p health-http golden` writes its golden file.

mod actuator;
mod components;
mod ietf;
mod kubernetes;
mod microprofile;
pub(crate) mod native;
pub(crate) mod time;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use health_core::integration::json::Object;
use health_core::{CheckState, CheckStatus, NodeStatus, Probe, Report};
use serde::Serialize;

macro_rules! table {
    ($($(#[$meta:meta])* $format:ident = $module:ident,)+) => {
        /// A wire format in which the endpoints can respond.
        ///
        /// Clients select one with `?format=` or the `Accept` header. Pass one to
        /// [`default_format`](crate::HealthServiceBuilder::default_format) for clients that cannot.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Format {
            $($(#[$meta])* $format,)+
        }

        impl Format {
            /// Lists all formats. If several have the same content type, `Accept` selects the
            /// first.
            pub const ALL: &[Self] = &[$(Self::$format),+];

            const fn definition(self) -> &'static Definition {
                match self {
                    $(Self::$format => &$module::FORMAT,)+
                }
            }
        }
    };
}

// Add a new format at the end, so that `Accept` selects the same formats as before.
table! {
    /// This crate's own JSON, which has the most detail. Its name is `native`.
    Native = native,
    /// The IETF's `application/health+json` draft, as in `{"status":"pass"}`. Its name is `ietf`.
    ///
    /// A check appears under the `NAME:responseTime` key, in milliseconds, and a reporter under
    /// `NAME:state`, as text. The draft uses the colon as a separator, so a colon within a name is
    /// written as `%3A`. `componentId` has the unchanged name.
    ///
    /// To set the `componentType`, tag the check as `datastore` or `system`; the default is
    /// `component`. A check without a result has the value `null` and no `time`. A passing check
    /// has an `output` only while a threshold delays its failure.
    Ietf = ietf,
    /// Spring Boot Actuator's JSON, as in `{"status":"UP"}`. Its name is `actuator`.
    ///
    /// `description` holds the node's message, or the reason why a check is not healthy. `details`
    /// are the check's details, including `null` values.
    Actuator = actuator,
    /// The plain text of Kubernetes' own servers, as in `ok`. Its name is `kubernetes`.
    Kubernetes = kubernetes,
    /// JSON in which each component is `ready`, `affected` or `not_ready`. Its name is
    /// `components`.
    ///
    /// Each component has the `details` of its check, and a `message` if it is not ready. A node in
    /// maintenance has a `message` too. Once the node has stopped, its report says `shut_down`.
    Components = components,
    /// Eclipse MicroProfile Health's JSON, as in `{"status":"UP","checks":[]}`. Its name is
    /// `microprofile`.
    ///
    /// `data` holds the check's details. Nested values are written as a JSON string, and `null`
    /// values are left out. A check that is not healthy, or whose latest result was not, also has a
    /// `message` and a `cause` there, unless it has details with these names. Maintenance appears
    /// as a check named `maintenance`.
    ///
    /// Unlike in the specification, the probes do not list their checks, and a check that is `DOWN`
    /// takes the node `DOWN` only if it is critical.
    MicroProfile = microprofile,
}

/// What a format is made of.
struct Definition {
    /// The value of `?format=`.
    name: &'static str,
    content_type: &'static str,
    /// The body for the node, a group or a probe.
    render: fn(&Subject<'_>) -> Vec<u8>,
    /// The body for a single check.
    render_check: fn(&CheckState) -> Vec<u8>,
    /// The body of a 404; `None` for an error in JSON.
    not_found: Option<&'static str>,
}

impl Format {
    /// Returns the name that selects this format in `?format=`, such as `actuator`.
    pub const fn as_str(self) -> &'static str {
        self.definition().name
    }

    /// The format with this name in `?format=`.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let mut formats = Self::ALL.iter().copied();
        formats.find(|format| format.as_str() == name)
    }

    pub(crate) const fn content_type(self) -> &'static str {
        self.definition().content_type
    }

    pub(crate) const fn not_found(self) -> Option<&'static str> {
        self.definition().not_found
    }

    pub(crate) fn render(self, subject: &Subject<'_>) -> Vec<u8> {
        (self.definition().render)(subject)
    }

    pub(crate) fn render_check(self, check: &CheckState) -> Vec<u8> {
        (self.definition().render_check)(check)
    }
}

/// What a body describes: the node, a group, or a probe.
pub(crate) struct Subject<'a> {
    pub(crate) scope: Scope<'a>,
    pub(crate) status: NodeStatus,
    /// Whether the status code is 200.
    pub(crate) passing: bool,
    /// The status in a sentence, such as `all 5 checks healthy`; `None` if the client may see the
    /// status only.
    pub(crate) message: Option<&'a str>,
    /// The checks and the identity of the node; `None` if the client may not see them. Only the
    /// Kubernetes format has them for a probe: kubelet reads 10 KiB of a response, Consul keeps
    /// 4 KiB.
    pub(crate) report: Option<&'a Report>,
    /// The uptime of the node at the time of the request.
    pub(crate) uptime: Duration,
    /// Whether the Kubernetes format lists the checks even if the subject passes.
    pub(crate) verbose: bool,
    /// The checks that `?exclude=` names. They count as healthy, because leaving out a healthy one
    /// could break the quorum of a group. As in Kubernetes, excluding never makes the result worse.
    pub(crate) excluded: &'a BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Scope<'a> {
    Node {
        /// The names of all groups, sorted.
        groups: &'a [Arc<str>],
    },
    Group(&'a str),
    Probe(Probe),
}

impl Subject<'_> {
    fn checks(&self) -> &[Arc<CheckState>] {
        self.report.map_or(&[], |report| &report.checks)
    }

    /// The message of a node that is in maintenance.
    fn maintenance_message(&self) -> Option<&str> {
        self.message
            .filter(|_| self.status == NodeStatus::Maintenance)
    }

    /// The message, unless the subject is healthy.
    fn message_unless_healthy(&self) -> Option<&str> {
        self.message.filter(|_| self.status != NodeStatus::Healthy)
    }
}

/// `value` as JSON. Every value here can be serialized: its keys are strings, its numbers finite.
pub(crate) fn json(value: &impl Serialize) -> Vec<u8> {
    let json = serde_json::to_vec(value);
    debug_assert!(json.is_ok(), "{json:?}");
    json.unwrap_or_default()
}

/// Whether the endpoint of `check` responds with 200.
pub(crate) fn is_passing(check: &CheckState) -> bool {
    matches!(check.status(), CheckStatus::Healthy | CheckStatus::Degraded)
}

/// Checks as a JSON object with their names as keys.
fn check_map<'a, V>(
    checks: &'a [Arc<CheckState>],
    value: impl Fn(&'a CheckState) -> V,
) -> Object<&'a str, V> {
    checks
        .iter()
        .map(|check| (check.name(), value(check)))
        .collect()
}

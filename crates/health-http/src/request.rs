//! Parses a request: the path selects the route; the query and `Accept` select the representation.

mod accept;
mod host;
mod path;
mod query;

use std::collections::BTreeSet;

use http::Request;

use crate::formats::Format;

pub(crate) use host::check_host;
pub(crate) use path::{ActuatorPath, Route, decode_name, route};
use query::{QueryError, QueryParameters};

/// How the response is rendered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Representation {
    pub(crate) format: Format,
    /// Lists the checks even if all pass. Only the Kubernetes format uses this.
    pub(crate) verbose: bool,
    /// The checks that count as healthy. Only the Kubernetes format uses this.
    pub(crate) excluded: BTreeSet<String>,
    /// Omits names, messages and values. The access policy decides this, after the negotiation.
    pub(crate) status_only: bool,
}

impl Representation {
    /// Selects the representation for a request to `route`.
    ///
    /// `format` comes first, then the Kubernetes parameters on the path of a probe, then `Accept`.
    pub(crate) fn negotiate<B>(
        request: &Request<B>,
        route: Route<'_>,
        default: Format,
    ) -> Result<Self, QueryError> {
        let query = QueryParameters::parse(request.uri().query().unwrap_or_default())?;
        let is_probe = matches!(route, Route::Probe(_));
        let format = match query.format {
            _ if matches!(route, Route::Actuator(_)) => Format::Actuator,
            _ if !route.has_formats() => Format::Native,
            Some(format) => format,
            None if is_probe && (query.verbose || !query.excluded.is_empty()) => Format::Kubernetes,
            None => accept::preferred(request.headers(), default),
        };
        let is_kubernetes = format == Format::Kubernetes;
        Ok(Self {
            format,
            verbose: query.verbose && is_kubernetes,
            excluded: if is_kubernetes {
                query.excluded
            } else {
                BTreeSet::new()
            },
            status_only: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_query_comes_before_accept() {
        use Format::{Ietf, Kubernetes, Native};
        for (uri, accept, format, verbose, excludes) in [
            ("/ready", "", Native, false, false),
            ("/ready", "text/plain", Kubernetes, false, false),
            ("/ready?verbose", "", Kubernetes, true, false),
            (
                "/ready?verbose",
                "application/health+json",
                Kubernetes,
                true,
                false,
            ),
            ("/ready?exclude=db", "", Kubernetes, false, true),
            (
                "/ready?format=native&verbose&exclude=db",
                "text/plain",
                Native,
                false,
                false,
            ),
            (
                "/ready?format=ietf&verbose",
                "text/plain",
                Ietf,
                false,
                false,
            ),
            (
                "/ready?format=unknown&verbose",
                "text/plain",
                Native,
                false,
                false,
            ),
            ("/health?verbose", "", Native, false, false),
            ("/health?verbose", "text/plain", Kubernetes, true, false),
            ("/health?format=kubernetes", "", Kubernetes, false, false),
            ("/health/checks/db?format=ietf", "", Ietf, false, false),
            (
                "/health/groups/g",
                "application/health+json",
                Ietf,
                false,
                false,
            ),
            (
                "/health/checks?format=ietf",
                "text/plain",
                Native,
                false,
                false,
            ),
            (
                "/health/summary?format=ietf",
                "text/plain",
                Native,
                false,
                false,
            ),
            (
                "/actuator/health?format=ietf",
                "text/plain",
                Format::Actuator,
                false,
                false,
            ),
        ] {
            let request = Request::get(uri).header("accept", accept).body(()).unwrap();
            let route = route(request.uri().path()).unwrap();
            let expected = Representation {
                format,
                verbose,
                excluded: excludes.then(|| "db".to_owned()).into_iter().collect(),
                status_only: false,
            };
            let found = Representation::negotiate(&request, route, Native);
            assert_eq!(found, Ok(expected), "{uri} {accept}");
        }
    }
}

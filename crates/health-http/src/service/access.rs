//! Access control: decides from the route and the token what a client may see.

use super::token::Token;
use crate::request::{ActuatorPath, Route};

/// The rules of one service.
#[derive(Clone, Debug)]
pub(crate) struct AccessPolicy {
    /// Clients without a token see no details, even if no token is set.
    pub(crate) status_only: bool,
    /// A client that presents one of these sees everything.
    pub(crate) tokens: Vec<Token>,
    /// Clients without a token see only the probes.
    pub(crate) requires_token: bool,
}

/// What a client may see of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Full,
    /// The status without names, messages, details and values.
    StatusOnly,
    /// The route requires a token.
    Unauthorized,
    /// The route does not exist.
    Hidden,
}

impl AccessPolicy {
    pub(crate) fn has_tokens(&self) -> bool {
        !self.tokens.is_empty()
    }

    /// Whether any client may see more than the status.
    #[cfg(any(feature = "prometheus", feature = "ui"))]
    pub(crate) fn has_details(&self) -> bool {
        !self.status_only || self.has_tokens()
    }

    /// `authorized`: the request has a valid token. `excludes`: the request excludes checks from
    /// the verdict, which can reveal the status of each check.
    pub(crate) fn access(&self, route: Route<'_>, authorized: bool, excludes: bool) -> Access {
        let is_probe = matches!(route, Route::Probe(_));
        if authorized || (!self.status_only && !self.has_tokens()) {
            return Access::Full;
        }
        // The document of the page has no data. It asks for the token, and fetches the data with
        // it.
        if self.has_tokens() && route == Route::Page {
            return Access::Full;
        }

        let has_status = matches!(
            route,
            Route::Report
                | Route::Group(_)
                | Route::Actuator(ActuatorPath::Node | ActuatorPath::Component(_))
        );
        let shows_status = is_probe || (has_status && !self.requires_token);
        if self.has_tokens() && (excludes || !shows_status) {
            Access::Unauthorized
        } else if shows_status {
            Access::StatusOnly
        } else {
            Access::Hidden
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use health_core::Probe;

    const STATUS: Access = Access::StatusOnly;
    const FULL: Access = Access::Full;

    fn policy(status_only: bool, with_token: bool) -> AccessPolicy {
        let tokens = with_token.then(|| Token::new("secret-of-the-test").unwrap());
        AccessPolicy {
            status_only,
            tokens: tokens.into_iter().collect(),
            requires_token: with_token && !status_only,
        }
    }

    #[test]
    fn access_depends_on_policy_route_and_token() {
        use Access::{Hidden, Unauthorized};
        let probe = Route::Probe(Probe::Ready);
        let group = Route::Group("storage");
        let details = [
            Route::Checks,
            Route::Check("db"),
            Route::Summary,
            Route::History("db"),
            Route::Metrics,
            Route::Extension("lag"),
            Route::Events,
            Route::PageState,
        ];

        for (rule, authorized, probe_access, report_access, details_access) in [
            (policy(false, false), false, FULL, FULL, FULL),
            (policy(true, false), false, STATUS, STATUS, Hidden),
            (
                policy(false, true),
                false,
                STATUS,
                Unauthorized,
                Unauthorized,
            ),
            (policy(false, true), true, FULL, FULL, FULL),
            (policy(true, true), false, STATUS, STATUS, Unauthorized),
            (policy(true, true), true, FULL, FULL, FULL),
        ] {
            let case = format!("{rule:?} {authorized}");
            assert_eq!(
                rule.access(probe, authorized, false),
                probe_access,
                "{case}"
            );
            assert_eq!(
                rule.access(Route::Report, authorized, false),
                report_access,
                "{case}"
            );
            assert_eq!(
                rule.access(group, authorized, false),
                report_access,
                "{case}"
            );
            for route in details {
                assert_eq!(
                    rule.access(route, authorized, false),
                    details_access,
                    "{case} {route:?}"
                );
            }
        }
    }

    #[test]
    fn the_document_of_the_page_needs_no_token() {
        let page = Route::Page;
        for (rule, access) in [
            (policy(false, false), FULL),
            (policy(false, true), FULL),
            (policy(true, true), FULL),
            (policy(true, false), Access::Hidden),
        ] {
            assert_eq!(rule.access(page, false, false), access, "{rule:?}");
        }
    }

    #[test]
    fn an_exclusion_needs_access_to_details() {
        let probe = Route::Probe(Probe::Ready);
        for (rule, authorized, access) in [
            (policy(false, false), false, FULL),
            (policy(true, false), false, STATUS),
            (policy(true, true), false, Access::Unauthorized),
            (policy(false, true), false, Access::Unauthorized),
            (policy(false, true), true, FULL),
        ] {
            assert_eq!(rule.access(probe, authorized, true), access, "{rule:?}");
            assert_eq!(
                rule.access(Route::Report, authorized, true),
                access,
                "{rule:?}"
            );
        }
    }
}

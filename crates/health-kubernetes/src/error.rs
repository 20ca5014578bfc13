//! Classifies and explains failed requests.

use std::error::Error;
use std::iter::successors;

use health_cluster::StoreError;
use health_core::BoxError;

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct RequestError {
    message: String,
    source: BoxError,
}

impl RequestError {
    fn boxed(request: &str, cause: &str, source: BoxError) -> BoxError {
        let message = format!("cannot {request}: {cause}");
        Box::new(Self { message, source })
    }
}

/// Classifies the error of a request, and names the request in the terms of a Role.
pub(crate) fn explain(
    verb: &str,
    resource: &str,
    namespace: &str,
    error: kube::Error,
) -> StoreError {
    let request = format!("{verb} {resource} in the namespace `{namespace}`");
    let kube::Error::Api(status) = error else {
        let causes = successors(error.source(), |error| (*error).source());
        let cause = causes.last().unwrap_or(&error).to_string();
        return StoreError::Unavailable(RequestError::boxed(&request, &cause, error.into()));
    };
    let code = status.code;
    let reason = &*status.reason;
    let cause = format!("the API server responded with {code}: {}", status.message);
    match (code, reason) {
        (_, "AlreadyExists" | "Conflict") => StoreError::Conflict,
        (_, "NotFound") if matches!(verb, "patch" | "delete") => StoreError::Conflict,
        (408 | 429 | 500.., _) => {
            StoreError::Unavailable(RequestError::boxed(&request, &cause, status))
        }
        _ => StoreError::Refused(RequestError::boxed(&request, &cause, status)),
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn responses_are_classified() {
        for (verb, code, reason, expected) in [
            ("create", 409, "AlreadyExists", "Conflict"),
            ("patch", 409, "Conflict", "Conflict"),
            ("patch", 404, "NotFound", "Conflict"),
            ("patch", 404, "not from an API server", "Refused"),
            ("create", 404, "NotFound", "Refused"),
            ("get", 401, "Unauthorized", "Refused"),
            ("create", 403, "Forbidden", "Refused"),
            ("patch", 422, "Invalid", "Refused"),
            ("list", 429, "TooManyRequests", "Unavailable"),
            ("patch", 500, "", "Unavailable"),
            ("patch", 504, "Timeout", "Unavailable"),
        ] {
            let status = Status::failure("exceeded quota", reason).with_code(code);
            let error = explain(verb, "leases", "shop", kube::Error::Api(status.boxed()));
            let kind = match error {
                StoreError::Conflict => "Conflict",
                StoreError::Refused(_) => "Refused",
                _ => "Unavailable",
            };
            assert_eq!(kind, expected, "{verb} {code}");
            let quotes = format!("{error:?}").contains(&format!("{code}: exceeded quota"));
            assert!(quotes || kind == "Conflict", "{verb} {code}: {error:?}");
        }
    }
}

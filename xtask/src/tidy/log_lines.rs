//! Rule: a library logs only through `health_core::integration::emit`, which catches panics.
//!
//! Clippy's `disallowed-macros` cannot check this, because it also flags the callers of a wrapper.

use super::links::Files;

/// The wrapper itself, and the crates that only tests use.
const EXEMPT: [&str; 3] = [
    "crates/health-core/src/integration/emit.rs",
    "crates/health-system-tests/",
    "crates/health-testkit/",
];

/// The paths within `tracing` that write no line.
const ALLOWED: [&str; 6] = [
    "Dispatch",
    "Level",
    "dispatcher::",
    "field::",
    "instrument::",
    "subscriber::",
];

/// Describes each line that breaks the rule.
pub(super) fn check(files: &Files) -> Vec<String> {
    let mut violations = Vec::new();
    for (path, text) in files.iter().filter(|(path, _)| is_library(path)) {
        for (line, number) in text.lines().zip(1..) {
            if may_log_directly(line) {
                violations.push(format!(
                    "{path}:{number}: log with `health_core::integration::emit` instead of `tracing`"
                ));
            }
        }
    }
    violations
}

fn is_library(path: &str) -> bool {
    let is_exempt = EXEMPT.iter().any(|exempt| path.starts_with(exempt));
    path.starts_with("crates/") && path.contains("/src/") && !is_exempt
}

fn may_log_directly(line: &str) -> bool {
    let is_comment = line.trim_start().starts_with("//");
    let is_allowed = |path: &str| ALLOWED.iter().any(|allowed| path.starts_with(allowed));
    !is_comment && !line.split("tracing::").skip(1).all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_library_must_not_log_directly() {
        let library = "crates/health-lag/src/lib.rs";
        for (path, line, violations) in [
            (library, "tracing::warn!(lag);", 1),
            (library, "use tracing::{Level, warn};", 1),
            (library, "emit::warn!(lag = tracing::field::debug(lag));", 0),
            (library, "/// tracing::warn!(lag);", 0),
            ("crates/health-lag/tests/it.rs", "tracing::warn!(lag);", 0),
            ("examples/src/lib.rs", "tracing::warn!(lag);", 0),
        ] {
            let files = [(path.to_owned(), line.to_owned())].into();
            assert_eq!(check(&files).len(), violations, "{path}: {line}");
        }
    }
}

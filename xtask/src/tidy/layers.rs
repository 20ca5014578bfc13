//! Rule: a crate of the workspace depends only on crates of lower layers.

use crate::workspace::{Dependency, Package};

/// The crates that do one job each.
const JOBS: [&str; 6] = [
    "health-checks",
    "health-cluster",
    "health-grpc",
    "health-http",
    "health-lag",
    "health-shutdown",
];
/// Shared by the tests of all crates, so it must not depend on the crate of a server.
const TESTKIT: &str = "health-testkit";
/// Tests all crates together.
const SYSTEM_TESTS: &str = "health-system-tests";

/// The layer of a crate in `crates/`: the core, the connections, the jobs, one crate for each
/// server, and then the command.
fn layer(name: &str) -> usize {
    match name {
        "health-core" => 0,
        "health-connection" => 1,
        job if JOBS.contains(&job) => 2,
        "health-cli" => 4,
        _ => 3,
    }
}

/// Describes each dependency that breaks the rule.
pub(super) fn check(packages: &[Package]) -> Vec<String> {
    let is_ours = |name: &str| packages.iter().any(|package| package.name == name);
    let mut violations = Vec::new();
    for package in packages {
        for dependency in package.dependencies.iter().filter(|dep| is_ours(&dep.name)) {
            if let Some(remedy) = refusal(package, dependency) {
                violations.push(format!(
                    "{}/Cargo.toml: {} must not depend on {} ({}); {remedy}",
                    package.folder, package.name, dependency.name, dependency.kind
                ));
            }
        }
    }
    violations
}

/// Why `package` must not have `dependency`, and the remedy.
fn refusal(package: &Package, dependency: &Dependency) -> Option<&'static str> {
    let on = dependency.name.as_str();
    if package.folder == "xtask" {
        return Some("xtask must compile quickly; run the other program as a command");
    }
    if !package.folder.starts_with("crates/") || package.name == SYSTEM_TESTS {
        return None;
    }
    let allowed = match (package.name.as_str(), on) {
        (TESTKIT, on) => layer(on) < 3,
        (_, TESTKIT) => dependency.kind == "dev",
        // Enables a feature for the tests of the crate.
        (name, on) if name == on => dependency.kind == "dev",
        (name, on) => layer(on) < layer(name),
    };
    (!allowed).then_some("a crate depends on lower layers only; see docs/ARCHITECTURE.md")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, folder: &str, dependencies: &[(&str, &str)]) -> Package {
        let owned = |(name, kind): &(&str, &str)| Dependency {
            name: (*name).to_owned(),
            kind: (*kind).to_owned(),
            ..Dependency::default()
        };
        Package {
            name: name.to_owned(),
            version: "0.1.0".to_owned(),
            folder: folder.to_owned(),
            dependencies: dependencies.iter().map(owned).collect(),
            ..Package::default()
        }
    }

    #[test]
    fn lower_layers_are_allowed() {
        let violations = check(&[
            package("health-core", "crates/health-core", &[("serde", "normal")]),
            package(
                "health-http",
                "crates/health-http",
                &[("health-core", "normal")],
            ),
            package("health-lag", "crates/health-lag", &[("health-core", "dev")]),
            package(
                "health-postgres",
                "crates/health-postgres",
                &[("health-lag", "normal"), ("health-testkit", "dev")],
            ),
            package(
                "health-testkit",
                "crates/health-testkit",
                &[("health-core", "normal")],
            ),
            package(
                "health-examples",
                "examples",
                &[("health-http", "dev"), ("health-lag", "dev")],
            ),
            package("health-bench", "xtask/bench", &[("health-http", "normal")]),
            package("xtask", "xtask", &[("serde_json", "normal")]),
        ]);
        assert_eq!(violations, [""; 0]);
    }

    #[test]
    fn other_dependencies_are_violations() {
        let violations = check(&[
            package(
                "health-core",
                "crates/health-core",
                &[("health-http", "build")],
            ),
            package(
                "health-http",
                "crates/health-http",
                &[("health-lag", "dev")],
            ),
            package("health-lag", "crates/health-lag", &[]),
            package(
                "health-redis",
                "crates/health-redis",
                &[("health-postgres", "normal"), ("health-testkit", "normal")],
            ),
            package("health-postgres", "crates/health-postgres", &[]),
            package("health-testkit", "crates/health-testkit", &[]),
            package("xtask", "xtask", &[("health-core", "normal")]),
        ]);
        let starts = [
            "crates/health-core/Cargo.toml: health-core must not depend on health-http (build);",
            "crates/health-http/Cargo.toml: health-http must not depend on health-lag (dev);",
            "crates/health-redis/Cargo.toml: health-redis must not depend on health-postgres (normal);",
            "crates/health-redis/Cargo.toml: health-redis must not depend on health-testkit (normal);",
            "xtask/Cargo.toml: xtask must not depend on health-core (normal);",
        ];
        assert_eq!(violations.len(), starts.len());
        for (violation, start) in violations.iter().zip(starts) {
            assert!(violation.starts_with(start), "{violation}");
        }
    }
}

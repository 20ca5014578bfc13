//! Rule: a crate of the workspace depends only on crates of lower layers.

use super::tree::Tree;
use super::violation::Violation;
use crate::workspace::{Dependency, Package, Workspace};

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

/// What several crates of servers are built on.
const SERVERS: &str = "health-sqlx";

/// The layer of a crate in `crates/`: the core, the jobs, one crate for each server, and then the command.
fn layer(name: &str) -> usize {
    match name {
        "health-core" => 0,
        job if JOBS.contains(&job) => 1,
        SERVERS => 2,
        "health-cli" => 4,
        _ => 3,
    }
}

pub(super) fn check(tree: &Tree, workspace: &Workspace) -> Vec<Violation> {
    let ours = |name: &str| {
        workspace
            .packages
            .iter()
            .any(|package| package.name == name)
    };
    let mut violations = Vec::new();
    for package in &workspace.packages {
        for dependency in package.dependencies.iter().filter(|d| ours(&d.name)) {
            let Some(remedy) = refusal(package, dependency) else {
                continue;
            };
            let manifest = format!("{}/Cargo.toml", package.folder);
            let line = line_of(tree.text(&manifest).unwrap_or_default(), &dependency.name);
            let message = format!(
                "{} must not depend on {} ({}); {remedy}",
                package.name, dependency.name, dependency.kind
            );
            violations.push(Violation::new(&manifest, line, message));
        }
    }
    violations
}

/// Why `package` must not depend on `on`, and the remedy.
fn refusal(package: &Package, dependency: &Dependency) -> Option<&'static str> {
    let on = dependency.name.as_str();
    if package.folder == "xtask" {
        return Some("xtask must compile quickly; run the other program as a command");
    }
    if !package.folder.starts_with("crates/") || package.name == SYSTEM_TESTS {
        return None;
    }
    let allowed = match (package.name.as_str(), on) {
        (TESTKIT, on) => layer(on) < 2,
        (_, TESTKIT) => dependency.kind == "dev",
        // Enables a feature for the tests of the crate.
        (name, on) if name == on => dependency.kind == "dev",
        (name, on) => layer(on) < layer(name),
    };
    (!allowed).then_some("a crate depends on lower layers only; see docs/ARCHITECTURE.md")
}

/// The line of a manifest that names the dependency, or 1.
fn line_of(manifest: &str, dependency: &str) -> usize {
    let names = |line: &str| {
        let rest = line.trim_start().strip_prefix(dependency);
        rest.is_some_and(|rest| rest.starts_with(['.', ' ', '=']))
    };
    manifest.lines().position(names).map_or(1, |at| at + 1)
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

    fn checked(packages: Vec<Package>) -> Vec<String> {
        let manifest = "[dependencies]\nserde = \"1\"\nhealth-lag.workspace = true\n";
        let workspace = Workspace {
            target: "target".into(),
            packages,
        };
        let tree = Tree::from_files(&[("crates/health-http/Cargo.toml", manifest)]);
        let violations = check(&tree, &workspace);
        violations.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn lower_layers_are_allowed() {
        let violations = checked(vec![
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
        let violations = checked(vec![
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
            "crates/health-core/Cargo.toml:1: health-core must not depend on health-http (build);",
            "crates/health-http/Cargo.toml:3: health-http must not depend on health-lag (dev);",
            "crates/health-redis/Cargo.toml:1: health-redis must not depend on health-postgres (normal);",
            "crates/health-redis/Cargo.toml:1: health-redis must not depend on health-testkit (normal);",
            "xtask/Cargo.toml:1: xtask must not depend on health-core (normal);",
        ];
        assert_eq!(violations.len(), starts.len());
        for (violation, start) in violations.iter().zip(starts) {
            assert!(violation.starts_with(start), "{violation}");
        }
    }
}

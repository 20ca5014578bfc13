//! Compares the version requirements of the published crates with lock files.

use std::collections::BTreeSet;

use semver::Version;

use crate::workspace::{Dependency, Package};

/// Packages of a registry, by name and version.
pub(super) type Locked = BTreeSet<(String, Version)>;

/// The dependencies that a user of `crates` gets from the registry.
pub(super) fn external(crates: &[Package]) -> Vec<&Dependency> {
    let all = crates.iter().flat_map(|package| &package.dependencies);
    all.filter(|dep| dep.kind != "dev" && crates.iter().all(|ours| ours.name != dep.name))
        .collect()
}

/// The packages in the text of a lock file that satisfy one of `dependencies`.
pub(super) fn find_locked(dependencies: &[&Dependency], lock_file: &str) -> Locked {
    let packages = lock_file.split("[[package]]").skip(1).filter_map(|entry| {
        let value = |key| entry.split_once(key)?.1.split('"').nth(1);
        Some((
            value("name = ")?.to_owned(),
            value("version = ")?.parse().ok()?,
        ))
    });
    packages
        .filter(|package| dependencies.iter().any(|dep| satisfies(package, dep)))
        .collect()
}

/// Describes each dependency whose minimum version is not among the `checked` ones.
pub(super) fn find_unchecked(dependencies: &[&Dependency], checked: &Locked) -> BTreeSet<String> {
    let describe = |dependency: &&Dependency| {
        let Dependency {
            name, requirement, ..
        } = dependency;
        let Some((_, oldest)) = checked
            .iter()
            .find(|package| satisfies(package, dependency))
        else {
            return Some(format!("{name} {requirement}: no project uses it"));
        };
        minimum(dependency)
            .cmp_precedence(oldest)
            .is_ne()
            .then(|| format!("{name} {requirement}: require {oldest}"))
    };
    dependencies.iter().filter_map(describe).collect()
}

/// Replaces each of the `locked` versions with the minimum that `dependencies` allow.
pub(super) fn lower(dependencies: &[&Dependency], locked: &Locked) -> Locked {
    dependencies
        .iter()
        .filter(|dep| locked.iter().any(|package| satisfies(package, dep)))
        .map(|dep| (dep.name.clone(), minimum(dep)))
        .collect()
}

fn minimum(dependency: &Dependency) -> Version {
    match dependency.requirement.comparators.first() {
        Some(req) => Version::new(req.major, req.minor.unwrap_or(0), req.patch.unwrap_or(0)),
        None => Version::new(0, 0, 0),
    }
}

fn satisfies((name, version): &(String, Version), dependency: &Dependency) -> bool {
    *name == dependency.name && dependency.requirement.matches(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minimum_version_that_no_project_locks_is_reported() {
        let lock_file = r#"
            version = 4
            [[package]]
            name = "sqlx"
            version = "0.8.2"
            [[package]]
            name = "sqlx"
            version = "0.9.0"
        "#;
        for (requirement, expected) in [
            ("0.9", None),
            ("0.8.2", None),
            ("0.8", Some("sqlx ^0.8: require 0.8.2")),
            ("0.7", Some("sqlx ^0.7: no project uses it")),
        ] {
            let dependencies = [&Dependency {
                name: "sqlx".into(),
                kind: "normal".into(),
                requirement: requirement.parse().unwrap(),
            }];
            let found = find_unchecked(&dependencies, &find_locked(&dependencies, lock_file));
            assert_eq!(found.first().map(String::as_str), expected);
        }
    }
}

//! Checks the packaged crates with the oldest and the newest versions of their dependencies.
//!
//! Each check is a separate project, as a user would write it. In our workspace, tests and optional
//! dependencies would raise the versions.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Result, ensure};
use xshell::{Shell, cmd};

use super::requirements::{self, Locked};
use crate::workspace::Package;

/// The crates of most services. They have a separate project, because the clients of servers
/// require later versions of tokio and serde.
const BASIC_CRATES: [&str; 5] = [
    "health-checks",
    "health-core",
    "health-http",
    "health-lag",
    "health-shutdown",
];
/// Left out of that project for the same reason.
const HEAVY_FEATURES: [&str; 2] = ["actix", "openraft"];

/// An empty library that depends on some of the crates.
struct Project<'a> {
    name: &'a str,
    /// The crates, each with its features.
    crates: Vec<(&'a str, Vec<&'a str>)>,
}

/// Checks every crate and feature with its oldest direct dependencies.
pub(super) fn check_oldest(sh: &Shell, home: &Path, crates: &[Package]) -> Result<()> {
    let dependencies = requirements::external(crates);
    let projects = [basic_project("basic", crates), full_project("all", crates)];

    let mut checked = Locked::new();
    for project in &projects {
        let sh = &project.shell(sh, home)?;
        sh.write_file("Cargo.toml", project.manifest(crates, &Locked::new())?)?;
        // `direct-minimal-versions` fails if one dependency requires a later version of another.
        cmd!(sh, "cargo generate-lockfile --quiet -Z minimal-versions")
            .env("RUSTC_BOOTSTRAP", "1")
            .run()?;
        // Only direct dependencies stay old. Many indirect ones do not build at their minimum.
        let mut pins = requirements::find_locked(&dependencies, &sh.read_file("Cargo.lock")?);
        if project.name == "basic" {
            // The resolver may raise a version to keep an indirect dependency low. Here none may
            // rise.
            pins = requirements::lower(&dependencies, &pins);
        }
        sh.write_file("Cargo.toml", project.manifest(crates, &pins)?)?;
        checked.extend(pins);
    }
    let unchecked = Vec::from_iter(requirements::find_unchecked(&dependencies, &checked));
    ensure!(
        unchecked.is_empty(),
        "these minimum versions cannot be checked:\n{}",
        unchecked.join("\n")
    );
    // One run shows the errors of all projects.
    let results: Vec<_> = projects
        .iter()
        .map(|project| project.check(sh, home))
        .collect();
    results.into_iter().collect()
}

/// Checks the basic crates with their newest dependencies.
pub(super) fn check_newest(sh: &Shell, home: &Path, crates: &[Package]) -> Result<()> {
    let project = basic_project("newest", crates);
    let manifest = project.manifest(crates, &Locked::new())?;
    project
        .shell(sh, home)?
        .write_file("Cargo.toml", manifest)?;
    project.check(sh, home)
}

fn basic_project<'a>(name: &'a str, crates: &'a [Package]) -> Project<'a> {
    let crates = crates
        .iter()
        .filter(|package| BASIC_CRATES.contains(&package.name.as_str()))
        .map(|package| with_features(package, |feature| !HEAVY_FEATURES.contains(&feature)))
        .collect();
    Project { name, crates }
}

fn full_project<'a>(name: &'a str, crates: &'a [Package]) -> Project<'a> {
    let crates = crates
        .iter()
        .map(|package| with_features(package, |_| true))
        .collect();
    Project { name, crates }
}

fn with_features(package: &Package, is_enabled: impl Fn(&str) -> bool) -> (&str, Vec<&str>) {
    let features = package.features.iter().map(String::as_str);
    (
        &package.name,
        features.filter(|name| is_enabled(name)).collect(),
    )
}

impl Project<'_> {
    /// Creates the folder of the project, and returns a shell in it.
    fn shell(&self, sh: &Shell, home: &Path) -> Result<Shell> {
        let sh = sh.clone();
        sh.change_dir(home.join("projects").join(self.name));
        sh.write_file("src/lib.rs", "")?;
        Ok(sh)
    }

    fn manifest(&self, published: &[Package], pins: &Locked) -> Result<String> {
        let mut text = String::from("[workspace]\n[package]\nname = 'user'\nedition = '2024'\n");
        writeln!(text, "[lints.cargo]\nunused_dependencies = 'allow'")?;
        writeln!(text, "[dependencies]")?;
        for (name, features) in &self.crates {
            writeln!(
                text,
                "{name} = {{ path = '../../unpacked/{name}', features = {features:?} }}"
            )?;
        }
        // No target matches, so a pin selects a version but enables no feature.
        writeln!(text, "[target.'cfg(any())'.dependencies]")?;
        for (index, (name, version)) in pins.iter().enumerate() {
            let pin = format!("package = '{name}', version = '={version}'");
            writeln!(text, "pin{index} = {{ {pin}, default-features = false }}")?;
        }
        writeln!(text, "[patch.crates-io]")?;
        for Package { name, .. } in published {
            writeln!(text, "{name}.path = '../../unpacked/{name}'")?;
        }
        Ok(text)
    }

    fn check(&self, sh: &Shell, home: &Path) -> Result<()> {
        let sh = &self.shell(sh, home)?;
        println!("in {}", sh.current_dir().display());
        sh.remove_path("Cargo.lock")?;
        // Cargo builds the program of a dependency only if the command names the package.
        let packages = self.crates.iter().flat_map(|(name, _)| ["-p", name]);
        Ok(cmd!(sh, "cargo check --quiet --keep-going -p user {packages...}").run()?)
    }
}

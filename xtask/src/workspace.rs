//! The packages of the workspace and their dependencies, from `cargo metadata`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use semver::VersionReq;
use serde_json::Value;
use xshell::{Shell, cmd};

/// A package of the workspace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Package {
    /// Its name.
    pub(crate) name: String,
    /// Its version.
    pub(crate) version: String,
    /// Its folder from the root, such as `crates/health-core`.
    pub(crate) folder: String,
    /// Whether it is meant for a registry.
    pub(crate) is_published: bool,
    /// The oldest Rust that builds it.
    pub(crate) rust_version: String,
    /// The names of its features.
    pub(crate) features: Vec<String>,
    /// All its dependencies.
    pub(crate) dependencies: Vec<Dependency>,
}

/// A dependency.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Dependency {
    /// The name of the package.
    pub(crate) name: String,
    /// `dev`, `build`, or `normal`.
    pub(crate) kind: String,
    /// The versions that are allowed.
    pub(crate) requirement: VersionReq,
}

/// The workspace.
#[derive(Debug, Clone)]
pub(crate) struct Workspace {
    /// The target folder.
    pub(crate) target: PathBuf,
    /// The members, sorted by name.
    pub(crate) packages: Vec<Package>,
}

/// A shell at the root of the repository.
pub(crate) fn shell() -> Result<Shell> {
    let sh = Shell::new()?;
    sh.change_dir(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("..")
            .canonicalize()?,
    );
    // A build from scratch is faster without incremental data.
    sh.set_var("CARGO_INCREMENTAL", "0");
    Ok(sh)
}

/// Runs `cargo metadata`.
pub(crate) fn load(sh: &Shell) -> Result<Workspace> {
    let json = cmd!(sh, "cargo metadata --no-deps --format-version 1").read()?;
    parse(&json).context("cannot parse `cargo metadata`; update xtask/src/workspace.rs")
}

/// The target folder.
pub(crate) fn target(sh: &Shell) -> Result<PathBuf> {
    Ok(load(sh)?.target)
}

fn parse(json: &str) -> Option<Workspace> {
    let document: Value = serde_json::from_str(json).ok()?;
    let root = Path::new(document.get("workspace_root")?.as_str()?);
    let packages = document.get("packages")?.as_array()?;
    let mut packages = packages
        .iter()
        .map(|package| parse_package(package, root))
        .collect::<Option<Vec<_>>>()?;
    packages.sort_by(|a, b| a.name.cmp(&b.name));
    Some(Workspace {
        target: PathBuf::from(document.get("target_directory")?.as_str()?),
        packages,
    })
}

fn parse_package(package: &Value, root: &Path) -> Option<Package> {
    let text = |key: &str| Some(package.get(key)?.as_str()?.to_owned());
    let folder = Path::new(package.get("manifest_path")?.as_str()?).parent()?;
    let dependencies = package.get("dependencies")?.as_array()?;
    Some(Package {
        name: text("name")?,
        version: text("version")?,
        folder: folder.strip_prefix(root).ok()?.to_str()?.to_owned(),
        is_published: package.get("publish").is_none_or(Value::is_null),
        rust_version: text("rust_version").unwrap_or_default(),
        features: package
            .get("features")?
            .as_object()?
            .keys()
            .cloned()
            .collect(),
        dependencies: dependencies
            .iter()
            .map(|dependency| {
                Some(Dependency {
                    name: dependency.get("name")?.as_str()?.to_owned(),
                    requirement: dependency.get("req")?.as_str()?.parse().ok()?,
                    kind: match dependency.get("kind")? {
                        Value::String(kind) => kind.clone(),
                        _ => "normal".to_owned(),
                    },
                })
            })
            .collect::<Option<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_edges_and_folders_are_read() {
        let json = r#"{
            "workspace_root": "/r", "target_directory": "/t",
            "packages": [
              {"name": "b", "version": "0.1.0", "manifest_path": "/r/crates/b/Cargo.toml",
               "features": {},
               "dependencies": [{"name": "a", "kind": null, "req": "*"},
                                {"name": "x", "kind": "dev", "req": "^1"}]},
              {"name": "a", "version": "0.1.0", "manifest_path": "/r/crates/a/Cargo.toml",
               "features": {}, "dependencies": []}
            ]}"#;
        let workspace = parse(json).unwrap();
        assert_eq!(workspace.target, Path::new("/t"));
        let b = workspace.packages.get(1).unwrap();
        assert_eq!((b.name.as_str(), b.folder.as_str()), ("b", "crates/b"));
        let kinds: Vec<_> = b.dependencies.iter().map(|d| d.kind.as_str()).collect();
        assert_eq!(kinds, ["normal", "dev"]);
    }

    #[test]
    fn other_output_is_an_error() {
        assert!(parse("{}").is_none());
        assert!(parse("not json").is_none());
    }
}

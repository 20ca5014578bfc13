//! The packages of the workspace and their dependencies, from `cargo metadata`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::MetadataCommand;
use semver::VersionReq;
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
    Ok(sh)
}

/// Runs `cargo metadata`.
pub(crate) fn load(sh: &Shell) -> Result<Workspace> {
    let json = cmd!(sh, "cargo metadata --no-deps --format-version 1").read()?;
    let metadata = MetadataCommand::parse(json)?;
    let mut packages = Vec::new();
    for package in metadata.packages {
        let folder = package.manifest_path.parent().context("no folder")?;
        packages.push(Package {
            name: package.name.into_inner(),
            version: package.version.to_string(),
            folder: folder.strip_prefix(&metadata.workspace_root)?.to_string(),
            is_published: package.publish.is_none(),
            features: package.features.into_keys().collect(),
            dependencies: package.dependencies.into_iter().map(dependency).collect(),
        });
    }
    packages.sort_by(|a, b| a.name.cmp(&b.name));
    let target = metadata.target_directory.into();
    Ok(Workspace { target, packages })
}

fn dependency(dependency: cargo_metadata::Dependency) -> Dependency {
    Dependency {
        name: dependency.name,
        kind: dependency.kind.to_string(),
        requirement: dependency.req,
    }
}

/// The target folder.
pub(crate) fn target(sh: &Shell) -> Result<PathBuf> {
    Ok(load(sh)?.target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_edges_and_folders_are_read() {
        let packages = load(&shell().unwrap()).unwrap().packages;
        let find = |name| {
            packages
                .iter()
                .find(|package| package.name == name)
                .unwrap()
        };
        let core = find("health-core");
        assert_eq!(core.folder, "crates/health-core");
        assert!(core.is_published && !find("xtask").is_published);
        for (name, kind) in [("serde", "normal"), ("proptest", "dev")] {
            let mut dependencies = core.dependencies.iter();
            let dependency = dependencies.find(|dependency| dependency.name == name);
            assert_eq!(dependency.unwrap().kind, kind);
        }
    }
}

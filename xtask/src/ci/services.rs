//! Checks that adding our crates to a service leaves the service's own dependencies as they were.
//!
//! Cargo unifies features. So only a feature that is named after it may enable a rustls crypto
//! provider, a client's TLS or a bundled library.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use anyhow::{Result, ensure};
use xshell::{Shell, cmd};

use crate::debian;
use crate::workspace::{self, Package};

/// A service with tests of its own clients and of ours.
const SERVICE: &str = "xtask/service";
/// Our features that are named after what they enable contain one of these words, as do those of
/// other crates.
const WORDS: [&str; 8] = [
    "aws", "bundled", "native", "openssl", "ring", "rustls", "tls", "vendored",
];
/// rcgen uses the `ring` crate directly, which does not concern rustls.
const HARMLESS: [&str; 1] = ["rcgen/ring"];

/// Each row has the dependencies of a service, the features of ours that it enables beyond all the
/// ordinary ones, and the crates whose features may change with that.
const SERVICES: &[(&str, &[&str], &[&str])] = &[
    ("", &[], &[]),
    (
        "rustls = '0.23'\nredis = { version = '1', features = ['tokio-rustls-comp'] }",
        &[],
        &[],
    ),
    (PLAIN_REQWEST, &[], &[]),
    (
        "mysql_async = { version = '0.37', features = ['native-tls-tls'] }",
        &[],
        &[],
    ),
    // The provider of one crate does not enable TLS in the clients of the others.
    (
        PLAIN_REQWEST,
        &["health-redis/ring"],
        &["rustls", "rustls-webpki", "tokio-rustls"],
    ),
    // The provider that the service has stays the only one.
    (RUSTLS_WITH_RING, &["/ring"], CLIENTS),
    ("tokio-rustls = '0.26'", &["/aws-lc-rs"], CLIENTS),
];
const PLAIN_REQWEST: &str = "reqwest = { version = '0.13', default-features = false }";
const RUSTLS_WITH_RING: &str =
    "tokio-rustls = { version = '0.26', default-features = false, features = ['ring'] }";
/// The clients that do their own handshake, and their dependencies.
const CLIENTS: &[&str] = &[
    "hyper-rustls",
    "kube",
    "kube-client",
    "mysql_async",
    "reqwest",
];

pub(super) fn run(sh: &Shell) -> Result<()> {
    // The service has an etcd client with OpenSSL.
    debian::ensure(sh, debian::BUILD)?;
    debian::ensure(sh, &[&debian::PKG_CONFIG, &debian::OPENSSL_HEADERS])?;

    let workspace = workspace::load(sh)?;
    for (own, named, may_change) in SERVICES {
        let both = format!(
            "{own}\n{}",
            our_dependencies(sh, &workspace.packages, named)?
        );
        let (before, mut added) = (resolve(sh, own)?, resolve(sh, &both)?);
        added.retain(|entry| !before.contains(entry) && !HARMLESS.contains(&entry.as_str()));
        added.retain(|entry| {
            !may_change
                .iter()
                .any(|name| entry.starts_with(&format!("{name}/")))
        });
        ensure!(
            added.is_empty(),
            "our crates with {named:?} enable {added:?} in a service with:\n{own}"
        );
    }
    // The tested versions, so that a new release of a dependency cannot break CI.
    sh.copy_file("Cargo.lock", SERVICE)?;
    let builds = workspace.target;
    Ok(cmd!(
        sh,
        "cargo test --manifest-path {SERVICE}/Cargo.toml --target-dir {builds}"
    )
    .run()?)
}

/// All published libraries with their ordinary features, and those whose `crate/feature` ends with
/// one of `named`.
fn our_dependencies(sh: &Shell, packages: &[Package], named: &[&str]) -> Result<String> {
    let mut lines = String::new();
    for package in packages.iter().filter(|package| package.is_published) {
        let (name, path) = (&package.name, sh.current_dir().join(&package.folder));
        let mut features = package.features.clone();
        // Our `tls` only adds the settings of a client.
        features.retain(|feature| {
            let is_named = named
                .iter()
                .any(|end| format!("{name}/{feature}").ends_with(end));
            is_named || feature == "tls" || !is_sensitive(feature)
        });
        if path.join("src/lib.rs").exists() {
            writeln!(
                lines,
                "{name} = {{ path = '{}', features = {features:?} }}",
                path.display()
            )?;
        }
    }
    Ok(lines)
}

/// The sensitive features of other crates in a project with these dependencies, as `crate/feature`.
fn resolve(sh: &Shell, dependencies: &str) -> Result<BTreeSet<String>> {
    let folder = sh.create_temp_dir()?;
    let manifest = folder.path().join("Cargo.toml");
    let package = "[package]\nname = 'service'\nedition = '2024'\n[dependencies]";
    sh.write_file(&manifest, format!("{package}\n{dependencies}"))?;
    sh.write_file(folder.path().join("src/lib.rs"), "")?;
    sh.copy_file("Cargo.lock", folder.path())?;
    let tree = cmd!(
        sh,
        "cargo tree --quiet --manifest-path {manifest} --prefix none --format '{f} {p}'"
    );
    Ok(sensitive_features(&tree.read()?))
}

/// Parses lines of `FEATURE,FEATURE NAME VERSION`.
fn sensitive_features(tree: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in tree.lines() {
        let mut words = line.split(' ');
        if let (Some(features), Some(name)) = (words.next(), words.next())
            && !name.starts_with("health-")
        {
            let features = features.split(',').filter(|feature| is_sensitive(feature));
            // `aws_lc_rs` and `aws-lc-rs` are the same feature.
            found.extend(features.map(|feature| format!("{name}/{}", feature.replace('_', "-"))));
        }
    }
    found
}

fn is_sensitive(feature: &str) -> bool {
    feature.split(['-', '_']).any(|word| WORDS.contains(&word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sensitive_features_of_other_crates_count() {
        let tree = " service v0.0.0 (/s)\nring,tls health-checks v0.1.0 (/h)\n\
                    aws_lc_rs,std,tls12 rustls v0.23.1 (*)\nstring,rustls reqwest v0.13.5";
        let found = Vec::from_iter(sensitive_features(tree));
        assert_eq!(found, ["reqwest/rustls", "rustls/aws-lc-rs"]);
    }
}

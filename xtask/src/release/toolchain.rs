//! Finds a Rust toolchain that has the standard libraries of other targets.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xshell::{Cmd, Shell, cmd};

/// The latest Rust for which conda-forge has the standard libraries of macOS and Windows.
const CONDA_RUST: &str = "1.96.0";
/// The features of the standard library that we use, and that are unstable in that Rust.
const LATER_FEATURES: &str = "drop_guard,result_option_map_or_default,trim_prefix_suffix";

/// An installed toolchain.
pub(super) enum Toolchain {
    Current,
    Conda { sysroot: PathBuf },
}

impl Toolchain {
    /// Returns the current toolchain if it has `targets`, or else installs one from conda-forge.
    pub(super) fn ensure(sh: &Shell, home: &Path, targets: &[&str]) -> Result<Self> {
        let host = cmd!(sh, "rustc --print host-tuple").read()?;
        let all_targets = [&[host.as_str()], targets].concat();
        let is_complete = |sysroot: &Path| {
            let libraries = sysroot.join("lib/rustlib");
            let mut targets = all_targets.iter();
            targets.all(|target| libraries.join(target).exists())
        };

        let current = PathBuf::from(cmd!(sh, "rustc --print sysroot").read()?);
        if is_complete(&current) {
            return Ok(Self::Current);
        }
        let sysroot = home.join(format!("rust-{CONDA_RUST}"));
        if is_complete(&sysroot) {
            return Ok(Self::Conda { sysroot });
        }

        // The dependencies are a C compiler and its libraries, which the host already has.
        cmd!(
            sh,
            "micromamba create -qy --no-deps -c conda-forge -p {sysroot}"
        )
        .arg(format!("rust={CONDA_RUST}"))
        .args(
            all_targets
                .iter()
                .map(|target| format!("rust-std-{target}={CONDA_RUST}")),
        )
        .run()
        .with_context(|| {
            format!(
                "further targets are required; install them:\n\n    \
                     rustup target add {}\n\n\
                     micromamba could not install them",
                targets.join(" ")
            )
        })?;
        Ok(Self::Conda { sysroot })
    }

    /// The `cargo check` command of this toolchain.
    pub(super) fn check<'a>(&self, sh: &'a Shell) -> Cmd<'a> {
        let cargo = match self {
            Self::Current => cmd!(sh, "cargo check"),
            Self::Conda { sysroot } => cmd!(sh, "{sysroot}/bin/cargo check --ignore-rust-version")
                .env("RUSTC", sysroot.join("bin/rustc"))
                .env("RUSTC_BOOTSTRAP", "1")
                .env(
                    "RUSTFLAGS",
                    format!("-Zcrate-attr=feature({LATER_FEATURES}) -Aunused-features"),
                ),
        };
        cargo.args(["--quiet", "--keep-going"])
    }
}

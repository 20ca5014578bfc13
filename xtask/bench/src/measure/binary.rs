//! The time of a clean build of the example `health_server`, a minimal server, and its size without symbols.

use anyhow::Result;

use crate::budgets::{BINARY, CLEAN_BUILD};
use crate::build;
use crate::clock::now;
use crate::table::Row;

/// A service is built with its own profile, which is often the default one.
const CARGO_DEFAULTS: &[(&str, &str)] = &[
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "3"),
    ("CARGO_PROFILE_RELEASE_LTO", "false"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16"),
];

pub(crate) fn run() -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (profile, settings) in [
        ("our profile", &[][..]),
        ("Cargo's defaults", CARGO_DEFAULTS),
    ] {
        let target = build::temporary_directory()?;
        let begin = now();
        build::run(
            build::cargo()
                .args(["build", "--release", "--example", "health_server"])
                .args(["--package", "health-example-server"])
                .envs(settings.iter().copied())
                .env("CARGO_PROFILE_RELEASE_STRIP", "true")
                .env("CARGO_TARGET_DIR", target.path())
                .current_dir(build::workspace()),
        )?;
        rows.push(Row::new(
            CLEAN_BUILD,
            profile,
            begin.elapsed().as_secs_f64(),
        ));
        let server = target.path().join("release/examples/health_server");
        let bytes = u32::try_from(server.metadata()?.len())?;
        rows.push(Row::new(
            BINARY,
            profile,
            f64::from(bytes) / 1024.0 / 1024.0,
        ));
    }
    Ok(rows)
}

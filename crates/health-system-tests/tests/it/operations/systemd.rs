//! `systemd-analyze verify` checks the unit.

use super::file::File;
use super::program::run;
use crate::process::{Directory, binary};

#[test]
fn systemd_finds_no_fault_with_the_unit() {
    let directory = Directory::new("unit");
    let program = binary("node").display().to_string();
    let file = File::read("health.service")
        .with("/usr/local/bin/node", &program)
        .put(&directory);
    let (good, output) = run("systemd-analyze", &["verify", "--man=no", &file], "");
    assert!(good && output.trim().is_empty(), "{output}");
}

/// Manual starts count towards the limit too, so `RestartSec` alone does not keep a crash loop
/// below it.
#[test]
fn the_unit_has_no_start_limit() {
    let unit = File::read("health.service");
    assert!(unit.text().contains("\nStartLimitIntervalSec=0\n"));
}

/// With `DynamicUser`, any other directory is read-only, or deleted at the stop.
#[test]
fn the_service_runs_in_its_state_directory() {
    let unit = File::read("health.service");
    let value = |key| unit.text().lines().find_map(|line| line.strip_prefix(key));
    let state = value("StateDirectory=").unwrap();
    assert_eq!(value("WorkingDirectory=").unwrap(), format!("%S/{state}"));
}

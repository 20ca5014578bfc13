//! `cargo xtask simulate`: starts the simulator, which is a test of `health-core`.

use crate::failure::Failure;
use crate::harness;
use crate::invocation::Invocation;

/// The test that runs a given number of schedules.
const MARATHON: &str = "engine::simulator::marathon";
/// The variable with the number of schedules.
const RUNS: &str = "HEALTH_SIM_RUNS";
/// The variable with the seed of the first schedule.
const SEED: &str = "HEALTH_SIM_SEED";

/// The options that were given. The simulator has defaults for the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Options {
    /// How many schedules.
    pub(crate) runs: Option<u64>,
    /// The seed of the first, as a failure prints it.
    pub(crate) seed: Option<u64>,
}

/// Builds the simulator with optimisations and runs it.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let test = invocation(options);
    harness::require_tests(&test, &["--ignored", "--exact", MARATHON])?;
    test.args(&["--", "--ignored", "--exact", "--nocapture", MARATHON])
        .run()
}

fn invocation(options: &Options) -> Invocation {
    let test = Invocation::cargo(&["test", "--package", "health-core", "--release", "--lib"]);
    [(RUNS, options.runs), (SEED, options.seed)]
        .into_iter()
        .filter_map(|(key, value)| Some((key, value?)))
        .fold(test, |test, (key, value)| test.env(key, &value.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_given_options_are_passed_on() {
        let shown = |runs, seed| invocation(&Options { runs, seed }).to_string();
        let bare = "cargo test --package health-core --release --lib";
        assert_eq!(shown(None, None), bare);
        assert_eq!(
            shown(Some(9), Some(3)),
            format!("HEALTH_SIM_RUNS=9 HEALTH_SIM_SEED=3 {bare}")
        );
    }
}

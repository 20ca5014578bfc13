//! Runs the function of `docs/configuration.md` that reads environment variables.

use std::cell::Cell;

use config::{ConfigError, Map};
use health_core::CheckConfig;
use health_lag::{LagOptions, PollConfig};
use health_shutdown::ShutdownConfig;
use serde::Deserialize;

mod guide {
    include!(concat!(env!("OUT_DIR"), "/variables.rs"));
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    check: CheckConfig,
    shutdown: ShutdownConfig,
    poll: PollConfig,
    lag: LagOptions,
    password: String,
}

thread_local! {
    /// Stands for the process's environment, which other tests share.
    static ENVIRONMENT: Cell<&'static str> = const { Cell::new("") };
}

fn variables() -> Map<String, String> {
    let assignments = ENVIRONMENT.get().split_whitespace();
    assignments
        .map(|assignment| assignment.split_once('=').unwrap())
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn read(environment: &'static str) -> Result<Config, ConfigError> {
    ENVIRONMENT.set(environment);
    guide::from_variables()
}

#[test]
fn variables_give_the_same_values_as_a_file() {
    let environment = "
        APP__CHECK__IMPACT=non_critical
        APP__CHECK__CONFIRM_INTERVAL=500ms
        APP__CHECK__THRESHOLDS__DOWN=5
        APP__CHECK__HISTORY=20
        APP__CHECK__ENABLED=false
        APP__SHUTDOWN__DEADLINE=115s
        APP__SHUTDOWN__PHASE_DEADLINES__CLOSE_RESOURCES=2s
        APP__SHUTDOWN__TERMINATION_LOG=/run/Report
        APP__SHUTDOWN__ON_CRITICAL_FAILURE__DRY_RUN=true
        APP_LIST__SHUTDOWN__ON_CRITICAL_FAILURE__ONLY=memory,disk
        APP_LIST__SHUTDOWN__ON_CRITICAL_FAILURE__EXCEPT=postgres
        APP__POLL__MIN_FOLLOWERS=2
        APP__LAG__WARNING_BACKLOG=5000000000
        APP__LAG__FOLLOWERS__STANDBY_1__CRITICAL=90m
        APP__PASSWORD=007";
    let file = "
check:
  impact: non_critical
  confirm_interval: 500ms
  thresholds: { down: 5 }
  history: 20
  enabled: false
shutdown:
  deadline: 115s
  phase_deadlines: { close_resources: 2s }
  termination_log: /run/Report
  on_critical_failure: { dry_run: true, only: [memory, disk], except: [postgres] }
poll: { min_followers: 2 }
lag: { warning_backlog: 5000000000, followers: { standby_1: { critical: 90m } } }
password: '007'";

    let expected: Config = serde_saphyr::from_str(file).unwrap();
    assert_eq!(read(environment).unwrap(), expected);
}

#[test]
fn the_variables_of_a_kubernetes_service_are_ignored() {
    let environment = "APP_PORT=tcp://10.0.0.1:80 APP_SERVICE_HOST=10.0.0.1 APP_LIST_PORT=80";
    assert_eq!(read(environment).unwrap(), Config::default());
}

#[test]
fn a_variable_with_a_mistake_is_an_error() {
    for (environment, expected) in [
        ("APP__SHUTDOWN__DEADLINE=115", "a duration with a unit"),
        ("APP__SHUTDOWN__GRACE=5s", "unknown field `grace`"),
        ("APP__CHECK__THRESHOLDS__DOWN=-1", "check.thresholds.down"),
        ("APP__CHECK__ENABLED=maybe", "expected a boolean"),
        (
            "APP__SHUTDOWN__ON_CRITICAL_FAILURE__ONLY=memory",
            "expected a sequence",
        ),
    ] {
        let error = read(environment).unwrap_err().to_string();
        assert!(error.contains(expected), "{environment}: {error}");
    }
}

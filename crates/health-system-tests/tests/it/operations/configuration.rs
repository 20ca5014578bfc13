//! A section of a YAML file whose keys are all commented out counts as missing.

use health_core::CheckConfig;
use health_lag::{LagOptions, PollConfig};
use health_shutdown::ShutdownConfig;
use serde::Deserialize;
use serde_saphyr::from_str;

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    check: CheckConfig,
    shutdown: ShutdownConfig,
    poll: PollConfig,
    lag: LagOptions,
}

#[test]
fn an_empty_section_counts_as_missing() {
    for section in [
        "check:\n  # interval: 5s",
        "check: null",
        "lag:\n  # warning: 5s",
        "lag:\n  followers:\n    # a: {}",
        "check:\n  thresholds:\n    # down: 5",
        "shutdown:\n  # deadline: 28s",
        "shutdown:\n  phase_deadlines:\n    # flush: 1s",
        "shutdown:\n  on_critical_failure:\n    # after: 2m",
        "shutdown:\n  on_critical_failure:\n    only:\n    except:\n      # - db",
    ] {
        let rest = "poll:\n  interval: 5s";
        let expected: Config = from_str(rest).unwrap();
        assert_ne!(expected, Config::default());
        for file in [format!("{section}\n{rest}"), format!("{rest}\n{section}")] {
            assert_eq!(from_str::<Config>(&file).unwrap(), expected, "{file}");
        }
    }

    let poll: Config = from_str("poll:\n  # interval: 5s").unwrap();
    assert_eq!(poll, Config::default());
}

#[test]
fn a_section_with_a_mistake_is_still_an_error() {
    for (file, expected) in [
        ("check: 5s", "a section with keys"),
        ("check: ''", "a section with keys"),
        ("shutdown: [deadline]", "a section with keys"),
        ("poll: false", "a section with keys"),
        ("check:\n  period:", "unknown field `period`"),
        ("check:\ninterval: 5s", "unknown field `interval`"),
        ("shutdown:\n  deadline: 5", "a duration with a unit"),
    ] {
        let error = from_str::<Config>(file).unwrap_err().to_string();
        assert!(error.contains(expected), "{file}: {error}");
    }
}

#[test]
fn a_flattened_section_keeps_its_values_and_its_errors() {
    #[derive(Debug, Deserialize)]
    struct Disk {
        limit: u8,
        #[serde(flatten)]
        check: CheckConfig,
    }

    let disk: Disk = from_str("limit: 90\ninterval: 5s").unwrap();
    assert_eq!(disk.limit, 90);
    assert_eq!(disk.check, from_str("interval: 5s").unwrap());
    assert!(from_str::<Disk>("limit: 90\ninterval: soon").is_err());
}

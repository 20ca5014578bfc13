//! Options from the service's configuration.

use std::error::Error;
use std::time::Duration;

use health_core::model::Spec;
use health_core::{CheckExt, Health, Registration, check_fn};
use serde_json::{Value, from_value, json};

fn in_code(check: Registration) -> Registration {
    let secs = Duration::from_secs;
    check
        .critical()
        .thresholds(3, 2)
        .min_interval(secs(2))
        .max_age(secs(110))
}

fn check() -> Registration {
    in_code(check_fn("db", |_| async {}))
}

fn register(config: Value) -> Result<Spec, Box<dyn Error>> {
    let health = Health::new();
    health.register(in_code(check().configure(&from_value(config)?)))?;
    Ok(Spec::clone(health.check_state("db").unwrap().spec()))
}

#[test]
fn a_key_overrides_its_option_and_no_other() {
    let time = Duration::from_secs(90);
    for (config, expected) in [
        (json!({}), check()),
        (
            json!({"impact": "non_critical"}),
            check().impact(health_core::Impact::NonCritical),
        ),
        (json!({"interval": "1m 30s"}), check().interval(time)),
        (
            json!({"interval": "1ms"}),
            check().interval(Duration::from_secs(2)),
        ),
        (json!({"timeout": "90s"}), check().timeout(time)),
        (
            json!({"confirm_interval": "90s"}),
            check().confirm_interval(time),
        ),
        (json!({"initial_delay": "90s"}), check().initial_delay(time)),
        (json!({"jitter": "90s"}), check().jitter(time)),
        (json!({"max_age": "90s"}), check().max_age(time)),
        (json!({"thresholds": {"down": 5}}), check().thresholds(5, 2)),
        (json!({"thresholds": {"up": 5}}), check().thresholds(3, 5)),
        (json!({"history": 7}), check().history(7)),
        (json!({"enabled": false}), check().disabled()),
    ] {
        assert_eq!(&register(config).unwrap(), expected.spec());
    }
}

#[test]
fn an_invalid_configuration_is_an_error() {
    for (config, expected) in [
        (json!({"period": "5s"}), "unknown field `period`"),
        (json!({"thresholds": {"fall": 1}}), "unknown field `fall`"),
        (json!({"thresholds": 3}), "`down` and `up`"),
        (json!({"impact": "high"}), "one of `critical`"),
        (json!({"timeout": 5}), "a duration with a unit"),
        (json!({"timeout": "5"}), "a duration with a unit"),
        (json!({"timeout": "5M"}), "a duration with a unit"),
        (json!({"timeout": "-5s"}), "a duration with a unit"),
        (json!({"interval": "0s"}), "check `db`: interval is zero"),
        (json!({"interval": "2m"}), "between two runs"),
    ] {
        let error = register(config).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

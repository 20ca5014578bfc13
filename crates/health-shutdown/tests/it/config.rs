//! Options from the service's configuration.

use std::error::Error;

use health_core::{CheckExt, check_fn};
use health_shutdown::CriticalPolicy;
use serde_json::{Value, from_value, json};
use tokio::time::timeout;

use crate::journal::running;
use crate::log::{assert_one_line, policy_lines};
use crate::secs;

#[tokio::test(start_paused = true)]
async fn the_configuration_changes_only_the_options_of_the_policy_that_it_names() {
    let slow = || CriticalPolicy::after(secs(999));
    let fast = || CriticalPolicy::after(secs(5));
    for (policy, config, shuts_down) in [
        (None, json!({}), false),
        (None, json!({"after": "5s"}), true),
        (Some(fast()), json!({}), true),
        (Some(fast()), json!({"after": null}), true),
        (Some(fast()), json!({"enabled": false}), false),
        (Some(fast()), json!({"grace": "1h"}), false),
        (Some(slow()), json!({"after": "5s"}), true),
        (Some(slow().dry_run()), json!({"after": "5s"}), false),
        (Some(fast().dry_run()), json!({"dry_run": false}), true),
        (Some(fast().except(["db"])), json!({"except": ["a"]}), false),
        (Some(fast().only(["db"])), json!({"only": ["a"]}), false),
    ] {
        let (health, builder) = running();
        health
            .register(check_fn("db", |_| async { false }).critical())
            .unwrap();
        let mut builder =
            builder.configure(&from_value(json!({"on_critical_failure": config})).unwrap());
        if let Some(policy) = policy {
            builder = builder.on_critical_failure(policy);
        }
        let shutdown = builder.install().unwrap();
        let announced = timeout(secs(30), shutdown.announced()).await;
        assert_eq!(announced.is_ok(), shuts_down, "{config}");
    }
}

/// What a service logs about its policy, if the code limits it to `name` and the configuration has
/// these `options`.
async fn configured_policy_lines(name: &str, options: Value) -> Vec<String> {
    let policy = CriticalPolicy::after(secs(5)).only([name]);
    let config = from_value(json!({"on_critical_failure": options})).unwrap();
    policy_lines(|builder| builder.on_critical_failure(policy).configure(&config)).await
}

#[tokio::test(start_paused = true)]
async fn a_wrong_name_in_the_configuration_is_logged_once() {
    for (options, problem) in [
        (json!({"only": ["memory-use"]}), "`memory-use` in `only`"),
        (json!({"except": ["bd"]}), "`bd` in `except`"),
    ] {
        let lines = configured_policy_lines("memory", options).await;
        assert_one_line(&lines, &["check is degraded", problem, "`db`, `memory`"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_name_that_the_configuration_overrides_is_not_logged() {
    for options in [json!({"only": ["memory"]}), json!({"enabled": false})] {
        let lines = configured_policy_lines("memory-use", options).await;
        assert!(lines.is_empty(), "{lines:#?}");
    }
}

#[tokio::test]
async fn an_invalid_configuration_is_an_error() {
    let install = |config| -> Result<_, Box<dyn Error>> {
        let builder = running().1.configure(&from_value(config)?);
        Ok(builder.deadline(secs(20)).drain_delay(secs(8)).install()?)
    };
    for (config, expected) in [
        (json!({"delay": "5s"}), "unknown field `delay`"),
        (json!({"deadline": "7s"}), "deadline of 7 s"),
        (json!({"drain_delay": "21s"}), "delay of 21 s"),
        (
            json!({"phase_deadlines": {"flush": "1m"}}),
            "phase `flush` is 60 s",
        ),
        (
            json!({"phase_deadlines": {"flush": "0s"}}),
            "phase `flush` is zero",
        ),
        (
            json!({"phase_deadlines": {"sync": "1s"}}),
            "unknown variant `sync`",
        ),
        (
            json!({"on_critical_failure": {"dry_run": true}}),
            "has no `after`",
        ),
    ] {
        let error = install(config).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

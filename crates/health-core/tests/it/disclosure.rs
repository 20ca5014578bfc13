//! Credentials are removed, and log lines are limited.

use health_core::{CheckExt, Group, Health, Outcome, Probe, ReporterSpec, Subscription, check_fn};
use serde_json::json;

use crate::support::{check, ms, settle};
use health_testkit::log::Log;

const SECRET: &str = "hunter2";

/// Everything that can be read of a node, as one text.
async fn everything(health: &Health, events: &mut Subscription) -> String {
    let mut parts = vec![
        format!("{:?}", health.report()),
        format!("{:?}", health.group_report("all")),
        format!("{health:?}"),
    ];
    for state in &health.report().checks {
        let name = state.name();
        parts.push(format!("{:?}", check(health, name)));
        parts.push(state.reason().into_owned());
        parts.push(format!("{:?}", health.history(name)));
        parts.push(json!(state.details()).to_string());
    }
    for probe in Probe::ALL {
        parts.push(format!("{:?}", health.verdict(*probe)));
    }
    while let Ok(Some(event)) = tokio::time::timeout(ms(0), events.next()).await {
        parts.push(format!("{event:?}"));
    }
    parts.join("\n")
}

#[tokio::test(start_paused = true)]
async fn credentials_are_removed_everywhere() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::builder().secret_key("shibboleth").build();
    let mut events = health.subscribe();

    let url = format!("postgres://app:{SECRET}@db/x");
    let planted = [
        url.clone(),
        format!("connect {url}: refused"),
        format!("password={SECRET} host=db"),
        format!("{{\"api_key\": \"{SECRET}\"}}"),
        format!("Authorization: Bearer {SECRET}{SECRET}"),
        format!("Shibboleth={SECRET}"),
        format!("line one\nredis://:{SECRET}@cache/0"),
    ];

    for (i, text) in planted.iter().enumerate() {
        let (message, error, panics) = (text.clone(), text.clone(), text.clone());
        let details = text.clone();
        for check in [
            check_fn(format!("message-{i}"), move |_| {
                let message = message.clone();
                async move { Outcome::unhealthy(message) }
            }),
            check_fn(format!("error-{i}"), move |_| {
                let error = std::io::Error::other(error.clone());
                async move { Outcome::failed(error) }
            }),
            check_fn(format!("panic-{i}"), move |_| {
                let text = panics.clone();
                // Panics without calling the panic hook, which prints.
                async move { std::panic::resume_unwind(Box::new(text)) as Outcome }
            }),
            check_fn(format!("details-{i}"), move |_| {
                let text = details.clone();
                async move {
                    Outcome::degraded("see details")
                        .detail("plain", text.clone())
                        .detail("nested", json!([{ "deep": [text] }]))
                        .detail(text, 1)
                        .detail("db_password", SECRET)
                        .detail("tokens", json!([SECRET, { "a": SECRET }]))
                }
            }),
        ] {
            health.register(check.critical().tag("all")).unwrap();
        }
    }

    health.register_group(Group::tagged("all", "all")).unwrap();
    let part = health.register_reporter(ReporterSpec::new("part")).unwrap();
    health.start().unwrap();
    part.set_unhealthy(planted[1].clone());
    part.report(Outcome::degraded(planted[2].clone()).with_error(planted[0].clone()));
    part.set_stopping(planted[3].clone());
    settle().await;

    let text = everything(&health, &mut events).await;
    health.stop().await;
    let logged = log.text();

    for (source, text) in [("reads", &text), ("log", &logged)] {
        let leak = text.lines().find(|line| line.contains(SECRET));
        assert_eq!(leak, None, "{source}");
        assert!(text.contains("***"), "{source}");
    }
    assert!(logged.contains("postgres://***@db/x") && logged.contains("host=db"));

    // The private error is for the log alone.
    assert!(!text.contains("refused: connect"));
    let states = format!("{:?}", check(&health, "error-1"));
    assert!(!states.contains("postgres"));
    let lines = log.lines_with("check=\"error-1\"");
    assert!(lines.iter().any(|line| line.contains("refused")));
}

#[tokio::test(start_paused = true)]
async fn control_characters_are_replaced() {
    let log = Log::default();
    let _capture = log.capture();
    let health = Health::new();

    let nasty = "one\ntwo\r\nthree\u{1b}[31m\0\u{2028}\u{202e}four\tERROR forged";
    let check_it = check_fn("nasty", move |_| async move {
        Outcome::unhealthy(nasty)
            .with_error(nasty)
            .detail(nasty, nasty)
    });
    health.register(check_it).unwrap();
    health.start().unwrap();
    settle().await;

    let lines = log.lines_with("four");
    assert_eq!(lines.len(), 1, "{}", log.text());
    assert_eq!(log.lines_with("check=\"nasty\"").len(), 1);
    assert!(
        !log.text()
            .contains(['\u{1b}', '\0', '\u{2028}', '\u{202e}'])
    );

    let state = check(&health, "nasty");
    assert!(!state.message().contains(char::is_control));
    // Details are JSON, which escapes what a line must not hold.
    assert_eq!(json!(state.details()).to_string().lines().count(), 1);
}

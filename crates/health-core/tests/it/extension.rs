//! Extensions are redacted, and cannot harm the node.

use async_trait::async_trait;
use health_core::extension::{Extension, Metric, Row, Section};
use health_core::integration::extensions::ExtensionState;
use health_core::integration::extensions::{extension_json, extension_metrics, extension_sections};
use health_core::model::Budget;
use health_core::{CheckExt, Error, Health, check_fn};
use serde_json::{Value, json};

struct Leaky;

impl Extension for Leaky {
    fn state(&self, state: &mut ExtensionState) {
        state.in_cluster = true;
    }

    fn json(&self) -> Option<Value> {
        Some(json!({"ssn": "hunter2"}))
    }

    fn metrics(&self) -> Vec<Metric> {
        vec![Metric::gauge("up", "Up.").series(["url"], [(["ssn=hunter2"], 1.0)])]
    }

    fn sections(&self) -> Vec<Section> {
        vec![Section::new("Leaky", [Row::new("ssn=hunter2")])]
    }
}

struct Faulty;

#[async_trait]
impl Extension for Faulty {
    fn metrics(&self) -> Vec<Metric> {
        panic!("no metrics")
    }

    async fn stop(&self) {
        std::future::pending::<()>().await;
    }
}

#[tokio::test(start_paused = true)]
async fn output_is_redacted_and_a_faulty_extension_is_left_out() {
    let health = Health::builder().secret_key("ssn").build();
    health.attach("faulty", Faulty).unwrap();
    health.attach("leaky", Leaky).unwrap();
    assert_eq!(
        health.attach("leaky", Leaky),
        Err(Error::Taken("leaky".into()))
    );
    let all = (
        extension_json(&health, "leaky"),
        extension_metrics(&health),
        extension_sections(&health),
    );
    assert_eq!(format!("{all:?}").matches("***").count(), 3, "{all:?}");

    health.detach("leaky");
    assert!(health.extension::<Leaky>().is_none());
    health.stop().await;
}

#[test]
fn a_budget_needs_a_cluster() {
    let health = Health::new();
    let check = || {
        check_fn("db", |_| async {})
            .readiness_budget(Budget::new(0.3))
            .critical()
    };
    let error = health.register(check()).unwrap_err();
    assert!(error.to_string().contains("needs a cluster"), "{error}");
    health.attach("cluster", Leaky).unwrap();
    health.register(check()).unwrap();
}

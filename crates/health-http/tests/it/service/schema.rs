//! Compares the native responses with their published schema.
//!
//! The schema allows additional fields, so that old readers accept new ones. These tests do not:
//! each field must be in the schema.

use std::time::Duration;

use health_http::HealthService;
use jsonschema::Validator;
use serde_json::{Value, json};

use super::format_golden::{Node, node};
use super::{Reply, get};

const SCHEMA: &str = include_str!("../../../../../docs/native.schema.json");

/// The schema of one kind of response. Objects that list their fields allow no others.
fn validator(kind: &str) -> Validator {
    let mut schema: Value = serde_json::from_str(SCHEMA).unwrap();
    assert!(schema["$defs"][kind].is_object(), "{kind}");
    close(&mut schema["$defs"]);
    schema.as_object_mut().unwrap().remove("anyOf");
    schema["$ref"] = json!(format!("#/$defs/{kind}"));
    jsonschema::draft202012::new(&schema).unwrap()
}

fn close(schema: &mut Value) {
    match schema {
        Value::Object(map) => {
            // Where fields are required by type, all of them are listed.
            if map.contains_key("properties")
                && map.contains_key("required")
                && map.contains_key("type")
            {
                map.insert("additionalProperties".to_owned(), json!(false));
            }
            map.values_mut().for_each(close);
        }
        Value::Array(items) => items.iter_mut().for_each(close),
        _ => {}
    }
}

fn check(path: &str, reply: &Reply, kind: &str) {
    let validator = validator(kind);
    let answer = reply.json();
    let errors: Vec<_> = validator
        .iter_errors(&answer)
        .map(|error| format!("  {}: {error}", error.instance_path()))
        .collect();
    assert!(
        errors.is_empty(),
        "the response of {path} does not match `{kind}` in docs/native.schema.json:\n{}\n\
         Change the schema or the response, which is:\n{answer:#}",
        errors.join("\n")
    );
}

async fn check_all(service: &HealthService) {
    for (path, kind) in [
        ("/health", "report"),
        ("/health/groups/storage", "group"),
        ("/health/checks", "checks"),
        ("/health/checks/cache", "one_check"),
        ("/health/checks/ingest", "one_check"),
        ("/health/checks/worker", "one_check"),
        ("/health/checks/replica", "one_check"),
        ("/health/summary", "summary"),
        ("/health/history/cache", "history"),
        ("/health/history/replica", "history"),
        ("/health/history/silent", "history"),
        ("/health/ready", "ready"),
        ("/health/live", "live"),
        ("/health/startup", "startup"),
        ("/health/groups/nonexistent", "error"),
        ("/health/checks/nonexistent", "error"),
        ("/health/history/nonexistent", "error"),
        ("/nowhere", "error"),
    ] {
        check(path, &get(service, path).await, kind);
    }
}

#[tokio::test(start_paused = true)]
async fn every_native_response_matches_the_schema() {
    let Node {
        health,
        service,
        _parts,
    } = node();
    check_all(&service).await;
    health.start().unwrap();
    for _ in 0..3 {
        for name in ["database", "cache", "mail", "disk:data", "queue", "lost"] {
            health.run_now(name).await.unwrap();
        }
        check_all(&service).await;
    }
    tokio::time::advance(Duration::from_secs(30 * 3_600)).await;
    check_all(&service).await;
    health.begin_maintenance("reindexing");
    check_all(&service).await;
    health_core::integration::begin_shutdown_deferring_logs(&health, Duration::ZERO).write();
    check_all(&service).await;
    let live = get(&service, "/live").await;
    assert_eq!(
        (live.status, live.json()["uptime"].clone()),
        (503, json!("30h0m0s"))
    );

    let service = HealthService::builder(&health).status_only().build();
    for (path, kind) in [
        ("/health", "status_only"),
        ("/health/groups/storage", "status_only"),
        ("/health/ready", "ready"),
        ("/health/live", "live"),
        ("/health/startup", "startup"),
    ] {
        check(path, &get(&service, path).await, kind);
    }
}

#[test]
fn the_schema_is_valid_and_refuses_wrong_documents() {
    let schema: Value = serde_json::from_str(SCHEMA).unwrap();
    assert!(jsonschema::meta::is_valid(&schema));
    let ready = validator("ready");
    assert!(ready.is_valid(&json!({"ready": true, "status": "healthy", "message": "x"})));
    for wrong in [
        json!({"ready": true, "status": "fine", "message": "x"}),
        json!({"ready": "yes", "status": "healthy", "message": "x"}),
        json!({"ready": true, "status": "healthy"}),
        json!({"ready": true, "status": "healthy", "message": "x", "more": 1}),
    ] {
        assert!(!ready.is_valid(&wrong), "{wrong}");
    }
    assert!(!validator("live").is_valid(&json!({"live": false, "status": "stopping"})));
}

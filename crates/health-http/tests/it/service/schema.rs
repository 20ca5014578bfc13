//! Compares the native responses with their published schema.
//!
//! The schema allows additional fields, so that old readers accept new ones. These tests do not:
//! each field must be in the schema.

use std::time::Duration;

use boon::{Compiler, Schemas};
use health_http::HealthService;
use serde_json::{Value, json};

use super::format_golden::{Node, node};
use super::{Reply, get};

const SCHEMA: &str = include_str!("../../../../../docs/native.schema.json");

/// Compares `document` with the schema of one kind of response. Objects that list their fields
/// allow no others.
fn validate(kind: &str, document: &Value) -> Result<(), String> {
    let mut schema: Value = serde_json::from_str(SCHEMA).unwrap();
    assert!(schema["$defs"][kind].is_object(), "{kind}");
    close(&mut schema["$defs"]);
    schema.as_object_mut().unwrap().remove("anyOf");
    schema["$ref"] = json!(format!("#/$defs/{kind}"));
    validate_with(schema, document)
}

/// Panics unless `schema` itself is valid.
fn validate_with(schema: Value, document: &Value) -> Result<(), String> {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler.add_resource("native.json", schema).unwrap();
    let index = compiler.compile("native.json", &mut schemas).unwrap();
    let result = schemas.validate(document, index);
    result.map_err(|error| error.to_string())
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
    let answer = reply.json();
    if let Err(errors) = validate(kind, &answer) {
        panic!(
            "the response of {path} does not match `{kind}` in docs/native.schema.json:\n{errors}\n\
             Change the schema or the response, which is:\n{answer:#}"
        );
    }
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
    tokio::time::advance(Duration::from_hours(30)).await;
    check_all(&service).await;
    health.begin_maintenance("reindexing");
    check_all(&service).await;
    health_core::integration::shutdown::begin_shutdown_deferring_logs(&health, Duration::ZERO)
        .write();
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
    let ready = json!({"ready": true, "status": "healthy", "message": "x"});
    validate_with(serde_json::from_str(SCHEMA).unwrap(), &ready).unwrap();
    validate("ready", &ready).unwrap();
    for wrong in [
        json!({"ready": true, "status": "fine", "message": "x"}),
        json!({"ready": "yes", "status": "healthy", "message": "x"}),
        json!({"ready": true, "status": "healthy"}),
        json!({"ready": true, "status": "healthy", "message": "x", "more": 1}),
    ] {
        assert!(validate("ready", &wrong).is_err(), "{wrong}");
    }
    assert!(validate("live", &json!({"live": false, "status": "stopping"})).is_err());
}

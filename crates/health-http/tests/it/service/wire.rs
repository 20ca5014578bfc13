//! What is on the wire: aliases, fields and their types, methods, headers.

use std::time::Duration;

use health_core::{CheckExt, Outcome, check_fn};
use hyper::{Method, Request, StatusCode, header};
use serde_json::{Value, json};

use super::{get, node, send};

#[tokio::test(start_paused = true)]
async fn every_alias_gives_the_same_answer() {
    let (health, service) = node();
    health.start().unwrap();

    for aliases in [
        "/health/ready /health/readiness /ready /readyz",
        "/health/live /health/liveness /live /livez /healthz",
        "/health/startup /health/started /startup /startupz",
    ] {
        let mut aliases = aliases.split(' ');
        let first = get(&service, aliases.next().unwrap()).await;
        for alias in aliases {
            let reply = get(&service, &format!("{alias}?x=1")).await;
            assert_eq!(
                (reply.status, &reply.text),
                (first.status, &first.text),
                "{alias}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn uptime_and_timestamp_advance_between_results() {
    let (health, service) = node();
    let group = health_core::Group::tagged("all", "all");
    health.register_group(group).unwrap();
    health.start().unwrap();

    for path in ["/health", "/health/groups/all", "/health/checks"] {
        let before = get(&service, path).await.json();
        tokio::time::advance(Duration::from_secs(60)).await;
        // The wall clock is not paused, and is shown in milliseconds.
        std::thread::sleep(Duration::from_millis(2));
        let after = get(&service, path).await.json();
        assert_ne!(after["timestamp"], before["timestamp"], "{path}");
        let later = before["uptime"]
            .as_u64()
            .map(|uptime| uptime + 60_000_000_000);
        assert_eq!(after["uptime"].as_u64(), later, "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_native_report_has_every_field_with_its_type() {
    let (health, service) = node();
    let failing = || async {
        Outcome::unhealthy("connection refused")
            .detail("attempts", 3)
            .with_error(std::io::Error::other("secret internals"))
    };
    health
        .register(check_fn("db", move |_| failing()).critical())
        .unwrap();
    health
        .register(check_fn("cache", |_| async {
            Outcome::healthy().detail("hits", 7)
        }))
        .unwrap();
    health
        .register(check_fn("later", |_| async { true }).initial_delay(Duration::from_secs(60)))
        .unwrap();

    health.start().unwrap();
    health.run_now("db").await.unwrap();
    health.run_now("cache").await.unwrap();
    tokio::time::advance(Duration::from_secs(5)).await;

    let reply = get(&service, "/health").await;
    assert_eq!(reply.status, 503);
    assert!(!reply.text.contains("secret internals"));
    let report = reply.json();
    for field in ["message", "timestamp", "start_time", "last_update"] {
        assert!(report[field].is_string(), "{field}");
    }
    assert!(report["uptime"].as_i64().unwrap() >= 5_000_000_000);
    assert_eq!(report["version"], "1.4.2");
    assert_eq!(report["node_id"], "node-1");
    assert_eq!(report["status"], "unhealthy");

    let db = &report["checks"]["db"];
    for (field, value) in [
        ("status", json!("unhealthy")),
        ("healthy", json!(false)),
        ("message", json!("connection refused")),
        ("reason", json!("connection refused")),
        ("details", json!({"attempts": 3})),
        ("impact", json!("critical")),
        ("cause", json!("reported")),
        ("raw_status", json!("unhealthy")),
        ("score", json!(0.0)),
    ] {
        assert_eq!(db[field], value, "{field}");
    }
    assert!(db["latency"].is_i64() && db["timestamp"].is_string() && db["since"].is_string());
    assert!(db["consecutive_failures"].as_u64().unwrap() >= 1);

    let cache = &report["checks"]["cache"];
    assert_eq!(cache["healthy"], true);
    assert_eq!(cache.get("reason"), None, "a healthy check needs no reason");

    let later = &report["checks"]["later"];
    assert_eq!(
        (&later["status"], &later["cause"]),
        (&json!("unknown"), &json!("pending"))
    );
    assert_eq!(
        (&later["timestamp"], &later["latency"]),
        (&Value::Null, &json!(0))
    );

    let names: Vec<_> = report["checks"]
        .as_object()
        .unwrap()
        .keys()
        .cloned()
        .collect();
    assert_eq!(names, ["cache", "db", "later"]);
}

#[tokio::test(start_paused = true)]
async fn the_list_of_checks_and_one_of_them() {
    let (health, service) = node();
    let check = check_fn("db", |_| async { true })
        .description("the main database")
        .interval(Duration::from_secs(15))
        .tag("storage");
    health.register(check).unwrap();
    health
        .register(check_fn("off", |_| async { true }).disabled())
        .unwrap();
    health.start().unwrap();
    health.run_now("db").await.unwrap();

    let list = get(&service, "/health/checks").await;
    assert_eq!(list.status, 200);
    let list = list.json();
    assert_eq!(
        (&list["total"], list["timestamp"].is_string()),
        (&json!(2), true)
    );

    let one = get(&service, "/health/checks/db").await;
    assert_eq!(one.status, 200);
    for db in [&list["checks"]["db"], &one.json()] {
        for (field, value) in [
            ("enabled", json!(true)),
            ("description", json!("the main database")),
            ("kind", json!("active")),
            ("interval", json!(15_000_000_000_u64)),
            ("timeout", json!(5_000_000_000_u64)),
            ("schedule", json!("interval")),
            ("tags", json!(["storage"])),
            ("status", json!("healthy")),
        ] {
            assert_eq!(db[field], value, "{field}");
        }
    }
    assert_eq!(one.json()["name"], "db");

    let off = get(&service, "/health/checks/off").await;
    assert_eq!(
        (off.status, off.json()["cause"].clone()),
        (503, json!("disabled"))
    );

    for unknown in [
        "/health/checks/nonexistent",
        "/health/checks/d%2562",
        "/health/checks/",
        "/health/checks/db/",
    ] {
        assert_eq!(get(&service, unknown).await.status, 404, "{unknown}");
    }
}

#[tokio::test]
async fn methods_and_headers() {
    let (_health, service) = node();
    for path in [
        "/health",
        "/ready",
        "/health/checks",
        "/health/checks/nonexistent",
        "/nowhere",
    ] {
        let head = Request::head(path).header("host", "node").body(()).unwrap();
        let (head, get) = (send(&service, head).await, get(&service, path).await);
        assert_eq!(
            (head.status, &head.headers),
            (get.status, &get.headers),
            "{path}"
        );
        for (name, value) in [
            (header::CONTENT_TYPE, "application/json"),
            (header::CACHE_CONTROL, "no-store"),
            (header::VARY, "Accept"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ] {
            assert_eq!(get.headers[&name], value, "{path} {name}");
        }
    }

    for method in [Method::POST, Method::PUT, Method::DELETE, Method::PATCH] {
        let build = |path| {
            Request::builder()
                .method(&method)
                .uri(path)
                .header("host", "n")
                .body(())
                .unwrap()
        };

        for (path, allowed) in [
            ("/ready", "GET, HEAD, OPTIONS"),
            ("/health/checks", "GET, HEAD"),
        ] {
            let reply = send(&service, build(path)).await;
            assert_eq!(reply.status, 405);
            assert_eq!(reply.headers[header::ALLOW], allowed);
            assert_eq!(
                reply.json()["error"],
                format!("the allowed methods are {allowed}")
            );
        }
        assert_eq!(send(&service, build("/nowhere")).await.status, 404);
    }

    let hostless = Request::get("/live").body(()).unwrap();
    assert_eq!(send(&service, hostless).await.status, StatusCode::OK);
}

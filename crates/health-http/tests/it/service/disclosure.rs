//! What a client may see with `status_only`, with tokens, and with both.

use health_core::{Group, Health, ReporterSpec};
use health_http::{HealthServer, HealthService, HealthServiceBuilder, Token};
use hyper::{Method, Request, header};
use serde_json::json;

use super::{Reply, format_names, send};

/// Private names, which the node below has everywhere.
const NAMES: [&str; 5] = ["db-main", "gone-away", "cafe", "node-9", "9.9.9"];

fn service(set_up: impl FnOnce(HealthServiceBuilder) -> HealthServiceBuilder) -> HealthService {
    let health = Health::builder().node_id("node-9").version("9.9.9").build();
    let db = health
        .register_reporter(ReporterSpec::new("db-main").critical().live().tag("all"))
        .unwrap();
    health.register_group(Group::tagged("cafe", "all")).unwrap();
    health.start().unwrap();
    db.set_unhealthy("gone-away");
    // The node is unhealthy for good, and the component stays as it is.
    std::mem::forget(db);
    set_up(HealthService::builder(&health).details()).build()
}

async fn request(service: &HealthService, path: &str, authorization: &[&str]) -> Reply {
    request_with(Method::GET, service, path, authorization).await
}

async fn request_with(
    method: Method,
    service: &HealthService,
    path: &str,
    authorization: &[&str],
) -> Reply {
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "node");
    for value in authorization {
        request = request.header(header::AUTHORIZATION, *value);
    }
    send(service, request.body(()).unwrap()).await
}

const PROBES: [&str; 3] = ["/ready", "/livez", "/health/live"];
const DETAILS: [&str; 8] = [
    "/health/checks",
    "/health/checks/db-main",
    "/health/checks/nonexistent",
    "/health/history/db-main",
    "/health/summary",
    "/health/events",
    "/health/ui/state",
    "/metrics",
];

/// The queries that select each format, with and without `verbose`.
fn format_queries() -> impl Iterator<Item = String> {
    let queries = |name| [format!("?format={name}"), format!("?format={name}&verbose")];
    format_names().flat_map(queries).chain([String::new()])
}

fn assert_shows_no_names(reply: &Reply, path: &str) {
    // A name in the path is known to the client.
    for name in NAMES.iter().filter(|name| !path.contains(*name)) {
        assert!(!reply.text.contains(name), "{path}: {}", reply.text);
    }
}

#[tokio::test]
async fn status_only_shows_only_the_status_in_every_format() {
    let service = service(HealthServiceBuilder::status_only);
    for path in PROBES
        .iter()
        .chain(&["/health", "/health/groups/cafe", "/actuator/health"])
    {
        for format in format_queries() {
            let path = format!("{path}{format}");
            let reply = request(&service, &path, &[]).await;
            assert_eq!(reply.status, 503, "{path}");
            assert_shows_no_names(&reply, &path);
            assert!(!reply.text.contains("1 of 1"), "{path}: {}", reply.text);
        }
    }

    for path in DETAILS {
        let reply = request(&service, path, &["Bearer x"]).await;
        assert_eq!(reply.status, 404, "{path}");
        assert_shows_no_names(&reply, path);
    }

    let reply = request(&service, "/readyz?verbose&exclude=db-main", &[]).await;
    assert_eq!((reply.status, &*reply.text), (503, "readyz check failed\n"));

    let ready = request(&service, "/ready", &[]).await.json();
    let expected = json!({"ready": false, "status": "unhealthy", "message": "unhealthy"});
    assert_eq!(ready, expected);
    let live = request(&service, "/live", &[]).await.json();
    let expected = json!({"live": false, "status": "unhealthy", "message": "unhealthy"});
    assert_eq!(live, expected);
}

const BEARER: &str = "Bearer secret-of-the-test";

fn service_with_required_token() -> HealthService {
    service(|service| service.require_token(Token::new("secret-of-the-test").unwrap()))
}

#[tokio::test]
async fn options_gets_only_the_status_even_where_get_has_details() {
    let public = service(HealthServiceBuilder::status_only);
    let reports = [
        "/health",
        "/health/groups/cafe",
        "/actuator/health",
        "/actuator/health/cafe",
        "/actuator/health/readiness",
    ];
    let excluding = format_names().map(|name| format!("?format={name}&verbose&exclude=db-main"));
    let queries: Vec<_> = format_queries().chain(excluding).collect();

    for service in [service(|service| service), service_with_required_token()] {
        for path in PROBES.iter().chain(&reports) {
            for query in &queries {
                let path = format!("{path}{query}");
                let reply = request_with(Method::OPTIONS, &service, &path, &[BEARER]).await;
                assert_eq!(reply.status, 503, "{path}");
                assert_eq!(
                    reply.text,
                    request(&public, &path, &[]).await.text,
                    "{path}"
                );
                assert_shows_no_names(&reply, &path);
            }
        }

        let others = [
            "/health/ui",
            "/health/extensions/shutdown",
            "/actuator/health/db-main",
            "/actuator/health/nonexistent",
            "/actuator/health/cafe/db-main",
        ];
        for path in DETAILS.iter().chain(&others) {
            let reply = request_with(Method::OPTIONS, &service, path, &[BEARER]).await;
            assert_eq!(reply.status, 405, "{path}");
        }
    }
}

#[tokio::test]
async fn options_needs_a_token_where_get_does() {
    let service = service_with_required_token();
    for (path, status) in [
        ("/readyz", 503),
        ("/readyz?exclude=db-main", 401),
        ("/health", 401),
        ("/health/groups/cafe", 401),
        // A group looks like a name that does not exist.
        ("/actuator/health/cafe", 405),
        ("/actuator/health/nonexistent", 405),
    ] {
        let reply = request_with(Method::OPTIONS, &service, path, &[]).await;
        assert_eq!(reply.status, status, "{path}");
    }
}

#[tokio::test]
async fn details_require_a_token_and_probes_do_not() {
    let [old, new] = ["old-secret-of-the-test", "new-secret-of-the-test"]
        .map(|token| Token::new(token).unwrap());
    let service = service(|service| service.require_token(old).require_token(new));

    for authorization in [
        &[][..],
        &["Bearer wrong"],
        &["Bearer"],
        &["Basic old-secret-of-the-test"],
        &[
            "Bearer old-secret-of-the-test",
            "Bearer old-secret-of-the-test",
        ],
    ] {
        for path in PROBES {
            for format in format_queries() {
                let path = format!("{path}{format}");
                let reply = request(&service, &path, authorization).await;
                assert_eq!(reply.status, 503, "{path}");
                assert_shows_no_names(&reply, &path);
            }
        }

        for path in DETAILS.iter().chain(&[
            "/health",
            "/health/groups/cafe",
            "/actuator/health",
            "/readyz?exclude=db-main",
        ]) {
            let reply = request(&service, path, authorization).await;
            assert_eq!(reply.status, 401, "{path} {authorization:?}");
            assert_eq!(reply.headers[header::WWW_AUTHENTICATE], "Bearer");
            assert_shows_no_names(&reply, path);
        }

        // Paths that do not exist are 404 for every client.
        assert_eq!(
            request(&service, "/nowhere", authorization).await.status,
            404
        );
    }

    for token in [
        "Bearer old-secret-of-the-test",
        "bearer new-secret-of-the-test",
    ] {
        let report = request(&service, "/health", &[token]).await;
        assert_eq!(
            (report.status, report.text.contains("db-main")),
            (503, true)
        );
        let ready = request(&service, "/ready", &[token]).await;
        assert!(ready.text.contains("db-main"), "{}", ready.text);

        assert_eq!(
            request(&service, "/health/checks", &[token]).await.status,
            200
        );
        assert_eq!(
            request(&service, "/health/summary", &[token]).await.status,
            200
        );

        let excluding = request(&service, "/livez?verbose&exclude=db-main", &[token]).await;
        assert_eq!(excluding.status, 200);
        assert_eq!(
            excluding.text,
            "[+]db-main excluded: ok\nlivez check passed\n"
        );
    }
}

#[tokio::test]
async fn a_token_for_the_details_keeps_the_status_public_in_any_order() {
    let token = || Token::new("secret-of-the-test").unwrap();
    for service in [
        service(|service| service.status_only().details_with_token(token())),
        service(|service| service.details().details_with_token(token())),
        service(|service| service.details_with_token(token()).details()),
    ] {
        let reply = request(&service, "/health", &[]).await;
        assert_eq!(reply.status, 503);
        assert_shows_no_names(&reply, "/health");
        assert_eq!(request(&service, "/health/checks", &[]).await.status, 401);

        let reply = request(&service, "/health/checks", &["Bearer secret-of-the-test"]).await;
        assert_eq!(
            (reply.status, reply.text.contains("gone-away")),
            (200, true)
        );
    }
}

#[tokio::test]
async fn no_later_option_weakens_a_required_token() {
    let token = || Token::new("secret-of-the-test").unwrap();
    for service in [
        service(|service| service.require_token(token()).status_only()),
        service(|service| service.require_token(token()).details()),
        service(|service| service.require_token(token()).details_with_token(token())),
    ] {
        assert_eq!(request(&service, "/health", &[]).await.status, 401);
    }
}

/// Without access, a component on Spring Boot's paths looks as if it did not exist.
#[tokio::test]
async fn hidden_components_of_spring_look_like_missing_ones() {
    const KNOWN: [&str; 4] = ["db-main", "cafe", "cafe/db-main", "liveness/db-main"];
    const UNKNOWN: [&str; 4] = [
        "nonexistent",
        "nonexistent/db-main",
        "cafe/nonexistent",
        "liveness/nonexistent",
    ];

    for (status_only, with_token) in [(false, false), (true, false), (false, true), (true, true)] {
        let token = Token::new("secret-of-the-test").unwrap();
        let service = service(|service| match (status_only, with_token) {
            (false, false) => service,
            (true, false) => service.status_only(),
            (false, true) => service.require_token(token),
            (true, true) => service.details_with_token(token),
        });

        for (authorization, good) in [
            (&[][..], false),
            (&["Bearer wrong"], false),
            (
                &["Bearer secret-of-the-test", "Bearer secret-of-the-test"],
                false,
            ),
            (&["Bearer secret-of-the-test"], true),
        ] {
            let sees_all = if with_token { good } else { !status_only };
            let shown = format!("{status_only} {with_token} {authorization:?}");
            let request = async |name: &str| {
                let path = format!("/actuator/health/{name}");
                request(&service, &path, authorization).await
            };

            let absent = request("nonexistent").await;
            assert_eq!((absent.status, &*absent.text), (404, ""), "{shown}");
            assert!(!absent.headers.contains_key(header::WWW_AUTHENTICATE));

            for name in UNKNOWN.iter().chain(&KNOWN) {
                let reply = request(name).await;
                let is_known = KNOWN.contains(name);
                if is_known && sees_all {
                    assert!(reply.json()["status"] == "DOWN", "{shown} {name}");
                } else if status_only && *name == "cafe" {
                    // The status of a group is public there.
                    assert_eq!(reply.text, r#"{"status":"DOWN"}"#, "{shown}");
                } else {
                    let answer = (reply.status, &*reply.text, &reply.headers);
                    assert_eq!(answer, (404, "", &absent.headers), "{shown} {name}");
                    continue;
                }
                assert_eq!(reply.status, 503, "{shown} {name}");
            }

            for probe in ["liveness", "readiness"] {
                assert_eq!(request(probe).await.status, 503, "{shown} {probe}");
            }
        }
    }
}

#[tokio::test]
async fn no_token_is_shown_by_debug() {
    let token = Token::new("hunter2-hunter2-hunter2").unwrap();
    let builder =
        HealthServer::builder(&Health::new()).service(|service| service.require_token(token));
    let service =
        service(|service| service.require_token(Token::new("hunter2-hunter2-hunter2").unwrap()));
    assert!(!format!("{builder:?} {service:?}").contains("hunter2"));
}

//! Runs the actix-web code of `docs/recipes/actix-websockets.md` and
//! `docs/recipes/health-handler.md`.

use std::sync::Mutex;
use std::time::Duration;

use actix_cors::Cors;
use actix_web::http::header::ACCESS_CONTROL_ALLOW_ORIGIN;
use actix_web::test::{TestRequest, call_service, init_service, read_body};
use actix_web::{App, web};
use health_core::Probe;
use health_http::{HealthService, actix::HealthMiddleware};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;

use super::{expect, node, send, serve};
use crate::streams::UPGRADE;

mod handler {
    include!(concat!(env!("OUT_DIR"), "/healthcheck.rs"));
}

#[expect(clippy::disallowed_methods, reason = "a service may read the clock")]
mod sockets {
    include!(concat!(env!("OUT_DIR"), "/actix_socket.rs"));
}

static STORED: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn store(text: &str) {
    STORED.lock().unwrap().push(text.to_owned());
}

#[tokio::test]
async fn a_stopping_server_closes_its_websockets_without_a_loss_and_refuses_new_ones() {
    let (health, shutdown) = node();
    let shutdown = shutdown.install().unwrap();
    // The slow request runs while this has a receiver and is `false`.
    let release = watch::Sender::new(false);
    let slow = release.clone();
    let data = web::Data::new(health.clone());
    let address = serve(&shutdown, HealthMiddleware::new(&health), move |app| {
        let slow = slow.clone();
        let wait = move || {
            let mut released = slow.subscribe();
            async move { released.changed().await.map_or("cut off", |()| "done") }
        };
        app.app_data(data.clone())
            .route("/ws", web::get().to(sockets::socket))
            .route("/slow", web::get().to(wait));
    });
    let clients = async {
        let mut socket = send(address, "GET /ws", UPGRADE).await;
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(socket.read_u8().await.unwrap());
        }
        // A text message in two frames, with masks of zeros.
        let frames = b"\x01\x82\0\0\0\0jo\x80\x81\0\0\0\0b";
        socket.write_all(frames).await.unwrap();
        assert_eq!(
            socket.read_u32().await.unwrap().to_be_bytes(),
            *b"\x81\x02ok"
        );
        let request = send(address, "GET /slow", "").await;
        health_testkit::harness::until_async("the slow request", || !release.is_closed()).await;

        shutdown.request("test");
        // A close frame with the code 1012, for a restart.
        assert_eq!(socket.read_u32().await.unwrap(), 0x8802_03f4);
        // This message is on its way for 200 ms. The client never sends its close frame.
        tokio::time::sleep(Duration::from_millis(200)).await;
        let _ = socket.write_all(b"\x81\x87\0\0\0\0crossed").await;
        expect(send(address, "GET /ws", UPGRADE).await, "503 Service").await;
        release.send_replace(true);
        expect(request, "done").await;
        socket
    };
    let (report, _silent) = tokio::join!(shutdown.run(), clients);
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(*STORED.lock().unwrap(), ["job", "crossed"]);
}

#[tokio::test]
async fn both_forms_of_a_health_handler_keep_cors_and_follow_readiness() {
    let (health, _) = node();
    let kept = App::new()
        .app_data(web::Data::new(health.clone()))
        .route("/healthcheck", web::get().to(handler::healthcheck))
        .wrap(Cors::permissive())
        .wrap(HealthMiddleware::new(&health));
    let kept = init_service(kept).await;
    let endpoints = HealthService::builder(&health).probe_at("/healthcheck", Probe::Ready);
    let layered = App::new().wrap(HealthMiddleware::new(endpoints));
    let layered = init_service(layered.wrap(Cors::permissive())).await;
    let request = || {
        let request = TestRequest::with_uri("/healthcheck");
        let origin = ("origin", "https://status.example");
        request.insert_header(origin).to_request()
    };
    for (status, body) in [(200, "all systems go"), (503, "out of service")] {
        let response = call_service(&layered, request()).await;
        assert_eq!(response.status(), status);
        assert!(response.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN));
        let response = call_service(&kept, request()).await;
        assert_eq!(response.status(), status);
        assert!(response.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN));
        assert_eq!(read_body(response).await, body);
        health.begin_shutdown();
    }
}

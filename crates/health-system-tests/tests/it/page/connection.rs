//! If the connection to the node is lost, the page shows that, and reconnects.

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Router, body::Body, extract::Request, http::StatusCode, middleware::map_response};
use futures_util::{StreamExt, stream};
use health_http::{HealthService, axum::RouterExt};
use health_testkit::server::free_port;
use serde_json::json;

use super::browser::{Browser, browse};
use super::served::Served;
use crate::process::{Directory, Node};

const LOST: &str = "!document.getElementById('lost').hidden";
const LIVE: &str = "document.getElementById('connection').dataset.live === 'true'";

async fn assert_lost(browser: &Browser) {
    browser.until(LOST).await;
    let page = browser.text("header").await;
    assert!(page.contains("Connection lost"), "{page}");
    assert!(page.contains("may be down"), "{page}");
    assert!(browser.text("#node-status").await.contains("? unknown"));
    assert_eq!(browser.eval("document.title").await, "? connection lost");
    // Old states are marked with "was".
    let shown = "[...document.querySelectorAll('.check .state')].every((it) => \
                 getComputedStyle(it, '::before').content === '\"was \"')";
    assert_eq!(browser.eval(shown).await, true);
    let grey = "getComputedStyle(document.getElementById('main')).filter";
    assert_eq!(browser.eval(grey).await, "grayscale(1)");
    let header = "['#node-message', '#facts dt'].map((it) => document.querySelector(it)).every((it) => \
                  getComputedStyle(it, '::before').content.startsWith('\"was') && \
                  getComputedStyle(it.closest('#node-message, #facts')).filter === 'grayscale(1)')";
    assert_eq!(browser.eval(header).await, true);
}

#[test]
fn a_killed_node_is_lost_until_it_is_restarted() {
    let listen = format!("127.0.0.1:{}", free_port());
    let start =
        |id| Node::start_as(&["--listen", &listen, "--node-id", id, "--without-own-checks"]);
    let node = start("n1");

    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser.eval("window.untouched = true").await;

        node.signal("KILL");
        node.end();
        assert_lost(browser).await;

        // The age of the data grows, but the uptime does not.
        let (facts, age) = (
            browser.text("#facts").await,
            browser.text("#lost-age").await,
        );
        browser
            .until(&format!(
                "document.getElementById('lost-age').innerText !== {age:?}"
            ))
            .await;
        assert_eq!(browser.text("#facts").await, facts);

        let again = start("n2");
        browser.until(LIVE).await;
        browser.until("document.title === '✓ n2: healthy'").await;
        assert_eq!(browser.eval(LOST).await, false);
        assert_eq!(
            browser
                .eval("document.querySelectorAll('.stale-page').length")
                .await,
            0
        );
        assert_eq!(
            browser.eval("window.untouched").await,
            true,
            "without a reload"
        );
        drop(again);
    });
}

#[test]
fn a_late_refresh_does_not_restore_the_status_of_a_lost_node() {
    let node = Node::start(&["--without-own-checks"]);
    browse(async |browser| {
        browser.open_page(&node.address).await;
        let hold_refresh = "(() => { const originalFetch = window.fetch; \
            window.fetch = async (url, options) => { const response = await originalFetch(url, options); \
            if (!url.includes('after=')) return response; const body = await response.text(); \
            await new Promise((resolve) => { window.release = resolve; }); return new Response(body); }; \
            refresh(); return true; })()";
        browser.eval(hold_refresh).await;
        browser.until("window.release !== undefined").await;

        node.signal("KILL");
        assert_lost(browser).await;

        browser.eval("(release(), true)").await;
        browser.until("refreshing === null").await;
        assert_lost(browser).await;
    });
}

#[test]
fn a_hanging_node_is_lost() {
    let node = Node::start(&["--without-own-checks"]);
    browse(async |browser| {
        browser.open_page(&node.address).await;
        let watch = "(new MutationObserver(() => { window.lost_at ??= performance.now(); }) \
                     .observe(document.getElementById('lost'), { attributes: true }), true)";
        browser.eval(watch).await;

        // Records the page at the moment at which it first says that it waits.
        let watch = "(new MutationObserver(([{ target }]) => { if (target.textContent.startsWith('waiting')) \
                     window.waiting ??= [document.title, $('node-status').dataset.state, \
                     getComputedStyle($('main')).filter, $('facts').textContent]; }) \
                     .observe($('connection'), { childList: true }), true)";
        browser.eval(watch).await;

        node.signal("STOP");
        assert_lost(browser).await;
        let facts = browser.eval("$('facts').textContent").await;
        let expected = json!(["? waiting for the node", "unknown", "grayscale(1)", facts]);
        assert_eq!(browser.eval("window.waiting").await, expected);
        // The timeout is 12 s, although the stream is still open. The margin is for a busy machine.
        let silence = browser.eval("window.lost_at - lastStateAt").await;
        let silence = Duration::from_secs_f64(silence.as_f64().unwrap() / 1000.0);
        assert!(silence > Duration::from_secs(11), "{silence:?}");
        assert!(silence < Duration::from_secs(25), "{silence:?}");

        node.signal("CONT");
        browser.until(LIVE).await;
        assert_eq!(browser.eval(LOST).await, false);
        assert_eq!(browser.eval("document.body.className").await, "");
    });
}

#[test]
fn a_response_without_the_state_is_named_as_the_cause() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        let service = HealthService::builder(&served.health).details().build();
        let (proxy, refusal) = tokio::sync::watch::channel(None);
        let app = Router::new().fallback(async move |request: Request| match *refusal.borrow() {
            Some(response) => IntoResponse::into_response(response),
            None => service.respond(&request).into_response(),
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        served
            .health
            .spawn(async { axum::serve(listener, app).await.unwrap() });
        browser.open_page(&address).await;

        let html = "<p>a proxy</p>";
        let other_json = r#"{"status": "ok", "checks": []}"#;
        for (status, body, cause, may_be_down) in [
            (StatusCode::OK, "{}", "not the state of a node", false),
            (StatusCode::FORBIDDEN, html, "forbidden (403)", false),
            (StatusCode::OK, "null", "not the state of a node", false),
            (StatusCode::NOT_FOUND, html, "this address (404)", false),
            (StatusCode::OK, other_json, "not the state of a node", false),
            (StatusCode::OK, html, "not JSON", false),
            (StatusCode::BAD_GATEWAY, html, "responds with 502", true),
        ] {
            proxy.send_replace(Some((status, body)));
            browser
                .until(&format!(
                    "(refresh(), $('lost').innerText.includes({cause:?}))"
                ))
                .await;
            let text = browser.text("#lost").await;
            assert_eq!(text.contains("may be down"), may_be_down, "{text}");
        }

        proxy.send_replace(None);
        browser.until(&format!("(refresh(), {LIVE})")).await;
    });
}

#[test]
fn a_refused_first_request_ends_the_loading() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        let service = HealthService::builder(&served.health).details().build();
        let app = Router::new()
            .route("/health/ui/state", get(StatusCode::NOT_FOUND))
            .fallback(async move |request: Request| service.respond(&request));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        served
            .health
            .spawn(async { axum::serve(listener, app).await.unwrap() });

        browser.go_to(&address).await;
        browser.until(LOST).await;
        let header = browser.text("header").await;
        assert!(header.contains("(404)"), "{header}");
        assert!(!header.contains("Loading"), "{header}");
    });
}

#[test]
fn events_without_state_are_not_enough() {
    let node = Node::start(&["--without-own-checks"]);
    browse(async |browser| {
        browser.open_page(&node.address).await;

        // The event stream goes on, but requests for the state fail.
        let cut = "(() => { window.originalFetch = window.fetch; window.fetch = (url, options) => \
                   url.includes('state') ? Promise.reject(new Error('cut')) : originalFetch(url, options); \
                   return true; })()";
        browser.eval(cut).await;
        assert_lost(browser).await;

        browser
            .eval("(window.fetch = window.originalFetch) && true")
            .await;
        browser.until(LIVE).await;
    });
}

#[test]
fn a_connection_closed_for_its_age_is_not_lost() {
    let served = Served::new(|service| service);
    // Ends each response after a second, as a `HealthServer` does after five minutes.
    let limit_age = async |response: Response| {
        let age = tokio::time::sleep(Duration::from_secs(1));
        response.map(|body| Body::from_stream(body.into_data_stream().take_until(age)))
    };

    browse(async |browser| {
        let app = Router::new()
            .with_health(HealthService::builder(&served.health).details())
            .layer(map_response(limit_age));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        served
            .health
            .spawn(async { axum::serve(listener, app).await.unwrap() });

        browser.open_page(&address).await;
        let watch = "(() => { window.streams = 0; window.losses = 0; const originalFetch = window.fetch; \
                     window.fetch = (url, options) => { streams += url.includes('events'); \
                     return originalFetch(url, options); }; const lost = document.getElementById('lost'); \
                     new MutationObserver(() => { losses += !lost.hidden; }) \
                     .observe(lost, { attributes: true }); return true; })()";
        browser.eval(watch).await;

        browser.until("window.streams >= 2").await;
        browser.until(LIVE).await;
        assert_eq!(browser.eval("window.losses").await, 0);
    });
}

/// A proxy may buffer the event stream. The page stays live by its periodic requests.
#[test]
fn the_page_is_live_without_the_event_stream() {
    let served = Served::new(|service| service);
    let component = served
        .health
        .register_reporter(health_core::ReporterSpec::new("a"))
        .unwrap();
    component.set_healthy();

    browse(async |browser| {
        let block_events = "(() => { const originalFetch = window.fetch; window.fetch = (url, options) => url.includes('events') \
                       ? new Promise((_, reject) => options.signal.addEventListener('abort', () => reject(new Error('cut')))) \
                       : originalFetch(url, options); })()";
        browser
            .emulate(
                "Page.addScriptToEvaluateOnNewDocument",
                json!({ "source": block_events }),
            )
            .await;

        browser.open_page(&served.address).await;
        browser
            .until("document.title === '✓ served: healthy'")
            .await;

        component.set_unhealthy("gone");
        browser
            .until("document.title === '! served: degraded'")
            .await;

        // If these requests fail as well, the connection is lost.
        browser
            .eval("(window.fetch = (url, options) => new Promise((_, reject) => options.signal.addEventListener('abort', \
                   () => reject(new Error('cut'))))) && true")
            .await;
        assert_lost(browser).await;
    });
}

/// A browser opens at most six connections to a host.
#[test]
fn six_pages_of_one_node_do_not_block_each_other() {
    /// Records whether the page has an open stream, and whether it has ever claimed a loss.
    const WATCH: &str = "(() => { const originalFetch = window.fetch; window.fetch = (url, options) => { \
        if (url.includes('events')) window.stream = options.signal; return originalFetch(url, options); }; \
        new MutationObserver(() => { window.wasLost ||= document.getElementById('lost')?.hidden === false; }) \
        .observe(document, { subtree: true, attributeFilter: ['hidden'] }); })()";
    let set_hidden = |hidden| {
        format!(
            "Object.defineProperty(document, 'hidden', {{ value: {hidden}, configurable: true }}), \
             document.dispatchEvent(new Event('visibilitychange'))"
        )
    };
    let directory = Directory::new("page-tabs");
    directory.write("db");
    let check = directory.check("db", ":critical");
    let node = Node::start(&["--without-own-checks", "--file-check", &check]);

    browse(async |browser| {
        let watch = json!({ "source": WATCH });
        let open = async || {
            let command = "Page.addScriptToEvaluateOnNewDocument";
            browser.emulate(command, watch.clone()).await;
            browser.open_page(&node.address).await;
        };

        // A hidden page gives up its stream, and still follows the node.
        open().await;
        browser.until("window.stream?.aborted === false").await;
        browser.eval(&set_hidden(true)).await;
        assert_eq!(browser.eval("stream.aborted").await, true);
        directory.remove("db");
        browser
            .until("document.title.endsWith(': unhealthy')")
            .await;
        assert_eq!(browser.eval("stream.aborted").await, true);
        browser.eval(&set_hidden(false)).await;
        browser.until("!stream.aborted").await;

        // Windows are all visible.
        for _ in 0..5 {
            browser.open_window().await;
            open().await;
        }
        directory.write("db");
        browser.until("document.title.endsWith(': healthy')").await;
        assert_eq!(browser.eval("!!window.wasLost").await, false);
    });
}

#[test]
fn the_page_starts_afresh_when_another_process_responds() {
    let nodes = ["first", "second"].map(|message| {
        let served = Served::new(|service| service);
        let disk = served
            .health
            .register_reporter(health_core::ReporterSpec::new("disk"))
            .unwrap();
        disk.set_degraded(message);
        disk.freeze();
        served
    });

    browse(async |browser| {
        let services = nodes
            .each_ref()
            .map(|node| HealthService::builder(&node.health).details().build());
        let (balancer, target) = tokio::sync::watch::channel(services[0].clone());
        let app =
            Router::new().fallback(async move |request: Request| target.borrow().respond(&request));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        nodes[0]
            .health
            .spawn(async { axum::serve(listener, app).await.unwrap() });

        browser.open_page(&address).await;
        for (service, message) in services.into_iter().zip(["first", "second"]) {
            balancer.send_replace(service);
            for part in [".check", "#timeline"] {
                let shown =
                    format!("document.querySelector('{part}').innerText.includes('{message}')");
                browser.until(&shown).await;
            }
            // The same process sends only the changes.
            browser.until("node.checks.length === 0").await;
        }
    });
}

#[test]
fn an_event_source_reconnects_after_a_shutdown_has_cut_off_its_stream() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let health = health_core::Health::new();
    let news = async || {
        let event = stream::iter([std::io::Result::Ok("retry: 10\ndata: news\n\n")]);
        let body = Body::from_stream(event.chain(stream::pending()));
        ([("content-type", "text/event-stream")], body)
    };
    let app = Router::new().route("/news", get(news));
    let app = app.with_health(HealthService::builder(&health).details());
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
    let listener = listener.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    runtime.spawn(axum::serve(listener, app).into_future());

    browse(async |browser| {
        browser.go_to(&address).await;
        let listen = "window.news = 0, new EventSource('/news').onmessage = () => news++, true";
        browser.eval(listen).await;
        browser.until("news === 1").await;

        health.close_streams();
        browser.until("news > 1").await;
    });
}

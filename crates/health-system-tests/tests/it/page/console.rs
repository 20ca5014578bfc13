//! The console stays empty, requests go to the node only, and the page fits on a phone.

use health_http::Token;
use health_testkit::server::free_port;
use serde_json::{Value, json};

use super::browser::browse;
use super::served::Served;
use crate::process::{Directory, Node};

#[test]
fn requests_go_to_the_node_only() {
    let directory = Directory::new("page-quiet");
    let check = directory.check("cache", "");
    let node = Node::start(&["--file-check", &check, "--interval", "50ms"]);
    browse(async |browser| {
        // With a trailing slash, the relative URLs need another base.
        let url = format!("{}/health/ui/", node.address);
        browser.go_to_url(&url).await;
        browser
            .until("performance.getEntriesByType('resource').length >= 4")
            .await;
        let requests = browser
            .eval("performance.getEntriesByType('resource').map((it) => it.name)")
            .await;
        for name in requests.as_array().unwrap() {
            let name = name.as_str().unwrap();
            let path = name.strip_prefix(&format!("{}/health/", node.address));
            let path = path.unwrap_or_else(|| panic!("request to {name}"));
            assert!(
                path == "events" || path.starts_with("ui/state"),
                "request to {name}"
            );
        }
        assert_eq!(browser.console().await, Vec::<String>::new());

        // The Content Security Policy blocks other servers and injected scripts.
        browser
            .eval("fetch('http://127.0.0.2:1/').catch(() => 0) && true")
            .await;
        let blocked = browser.eval("document.head.append(Object.assign(document.createElement('script'), \
                                 { textContent: 'window.injected = true' })), window.injected === undefined").await;
        assert_eq!(blocked, true);
        let messages = browser.console().await;
        assert!(
            messages
                .iter()
                .any(|message| message.contains("Content Security Policy")),
            "{messages:?}"
        );
    });
}

#[test]
fn on_a_phone_nothing_is_wider_than_the_screen() {
    let directory = Directory::new("page-phone");
    let checks = ["a-rather-long-name-of-a-check-that-does-not-break", "short"]
        .map(|name| directory.check(name, ":critical"));
    let node = Node::start(&["--file-check", &checks[0], "--file-check", &checks[1]]);
    browse(async |browser| {
        for width in [320, 390, 820] {
            let screen =
                json!({ "width": width, "height": 800, "deviceScaleFactor": 2, "mobile": true });
            browser
                .emulate("Emulation.setDeviceMetricsOverride", screen)
                .await;
            browser.open_page(&node.address).await;
            browser
                .until("document.querySelector('.check[data-state=unhealthy]')")
                .await;
            let overflow = browser
                .eval("document.documentElement.scrollWidth - innerWidth")
                .await;
            assert!(
                overflow.as_f64().unwrap() <= 0.0,
                "at {width}: {overflow} px too wide"
            );
        }
    });
}

#[test]
fn the_page_follows_the_dark_scheme() {
    let node = Node::start(&[]);
    browse(async |browser| {
        let brightness = "getComputedStyle(document.documentElement).backgroundColor.match(/\\d+/g)\
                     .map(Number).reduce((a, b) => a + b) / 3";
        browser.open_page(&node.address).await;
        assert!(browser.eval(brightness).await.as_f64().unwrap() > 200.0);
        browser.prefer_dark().await;
        assert!(browser.eval(brightness).await.as_f64().unwrap() < 50.0);
    });
}

#[test]
fn the_console_stays_empty_in_every_state() {
    let token = Token::new("Zm9vYmFy0123456789").unwrap();
    let guarded = Served::new(|service| service.require_token(token));

    let listen = format!("127.0.0.1:{}", free_port());
    let start = |rest: &[&str]| {
        // On a busy machine, a thousand runs a second fill the node's runtime, and the page's
        // requests time out.
        let arguments = ["--listen", &listen, "--checks", "1000", "--interval", "1h"];
        Node::start_as(&[&arguments[..], rest].concat())
    };
    let node = start(&["--drain-delay", "15s"]);

    browse(async |browser| {
        let no_messages = Vec::<Value>::new();
        let login_form = "!document.getElementById('login').hidden";
        browser.go_to(&guarded.address).await;
        browser.until(login_form).await;
        browser.type_text("not-the-token-at-all\n").await;
        browser
            .until("document.getElementById('login-error').textContent")
            .await;
        browser
            .eval("(document.getElementById('token').value = '') || true")
            .await;
        browser.type_text("Zm9vYmFy0123456789\n").await;
        browser
            .until("document.getElementById('connection').dataset.live === 'true'")
            .await;
        assert_eq!(
            browser.console_without_network().await,
            no_messages,
            "login"
        );

        browser.open_page(&node.address).await;
        browser.until("checks.size > 1000").await;
        browser.type_text("/").await;
        browser.type_text("noop-77").await;
        browser
            .eval("document.querySelectorAll('.check').forEach((it) => { it.open = true; })")
            .await;
        browser
            .until("document.querySelectorAll('.details div').length > 60")
            .await;
        assert_eq!(browser.console().await, Vec::<String>::new(), "searching");

        node.signal("TERM");
        browser.until("document.title.includes('stopping')").await;
        assert_eq!(browser.console().await, Vec::<String>::new(), "stopping");

        node.signal("KILL");
        node.end();
        browser
            .until("!document.getElementById('lost').hidden")
            .await;
        let _again = start(&[]);
        browser
            .until("document.getElementById('connection').dataset.live === 'true'")
            .await;
        assert_eq!(
            browser.console_without_network().await,
            no_messages,
            "after a reconnect"
        );
    });
}

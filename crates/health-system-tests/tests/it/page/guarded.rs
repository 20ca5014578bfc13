//! If a node requires a token, the page asks for it.

use fantoccini::key::Key;
use health_core::ReporterSpec;
use health_http::Token;
use health_testkit::server::free_port;
use serde_json::json;

use super::browser::{browse, browse_with};
use super::served::Served;
use crate::process::{Directory, Node};

#[test]
fn nothing_is_shown_without_a_token() {
    let served =
        Served::new(|service| service.require_token(Token::new("Zm9vYmFy0123456789").unwrap()));
    let queue = served
        .health
        .register_reporter(ReporterSpec::new("queue"))
        .unwrap();
    queue.set_degraded("12 jobs behind");

    browse(async |browser| {
        let login = "!document.getElementById('login').hidden";
        browser.go_to(&served.address).await;
        browser.until(login).await;
        let page = browser.text("body").await;
        assert!(!page.contains("queue") && !page.contains("✓"), "{page}");
        assert!(page.contains("only to clients with a token"), "{page}");

        assert_eq!(browser.text("#login-error").await, "");
        browser.click("#token").await;
        browser.type_text("   \n").await;
        browser
            .until("document.getElementById('login-error').innerText === 'The token is blank.'")
            .await;

        // A header cannot hold these quotes. The page asks again, also after a reload.
        browser.click("#token").await;
        browser.type_text("“Zm9vYmFy0123456789”").await;
        browser.press(Key::Enter).await;
        let refusal = "document.getElementById('login-error').innerText.includes('character')";
        browser.until(refusal).await;
        browser.go_to(&served.address).await;
        browser.until(login).await;

        browser.click("#token").await;
        browser.type_text("not-the-token-at-all").await;
        browser.press(Key::Enter).await;
        browser
            .until(
                "document.getElementById('login-error').textContent.includes('rejects this token')",
            )
            .await;
        assert_eq!(browser.eval(login).await, true);

        browser
            .eval("document.getElementById('token').value = ''")
            .await;
        browser.click("#token").await;
        browser.type_text("Zm9vYmFy0123456789").await;
        browser.press(Key::Enter).await;
        browser
            .until("document.querySelector('.check')?.innerText.includes('12 jobs behind')")
            .await;
        assert_eq!(browser.eval(login).await, false);
        // The token is stored for this tab only, and is not part of the URL.
        assert_eq!(browser.eval("localStorage.length").await, 0);
        assert_eq!(browser.eval("location.href.includes('Zm9v')").await, false);

        queue.set_healthy();
        browser
            .until("document.title === '✓ served: healthy'")
            .await;
    });
}

/// As after a restart of the node with another token.
#[test]
fn a_revoked_token_clears_the_page() {
    let served =
        Served::new(|service| service.require_token(Token::new("Zm9vYmFy0123456789").unwrap()));
    let queue = served
        .health
        .register_reporter(ReporterSpec::new("queue"))
        .unwrap();
    queue.set_degraded("12 jobs behind");

    browse(async |browser| {
        browser.go_to(&served.address).await;
        let login = "!document.getElementById('login').hidden";
        browser.until(login).await;
        let focus = "document.activeElement.id === 'token'";
        assert_eq!(browser.eval(focus).await, true);

        browser.type_text("Zm9vYmFy0123456789").await;
        browser.press(Key::Enter).await;
        browser
            .until("document.title === '! served: degraded'")
            .await;

        browser
            .eval("(window.originalFetch = window.fetch, window.fetch = async () => new Response('', { status: 401 })) && true")
            .await;
        browser.until(login).await;
        browser
            .until("document.title === '? a token is needed'")
            .await;
        let page = browser.text("body").await;
        for removed in ["served", "degraded", "jobs", "live", "lost"] {
            assert!(!page.contains(removed), "{removed}: {page}");
        }

        browser
            .eval("(window.fetch = window.originalFetch) && true")
            .await;
        browser
            .eval("(document.getElementById('token').value = '') || true")
            .await;
        browser.type_text("Zm9vYmFy0123456789").await;
        browser.press(Key::Enter).await;
        browser
            .until("document.title === '! served: degraded'")
            .await;
        browser
            .until("document.getElementById('connection').dataset.live === 'true'")
            .await;
    });
}

#[test]
fn nothing_is_shown_until_a_token_is_accepted() {
    const FIRST: &str = "Zm9vYmFy0123456789";
    const SECOND: &str = "YW5vdGhlcg0123456789";
    let directory = Directory::new("page-token");
    let check = directory.check("payroll", ":critical");
    let listen = format!("127.0.0.1:{}", free_port());
    let start = |token| {
        let file = directory.path("token");
        std::fs::write(&file, token).unwrap();
        let file = file.to_str().unwrap();
        Node::start_as(&[
            "--listen",
            &listen,
            "--token-file",
            file,
            "--file-check",
            &check,
        ])
    };
    let node = start(FIRST);

    browse(async |browser| {
        let login = "!document.getElementById('login').hidden";
        let has_details = "[...document.querySelectorAll('header, main')]\
                           .some((it) => /payroll|Replication/.test(it.textContent))";
        let submit = async |token: &str| {
            browser.until(login).await;
            let paste = format!("document.getElementById('token').value = {token:?}");
            browser.eval(&paste).await;
            browser.click("#login button").await;
        };

        browser.go_to(&node.address).await;
        submit(FIRST).await;
        browser.until(has_details).await;

        drop(node);
        let node = start(SECOND);
        browser.until(login).await;
        drop(node);
        submit("any text").await;
        browser
            .until("!document.getElementById('lost').hidden")
            .await;
        assert_eq!(browser.eval(has_details).await, false);

        // The node would refuse a header of this size before it looks at the token.
        let node = start(SECOND);
        submit(&"x".repeat(20_000)).await;
        browser
            .until("document.getElementById('login-error').innerText.includes('too long')")
            .await;
        browser.go_to(&node.address).await;
        submit(SECOND).await;
        browser.until(has_details).await;

        // An accepted token survives a reload.
        browser.open_page(&node.address).await;
    });
}

#[test]
fn the_page_works_if_the_browser_blocks_site_data() {
    let served =
        Served::new(|service| service.require_token(Token::new("Zm9vYmFy0123456789").unwrap()));

    browse_with(
        json!({ "profile.default_content_setting_values.cookies": 2 }),
        async |browser| {
            browser.go_to(&served.address).await;
            let access = "(() => { try { return sessionStorage.length; } catch (error) { return error.name; } })()";
            assert_eq!(browser.eval(access).await, "SecurityError");

            browser.until("document.activeElement.id === 'token'").await;
            browser.type_text("Zm9vYmFy0123456789\n").await;
            browser
                .until("document.title === '✓ served: healthy'")
                .await;
        },
    );
}

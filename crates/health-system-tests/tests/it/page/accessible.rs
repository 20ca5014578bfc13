//! The page passes axe's accessibility rules: light and dark, on a desktop and on a phone, in each
//! state.

use health_http::Token;

use super::browser::{Browser, browse};
use super::served::Served;
use crate::process::{Directory, Node};

async fn assert_accessible(browser: &Browser, state: &str) {
    let violations = browser.violations().await;
    assert!(violations.is_empty(), "{state}:\n{}", violations.join("\n"));
}

/// Covers failing, degraded and passing checks and a lost connection. `sections` covers the rest.
#[test]
fn the_page_is_accessible() {
    let directory = Directory::new("page-axe");
    directory.write("good");
    let checks = [("bad", ":critical"), ("soft", ""), ("good", "")]
        .map(|(name, options)| directory.check(name, options));
    let flags = checks.iter().flat_map(|check| ["--file-check", check]);
    let flags: Vec<_> = flags.chain(["--without-own-checks"]).collect();
    let node = Node::start(&flags);

    browse(async |browser| {
        browser.open_page(&node.address).await;
        for dark in [false, true] {
            if dark {
                browser.prefer_dark().await;
            }
            browser
                .until("document.querySelectorAll('.check[data-state=unhealthy]').length === 2")
                .await;
            browser
                .eval("document.querySelectorAll('.check').forEach((it) => { it.open = true; })")
                .await;
            assert_accessible(browser, &format!("failing, dark: {dark}")).await;
        }

        directory.write("bad");
        browser.until("document.title.includes('degraded')").await;
        browser.emulate_phone().await;
        assert_accessible(browser, "degraded, on a phone").await;

        directory.write("soft");
        browser.until("document.title.includes(': healthy')").await;
        assert_accessible(browser, "healthy").await;

        node.signal("KILL");
        browser
            .until("!document.getElementById('lost').hidden")
            .await;
        assert_accessible(browser, "lost").await;
    });
}

#[test]
fn the_login_form_is_accessible() {
    let token = Token::new("Zm9vYmFy0123456789").unwrap();
    let served = Served::new(|service| service.require_token(token));

    browse(async |browser| {
        for dark in [false, true] {
            if dark {
                browser.prefer_dark().await;
            }
            browser.go_to(&served.address).await;
            browser
                .until("!document.getElementById('login').hidden")
                .await;
            assert_accessible(browser, &format!("login, dark: {dark}")).await;

            browser.type_text("not-the-token-at-all\n").await;
            browser
                .until("document.getElementById('login-error').textContent")
                .await;
            assert_accessible(browser, &format!("token rejected, dark: {dark}")).await;
            browser.eval("sessionStorage.clear()").await;
        }
    });
}

#[test]
fn many_checks_are_accessible() {
    let directory = Directory::new("page-axe-many");
    let check = directory.check("bad", "");
    let node = Node::start(&[
        "--file-check",
        &check,
        "--checks",
        "100",
        "--interval",
        "1h",
    ]);

    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser.until("checks.size > 100").await;
        assert_accessible(browser, "collapsed").await;

        browser.type_text("/").await;
        browser.type_text("noop-7").await;
        browser
            .until("document.querySelectorAll('.check:not([hidden])').length === 11")
            .await;
        assert_accessible(browser, "filtered").await;
    });
}

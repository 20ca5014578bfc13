//! Tab reaches every control in order, and the focus is visible.

use std::collections::BTreeSet;

use fantoccini::key::Key;

use super::browser::{Browser, browse};
use super::served::Served;
use crate::process::{Directory, Node};

/// Numbers the controls, and returns their count.
const NUMBER: &str = "(() => { const all = [...document.querySelectorAll('a[href], button, input, summary, [tabindex=\"0\"]')]\
    .filter((it) => it.checkVisibility()); all.forEach((it, i) => { it.dataset.stop = i; }); return all.length; })()";
/// The control that has the focus, and whether that is visible: it has an outline and is in the
/// window.
const STOP: &str = "(() => { const it = document.activeElement, style = getComputedStyle(it), box = it.getBoundingClientRect(); \
    return [it.dataset.stop ?? null, it.matches(':focus-visible') && style.outlineStyle !== 'none' && parseFloat(style.outlineWidth) >= 2 \
    && box.width > 4 && box.bottom > 0 && box.top < innerHeight, it.outerHTML.slice(0, 80)]; })()";

/// Moves the focus to the start of the page.
const RESET_FOCUS: &str = "(() => { const it = document.body; it.tabIndex = -1; it.focus(); it.removeAttribute('tabindex'); return true; })()";

/// Moves through the whole page, and returns the number of controls.
async fn tab_through(browser: &Browser) -> usize {
    browser.eval(RESET_FOCUS).await;
    let all = browser.eval(NUMBER).await.as_u64().unwrap();
    let mut passed = BTreeSet::new();
    let mut last = None;
    for _ in 0..2 * all {
        browser.press(Key::Tab).await;
        let stop = browser.eval(STOP).await;
        let Some(number) = stop[0].as_str().map(|text| text.parse::<u64>().unwrap()) else {
            break;
        };
        assert_eq!(stop[1], true, "not visible: {stop}");
        assert!(
            last < Some(number) || passed.len() as u64 == all,
            "out of order: {stop}"
        );
        last = Some(number);
        if !passed.insert(number) {
            break;
        }
    }
    assert_eq!(passed.len() as u64, all, "{passed:?}");
    passed.len()
}

#[test]
fn tab_reaches_every_control() {
    let directory = Directory::new("page-keys");
    let check = directory.check("db", ":critical");
    let node = Node::start(&["--file-check", &check, "--interval", "1h"]);
    browse(async |browser| {
        for on_a_phone in [false, true] {
            if on_a_phone {
                browser.prefer_dark().await;
                browser.emulate_phone().await;
            }
            browser.open_page(&node.address).await;
            browser
                .until("document.querySelector('.check[data-state=unhealthy]')")
                .await;
            browser
                .until("document.querySelector('#sections .chart')")
                .await;

            let stops = tab_through(browser).await;
            // The skip link, the lag, the search, two filters, two groups with nine rows, the
            // timeline.
            assert!(stops >= 14, "{stops}");
        }

        // The skip link leads to the checks.
        browser.open_page(&node.address).await;
        browser.press(Key::Tab).await;
        assert!(browser.text(":focus").await.contains("Skip to the checks"));
        browser.press(Key::Enter).await;
        browser
            .until("document.activeElement.id === 'checks'")
            .await;
    });
}

#[test]
fn tab_reaches_the_login_form() {
    let token = health_http::Token::new("Zm9vYmFy0123456789").unwrap();
    let served = Served::new(|service| service.require_token(token));
    browse(async |browser| {
        browser.go_to(&served.address).await;
        browser.until("document.activeElement.id === 'token'").await;
        assert_eq!(tab_through(browser).await, 3);
    });
}

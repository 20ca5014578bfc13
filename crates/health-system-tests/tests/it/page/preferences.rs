//! The preferences of users: reduced motion, forced colours, and print.

use serde_json::json;

use super::browser::{Browser, browse};
use crate::process::{Directory, Node};

async fn set_media(browser: &Browser, media: &str, name: &str, value: &str) {
    let features = json!([{ "name": name, "value": value }]);
    let media = json!({ "media": media, "features": features });
    browser.emulate("Emulation.setEmulatedMedia", media).await;
}

#[test]
fn reduced_motion_has_no_animations() {
    let node = Node::start(&["--without-own-checks"]);
    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser.until("document.querySelector('.check')").await;
        let moves = "[...document.querySelectorAll('*')].map((it) => getComputedStyle(it)).filter((it) => \
                     parseFloat(it.transitionDuration) > 0 || it.animationName !== 'none').length";
        set_media(browser, "", "prefers-reduced-motion", "no-preference").await;
        assert!(browser.eval(moves).await.as_u64().unwrap() > 0);
        set_media(browser, "", "prefers-reduced-motion", "reduce").await;
        assert_eq!(browser.eval(moves).await, 0);
    });
}

#[test]
fn the_page_is_readable_with_forced_colours() {
    let directory = Directory::new("page-forced");
    let check = directory.check("db", "");
    let node = Node::start(&["--file-check", &check, "--without-own-checks"]);

    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser
            .until(
                "document.querySelector('.results path[data-state=unhealthy]')?.getAttribute('d')",
            )
            .await;

        browser
            .click("#status-filters [data-state=unhealthy]")
            .await;
        set_media(browser, "", "forced-colors", "active").await;

        for (what, holds) in [
            (
                "colours are forced",
                "matchMedia('(forced-colors: active)').matches",
            ),
            (
                "a status has a border",
                "getComputedStyle(document.getElementById('node-status')).borderTopStyle === 'solid'",
            ),
            (
                "a chosen filter has an outline",
                "getComputedStyle(document.querySelector('[aria-pressed=true]')).outlineStyle === 'solid'",
            ),
            (
                "past runs differ from the background",
                "(() => { const it = document.querySelector('.results path[data-state=unhealthy]'); \
                 return getComputedStyle(it).fill !== getComputedStyle(it.closest('.group > div')).backgroundColor; })()",
            ),
        ] {
            assert_eq!(browser.eval(holds).await, true, "{what}");
        }
    });
}

#[test]
fn print_is_light_and_has_the_whole_timeline() {
    let node = Node::start(&[]);
    browse(async |browser| {
        set_media(browser, "print", "prefers-color-scheme", "dark").await;
        browser.open_page(&node.address).await;
        let white = "getComputedStyle(document.querySelector('.card')).backgroundColor === 'rgb(255, 255, 255)'";
        browser.until(white).await;
        let whole = "getComputedStyle(document.getElementById('timeline')).maxHeight === 'none'";
        assert_eq!(browser.eval(whole).await, true);
    });
}

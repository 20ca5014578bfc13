//! Updates do not disturb a user who types or reads.

use fantoccini::key::Key;

use super::browser::browse;
use crate::process::{Directory, Node};

/// Counts the updates from now on.
const COUNT_UPDATES: &str = "(() => { window.updates = 0; const originalFetch = window.fetch; window.fetch = async (url, options) => \
    { const response = await originalFetch(url, options); window.updates += url.includes('state'); return response; }; return true; })()";
/// What the user has typed, focused, scrolled to and opened.
const UI_STATE: &str = "(() => { const it = document.getElementById('search'); return [it.value, it.selectionStart, \
    it.selectionEnd, document.activeElement.id, scrollY, checks.get('noop-17').row.open, \
    document.querySelectorAll('.check:not([hidden])').length]; })()";

#[test]
fn an_update_keeps_search_focus_and_scroll_position() {
    let directory = Directory::new("page-typing");
    directory.write("db");
    let check = directory.check("db", ":critical");
    let node = Node::start(&[
        "--file-check",
        &check,
        "--checks",
        "200",
        "--interval",
        "100ms",
        "--without-own-checks",
    ]);

    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser.until("checks.size === 202").await;
        browser.type_text("/").await;
        browser.type_text("noop-1").await;
        browser
            .until("document.querySelectorAll('.check:not([hidden])').length === 111")
            .await;

        browser
            .eval("(checks.get('noop-17').row.open = true)")
            .await;
        browser.press(Key::Left).await;
        browser.press(Key::Left).await;
        browser.eval("(scrollTo(0, 120), true)").await;

        browser.eval(COUNT_UPDATES).await;
        let before = browser.eval(UI_STATE).await;
        assert_eq!(before[1], 4, "{before}");
        assert_eq!(
            (&before[3], &before[5]),
            (&"search".into(), &true.into()),
            "{before}"
        );

        // The changed check is filtered out, but the filter button counts it.
        directory.remove("db");
        browser
            .until("document.querySelector('#status-filters [data-state=unhealthy]').innerText === '✕ unhealthy 1'")
            .await;
        browser.until("window.updates >= 3").await;
        assert_eq!(browser.eval(UI_STATE).await, before);

        // The caret has not moved.
        browser.type_text("p").await;
        assert_eq!(
            browser
                .eval("document.getElementById('search').value")
                .await,
            "noopp-1"
        );
    });
}

#[test]
fn a_row_that_moves_keeps_focus_and_stays_open() {
    let directory = Directory::new("page-moves");
    for name in ["a", "b", "c"] {
        directory.write(name);
    }
    let checks = ["a", "b", "c"].map(|name| directory.check(name, ""));
    let flags = checks.iter().flat_map(|check| ["--file-check", check]);
    let flags: Vec<_> = flags
        .chain(["--interval", "50ms", "--without-own-checks"])
        .collect();
    let node = Node::start(&flags);

    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser
            .until("checks.get('b')?.check.status === 'healthy'")
            .await;
        browser
            .eval("(checks.get('b').row.open = true, checks.get('b').row.firstChild.focus(), true)")
            .await;

        let kept =
            "document.activeElement === checks.get('b').row.firstChild && checks.get('b').row.open";
        let group = |name: &str| {
            format!(
                "checks.get({name:?}).row.closest('.group').querySelector('h3').innerText.startsWith('Failing')"
            )
        };

        directory.remove("b");
        browser.until(&group("b")).await;
        assert_eq!(browser.eval(kept).await, true, "it moved");

        for name in ["a", "c"] {
            directory.remove(name);
            browser.until(&group(name)).await;
            assert_eq!(browser.eval(kept).await, true, "{name} joined it");
        }
        let order = "[...document.querySelectorAll('.group:not([hidden]) .name')].slice(0, 3).map((it) => it.firstChild.data).join()";
        assert_eq!(browser.eval(order).await, "a,b,c");

        directory.write("a");
        browser.until(&format!("!{}", group("a"))).await;
        assert_eq!(browser.eval(kept).await, true, "a left it");
    });
}

#[test]
fn an_update_keeps_a_selection_a_folded_group_and_the_focus() {
    let directory = Directory::new("page-reading");
    let check = directory.check("db", ":critical");
    let node = Node::start(&[
        "--file-check",
        &check,
        "--checks",
        "61",
        "--without-own-checks",
        "--apply-time",
        "0",
    ]);

    browse(async |browser| {
        let updates = async || {
            browser.eval("window.updates = 0").await;
            browser.until("(refresh(), window.updates >= 3)").await;
        };
        let search = async |text: &str| {
            let set = format!(
                "(() => {{ const it = document.getElementById('search'); it.value = {text:?}; \
                 it.dispatchEvent(new Event('input')); }})()"
            );
            browser.eval(&set).await;
        };
        browser.open_page(&node.address).await;
        browser
            .until("document.querySelector('.chart .forecast')")
            .await;
        browser.eval(COUNT_UPDATES).await;

        let select = "getSelection().selectAllChildren(document.querySelector('.card tbody th'))";
        browser.eval(select).await;
        updates().await;
        assert_eq!(browser.eval("String(getSelection())").await, "replica");

        let finds_db = "!checks.get('db').row.hidden";
        search("unhealthy").await;
        assert_eq!(browser.eval(finds_db).await, true);
        search("healthy").await;
        assert_eq!(browser.eval(finds_db).await, false);

        let is_open = "groups.get('healthy').box.open";
        assert_eq!(browser.eval(is_open).await, true);
        browser
            .click(".group:has(.check[data-state=healthy]) > summary")
            .await;
        updates().await;
        assert_eq!(browser.eval(is_open).await, false);

        // The row moves into a group that is folded because of its size.
        search("").await;
        browser
            .eval("checks.get('db').row.firstChild.focus()")
            .await;
        directory.write("db");
        browser
            .until("checks.get('db').check.status === 'healthy'")
            .await;
        updates().await;
        let has_focus = "document.activeElement === checks.get('db').row.firstChild";
        assert_eq!(browser.eval(has_focus).await, true);
        assert_eq!(browser.console().await, Vec::<String>::new());
    });
}

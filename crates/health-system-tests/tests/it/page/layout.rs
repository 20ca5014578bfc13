//! Long texts neither overlap nor are cut off.

use health_core::ReporterSpec;

use super::browser::browse;
use super::served::Served;

/// Whether the content of an element fits into its width.
const FITS: &str = "(it) => it.scrollWidth <= it.clientWidth";

#[test]
fn a_long_message_is_cut_until_its_row_is_opened() {
    let served = Served::new(|service| service);
    let name = "n".repeat(64);
    let component = served
        .health
        .register_reporter(ReporterSpec::new(name))
        .unwrap();
    component.set_unhealthy("w".repeat(512));

    browse(async |browser| {
        for phone in [false, true] {
            if phone {
                browser.emulate_phone().await;
            }
            browser.open_page(&served.address).await;
            browser
                .until("document.querySelector('#timeline li')")
                .await;
            let lines = "(() => { const it = document.querySelector('.message'); \
                         return Math.round(it.clientHeight / parseFloat(getComputedStyle(it).lineHeight)); })()";
            assert_eq!(browser.eval(lines).await, 2, "on a phone: {phone}");

            browser.click(".check summary").await;
            browser.until(&format!("{lines} > 4")).await;
            // The `toggle` event renders the details after the row has opened.
            browser
                .until("document.querySelector('.details div')")
                .await;
            let details = format!(
                "[...document.querySelectorAll('.check, .message, .details div')].every({FITS})"
            );
            assert_eq!(browser.eval(&details).await, true, "on a phone: {phone}");
            let timeline = format!("[...document.querySelectorAll('#timeline li')].every({FITS})");
            assert_eq!(browser.eval(&timeline).await, true, "on a phone: {phone}");
            let overflow = browser
                .eval("document.documentElement.scrollWidth - innerWidth")
                .await;
            assert!(overflow.as_f64().unwrap() <= 0.0, "{overflow} px too wide");
        }
    });
}

#[test]
fn a_time_with_a_date_does_not_overlap_the_name() {
    let served = Served::new(|service| service);
    let component = served
        .health
        .register_reporter(ReporterSpec::new("a"))
        .unwrap();
    component.set_unhealthy("gone");

    browse(async |browser| {
        browser.open_page(&served.address).await;
        // All data seems to be from yesterday.
        let later = "(() => { const now = Date.now; Date.now = () => now() + 86_400_000; \
                     const originalFetch = window.fetch; window.fetch = async (url, options) => { \
                     const response = await originalFetch(url, options); if (!url.includes('state')) return response; \
                     const state = await response.json(); state.now += 86_400_000; \
                     return new Response(JSON.stringify(state)); }; return true; })()";
        browser.eval(later).await;

        component.set_healthy();
        let dated = "document.querySelector('#timeline time')?.textContent.length > 10";
        browser.until(dated).await;
        let beside = "[...document.querySelectorAll('#timeline li')].every((it) => { \
                      const range = document.createRange(); range.selectNodeContents(it.children[0]); \
                      return range.getBoundingClientRect().right \
                      <= it.children[1].getBoundingClientRect().left; })";
        assert_eq!(browser.eval(beside).await, true);
    });
}

#[test]
fn texts_do_not_overlap_after_a_lost_connection() {
    let served = Served::new(|service| service);
    let component = served
        .health
        .register_reporter(ReporterSpec::new("a"))
        .unwrap();
    component.set_unhealthy("gone");

    browse(async |browser| {
        browser.open_page(&served.address).await;
        browser
            .until("document.querySelector('.check .status-age').textContent.startsWith('for ')")
            .await;

        browser
            .eval("(window.fetch = () => Promise.reject(new Error('cut'))) && true")
            .await;
        browser
            .until("!document.getElementById('lost').hidden")
            .await;
        let apart = "(() => { const box = (it) => document.querySelector(it).getBoundingClientRect(); \
                     return box('.check .state').right <= box('.check .name').left; })()";
        assert_eq!(browser.eval(apart).await, true);
    });
}

#[test]
fn a_node_without_checks_has_no_search() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        browser.open_page(&served.address).await;
        browser
            .until("document.getElementById('no-checks').innerText === 'No checks are registered.'")
            .await;
        assert_eq!(
            browser
                .eval("document.getElementById('filters').checkVisibility()")
                .await,
            false
        );
        assert_eq!(browser.text("#node-message").await, "no checks");

        let _component = served
            .health
            .register_reporter(ReporterSpec::new("a"))
            .unwrap();
        browser
            .until("document.getElementById('filters').checkVisibility()")
            .await;
    });
}

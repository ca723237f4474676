//! Tests the layout with fonts of different heights. The page uses the system's font: DejaVu Sans is 1.16 em high, and
//! Noto Sans 1.36 em.

use super::*;

/// Gives the page a font that is 1.4 em high, made from the first of these fonts that is installed.
const USE_TALL_FONT: &str = "
    const sources = ['DejaVu Sans', 'Noto Sans Regular', 'Liberation Sans', 'Arial'].map((name) => `local('${name}')`);
    const font = new FontFace('tall', sources.join(), { ascentOverride: '110%', descentOverride: '30%' });
    document.fonts.add(font);
    document.documentElement.style.setProperty('--sans', 'tall');
    return font.load().then(() => 'loaded', () => `this test needs one of the fonts ${sources}`);";

/// Puts two short lines into the story and the caption, and returns the selectors of those that need scrolling. The
/// caption gets the smaller line height of a long text.
const SCROLLING_TEXTS: &str = r"
    document.querySelector('#caption p').classList.add('long-text');
    const scrolling = [];
    for (const selector of ['#story .said', '#caption p']) {
        const text = document.querySelector(selector);
        text.innerText = 'grüße\ngrüße';
        const box = text.closest('.middle');
        if (box.scrollHeight > box.clientHeight) scrolling.push(selector);
    }
    return scrolling.join();";

#[test]
#[ignore = "long, needs chromedriver"]
fn texts_and_link_labels_fit_with_system_font_and_tall_font() {
    let browser = Browser::start();
    let (_client, url) = serve_page(&["play", "--http-base", &free_port().to_string()]);
    browser.open(&url);
    browser.wait_until("document.querySelector('#menu a')");
    browser.run_script("location.hash = '#typical-run'");
    browser.wait_until("document.querySelector('.narrated #story .said').innerText");

    assert_eq!(browser.run_script(SCROLLING_TEXTS), "");
    assert_eq!(browser.run_script(include_str!("labels.js")), "");

    assert_eq!(browser.run_script(USE_TALL_FONT), "loaded");
    assert_eq!(browser.run_script(SCROLLING_TEXTS), "");
    assert_eq!(browser.run_script(include_str!("labels.js")), "");
    assert_no_page_errors(&browser);
}

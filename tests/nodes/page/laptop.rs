//! Tests the page in the window of a laptop with a screen of 1366 x 768 pixels, and in half of that window.

use super::play::open_story;
use super::restarts::{open, start_and_elect, stopped_cluster};
use super::sentences::play;
use super::*;

/// A script that returns the least distance in pixels from an arrow to the centre of a dot in a lane that it crosses.
const LEAST_DISTANCE_TO_DOT: &str = "
    const origin = document.querySelector('svg.arrows').getBoundingClientRect();
    const dots = [...document.querySelectorAll('#ladder .dot')].map(dot => dot.getBoundingClientRect())
        .map(({ x, y, width, height }) => ({ x: x + width / 2 - origin.x, y: y + height / 2 - origin.y }));
    let least = 1000;
    for (const arrow of document.querySelectorAll('.arrow')) {
        const { x, width } = arrow.getBBox();
        const crossed = dots.filter(dot => x + 10 < dot.x && dot.x < x + width - 10);
        for (let length = 0; length < arrow.getTotalLength(); length += 2) {
            const point = arrow.getPointAtLength(length);
            least = Math.min(least, ...crossed.map(dot => Math.hypot(dot.x - point.x, dot.y - point.y)));
        }
    }
    return Math.floor(least)";

#[test]
#[ignore = "needs chromedriver"]
fn arrows_suggest_no_message_that_was_not_sent() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    play(&browser, "append 1 \"grüße\"; deliver");
    for width in [1366, 1000] {
        browser.set_viewport(width, 900);
        browser.wait_until("Number(document.querySelector('svg.arrows').getAttribute('width')) === ladder.clientWidth");
        let distance: u32 = browser.run_script(LEAST_DISTANCE_TO_DOT).parse().unwrap();
        assert!((9..100).contains(&distance), "{distance} px in a window of {width} px");
    }

    assert_eq!(browser.eval("document.querySelectorAll('#ring .opinion').length"), "2");
    play(&browser, "crash 1");
    browser.wait_until("!document.querySelector('#ring .opinion')");
}

/// Returns a JavaScript expression that counts the matching elements which are on the screen, and not covered.
fn count_visible(selector: &str) -> String {
    format!(
        "[...document.querySelectorAll('{selector}')].filter(at => {{
             const {{ x, width, top, bottom }} = at.getBoundingClientRect();
             return [top + 2, bottom - 2].every(y => at.contains(document.elementFromPoint(x + width / 2, y)));
         }}).length"
    )
}

#[test]
#[ignore = "needs chromedriver"]
fn live_page_fits_a_laptop() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2, 3]);
    let (web, browser) = open(&cluster);
    browser.set_viewport(1366, 625);
    cluster.append("grüße");
    browser.wait_until(&shown_committed_on("grüße", 3));

    // The lines about the connections to a stopped node share a row, unless a heartbeat comes between them.
    cluster.inject_fault(1, "timer off").unwrap();
    cluster.kill(3);
    browser.wait_until("[...ladder.querySelectorAll('.fold')].some(at => at.innerText.includes('node_3 offline'))");
    assert_eq!(browser.eval(&count_visible("th.web, #live, #speed")), "0");
    submit_string(&browser, "from the page");
    browser.wait_until(&format!("{} === 1", count_visible("th.web")));

    // A bookmarks bar takes another 30 pixels.
    for (width, height) in [(683, 768), (1366, 595), (1366, 625)] {
        browser.set_viewport(width, height);
        browser.wait_until(&format!("innerHeight === {height}"));
        browser.wait_until(&format!("{} >= 6", count_visible("#ladder tbody .time")));
        browser.wait_until(&format!("{} === 8", count_visible("#logs .cell")));
        assert_eq!(browser.eval(&count_visible("#caption, #pane-do input")), "4", "{width} x {height}");
    }

    browser.set_viewport(683, 768);
    click(&browser, "Faults");
    browser.wait_until(&format!("{} === 1", count_visible("#pane-break .main")));

    // The button "live" disappears after its use, but the keyboard focus must stay on the page.
    browser.run_script("Page.run.step(-1)");
    browser.wait_until(&format!("{} === 2", count_visible("#live, #speed")));
    browser.wait_until(&format!("{} >= 5", count_visible("#ladder tbody .time")));
    browser.run_script("live.focus()");
    browser.press_keys(ENTER);
    browser.wait_until("live.disabled && document.activeElement.id === 'play'");

    browser.open("about:blank");
    browser.open(&web.url(1, "/#figure7"));
    click(&browser, "Show the controls");
    browser.wait_until(&format!("{} === 3", count_visible("#logs td.next")));
    assert_no_page_errors(&browser);
}

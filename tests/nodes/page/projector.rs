//! Tests that the web UI's built-in stories fit on a projector, where the browser is zoomed in and the viewport is
//! small.

use super::*;
use crate::common::sample::{sample_unless_full, test_seed};

/// A JavaScript expression that lists layout problems, separated by commas. These elements must be fully visible
/// without scrolling: the diagram of the nodes (`#ring`), the caption, each node's log, and the story's text and
/// buttons. The diagram must also be at least 240 px high.
const LAYOUT_PROBLEMS: &str = "(() => {
    const box = (at) => at.getBoundingClientRect();
    const [top, bottom] = [box(document.querySelector('header')).bottom, box(document.querySelector('footer')).top];
    const seen = ({ left, right, ...at }) => left >= 0 && right <= innerWidth && at.top >= top && at.bottom <= bottom;
    const drawn = [...document.querySelectorAll('#ring :is(.disc, .name, .note, .dot)')].filter((at) => at.getClientRects().length);
    const said = [...document.querySelectorAll('#story :is(b, p, a, button), #caption, #logs tbody th')].filter((at) => at.getClientRects().length);
    const cut = [...drawn, ...said].filter((at) => !seen(box(at).toJSON())).map((at) => at.textContent || 'a disc');
    const boxes = [document.querySelector('#story'), document.querySelector('#story .middle')];
    const scroll = boxes.some((at) => at.scrollHeight > at.clientHeight || at.scrollWidth > at.clientWidth);
    const height = Math.max(...drawn.map((at) => box(at).bottom)) - Math.min(...drawn.map((at) => box(at).top));
    return [...cut, ...(scroll ? ['the words scroll'] : []), ...(height < 240 ? [`the ring has ${height} px`] : [])].join();
})()";

/// A script that advances the story to its next pause, or to its end. If a question is shown, the script first clicks
/// the longest answer. It returns false if the story was already at its end.
pub const GO_TO_NEXT_PAUSE: &str = "
    const answers = [...document.querySelectorAll('#story .buttons button')];
    answers.sort((a, b) => b.textContent.length - a.textContent.length)[0]?.click();
    const { lines } = Page.run.tape;
    const at = Page.run.view.pos ?? lines.length;
    if (at === lines.length) return false;
    Page.run.lookAt(lines.slice(at).find(Page.meaning.isWords) || lines.at(-1));
    return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(true))));";

#[test]
#[ignore = "long, needs chromedriver"]
fn stories_fit_projector_screen_at_each_pause() {
    let browser = Browser::start();
    let (_client, url) = serve_page(&["play", "--http-base", &free_port().to_string()]);
    browser.open(&url);
    browser.wait_until("document.querySelector('#menu a')");
    let story_fragments =
        browser.eval("[...document.querySelectorAll('#menu a, .ways [href]')].map((at) => at.hash).join(' ')");
    assert!(
        story_fragments.contains("#figure8")
            && story_fragments.contains("#gone")
            && story_fragments.contains("#five-nodes")
    );
    let seed = test_seed();
    for (width, height) in [(853, 480), (1024, 576), (1280, 720)] {
        browser.set_viewport(width, height);
        for story in sample_unless_full(story_fragments.split(' '), 2, seed + u64::from(width))
            .into_iter()
            .chain(["#levels", "#start"])
        {
            // Remember the first log line. The new story has loaded when the page has replaced that line.
            browser.run_script(&format!("Page.first = Page.run.tape.lines[0]; location.hash = '{story}'"));
            browser.wait_until("Page.run.tape.lines[0] !== Page.first");
            for pause in 0.. {
                assert_eq!(browser.eval(LAYOUT_PROBLEMS), "", "{story}, pause {pause}, at {width} x {height}");
                if browser.run_script(GO_TO_NEXT_PAUSE) == "false" {
                    break;
                }
            }
        }
    }
    // This viewport equals 1280 x 720 at 200 % zoom. Other elements may be cut off here, but every node's log must be
    // visible. The story of the Raft paper's Figure 8 cannot be followed without node_5's log, which is the last row.
    browser.set_viewport(640, 360);
    browser.run_script("location.hash = '#figure8'");
    browser.wait_until("Page.run.state().nodes.length === 5");
    while browser.run_script(GO_TO_NEXT_PAUSE) == "true" {
        assert!(!browser.eval(LAYOUT_PROBLEMS).contains("node_"), "{}", browser.eval(LAYOUT_PROBLEMS));
    }
    // On a phone, a text that says "Click Run" has that button on the same screen, and not below the footer.
    for (story, width, height) in [("#start", 844, 390), ("#five-nodes", 390, 844), ("#start", 390, 844)] {
        browser.set_viewport(width, height);
        browser.run_script(&format!("Page.first = Page.run.tape.lines[0]; location.hash = '{story}'"));
        browser.wait_until("Page.run.tape.lines[0] !== Page.first");
        let is_run_visible = "(run => { const { x, width, bottom } = run.getBoundingClientRect();
            return document.elementFromPoint(x + width / 2, bottom - 2) === run; })(document.querySelector('.run'))";
        assert_eq!(browser.eval(is_run_visible), "true", "{story} at {width} x {height}");
    }
    assert_no_page_errors(&browser);
}

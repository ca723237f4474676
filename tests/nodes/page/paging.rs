//! Tests that the table of the logs leads to each entry.

use std::collections::BTreeSet;

use super::play::{open_story, tab_to};
use super::sentences::play;
use super::*;

const INDEXES: &str = "[...document.querySelectorAll('#logs tbody tr:first-child .cell')].map(at => at.entry.i).join()";
const CLIPPED: &str = "[...document.querySelectorAll('#logs, #logs .string')]
    .filter(at => at.scrollWidth > at.clientWidth).map(at => at.innerText).join()";

/// Presses Enter on this button until the index `end` is in view. Returns all indexes that have been in view.
fn page_by_keyboard(browser: &Browser, button: &str, end: u64) -> BTreeSet<u64> {
    tab_to(browser, button);

    let mut seen = BTreeSet::new();
    loop {
        assert_eq!(browser.eval(CLIPPED), "");
        assert_eq!(browser.eval("logs.contains(document.activeElement)"), "true");
        let indexes = browser.eval(INDEXES);
        seen.extend(indexes.split(',').map(|index| index.parse::<u64>().unwrap()));
        if seen.contains(&end) {
            return seen;
        }

        browser.press_keys(ENTER);
        browser.wait_until(&format!("{INDEXES} !== '{indexes}'"));
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn logs_page_to_the_first_entry_and_back() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    browser.set_viewport(1366, 625);
    play(&browser, &["append 1 \"SUBTRACT 3\"; append 1 \"ü\"; deliver"; 10].join("; "));
    let shows_end = format!("{INDEXES}.endsWith(',21')");
    browser.wait_until(&shows_end);

    assert_eq!(page_by_keyboard(&browser, "older entries", 1), (1..=21).collect());
    assert_eq!(page_by_keyboard(&browser, "newer entries", 21), (1..=21).collect());
    assert_eq!(browser.eval("Page.run.view.anchor"), "null", "the table must follow the log again");

    // A click on an entry and a step keep the columns, and the End key leaves them.
    click(&browser, "first entry");
    click(&browser, "node_1, 2@1");
    browser.wait_until(&format!("{} && {INDEXES}.startsWith('1,2,')", caption_contains("Entry 2 ")));
    browser.press_keys(LEFT);
    browser.wait_until(&format!("document.body.matches('.back') && {INDEXES}.startsWith('1,2,')"));
    browser.press_keys(END);
    browser.wait_until(&shows_end);

    // A moving pointer freezes the table, but not against its own buttons.
    click(&browser, "first entry");
    browser.run_script(
        "const move = () => logs.dispatchEvent(new Event('pointermove'));
         addEventListener('click', move);
         setInterval(move, 50)",
    );
    click(&browser, "last entry");
    browser.wait_until(&shows_end);
    assert_no_page_errors(&browser);
}

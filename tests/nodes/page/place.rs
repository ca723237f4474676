//! Tests that a student keeps their place in a lesson after a stray key, a click, a reload, or the browser's Back
//! button.

use super::course::{go_to_stop, open_lesson, wait_for_story};
use super::play::{SPACE, STORY_TEXT, open_story, tab_to};
use super::stops::sentences_of;
use super::*;

/// The beginnings of three consecutive sentences of `leader-crash`. The last is a question.
const STOPS: [&str; 3] = ["node_1 is the leader of term 1", "All nodes have committed", "Who becomes leader?"];

#[track_caller]
fn wait_for_stop(browser: &Browser, sentence: &str) {
    let said = "document.querySelector('#story .said').innerText";
    browser.wait_until(&format!("!Page.run.player.playing && {said}.startsWith({sentence:?})"));
}

/// Presses Space at the first of `STOPS`, and returns there.
#[track_caller]
fn assert_space_goes_on(browser: &Browser) {
    wait_for_stop(browser, STOPS[0]);
    browser.press_keys(SPACE);
    wait_for_stop(browser, STOPS[1]);
    browser.press_keys(LEFT);
    wait_for_stop(browser, STOPS[0]);
}

fn skip_animations(browser: &Browser) {
    browser.run_script("Page.run.player.pace = () => 0");
}

fn reload(browser: &Browser) {
    browser.run_script("Page.isOld = true");
    browser.reload();
    browser.wait_until("!Page.isOld && document.querySelector('#ring .node')");
    skip_animations(browser);
}

pub fn assert_keys_and_clicks_keep_the_place(browser: &Browser) {
    open_lesson(browser, "leader-crash");
    go_to_stop(browser, STOPS[0]);
    skip_animations(browser);

    browser.press_keys(ESCAPE);
    assert_space_goes_on(browser);

    for explained in ["#logs .cell", "#ring .node .disc"] {
        browser.click_with_mouse(explained);
        browser.wait_until("document.body.matches('.chosen')");
        browser.press_keys(ESCAPE);
        browser.wait_until("!document.body.matches('.chosen')");
        assert_space_goes_on(browser);
    }

    // The second click on the list of speeds closes it.
    for clicks in [&["#logs .cell"][..], &["#theme"], &["#speed", "#speed"], &["#forth", "#back"]] {
        for control in clicks {
            browser.click_with_mouse(control);
        }
        assert_space_goes_on(browser);
    }

    // A control that was reached with Tab keeps the space key, until the next click.
    tab_to(browser, "colours: ");
    let theme = browser.eval("theme.title");
    browser.press_keys(SPACE);
    assert_ne!(browser.eval("theme.title"), theme);
    wait_for_stop(browser, STOPS[0]);
    tab_to(browser, "node_1: leader");
    browser.click_with_mouse("#ring [data-node=\"2\"] .disc");
    assert_space_goes_on(browser);

    // With the controls shown, Escape keeps the place too, and a text field gets its spaces.
    browser.click_with_mouse("#unfold button");
    browser.wait_until("!document.body.matches('.folded')");
    browser.press_keys(ESCAPE);
    browser.click_with_mouse("#pane-play input");
    browser.press_keys(&format!("{END} ü"));
    assert!(browser.eval("document.activeElement.value").ends_with(" ü"));
    browser.click_with_mouse("#unfold button");
    assert_space_goes_on(browser);

    // End stops at an open question.
    browser.press_keys(END);
    wait_for_stop(browser, STOPS[2]);
    browser.press_keys(&format!("{RIGHT}{END}"));
    wait_for_stop(browser, "The rule: ");

    // At the end, the next sentence is in the next lesson, which opens without the controls.
    browser.click_with_mouse("#unfold button");
    browser.wait_until("!document.body.matches('.folded')");
    browser.press_keys(SPACE);
    wait_for_story(browser, "split-vote");
    assert_eq!(browser.eval("document.body.matches('.folded')"), "true");
}

pub fn assert_reload_and_back_keep_the_place(browser: &Browser) {
    // The page limits how often it writes to the history. With this timer stopped, the last change still waits when
    // the reader leaves.
    let delay_history = "window.setTimeout = () => 1";

    open_lesson(browser, "leader-crash");
    let history_length = browser.eval("history.length");
    browser.run_script(delay_history);
    browser.press_keys(RIGHT);
    reload(browser);
    assert_space_goes_on(browser);

    // The animation ends at a question, which stays open.
    browser.press_keys(RIGHT);
    browser.press_keys(SPACE);
    wait_for_stop(browser, STOPS[2]);
    reload(browser);
    wait_for_stop(browser, STOPS[2]);
    assert_eq!(browser.eval("document.querySelectorAll('#story .buttons button').length"), "3");
    assert_eq!(browser.eval("Page.run.tape.lines.at(-1).words"), format!("? {}", STOPS[2]));

    // The first stop has no line of its own, and must not show the explanation of the last event.
    browser.press_keys(&LEFT.repeat(3));
    reload(browser);
    wait_for_stop(browser, "How the cluster replaces");
    assert_eq!(browser.eval("detail.checkVisibility()"), "false");

    browser.press_keys(END);
    reload(browser);
    wait_for_stop(browser, STOPS[2]);
    assert_eq!(browser.eval("`${location.hash} ${history.length}`"), format!("#leader-crash {history_length}"));

    // Back returns from the menu, and from the next lesson.
    browser.run_script(delay_history);
    browser.press_keys(&LEFT.repeat(2));
    wait_for_stop(browser, STOPS[0]);
    browser.click_with_mouse("#story .title a");
    browser.wait_until("document.body.matches('.menu')");
    browser.run_script("history.back()");
    assert_space_goes_on(browser);

    go_to_stop(browser, "The rule: ");
    // The second step comes while the next lesson is loading.
    browser.run_script("Page.run.step(1); Page.run.step(1)");
    wait_for_story(browser, "split-vote");
    browser.run_script("history.back()");
    wait_for_stop(browser, sentences_of("leader-crash").last().unwrap());
    browser.run_script("history.forward()");
    wait_for_story(browser, "split-vote");

    // A lesson that was entered backwards does not jump to its end on a reload.
    browser.press_keys(LEFT);
    wait_for_story(browser, "leader-crash");
    browser.press_keys(LEFT);
    reload(browser);
    let sentences = sentences_of("leader-crash");
    wait_for_stop(browser, &sentences[sentences.len() - 2]);
    assert!(browser.eval(STORY_TEXT).contains("Lesson 2 of 8"));
}

/// With Ctrl, Alt or Meta, a key is a shortcut of the browser or the system. Alt+Left, for example, goes back.
fn assert_shortcuts_are_ignored(browser: &Browser) {
    open_lesson(browser, "leader-crash");
    go_to_stop(browser, STOPS[0]);
    browser.click_with_mouse("#story .said");

    for (target, key) in [("body", " "), ("body", "ArrowRight"), ("#ring .node", "Enter"), ("#tab-play", "ArrowLeft")] {
        for modifier in ["ctrlKey", "altKey", "metaKey"] {
            let options = format!("{{ key: '{key}', {modifier}: true, bubbles: true, cancelable: true }}");
            let press =
                format!("document.querySelector('{target}').dispatchEvent(new KeyboardEvent('keydown', {options}))");
            assert_eq!(browser.eval(&press), "true", "the page has taken {key:?} with {modifier} on {target}");
        }
    }
    assert_space_goes_on(browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn student_keeps_the_place_in_a_lesson() {
    let browser = Browser::start();
    browser.keep_focused();
    let _client = open_story(&browser, "#start");
    assert_keys_and_clicks_keep_the_place(&browser);
    assert_shortcuts_are_ignored(&browser);
    assert_reload_and_back_keep_the_place(&browser);
    assert_no_page_errors(&browser);
}

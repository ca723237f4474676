//! Follows the guide's stories as a student does, in the window of a laptop. A *stop* is a moment at which a story
//! pauses to show a text.

use super::play::{STORY_TEXT, message_symbols_are, open_story};
use super::*;
use crate::common::manual;

/// A part of a stop's text, and what the picture must show at that stop, as course.js describes it.
const DECISIVE_STOPS: [(&str, &str); 9] = [
    ("node_3 replies ✓ to both", "✓ ✓; votedFor: 1 2 1;"),
    ("node_3 voted twice", "stored on: 3 of 3 2 of 3;"),
    ("it sends a rejection", "messages: ✗; votedFor: 1 1 –; nextIndex: – 4 4;"),
    ("has gone back from 4 to 2", "nextIndex: – 4 2; bar of node_3: 2;"),
    ("node_2 denies the vote", "; denies vote to node_3;"),
    ("Why is it unsafe", "button: Show the safety check;"),
    ("node_2 could still win", "Violated: the leader's commit rule"),
    ("its votedFor is empty", "votedFor: 1 – –;"),
    ("the read has failed", "; read: no leader;"),
];

/// Returns the names of the guide's stories, in the order of their first links.
fn linked_stories(guide: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for link in guide.split("localhost:12341/#").skip(1) {
        let (name, _) = link.split_once(')').unwrap();
        if name != "levels" && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Visits every stop, and clicks "Next story" at each end. The page must be opening the first story.
pub fn follow_the_guide(browser: &Browser) {
    browser.set_viewport(1366, 625);

    let mut stops = String::new();
    for name in linked_stories(&manual::read("client/docs/raft.md")) {
        let title = format!("Page.run.story.play.ready.find(story => story.name === '{name}').title");
        browser.wait_until(&format!("location.hash === '#{name}' && {STORY_TEXT}.startsWith({title})"));
        stops += &browser.run_script(include_str!("course.js"));
        stops.push('\n');
        click(browser, "Next ");
    }
    browser.wait_until(&format!("{STORY_TEXT}.startsWith('Nobody wins')"));

    for (text, picture) in DECISIVE_STOPS {
        let stop = stops.lines().find(|stop| stop.contains(text)).expect(text);
        assert!(stop.contains(picture), "this stop does not show {picture:?}: {stop}");
    }
}

#[test]
#[ignore = "long, needs chromedriver"]
fn live_page_leads_through_the_guide_on_a_quiet_screen() {
    let (_cluster, _web, browser) = open_page();
    click(&browser, "Learn Raft");
    follow_the_guide(&browser);
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn story_is_modified_only_by_a_move_with_the_controls_open() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#typical-run");
    click(&browser, "Continue");
    browser.wait_until(&format!("!Page.run.player.playing && {}", message_symbols_are("??")));

    // A click on a message does nothing, and one on a node only explains it.
    click(&browser, "node_1 to node_2");
    assert_eq!(browser.eval("Page.run.story.play.next(() => location.hash)"), "#typical-run");
    click(&browser, "node_2: follower");
    browser.wait_until("caption.innerText.includes('node_2') && !selection.checkVisibility()");

    click(&browser, "Show the controls");
    browser.wait_until("unfold.innerText.includes('replaces the rest of the story')");
    click(&browser, "node_1 to node_2");
    browser.wait_until(&format!("{STORY_TEXT}.includes('(modified)')"));
    browser.run_script("history.back()");
    browser.wait_until(&format!("unfold.innerText === 'Show the controls' && {}", message_symbols_are("??")));

    // Links of released versions have older texts and claims. Those with a goal are levels.
    let links = include_str!("../../released/links.txt").split_whitespace();
    for link in links.filter(|link| link.starts_with("story._23.") && !link.contains("..goal.")) {
        browser.run_script(&format!("Page.first = Page.run.tape.lines[0]; location.hash = '{link}'"));
        browser.wait_until("Page.run.tape.lines[0] !== Page.first");

        let title = browser.eval("document.querySelector('#story .title b').textContent");
        assert!(browser.eval("Page.run.story.play.story[0]").starts_with(&format!("# {title}: ")), "{title}");
        let has_other_ending = browser.eval("Boolean(Page.run.story.play.title.branch)") == "true";
        assert_eq!(has_other_ending, title == "Figure 8", "{title}");
    }
    assert_no_page_errors(&browser);
}

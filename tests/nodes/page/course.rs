//! Follows the lessons and the guide's other stories as a student does, in the window of a laptop.

use super::play::{SPACE, STORY_TEXT, message_symbols_are, open_story, tab_to};
use super::stops::sentence_after;
use super::*;
use crate::common::manual;

const LESSONS: [&str; 8] = [
    "basics",
    "leader-crash",
    "split-vote",
    "denied-vote",
    "conflicting-entries",
    "older-entry",
    "cut-off-leader",
    "pre-vote",
];

/// A lesson, one of its commands or claims, and what the picture must show at the next stop, as course.js describes it.
const LESSON_STOPS: [(&str, &str, &str); 15] = [
    ("basics", "deliver 2->1", "columns: voted For commit Index; bars: ;"),
    ("basics", "deliver 2->1", "clients: client of node_1 append \"SET 5\" answer: ok 2@1;"),
    ("split-vote", "never t1 LEADER", "Lesson 3 of 8;"),
    (
        "denied-vote",
        "deliver 3->2",
        "node_2 to node_3 ✗ RequestVote reply term 2 voteGranted false because my log ends at 2@1",
    ),
    // node_1 is down, and has a bar too.
    ("conflicting-entries", "see 2: t3 LEADER STATE", "nextIndex: 3 – 3; columns: next Index; bars: 3,3;"),
    (
        "conflicting-entries",
        "see 2: t3 LEADER STATE",
        "node_2 to node_3 + AppendEntries term 3 prevLogIndex@prevLogTerm 2@2 entries [3@3 no-op] in flight;",
    ),
    ("conflicting-entries", "never 3: TRUNCATE", "in flight: ✗; votedFor: ; nextIndex: 3 – 3; columns: next Index;"),
    ("conflicting-entries", "never 3: TRUNCATE", "success false because I lack 2@2"),
    ("conflicting-entries", "deliver 3->2", "nextIndex: 3 – 2; columns: next Index; bars: 3,2;"),
    ("older-entry", "never 3: APPEND 3@3", "stored on: 3 of 3 2 of 3 1 of 3; counted entries: \"2@1: \";"),
    ("cut-off-leader", "read 1", "entries [] leaderCommit 1 lost;"),
    ("cut-off-leader", "read 1", "client of node_1 read waiting…;"),
    ("cut-off-leader", "deliver *->1", "client of node_1 read error when node_1 stepped down: no leader;"),
    ("cut-off-leader", "deliver *->1", "client of node_1 append \"SET 5\" error when node_1 stepped down: unknown"),
    ("pre-vote", "never t2 CANDIDATE", "nodes: L t1 F t1 P t1;"),
];

/// A part of a stop's text, and what the picture must show at that stop.
const OTHER_STOPS: [(&str, &str); 6] = [
    ("node_3 replies ✓ to both", "✓ ✓; votedFor: 1 2 1;"),
    ("node_3 voted twice", "stored on: 3 of 3 2 of 3;"),
    ("Why is it unsafe", "button: Show the safety check;"),
    ("node_2 could still win", "Violated: the leader's commit rule"),
    ("its votedFor is empty", "votedFor: 1 – –;"),
    ("has sent its snapshot", "InstallSnapshot term 1 lastIncludedIndex@lastIncludedTerm 2@1 delivered"),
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

pub fn wait_for_story(browser: &Browser, name: &str) {
    let title = format!("Page.run.story.play.ready.find(story => story.name === '{name}').title");
    browser.wait_until(&format!("location.hash === '#{name}' && {STORY_TEXT}.startsWith({title})"));
}

/// Opens a lesson at its first stop.
pub fn open_lesson(browser: &Browser, name: &str) {
    // The same address would not open the lesson again.
    browser.run_script("location.hash = '#start'");
    browser.wait_until("document.body.matches('.menu')");
    browser.run_script(&format!("location.hash = '#{name}'"));
    wait_for_story(browser, name);
}

/// Steps forward to the stop whose sentence contains `words`.
pub fn go_to_stop(browser: &Browser, words: &str) {
    browser.run_script(&format!(
        "const {{ story, step }} = Page.run;
         while (!story.isOver() && !story.words.at(story.page.at()).words.includes({words:?})) step(1)"
    ));
    browser.wait_until(&format!("{STORY_TEXT}.includes({words:?})"));
}

fn describe_stop(browser: &Browser) -> String {
    browser.eval("Page.describeStop()")
}

#[track_caller]
fn assert_stops_show(stops: &[String], expected: &[(&str, &str)]) {
    for (text, picture) in expected {
        let stop = stops.iter().find(|stop| stop.contains(text)).expect(text);
        assert!(stop.contains(picture), "this stop does not show {picture:?}: {stop}");
    }
}

/// Walks through the lessons and back, by keyboard alone. The page must be opening the first lesson. Returns the
/// description of the last stop.
pub fn walk_the_lessons(browser: &Browser) -> String {
    browser.set_viewport(1366, 625);
    wait_for_story(browser, LESSONS[0]);
    browser.run_script(include_str!("course.js"));
    // No animation ends by itself, so of two presses of the space key, the second always skips one.
    browser.run_script("Page.run.player.pace = () => 1e9");

    let mut stops_by_lesson = Vec::new();
    for name in LESSONS {
        wait_for_story(browser, name);
        let mut stops = vec![describe_stop(browser)];
        while browser.eval("Page.run.story.isOver()") == "false" {
            browser.press_keys(&SPACE.repeat(2));
            stops.push(describe_stop(browser));
            assert_ne!(stops[stops.len() - 1], stops[stops.len() - 2], "the space key has not skipped the animation");
        }
        stops_by_lesson.push(stops);
        browser.press_keys(SPACE);
    }

    let stops = stops_by_lesson.concat();
    for (lesson, line, picture) in LESSON_STOPS {
        assert_stops_show(&stops, &[(&sentence_after(lesson, line), picture)]);
    }

    for (name, stops) in LESSONS.iter().zip(&stops_by_lesson).rev() {
        wait_for_story(browser, name);
        for stop in stops.iter().rev() {
            assert_eq!(&describe_stop(browser), stop, "on the way back");
            browser.press_keys(LEFT);
        }
    }
    assert_eq!(describe_stop(browser), stops[0]);

    browser.run_script("delete Page.run.player.pace");
    stops[stops.len() - 1].clone()
}

/// Visits every stop of the guide's other stories, and clicks "Next story" at each end.
pub fn follow_the_other_stories(browser: &Browser) {
    click(browser, "all stories");
    let headings = "[...menu.querySelectorAll('h2')].map(heading => heading.innerText).join()";
    browser.wait_until(&format!("{headings} === 'Learn Raft,More stories,Other stories,Solve a puzzle'"));
    let lessons = browser.eval("[...menu.querySelector('ol').querySelectorAll('a')].map(a => a.hash.slice(1)).join()");
    assert_eq!(lessons, LESSONS.join(","));
    browser.run_script("menu.querySelector('ul a').click()");

    let mut stops = Vec::new();
    for name in linked_stories(&manual::read("client/docs/raft.md")) {
        if !LESSONS.contains(&name) {
            wait_for_story(browser, name);
            stops.extend(browser.eval("Page.visitStops()").lines().map(str::to_string));
            click(browser, "Next ");
        }
    }
    browser.wait_until(&format!("{STORY_TEXT}.startsWith('Nobody wins')"));
    assert_stops_show(&stops, &OTHER_STOPS);
}

/// Checks each stop of the guide's stories, which include the lessons. If a text does not fit, split it into two stops.
pub fn assert_stories_fit_a_phone(browser: &Browser) {
    browser.set_viewport(390, 844);
    for name in linked_stories(&manual::read("client/docs/raft.md")) {
        open_lesson(browser, name);
        assert_eq!(browser.run_script(include_str!("phone.js")), "", "{name}");
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn phone_shows_the_sentence_the_button_and_the_logs_together() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    assert_stories_fit_a_phone(&browser);
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn live_page_leads_through_the_lessons_and_the_guide_on_a_quiet_screen() {
    let (_cluster, _web, browser) = open_page();
    tab_to(&browser, "Learn Raft");
    browser.press_keys(ENTER);
    let last_stop = walk_the_lessons(&browser);
    assert!(last_stop.ends_with("More stories Puzzles Your real cluster How Raft works"), "{last_stop}");

    follow_the_other_stories(&browser);
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn controls_bring_back_the_events_and_the_steps_by_line() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#figure8");
    browser.press_keys(&RIGHT.repeat(4));
    browser.wait_until(&format!("{STORY_TEXT}.includes('(b) node_5 has crashed')"));

    // The rivals at index 2 are uncommitted, and two of their three nodes are down.
    let cell_style = |node: &str| {
        let cell = format!("logs.querySelector('[aria-label^=\"{node}, 2@\"]')");
        browser.eval(&format!("(style => `${{style.borderStyle}} ${{style.background}}`)(getComputedStyle({cell}))"))
    };
    assert!(cell_style("node_1").starts_with("dashed oklch("), "{}", cell_style("node_1"));
    assert_eq!(cell_style("node_1"), cell_style("node_2"));
    assert_ne!(cell_style("node_1"), cell_style("node_5"));

    click(&browser, "Show the controls");
    browser.wait_until("ladder.innerText.includes('crash') && !traffic.checkVisibility()");
    assert_eq!(browser.eval("[...logs.querySelectorAll('th[title]')].filter(at => at.checkVisibility()).length"), "4");
    assert_eq!(browser.eval("/[#?] /.test(ladder.textContent)"), "false", "the events include the narration");

    let pos_of_stop = browser.eval("Page.run.view.pos");
    browser.press_keys(&LEFT.repeat(2));
    assert_eq!(browser.eval(&format!("{pos_of_stop} - Page.run.view.pos")), "2");

    // These steps skip no sentence, not even where several follow each other.
    let skipped_sentences = "const { story, step, view } = Page.run;
        const visited = new Set();
        for (let count = 0; count < 500; count++) { step(1); visited.add(view.pos); }
        return story.words.all.slice(5).filter(({ at }) => !visited.has(at + 1)).map(({ words }) => words).join()";
    assert_eq!(browser.run_script(skipped_sentences), "");

    // A story of the reader's own keeps its events, and all columns.
    browser.run_script("location.hash = '#story.lab.3.._23.One..timer.1.._23.Two..deliver'");
    browser.wait_until(&format!("{STORY_TEXT}.includes('One') && ladder.innerText.includes('# One')"));
    assert_eq!(browser.eval("traffic.checkVisibility() || !logs.querySelector('.match').checkVisibility()"), "false");

    // Between two stops, the list has the messages that the picture shows.
    browser.run_script("location.hash = '#wrong-5'");
    wait_for_story(&browser, "wrong-5");
    browser
        .run_script("Page.run.lookAt(Page.run.tape.lines.find(line => line.kind === 'voteSelf' && line.term === 2))");
    browser.wait_until("/PreVote reply\\s+term 1/.test(traffic.innerText)");

    browser.run_script("location.hash = '#cut-off-leader'");
    wait_for_story(&browser, "cut-off-leader");
    browser.press_keys(&RIGHT.repeat(5));
    browser.wait_until("document.querySelectorAll('.client').length === 2");
    assert_readable_contrast(&browser);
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

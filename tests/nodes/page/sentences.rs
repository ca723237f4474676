//! Tests what the page's sentences suggest when they are read together. `why` and `truth` check each one alone.

use super::play::open_story;
use super::*;

/// Plays these commands, which are separated by `; `, after node_1 has been elected.
pub fn play(browser: &Browser, commands: &str) {
    let story = format!("lab 3 pre-vote=off; timer 1; deliver; {commands}");
    let change = format!("Page.run.story.play.change({story:?}.split('; '), true)");
    assert_eq!(browser.run_script(&format!("return Page.run.story.play.next(() => {change})")), "true", "{story}");
}

#[track_caller]
fn assert_headline(browser: &Browser, expected: &str) {
    browser.wait_until(&format!("document.querySelector('#caption .words').textContent === {expected:?}"));
}

#[test]
#[ignore = "needs chromedriver"]
fn headline_and_steps_suggest_nothing_false() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    let no_leader = "There is no leader. A follower may start an election when its election timeout expires.";

    // Nodes that restart together are named together.
    play(&browser, "crash 1 2 3; restart 1; restart 3; restart 2");
    assert_headline(&browser, &format!("node_1, node_2 and node_3 restarted with their logs. {no_leader}"));
    play(&browser, "crash 2; restart 2; run 3s; crash 3; restart 3; run 3s");
    assert_headline(&browser, "node_3 restarted with its log. node_1 is the leader of term 1.");

    // node_2 commits "grüße" together with its own no-op (§5.4.2), but prints a line for each.
    play(&browser, "append 1 \"grüße\"; deliver 1->2 1->3; crash 1; timer 2; deliver");
    browser.run_script("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit' && l.last.i === 2))");
    assert_headline(&browser, "node_2 committed \"grüße\".");

    // A step-down or a denial that precedes the last event is not its result.
    play(&browser, "timer 3; deliver 3->1 3->2; deliver 1->3 2->3; crash 3");
    assert_headline(&browser, &format!("The leader, node_3, stopped. {no_leader}"));
    play(&browser, "append 1 x; deliver 1->2; drop 1->3; timer 3; deliver 3->2; deliver 2->3");
    browser.wait_until(&caption_contains("node_2 denied node_3's vote request"));
    browser.run_script("Page.run.story.play.act('crash 1')");
    browser.wait_until(&caption_contains("stopped. node_3 is a candidate in term 2."));

    // What node_1 receives after it has led term 2 is no part of its restart.
    play(&browser, "crash 1; restart 1; timer 1; deliver; run 5s; timer 2; deliver");
    let restart = "{ kind: 'start', line: Page.run.tape.lines.findLast(line => line.kind === 'start') }";
    let last_step = browser.eval(&format!("Page.stepsOf(Page.run.tape, {restart}).at(-1).words"));
    assert_eq!(last_step, "node_1 restarted in term 1, in the follower state.");

    play(&browser, "crash 3; append 1 x; drop 1->2");
    browser.wait_until(&caption_contains("Missing on node_3 (down) and node_2."));
    play(&browser, "append 1 x; deliver; crash 3; restart 3; run 3s");
    browser.wait_until("ladder.innerText.includes('commits 1 to 2')");

    assert_no_page_errors(&browser);
}

//! Tests the columns votedFor, commitIndex, matchIndex and nextIndex as the page draws them. `truth.rs` compares their
//! values with the real ones in random stories.

use super::play::open_story;
use super::*;

/// A JavaScript expression for the last four cells in the row of node_3.
const VARIABLES_OF_NODE_3: &str =
    "[...document.querySelectorAll('#logs tbody tr:nth-child(3) td')].slice(-4).map(at => at.textContent).join(' ')";

#[track_caller]
fn wait_for_variables(browser: &Browser, expected: &str) {
    browser.wait_until(&format!("{VARIABLES_OF_NODE_3} === '{expected}'"));
}

/// Plays `figure7` up to the restart of node_3, and then delivers the messages of the log repair one by one.
pub fn assert_next_index_goes_back(browser: &Browser) {
    browser.run_script(
        "const { play } = Page.run.story;
         const { story } = play.ready.find(({ name }) => name === 'figure7');
         play.next(() => play.change(story.slice(0, story.indexOf('restart 3') + 1)))",
    );
    wait_for_variables(browser, "3 0 0 4");

    // The leader logs no line for the second message, the rejection.
    for (message, expected) in [
        ("node_1 to node_3", "– 0 0 4"),
        ("node_3 to node_1", "– 0 0 2"),
        ("node_1 to node_3", "– 2 0 2"),
        ("node_3 to node_1", "– 2 2 4"),
    ] {
        click(browser, message);
        wait_for_variables(browser, expected);
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn next_index_goes_back_after_a_rejection() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    assert_next_index_goes_back(&browser);
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn replay_shows_only_the_values_that_its_lines_determine() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let log = dir.path().join("mein Lauf.log");

    for (commands, omitted_lines, expected) in [
        ("append 1 ü; deliver", None, "1 2 2 3"),
        ("crash 3; append 1 ü; append 1 ö; deliver", None, "1 – 1 2"),
        ("append 1 ü; deliver; timer 1; deliver", Some(" 2@1 "), "1 ? ? ?"),
        ("append 1 ü", None, "1 1 1 ?"),
    ] {
        let run = raft_lab::play::story(&format!("lab 3; timer 1; deliver; {commands}").replace("; ", "\n"));
        let mut lines: Vec<String> = run.lines.into_iter().map(|line| line.text + "\n").collect();
        lines.retain(|line| omitted_lines.is_none_or(|text| !line.contains(text)));
        fs::write(&log, lines.concat()).unwrap();

        let (_replay, url) = serve_replay(&log);
        browser.open(&url);
        wait_for_variables(&browser, expected);
    }

    let tooltip = browser.eval("document.querySelector('#logs tbody tr:nth-child(3) .next:last-child').title");
    assert_eq!(tooltip, "a leader does not log which entries it sends, or which are rejected");
}

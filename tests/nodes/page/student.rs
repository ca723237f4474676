//! Tests how the page (the web UI) shows a student's Python nodes. For these nodes, `#ladder` is a table of XML-RPC
//! calls, and `#logs` is a table of the strings that each node has accepted.

use super::play::{STORY_TEXT, message_symbols_are};
use super::*;
use crate::common::prerequisites::require_program;

/// A script that defines two variables for a faulty run: its log `lines`, and the `verdict` of the safety check. In
/// this run, only node_2 accepts the second string. It then votes for two candidates in one term.
const FAULTY_RUN: &str = r#"
    const [terms, roles] = [{}, {}];
    let at = 27000000;
    const line = (node, text, { term = terms[node] || 0, role = roles[node] || 'FOLLOWER', ...members }) => {
        [terms[node], roles[node], at] = [term, node ? role : '', at + 1000];
        const raw = `${Page.clock(at)} ${node ? `node_${node}` : 'web'} ${text}`;
        return { at, node, term, role: roles[node], raw, mark: '', ...members };
    };
    const zero = { i: 0, t: 0 };
    const start = node => line(node, 'starts', { role: 'FOLLOWER', term: 0, kind: 'start', lab: true, size: 3, low: 0,
        high: 0, faults: true, newDisk: true, snapshot: zero, last: zero });
    const stand = (node, term) => line(node, 'stands', { role: 'CANDIDATE', term, kind: 'voteSelf',
        call: `request_vote(${term}, ${node})`, votes: 1, size: 3 });
    const vote = (node, peer, term) => line(node, `votes for node_${peer}`, { term, kind: 'granted', call: 'True', peer,
        pre: false, why: '', section: '' });
    const send = (words, state, why) => line(0, `append ${words}: ${state}`, { kind: 'send', words, state, id: '', why });
    const took = (node, words, peer) => line(node, `takes ${words}`, { kind: 'took', call: 'True', peer, words, yes: true });
    const [first, second] = ['"<b>1</b>  2"', '"SET 6"'];
    const lines = [start(1), start(2), start(3), stand(3, 1), vote(2, 3, 1),
        line(3, 'leads', { role: 'LEADER', kind: 'state', call: 'leads', why: '', section: '' }),
        send(first, 'asked', ''), took(1, first, 3), took(2, first, 3), took(3, first, 0), send(first, 'ok', 'True'),
        line(0, 'node_1 is lost', { kind: 'webLost', peer: 1, why: 'killed', down: true, ended: true }),
        line(1, 'fault: heal', { kind: 'fault', words: 'heal', does: 'heal', peers: [], by: null }), start(1), send(second, 'asked', ''), took(2, second, 3), stand(1, 2), vote(2, 1, 2), stand(3, 2), vote(2, 3, 2)];
    const [earlier, , last] = lines.slice(-3).map(line => line.raw);
    const broken = [{ property: 'one vote', why: 'node_2 votes for node_1 and for node_3 in term 2', line: last, earlier,
        question: 'What does request_vote() remember?' }];
    const verdict = { through: '', judged: 4, of: 4, lines: lines.length, broken, unjudged: [], remark: '', lab: true };
"#;

#[test]
#[ignore = "long, needs chromedriver"]
fn page_shows_accepted_strings_and_hint_for_violation() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let (log, html_file) = (dir.path().join("run.log"), dir.path().join("run.html"));
    // Any log will do here. The replayed page is needed only to save `FAULTY_RUN` as an HTML file.
    fs::write(&log, include_str!("../logs/lab.log")).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.lines.length > 10");
    browser.run_script(&format!("{FAULTY_RUN} Page.keep.saved(lines, verdict).then(text => {{ Page.file = text; }})"));
    browser.wait_until("Page.file");
    fs::write(&html_file, browser.eval("Page.file")).unwrap();

    browser.open(&file_url(&html_file));
    browser.wait_until("document.querySelector('#ladder tr.broken.focus')");
    let table_text = "[...document.querySelectorAll('#logs tr')].map(row => [...row.cells].map(cell => cell.textContent).join('|')).join('\\n')";
    // node_1 accepted the first string but has restarted since, so its cell for that string is empty.
    let expected_table = "string|answer|node_1|node_2|node_3\n\"<b>1</b>  2\"|True||✓|leads\n\"SET 6\"|…||✓|";
    assert_eq!(browser.eval(table_text), expected_table);
    let is_up_after_heal = "(state => { for (const line of Page.run.tape.lines) {
        Page.fold.apply(state, line); if (line.does === 'heal') return state.nodes[0].up; } })(Page.fold.empty(3))";
    assert_eq!(browser.eval(is_up_after_heal), "false", "healing the network must not show a stopped node as up");
    let flagged_rows = "[...document.querySelectorAll('#ladder tr.broken .text')].map(text => text.textContent).join()";
    // Both of node_2's votes are flagged. Each row shows the return value of `request_vote`.
    assert_eq!(browser.eval(flagged_rows), "True,True");
    let detail = browser.eval("document.querySelector('#detail').innerText");
    assert!(detail.contains("It contradicts node_2: votes for node_1") && !detail.contains("its one vote"), "{detail}");
    for (width, height) in [(1280, 800), (1060, 600), (390, 800)] {
        browser.set_viewport(width, height);
        browser.wait_until(&format!("innerWidth === {width}"));
        let is_hint_visible =
            "(box => { const [q, b] = [box.querySelector('.question'), box].map(at => at.getBoundingClientRect());
            return q.height > 0 && q.top >= b.top && q.bottom <= b.bottom + 1; })(document.querySelector('#verdict'))";
        assert_eq!(browser.eval(is_hint_visible), "true", "the hint is cut off at width {width}");
    }
    browser.run_script("document.querySelector('#verdict button').click()");
    browser.wait_until("Page.run.view.focus?.raw.endsWith('votes for node_1')");
    assert_readable_contrast(&browser);
    assert_no_page_errors(&browser);
}

/// `client play FILE.py` runs the file as three nodes in virtual time. The URL contains the story that the user has run
/// so far.
#[test]
#[ignore = "needs chromedriver and python3"]
fn page_plays_student_node_and_reruns_story_when_file_changes() {
    require_program("python3");
    let browser = Browser::start();
    let correct_node = include_str!("../exam/good.py");
    let dir = TempDir::new();
    let file = dir.path().join("node_JaneDoe.py");
    fs::write(&file, correct_node).unwrap();
    let (_client, url) = serve_page(&["play", &file.display().to_string(), "--http-base", &free_port().to_string()]);
    browser.open(&url);
    browser.wait_until("document.querySelector('#about').textContent === 'node_JaneDoe.py'");
    let has_row = |text: &str| {
        format!("[...document.querySelectorAll('#ladder .text')].some(row => row.textContent === \"{text}\")")
    };
    click(&browser, "Time out node_1");
    // `?` is a vote request in flight, and `✓` is a positive reply.
    browser.wait_until(&message_symbols_are("??"));
    browser.wait_until(&has_row("request_vote(1, 1)"));
    click(&browser, "node_1 to node_2");
    browser.wait_until(&message_symbols_are("?✓"));
    click(&browser, "Deliver all");
    browser.wait_until("Page.fold.leader(Page.run.state())?.id === 1");
    assert!(browser.eval("location.hash").ends_with("#story.lab.3..timer.1..deliver.1-to-2..deliver"));
    browser.wait_until(&caption_contains("node_1 was elected leader of term 1"));
    // Saving a version that never grants a vote reruns the same story with the new code.
    let never_voting_node = correct_node.replace("        return granted", "        return False");
    assert_ne!(never_voting_node, correct_node);
    fs::write(&file, never_voting_node).unwrap();
    browser.wait_until("!Page.fold.leader(Page.run.state())");
    browser.wait_until(&has_row("False"));
    // If the saved file has a syntax error, the page reports it and keeps the last run.
    fs::write(&file, correct_node.replace("def run(self):", "def run(self:")).unwrap();
    browser.wait_until(&format!("{STORY_TEXT}.includes('node_JaneDoe.py does not start: SyntaxError (line ')"));
    browser.wait_until(&has_row("False"));
    fs::write(&file, correct_node).unwrap();
    browser.wait_until("Page.fold.leader(Page.run.state())?.id === 1");
    // Pasting a link into the command field opens the link's story, even if its port differs. `\u{e007}` is Enter.
    browser.run_script("document.querySelector('#pane-play input[placeholder^=\"a command\"]').focus()");
    browser.press_keys("http://127.0.0.1:8090/#two-candidates\u{e007}");
    browser.wait_until(&format!("{STORY_TEXT}.includes('when two nodes start an election in the same term')"));
    browser.run_script("location.hash = 'story.lab.3..timer.1..timer.2..deliver.1-to-2'");
    browser.wait_until(&caption_contains("No node acts as the leader. node_1 and node_2 requested votes in term 1."));
    // A student's nodes forget their terms when they restart, so a split vote must not outlast a restart.
    let split_vote = "story.lab.3..timer.1..timer.2..timer.3..deliver";
    browser.run_script(&format!("location.hash = '{split_vote}'"));
    browser.wait_until("Page.why.isSplitVote(Page.run.state(), 1)");
    browser.run_script(&format!("location.hash = '{split_vote}..crash.1.2.3..restart.1..restart.2..timer.1'"));
    browser.wait_until(&caption_contains("leader. node_1 requested votes in term 1."));
    assert_eq!(browser.eval("Page.why.isSplitVote(Page.run.state(), 1)"), "false");
    // If a story contains a safety violation, the page selects the violating line. `client exam` reports such stories.
    let always_voting_node = correct_node.replace("        return granted", "        return True");
    assert_ne!(always_voting_node, correct_node);
    fs::write(&file, always_voting_node).unwrap();
    browser.run_script("location.hash = 'story.lab.3..vote.1.5.2..vote.1.5.3..run.3s'");
    browser.wait_until("Page.run.view.focus?.raw.endsWith(' request_vote(5, 3) = True')");
    assert_readable_contrast(&browser);
    assert_no_page_errors(&browser);
}

//! Tests how the page (the web UI) shows a saved run. The run is either saved as an HTML file, or served from a log
//! file by `client web --replay`.
//!
//! `#ladder` is the table of log lines, `#ring` is the diagram of the nodes, and `#verdict` shows the result of the
//! safety check. In the page's scripts, `Page.run.tape` holds the log lines.

use raft_lab::event::mark::Mark;

use super::*;
use crate::common::client_harness::assert_failure;

#[test]
#[ignore = "long, needs chromedriver"]
fn saved_page_and_replay_match_live_run() {
    let (cluster, web, browser) = open_page();
    submit_string(&browser, "kept </script><script>alert(1)</script>");
    browser.wait_until(&shown_committed_on("kept", 3));
    browser.wait_until("document.querySelector('#verdict').className.includes('good')");
    let current_state = "Page.run.state().nodes.map(n => [n.id, n.role, n.term, n.commit, n.cells.map(c => c.w)])";
    assert_no_page_errors(&browser);

    // Saving needs no web server.
    browser.wait_until("performance.getEntriesByType('resource').some(file => file.name.endsWith('saved.html'))");
    drop(web);
    browser.run_script("Page.kept = Page.run.tape.lines.length; Page.run.saved().then(text => { Page.file = text; })");
    browser.wait_until("Page.file");
    let html = browser.eval("Page.file");
    let state_when_saved = current_state.replace("Page.run.state()", "Page.run.tape.stateAt(Page.kept)");
    let expected_state = browser.eval(&format!("JSON.stringify({state_when_saved})"));
    let dir = TempDir::new();
    let path = dir.path().join("run.html");
    fs::write(&path, &html).unwrap();
    browser.open(&file_url(&path));
    browser.wait_until("globalThis.Page?.run && document.querySelector('#mode').textContent === 'saved run'");
    assert_eq!(browser.eval(&format!("JSON.stringify({current_state})")), expected_state);
    assert!(browser.eval("document.querySelector('#verdict').textContent").contains("No safety violation"));
    let errors = browser.console_errors();
    assert!(errors.iter().all(|error| error.contains("/page/news")), "{errors:?}");

    // `verify` cannot read the saved page, and names a button that the page has.
    let output = clean_command(binary_path("client")).arg("verify").arg(&path).output().unwrap();
    assert_failure(&output, 2, &["is a saved web page: open it, click \"Save the log output\""]);
    assert!(browser.eval("document.querySelector('#pane-keep').textContent").contains("Save the log output"));

    // Save the nodes' log output, and replay it.
    let log = dir.path().join("run.log");
    cluster.flush_log_lines();
    let lines: Vec<String> = (1..=3).flat_map(|node| cluster.log_lines(node)).collect();
    fs::write(&log, lines.join("\n") + "\n").unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.lines.length > 10 && document.querySelector('#mode').textContent === 'replay'");
    browser.wait_until(
        "Page.run.state().nodes.length === 3 && Page.run.state().nodes.some(n => n.cells.some(c => c.w.includes('kept')))",
    );
    browser.wait_until("document.querySelector('#verdict').className.includes('good')");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn page_reports_multiple_runs_and_disabled_javascript() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let (log, html_file) = (dir.path().join("run.log"), dir.path().join("run.html"));
    let runs = [include_str!("../logs/lab.log"), include_str!("../../../client/wrong/two-votes.log")];
    fs::write(&log, runs.concat()).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser
        .wait_until("document.querySelector('#verdict .words').textContent.startsWith('2 runs; Violated: one vote')");
    browser.run_script("Page.run.saved().then(text => { Page.file = text; })");
    browser.wait_until("Page.file");
    fs::write(&html_file, browser.eval("Page.file")).unwrap();
    browser.disable_scripts();
    for page in [file_url(&html_file), url] {
        browser.open(&page);
        let names: Vec<String> = browser.accessibility_tree().into_iter().map(|(_, name)| name).collect();
        let has_text = |text: &str| names.iter().any(|name| name.starts_with(text));
        assert!(has_text("This page needs JavaScript") && !has_text("waiting for"), "{page}: {names:?}");
    }
}

/// The times are UTC, so a night may or may not include midnight.
#[test]
#[ignore = "needs chromedriver"]
fn time_continues_after_a_night_in_sleep_mode_or_stopped() {
    let (browser, dir) = (Browser::start(), TempDir::new());
    let log = dir.path().join("run.log");
    let heartbeats = |hour: u32| {
        [2, 3].map(|node| {
            format!("{hour:02}:00:00.000 node_{node} t1  FOLLOWER  HEARTBEAT  received from leader node_1\n")
        })
    };
    let restart = "07:00:00.000 node_2 t1  FOLLOWER  START      node_2 of 3, election timeout 6-10 s, empty log\n";
    fs::write(&log, [1, 17, 9, 8].map(heartbeats).concat().concat() + restart).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.lines.length === 9");
    assert_eq!(
        browser.eval("Page.run.tape.lines.filter(l => l.node === 2).map(l => l.at / 3600000).join()"),
        "1,17,33,32,55"
    );
}

/// Covers two situations in which the page must draw before it has all data. First, a link opens a saved run at a
/// timestamp. Second, lines are added to an empty page while it scrolls, and the first line mentions a node that has
/// not logged anything yet.
#[test]
#[ignore = "long, needs chromedriver"]
fn page_renders_correctly_with_incomplete_data() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let log = dir.path().join("run.log");
    fs::write(&log, include_str!("../logs/lab.log")).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.lines.length > 10");
    // If commits have the same timestamp, the page must list the leader's commit first. There are four commits of entry
    // 3, because one follower commits the entry again after its restart.
    let committer_roles =
        "Page.run.tape.lines.filter(l => l.kind === 'commit' && l.last.i === 3).map(l => l.role).join()";
    assert_eq!(browser.eval(committer_roles), "LEADER,FOLLOWER,FOLLOWER,FOLLOWER");
    let save_as_html = |name: &str, lines: &str| {
        browser.run_script(&format!(
            "Page.file = ''; Page.keep.saved({lines}, null).then(text => {{ Page.file = text; }})"
        ));
        browser.wait_until("Page.file");
        let path = dir.path().join(name);
        fs::write(&path, browser.eval("Page.file")).unwrap();
        file_url(&path)
    };
    let (full_page, empty_page) = (save_as_html("whole.html", "Page.run.tape.lines"), save_as_html("empty.html", "[]"));

    // The fragment is `#t=07:51:51.105&node=2`, percent-encoded.
    browser.open(&format!("{full_page}#t%3D07%3A51%3A51.105%26node%3D2"));
    browser.wait_until("document.querySelector('#ladder tr.focus')");
    assert_no_page_errors(&browser);

    browser.open(&empty_page);
    for (lines, node_count) in [
        ("{ at: 1, node: 1, term: 1, role: 'FOLLOWER', kind: 'beatHeard', peer: 2, raw: '1' }", "2"),
        (
            "{ at: 2, node: 2, term: 2, role: 'CANDIDATE', kind: 'voteSelf', votes: 1, size: 3, raw: '2',
               shows: [['request', 0, 0]] },
             { at: 3, node: 3, term: 2, role: 'FOLLOWER', kind: 'granted', pre: false, peer: 2, raw: '3',
               needs: [['request', 0, 0]] }",
            "3",
        ),
    ] {
        let scroll = "document.querySelector('#ladder').dispatchEvent(new Event('scroll'))";
        browser.run_script(&format!("Page.run.tape.add([{lines}]); {scroll}"));
        browser.wait_until(&format!("document.querySelectorAll('#ring .node').length === {node_count}"));
        assert_eq!(browser.eval("document.querySelectorAll('#ladder thead .lane:not(.web)').length"), node_count);
        if node_count == "2" {
            // Node 2 has not logged anything, so the page must show its state as unknown.
            browser.wait_until(&caption_contains("Waiting for the first lines"));
            assert_eq!(browser.eval("document.querySelectorAll('#logs .badge')[1].innerText"), "?");
        }
    }
    browser.wait_until("document.querySelector('.arrow')");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn double_vote_highlights_both_conflicting_lines() {
    let browser = Browser::start();
    let log = Path::new(env!("CARGO_MANIFEST_DIR")).join("client/wrong/two-votes.log");
    let text = fs::read_to_string(&log).unwrap();
    let find_line = |part: &str| {
        let line = text.lines().find(|line| line.contains(part)).unwrap();
        // Remove the `node_N | ` prefix and the trailing line number and checksum, which the page does not show.
        Mark::strip(line.split_once("| ").unwrap().1)
    };
    let conflicting_lines =
        [find_line("VOTE       granted to node_1"), find_line("node_2 t1  CANDIDATE VOTE       received from node_3")];
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("document.querySelector('#verdict').className.includes('bad')");
    browser.wait_until(&caption_contains("node_2 counted 2 of 3 votes"));
    // The page selects the violating line automatically.
    browser.wait_until("document.querySelector('#ladder tr.broken.focus')");
    let flagged_lines =
        browser.eval("[...document.querySelectorAll('#ladder tr.broken .label')].map(l => l.title).join('|')");
    let verdict = browser.eval("document.querySelector('#verdict').textContent");
    for line in conflicting_lines {
        // The verdict cites a line by its first 19 characters: the timestamp and the node name.
        assert!(flagged_lines.contains(line) && verdict.contains(&line[..19]), "{flagged_lines}\n{verdict}");
    }
    let row_bounds = "row => row.getBoundingClientRect()";
    let ladder_bounds = "document.querySelector('#ladder').getBoundingClientRect()";
    browser.wait_until(&format!(
        "[...document.querySelectorAll('#ladder tr.broken.focus')].map({row_bounds}).every(r => r.top > {ladder_bounds}.top && r.bottom < {ladder_bounds}.bottom)"
    ));
    browser.wait_until("document.querySelector('#detail .contradiction').textContent.includes('votes for node_1')");
    assert_readable_contrast(&browser);
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn five_node_run_fits_screen_and_shows_lines_verbatim() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let (log, html_file) = (dir.path().join("run.log"), dir.path().join("run.html"));
    // Put two spaces into a string, to check that the page does not collapse whitespace.
    fs::write(&log, include_str!("../logs/five-nodes.log").replace("\"x\"", "\"x  x\"")).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.head.nodes.length === 5 && document.querySelector('#logs .cell')");
    for (width, height) in [(1366, 625), (1280, 577), (1024, 650), (390, 740)] {
        browser.set_viewport(width, height);
        browser.wait_until(&format!("innerHeight === {height}"));
        let overflowing_elements = "[...document.querySelectorAll('#now, #caption .middle, #logs')].filter(box => box.scrollHeight > box.clientHeight)";
        browser.wait_until(&format!("{overflowing_elements}.length === 0"));
    }
    browser
        .run_script("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit' && l.words.includes('x  x')))");
    for selector in ["#ladder .focus .text", "#detail .raw"] {
        browser.wait_until(&format!("document.querySelector('{selector}').innerText.includes('x  x')"));
    }
    // The explanation of a denial cites Ongaro's thesis for a pre-vote, and the Raft paper for a vote.
    let denied_vote = "Page.run.tape.lines.find(l => l.kind === 'denied' && l.pre === PRE)";
    for (is_pre_vote, expected) in [("true", "thesis §9.6"), ("false", "§5.2")] {
        assert_eq!(
            browser.eval(&format!("Page.meaning.long({}).section", denied_vote.replace("PRE", is_pre_vote))),
            expected
        );
    }
    let arguments = ["columns", log.to_str().unwrap(), "--html", html_file.to_str().unwrap()];
    assert!(clean_command(binary_path("client")).args(arguments).output().unwrap().status.success());
    // The HTML file that `client columns` writes must open scrolled to the last line.
    browser.open(&file_url(&html_file));
    browser
        .wait_until("(box => box.scrollTop > 0 && box.scrollTop + box.clientHeight > box.scrollHeight - 24)(ladder)");
    // The edit of the string above has invalidated the checksums of some lines, so the verdict is "INCOMPLETE".
    browser.wait_until("document.querySelector('#verdict .words').textContent.includes('INCOMPLETE')");
    // A printout must contain every row, not only the visible rows.
    browser.run_script("dispatchEvent(new Event('beforeprint'))");
    let printed_rows = "[...document.querySelectorAll('#ladder .text')].map(text => text.textContent)";
    assert_eq!(browser.eval(&format!("{printed_rows}.some(words => words.endsWith('\"x  x\"'))")), "true");
    assert_eq!(
        browser.eval("document.querySelectorAll('#ladder tbody tr').length === Page.run.tape.rows.length"),
        "true"
    );
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn unresolvable_node_is_shown_as_unreachable_not_down() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let start_line =
        |node| format!("12:00:00.000 node_{node} t0  FOLLOWER  START      node_{node} of 3, x, new disk\n");
    let offline_lines = "12:00:01.000 node_1 t0  FOLLOWER  PEER       node_2 offline: 10.0.0.2:1: connection refused\n\
                   12:00:02.000 node_1 t0  FOLLOWER  PEER       node_3 offline: node_3:1: its name does not resolve\n";
    let log = dir.path().join("run.log");
    fs::write(&log, [1, 2, 3].map(start_line).concat() + offline_lines).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.lines.some(line => line.peer === 3)");
    browser.run_script("Page.run.lookAt(Page.run.tape.lines.find(line => line.peer === 3))");
    let node_labels = "[...document.querySelectorAll('.node')].map(node => node.textContent).join('|')";
    browser.wait_until(&format!("/node_2[^|]*down 1.*node_3[^|]*unreachable/.test({node_labels})"));
    let explanation = browser.eval("Page.why.status(Page.run.tape.head)");
    assert!(explanation.starts_with("Only 1 of 3 nodes is reachable"), "{explanation}");
}

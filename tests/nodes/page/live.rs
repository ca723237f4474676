//! Tests the caption, the node buttons and the walkthrough of the page (the web UI), on live and replayed runs.
//!
//! The *caption* is the sentence at the top of the page. The *walkthrough* explains the last event step by step, and
//! opens with the button "See it again, slowly". In the page's scripts, `Page.run.tape` holds the log lines.

use std::io::Write;

use super::*;
use crate::common::client_harness::run_client;
use crate::load::output_under_load::append_items;

/// Opens the walkthrough, steps through it with the arrow key, and returns its captions, one per line.
pub fn walkthrough_captions(browser: &Browser) -> String {
    click(browser, "See it again, slowly");
    click(browser, "Pause");
    browser.run_script("while (Page.run.walkthrough.at > 0) Page.run.step(-1)");
    let count: usize = browser.eval("Page.run.walkthrough.steps.length").parse().unwrap();
    let mut captions = String::new();
    for step in 1..=count {
        browser.wait_until(&caption_contains(&format!("{step}/{count} ")));
        captions += &browser.eval("document.querySelector('#caption .words').textContent + '\\n'");
        browser.press_keys(RIGHT);
    }
    browser.wait_until("!Page.run.walkthrough.isOpen && Page.run.view.pos === null");
    captions
}

#[track_caller]
pub fn assert_contains_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part:?} is missing or out of order in\n{text}")).1;
    }
}

#[test]
#[ignore = "long, needs chromedriver"]
fn node_buttons_work_and_walkthrough_explains_election() {
    let (mut cluster, _web, browser) =
        open_page_for_cluster(Browser::start(), TestCluster::start_without_split_votes());
    let old_leader = displayed_leader(&browser);
    click(&browser, &format!("node_{old_leader}: leader"));
    assert_readable_contrast(&browser);
    browser.press_keys(ESCAPE);
    browser.run_script(&post_script("admin/fault", &format!("{{node: '{old_leader}', fault: 'crash'}}")));
    browser.wait_until(&caption_contains(&format!("The leader, node_{old_leader}, stopped. There is no leader.")));
    browser.wait_until(&caption_contains("was elected leader"));
    browser.wait_until("Page.fold.leader(Page.run.state()).commit > 1");
    let new_leader = displayed_leader(&browser);
    // The node ids add up to 6, so this is the id of the third node.
    let voter = 6 - old_leader - new_leader;
    browser.wait_until(&caption_contains(&format!(
        "itself and node_{voter}. node_{new_leader}'s random election timeout expired first; node_{voter} had"
    )));
    assert_contains_in_order(
        &walkthrough_captions(&browser),
        &[
            &format!("Before: node_{old_leader} is the leader of term"),
            &format!("The leader, node_{old_leader}, stopped."),
            &format!("node_{new_leader} timed out"),
            " before its own election timeout.",
            &format!("node_{voter} voted for node_{new_leader} in term "),
            "2 of 3 votes: a majority",
            &format!("node_{new_leader} became the leader"),
            "committed the no-op",
        ],
    );

    // Unless it is paused, the walkthrough advances automatically and animates each message. The symbol `+` stands for
    // AppendEntries. Afterwards the page returns to the live view.
    submit_string(&browser, "SET 7");
    browser.wait_until(&caption_contains("committed \"SET 7\" at index 3: the entry is on 2 of 3 nodes."));
    browser.wait_until(
        "[...document.querySelectorAll('#logs .string')].filter(at => at.innerText === 'SET 7').length === 2",
    );
    click(&browser, "See it again, slowly");
    browser.wait_until("document.querySelector('.flight')?.textContent === '+'");
    browser.wait_until(&caption_contains("committed \"SET 7\"."));
    browser.wait_until(&format!("Page.run.view.pos === null && {}", caption_contains("is on 2 of 3")));

    // Pressing Enter on a node opens its buttons. Activating a button or pressing Escape closes them, and returns the
    // focus to the node. The key sequence below activates "Cut off".
    cluster.kill(old_leader);
    cluster.start_node(old_leader);
    browser.wait_until(&caption_contains(&format!("node_{old_leader} restarted with its log. node_")));
    let node_element = format!("document.querySelector('[data-node=\"{old_leader}\"]')");
    browser.run_script(&format!("{node_element}.focus()"));
    browser.press_keys(&format!("{ENTER}{TAB}{ENTER}"));
    let are_buttons_closed =
        format!("document.activeElement === {node_element} && document.querySelector('#selection').hidden");
    browser.wait_until(&format!(
        "{are_buttons_closed} && {}",
        caption_contains(&format!("node_{old_leader} is cut off from the others."))
    ));
    browser.press_keys(ENTER);
    browser.wait_until(&caption_contains(&format!("node_{old_leader} is a ")));
    browser.press_keys(ESCAPE);
    browser.wait_until(&are_buttons_closed);

    // Cut off a second node, and then reconnect the first. The second node must stay cut off.
    for (node, action) in [(voter, "Cut off"), (old_leader, "Reconnect")] {
        click(&browser, &format!("node_{node}: "));
        click(&browser, action);
        let is_isolated = |node| format!("Page.run.tape.head.nodes[{node} - 1].isolated");
        browser.wait_until(&format!("selection.hidden && {} === {}", is_isolated(node), action == "Cut off"));
    }
    browser.wait_until("document.querySelectorAll('#ring .link.cut').length === 2");
    assert!(cluster.request(voter, "faults").unwrap().iter().any(|line| line.contains("cut")));
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn forced_split_vote_and_next_election_stay_the_last_event() {
    let (cluster, _web, browser) = open_page_for_cluster(Browser::start(), TestCluster::start_without_split_votes());
    let output = run_client(&[&cluster.peer_list()], &["split-vote"]);
    assert!(output.status.success(), "{output:?}");
    browser.wait_until("Page.run.state().nodes.every(node => node.term > 2 && !node.timerOff)");
    browser.wait_until(&caption_contains("node_2 and node_3 had split the vote."));
    let steps = [
        "Before: node_1 is the leader",
        "The links from node_2 and node_3 to node_1 are cut.",
        "node_2 and node_3 timed out, and started elections in term 2",
        "A split vote",
        "The requests to node_1 were lost.",
        "became the leader",
    ];
    assert_contains_in_order(&walkthrough_captions(&browser), &steps);
}

/// Each case generates its log output by running a story, so the output is deterministic.
#[test]
#[ignore = "long, needs chromedriver"]
fn replay_shows_caption_and_walkthrough_for_last_event() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let elect_node_1 = "lab 3\ntimer 1\ndeliver\n";
    let cause_split_vote = "lab 3 pre-vote=off\ntimer 1\ndeliver\npartition 1 | 2 3\ntimer 2\ntimer 3\ndeliver\n";
    let split_vote_steps = [
        "node_1 is cut off",
        "node_2 and node_3 timed out, and started elections in term 2. Each voted for itself.",
        "denied",
        "A split vote",
    ];
    for (story, expected_caption, expected_steps) in [
        (
            format!("{elect_node_1}crash 1\nrun 1s"),
            "The leader, node_1, stopped.",
            &["Before: node_1 is the leader", "There is no leader."][..],
        ),
        (
            format!("{elect_node_1}crash 3\nrun 1s"),
            "node_3 stopped. node_1 is the leader of term 1.",
            &["node_3 stopped.", "node_1 is the leader of term 1.\n"],
        ),
        (
            format!("{elect_node_1}partition 1 | 2 | 3\nrun 30s"),
            "node_1 stepped down: no majority had replied for 6.0 s. No node can exchange messages with a majority",
            &["Before: node_1 is the leader of term 1.", "All links are cut."],
        ),
        (
            format!("{elect_node_1}crash 3\nappend 1 a\nappend 1 b\ndeliver\nrestart 3\ntimer 1\ndeliver"),
            "node_3 restarted with its log. node_1 is the leader of term 1.",
            &["node_3 restarted", "received the entries up to index 3"],
        ),
        (
            format!("{elect_node_1}cut 1->2\nrun 12s"),
            "node_2 receives no heartbeats from node_1 (link cut). node_1 and node_3 denied node_2's pre-vote",
            &["node_2 retried the pre-vote.", "node_3 denied node_2"],
        ),
        (
            format!("{elect_node_1}append 1 a\ndeliver 1->3\ndrop 1->2\ncrash 1\ntimer 2\ndeliver\ntimer 3\ndeliver"),
            "itself and node_2. node_2 timed out earlier, but did not win.",
            &["node_2 timed out", "node_3 denied node_2's pre-vote request: node_3's log", "node_3 timed out"],
        ),
        (
            format!("{elect_node_1}timer 2\n{}deliver", "deliver 2->3\ndeliver 3->2\n".repeat(2)),
            "node_2 was elected leader of term 2",
            &["node_2 timed out", "node_2 became the leader of term 2"],
        ),
        (
            "lab 3 pre-vote=off\ntimer 1\ndeliver\ntimer 2\ndeliver 2->1\ntimer 1".to_string(),
            "node_1 is a candidate in term 3.",
            &["Before: ", "node_2 is a candidate in term 2.", "node_1 timed out, started an election in term 3"],
        ),
        (format!("{cause_split_vote}heal\nrun 3s"), "Split vote in term 2", &split_vote_steps),
        (
            "lab 3 pre-vote=off\ntimer 1\ntimer 2\ntimer 2\ndeliver 1->3\ndeliver 3->1".to_string(),
            "node_1 is the leader of term 1.",
            &["node_3 voted for node_1 in term 1.", "node_1 became the leader"],
        ),
        (cause_split_vote.to_string(), "Split vote in term 2: node_2 and node_3", &split_vote_steps),
        (
            format!("{cause_split_vote}timer 3\ndeliver"),
            "node_3 was elected leader of term 3: it counted 2 of 3 votes, from itself and node_2.",
            &[&split_vote_steps[..], &["node_2 voted for node_3", "node_3 became the leader of term 3"]].concat(),
        ),
        (
            format!("{elect_node_1}crash 2 3\nappend 1 \"a\"\ndeliver"),
            "Entry 2 (\"a\") is not committed: it is on 1 of 3 nodes, and needs 2 in total.",
            &["node_1 appended \"a\"", "Only 1 of 3 nodes is up. Entry 2 (\"a\") is not committed"],
        ),
        (
            format!("{elect_node_1}partition 1 | 2 3\nappend 1 \"a\"\ntimer 2\ndeliver\nheal\ntimer 2\ndeliver"),
            "Entry 2 (\"a\") was never committed: only node_1 had it. node_2, the leader of term 2, overwrote it.",
            &[
                "node_1 appended \"a\"",
                "node_2 became the leader",
                "All links work",
                "node_1 deleted",
                "node_1 appended",
            ],
        ),
        (
            format!(
                "{elect_node_1}partition 1 | 2 3\nappend 1 a\nappend 1 b\ntimer 2\ndeliver\nheal\ntimer 2\ndeliver"
            ),
            "Entry 2 (\"a\") was never committed",
            &["node_1 deleted its entries from index 2 on (\"a\", \"b\")"],
        ),
    ] {
        let log = dir.path().join("run.log");
        let mut command = clean_command(binary_path("client"));
        let command = command.args(["play", "-"]).stdin(Stdio::piped()).stdout(fs::File::create(&log).unwrap());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(story.as_bytes()).unwrap();
        assert!(child.wait().unwrap().success(), "{story}");
        let (_replay, url) = serve_replay(&log);
        browser.open(&url);
        browser.wait_until(&caption_contains(expected_caption));
        assert_contains_in_order(&walkthrough_captions(&browser), expected_steps);
    }

    // Move to the first granted vote of the last story. The walkthrough must still cover the whole election.
    let mid_election_steps = "(tape => {
        const count = tape.lines.findIndex(line => line.kind === 'granted' && !line.pre) + 1;
        return Page.stepsOf(tape, Page.lastEvent(tape, count, tape.stateAt(count))).map(step => step.words).join();
    })(Page.run.tape)";
    let mid_election_steps = browser.eval(mid_election_steps);
    assert!(
        mid_election_steps.contains("node_1 became the leader of term 1")
            && !mid_election_steps.contains("no majority"),
        "{mid_election_steps}"
    );
    let redirect_line = "{ kind: 'other', notice: { type: 'redirected', leader: 2 } }";
    assert!(browser.eval(&format!("Page.meaning.long({redirect_line}).means")).starts_with("Only the leader accepts"));
    // If an injected crash and the resulting process exit have the same timestamp, the caption must still report that
    // the leader stopped.
    let caption_after_crash = "(tape => {
        tape.add([{ at: 1, node: 1, term: 1, role: 'LEADER', kind: 'state' },
            { at: 2, node: 1, term: 1, role: 'LEADER', kind: 'fault', does: 'crash' },
            { at: 2, node: 0, kind: 'webLost', peer: 1, down: true }]);
        return Page.headline(tape.head, Page.lastEvent(tape, 3, tape.head), null);
    })(new Page.Tape())";
    assert_eq!(browser.eval(caption_after_crash), "The leader, node_1, stopped. No node is up.");
    // The page collapses a burst of log lines into one row, starting at about the 100th line. Heartbeats within the
    // burst must not start a new row. `row.a` is the index of a row's first line.
    browser.run_script(
        "Page.busy = new Page.Tape();
         const id = { i: 1, t: 1 };
         Page.busy.add(Array.from({ length: 5000 }, (_, at) => ({ at, node: 1, term: 1, role: 'LEADER', first: id, last: id,
             kind: at % 50 ? 'replicated' : 'beatSent', peer: 2 })))",
    );
    assert_eq!(browser.eval("Page.busy.rows.filter(row => row.a > 110).length"), "0");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn downtime_is_measured_from_crash_not_from_page_load() {
    let (mut cluster, web, browser) = open_page();
    (1..=3).for_each(|node| cluster.kill(node));
    let downtime_seconds = "Number(/down ([\\d.]+) s/.exec(document.querySelector('[data-node=\"3\"]').ariaLabel)[1])";
    browser.wait_until(&format!("{downtime_seconds} >= 4"));
    browser.open("about:blank");
    browser.open(&web.url(1, "/"));
    browser.wait_until(&caption_contains("No node is up."));
    assert_eq!(browser.eval(&format!("{downtime_seconds} >= 3.5")), "true");
}

/// Also checks that the style sheet avoids `:has()`. That selector makes the browser match every element again after
/// each change, which takes 40 % of the time on a slow machine.
#[test]
#[ignore = "long, needs chromedriver"]
fn idle_page_updates_only_node_timers() {
    let browser = Browser::start();
    // The election timeout is so long that no election starts, so the nodes log nothing after they have connected.
    let cluster = TestCluster::start_with(3, &[("ELECTION_TIMEOUT_MS", "100000-200000")]);
    let web = WebServer::start(&cluster, &[]);
    browser.open(&web.url(1, "/"));
    browser.wait_until("Page.run.state().nodes.every(n => Object.values(n.peers).join() === 'connected,connected')");
    let find_changed_non_timer_elements = "return new Promise(done => {
        const changed = [];
        new MutationObserver(all => {
            changed.push(...all.map(({ target }) => target.getAttribute('class') || target.id || target.tagName));
            if (changed.length > 60) done([...new Set(changed)].filter(name => !/^(timer|risk)$/.test(name)).join());
        }).observe(document.querySelector('#left'), { subtree: true, childList: true, attributes: true });
    })";
    assert_eq!(browser.run_script(find_changed_non_timer_elements), "");
    assert!(!include_str!("../../../client/page/browser/page.css").contains(":has("));
}

/// Under heavy load, the web server skips log lines instead of sending them all to the page. The safety check must not
/// report a violation because of that.
#[test]
#[ignore = "long, needs chromedriver"]
fn skipping_log_lines_under_load_causes_no_false_violation() {
    let (mut cluster, _web, browser) = open_page_with_settings(&VERY_SLOW_TIMERS);
    append_items(&cluster, 0..10_000);
    // Force an election in the middle of the load, while lines are being skipped.
    let old_leader = cluster.wait_for_leader();
    cluster.kill(old_leader);
    cluster.start_node(old_leader);
    cluster.start_first_election();
    append_items(&cluster, 10_000..20_000);
    cluster.append("the end");
    browser.wait_until(&shown_committed_on("the end", 3));
    browser.wait_until("Page.run.tape.rows.some(row => row.skipped > 0)");
    // The page keeps only the newest entries of its lines, and reads the others from the nodes.
    click(&browser, "first entry");
    browser.wait_until(&shown_committed_on("item0", 3));
    // Start lines must not be skipped: there are three initial starts and one restart.
    assert_eq!(browser.eval("Page.run.tape.lines.filter(line => line.kind === 'start').length"), "4");
    // Wait until the safety check has reached the last line without finding a violation.
    let last_line_time = browser.eval("Page.clock(Page.run.tape.head.at)");
    let last_checked_time = "document.querySelector('#verdict.good .words').title.split('through ')[1]";
    browser.wait_until(&format!("{last_checked_time} >= '{last_line_time}'"));
}

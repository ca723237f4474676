//! The sentence on top of a run, "See it again, slowly", and the buttons of the selected node.

use std::io::Write;

use super::*;
use crate::every_entry::flood;

const ESCAPE: &str = "\u{e00c}";

/// The sentences of all steps of the last event, one per line. It goes through them with the arrow key.
fn steps(browser: &Browser) -> String {
    click(browser, "See it again, slowly");
    click(browser, "Pause");
    browser.run("while (Page.run.walkthrough.at > 0) Page.run.step(-1)");
    let count: usize = browser.value("Page.run.walkthrough.steps.length").parse().unwrap();
    let mut all = String::new();
    for step in 1..=count {
        browser.wait(&says(&format!("{step}/{count} ")));
        all += &browser.value("document.querySelector('#caption .words').textContent + '\\n'");
        browser.press(RIGHT);
    }
    browser.wait("!Page.run.walkthrough.isOpen && Page.run.view.pos === null");
    all
}

#[track_caller]
fn has_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} at its place in\n{text}")).1;
    }
}

#[test]
#[ignore = "long, needs chromedriver"]
fn two_clicks_stop_the_leader_and_the_page_explains_the_election_slowly() {
    let (mut lab, _web, browser) = open_page_in(Browser::start(), Lab::start_without_ties());
    let old = leader(&browser);
    click(&browser, &format!("node_{old}: leader"));
    is_readable(&browser);
    click(&browser, "Stop");
    browser.wait(&says(&format!("The leader, node_{old}, stopped. There is no leader.")));
    browser.wait(&says("was elected leader"));
    browser.wait("Page.fold.leader(Page.run.state()).commit > 1");
    let new = leader(&browser);
    let voter = 6 - old - new;
    browser
        .wait(&says(&format!("itself and node_{voter}. Its random election timeout expired first; node_{voter} had")));
    has_in_order(
        &steps(&browser),
        &[
            &format!("Before: node_{old} is the leader of term"),
            &format!("The leader, node_{old}, stopped."),
            &format!("node_{new} timed out"),
            " before its own election timeout.",
            &format!("node_{voter} voted for node_{new}."),
            "2 of 3 votes: a majority",
            &format!("node_{new} became the leader"),
            "committed the no-op",
        ],
    );

    // It goes on by itself, with the signs of Play on its messages, and then the page is live again.
    send(&browser, "SET 7");
    browser.wait(&says("committed \"SET 7\" at index 3: it is on 2 of 3 nodes."));
    browser.wait("[...document.querySelectorAll('#logs .string')].filter(at => at.innerText === 'SET 7').length === 2");
    click(&browser, "See it again, slowly");
    browser.wait("document.querySelector('.flight')?.textContent === '+'");
    browser.wait(&says("committed \"SET 7\"."));
    browser.wait(&format!("Page.run.view.pos === null && {}", says("it is on 2 of 3")));

    // With the keyboard: Enter leads from the node to its buttons, and an action or Escape back.
    lab.kill(old);
    lab.start_node(old);
    browser.wait(&says(&format!("node_{old} restarted with its log. commitIndex is volatile")));
    let node = format!("document.querySelector('[data-node=\"{old}\"]')");
    browser.run(&format!("{node}.focus()"));
    browser.press(&format!("{ENTER}{TAB}{TAB}{ENTER}"));
    let is_closed = format!("document.activeElement === {node} && document.querySelector('#selection').hidden");
    browser.wait(&format!("{is_closed} && {}", says(&format!("node_{old} is cut off from the others."))));
    browser.press(ENTER);
    browser.wait(&says(&format!("node_{old} is a ")));
    browser.press(ESCAPE);
    browser.wait(&is_closed);

    // Reconnect leaves another node cut off.
    for (node, action) in [(voter, "Cut off"), (old, "Reconnect")] {
        click(&browser, &format!("node_{node}: "));
        click(&browser, action);
        let is_isolated = |node| format!("Page.run.tape.head.nodes[{node} - 1].isolated");
        browser.wait(&format!("selection.hidden && {} === {}", is_isolated(node), action == "Cut off"));
    }
    browser.wait("document.querySelectorAll('#ring .link.cut').length === 2");
    assert!(lab.ask(voter, "faults").unwrap().iter().any(|line| line.contains("cut")));
    is_clean(&browser);
}

/// The logs come from stories, so they are the same each time.
#[test]
#[ignore = "long, needs chromedriver"]
fn a_replay_names_its_last_event_and_has_its_steps() {
    let browser = Browser::start();
    let folder = TempDir::new();
    let led = "lab 3\ntimer 1\ndeliver\n";
    let split = "lab 3 pre-vote=off\ntimer 1\ndeliver\npartition 1 | 2 3\ntimer 2\ntimer 3\ndeliver\n";
    let split_steps = [
        "node_1 is cut off",
        "node_2 and node_3 started elections in term 2. Each voted for itself.",
        "denied",
        "A split vote",
    ];
    for (story, sentence, parts) in [
        (
            format!("{led}crash 1\nrun 1s"),
            "The leader, node_1, stopped.",
            &["Before: node_1 is the leader", "timeouts"][..],
        ),
        (format!("{led}crash 3\nrun 1s"), "node_3 stopped. node_1 is the leader of term 1.", &["still a majority"]),
        (
            format!("{led}partition 1 | 2 | 3\nrun 30s"),
            "node_1 stepped down: it had no reply from a majority for 6.0 s. No node can reach a majority",
            &["Before: node_1 is the leader of term 1.", "All links are cut."],
        ),
        (
            format!("{led}crash 3\nappend 1 a\nappend 1 b\ndeliver\nrestart 3\ntimer 1\ndeliver"),
            "the node learned it again from a leader. node_1 is the leader of term 1.",
            &["node_3 restarted", "received the entries that it lacked, up to index 3"],
        ),
        (
            format!("{led}cut 1->2\nrun 12s"),
            "node_2 receives no heartbeats from node_1 (link cut). node_1 and node_3 denied its pre-vote",
            &["node_2 retried the pre-vote.", "node_3 denied node_2"],
        ),
        (
            format!("{led}append 1 a\ndeliver 1->3\ndrop 1->2\ncrash 1\ntimer 2\ndeliver\ntimer 3\ndeliver"),
            "itself and node_2. node_2 timed out earlier, but its log was less up-to-date than a voter's",
            &["node_2 timed out", "node_3 denied node_2 its pre-vote: its own log", "node_3 timed out"],
        ),
        (format!("{split}heal\nrun 3s"), "Split vote in term 2", &split_steps),
        (split.to_string(), "Split vote in term 2: node_2 and node_3", &split_steps),
        (
            format!("{split}timer 3\ndeliver"),
            "node_3 was elected leader of term 3 by 2 of 3 nodes: itself and node_2.",
            &[&split_steps[..], &["node_2 voted for node_3", "node_3 became the leader of term 3"]].concat(),
        ),
        (
            format!("{led}crash 2 3\nappend 1 \"a\"\ndeliver"),
            "Entry 2 (\"a\") is not committed: it is on 1 of 3 nodes, and needs 2.",
            &["node_1 appended \"a\"", "It is not committed. Only 1 of 3"],
        ),
        (
            format!("{led}partition 1 | 2 3\nappend 1 \"a\"\ntimer 2\ndeliver\nheal\ntimer 2\ndeliver"),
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
            format!("{led}partition 1 | 2 3\nappend 1 a\nappend 1 b\ntimer 2\ndeliver\nheal\ntimer 2\ndeliver"),
            "Entry 2 (\"a\") was never committed",
            &["node_1 deleted its entries from index 2 on (\"a\", \"b\")"],
        ),
    ] {
        let log = folder.path().join("run.log");
        let mut play = Command::new(program("client"));
        let play = play.args(["play", "-"]).stdin(Stdio::piped()).stdout(fs::File::create(&log).unwrap());
        let mut play = play.spawn().unwrap();
        play.stdin.take().unwrap().write_all(story.as_bytes()).unwrap();
        assert!(play.wait().unwrap().success(), "{story}");
        let (_replay, url) = Client::replay(&log);
        browser.open(&url);
        browser.wait(&says(sentence));
        has_in_order(&steps(&browser), parts);
    }

    // In the middle of an election the steps are those of the whole election.
    let middle = "(tape => {
        const count = tape.lines.findIndex(line => line.kind === 'granted' && !line.pre) + 1;
        return Page.stepsOf(tape, Page.lastEvent(tape, count, tape.stateAt(count))).map(step => step.words).join();
    })(Page.run.tape)";
    let middle = browser.value(middle);
    assert!(middle.contains("node_1 became the leader of term 1") && !middle.contains("no majority"), "{middle}");
    let redirect = "{ kind: 'other', text: 'append \"a\" redirected to node_2' }";
    assert!(browser.value(&format!("Page.meaning.long({redirect}).means")).starts_with("Only the leader accepts"));
    // The fault and the end of the process have the same millisecond.
    let crash = "(tape => {
        tape.add([{ at: 1, node: 1, term: 1, role: 'LEADER', kind: 'state' },
            { at: 2, node: 1, term: 1, role: 'LEADER', kind: 'fault', does: 'crash' },
            { at: 2, node: 0, kind: 'webLost', peer: 1, down: true }]);
        return Page.headline(tape.head, Page.lastEvent(tape, 3, tape.head), null);
    })(new Page.Tape())";
    assert_eq!(browser.value(crash), "The leader, node_1, stopped. No node is up.");
    // Heartbeats do not split the fold of a busy run.
    browser.run(
        "Page.busy = new Page.Tape();
         const id = { i: 1, t: 1 };
         Page.busy.add(Array.from({ length: 5000 }, (_, at) => ({ at, node: 1, term: 1, role: 'LEADER', first: id, last: id,
             kind: at % 50 ? 'replicated' : 'beatSent', peer: 2 })))",
    );
    assert_eq!(browser.value("Page.busy.rows.filter(row => row.a > 110).length"), "0");
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn the_time_since_a_crash_does_not_begin_when_the_page_opens() {
    let (mut lab, web, browser) = open_page();
    (1..=3).for_each(|node| lab.kill(node));
    let seconds = "Number(/down ([\\d.]+) s/.exec(document.querySelector('[data-node=\"3\"]').ariaLabel)[1])";
    browser.wait(&format!("{seconds} >= 4"));
    browser.open("about:blank");
    browser.open(&web.url(1, "/"));
    browser.wait(&says("No node is up."));
    assert_eq!(browser.value(&format!("{seconds} >= 3.5")), "true");
}

/// `:has()` made the browser match every element again at each change: 400 ms of each second on a slow machine.
#[test]
#[ignore = "long, needs chromedriver"]
fn an_idle_page_changes_only_the_timers_of_its_nodes() {
    let browser = Browser::start();
    // Without heartbeats no line comes.
    let lab = Lab::start_with(3, &[("ELECTION_TIMEOUT_MS", "100000-200000")]);
    let web = Web::start(&lab, &[]);
    browser.open(&web.url(1, "/"));
    browser.wait("Page.run.state().nodes.every(n => Object.values(n.peers).join() === 'connected,connected')");
    let changed = "return new Promise(done => {
        const changed = [];
        new MutationObserver(all => {
            changed.push(...all.map(({ target }) => target.getAttribute('class') || target.id || target.tagName));
            if (changed.length > 60) done([...new Set(changed)].filter(name => !/^(timer|risk)$/.test(name)).join());
        }).observe(document.querySelector('#left'), { subtree: true, childList: true, attributes: true });
    })";
    assert_eq!(browser.run(changed), "");
    assert!(!include_str!("../../../client/page/browser/page.css").contains(":has("));
}

#[test]
#[ignore = "long, needs chromedriver"]
fn under_load_the_page_skips_lines_says_so_and_accuses_nobody() {
    let (mut lab, _web, browser) = open_page_of(&PATIENT);
    flood(&lab, 0..10_000);
    // An election among the skipped lines.
    let old = lab.wait_for_leader();
    lab.kill(old);
    lab.start_node(old);
    lab.elect();
    flood(&lab, 10_000..20_000);
    lab.append("the end");
    browser.wait(&committed("the end", 3));
    browser.wait("Page.run.tape.rows.some(row => row.skipped > 0)");
    assert_eq!(browser.value("Page.run.tape.lines.filter(line => line.kind === 'start').length"), "4");
    let end = browser.value("Page.clock(Page.run.tape.head.at)");
    let through = "document.querySelector('#verdict.good .words').title.split('through ')[1]";
    browser.wait(&format!("{through} >= '{end}'"));
}

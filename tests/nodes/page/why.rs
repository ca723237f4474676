//! Tests the caption, the sentence at the top of the web page that explains why the cluster is in its current state.
//!
//! The main test runs random stories. After each command, `why.js` compares each statement in the caption with the
//! actual state of the nodes. It does the same for the explanation of each node and entry. `WHY_SEEDS=1000` checks more
//! stories than the default of 75.

use raft_lab::text::random::Random;

use super::recorded_story::RecordedStory;
use super::*;

const STORY_COUNT: u64 = 75;
const COMMANDS_PER_STORY: usize = 40;

/// Each story starts with one of these command sequences, in rotation. The multi-line sequences set up states that
/// random commands rarely reach.
const OPENINGS: [&str; 16] = [
    "lab 3 pre-vote=on",
    "lab 3 pre-vote=off",
    "lab 4 pre-vote=on",
    "lab 5 pre-vote=on",
    "lab 5 pre-vote=off",
    "lab 3 pre-vote=off\ntimer 1\ndeliver\ncrash 2 3",
    "lab 3 pre-vote=on\ntimer 1\ndeliver\ncut *->*",
    "lab 3 pre-vote=off\ntimer 1\ndeliver\ncut *->1\ntimer 2\ndeliver 2->3\ncrash 2",
    // An entry of an earlier term reaches a majority (Figure 8).
    "lab 3 pre-vote=off\ntimer 1\ndeliver 1->2\ndeliver 2->1\ndeliver 1->2\ncrash 1\ntimer 2\ndeliver 2->3\ndeliver 3->2",
    // Only one acknowledgement has arrived.
    "lab 5 pre-vote=off\ntimer 1\ndeliver\nappend 1 \"x\"\ndeliver 1->*\ndeliver 2->1",
    // A snapshot replaces an uncommitted string.
    "lab 3 pre-vote=off\ntimer 1\ndeliver\ncut 1->* *->1\nappend 1 \"x\"\ntimer 2\ndeliver\nsnapshot 2\nheal\nrun 5s",
    // An entry is overwritten on one of the two nodes that have it.
    "lab 5 pre-vote=off\ntimer 1\ndeliver\nappend 1 \"x\"\ndeliver 1->2\ndrop 1->*\ncrash 1\ntimer 3\ndeliver",
    // A client retries its append with the next leader.
    "lab 3 pre-vote=on\ntimer 1\ndeliver\ncut 1->* *->1\nappend 1 \"x\"\ntimer 2\ndeliver\nappend 2 \"x\"\ndeliver",
    "lab 3 pre-vote=on\ntimer 1\ndeliver\ncut 1->2\nrun 12s\nheal\nrun 3s\ncut 2->3 3->2",
    "lab 3 pre-vote=on\ntimer 1\ndeliver 1->2\ndeliver 2->1\ncrash 2 3",
    "lab 5 pre-vote=on\ntimer 1\ndeliver\ncut *->4 4->* *->5 5->*\nrun 12s",
];

/// Returns a random command, which may be invalid at this point of the story. Appended strings contain `command_index`,
/// so that they are unique.
fn random_command(rng: &mut Random, story: &RecordedStory) -> String {
    let node = 1 + rng.below(story.cluster_size());
    let peer = 1 + rng.below(story.cluster_size());
    let leader = story.any_leader().unwrap_or(node);
    let command_index = story.command_count();

    match rng.below(26) {
        0..=3 => format!("timer {node}"),
        4..=6 => "deliver".to_string(),
        7..=8 => format!("deliver {node}->*"),
        9..=10 => format!("deliver *->{node}"),
        11 => format!("deliver {leader}->*"),
        12 => format!("drop {node}->*"),
        13..=15 => format!("append {leader} \"s{command_index}\""),
        16 => format!("append {node} \"s{command_index}\""),
        17 => format!("crash {}", if rng.one_in(2) { node } else { leader }),
        18..=19 if story.is_down(node) => format!("restart {node}"),
        18..=19 => "deliver".to_string(),
        20 => format!("cut {node}->{peer}"),
        21 => [format!("cut {leader}->* *->{leader}"), format!("cut *->{leader}")][rng.below(2) as usize].clone(),
        22 => "heal".to_string(),
        23 => [format!("snapshot {node}"), format!("duplicate {node}->*")][rng.below(2) as usize].clone(),
        _ => format!("run {}s", 1 + rng.below(9)),
    }
}

/// Returns a JavaScript object with a random story, and the states of all nodes after each of its commands.
fn random_story_as_js(seed: u64) -> String {
    let mut rng = Random::from_seed(seed);
    let mut opening = OPENINGS[seed as usize % OPENINGS.len()].lines().map(str::to_string);
    let mut story = RecordedStory::default();

    while story.command_count() < COMMANDS_PER_STORY {
        let command = opening.next().unwrap_or_else(|| random_command(&mut rng, &story));
        story.try_command(&command);
    }
    story.to_js()
}

#[test]
#[ignore = "needs chromedriver"]
fn caption_matches_actual_node_state() {
    let browser = Browser::start();
    let _client = super::play::open_story(&browser, "#start");
    browser.run_script(include_str!("history.js"));
    browser.run_script(include_str!("why.js"));
    for seed in 0..env::var("WHY_SEEDS").map_or(STORY_COUNT, |count| count.parse().unwrap()) {
        assert_eq!(browser.run_script(&format!("return checkStory({})", random_story_as_js(seed))), "", "seed {seed}");
    }
    assert_eq!(browser.eval("unusedClaims()"), "", "no story produced a caption that matches these patterns");
    assert_no_page_errors(&browser);
}

/// Uses node processes and a live client, because stories cannot produce these situations.
#[test]
#[ignore = "long, needs chromedriver"]
fn caption_explains_stalled_write_retry_and_stale_log() {
    // The client retries because check-quorum makes the leader step down.
    let settings = [VERY_SLOW_TIMERS[0], VERY_SLOW_TIMERS[1], ("PRE_VOTE", "on")];
    let (mut cluster, _web, browser) = open_page_with_settings(&settings);
    let old_leader = cluster.wait_for_leader();
    let (follower_a, follower_b) = (old_leader % 3 + 1, (old_leader + 1) % 3 + 1);
    // A string that exceeds the limit of 64 KiB must reach the server and be rejected. A string of exactly 64 KiB must
    // be committed.
    for (bytes, expected) in
        [(65_537, "outcome.textContent.includes('65537 bytes')"), (65_536, &shown_committed_on("xx", 3))]
    {
        browser.run_script(&format!(
            "const input = document.querySelector('#pane-do input');
             input.select();
             document.execCommand('insertText', false, 'x'.repeat({bytes}));
             input.form.requestSubmit()"
        ));
        browser.wait_until(expected);
    }

    // `hold` makes the leader queue its messages to the followers instead of sending them, so the write stalls.
    cluster.inject_fault(old_leader, &format!("hold {follower_a} {follower_b}")).unwrap();
    submit_string(&browser, "twice");
    browser.wait_until(&format!(
        "{} && {}",
        caption_contains("(\"twice\") is not committed"),
        caption_contains("(messages held)")
    ));
    for node in [follower_a, follower_b] {
        cluster.kill(node);
    }
    browser.wait_until(&caption_contains(&format!("Only 1 of 3 nodes is up. node_{old_leader} ")));
    browser.wait_until("!Page.fold.leader(Page.run.state())");
    cluster.inject_fault(old_leader, "heal").unwrap();
    cluster.start_node(follower_a);
    browser.wait_until(&format!(
        "{} && {}",
        caption_contains("was elected leader"),
        caption_contains("is a client's retry of entry")
    ));
    browser.wait_until(&format!(
        "document.querySelectorAll('#logs .skipped').length === 2 && {}",
        shown_committed_on("twice", 2)
    ));

    // Only `follower_a` and `old_leader` have the string, so `follower_b` cannot win an election. Kill the current
    // leader and pause the election timer of the other up-to-date node, so that no leader is elected.
    let new_leader = cluster.wait_for_leader();
    let voter = old_leader + follower_a - new_leader;
    cluster.inject_fault(voter, "timer off").unwrap();
    cluster.kill(new_leader);
    cluster.start_node(follower_b);
    browser.wait_until(&caption_contains(&format!(
        "node_{voter} denied node_{follower_b}'s pre-vote request: node_{voter}'s log was more up-to-date"
    )));
    browser.wait_until(&caption_contains(&format!("Timers are paused on node_{voter}.")));
}

/// Begins with the steps that `client/docs/http.md` gives for task 1 of the key/value assignment.
#[test]
#[ignore = "needs chromedriver"]
fn story_controls_update_caption_and_url() {
    let browser = Browser::start();
    let _client = super::play::open_story(&browser, "#story.lab.5.pre-vote_3Doff..timer.1..deliver");
    let (text_input, node_select) =
        ("document.querySelector('#pane-play input')", "document.querySelector('#pane-play select')");
    browser.run_script(&format!("{node_select}.value = 2; {node_select}.dispatchEvent(new Event('change'))"));
    click(&browser, "Append");
    browser.wait_until(&caption_contains(
        "node_2 did not store \"SET 5\": node_2 was not the leader, and redirected the client to node_1.",
    ));
    browser.wait_until(&format!("{text_input}.value === 'SET 6' && {node_select}.value === '1'"));
    click(&browser, "Append");
    browser.wait_until(&caption_contains("Missing on node_2, node_3, node_4 and node_5 (AppendEntries in flight)."));

    // However long the Run button stays active, it adds only one `run` command and one browser history entry.
    let history_length: usize = browser.eval("history.length").parse().unwrap();
    click(&browser, "Run");
    browser.wait_until(&format!(
        "/SET.6_22..run.(1500ms|[2-9].*)$/.test(location.hash) && {}",
        shown_committed_on("SET 6", 5)
    ));
    click(&browser, "Pause");
    browser.wait_until("!Page.run.story.running");
    assert_eq!(browser.eval("history.length"), (history_length + 1).to_string());

    for node in 1..=3 {
        click(&browser, &format!("node_{node}: "));
        click(&browser, "Stop");
        browser.wait_until(&caption_contains("stopped."));
        browser.wait_until(&format!("document.querySelector('.down[data-node=\"{node}\"]')"));
    }
    // The whole circle of a node is clickable, even if it has no fill.
    browser.wait_until(
        "[...document.querySelectorAll('.node .disc')].every(disc => {
             const { x, y, width, height } = disc.getBoundingClientRect();
             return document.elementsFromPoint(x + width / 5, y + height / 2).includes(disc);
         })",
    );
    // Nodes 1 to 3 are down, so the Append form must have switched to the first running node.
    assert_eq!(browser.eval(&format!("{node_select}.value")), "4");
    click(&browser, "Time out node_4");
    // At the end of a story, the play button acts like the Run button.
    click(&browser, "play");
    browser.wait_until(&caption_contains(
        "Only 2 of 5 nodes are up. node_4 has 2 votes and needs 3 in total. While there is no leader, each election",
    ));
    click(&browser, "pause");
    click(&browser, "node_1: down");
    browser.wait_until(&caption_contains("node_1 is down. Its disk must keep currentTerm, votedFor and the log."));

    // Delay the response to a request from the Run button, and change the URL meanwhile. The late response must not
    // undo that change.
    browser.run_script(
        "const real = fetch;
         globalThis.fetch = (...given) => {
             globalThis.fetch = real;
             return real(...given).then(answer => new Promise(done => { Page.finish = () => done(answer) }));
         }",
    );
    click(&browser, "Run");
    browser.wait_until("Page.finish");
    browser.run_script("location.hash = '#figure8'; Page.finish()");
    browser.wait_until("location.hash === '#figure8' && story.innerText.startsWith('Figure 8')");

    // `bug=4` injects a bug into the nodes. The caption must then omit the explanation of Raft's rules, because the
    // nodes may violate them.
    browser.run_script("location.hash = '#story.lab.3.pre-vote_3Doff.bug_3D4..crash.1'");
    browser.wait_until("Page.run.state().nodes.length === 3");
    click(&browser, "node_2: ");
    click(&browser, "node_1: down");
    browser.wait_until("document.querySelector('#caption').innerText.trim() === 'node_1 is down.'");

    // An old link may contain a built-in story with outdated text. The page must still show that story's title.
    browser.run_script("location.hash = '#story._23.Five.nodes_3A.an.older.text..lab.5.pre-vote_3Doff'");
    browser.wait_until("document.querySelector('#story .title b')?.textContent === 'Five nodes'");
    assert_no_page_errors(&browser);
}

/// If there is no leader, and the page has lost the lines of a running node, it cannot tell the cluster's status.
#[test]
#[ignore = "needs chromedriver"]
fn walkthrough_leaves_out_unknown_status() {
    let browser = Browser::start();
    let _client = super::play::open_story(&browser, "#story.lab.3.pre-vote_3Doff..timer.1..deliver");
    browser.wait_until("Page.fold.leader(Page.run.state())?.id === 1");

    // Continue a copy of the story with lines that only a live run has.
    browser.run_script(
        "const tape = new Page.Tape();
         tape.add(Page.run.tape.lines.map(line => ({ ...line })));
         globalThis.stepsAfter = fields => {
             tape.add([{ at: tape.head.at + 1000, node: 0, term: 0, role: '', raw: '', ...fields }]);
             const event = Page.lastEvent(tape, tape.lines.length, tape.head);
             return Page.stepsOf(tape, event).map(step => step.words).join(' | ');
         };
         stepsAfter({ kind: 'webLost', peer: 3, why: 'timed out', down: false });",
    );
    let crash_steps = browser.eval("stepsAfter({ kind: 'webLost', peer: 1, why: 'closed', down: true })");
    let pause_steps = browser
        .eval("stepsAfter({ kind: 'fault', node: 2, term: 1, role: 'FOLLOWER', does: 'pause', peers: [], by: 3000 })");

    let expected_crash_steps = "Before: node_1 is the leader of term 1. | The leader, node_1, stopped.";
    assert_eq!([crash_steps, pause_steps], [expected_crash_steps, "node_2 was paused for 3.0 s."]);
    assert_no_page_errors(&browser);
}

//! Tests that the page (the web UI) claims only what the log lines show, whenever the nodes and the web server start.

use super::live::{assert_contains_in_order, walkthrough_captions};
use super::*;

const CAPTION: &str = "document.querySelector('#caption .words').textContent";

/// Returns three stopped nodes that start an election only on request.
pub fn stopped_cluster() -> TestCluster {
    TestCluster::new_stopped(3, &[("ELECTION_TIMEOUT_MS", "100000-200000"), ("HEARTBEAT_INTERVAL_MS", "500")])
}

/// Starts the nodes, and makes the first one the leader.
pub fn start_and_elect(cluster: &mut TestCluster, nodes: &[usize]) {
    nodes.iter().for_each(|node| cluster.start_node(*node));
    cluster.start_election(nodes[0]);
}

pub fn open(cluster: &TestCluster) -> (WebServer, Browser) {
    let (web, browser) = (WebServer::start(cluster, &[]), Browser::start());
    browser.open(&web.url(1, "/"));
    (web, browser)
}

#[test]
#[ignore = "needs chromedriver"]
fn node_that_never_ran_has_not_stopped() {
    let mut cluster = stopped_cluster();
    let (_web, browser) = open(&cluster);
    browser.wait_until(&caption_contains("No node is up."));
    assert_eq!(browser.eval(CAPTION), "No node is up.");
    start_and_elect(&mut cluster, &[1, 2]);
    browser.wait_until(&caption_contains("node_1 was elected"));
    let steps = walkthrough_captions(&browser);
    assert_contains_in_order(&steps, &["started in the follower state", "node_1 became the leader"]);
    assert!(!steps.contains("stopped"), "{steps}");
    assert_eq!(browser.eval("Page.run.tape.rows.some(row => row.flags & Page.MARK.crash)"), "false");
    cluster.kill(2);
    browser.wait_until(&caption_contains("node_2 stopped."));
}

#[test]
#[ignore = "needs chromedriver"]
fn labels_of_stop_and_start_fit_on_a_laptop() {
    let mut cluster = stopped_cluster();
    cluster.start_node(2);
    let (_web, browser) = open(&cluster);
    browser.set_viewport(1366, 768);
    let labels = "[...document.querySelectorAll('.k-webLost .text, .k-webHeard .text, .fold')]";
    browser
        .wait_until(&format!("['node_1', 'node_2'].every(name => {labels}.some(at => at.innerText.includes(name)))"));
    let clipped = format!("{labels}.filter(at => at.scrollWidth > at.clientWidth).map(at => at.innerText).join()");
    assert_eq!(browser.eval(&clipped), "");
}

#[test]
#[ignore = "needs chromedriver"]
fn log_of_node_that_stopped_before_the_web_server_started_is_unknown() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2]);
    cluster.wait_for_log_lines(1, "node_3 offline", 1);
    cluster.start_node(3);
    cluster.wait_until_all_nodes_trusted();
    let entry = format!("Page.entries.explain(Page.run.state(), {{ i: {}, t: 1 }})", cluster.append("grüße").index);
    cluster.wait_for_equal_logs();
    cluster.kill(3);
    let (_web, browser) = open(&cluster);
    // The lines of its peers show that it was running.
    browser.wait_until(&caption_contains("node_3 stopped."));
    let texts =
        |cells| format!("[...new Set([...document.querySelectorAll('#logs {cells}')].map(at => at.innerText))].join()");
    assert_eq!(browser.eval(&texts("tbody tr:last-child :is(.at, .voted)")), "?");
    assert_eq!(browser.eval(&texts("tfoot td")), "≥2 of 3");
    let sentence = browser.eval(&entry);
    assert!(
        sentence.ends_with("on at least 2 of 3 nodes. The page cannot tell whether it is on node_3."),
        "{sentence}"
    );
    cluster.start_node(3);
    browser.wait_until(&format!("{} === '3 of 3' && {entry}.endsWith('is on 3 of 3 nodes.')", texts("tfoot td")));
    // A START line does not say how the node has voted.
    assert_eq!(browser.eval(&texts("tbody .voted")), "1,?");
}

#[test]
#[ignore = "needs chromedriver"]
fn nodes_with_empty_directories_are_a_new_cluster() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2, 3]);
    let (_web, browser) = open(&cluster);
    for text in ["old", "old too", "old last"] {
        cluster.append(text);
    }
    browser.wait_until(&shown_committed_on("old last", 3));
    // If the first leader's lines arrive last, its start with an empty disk does not begin a new cluster.
    let count_new_clusters = "const tape = new Page.Tape();
        tape.add(Page.run.tape.lines.map(line => ({ ...line })).sort((a, b) => b.node - a.node));
        return String(tape.head.origins.length)";
    assert_eq!(browser.run_script(count_new_clusters), "0");
    let wipe = |cluster: &mut TestCluster, node| {
        cluster.kill(node);
        fs::remove_dir_all(cluster.data_dir(node)).unwrap();
    };
    // One lost disk does not make a new cluster.
    wipe(&mut cluster, 2);
    cluster.start_node(2);
    browser.wait_until(&caption_contains("node_2 started with an empty disk."));
    browser.wait_until(&shown_committed_on("old last", 2));
    assert_eq!(browser.eval("document.querySelector('#logs tbody tr:nth-child(2) .match').textContent"), "?");

    (1..=3).for_each(|node| wipe(&mut cluster, node));
    browser.wait_until(&caption_contains("No node is up."));
    start_and_elect(&mut cluster, &[1, 2]);
    browser.wait_until(&caption_contains(
        "node_1 was elected leader of term 1: it counted 2 of 3 votes, from itself and node_2.",
    ));
    let steps = walkthrough_captions(&browser);
    assert!(steps.matches("voted for node_1").count() == 1 && !steps.contains("node_3"), "{steps}");
    assert_eq!(browser.eval("[...document.querySelectorAll('#logs .string')].length"), "0");

    // The old cluster has committed another entry with the same index and term.
    cluster.append("first");
    cluster.kill(2);
    browser.wait_until(&caption_contains("node_2 stopped."));
    submit_string(&browser, "grüße");
    browser.run_script("document.activeElement.blur()");
    browser.wait_until(&caption_contains("(\"grüße\") is not known to be committed"));
    let steps = walkthrough_captions(&browser);
    assert!(steps.contains("node_1 appended \"grüße\"") && !steps.contains("\"old"), "{steps}");
}

#[test]
#[ignore = "needs chromedriver"]
fn partition_shows_a_heal_only_if_a_link_was_cut() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2, 3]);
    let (_web, browser) = open(&cluster);
    let rows_of =
        |fault: &str| format!("Page.run.tape.rows.filter(row => Page.run.tape.lines[row.a].does === '{fault}').length");

    // A heal without a row can fall into a row of heartbeats.
    browser.wait_until("Page.run.tape.rows.at(-1)?.sent > 0");
    cluster.inject_fault(1, "heal").unwrap();
    let is_heal_inside_row =
        "(({ rows, lines }) => rows.some(({ a, b }) => lines.slice(a, b).some(l => l.does === 'heal')))";
    browser.wait_until(&format!("{is_heal_inside_row}(Page.run.tape)"));

    for (parts, cut_count, heal_count) in [("1", 3, "0"), ("2", 6, "3")] {
        browser.run_script(&post_script("admin/partition", &format!("{{parts: '{parts}'}}")));
        browser.wait_until(&format!("{} === {cut_count}", rows_of("cut")));
        assert_eq!(browser.eval(&rows_of("heal")), heal_count);
    }
    assert_no_page_errors(&browser);
}

//! Tests that the table of the logs shows the strings for which the page has no log line, and guesses none.

use super::restarts::{open, start_and_elect, stopped_cluster};
use super::stability::INTERCEPT_UPDATES;
use super::*;

/// The reads that the page has made, each as `NODE/INDEX`.
const READS: &str = "performance.getEntriesByType('resource')
    .flatMap(({ name }) => name.split('/page/log/').slice(1)).sort().join(' ')";

/// Waits until the cells in the row of this node have these texts, separated by ` | `.
#[track_caller]
fn wait_for_row(browser: &Browser, node: usize, expected: &str) {
    let cells = format!("[...document.querySelectorAll('#logs tbody tr:nth-child({node}) .cell span')]");
    browser.wait_until(&format!("{cells}.map(at => at.textContent).join(' | ') === {expected:?}"));
}

/// Waits until the page has asked for new lines five more times. That gives it the chance to make needless reads.
fn wait_for_updates(browser: &Browser) {
    browser.run_script("performance.setResourceTimingBufferSize(100000)");
    let count = "performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('/news')).length";
    browser.wait_until(&format!("{count} >= {} + 5", browser.eval(count)));
}

#[test]
#[ignore = "needs chromedriver"]
fn second_start_shows_the_strings_of_the_first() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2, 3]);
    cluster.append("grüße");
    cluster.request(1, "put \"key\" \"value\"").unwrap();
    cluster.request(1, "append-to \"log\" \"a\" \"b\"").unwrap();
    cluster.append("last");
    cluster.wait_for_equal_logs();
    for node in 1..=3 {
        let file = cluster.data_dir(node).join("committed");
        let has_saved_commit = || fs::read_to_string(&file).is_ok_and(|text| text.contains("5@1"));
        cluster.wait_until("the commit is noted on disk", || has_saved_commit().then_some(()));
    }
    (1..=3).for_each(|node| cluster.kill(node));

    // The strings are there before the election, while commitIndex is still 0.
    (1..=3).for_each(|node| cluster.start_node(node));
    let (web, browser) = open(&cluster);
    let old_row = "stored | grüße | stored | +a, b | last";
    (1..=3).for_each(|node| wait_for_row(&browser, node, old_row));
    assert_eq!(browser.eval("[...logs.querySelectorAll('td.commit, .solid')].map(at => at.innerText).join()"), "0,0,0");
    click(&browser, "node_2, 2@1");
    browser.wait_until(&caption_contains("Entry 2 (\"grüße\") was committed, and is on 3 of 3 nodes."));
    click(&browser, "node_2, 3@?");
    browser.wait_until(&caption_contains("does not know what this node stores at index 3."));

    cluster.start_election(2);
    browser.wait_until(&shown_committed_on("grüße", 3));
    wait_for_updates(&browser);
    assert_eq!(browser.eval(READS), "1/1 2/1 3/1");
    assert_readable_contrast(&browser);
    assert_no_page_errors(&browser);

    let dir = TempDir::new();
    let saved_page = dir.path().join("mein Lauf.html");
    fs::write(&saved_page, browser.eval("Page.run.saved()")).unwrap();

    // A node had the same entries at the election, even if it has restarted since.
    cluster.kill(3);
    cluster.start_node(3);
    browser.wait_until("(node => node.firstLine.term === 2 && node.commit === 6)(Page.run.state().nodes[2])");
    browser.run_script("Page.run.lookAt(Page.run.tape.lines.find(line => line.kind === 'voteSelf'))");
    wait_for_row(&browser, 3, old_row);

    // A new tab cannot read from a stopped node, but that node has committed the same log as the others.
    cluster.kill(3);
    browser.open("about:blank");
    browser.open(&web.url(1, "/"));
    (1..=3).for_each(|node| wait_for_row(&browser, node, &format!("{old_row} | no-op")));
    browser.wait_until(&format!("{READS}.includes('1/1')"));

    // A stopped node keeps its strings, and one with a new disk has none.
    (1..=2).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| fs::remove_dir_all(cluster.data_dir(node)).unwrap());
    cluster.start_node(3);
    wait_for_row(&browser, 3, "");
    wait_for_row(&browser, 1, &format!("{old_row} | no-op"));

    // A new cluster has other strings at the same indexes and terms. Hide its lines about them, as under load.
    browser.run_script(&format!(
        "{INTERCEPT_UPDATES}
         globalThis.change = news => ({{ ...news, lines: news.lines.filter(line => line.last?.i !== 2) }})"
    ));
    start_and_elect(&mut cluster, &[1, 2]);
    cluster.append("new");
    cluster.append("newer");
    (1..=3).for_each(|node| wait_for_row(&browser, node, "stored | new | newer"));

    // The saved page has no node to ask, and still shows the strings.
    browser.open(&file_url(&saved_page));
    (1..=3).for_each(|node| wait_for_row(&browser, node, &format!("{old_row} | no-op")));
}

#[test]
#[ignore = "needs chromedriver"]
fn earlier_moment_shows_no_string_of_a_later_entry() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2, 3]);
    cluster.wait_until_all_nodes_trusted();
    cluster.wait_for_equal_logs();

    // Only node_1 gets the entries 2@1 to 4@1.
    (2..=3).for_each(|node| cluster.kill(node));
    let mut connection = cluster.connect_or_fail(1);
    connection.send(&["append \"lost\""; 3].join("\n")).unwrap();
    cluster.wait_for_log_lines(1, "APPEND     4@1", 1);
    cluster.status(1);
    cluster.kill(1);

    // No read returns uncommitted entries, and the page does not keep asking for them.
    cluster.start_node(1);
    let (web, browser) = open(&cluster);
    browser.wait_until(READS);
    wait_for_updates(&browser);
    let reads = browser.eval(READS);
    assert!(["1/1", "1/1 1/2"].contains(&reads.as_str()), "{reads}");
    cluster.kill(1);
    browser.wait_until(&caption_contains("No node is up."));

    // The others commit 2@2 to 4@2.
    start_and_elect(&mut cluster, &[2, 3]);
    cluster.append("grüße");
    cluster.append("last");
    cluster.start_node(1);
    cluster.wait_for_equal_logs();
    browser.open("about:blank");
    browser.open(&web.url(1, "/"));
    wait_for_row(&browser, 1, "no-op | no-op | grüße | last");
    browser.wait_until(&format!("{READS}.includes('1/1')"));
    wait_for_updates(&browser);

    browser.run_script("Page.run.lookAt(Page.run.tape.lines.findLast(l => l.kind === 'start' && l.node === 1))");
    wait_for_row(&browser, 1, "stored | stored | stored | stored");

    // If the nodes start with logs of different lengths, an entry is not missing just because no line shows it.
    let sentence = browser.run_script(
        "const tape = new Page.Tape();
         const ends = [{ i: 7, t: 1 }, { i: 9, t: 2 }, { i: 6, t: 1 }];
         tape.add(ends.map((last, n) => ({ ...Page.run.view.focus, node: n + 1, last })));
         return Page.entries.explain(tape.head, ends[0])",
    );
    assert!(sentence.ends_with("Missing on node_3. The page cannot tell whether it is on node_2."), "{sentence}");
}

/// After some idle hours, a node's recent lines are all heartbeats.
#[test]
#[ignore = "needs chromedriver"]
fn late_page_finds_the_end_of_the_log_and_reads_only_columns_in_view() {
    let mut cluster = stopped_cluster();
    start_and_elect(&mut cluster, &[1, 2, 3]);
    // Only three of these strings fit into one page of a read.
    for number in 1..=12 {
        cluster.append(&format!("ü{number}-{}", "x".repeat(65_530)));
    }
    crate::load::output_under_load::append_items(&cluster, 0..60);
    cluster.wait_for_equal_logs();

    let (web, browser) = (WebServer::start(&cluster, &[]), Browser::start());
    browser.add_init_script(&format!(
        "{INTERCEPT_UPDATES}
         globalThis.change = news => ({{ ...news, lines: news.lines.filter(line => line.kind.startsWith('beat')) }})"
    ));
    browser.set_viewport(1920, 900);
    browser.block_urls(&["*/page/log/2/*"]);
    browser.open(&web.url(1, "/"));
    browser.wait_until(&shown_committed_on("item59", 2));
    // An aborted read is made again.
    browser.block_urls(&[]);
    browser.wait_until(&shown_committed_on("item59", 3));
    let reads_of_node_1 = format!("{READS}.split(' ').filter(read => read.startsWith('1/')).length");
    assert_eq!(browser.eval(&reads_of_node_1), "2");

    click(&browser, "first entry");
    browser.wait_until(&shown_committed_on("ü5-", 3));
    wait_for_updates(&browser);
    assert_eq!(browser.eval(&reads_of_node_1), "3");
}

//! Tests the web page that `client web` serves. The tests drive headless Chromium through WebDriver. On Debian, install
//! the packages `chromium` and `chromium-driver`.
//!
//! This file tests live runs, earlier states, a lost connection and accessibility: contrast, keyboard and screen
//! reader. The main submodules test the buttons and the step-by-step walkthrough (`live`), stories (`play`), saved runs
//! (`saved`), the sentence that explains the state (`why`) and the single-file page (`playground`).
//!
//! These tests cannot run at the same time as the Docker tests, because Chromium aborts its requests when a container
//! starts.
//!
//! The JavaScript snippets use these names from the page:
//!
//! - `#caption`: the sentence at the top.
//! - `#ring`: the diagram of the nodes.
//! - `#ladder`: the table of the nodes' log output, with one column per node.
//! - `Page.run.tape`: the log lines received so far (`lines`), and the cluster state after the last line (`head`).
//! - `Page.run.view.pos`: the point in the history that the page shows, or `null` if it shows the latest state.
//! - `Page.fold`: functions that compute and query the cluster state.

mod animation;
mod course;
mod fonts;
mod laptop;
mod live;
mod old_strings;
mod paging;
mod place;
mod play;
#[cfg(unix)] // these tests run a bash script
mod playground;
mod projector;
mod recorded_story;
mod restarts;
mod saved;
mod sentences;
mod stability;
mod stops;
#[cfg(all(feature = "exam", unix))] // these tests run students' Python nodes, which is not supported on Windows
mod student;
mod truth;
mod variables;
mod why;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::{env, fs};

use self::play::click;
use crate::common::browser::{Browser, file_url};
use crate::common::proxy::Proxy;
use crate::common::web::WebServer;
use crate::common::{
    KillOnDrop, SLOW_TIMERS, TempDir, TestCluster, VERY_SLOW_TIMERS, binary_path, clean_command, find_free_port_range,
    free_port,
};

// WebDriver key codes.
const TAB: &str = "\u{e004}";
const LEFT: &str = "\u{e012}";
const RIGHT: &str = "\u{e014}";
const END: &str = "\u{e010}";
const ENTER: &str = "\u{e007}";
const ESCAPE: &str = "\u{e00c}";

/// Asserts that the console has no warnings or errors, and that the page has made no request to another server.
#[track_caller]
fn assert_no_page_errors(browser: &Browser) {
    let messages = browser.console_errors();
    assert!(messages.is_empty(), "unexpected console messages: {messages:?}");
    let resource_urls = "performance.getEntriesByType('resource').map(e => e.name)";
    assert_eq!(browser.eval(&format!("{resource_urls}.filter(n => !n.startsWith(location.origin)).join()")), "");
}

/// Starts three nodes with fault injection enabled, opens their page, and waits until it shows a leader.
fn open_page() -> (TestCluster, WebServer, Browser) {
    open_page_with_settings(&SLOW_TIMERS)
}

fn open_page_with_settings(settings: &[(&str, &str)]) -> (TestCluster, WebServer, Browser) {
    open_page_for_cluster(Browser::start(), TestCluster::start_with(3, settings))
}

fn open_page_for_cluster(browser: Browser, cluster: TestCluster) -> (TestCluster, WebServer, Browser) {
    cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &[]);
    browser.open(&web.url(1, "/"));
    browser.wait_until("Page.fold.leader(Page.run.state()) && Page.run.state().nodes.every(n => n.known && n.up)");
    (cluster, web, browser)
}

/// Starts a client command that serves the page, and returns it with the URL that it prints.
fn serve_page(arguments: &[&str]) -> (KillOnDrop, String) {
    serve_page_in(Path::new("."), arguments)
}

/// Like [`serve_page`], with `dir` as the current directory.
fn serve_page_in(dir: &Path, arguments: &[&str]) -> (KillOnDrop, String) {
    let mut command = clean_command(binary_path("client"));
    command.args(arguments).current_dir(dir).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = KillOnDrop(command.spawn().unwrap());
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let url_line = lines.find(|line| line.contains("for a browser: http://"));
    let url = url_line.and_then(|line| Some(line[line.find("http://")?..].to_string()));
    // Drain the output, so that the client never blocks on a full pipe.
    thread::spawn(move || lines.for_each(drop));
    (child, url.unwrap())
}

/// Serves the page for a file of saved log output.
fn serve_replay(log: &Path) -> (KillOnDrop, String) {
    let port = free_port().to_string();
    serve_page(&["web", "--stop-with-stdin", "--http-base", &port, "--replay", log.to_str().unwrap()])
}

/// Asserts that all text has enough contrast, in both the light and the dark theme.
#[track_caller]
fn assert_readable_contrast(browser: &Browser) {
    for dark in [false, true] {
        browser.emulate_media_feature("prefers-color-scheme", if dark { "dark" } else { "light" });
        browser.wait_until("document.getAnimations().length === 0");
        assert_eq!(browser.run_script(include_str!("../common/contrast.js")), "", "dark: {dark}");
    }
}

/// Types a string into the append field, and presses Enter.
fn submit_string(browser: &Browser, text: &str) {
    browser.run_script("document.getElementById('tab-do').click(); document.querySelector('#pane-do input').focus()");
    browser.press_keys(&format!("{text}{ENTER}"));
}

/// Returns a JavaScript expression that sends a POST request, as the page's buttons do.
fn post_script(path: &str, body: &str) -> String {
    let options = "method: 'POST', headers: {'Content-Type': 'application/json'}";
    format!("fetch('{path}', {{{options}, body: JSON.stringify({body})}})")
}

/// Returns a JavaScript condition: the caption contains `text`.
fn caption_contains(text: &str) -> String {
    format!("document.querySelector('#caption .said').textContent.includes({text:?})")
}

/// Returns the id of the current leader according to the page, or 0 if there is none.
fn displayed_leader(browser: &Browser) -> usize {
    browser.eval("(Page.fold.leader(Page.run.tape.head) || {id: 0}).id").parse().unwrap()
}

/// Returns a JavaScript condition: exactly `node_count` nodes show the entry with `text` as committed.
fn shown_committed_on(text: &str, node_count: usize) -> String {
    let rows = "[...document.querySelectorAll('#logs tbody tr')]";
    format!("{rows}.filter(r => r.querySelector('.cell.solid[title*=\"{text}\"]')).length === {node_count}")
}

#[test]
#[ignore = "needs chromedriver"]
fn page_shows_leader_and_entries_before_and_after_crash() {
    let (mut cluster, _web, browser) = open_page();
    let first_leader = cluster.wait_for_leader();
    browser.wait_until(&format!("Page.fold.leader(Page.run.tape.head).id === {first_leader}"));
    browser.wait_until(&caption_contains(&format!("node_{first_leader} was elected leader of term")));
    assert!(
        browser
            .eval(&format!("document.querySelector('[data-node=\"{first_leader}\"]').getAttribute('class')"))
            .contains("role-l")
    );
    submit_string(&browser, "SET 5");
    browser.wait_until(&shown_committed_on("SET 5", 3));
    browser.wait_until("document.querySelector('.sends .ok')");
    browser.wait_until("document.querySelector('#verdict').className.includes('good')");

    // Markup in a string is shown as plain text.
    submit_string(&browser, "<img src=x onerror=alert(1)>");
    browser.wait_until(&shown_committed_on("<img src=x", 3));
    assert_eq!(browser.eval("document.images.length"), "0");

    let old_leader = displayed_leader(&browser);
    cluster.kill(old_leader);
    submit_string(&browser, "sent while nobody leads");
    browser.wait_until(&format!("Page.run.tape.head.nodes[{old_leader} - 1].up === false"));
    browser.wait_until(&format!(
        "document.querySelector('[data-node=\"{old_leader}\"]').getAttribute('class').includes('down')"
    ));
    browser.wait_until(&shown_committed_on("sent while nobody leads", 2));
    assert_ne!(displayed_leader(&browser), old_leader);
    browser.wait_until("[...document.querySelectorAll('.sends .ok')].some(s => s.textContent.includes('sent while'))");
    cluster.start_node(old_leader);
    browser.wait_until(&shown_committed_on("sent while nobody leads", 3));

    // Selecting a commit line highlights the lines that caused it. On a busy machine, the string may have been sent
    // twice, so select the leader's first commit of it.
    browser.run_script(
        "const isIt = line => line.kind === 'commit' && line.role === 'LEADER' && line.words.includes('SET 5');
         Page.run.lookAt(Page.run.tape.lines.find(isIt))",
    );
    browser.wait_until("document.querySelector('#ladder tr.focus')");
    for cause in ["appends ", "append \"SET 5\""] {
        browser.wait_until(&format!(
            "[...document.querySelectorAll('#ladder tr.lit')].some(r => r.textContent.includes({cause:?}))"
        ));
    }
    browser.wait_until("document.querySelectorAll('.arrow.lit').length >= 3");
    browser.wait_until("document.querySelector('#detail').textContent.includes('§5.4.2')");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn page_shows_uncommitted_entry_and_earlier_state_and_partition() {
    // The test pauses the followers below. Use long election timeouts, so that the pause can last long enough for a
    // slow browser without causing an election.
    let (_lab, _web, browser) = open_page_with_settings(&VERY_SLOW_TIMERS);
    let old_leader = displayed_leader(&browser);
    browser.run_script("document.getElementById('tab-break').click()");
    browser.wait_until("document.querySelector('#pane-break .segments')");
    // Append one string first, so that the web server finds the leader. The next append then goes directly to the
    // leader, and not to a paused follower.
    submit_string(&browser, "first");
    browser.wait_until(&shown_committed_on("first", 3));
    // Pause both followers for less than an election timeout, so that the leader cannot commit new entries.
    let pauses: Vec<String> = (1..=3)
        .filter(|node| *node != old_leader)
        .map(|node| post_script("admin/fault", &format!("{{node: '{node}', fault: 'pause 3s'}}")))
        .collect();
    let append = post_script("page/append", "{text: 'waits for two'}");
    browser.run_script(&format!("Promise.all([{}]).then(() => {append})", pauses.join(",")));
    browser.wait_until("Page.run.tape.lines.some(l => l.kind === 'append' && l.words.includes('waits for two'))");
    browser.run_script(
        "Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'append' && l.client && l.words.includes('waits for two')))",
    );
    browser.wait_until("document.querySelector('#logs .cell.dashed[title*=\"waits for two\"]')");
    let explains_missing_majority =
        caption_contains("(\"waits for two\") is not committed: it is on 1 of 3 nodes, and needs 2 in total. Missing");
    browser.wait_until(&format!(
        "{explains_missing_majority} && {} && {}",
        caption_contains("(paused)"),
        caption_contains(" at index 3.")
    ));
    // After a click on the entry, the caption explains only that entry.
    browser.run_script("document.querySelector('#logs .cell.dashed[title*=\"waits for two\"]').click()");
    browser.wait_until(&format!("{explains_missing_majority} && !{}", caption_contains(" at index 3.")));
    // The table shows commitIndex, matchIndex and nextIndex. The leader's row has only the first. No line shows
    // whether the leader has sent the entry, so nextIndex is unknown.
    let shows_expected_indexes = "Page.run.state().nodes.every((n, row) => {
        const number = name => document.querySelectorAll('#logs tbody tr')[row].querySelector('td.' + name).textContent;
        return ['commit', 'match', 'next'].map(number).join() === (n.role === 'LEADER' ? '2,–,–' : '2,2,?');
    })";
    browser.wait_until(shows_expected_indexes);
    // The cluster continues and commits the entry, while the page still shows the earlier state.
    browser.wait_until("Page.run.tape.lines.some(l => l.kind === 'commit' && l.words.includes('waits for two'))");
    browser.wait_until("document.querySelector('#newer').textContent.includes('newer line')");
    assert_eq!(browser.eval(&shown_committed_on("waits for two", 0)), "true");
    browser.run_script("document.activeElement.blur()");
    browser.press_keys(END);
    browser.wait_until(&shown_committed_on("waits for two", 3));
    assert_eq!(browser.eval("Page.run.view.pos"), "null");

    // Partition the leader from both followers.
    browser.wait_until("Page.fold.leader(Page.run.tape.head)");
    let old_leader = displayed_leader(&browser);
    browser.run_script(&format!("document.getElementById('tab-break').click(); document.querySelector('#pane-break [aria-label=\"the nodes of one group\"] [data-id=\"{old_leader}\"]').click(); [...document.querySelectorAll('#pane-break button')].find(b => b.textContent === 'Partition').click()"));
    browser.wait_until("document.querySelectorAll('#ring .link.cut').length === 2");
    browser.wait_until(&format!(
        "Page.fold.leader(Page.run.tape.head) && Page.fold.leader(Page.run.tape.head).id !== {old_leader}"
    ));
    browser.run_script(
        "[...document.querySelectorAll('#pane-break button')].find(b => b.textContent === 'Heal all').click()",
    );
    browser.wait_until("document.querySelectorAll('#ring .link.cut').length === 0");
    browser.wait_until("new Set(Page.run.tape.head.nodes.map(n => n.term)).size === 1");

    // Step backwards and forwards with the keyboard.
    browser.run_script("document.activeElement.blur()");
    browser.press_keys(&LEFT.repeat(3));
    browser.wait_until("Page.run.view.pos !== null && document.querySelector('#ladder tr.focus')");
    let position: usize = browser.eval("Page.run.view.pos").parse().unwrap();
    browser.press_keys(RIGHT);
    browser.wait_until(&format!("Page.run.view.pos > {position}"));
    assert!(browser.eval("location.hash").starts_with("#t="));
    browser.press_keys(&TAB.repeat(2));
    assert_ne!(browser.eval("document.activeElement.tagName"), "BODY");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn page_shows_lost_connection_and_resumes_without_gaps() {
    let browser = Browser::start();
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &[]);
    let proxy = Proxy::start(web.address(1));
    browser.open(&proxy.url("/"));
    cluster.append("before the cut");
    browser.wait_until(&shown_committed_on("before the cut", 3));
    browser.run_script("Page.oldest = Page.run.tape.lines[0]");

    proxy.cut();
    cluster.append("during the cut");
    browser.wait_until("document.querySelector('#ladder tr.silence')");
    let lanes = "[...document.querySelectorAll('#ladder tr.silence td.lane')]";
    let is_hatched = "getComputedStyle(cell).backgroundImage.includes('repeating-linear-gradient')";
    assert_eq!(browser.eval(&format!("{lanes}.filter(cell => {is_hatched}).length")), "3");
    assert!(
        browser
            .eval("document.querySelector('#alert').textContent")
            .starts_with("Connection to the cluster lost after ")
    );
    assert_eq!(browser.eval(&shown_committed_on("during the cut", 0)), "true");
    assert_readable_contrast(&browser);

    proxy.repair();
    browser.wait_until(&shown_committed_on("during the cut", 3));
    browser.wait_until("document.querySelector('#alert').hidden && !document.querySelector('#ladder tr.silence')");
    // The page must have resumed instead of starting over, so its first line is still the same object.
    assert_eq!(browser.eval("Page.oldest === Page.run.tape.lines[0]"), "true");
    // Check that the page has neither lost nor duplicated a line: read the lines again from the beginning, and compare.
    browser.run_script("Page.second = []; Page.followNews(news => Page.second.push(...news.lines), () => {})");
    let texts = |lines| format!("{lines}.map(line => line.raw).sort().join('|')");
    browser.wait_until(&format!("Page.second.length && {} === {}", texts("Page.second"), texts("Page.run.tape.lines")));
}

/// If `client cluster` serves the page, the Start button restarts a stopped node. If `client web` serves it, the page
/// offers neither Stop nor Start, and shows the command that restarts a stopped node.
#[test]
#[ignore = "long, needs chromedriver"]
fn start_button_restarts_node_or_shows_command() {
    let browser = Browser::start();
    let (base_port, http_port, dir) =
        (find_free_port_range(3).to_string(), find_free_port_range(3).to_string(), TempDir::new());
    let timer_flags = ["--election-timeout-ms", "1200-2000", "--heartbeat-interval-ms", "150"];
    let port_flags = ["--base-port", &base_port, "--http-base", &http_port];
    let (_cluster, url) = serve_page_in(dir.path(), &[&["cluster", "3"][..], &timer_flags, &port_flags].concat());
    browser.open(&url);
    browser.wait_until("Page.fold.leader(Page.run.tape.head) && Page.run.tape.head.nodes.every(n => n.known && n.up)");
    let click_node_2_and = |action| {
        browser.wait_until("selection.hidden");
        ["node_2: ", action].map(|name| click(&browser, name))
    };
    click_node_2_and("Stop");
    browser.wait_until("document.querySelector('[data-node=\"2\"]').getAttribute('class').includes('down')");
    browser.wait_until(
        "Page.run.tape.lines.some(l => l.kind === 'webLost' && l.peer === 2 && l.why.includes('has exited'))",
    );
    click_node_2_and("Start");
    browser.wait_until("Page.run.tape.lines.filter(l => l.kind === 'start' && l.node === 2).length === 2");
    browser.wait_until("Page.run.tape.head.nodes[1].up && Page.run.tape.head.nodes[1].leader");
    // The page must list the button click as a cause of the node's START line.
    browser.wait_until(
        "Page.run.tape.lines.findLast(l => l.kind === 'start').causes.some(c => c.words === 'start of node_2')",
    );
    browser.wait_until("document.querySelector('#verdict').className.includes('good')");
    assert_no_page_errors(&browser);

    click_node_2_and("Stop");

    // `client web` does not own the node processes, so the page shows the command to type.
    let addresses: Vec<String> =
        (0..3).map(|n| format!("127.0.0.1:{}", base_port.parse::<u16>().unwrap() + n)).collect();
    let docker_case = (&["--published", "12341-12343"][..], "docker container start node_2");
    for (arguments, expected_command) in [(&[][..], "the terminal where you started it"), docker_case] {
        let web = WebServer::start_for_cluster(&addresses.join(","), 3, arguments);
        browser.open(&web.url(1, "/"));
        browser.wait_until("Page.run.tape.head.nodes.length === 3 && Page.run.tape.head.faults");
        for node in ["node_1: ", "node_2: down"] {
            click(&browser, node);
            let buttons = "[...selection.querySelectorAll('button')].filter(at => at.checkVisibility())";
            assert_eq!(browser.eval(&format!("{buttons}.map(at => at.textContent).join()")), "Time out,Cut off");
        }
        browser.wait_until(&format!("document.querySelector('#selection').innerText.includes('{expected_command}')"));
    }
}

/// A browser opens at most six connections to a server, and all tabs share them. The test opens seven more tabs, and
/// submits seven appends that cannot commit yet. Another request must still get through.
#[test]
#[ignore = "long, needs chromedriver"]
fn pending_appends_and_open_tabs_do_not_block_requests() {
    let (mut cluster, _web, browser) = open_page();
    browser.run_script("Page.others = Array.from({length: 7}, () => open(location.href))");
    browser.wait_until("Page.others.every(tab => tab.Page?.run?.tape.lines.length)");
    let leader = displayed_leader(&browser);
    (1..=3).filter(|node| *node != leader).for_each(|node| cluster.kill(node));
    (0..7).for_each(|number| submit_string(&browser, &format!("waits {number}")));
    browser.run_script(&format!("{}.then(() => {{ Page.answered = true }})", post_script("admin/heal", "{}")));
    browser.wait_until("Page.answered");
    (1..=3).filter(|node| *node != leader).for_each(|node| cluster.start_node(node));
    browser.wait_until("Page.run.tape.head.sends.filter(send => send.state === 'ok').length === 7");
    let log = cluster.request(cluster.wait_for_leader(), "log").unwrap_or_default();
    let strings: Vec<&str> = log.iter().filter_map(|line| Some(line.split_once("\"waits ")?.1)).collect();
    assert_eq!(strings, ["0\"", "1\"", "2\"", "3\"", "4\"", "5\"", "6\""], "the strings must keep their order");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn page_fits_phone_screen_and_limits_memory_in_long_runs() {
    let (_lab, _web, browser) = open_page();
    assert_eq!(browser.eval("document.documentElement.scrollHeight <= innerHeight"), "true");
    browser.set_viewport(360, 740);
    browser.wait_until("document.documentElement.scrollWidth <= 360 && innerWidth === 360");
    browser.wait_until("document.querySelector('#ladder tbody tr')");
    browser.set_viewport(1280, 720);
    // Feed in two hours of heartbeat lines, with the lines of node_2 out of order. They must collapse into a few rows.
    browser.run_script(
        "Page.idle = new Page.Tape();
         const beat = (at, node, kind) => ({ at, node, term: 1, role: node === 1 ? 'LEADER' : 'FOLLOWER', kind, peer: 1 });
         for (let at = 0; at < 7200000; at += 2000) {
           Page.idle.add([beat(at + 1, 1, 'beatSent'), beat(at + 3, 3, 'beatHeard')]);
           Page.idle.add([beat(at + 2, 2, 'beatHeard')]);
         }",
    );
    let rows = "Page.idle.rows.filter(row => row.kind === 'beats')";
    browser.wait_until(&format!("{rows}.length <= 3 && {rows}.reduce((sum, row) => sum + row.sent, 0) === 3599"));
    // Feed in 230,000 APPEND lines. The page must limit how much it keeps.
    browser.run_script(
        "Page.big = new Page.Tape();
         for (let batch = 0; batch < 230; batch++) {
           const lines = [];
           for (let n = 0; n < 1000; n++) {
             const at = batch * 1000 + n;
             const id = { i: 1 + Math.floor(at / 5), t: 1 };
             lines.push({ at, node: 1 + n % 5, term: 1, role: 'FOLLOWER', kind: 'append', first: id, last: id, words: '\"x\"', source: 1 });
           }
           Page.big.add(lines);
         }",
    );
    assert_eq!(browser.eval("Page.big.lines.length <= 200000 && Page.big.checkpoints.length <= 102"), "true");
    assert_eq!(browser.eval("Page.big.head.nodes.every(n => n.cells.length <= 300)"), "true");
    // The page collapses bursts of lines, so it needs only a few rows for a thousand lines per second.
    assert_eq!(browser.eval("Page.big.rows.length < 2000"), "true");
    assert_eq!(browser.eval("Page.fold.end(Page.big.stateAt(Page.big.lines.length - 150000).nodes[0]) > 1000"), "true");
    assert_no_page_errors(&browser);
}

/// The accessibility roles of interactive elements.
const INTERACTIVE_ROLES: [&str; 7] = ["button", "textbox", "combobox", "ComboBoxMenuButton", "slider", "tab", "link"];

/// Checks contrast, keyboard navigation, screen reader labels and reduced motion.
#[test]
#[ignore = "long, needs chromedriver"]
fn page_is_accessible() {
    let (_lab, _web, browser) = open_page();
    submit_string(&browser, "SET 5");
    browser.wait_until(&shown_committed_on("SET 5", 3));
    assert_readable_contrast(&browser);
    browser.run_script("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit'))");
    assert_readable_contrast(&browser);
    // Each Raft term has its own colour. Add a sample of every colour, and check the contrast again.
    browser.run_script(
        "const box = document.body.appendChild(Page.make('p'));
         for (let t = 0; t < 8; t++) for (const kind of ['cell solid', 'cell dashed', 'badge']) box.append(Page.make('b', `${kind} t${t}`, `t${t}`))",
    );
    assert_readable_contrast(&browser);
    // No term has a hue near that of failures, or near that of the next term. Term 0 is grey, and has no hue.
    let find_similar_hues = "
        const hue = color => {
            const probe = document.body.lastElementChild;
            probe.style.color = `oklch(from ${color} l c h)`;
            return parseFloat(getComputedStyle(probe).color.split(' ')[2]);
        };
        const isApart = (a, b) => Math.abs(Math.abs(a - b) - 180) <= 120;
        const hues = [...document.querySelectorAll('p > b.badge:not(.t0)')].map(at => hue(getComputedStyle(at).color));
        return hues.map((own, n) => isApart(own, hue('var(--bad)')) && isApart(own, hues.at(n - 1))).join()";
    for theme in ["light", "dark"] {
        browser.emulate_media_feature("prefers-color-scheme", theme);
        assert_eq!(browser.run_script(find_similar_hues), ["true"; 7].join(","), "{theme}");
    }
    assert_eq!(browser.eval("[0, 1, 7, 8, 16, 24].map(Page.termColor).join()"), "0,1,7,1,2,3");
    browser.run_script("document.body.lastElementChild.remove(); Page.run.goLive()");

    // The page replaces the buttons in its tables when their content changes. Wait until it has drawn the live state,
    // in which the leader has both acknowledgements and only heartbeats follow.
    browser.wait_until(
        "[...document.querySelectorAll('#logs td.match')].filter(at => at.textContent === '2').length === 2",
    );
    browser.wait_until("document.querySelector('#ladder tbody tr:last-child .expand')");

    // The Tab key must reach every control, and each control must show a focus outline. Keep the page focused, because
    // the browser draws the outline only then.
    browser.keep_focused();
    browser.run_script(
        "document.activeElement.blur();
         Page.reached = new Set();
         addEventListener('focusin', ({ target: at }) => {
             const halo = at.querySelector('.halo');
             const marked = getComputedStyle(at).outlineStyle !== 'none';
             const seen = marked || (halo && getComputedStyle(halo).stroke !== 'none');
             Page.reached.add(seen ? at : `no mark at ${at.outerHTML}`);
         })",
    );
    browser.press_keys(&TAB.repeat(60));
    let unreached_controls = "[...document.querySelectorAll('button, input, select, [tabindex=\"0\"]')].filter(at => at.getClientRects().length && !at.disabled && at.tabIndex >= 0 && !at.matches('.expand') && !Page.reached.has(at)).map(at => at.outerHTML).join()";
    assert_eq!(browser.eval(unreached_controls), "");
    assert_eq!(browser.eval("[...Page.reached].filter(at => typeof at === 'string').join()"), "");

    assert_eq!(browser.eval("[...Page.reached].some(at => at.matches('.expand'))"), "true");
    // The row of collapsed heartbeats must keep the focus when a new heartbeat updates the row.
    browser.run_script(
        "[...document.querySelectorAll('.expand')].at(-1).focus(); Page.name = document.activeElement.ariaLabel",
    );
    browser.wait_until("document.activeElement.matches('.expand') && document.activeElement.ariaLabel !== Page.name");

    // For screen readers, every control has a name, and tables have headers.
    let mut roles_and_names = Vec::new();
    for (role, name) in browser.accessibility_tree() {
        assert!(!INTERACTIVE_ROLES.contains(&&*role) || !name.trim().is_empty(), "a {role} without a name");
        roles_and_names.push(format!("{role} {name}"));
    }
    let leader = displayed_leader(&browser);
    for expected in [
        format!("button node_{leader}: leader, term 1"),
        "table What each node logged, oldest first. A column for each node.".to_string(),
        "columnheader node_2".to_string(),
        "rowheader stored on".to_string(),
        "slider moment of the run".to_string(),
    ] {
        assert!(roles_and_names.contains(&expected), "{expected:?} is not in {roles_and_names:#?}");
    }
    assert!(
        roles_and_names.iter().any(|name| name.starts_with("cell appends") && name.contains("SET 5")),
        "{roles_and_names:#?}"
    );

    // With reduced motion, there are no transitions and no animated messages.
    let transition_duration = "getComputedStyle(document.querySelector('.node .disc')).transitionDuration";
    let start_playback = "Page.run.goLive(); Page.run.lookAt(Page.run.tape.lines.find(l => l.client)); document.getElementById('play').click()";
    // The messages fly only for a moment, which polling could miss.
    browser.run_script(
        "Page.flown = 0;
         const count = () => { Page.flown += document.querySelectorAll('.flight').length };
         new MutationObserver(count).observe(document.querySelector('.flights'), { childList: true })",
    );
    browser.run_script(start_playback);
    browser.wait_until("Page.flown > 0");
    assert_ne!(browser.eval(transition_duration), "0s");
    browser.emulate_media_feature("prefers-reduced-motion", "reduce");
    assert_eq!(browser.eval(transition_duration), "0s");
    browser.run_script(&format!("Page.flown = 0; {start_playback}"));
    let position: usize = browser.eval("Page.run.view.pos").parse().unwrap();
    browser.wait_until(&format!("Page.run.view.pos > {position} + 4 || Page.run.view.pos === null"));
    assert_eq!(browser.eval("Page.flown"), "0");
    assert_no_page_errors(&browser);
}

//! The page of a saved run: as a file, and with `client web --replay`.

use raft_lab::event::mark::Mark;

use super::*;

#[test]
#[ignore = "long, needs chromedriver"]
fn a_saved_run_opens_from_the_disk_and_shows_the_same_and_so_does_a_replay() {
    let (lab, web, browser) = open_page();
    send(&browser, "kept </script><script>alert(1)</script>");
    browser.wait(&committed("kept", 3));
    browser.wait("document.querySelector('#verdict').className.includes('good')");
    let printed = "Page.run.state().nodes.map(n => [n.id, n.role, n.term, n.commit, n.cells.map(c => c.w)])";
    browser.run("Page.kept = Page.run.tape.lines.length; Page.run.saved().then(text => { Page.file = text; })");
    browser.wait("Page.file");
    let file = browser.value("Page.file");
    let then = printed.replace("Page.run.state()", "Page.run.tape.stateAt(Page.kept)");
    let shown = browser.value(&format!("JSON.stringify({then})"));
    is_clean(&browser);
    let folder = TempDir::new();
    let path = folder.path().join("run.html");
    fs::write(&path, &file).unwrap();
    browser.open(&format!("file://{}", path.display()));
    browser.wait("globalThis.Page?.run && document.querySelector('#mode').textContent === 'saved run'");
    assert_eq!(browser.value(&format!("JSON.stringify({printed})")), shown);
    assert!(browser.value("document.querySelector('#verdict').textContent").contains("No safety violation"));
    assert!(browser.console().is_empty());

    // The same lines as a log, replayed.
    let log = folder.path().join("run.log");
    let lines: Vec<String> = (1..=3).flat_map(|node| lab.lines(node)).collect();
    fs::write(&log, lines.join("\n") + "\n").unwrap();
    drop(web);
    let (_replay, url) = Client::replay(&log);
    browser.open(&url);
    browser.wait("Page.run.tape.lines.length > 10 && document.querySelector('#mode').textContent === 'replay'");
    browser.wait(
        "Page.run.state().nodes.length === 3 && Page.run.state().nodes.some(n => n.cells.some(c => c.w.includes('kept')))",
    );
    browser.wait("document.querySelector('#verdict').className.includes('good')");
    is_clean(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn a_log_with_two_runs_is_named_so_and_its_page_says_that_it_needs_scripts() {
    let browser = Browser::start();
    let folder = TempDir::new();
    let (log, page) = (folder.path().join("run.log"), folder.path().join("run.html"));
    let runs = [include_str!("../logs/lab.log"), include_str!("../../../client/wrong/two-votes.log")];
    fs::write(&log, runs.concat()).unwrap();
    let (_replay, url) = Client::replay(&log);
    browser.open(&url);
    browser.wait("document.querySelector('#verdict .words').textContent.startsWith('2 runs; Violated: one vote')");
    browser.run("Page.run.saved().then(text => { Page.file = text; })");
    browser.wait("Page.file");
    fs::write(&page, browser.value("Page.file")).unwrap();
    browser.run_no_scripts();
    for page in [format!("file://{}", page.display()), url] {
        browser.open(&page);
        let names: Vec<String> = browser.accessible().into_iter().map(|(_, name)| name).collect();
        let says = |words: &str| names.iter().any(|name| name.starts_with(words));
        assert!(says("This page needs JavaScript") && !says("waiting for"), "{page}: {names:?}");
    }
}

/// A saved run is opened at a moment. And a page without any line gets one that names a node without lines, and then
/// others, while somebody scrolls.
#[test]
#[ignore = "long, needs chromedriver"]
fn a_page_that_knows_nothing_yet_draws_nothing_wrong() {
    let browser = Browser::start();
    let folder = TempDir::new();
    let log = folder.path().join("run.log");
    fs::write(&log, include_str!("../logs/lab.log")).unwrap();
    let (_replay, url) = Client::replay(&log);
    browser.open(&url);
    browser.wait("Page.run.tape.lines.length > 10");
    // In one millisecond the leader commits first; later a node commits again what it had before its restart.
    let commits = "Page.run.tape.lines.filter(l => l.kind === 'commit' && l.last.i === 3).map(l => l.role).join()";
    assert_eq!(browser.value(commits), "LEADER,FOLLOWER,FOLLOWER,FOLLOWER");
    let save = |name: &str, lines: &str| {
        browser.run(&format!("Page.file = ''; Page.keep.saved({lines}, null).then(text => {{ Page.file = text; }})"));
        browser.wait("Page.file");
        let path = folder.path().join(name);
        fs::write(&path, browser.value("Page.file")).unwrap();
        format!("file://{}", path.display())
    };
    let (whole, empty) = (save("whole.html", "Page.run.tape.lines"), save("empty.html", "[]"));

    browser.open(&format!("{whole}#t%3D07%3A51%3A51.105%26node%3D2"));
    browser.wait("document.querySelector('#ladder tr.focus')");
    is_clean(&browser);

    browser.open(&empty);
    for (lines, nodes) in [
        ("{ at: 1, node: 1, term: 1, role: 'FOLLOWER', kind: 'beatHeard', peer: 2, raw: '1' }", "2"),
        (
            "{ at: 2, node: 2, term: 2, role: 'CANDIDATE', kind: 'voteSelf', votes: 1, size: 3, raw: '2' },
             { at: 3, node: 3, term: 2, role: 'FOLLOWER', kind: 'granted', pre: false, peer: 2, raw: '3' }",
            "3",
        ),
    ] {
        let scroll = "document.querySelector('#ladder').dispatchEvent(new Event('scroll'))";
        browser.run(&format!("Page.run.tape.add([{lines}]); {scroll}"));
        browser.wait(&format!("document.querySelectorAll('#ring .node').length === {nodes}"));
        assert_eq!(browser.value("document.querySelectorAll('#ladder thead .lane:not(.web)').length"), nodes);
        if nodes == "2" {
            // Node 2 may lead, and may run: no line of its own has come.
            browser.wait(&says("Waiting for the first lines"));
            assert_eq!(browser.value("document.querySelectorAll('#logs .badge')[1].innerText"), "?");
        }
    }
    browser.wait("document.querySelector('.arrow')");
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn two_votes_in_a_term_make_the_page_red_and_both_lines_are_in_the_ladder() {
    let browser = Browser::start();
    let log = Path::new(env!("CARGO_MANIFEST_DIR")).join("client/wrong/two-votes.log");
    let text = fs::read_to_string(&log).unwrap();
    let line = |what: &str| {
        let line = text.lines().find(|line| line.contains(what)).unwrap();
        Mark::strip(line.split_once("| ").unwrap().1)
    };
    let lines = [line("VOTE       granted to node_1"), line("node_2 t1  CANDIDATE VOTE       received from node_3")];
    let (_replay, url) = Client::replay(&log);
    browser.open(&url);
    browser.wait("document.querySelector('#verdict').className.includes('bad')");
    browser.wait(&says("node_2 counted 2 of 3 votes"));
    // It shows the place by itself.
    browser.wait("document.querySelector('#ladder tr.broken.focus')");
    let shown = browser.value("[...document.querySelectorAll('#ladder tr.broken .label')].map(l => l.title).join('|')");
    let verdict = browser.value("document.querySelector('#verdict').textContent");
    for line in lines {
        assert!(shown.contains(line) && verdict.contains(&line[..19]), "{shown}\n{verdict}");
    }
    let place = "row => row.getBoundingClientRect()";
    let ladder = "document.querySelector('#ladder').getBoundingClientRect()";
    browser.wait(&format!(
        "[...document.querySelectorAll('#ladder tr.broken.focus')].map({place}).every(r => r.top > {ladder}.top && r.bottom < {ladder}.bottom)"
    ));
    browser.wait("document.querySelector('#detail .contradiction').textContent.includes('votes for node_1')");
    is_readable(&browser);
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn a_run_of_five_nodes_fits_a_laptop_and_its_lines_are_shown_and_explained_as_they_are() {
    let browser = Browser::start();
    let folder = TempDir::new();
    let (log, columns) = (folder.path().join("run.log"), folder.path().join("run.html"));
    fs::write(&log, include_str!("../logs/five-nodes.log").replace("\"x\"", "\"x  x\"")).unwrap();
    let (_replay, url) = Client::replay(&log);
    browser.open(&url);
    browser.wait("Page.run.tape.head.nodes.length === 5 && document.querySelector('#logs .cell')");
    for (width, height) in [(1366, 625), (1280, 577), (1024, 650), (390, 740)] {
        browser.size(width, height);
        browser.wait(&format!("innerHeight === {height}"));
        let hidden = "[...document.querySelectorAll('#now, #caption .middle, #logs')].filter(box => box.scrollHeight > box.clientHeight)";
        browser.wait(&format!("{hidden}.length === 0"));
    }
    browser.run("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit' && l.words.includes('x  x')))");
    for place in ["#ladder .focus .text", "#detail .raw"] {
        browser.wait(&format!("document.querySelector('{place}').innerText.includes('x  x')"));
    }
    let section = "Page.run.tape.lines.find(l => l.kind === 'denied' && l.pre === PRE)";
    for (pre, expected) in [("true", "thesis §9.6"), ("false", "§5.2")] {
        assert_eq!(browser.value(&format!("Page.meaning.long({}).section", section.replace("PRE", pre))), expected);
    }
    let arguments = ["columns", log.to_str().unwrap(), "--html", columns.to_str().unwrap()];
    assert!(Command::new(program("client")).args(arguments).output().unwrap().status.success());
    // The page of `client columns` shows the nodes and the lines at the same moment, the last, and prints every row.
    browser.open(&format!("file://{}", columns.display()));
    browser.wait("(box => box.scrollTop > 0 && box.scrollTop + box.clientHeight > box.scrollHeight - 24)(ladder)");
    // The changed lines have no right mark.
    browser.wait("document.querySelector('#verdict .words').textContent.includes('INCOMPLETE')");
    browser.run("dispatchEvent(new Event('beforeprint'))");
    let printed = "[...document.querySelectorAll('#ladder .text')].map(text => text.textContent)";
    assert_eq!(browser.value(&format!("{printed}.some(words => words.endsWith('\"x  x\"'))")), "true");
    assert_eq!(
        browser.value("document.querySelectorAll('#ladder tbody tr').length === Page.run.tape.rows.length"),
        "true"
    );
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn a_node_whose_name_does_not_resolve_is_unreachable_and_may_be_running() {
    let browser = Browser::start();
    let folder = TempDir::new();
    let start = |node| format!("12:00:00.000 node_{node} t0  FOLLOWER  START      node_{node} of 3, x, new disk\n");
    let offline = "12:00:01.000 node_1 t0  FOLLOWER  PEER       node_2 offline: 10.0.0.2:1: connection refused\n\
                   12:00:02.000 node_1 t0  FOLLOWER  PEER       node_3 offline: node_3:1: its name does not resolve\n";
    let log = folder.path().join("run.log");
    fs::write(&log, [1, 2, 3].map(start).concat() + offline).unwrap();
    let (_replay, url) = Client::replay(&log);
    browser.open(&url);
    browser.wait("Page.run.tape.lines.some(line => line.peer === 3)");
    browser.run("Page.run.lookAt(Page.run.tape.lines.find(line => line.peer === 3))");
    let notes = "[...document.querySelectorAll('.node')].map(node => node.textContent).join('|')";
    browser.wait(&format!("/node_2[^|]*down 1.*node_3[^|]*unreachable/.test({notes})"));
    let trouble = browser.value("Page.why.blocker(Page.run.tape.head)");
    assert!(trouble.starts_with("Only 1 of 3 nodes is reachable"), "{trouble}");
}

//! Tests that the page (the web UI) is stable: controls stay in place, failed requests and malformed updates are
//! reported, links to a timestamp work, and log lines are shown unaltered.
//!
//! `#ladder` is the table of log lines, and `#logs` is the table of each node's Raft log entries. The page polls
//! `/page/news` for updates, and stores the received log lines in `Page.run.tape`.

use super::*;

/// A script that returns the controls that have moved. Its first run for each window width and selected tab records the
/// positions in `Page.places`, and later runs compare with them. It ignores `#ladder` and `#logs`, which scroll as new
/// lines arrive.
const FIND_MOVED_CONTROLS: &str = "return new Promise(done => setTimeout(() => {
    const found = [...document.querySelectorAll('button, a, input, select, [role=button]')]
        .filter(at => at.getClientRects().length && !at.closest('#ladder, #logs'))
        .map(at => {
            const { x, y, width, height } = (at.querySelector('.disc') || at).getBoundingClientRect();
            const name = at.id || (at.ariaLabel || at.textContent).split(':')[0];
            return [`${at.parentNode.ariaLabel} ${name}`, [x, y, width, height].map(Math.round).join()];
        });
    const look = `${innerWidth} ${document.querySelector('[aria-selected=true]').id}`;
    const known = (Page.places ??= {})[look] ??= {};
    const moved = found.filter(([name, place]) => (known[name] ??= place) !== place);
    done(moved.map(([name, place]) => `${look}: ${name} ${known[name]} -> ${place}\\n`).join(''));
}, 200))";

#[track_caller]
fn assert_no_control_moved(browser: &Browser, situation: &str) {
    for (width, height) in [(390, 740), (853, 480), (1280, 720)] {
        browser.set_viewport(width, height);
        browser.wait_until(&format!("innerWidth === {width}"));
        for tab in ["do", "break"] {
            browser.run_script(&format!("document.getElementById('tab-{tab}').click()"));
            assert_eq!(browser.run_script(FIND_MOVED_CONTROLS), "", "controls moved in this situation: {situation}");
        }
    }
}

#[test]
#[ignore = "long, needs chromedriver"]
fn controls_keep_their_position_when_state_changes() {
    let browser = Browser::start();
    let mut cluster = TestCluster::start_with(5, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &[]);
    let proxy = Proxy::start(web.address(1));
    browser.open(&proxy.url("/"));
    browser.wait_until("Page.fold.leader(Page.run.state()) && Page.run.state().nodes.every(n => n.known && n.up)");
    click(&browser, "node_2: ");
    assert_no_control_moved(&browser, "initial layout");
    // Make sure that the script has found the controls, because otherwise the test would pass trivially.
    assert!(browser.eval("Object.keys(Page.places['1280 tab-break']).length").parse::<usize>().unwrap() > 35);

    browser.run_script(
        "[...document.querySelectorAll('#pane-break button')].find(b => b.textContent === 'Partition').click()",
    );
    browser.wait_until("document.querySelector('#outcome').textContent.startsWith('Choose the nodes')");
    assert_no_control_moved(&browser, "a message is shown");
    for text in ["a", "b", "a long string that does not fit in its place, wherever that may be"] {
        submit_string(&browser, text);
    }
    browser.wait_until("document.querySelectorAll('.sends .ok').length === 3");
    assert_no_control_moved(&browser, "three strings were appended");
    click(&browser, "node_2: ");
    for node in [4, 2, 5] {
        cluster.kill(node);
        browser.wait_until(&format!("document.querySelector('.down[data-node=\"{node}\"]')"));
        assert_no_control_moved(&browser, "a node is down");
    }
    submit_string(&browser, "waits");
    browser.wait_until(&caption_contains("Only 2 of 5 nodes are up."));
    assert_no_control_moved(&browser, "no majority");
    proxy.cut();
    browser.wait_until("!document.querySelector('#alert').hidden");
    assert_no_control_moved(&browser, "connection lost");
}

/// `#ladder` and `#logs` normally update and scroll as new lines arrive. They must stand still while the pointer moves
/// over them, because the user may be about to click on a row.
#[test]
#[ignore = "long, needs chromedriver"]
fn tables_freeze_while_pointer_moves_over_them() {
    let (_cluster, _web, browser) = open_page();
    submit_string(&browser, "before");
    browser.wait_until(&shown_committed_on("before", 3));
    browser.run_script(
        "const boxes = [...document.querySelectorAll('#ladder, #logs')];
         Page.aim = setInterval(() => boxes.forEach(box => box.dispatchEvent(new Event('pointermove'))), 50);
         return new Promise(done => setTimeout(done, 200))",
    );
    let scroll_top = browser.eval("document.querySelector('#ladder').scrollTop");
    submit_string(&browser, "meanwhile");
    browser.wait_until("document.querySelectorAll('.sends .ok').length === 2");
    assert_eq!(browser.eval(&shown_committed_on("meanwhile", 0)), "true");
    assert_eq!(browser.eval("document.querySelector('#ladder').scrollTop"), scroll_top);
    browser.run_script("clearInterval(Page.aim)");
    browser.wait_until(&shown_committed_on("meanwhile", 3));
    browser.wait_until(&format!("document.querySelector('#ladder').scrollTop > {scroll_top}"));
}

/// Requests can fail even on localhost: Chromium cancels all of them when a Docker container starts or stops
/// (`ERR_NETWORK_CHANGED`).
#[test]
#[ignore = "long, needs chromedriver"]
fn page_reports_and_retries_failed_requests() {
    let (_cluster, web, browser) = open_page();
    // The page loads only page.js and page.css, so the cases below cover all of its files.
    let loaded_file_count =
        "performance.getEntriesByType('resource').filter(file => file.initiatorType !== 'fetch').length";
    assert_eq!(browser.eval(loaded_file_count), "2");
    for (blocked, path) in [
        (&["*/page.js*"][..], "/"),
        (&["*/page.css*"], "/"),
        (&["*/page.js*", "*/page.css*"], "/"),
        (&["*/page/news"], "/"),
        (&["*/page/play"], "/#figure8"),
    ] {
        browser.open("about:blank");
        browser.block_urls(blocked);
        browser.open(&web.url(1, path));
        browser.wait_until("/tries again|Reconnecting/.test(document.body.innerText)");
        browser.block_urls(&[]);
        browser.wait_until(
            "!/tries again|Reconnecting/.test(document.body.innerText) && document.querySelector('#ring .node')",
        );
        // The body is a grid only if the style sheet has loaded.
        assert_eq!(browser.eval("getComputedStyle(document.body).display"), "grid", "{blocked:?}");
    }
}

/// A script that passes each update from `/page/news` through the global function `change`.
pub const INTERCEPT_UPDATES: &str = "const real = fetch;
    globalThis.fetch = async (...given) => {
        const answer = await real(...given);
        if (given[0] !== 'page/news') return answer;
        const news = await change(await answer.json());
        return { ok: true, json: async () => news };
    };";

#[test]
#[ignore = "long, needs chromedriver"]
fn page_reports_malformed_update_and_continues() {
    let browser = Browser::start();
    browser.add_init_script(&format!("{INTERCEPT_UPDATES} globalThis.change = news => news;"));
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &[]);
    browser.open(&web.url(1, "/"));
    browser.wait_until("Page.fold.leader(Page.run.state()) && document.querySelector('#mode').textContent === 'live'");
    let malformed_line =
        "{ at: Page.run.tape.head.at, node: 1, term: 1, role: 'LEADER', kind: 'append', raw: 'a line of tomorrow' }";
    // Each case has a malformed JSON member for the next update, and a condition that must hold after that update.
    for (malformed_member, expected_condition) in [
        ("verdict: '{'".to_string(), "true"),
        (format!("lines: [{malformed_line}]"), "Page.run.tape.lines.some(l => l.text === 'a line of tomorrow')"),
    ] {
        browser.run_script("document.querySelector('#alert').textContent = ''");
        browser.run_script(&format!(
            "change = news => {{ change = later => later; return {{ ...news, {malformed_member} }} }}"
        ));
        browser
            .wait_until("document.querySelector('#alert').textContent.startsWith('Part of the page may be missing')");
        browser.wait_until(expected_condition);
        // The page must still process updates. The start of the member's name makes the string unique for each case.
        let text = format!("after {}", &malformed_member[..5]);
        submit_string(&browser, &text);
        browser.wait_until(&shown_committed_on(&text, 3));
    }
}

#[test]
#[ignore = "long, needs chromedriver"]
fn timestamp_link_opens_its_line_or_reports_it_missing() {
    let browser = Browser::start();
    // The page receives the first 100 lines immediately, and the rest only after the test sets the global `goesOn`.
    browser.add_init_script(&format!(
        "{INTERCEPT_UPDATES} let rest = null;
         globalThis.change = async news => {{
             if (!rest) {{
                 rest = news.lines.splice(100);
                 return {{ ...news, more: true }};
             }}
             while (!globalThis.goesOn) await new Promise(done => setTimeout(done, 20));
             return {{ ...news, lines: rest }};
         }}"
    ));
    let dir = TempDir::new();
    let log = dir.path().join("run.log");
    fs::write(&log, include_str!("../logs/lab.log")).unwrap();
    let (_replay, url) = serve_replay(&log);
    let mode_is = |text: &str| format!("document.querySelector('#mode').textContent === '{text}'");
    let (last_timestamp, first_entry) = ("07:52:38.170&node=3", "document.querySelector('#logs .cell')");
    // Each case has the timestamp in the link, a user action while the lines load, and the expected final state.
    for (timestamp, user_action, expected_condition) in [
        (last_timestamp, "", "Page.run.view.focus?.raw.startsWith('07:52:38.170 node_3')"),
        // The node logged two lines in this millisecond, and the link selects the second.
        (
            "07:52:35.159&node=3&line=2",
            "",
            "Page.run.view.focus?.kind === 'commit' && location.hash.endsWith('&line=2')",
        ),
        (
            "06:00:00.000",
            "",
            "document.querySelector('.missing')?.textContent.startsWith('06:00:00.000, the moment of the link, is not here')",
        ),
        // If the user selects something else while the lines load, the page does not jump to the timestamp.
        (
            last_timestamp,
            "scrub.value = 9; scrub.dispatchEvent(new Event('input'))",
            "Page.run.view.focus === Page.run.tape.lines[Page.run.tape.rows[9].b]",
        ),
        (last_timestamp, &format!("{first_entry}.click()"), "Page.run.view.entry && !Page.run.view.focus"),
    ] {
        browser.open("about:blank");
        browser.open(&format!("{url}#t={timestamp}"));
        browser.wait_until(&format!("Page.run.tape.lines.length === 100 && {}", mode_is("catching up")));
        assert_eq!(browser.eval("Boolean(Page.run.view.focus || document.querySelector('.missing'))"), "false");
        browser.wait_until(first_entry);
        browser.run_script(&format!("{user_action}; goesOn = true"));
        browser.wait_until(&format!("{} && {expected_condition}", mode_is("replay")));
    }
    assert_no_page_errors(&browser);
}

/// Checks two notices: that a link's timestamp was not found, and the result of reading a key.
#[test]
#[ignore = "long, needs chromedriver"]
fn updates_keep_notices_and_new_run_resets_view() {
    let browser = Browser::start();
    browser.add_init_script(&format!("{INTERCEPT_UPDATES} globalThis.change = news => news;"));
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &[]);
    browser.open(&web.url(1, "/#t=00:00:00.000"));
    browser.wait_until("document.querySelector('#detail .missing')");
    browser.run_script("Page.missed = document.querySelector('#detail .missing')");
    browser.run_script(
        "document.querySelector('.keys input').value = 'k'; document.querySelector('.keys [type=button]').click()",
    );
    let shows_read_result = "document.querySelector('#outcome').textContent.startsWith('no such key')";
    browser.wait_until(shows_read_result);
    let follower = leader % 3 + 1;
    cluster.kill(follower);
    browser.wait_until(&format!("document.querySelector('.down[data-node=\"{follower}\"]')"));
    assert_eq!(browser.eval(shows_read_result), "true");
    assert_eq!(browser.eval("Page.missed.isConnected"), "true");
    browser.run_script("document.querySelector('#live').click()");
    browser.wait_until("!document.querySelector('#detail .missing') && document.querySelector('#live').disabled");

    // Step back from the live view, and then imitate a new run with `resumed: false`. The page must return to the live
    // view, and scroll with new lines again.
    browser.run_script("Page.run.step(-1)");
    browser.wait_until("location.hash.startsWith('#t=')");
    browser.run_script("change = news => { change = later => later; return { ...news, resumed: false }; }");
    browser.wait_until("Page.run.view.pos === null && location.hash === ''");
    (0..5).for_each(|number| submit_string(&browser, &format!("string {number}")));
    // The page lists only the last three requests.
    browser.wait_until("document.querySelectorAll('.sends .ok').length === 3");
    browser.wait_until(
        "(box => box.scrollTop > 0 && box.scrollTop + box.clientHeight > box.scrollHeight - 24)(document.querySelector('#ladder'))",
    );
}

/// Safari throws an exception after 100 URL changes within 30 s. Holding an arrow key must not reach that limit.
#[test]
#[ignore = "long, needs chromedriver"]
fn url_updates_respect_browser_rate_limit() {
    let browser = Browser::start();
    browser.add_init_script(
        "globalThis.left = 100;
         for (const name of ['replaceState', 'pushState']) {
             const real = history[name];
             history[name] = function (...given) {
                 if (--left < 0) throw new DOMException('more than 100 times per 30 seconds', 'SecurityError');
                 return real.apply(this, given);
             };
         }",
    );
    let dir = TempDir::new();
    let log = dir.path().join("run.log");
    fs::write(&log, include_str!("../logs/loopback.log")).unwrap();
    let (_replay, url) = serve_replay(&log);
    browser.open(&url);
    browser.wait_until("Page.run.tape.rows.length > 150 && document.querySelector('#ladder tbody tr')");
    browser.press_keys(&LEFT.repeat(130));
    browser.wait_until("Page.run.tape.rowOf(Page.run.view.pos - 1) === Page.run.tape.rows.length - 131");
    browser.wait_until("location.hash.startsWith(`#t=${Page.clock(Page.run.view.focus.at)}`)");

    // Open a story, which reloads the page. The old page also has three nodes, so wait for the class `play`, which only
    // the new page has.
    browser.delay_frames();
    browser.open(&format!("{url}#lab+3"));
    browser.wait_until("document.body?.matches('.play') && globalThis.Page?.run?.state().nodes.length === 3");
    // Change the story while no URL changes are left. The page must update the URL as soon as that is allowed again.
    browser.run_script("left = 0; document.querySelector('#ring .clock').dispatchEvent(new Event('click'))");
    browser.wait_until("document.querySelectorAll('.message').length === 2");
    browser.run_script("left = 100");
    browser.wait_until("location.hash === '#story.lab.3..timer.1'");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn right_to_left_strings_keep_order_and_are_not_translated() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let (log, html_file) = (dir.path().join("run.log"), dir.path().join("run.html"));
    let command = "put \"k\" \"אלף\" \"בית\"";
    fs::write(&log, include_str!("../logs/five-nodes.log").replace("\"x\"", command)).unwrap();
    let arguments = ["columns", log.to_str().unwrap(), "--html", html_file.to_str().unwrap()];
    assert!(clean_command(binary_path("client")).args(arguments).output().unwrap().status.success());
    let html = fs::read_to_string(&html_file).unwrap();
    assert!(html.contains("put <bdi>\"k\"</bdi> <bdi>\"אלף\"</bdi> <bdi>\"בית\"</bdi>\n"));

    browser.open(&file_url(&html_file));
    browser.wait_until("document.querySelector('#ladder thead th')?.textContent === 'time (UTC)'");
    browser
        .run_script("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit' && l.words.startsWith('put')))");
    for selector in ["#ladder .focus .text", "#detail .raw", "#detail .cause"] {
        browser.wait_until(&format!("document.querySelector('{selector}')"));
        let strings = format!("[...document.querySelectorAll('{selector}')][0].querySelectorAll('bdi')");
        let visual_order = format!(
            "[...{strings}].filter(s => s.textContent[0] === '\"').map(s => [s.getBoundingClientRect().left, s.textContent]).sort((a, b) => a[0] - b[0]).map(s => s[1]).join(' ')"
        );
        assert_eq!(browser.eval(&visual_order), "\"k\" \"אלף\" \"בית\"", "{selector}");
        assert_eq!(
            browser
                .eval(&format!("Boolean(document.querySelector('{selector}').closest('[translate=no].notranslate'))")),
            "true"
        );
    }
    // Copying the text yields the original log line.
    assert_eq!(browser.eval("document.querySelector('#detail .raw').textContent === Page.run.view.focus.raw"), "true");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn only_the_live_page_reloads_after_the_back_forward_cache() {
    let (_cluster, web, browser) = open_page();
    // The browser announces a reload at once, with the event `navigate`.
    let reloads = |persisted: bool| {
        browser.run_script(&format!(
            "let reloads = false;
             navigation.onnavigate = event => {{ reloads = event.navigationType === 'reload'; event.preventDefault() }};
             dispatchEvent(new PageTransitionEvent('pageshow', {{ persisted: {persisted} }}));
             navigation.onnavigate = null;
             return String(reloads)"
        ))
    };
    assert_eq!([reloads(false), reloads(true)], ["false", "true"]);

    browser.open("about:blank");
    browser.open(&web.url(1, "/#start"));
    browser.wait_until("document.querySelector('#ring .node')");
    assert_eq!(reloads(true), "false");
}

//! Tests the page (the web UI) of `client play`, where the user delivers each message by hand. The page stores the
//! story (`src/tools/play/mod.rs`) in the URL fragment.

use super::*;

pub const SPACE: &str = " ";
const DELETE: &str = "\u{e017}";
const PAGE_UP: &str = "\u{e00e}";
const PAGE_DOWN: &str = "\u{e00f}";

/// A JavaScript expression for the story's text above the ring.
pub const STORY_TEXT: &str = "document.querySelector('#story').innerText";

const MENU_TEXT: &str = "document.querySelector('#menu').innerText";

const IN_FLIGHT_AND_LOST_ARROWS: &str =
    "['waiting', 'stub'].map(kind => document.querySelectorAll(`.arrow.${kind}`).length).join()";

/// Starts `client play`, and opens its page with the URL fragment `fragment`.
pub fn open_story(browser: &Browser, fragment: &str) -> KillOnDrop {
    let (client, url) = serve_page(&["play", "--http-base", &free_port().to_string()]);
    browser.open(&url.replace("#three-nodes", fragment));
    browser.wait_until("document.querySelector('#ring .node')");
    client
}

/// Returns a JavaScript condition that is true if the messages in flight are drawn as `symbols`. `?` is RequestVote,
/// `+` is AppendEntries, `♥` is a heartbeat, and `✓` is a positive reply.
pub fn message_symbols_are(symbols: &str) -> String {
    format!("[...document.querySelectorAll('.message text')].map(t => t.textContent).join('') === '{symbols}'")
}

/// Clicks the first visible control whose accessible name or text starts with `name`.
pub fn click(browser: &Browser, name: &str) {
    let element = format!(
        "[...document.querySelectorAll('button, a, [role=button]')].find(b => b.getClientRects().length && (b.ariaLabel || b.textContent).startsWith('{name}'))"
    );
    browser.wait_until(&element);
    browser
        .run_script(&format!("{element}.dispatchEvent(new MouseEvent('click', {{bubbles: true, cancelable: true}}))"));
}

/// Presses Tab until the focus is on a control whose accessible name or text starts with `name`.
#[track_caller]
pub fn tab_to(browser: &Browser, name: &str) {
    let focused_name = "(document.activeElement.ariaLabel || document.activeElement.textContent)";
    for _ in 0..80 {
        browser.press_keys(TAB);
        if browser.eval(&format!("document.activeElement !== document.body && {focused_name}.startsWith('{name}')"))
            == "true"
        {
            return;
        }
    }
    panic!("the Tab key does not reach {name:?}");
}

/// Waits until playback has stopped and the story shows `text`.
#[track_caller]
fn wait_for_pause_with_text(browser: &Browser, text: &str) {
    browser.wait_until(&format!("!Page.run.player.playing && {STORY_TEXT}.includes('{text}')"));
}

#[test]
#[ignore = "needs chromedriver"]
fn clicks_deliver_messages_and_back_button_undoes_them() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#three-nodes");
    assert!(browser.eval(STORY_TEXT).contains("Click Run to let time pass"));
    assert_eq!(
        browser.eval("document.querySelector('#other').hidden"),
        "true",
        "the link to the live run must be hidden"
    );
    for text in ["Figure 8", "Lost request", "Two of five", "make a node delete a log entry", "client/docs/raft.md"] {
        assert!(browser.eval(MENU_TEXT).contains(text), "{text}");
    }
    click(&browser, "Time out node_1");
    browser.wait_until(&message_symbols_are("??"));
    assert_eq!(browser.eval("Page.run.tape.lines.findLast(line => line.node === 1).role"), "CANDIDATE");
    assert_eq!(browser.eval("document.querySelector('#menu').checkVisibility()"), "false");
    assert_eq!(browser.eval(IN_FLIGHT_AND_LOST_ARROWS), "2,0");
    click(&browser, "node_1 to node_2");
    browser.wait_until(&message_symbols_are("?✓"));
    assert_eq!(browser.eval("location.hash"), "#story.lab.3.pre-vote_3Doff..timer.1..deliver.1-to-2");
    click(&browser, "Deliver all");
    browser.wait_until("Page.fold.leader(Page.run.state())?.id === 1");
    click(&browser, "Append");
    browser.wait_until(&message_symbols_are("++"));
    assert_eq!(browser.eval(IN_FLIGHT_AND_LOST_ARROWS), "2,0", "messages in flight must not be drawn as lost");
    assert!(browser.eval("location.hash").ends_with("..deliver..append.1._22SET.5_22"));
    // Select the first commit, and copy a link to it. The link must omit the commands after that commit.
    browser.run_script("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit'))");
    click(&browser, "Save");
    click(&browser, "Copy a link to this moment");
    browser.wait_until(
        "document.querySelector('#pane-keep .outcome').textContent.endsWith('_3Doff..timer.1..deliver.1-to-2..deliver')",
    );
    browser.run_script("history.go(-3)");
    browser.wait_until(&message_symbols_are("??"));
    browser.run_script("Page.old = true; location.reload()");
    browser.wait_until(&format!("globalThis.Page?.run && !Page.old && {}", message_symbols_are("??")));
    browser.run_script("history.forward()");
    browser.wait_until(&message_symbols_are("?✓"));
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn story_is_playable_by_keyboard_and_hides_quiz_answer() {
    let browser = Browser::start();
    let story = "#%23+All+stand.;lab+3+pre-vote=off;timer+1;timer+2;timer+3;?+Who+wins%3F+|+nobody+yet+|+node_1+|+all;\
                 deliver;%23+Each+has+voted+for+itself.;timer+3;deliver";
    let _client = open_story(&browser, story);
    browser.press_keys(SPACE);
    wait_for_pause_with_text(&browser, "Who wins?");
    // While the question is open, nothing on the page may reveal the answer.
    assert_eq!(browser.eval("document.querySelector('#verdict').checkVisibility({visibilityProperty: true})"), "false");
    assert_eq!(browser.eval("Page.run.tape.lines.at(-1).words"), "? Who wins?");
    assert_eq!(browser.eval("document.querySelector('#caption').innerText"), "");
    assert_eq!(browser.eval("document.body.innerHTML.includes('| nobody')"), "false");
    assert_eq!(
        browser.eval("[...document.querySelectorAll('#story .buttons button')].map(b => b.textContent).join()"),
        "all,nobody yet,node_1"
    );
    tab_to(&browser, "node_1");
    browser.press_keys(ENTER);
    wait_for_pause_with_text(&browser, "Each has voted for itself.");
    assert!(browser.eval(STORY_TEXT).contains("Incorrect. The answer is: nobody yet."));
    assert_readable_contrast(&browser);
    let unnamed_control = browser
        .accessibility_tree()
        .into_iter()
        .find(|(role, name)| INTERACTIVE_ROLES.contains(&&**role) && name.trim().is_empty());
    assert_eq!(unnamed_control, None);
    // The focus has moved from the answers to the Continue button.
    assert_eq!(browser.eval("document.activeElement.textContent"), "Continue");
    browser.press_keys(SPACE);
    browser.wait_until("!Page.run.player.playing && Page.fold.leader(Page.run.state())?.id === 3");

    // The story has ended, so deliver further messages by hand. After each delivery, the focus moves to the next
    // message.
    tab_to(&browser, "Heartbeat from node_3");
    browser.press_keys(ENTER);
    browser.wait_until(&message_symbols_are("♥♥"));
    tab_to(&browser, "node_3 to node_1");
    browser.press_keys(ENTER);
    browser.wait_until(&message_symbols_are("♥✓"));
    assert_eq!(browser.eval("document.activeElement.ariaLabel"), "node_3 to node_2: heartbeat, term 2");
    browser.press_keys(DELETE);
    browser.wait_until(&message_symbols_are("✓"));
    assert!(browser.eval("location.hash").ends_with("..timer.3..deliver.3-to-1..drop.3-to-2"));
    assert_eq!(browser.eval("document.activeElement.ariaLabel"), "node_1 to node_3: acknowledgement, term 2");
    tab_to(&browser, "Drop, or cut");
    browser.press_keys(ENTER);
    tab_to(&browser, "cut the link between node_1 and node_2");
    browser.press_keys(ENTER);
    browser.wait_until("document.querySelector('#ring .link.cut')");
    assert_eq!(browser.eval("document.activeElement.ariaLabel"), "heal the link between node_1 and node_2");
    assert_no_page_errors(&browser);
}

/// Plays the story of Figure 8 in the Raft paper, and then deviates from it by hand. The letters (b) to (e) refer to
/// the parts of that figure.
#[test]
#[ignore = "long, needs chromedriver"]
fn figure_8_story_fits_phone_and_can_branch() {
    let browser = Browser::start();
    browser.set_viewport(360, 740);
    let _client = open_story(&browser, "#figure8");
    browser.run_script("document.querySelector('#speed').value = 'real'");
    assert_readable_contrast(&browser);
    let bottom_edge_of =
        |selector: &str| format!("document.querySelector('{selector}').getBoundingClientRect().bottom");
    let mut pause_count = 0;
    while browser.eval(&format!("{STORY_TEXT}.includes('Next story: ')")) == "false" {
        let is_ring_on_screen =
            format!("scrollY === 0 && {} < {}", bottom_edge_of("#ring"), "document.querySelector('footer').offsetTop");
        assert_eq!(browser.eval(&is_ring_on_screen), "true", "pause {pause_count}: the text or the ring is off screen");
        assert_eq!(browser.eval("document.documentElement.scrollWidth"), "360");
        let ring_bottom = bottom_edge_of("#ring");
        assert_eq!(
            browser.eval(&format!("(Page.ring ??= {ring_bottom}) === {ring_bottom}")),
            "true",
            "pause {pause_count}: the ring has moved"
        );
        browser.run_script("Page.stop = Page.run.view.pos");
        let has_question = browser.eval("Boolean(document.querySelector('#story .buttons button'))") == "true";
        click(&browser, if has_question { "no, it is from an earlier term" } else { "Continue" });
        browser.wait_until("!Page.run.player.playing && Page.run.view.pos > Page.stop");
        pause_count += 1;
    }
    assert_eq!(pause_count, 14);
    assert_eq!(browser.eval("document.querySelector('#logs .lost').title"), "2@2 no-op");
    // In part (d), the entry at index 2 has been overwritten, although a majority had stored it.
    let terms_at_index_2 = "Page.run.state().nodes.slice(1).map(n => Page.fold.cell(n, 2).t).join()";
    assert_eq!(browser.eval(terms_at_index_2), "3,3,3,3");
    assert!(browser.eval(STORY_TEXT).contains("Next story: "));
    click(&browser, "Try it");
    browser.wait_until(&format!("{STORY_TEXT}.includes('(e) ') && {terms_at_index_2} === '2,2,2,3'"));
    browser.run_script("history.back()");
    browser.wait_until(&format!("location.hash === '#figure8' && {terms_at_index_2} === '3,3,3,3'"));
    // A message must be at least 24 px wide, so that it can be tapped.
    click(&browser, "Show the controls");
    click(&browser, "Heartbeat from node_5");
    browser.wait_until("document.querySelector('.message .touch')?.getBoundingClientRect().width >= 24");

    // Go back to (b) and time out a node by hand. This creates a modified story without the later commands.
    browser.run_script("history.back()");
    browser.wait_until("location.hash === '#figure8' && Page.run.view.pos === Page.run.tape.lines.length");
    browser.run_script("Page.run.lookAt(Page.run.tape.lines.find(l => l.words?.startsWith('# (b)')))");
    click(&browser, "Show the controls");
    click(&browser, "Time out node_3");
    browser.wait_until(&format!("{STORY_TEXT}.includes('(modified)') && Page.run.tape.lines.at(-1).node === 3"));
    let hash = browser.eval("location.hash");
    assert!(hash.ends_with("..timer.3") && hash.contains("_28b_29") && !hash.contains("Is.it.committed"), "{hash}");
    browser.run_script("history.back()");
    browser.wait_until(&format!("location.hash === '#figure8' && {STORY_TEXT}.includes('(b) node_5 has crashed')"));

    // Go to the question in (c), and reach (e) by delivering all messages instead of answering. The page must still
    // show the answer for (c), although the entry is now committed.
    let question = "Page.run.tape.lines.find(l => l.words?.startsWith('? (c)'))";
    browser.wait_until(question);
    browser.run_script(&format!("Page.run.lookAt({question})"));
    click(&browser, "Show the controls");
    click(&browser, "Deliver all");
    browser.wait_until(&format!(
        "{STORY_TEXT}.includes('Is it committed? The answer was: no, it is from an earlier term')"
    ));
    assert_eq!(browser.eval("Page.run.state().nodes[0].commit"), "3");
    assert_no_page_errors(&browser);
}

/// The key/value assignment asks for two screenshots per exercise. The built-in story must pause at both states.
#[test]
#[ignore = "long, needs chromedriver"]
fn exercise_stories_pause_at_required_screenshots() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    // Lists each node's role (`L`, `F`, `C`, or `×` if it is down), term and log. Uncommitted strings are in brackets.
    let displayed_node_states = "[...document.querySelectorAll('#logs tbody tr')].map(row => [row.querySelector('.badge').textContent,
        ...[...row.querySelectorAll('.string')].map(at => at.matches('.solid *') ? at.innerText : `[${at.innerText}]`)].join(' ')).join(', ')";
    let nodes_with_same_log =
        |roles_and_terms: [&str; 5], strings: &str| roles_and_terms.map(|node| format!("{node} {strings}")).join(", ");
    for (story, expected_screenshots) in [
        (
            "Lost request",
            [
                "L t1 one [two], F t1 one, F t1 one, F t1 one, F t1 one".to_string(),
                nodes_with_same_log(["F t2", "L t2", "F t2", "F t2", "F t2"], "one three"),
            ],
        ),
        (
            "Two of five",
            [
                nodes_with_same_log(["× t1", "× t1", "× t1", "C t4", "F t4"], "with a majority"),
                nodes_with_same_log(["F t5", "F t5", "F t5", "L t5", "F t5"], "with a majority"),
            ],
        ),
    ] {
        click(&browser, story);
        browser.wait_until(&format!("{STORY_TEXT}.startsWith('{story}')"));
        for (ordinal, expected) in ["first", "second"].into_iter().zip(expected_screenshots) {
            while !browser.eval(STORY_TEXT).contains(&format!("its {ordinal} screenshot")) {
                assert_eq!(
                    browser.run_script(super::projector::GO_TO_NEXT_PAUSE),
                    "true",
                    "{story} ends before its {ordinal} screenshot"
                );
            }
            assert_eq!(browser.eval(displayed_node_states), expected);
        }
        click(&browser, "all stories");
    }

    // Perform the steps of the "Lost request" exercise (question 2 of the key/value assignment) by hand.
    click(&browser, "Five nodes, as in the paper");
    browser.wait_until("Page.run.state().nodes.length === 5");
    for name in ["Time out node_1", "Deliver all", "Append"] {
        click(&browser, name);
    }
    browser.wait_until(&message_symbols_are("++++"));
    for name in ["Drop all", "node_1: leader", "Stop"] {
        click(&browser, name);
    }
    browser.wait_until(&format!(
        "{displayed_node_states} === '× t1 [SET 5], F t1, F t1, F t1, F t1' && {}",
        message_symbols_are("")
    ));

    // The cell of a write shows its values. Short values fit even on a phone.
    browser.set_viewport(390, 844);
    for (writes, expected) in [
        (["put 1 a old", "put 1 a lost", "append-to 1 zone1:temp 26"], "[old] [lost] [+26]"),
        (["put 1 a é ü", r#"put 1 "a \"b" "\"c""#, r#"put 1 a """#], r#"[é, ü] ["c] [""]"#),
    ] {
        let story = format!("lab 3;timer 1;deliver;{}", writes.join(";"));
        browser.run_script(&format!("location.hash = {story:?}.split(';').map(encodeURIComponent).join(';')"));
        browser.wait_until(&format!("{displayed_node_states} === 'L t1 {expected}, F t1, F t1'"));
        browser.wait_until("[...document.querySelectorAll('.string')].every(at => at.scrollWidth <= at.clientWidth)");
    }
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn safety_verdict_is_hidden_until_requested() {
    let browser = Browser::start();
    // This link has its question before the run.
    let links = include_str!("../../released/links.txt");
    let link = links.split_whitespace().find(|link| link.starts_with("story._23.What.is.wrong_3F.1")).unwrap();
    let _client = open_story(&browser, &format!("#{link}"));
    assert_eq!(browser.eval("document.querySelector('#verdict').checkVisibility({visibilityProperty: true})"), "false");
    assert_eq!(browser.eval("document.querySelectorAll('#ladder .broken').length"), "0");
    assert_readable_contrast(&browser);
    click(&browser, "Show the safety check");
    browser.wait_until("document.querySelector('#verdict.bad')?.checkVisibility({visibilityProperty: true})");
    browser.wait_until("document.querySelector('#ladder tr.focus.broken')");
    browser.wait_until("document.querySelector('#detail').textContent.includes('It contradicts')");
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn level_shows_move_count_and_saves_result() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#levels");
    let is_verdict_visible = "document.querySelector('#verdict').checkVisibility({visibilityProperty: true})";
    click(&browser, "4. Twins");
    browser.wait_until(&format!("{STORY_TEXT}.includes('Goal: elect two leaders')"));
    assert_eq!(browser.eval(is_verdict_visible), "false", "a visible verdict would reveal the solution");
    // The level's `goal` command contains the minimum number of moves, 6. It must stay hidden until the level is
    // solved.
    assert_eq!(browser.eval("document.querySelector('#ladder').innerText.includes('goal 6')"), "false");
    for node in ["node_1", "node_2", "node_3"] {
        click(&browser, &format!("Time out {node}"));
    }
    browser.wait_until(&format!("{STORY_TEXT}.includes('3 moves so far.')"));
    let shows_bug_explanation = format!("{STORY_TEXT}.includes('The bug: a node votes twice in one term.')");
    assert_eq!(browser.eval(&shows_bug_explanation), "false");
    browser.wait_until(&caption_contains("Several candidates in term 1"));
    click(&browser, "Deliver all");
    browser.wait_until(&format!("/Solved in .* moves. The minimum is 6./.test({STORY_TEXT})"));
    browser.wait_until(is_verdict_visible);
    browser.wait_until(&shows_bug_explanation);
    browser.wait_until(&caption_contains(" leaders: node_"));
    assert_readable_contrast(&browser);
    click(&browser, "Copy the link");
    browser.wait_until(&format!("{STORY_TEXT}.includes('#story._23.Twins')"));
    browser.run_script("history.back()");
    browser.wait_until(&format!("{STORY_TEXT}.includes('3 moves so far.')"));
    browser.wait_until(&format!("!{is_verdict_visible}"));
    click(&browser, "Undo");
    browser.wait_until(&format!("{STORY_TEXT}.includes('2 moves so far.')"));
    browser.run_script("Page.run.step(-1)");
    click(&browser, "Go to the end");
    click(&browser, "Start again");
    browser
        .wait_until(&format!("!{STORY_TEXT}.includes('so far') && {STORY_TEXT}.includes('Goal: elect two leaders')"));
    click(&browser, "all puzzles");
    browser.wait_until(&format!("/Twins ✓ \\d+ moves/.test({MENU_TEXT})"));
    assert_eq!(browser.eval(&format!("{MENU_TEXT}.match(/✓/g).length")), "1");
    assert!(browser.eval(MENU_TEXT).starts_with("Solve a puzzle"));
    assert_readable_contrast(&browser);
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn invalid_link_is_reported_and_link_text_is_escaped() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#lab+3;timer+1;frobnicate;timer+2");
    browser.wait_until(&format!("{STORY_TEXT}.includes('line 3, \"frobnicate\": unknown command')"));
    // The commands before the invalid line have run, and the user can continue from there.
    browser.wait_until(&message_symbols_are("??"));
    click(&browser, "Deliver all");
    browser.wait_until(&format!("Page.fold.leader(Page.run.state()) && !{STORY_TEXT}.includes('frobnicate')"));
    assert_eq!(browser.eval("location.hash"), "#story.lab.3..timer.1..deliver");

    browser.run_script("location.hash = '#lab+3;%E0%A4%A'");
    browser
        .wait_until(&format!("{STORY_TEXT}.includes('This link is damaged') && Page.run.state().nodes.length === 3"));

    let stories = ["# IMAGE;lab 3;timer 1;deliver;append 1 \"IMAGE\"", "lab 3;? IMAGE | IMAGE | b", "lab 3;IMAGE"];
    for (number, story) in stories.iter().enumerate() {
        // Put the story's number into the markup. Otherwise the wait below could match the previous story's text.
        let image = format!("<img src=x onerror=alert({number})>");
        let story = story.replace("IMAGE", &image);
        browser.run_script(&format!("location.hash = {story:?}.split(';').map(encodeURIComponent).join(';')"));
        browser.wait_until(&format!("document.querySelector('main').innerText.includes('{image}')"));
        assert_eq!(browser.eval("document.images.length"), "0", "{story}");
    }
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn selecting_claim_shows_result_and_matching_log_line() {
    let browser = Browser::start();
    let append_commands = "append+1+a;deliver;".repeat(4);
    let claims = "see+1:+LEADER+STATE;never+1:+LEADER+STATE";
    let _client = open_story(&browser, &format!("#lab+3;timer+1;deliver;{append_commands}{claims};timer+1;drop+1~2"));
    let claim_symbols = "[...document.querySelectorAll('#ladder .k-claim .dot')].map(dot => dot.textContent).join('')";
    browser.wait_until(&format!("{claim_symbols} === '✓✗'"));
    assert_eq!(
        browser.eval("Page.run.tape.lines.at(-1).words"),
        "drop 1->2",
        "the story must continue after a failed claim"
    );
    assert!(browser.eval(STORY_TEXT).contains("This claim does not hold: never 1: LEADER STATE"));
    for name in ["holds", "does not hold"] {
        assert!(
            browser.accessibility_tree().iter().any(|(_, accessible_name)| accessible_name == name),
            "no element has the accessible name {name:?}"
        );
    }
    assert_readable_contrast(&browser);

    // Both claims match the line "becomes leader", which is far above them. Selecting a claim must scroll to that line.
    let is_matching_line_visible = "[...document.querySelectorAll('#ladder tr.decides')].some(row => {
        const [line, ladder] = [row, document.querySelector('#ladder')].map(one => one.getBoundingClientRect());
        return row.textContent.includes('becomes leader') && line.top > ladder.top && line.bottom < ladder.bottom;
    })";
    browser.run_script("document.querySelector('#ladder .k-claim').click()");
    browser.wait_until(is_matching_line_visible);
    browser.wait_until("document.querySelector('#detail').textContent.includes('This holds.')");
    browser.press_keys(RIGHT);
    browser.wait_until("document.querySelector('#ladder tr.focus .k-claim.fails')");
    assert_eq!(browser.eval(is_matching_line_visible), "false");
    browser.press_keys(ENTER);
    browser.wait_until(is_matching_line_visible);
    browser.wait_until(
        "document.querySelector('#detail').textContent.includes('This does not hold: found a matching line: ')",
    );

    // The user's next command is inserted after the selected claim.
    click(&browser, "Deliver all");
    browser.wait_until("location.hash.endsWith('..never.1_3A.LEADER.STATE..deliver')");
    assert_no_page_errors(&browser);
}

/// Page Down and Page Up are the keys that a presentation remote sends.
#[test]
#[ignore = "needs chromedriver"]
fn page_keys_step_through_story_and_stop_at_end() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#story.lab.3.._23.One..timer.1.._23.Two..deliver.1-to-2");
    browser.run_script("document.querySelector('#speed').value = 'real'");
    wait_for_pause_with_text(&browser, "One");
    browser.press_keys(PAGE_DOWN);
    wait_for_pause_with_text(&browser, "Two");
    browser.press_keys(PAGE_UP);
    wait_for_pause_with_text(&browser, "One");
    browser.press_keys(PAGE_DOWN);
    wait_for_pause_with_text(&browser, "Two");
    let is_at_end = "Page.run.view.pos === Page.run.tape.lines.length && !Page.run.player.playing";
    browser.press_keys(SPACE);
    browser.wait_until(is_at_end);
    for key in [SPACE, PAGE_DOWN] {
        browser.press_keys(key);
        assert_eq!(browser.eval(is_at_end), "true");
    }
    // On a focused `<summary>`, the space key expands the section instead of controlling playback.
    browser.run_script("document.querySelector('#pane-play summary').focus()");
    browser.press_keys(SPACE);
    browser.wait_until("document.querySelector('#pane-play details').open");
    assert_eq!(browser.eval(is_at_end), "true");
    assert_no_page_errors(&browser);
}

/// Chat, wiki and mail programs may percent-encode a link, and the link must still work. So must links in the format of
/// an earlier version. The story contains the literal text `%3B`, to check that a link is decoded only once.
#[test]
#[ignore = "needs chromedriver"]
fn plain_percent_encoded_and_legacy_links_open_same_story() {
    let browser = Browser::start();
    let story = "lab 3 pre-vote=off\ntimer 1\ndeliver 1->2\nappend 1 \"it's 100% (mine); a~b ü%3B\"\n# node_1 leads: is *->2 a-to-b?";
    let (dir, port) = (TempDir::new(), free_port().to_string());
    let file = dir.path().join("story.txt");
    fs::write(&file, story).unwrap();
    let (_client, url) = serve_page(&["play", "--http-base", &port, file.to_str().unwrap()]);
    let (base_url, link) = url.split_once('#').unwrap();
    assert!(link.ends_with(char::is_alphanumeric), "{link}");
    let percent_encode = |text: &str, escaped_chars: &str| {
        text.chars()
            .map(|c| if escaped_chars.contains(c) { format!("%{:02X}", c as u32) } else { c.to_string() })
            .collect()
    };
    let reserved_encoded: String = percent_encode(link, ";+~'!()*:=&,");
    assert_eq!(reserved_encoded, link, "the link must not contain reserved characters");
    let fully_encoded: String = percent_encode(link, "-_.");
    let legacy_link = "lab+3+pre-vote=off;timer+1;deliver+1~2;append+1+'it%27s+100%25+(mine)%3B+a%7Eb+%C3%BC%253B';\
               %23+node_1+leads:+is+*~2+a-to-b%3F";
    for link in [link, &fully_encoded, legacy_link] {
        browser.open("about:blank");
        browser.open(&format!("{base_url}#{link}"));
        browser.wait_until("globalThis.Page?.run && document.querySelector('#ring .node')");
        browser.wait_until("Page.run.tape.lines.at(-1)?.kind === 'story'");
        let commands = "Page.run.tape.lines.filter(l => l.kind === 'story').map(l => l.words).join('\\n')";
        let appended_string = "Page.run.tape.lines.find(l => l.kind === 'send').words";
        let actual = format!("{}\n{}", browser.eval(commands), browser.eval(appended_string));
        let expected = "lab 3 pre-vote=off\ntimer 1\ndeliver 1->2\n# node_1 leads: is *->2 a-to-b?\n\"it's 100% (mine); a~b ü%3B\"";
        assert_eq!(actual, expected, "{link}");
    }
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn user_can_switch_between_live_run_and_story() {
    let (_cluster, web, browser) = open_page();
    let mode_is =
        |mode: &str| format!("globalThis.Page?.run && document.querySelector('#mode').textContent === '{mode}'");
    click(&browser, "Play it yourself");
    browser.wait_until(&format!("globalThis.Page?.run && {STORY_TEXT}.includes('Click Run to let time pass')"));
    browser.wait_until("Page.run.state().nodes.length === 3");
    click(&browser, "Back to the live run");
    browser.wait_until(&format!("{} && Page.fold.leader(Page.run.tape.head)", mode_is("live")));
    // A link to a story also works on the page of a live run.
    browser.open(&web.url(1, "/#lab+5;timer+2"));
    browser.wait_until(&format!("globalThis.Page?.run && {}", message_symbols_are("????")));
    click(&browser, "Back to the live run");
    browser.wait_until(&format!("{} && Page.fold.leader(Page.run.tape.head)", mode_is("live")));
    assert_no_page_errors(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn entry_that_was_not_sent_gets_no_arrow() {
    let browser = Browser::start();
    // The leader sends no further entry until its no-op is acknowledged. One RequestVote is still in flight too.
    let election = "#story.lab.3.pre-vote_3Doff..timer.1..deliver.1-to-2..deliver.2-to-1";
    let _client = open_story(&browser, &format!("{election}..append.1.x"));
    assert_eq!(browser.eval(IN_FLIGHT_AND_LOST_ARROWS), "3,0");

    click(&browser, "Drop all");
    browser.wait_until(&format!("{IN_FLIGHT_AND_LOST_ARROWS} === '0,3'"));
}

//! Play: a person moves each message of a story, whose lines the address holds.

use super::*;

const SPACE: &str = " ";
const DELETE: &str = "\u{e017}";
const PAGE_UP: &str = "\u{e00e}";
const PAGE_DOWN: &str = "\u{e00f}";

/// The words above the ring.
pub const STORY: &str = "document.querySelector('#story').innerText";

const MENU: &str = "document.querySelector('#menu').innerText";

/// The page of `client play`, with this story on it.
pub fn open_story(browser: &Browser, story: &str) -> Client {
    let (client, url) = Client::start(&["play", "--http-base", &free_port().to_string()]);
    browser.open(&url.replace("#start", story));
    browser.wait("document.querySelector('#ring .node')");
    client
}

/// The messages that wait on the ring.
pub fn signs(signs: &str) -> String {
    format!("[...document.querySelectorAll('.message text')].map(t => t.textContent).join('') === '{signs}'")
}

/// Clicks what has this name for a screen reader, or these words.
pub fn click(browser: &Browser, name: &str) {
    let found = format!(
        "[...document.querySelectorAll('button, a, [role=button]')].find(b => b.getClientRects().length && (b.ariaLabel || b.textContent).startsWith('{name}'))"
    );
    browser.wait(&found);
    browser.run(&format!("{found}.dispatchEvent(new MouseEvent('click', {{bubbles: true, cancelable: true}}))"));
}

/// Presses Tab until the keyboard is at what has this name.
#[track_caller]
fn tab_to(browser: &Browser, name: &str) {
    let at = "(document.activeElement.ariaLabel || document.activeElement.textContent)";
    for _ in 0..80 {
        browser.press(TAB);
        if browser.value(&format!("document.activeElement !== document.body && {at}.startsWith('{name}')")) == "true" {
            return;
        }
    }
    panic!("the Tab key does not reach {name:?}");
}

/// The page has stopped playing, with these words.
#[track_caller]
fn stops_with(browser: &Browser, words: &str) {
    browser.wait(&format!("!Page.run.player.playing && {STORY}.includes('{words}')"));
}

#[test]
#[ignore = "needs chromedriver"]
fn the_first_minute_each_message_waits_for_a_click_and_the_browser_goes_back() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    assert!(browser.value(STORY).contains("Click Run to let time pass"));
    assert_eq!(browser.value("document.querySelector('#other').hidden"), "true", "there is no run to go back to");
    for words in ["Figure 8", "Lost request", "Two of five", "make a node delete a log entry", "Find the bug"] {
        assert!(browser.value(MENU).contains(words), "{words}");
    }
    click(&browser, "Time out node_1");
    browser.wait(&signs("??"));
    assert_eq!(browser.value("document.querySelector('#menu').checkVisibility()"), "false");
    let arrows = "['waiting', 'stub'].map(kind => document.querySelectorAll(`.arrow.${kind}`).length).join()";
    assert_eq!(browser.value(arrows), "0,0");
    click(&browser, "node_1 to node_2");
    browser.wait(&signs("?✓"));
    assert_eq!(browser.value("location.hash"), "#story.lab.3..timer.1..deliver.1-to-2");
    click(&browser, "Deliver all");
    browser.wait("Page.fold.leader(Page.run.state())?.id === 1");
    click(&browser, "Append");
    browser.wait(&signs("++"));
    assert_eq!(browser.value(arrows), "2,0", "a message that waits is not drawn as lost");
    assert!(browser.value("location.hash").ends_with("..deliver..append.1._22SET.5_22"));
    // A link to this moment leaves out what comes later.
    browser.run("Page.run.lookAt(Page.run.tape.lines.find(l => l.kind === 'commit'))");
    click(&browser, "Save");
    click(&browser, "Copy a link to this moment");
    browser.wait(
        "document.querySelector('#pane-keep .outcome').textContent.endsWith('#story.lab.3..timer.1..deliver.1-to-2..deliver')",
    );
    browser.run("history.go(-3)");
    browser.wait(&signs("??"));
    browser.run("Page.old = true; location.reload()");
    browser.wait(&format!("globalThis.Page?.run && !Page.old && {}", signs("??")));
    browser.run("history.forward()");
    browser.wait(&signs("?✓"));
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn a_story_is_played_by_keyboard_alone_and_its_question_does_not_give_the_answer_away() {
    let browser = Browser::start();
    let story = "#%23+All+stand.;lab+3+pre-vote=off;timer+1;timer+2;timer+3;?+Who+wins%3F+|+nobody+yet+|+node_1+|+all;\
                 deliver;%23+Each+has+voted+for+itself.;timer+3;deliver";
    let _client = open_story(&browser, story);
    browser.press(SPACE);
    stops_with(&browser, "Who wins?");
    assert_eq!(
        browser.value("document.querySelector('#verdict').checkVisibility({visibilityProperty: true})"),
        "false"
    );
    assert_eq!(browser.value("Page.run.tape.lines.at(-1).words"), "? Who wins?");
    assert_eq!(browser.value("document.querySelector('#caption').innerText"), "");
    assert_eq!(browser.value("document.body.innerHTML.includes('| nobody')"), "false");
    assert_eq!(
        browser.value("[...document.querySelectorAll('#story .buttons button')].map(b => b.textContent).join()"),
        "all,nobody yet,node_1"
    );
    tab_to(&browser, "node_1");
    browser.press(ENTER);
    stops_with(&browser, "Each has voted for itself.");
    assert!(browser.value(STORY).contains("Incorrect. The answer is: nobody yet."));
    is_readable(&browser);
    let nameless =
        browser.accessible().into_iter().find(|(role, name)| ACTS.contains(&&**role) && name.trim().is_empty());
    assert_eq!(nameless, None);
    // The keyboard is where the answers were, at the button that goes on.
    assert_eq!(browser.value("document.activeElement.textContent"), "Continue");
    browser.press(SPACE);
    browser.wait("!Page.run.player.playing && Page.fold.leader(Page.run.state())?.id === 3");

    // From here on by hand. Where a message is gone, the next Enter is for the next one.
    tab_to(&browser, "Heartbeat from node_3");
    browser.press(ENTER);
    browser.wait(&signs("♥♥"));
    tab_to(&browser, "node_3 to node_1");
    browser.press(ENTER);
    browser.wait(&signs("♥✓"));
    assert_eq!(browser.value("document.activeElement.ariaLabel"), "node_3 to node_2: heartbeat, term 2");
    browser.press(DELETE);
    browser.wait(&signs("✓"));
    assert!(browser.value("location.hash").ends_with("..timer.3..deliver.3-to-1..drop.3-to-2"));
    assert_eq!(browser.value("document.activeElement.ariaLabel"), "node_1 to node_3: acknowledgement, term 2");
    tab_to(&browser, "Drop, or cut");
    browser.press(ENTER);
    tab_to(&browser, "cut the link between node_1 and node_2");
    browser.press(ENTER);
    browser.wait("document.querySelector('#ring .link.cut')");
    assert_eq!(browser.value("document.activeElement.ariaLabel"), "heal the link between node_1 and node_2");
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn figure_8_is_read_on_a_phone_with_the_words_beside_the_ring_and_what_if_begins_another_story() {
    let browser = Browser::start();
    browser.size(360, 740);
    let _client = open_story(&browser, "#figure8");
    browser.run("document.querySelector('#speed').value = 'real'");
    is_readable(&browser);
    let bottom = |selector: &str| format!("document.querySelector('{selector}').getBoundingClientRect().bottom");
    let mut stops = 0;
    while browser.value(&format!("{STORY}.includes('Next story: ')")) == "false" {
        let seen = format!("scrollY === 0 && {} < {}", bottom("#ring"), "document.querySelector('footer').offsetTop");
        assert_eq!(browser.value(&seen), "true", "stop {stops}: the words or the ring are out of sight");
        assert_eq!(browser.value("document.documentElement.scrollWidth"), "360");
        let ring = bottom("#ring");
        assert_eq!(
            browser.value(&format!("(Page.ring ??= {ring}) === {ring}")),
            "true",
            "stop {stops}: the ring moves"
        );
        browser.run("Page.stop = Page.run.view.pos");
        let asks = browser.value("Boolean(document.querySelector('#story .buttons button'))") == "true";
        click(&browser, if asks { "no, it is from an earlier term" } else { "Continue" });
        browser.wait("!Page.run.player.playing && Page.run.view.pos > Page.stop");
        stops += 1;
    }
    assert_eq!(stops, 6);
    assert_eq!(browser.value("document.querySelector('#logs .lost').title"), "2@2 no-op");
    // (d): the entry that was on a majority is gone.
    let kept = "Page.run.state().nodes.slice(1).map(n => Page.fold.cell(n, 2).t).join()";
    assert_eq!(browser.value(kept), "3,3,3,3");
    assert!(browser.value(STORY).contains("Next story: "));
    click(&browser, "Try it");
    browser.wait(&format!("{STORY}.includes('(e) ')"));
    assert_eq!(browser.value(kept), "2,2,2,3");
    browser.run("history.back()");
    browser.wait(&format!("location.hash === '#figure8' && {kept} === '3,3,3,3'"));
    // A finger needs 24 px.
    click(&browser, "Heartbeat from node_5");
    browser.wait("document.querySelector('.message .touch')?.getBoundingClientRect().width >= 24");

    // The same story up to (b); there node_5 stands for election and not node_1.
    browser.run("history.back()");
    browser.wait("location.hash === '#figure8' && Page.run.view.pos === Page.run.tape.lines.length");
    browser.run("Page.run.lookAt(Page.run.tape.lines.find(l => l.words?.startsWith('# (b)')))");
    click(&browser, "Time out node_3");
    browser.wait(&format!("{STORY}.includes('(modified)') && Page.run.tape.lines.at(-1).node === 3"));
    let hash = browser.value("location.hash");
    assert!(hash.ends_with("..timer.3") && hash.contains("_28b_29") && !hash.contains("Is.it.committed"), "{hash}");
    browser.run("history.back()");
    browser.wait(&format!("location.hash === '#figure8' && {STORY}.includes('(b) node_5 has crashed')"));

    // (e): the question is answered, though the log has changed since.
    let question = "Page.run.tape.lines.find(l => l.words?.startsWith('? (c)'))";
    browser.wait(question);
    browser.run(&format!("Page.run.lookAt({question})"));
    click(&browser, "Deliver all");
    browser.wait(&format!("{STORY}.includes('Is it committed? The answer was: no, it is from an earlier term')"));
    assert_eq!(browser.value("Page.run.state().nodes[0].commit"), "3");
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn the_exercises_of_the_course_stop_where_it_asks_for_a_screenshot() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    // Each node: its role and term, and its strings. Those that are not committed are in brackets.
    let logs = "[...document.querySelectorAll('#logs tbody tr')].map(row => [row.querySelector('.badge').textContent,
        ...[...row.querySelectorAll('.string')].map(at => at.matches('.solid *') ? at.innerText : `[${at.innerText}]`)].join(' ')).join(', ')";
    let all = |nodes: [&str; 5], strings: &str| nodes.map(|node| format!("{node} {strings}")).join(", ");
    for (story, screenshots) in [
        (
            "Lost request",
            [
                "L t1 one [two], F t1 one, F t1 one, F t1 one, F t1 one".to_string(),
                all(["F t2", "L t2", "F t2", "F t2", "F t2"], "one three"),
            ],
        ),
        (
            "Two of five",
            [
                all(["× t1", "× t1", "× t1", "C t4", "F t4"], "with a majority"),
                all(["F t5", "F t5", "F t5", "L t5", "F t5"], "with a majority"),
            ],
        ),
    ] {
        click(&browser, story);
        browser.wait(&format!("{STORY}.startsWith('{story}')"));
        for (which, shown) in ["first", "second"].into_iter().zip(screenshots) {
            while !browser.value(STORY).contains(&format!("its {which} screenshot")) {
                assert_eq!(browser.run(super::hall::NEXT), "true", "{story} ends before its {which} screenshot");
            }
            assert_eq!(browser.value(logs), shown);
        }
        click(&browser, "all stories");
    }

    // Question 2 by hand.
    click(&browser, "Five nodes, as in the paper");
    browser.wait("Page.run.state().nodes.length === 5");
    for name in ["Time out node_1", "Deliver all", "Append"] {
        click(&browser, name);
    }
    browser.wait(&signs("++++"));
    for name in ["Drop all", "node_1: leader", "Stop"] {
        click(&browser, name);
    }
    browser.wait(&format!("{logs} === '× t1 [SET 5], F t1, F t1, F t1, F t1' && {}", signs("")));
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn the_judge_waits_until_the_reader_asks_and_then_shows_the_lines() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#wrong-1");
    assert_eq!(
        browser.value("document.querySelector('#verdict').checkVisibility({visibilityProperty: true})"),
        "false"
    );
    assert_eq!(browser.value("document.querySelectorAll('#ladder .broken').length"), "0");
    is_readable(&browser);
    click(&browser, "Show the safety check");
    browser.wait("document.querySelector('#verdict.bad')?.checkVisibility({visibilityProperty: true})");
    browser.wait("document.querySelector('#ladder tr.focus.broken')");
    browser.wait("document.querySelector('#detail').textContent.includes('It contradicts')");
    is_clean(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn a_level_counts_the_moves_and_keeps_what_was_reached() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#levels");
    let verdict = "document.querySelector('#verdict').checkVisibility({visibilityProperty: true})";
    click(&browser, "4. Twins");
    browser.wait(&format!("{STORY}.includes('Goal: elect two leaders')"));
    assert_eq!(browser.value(verdict), "false", "the judge would name the broken rule");
    // The number is no help before the goal is reached.
    assert_eq!(browser.value("document.querySelector('#ladder').innerText.includes('goal 6')"), "false");
    for node in ["node_1", "node_2", "node_3"] {
        click(&browser, &format!("Time out {node}"));
    }
    browser.wait(&format!("{STORY}.includes('3 moves so far.')"));
    let lesson = format!("{STORY}.includes('The bug: a node votes twice in one term.')");
    assert_eq!(browser.value(&lesson), "false");
    browser.wait(&says("Several candidates in term 1"));
    click(&browser, "Deliver all");
    browser.wait(&format!("/Solved in .* moves. The minimum is 6./.test({STORY})"));
    browser.wait(verdict);
    browser.wait(&lesson);
    browser.wait(&says(" leaders: node_"));
    is_readable(&browser);
    click(&browser, "Copy the link");
    browser.wait(&format!("{STORY}.includes('#story._23.Twins')"));
    browser.run("history.back()");
    browser.wait(&format!("{STORY}.includes('3 moves so far.')"));
    browser.wait(&format!("!{verdict}"));
    click(&browser, "Undo");
    browser.wait(&format!("{STORY}.includes('2 moves so far.')"));
    browser.run("Page.run.step(-1)");
    click(&browser, "Go to the end");
    click(&browser, "Start again");
    browser.wait(&format!("!{STORY}.includes('so far') && {STORY}.includes('Goal: elect two leaders')"));
    click(&browser, "all levels");
    browser.wait(&format!("/Twins ✓ \\d+ moves/.test({MENU})"));
    assert_eq!(browser.value(&format!("{MENU}.match(/✓/g).length")), "1");
    assert!(browser.value(MENU).starts_with("Solve a level"));
    is_readable(&browser);
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn a_link_that_is_wrong_says_where_and_no_text_of_a_link_is_markup() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#lab+3;timer+1;frobnicate;timer+2");
    browser.wait(&format!("{STORY}.includes('line 3, \"frobnicate\": unknown command')"));
    // What stands before it is there, and goes on.
    browser.wait(&signs("??"));
    click(&browser, "Deliver all");
    browser.wait(&format!("Page.fold.leader(Page.run.state()) && !{STORY}.includes('frobnicate')"));
    assert_eq!(browser.value("location.hash"), "#story.lab.3..timer.1..deliver");

    browser.run("location.hash = '#lab+3;%E0%A4%A'");
    browser.wait(&format!("{STORY}.includes('This link is damaged') && Page.run.state().nodes.length === 3"));

    let stories = ["# IMAGE;lab 3;timer 1;deliver;append 1 \"IMAGE\"", "lab 3;? IMAGE | IMAGE | b", "lab 3;IMAGE"];
    for (number, story) in stories.iter().enumerate() {
        // Each story has its own text, so that the page of the previous one does not end the wait.
        let image = format!("<img src=x onerror=alert({number})>");
        let story = story.replace("IMAGE", &image);
        browser.run(&format!("location.hash = {story:?}.split(';').map(encodeURIComponent).join(';')"));
        browser.wait(&format!("document.querySelector('main').innerText.includes('{image}')"));
        assert_eq!(browser.value("document.images.length"), "0", "{story}");
    }
    is_clean(&browser);
}

#[test]
#[ignore = "needs chromedriver"]
fn a_claim_is_a_tick_or_a_cross_and_leads_to_the_line_that_decides_it() {
    let browser = Browser::start();
    let append = "append+1+a;deliver;".repeat(4);
    let claims = "see+1:+LEADER+STATE;never+1:+LEADER+STATE";
    let _client = open_story(&browser, &format!("#lab+3;timer+1;deliver;{append}{claims};timer+1;drop+1~2"));
    let signs = "[...document.querySelectorAll('#ladder .k-claim .dot')].map(dot => dot.textContent).join('')";
    browser.wait(&format!("{signs} === '✓✗'"));
    assert_eq!(browser.value("Page.run.tape.lines.at(-1).words"), "drop 1->2", "the story goes on");
    assert!(browser.value(STORY).contains("This claim does not hold: never 1: LEADER STATE"));
    for name in ["holds", "does not hold"] {
        assert!(browser.accessible().iter().any(|(_, known)| known == name), "a screen reader does not hear {name:?}");
    }
    is_readable(&browser);

    // It stands far above them.
    let in_sight = "[...document.querySelectorAll('#ladder tr.decides')].some(row => {
        const [line, ladder] = [row, document.querySelector('#ladder')].map(one => one.getBoundingClientRect());
        return row.textContent.includes('becomes leader') && line.top > ladder.top && line.bottom < ladder.bottom;
    })";
    browser.run("document.querySelector('#ladder .k-claim').click()");
    browser.wait(in_sight);
    browser.wait("document.querySelector('#detail').textContent.includes('This holds.')");
    browser.press(RIGHT);
    browser.wait("document.querySelector('#ladder tr.focus .k-claim.fails')");
    assert_eq!(browser.value(in_sight), "false");
    browser.press(ENTER);
    browser.wait(in_sight);
    browser
        .wait("document.querySelector('#detail').textContent.includes('This does not hold: found a matching line: ')");

    // What the reader does next comes after the claim.
    click(&browser, "Deliver all");
    browser.wait("location.hash.endsWith('..never.1_3A.LEADER.STATE..deliver')");
    is_clean(&browser);
}

/// It sends Page Down and Page Up.
#[test]
#[ignore = "needs chromedriver"]
fn a_presenters_remote_goes_through_a_story_and_its_end_is_the_end() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#story.lab.3.._23.One..timer.1.._23.Two..deliver.1-to-2");
    browser.run("document.querySelector('#speed').value = 'real'");
    stops_with(&browser, "One");
    browser.press(PAGE_DOWN);
    stops_with(&browser, "Two");
    browser.press(PAGE_UP);
    stops_with(&browser, "One");
    browser.press(PAGE_DOWN);
    stops_with(&browser, "Two");
    let end = "Page.run.view.pos === Page.run.tape.lines.length && !Page.run.player.playing";
    browser.press(SPACE);
    browser.wait(end);
    for key in [SPACE, PAGE_DOWN] {
        browser.press(key);
        assert_eq!(browser.value(end), "true");
    }
    // On a list that opens the space key opens it.
    browser.run("document.querySelector('#pane-play summary').focus()");
    browser.press(SPACE);
    browser.wait("document.querySelector('#pane-play details').open");
    assert_eq!(browser.value(end), "true");
    is_clean(&browser);
}

/// A link goes through chats, wikis and mail programs. Those of an earlier version are decoded as they were then, once.
#[test]
#[ignore = "needs chromedriver"]
fn a_link_opens_its_story_however_it_was_pasted_and_so_does_an_old_one() {
    let browser = Browser::start();
    let story = "lab 3 pre-vote=off\ntimer 1\ndeliver 1->2\nappend 1 \"it's 100% (mine); a~b ü%3B\"\n# node_1 leads: is *->2 a-to-b?";
    let (folder, port) = (TempDir::new(), free_port().to_string());
    let file = folder.path().join("story.txt");
    fs::write(&file, story).unwrap();
    let (_client, url) = Client::start(&["play", "--http-base", &port, file.to_str().unwrap()]);
    let (page, link) = url.split_once('#').unwrap();
    assert!(link.ends_with(char::is_alphanumeric), "{link}");
    let coded = |text: &str, signs: &str| {
        text.chars().map(|c| if signs.contains(c) { format!("%{:02X}", c as u32) } else { c.to_string() }).collect()
    };
    let percent: String = coded(link, ";+~'!()*:=&,");
    assert_eq!(percent, link, "nothing in it needs a code");
    let every: String = coded(link, "-_.");
    let old = "lab+3+pre-vote=off;timer+1;deliver+1~2;append+1+'it%27s+100%25+(mine)%3B+a%7Eb+%C3%BC%253B';\
               %23+node_1+leads:+is+*~2+a-to-b%3F";
    for link in [link, &every, old] {
        browser.open("about:blank");
        browser.open(&format!("{page}#{link}"));
        browser.wait("globalThis.Page?.run && document.querySelector('#ring .node')");
        browser.wait("Page.run.tape.lines.at(-1)?.kind === 'story'");
        let commands = "Page.run.tape.lines.filter(l => l.kind === 'story').map(l => l.words).join('\\n')";
        let appended = "Page.run.tape.lines.find(l => l.kind === 'send').words";
        let shown = format!("{}\n{}", browser.value(commands), browser.value(appended));
        let wanted = "lab 3 pre-vote=off\ntimer 1\ndeliver 1->2\n# node_1 leads: is *->2 a-to-b?\n\"it's 100% (mine); a~b ü%3B\"";
        assert_eq!(shown, wanted, "{link}");
    }
    is_clean(&browser);
}

#[test]
#[ignore = "long, needs chromedriver"]
fn one_click_leads_from_the_live_run_to_a_story_and_one_back() {
    let (_lab, web, browser) = open_page();
    let mode = |mode: &str| format!("globalThis.Page?.run && document.querySelector('#mode').textContent === '{mode}'");
    click(&browser, "Play it yourself");
    browser.wait(&format!("globalThis.Page?.run && {STORY}.includes('Click Run to let time pass')"));
    browser.wait("Page.run.state().nodes.length === 3");
    click(&browser, "Back to the live run");
    browser.wait(&format!("{} && Page.fold.leader(Page.run.tape.head)", mode("live")));
    // A link with a story opens on the page of a run too.
    browser.open(&web.url(1, "/#lab+5;timer+2"));
    browser.wait(&format!("globalThis.Page?.run && {}", signs("????")));
    click(&browser, "Back to the live run");
    browser.wait(&format!("{} && Page.fold.leader(Page.run.tape.head)", mode("live")));
    is_clean(&browser);
}

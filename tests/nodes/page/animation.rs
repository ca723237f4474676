//! Tests that the animations of the lessons show what their sentences say.

use super::course::{go_to_stop, open_lesson};
use super::play::open_story;
use super::stops::{sentence_after, sentence_before};
use super::*;

/// Plays up to the next stop. Returns each different picture: the nodes' roles, the symbols of the waiting messages,
/// and the flying messages, such as `1?2` for a RequestVote from node_1 to node_2.
fn pictures_up_to_next_stop(browser: &Browser) -> Vec<String> {
    let describe = "frame => `${frame.roles} [${frame.waiting}] ${frame.flying}`.trim()";
    let frames = browser.eval(&format!("Page.watchAnimation().then(frames => frames.map({describe}).join())"));

    let mut pictures = Vec::from_iter(frames.split(',').map(str::to_string));
    pictures.dedup();
    pictures
}

pub fn assert_arc_shrinks(browser: &Browser) {
    browser.run_script(include_str!("animation.js"));
    for speed in ["real", "slow"] {
        open_lesson(browser, "basics");
        go_to_stop(browser, &sentence_before("basics", "timer 1"));
        browser.run_script(&format!("speed.value = '{speed}'"));

        let arcs_of_follower = "frames => frames.filter(frame => frame.roles === 'FFF').map(frame => frame.arc).join()";
        let arcs = browser.eval(&format!("Page.watchAnimation().then({arcs_of_follower})"));
        let mut arcs = Vec::from_iter(arcs.split(',').map(|arc| arc.parse::<u32>().unwrap()));
        arcs.dedup();

        // The thin part, in which the timer fires, is the last 40 %.
        assert!(arcs.len() >= 8 && arcs.is_sorted_by(|earlier, later| earlier > later), "{speed}: {arcs:?}");
        assert!(arcs[0] > 90 && arcs[arcs.len() - 1] < 40, "{speed}: {arcs:?}");
    }
}

pub fn assert_messages_fly_when_delivered(browser: &Browser) {
    browser.run_script(include_str!("animation.js"));

    // A request flies only after its stop, and a reply appears only after the request has arrived.
    open_lesson(browser, "basics");
    go_to_stop(browser, &sentence_before("basics", "timer 1"));
    assert_eq!(pictures_up_to_next_stop(browser), ["FFF []", "CFF []", "CFF [??]"]);
    go_to_stop(browser, "It sends the message RequestVote");
    assert_eq!(pictures_up_to_next_stop(browser), ["CFF [??]", "CFF [] 1?2 1?3", "CFF []", "CFF [✓✓]"]);
    go_to_stop(browser, &sentence_before("basics", "deliver 2->1 3->1"));
    assert_eq!(pictures_up_to_next_stop(browser), ["CFF [✓✓]", "CFF [] 2✓1 3✓1", "CFF []", "LFF []", "LFF [++]"]);

    // These messages cause no log line that names their sender's line.
    go_to_stop(browser, &sentence_after("basics", "timer 1"));
    assert_eq!(pictures_up_to_next_stop(browser), ["LFF [♥♥]", "LFF [] 1♥2 1♥3", "LFF []"]);
    open_lesson(browser, "conflicting-entries");
    go_to_stop(browser, &sentence_after("conflicting-entries", "never 3: TRUNCATE"));
    assert_eq!(pictures_up_to_next_stop(browser), ["×LF [✗]", "×LF [] 3✗2", "×LF [+]"]);

    // node_1 gets this entry only after its restart.
    open_lesson(browser, "leader-crash");
    go_to_stop(browser, &sentence_before("leader-crash", "append 2 \"ADD 2\""));
    let pictures = pictures_up_to_next_stop(browser).join(", ");
    assert!(pictures.contains("×LF [] 2+3") && !pictures.contains('1'), "{pictures}");

    // A lost message does not fly.
    open_lesson(browser, "log-repair");
    go_to_stop(browser, "It has appended its no-op");
    assert_eq!(pictures_up_to_next_stop(browser), ["FFL [++]", "FFL []", "FF× []"]);
}

/// The list of messages changes only between two commands. So it must not call a PreVote "in flight" while the picture
/// already shows the new leader.
pub fn assert_list_is_dimmed_until_the_stop(browser: &Browser) {
    browser.run_script(include_str!("animation.js"));
    open_lesson(browser, "dead-leader");
    go_to_stop(browser, &sentence_before("dead-leader", "see 2: t2 LEADER STATE"));

    let describe = "frame => `${frame.roles} ${frame.list}`";
    let frames = browser.eval(&format!("Page.watchAnimation().then(frames => frames.map({describe}).join())"));
    let mut pictures = Vec::from_iter(frames.split(','));
    pictures.dedup();
    assert_eq!(pictures, ["×PF with states", "×PF dimmed", "×CF dimmed", "×LF dimmed", "×LF with states"]);
}

#[test]
#[ignore = "needs chromedriver"]
fn animations_show_what_the_sentences_say() {
    let browser = Browser::start();
    let _client = open_story(&browser, "#start");
    assert_arc_shrinks(&browser);
    assert_messages_fly_when_delivered(&browser);
    assert_list_is_dimmed_until_the_stop(&browser);
    assert_no_page_errors(&browser);
}

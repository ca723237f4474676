//! Tests what the built-in stories show at their stops. `tests/nodes/page/course.rs` tests how the page draws it.

use super::*;
use crate::stories::LEARNING_PATH;

fn text_of(name: &str) -> &'static str {
    PAGE_STORIES.iter().find(|story| story.name == name).expect(name).text
}

fn sentences(story: &str) -> impl Iterator<Item = &str> {
    story.lines().filter(|line| line.starts_with(['#', '?']))
}

/// Returns the JSON that the page shows at the first line that contains `words`, without quotation marks.
fn stop(name: &str, words: &str) -> String {
    let line_index = text_of(name).lines().position(|line| line.contains(words)).expect(words);
    let traffic = &traffic_by_line(text_of(name))[line_index];
    step_json(traffic, story_variables(name)).to_string().replace(['"', '\\'], "")
}

#[test]
fn stops_show_what_their_sentences_are_about() {
    for (name, words, expected) in [
        ("log-repair", "restart 3", "prevLogIndex@prevLogTerm,value:3@3},{name:entries,value:[]}],state:in flight"),
        ("log-repair", "never 3: TRUNCATE", "from:[3],to:[1],symbol:✗,kind:AppendEntries reply,term:3"),
        (
            "log-repair",
            "never 3: TRUNCATE",
            "value:I lack 3@3},{name:hint,value:my entries of term 2 begin at index 2}",
        ),
        ("log-repair", "its messages are lost", "request:append x,state:failed,answer:no answer"),
        ("denied-vote", "denies the vote", "{name:lastLogIndex@lastLogTerm,value:1@1}],state:delivered"),
        ("denied-vote", "denies the vote", "{name:because,value:my log ends at 2@1}"),
        ("split-vote", "was denied", "from:[1,2],to:[3],symbol:✗"),
        ("split-vote", "was denied", "{name:because,value:I have voted for myself}"),
        ("stale-leader", "The read waits", "from:[1],to:[2,3],symbol:→"),
        ("stale-leader", "The read waits", "state:lost"),
        ("stale-leader", "The read waits", "request:read,state:waiting"),
        (
            "stale-leader",
            "see client: read",
            "request:read,state:failed,answer:error when node_1 stepped down: no leader",
        ),
        // These steps have more than six rows, and the message is among the last.
        ("install-snapshot", "has sent its snapshot", "kind:InstallSnapshot,"),
        ("dead-leader", "never t3 LEADER", "value:[4@2 ADD 2]"),
        ("dead-leader", "never t3 LEADER", "{name:because,value:my log is too short}"),
        ("wrong-5", "has overwritten", "to:[3],symbol:+"),
        ("figure7", "node_2 lacks", "value:[3@3 SET 5]}],state:lost"),
    ] {
        let shown = stop(name, words);
        assert!(shown.contains(expected), "{name}, at {words:?}, lacks {expected}: {shown}");
    }
}

#[test]
fn no_step_has_more_than_six_rows() {
    let mut most_rows = 0;
    for story in PAGE_STORIES {
        for traffic in traffic_by_line(story.text) {
            most_rows = most_rows.max(step_json(&traffic, &[]).to_string().matches("\"symbol\":").count());
        }
    }
    assert_eq!(most_rows, 6);
}

#[test]
fn shared_rows_keep_each_message_and_the_order_between_two_nodes() {
    for story in PAGE_STORIES {
        for traffic in traffic_by_line(story.text) {
            let rows = rows_of(&traffic, &[]);
            for sent in traffic.messages.values() {
                let pair = [(sent.from, sent.to), (sent.to, sent.from)];
                let messages = traffic.messages.values().filter(|other| pair.contains(&(other.from, other.to)));
                let expected = messages.map(|other| MessageText::new(other, &[]));

                let shown = rows.iter().filter(|row| pair.iter().any(|(from, to)| row.has_link(*from, *to)));
                assert!(shown.map(|row| &row.text).eq(&Vec::from_iter(expected)), "{}: {pair:?}", story.name);
            }
        }
    }
}

#[test]
fn story_shows_each_variable_that_it_names() {
    for story in PAGE_STORIES {
        for (word, variable) in [
            ("votedFor", Variable::VotedFor),
            ("commitIndex", Variable::CommitIndex),
            ("matchIndex", Variable::MatchIndex),
            ("nextIndex", Variable::NextIndex),
            ("lastLogIndex", Variable::LastLog),
            ("prevLogIndex", Variable::PrevLog),
        ] {
            let is_shown = story_variables(story.name).contains(&variable);
            assert!(is_shown || !story.text.contains(word), "add {variable:?} to story_variables({:?})", story.name);
        }
        assert!(!story.text.contains("list of events"), "{} cites a list that it hides", story.name);
    }
}

#[test]
fn only_an_unmodified_built_in_story_has_a_narration() {
    let story = text_of("basics");
    assert!(narration_json(story.trim_end()).is_some());
    for other in [format!("{story}timer 2\n"), story.replace("servers", "Rechner für alle"), "lab 5".to_string()] {
        assert!(narration_json(&other).is_none(), "{other}");
    }
}

#[test]
fn learning_path_says_what_the_paper_lacks() {
    let path = Vec::from_iter(LEARNING_PATH.iter().flat_map(|name| sentences(text_of(name))));
    for addition in ["pre-vote", "check-quorum", "resets nextIndex"] {
        let first_use = path.iter().find(|sentence| sentence.contains(addition)).expect(addition);
        assert!(first_use.contains(" add") && first_use.contains("paper"), "{first_use}");
    }
}

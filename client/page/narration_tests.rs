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
        ("conflicting-entries", "tests that guess", "value:2@2},{name:entries,value:[3@3 no-op]}],state:in flight"),
        ("conflicting-entries", "never 3: TRUNCATE", "from:[3],to:[2],symbol:✗,kind:AppendEntries reply,term:3"),
        ("conflicting-entries", "never 3: TRUNCATE", "value:I lack 2@2}],state:in flight"),
        ("conflicting-entries", "never 1 2: APPEND", "request:append SET 5,state:failed,answer:no answer"),
        ("log-repair", "never 3: TRUNCATE", "{name:hint,value:my entries of term 2 begin at index 2}"),
        ("older-entry", "see 3: t5 VOTE denied", "{name:because,value:my log ends at 3@4}"),
        ("older-entry", "see 3: t4 VOTE granted", "{name:lastLogIndex@lastLogTerm,value:2@2}],state:delivered"),
        ("denied-vote", "denies the vote", "{name:lastLogIndex@lastLogTerm,value:1@1}],state:delivered"),
        ("denied-vote", "denies the vote", "{name:because,value:my log ends at 2@1}"),
        ("split-vote", "was denied", "from:[1,2],to:[3],symbol:✗"),
        ("split-vote", "was denied", "{name:because,value:I have voted for myself}"),
        ("cut-off-leader", "never client: read", "from:[1],to:[2,3],symbol:→"),
        ("cut-off-leader", "never client: read", "state:lost"),
        ("cut-off-leader", "never client: read", "request:read,state:waiting"),
        (
            "cut-off-leader",
            "see client: read",
            "request:read,state:failed,answer:error when node_1 stepped down: no leader",
        ),
        ("cut-off-leader", "never 2 3: t2 HEARTBEAT", "from:[2,3],to:[1],symbol:✗,kind:AppendEntries reply,term:2"),
        ("pre-vote", "never t2 CANDIDATE", "{name:because,value:node_1 leads}],state:delivered"),
        (
            "pre-vote",
            "never client: read",
            "symbol:✓,kind:AppendEntries reply,term:1,fields:[{name:success,value:true}],state:lost",
        ),
        ("pre-vote", "see client: read", "request:read,state:failed,answer:error when node_1 stepped down"),
        // These steps have more than six rows, and the message is among the last.
        ("install-snapshot", "has sent its snapshot", "kind:InstallSnapshot,"),
        ("leader-crash", "never t3 LEADER", "value:[4@2 ADD 2]"),
        ("leader-crash", "never t3 LEADER", "{name:because,value:my log is too short}"),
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
fn only_the_last_lesson_has_pre_vote_and_check_quorum() {
    let [lessons @ .., last_lesson] = LEARNING_PATH.map(text_of);
    for lesson in lessons {
        assert!(lesson.contains("\nlab 3 pre-vote=off\n"), "{lesson}");
        for sentence in sentences(lesson).map(str::to_lowercase) {
            assert!(!sentence.contains("pre-") && !sentence.contains("check-quorum"), "{sentence}");
        }
    }

    let title = last_lesson.lines().next().unwrap();
    assert!(title.contains("paper") && title.contains("PRE_VOTE=on"), "{title}");
}

/// raft-lab also resets nextIndex when a follower reconnects. The paper does not, so that must not cause the rejection.
#[test]
fn election_causes_the_rejection_in_the_lesson_on_repair() {
    let (before_rejection, _) = text_of("conflicting-entries").split_once("\nnever 3: TRUNCATE\n").unwrap();
    let lines = raft_lab::play::story(before_rejection).lines;

    let last_line_with = |words| lines.iter().rposition(|line| line.text.contains(words)).expect(words);
    assert!(last_line_with(" connected") < last_line_with("candidate -> leader"));
}

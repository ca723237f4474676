//! Tests that the page's explanations of Raft are true: the caption, and the texts of nodes, entries, lines and the
//! slow replay. `truth.js` has the checks.
//!
//! The stories are random, and some have nodes with a bug. Each command delivers at most one message, so the recorded
//! states contain every vote and every commit. Snapshots and `run` are left to `why.rs`. `WHY_SEEDS=1000` checks more
//! stories.

use raft_lab::text::random::Random;

use super::recorded_story::RecordedStory;
use super::*;

const STORY_COUNT: u64 = 36;
const COMMANDS_PER_STORY: usize = 120;
const BUG_COUNT: u64 = 7;

/// Situations that random commands rarely reach.
const FIXED_STORIES: &[&str] = &[
    "lab 3 pre-vote=off; timer 1; deliver; cut 3->1 3->2; append 1 \"x\"; deliver; cut 1->3 2->3",
    "lab 3; cut 1->2 2->3 3->1; timer 1; deliver; cut *->*",
    "lab 3 pre-vote=off; timer 1; timer 2; drop *->*",
    "lab 3 pre-vote=off; cut *->3; timer 1; timer 2; deliver; heal; timer 1; deliver",
    "lab 3 pre-vote=off; timer 1; timer 1; deliver 1->2.1",
    "lab 3; timer 1; deliver; timer 1; deliver 1->2.1; append 1 \"x\"; deliver 1->2.1; drop 2->1.2",
];

/// Returns the first command of a story. Every second story has a bug, and each bug occurs with both cluster sizes.
fn lab_command(seed: u64) -> String {
    let size = if seed % 4 < 2 { 3 } else { 5 };
    let pre_vote = if seed % 5 == 4 { "on" } else { "off" };
    let bug = if seed % 2 == 1 { format!(" bug={}", 1 + seed % BUG_COUNT) } else { String::new() };
    format!("lab {size} pre-vote={pre_vote}{bug}")
}

/// Delivers some messages, one at a time. It often leaves out a node, so that the logs diverge.
fn deliver_some(story: &mut RecordedStory, rng: &mut Random) {
    let size = story.cluster_size();
    let left_out = rng.below(size + 2);

    for _ in 0..rng.below(4 * size * size) {
        let from = 1 + rng.below(size);
        let to = 1 + rng.below(size);
        let position = if rng.one_in(8) { 2 } else { 1 };
        if from != left_out && to != left_out {
            story.try_command(&format!("deliver {from}->{to}.{position}"));
        }
    }
}

/// Delivers one message at a time, until none is in flight.
fn deliver_all(story: &mut RecordedStory) {
    let mut old_count = 0;
    while story.command_count() > old_count {
        old_count = story.command_count();
        for from in 1..=story.cluster_size() {
            for to in 1..=story.cluster_size() {
                story.try_command(&format!("deliver {from}->{to}.1"));
            }
        }
    }
}

/// Returns a command other than a delivery. It may be invalid at this point of the story.
fn random_command(story: &RecordedStory, rng: &mut Random) -> String {
    let node = 1 + rng.below(story.cluster_size());
    let peer = 1 + rng.below(story.cluster_size());
    let leader = story.any_leader().unwrap_or(node);
    if story.is_down(node) {
        return format!("restart {node}");
    }

    match rng.below(20) {
        0..=6 => format!("timer {node}"),
        7..=10 => format!("append {leader} \"ü{}\"", story.command_count()),
        11..=12 => format!("drop {leader}->*"),
        13 => format!("drop {node}->{peer}.1"),
        14 => format!("duplicate {node}->{peer}.1"),
        15 => format!("crash {node}"),
        16 => format!("crash {leader}"),
        17 => format!("cut {node}->{peer}"),
        _ => "heal".to_string(),
    }
}

fn random_story(seed: u64) -> RecordedStory {
    let mut rng = Random::from_seed(seed);
    let mut story = RecordedStory::default();
    assert!(story.try_command(&lab_command(seed)));

    while story.command_count() < COMMANDS_PER_STORY {
        let command = random_command(&story, &mut rng);
        story.try_command(&command);
        if rng.one_in(2) {
            deliver_some(&mut story, &mut rng);
        }
    }
    story
}

/// An entry is overwritten on its only node while a copy is in flight to node_2. Random commands rarely achieve this.
/// The commands in `ending` decide what becomes of that copy.
fn story_of_returning_entry(ending: &str) -> RecordedStory {
    let commands = "lab 5 pre-vote=off; timer 1; deliver; append 1 \"x\"; drop 1->3 1->4 1->5; \
        timer 3; deliver 3->4; deliver 3->5; deliver 4->3; deliver 5->3; deliver 3->1.1; deliver 3->1.1; drop 3->*; \
        deliver 1->2";

    fixed_story(&format!("{commands}; {ending}"))
}

/// The commands are separated by `; `.
fn fixed_story(commands: &str) -> RecordedStory {
    let mut story = RecordedStory::default();
    for command in commands.split("; ") {
        if command == "deliver" {
            deliver_all(&mut story);
        } else {
            assert!(story.try_command(command), "{command}");
        }
    }
    story
}

#[test]
#[ignore = "needs chromedriver"]
fn explanations_of_raft_are_true() {
    let browser = Browser::start();
    let _client = super::play::open_story(&browser, "#start");
    browser.run_script(include_str!("history.js"));
    browser.run_script(include_str!("truth.js"));

    let check = |story: RecordedStory, name: &str| {
        assert_eq!(browser.run_script(&format!("return checkTruth({}, '{name}')", story.to_js())), "", "{name}");
    };
    check(story_of_returning_entry("crash 3; crash 1; timer 2; deliver; timer 2; deliver"), "the committed copy");
    check(story_of_returning_entry("timer 3; deliver"), "the overwritten copy");
    for commands in FIXED_STORIES {
        check(fixed_story(commands), "a fixed story");
    }
    for seed in 0..env::var("WHY_SEEDS").map_or(STORY_COUNT, |count| count.parse().unwrap()) {
        check(random_story(seed), &format!("seed {seed}"));
    }

    let false_sentences = browser.eval("falseSentences()");
    assert!(false_sentences.is_empty(), "{false_sentences}");
    assert_eq!(browser.eval("uncheckedKinds()"), "", "no story had a sentence of these kinds");
    assert_no_page_errors(&browser);
}

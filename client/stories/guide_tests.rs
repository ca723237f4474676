//! Checks client/docs/raft.md against the stories that it links to. A code block belongs to the last story that is
//! linked above it. `tests/tidy/references.rs` checks the links to functions.

use super::scenario::runnable_story::RunnableStory;
use raft_lab::event::mark::Mark;
use raft_lab::play;

use super::level::LEVELS;
use super::link::decode_fragment;
use super::{PAGE_STORIES, SCENARIOS, SCENARIOS_WITHOUT_PRE_VOTE, guide_section};
use crate::manual;

const GUIDE: &str = "client/docs/raft.md";
const STORY_LINK_START: &str = "](http://localhost:12341/#";

/// A link to a story, and the text up to the next such link.
struct Passage {
    fragment: String,
    story: String,
    text: String,
}

fn passages() -> Vec<Passage> {
    let mut passages = Vec::new();
    for after_link_start in manual::read(GUIDE).split(STORY_LINK_START).skip(1) {
        let (fragment, text) = after_link_start.split_once(')').unwrap();
        // This link opens the list of levels.
        if fragment == "levels" {
            continue;
        }

        let story = decode_fragment(fragment, &[PAGE_STORIES]).expect(fragment);
        passages.push(Passage { fragment: fragment.to_string(), story, text: text.to_string() });
    }
    passages
}

fn code_blocks(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").skip(1).step_by(2)
}

/// Returns the lines that the story's nodes print, without their times and marks.
fn log_lines(story: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for line in play::story(story).lines {
        let Some((text, _mark)) = Mark::split(&line.text) else { continue };
        let (_time, event) = text.split_once(' ').unwrap();
        lines.push(event.to_string());
    }
    lines
}

#[test]
fn linked_stories_run() {
    let passages = passages();
    assert!(passages.len() >= 10, "only {} links found", passages.len());

    for Passage { fragment, story, .. } in passages {
        assert_eq!(play::story(&story).error, None, "#{fragment} is not a story");
    }
}

#[test]
fn menu_has_the_order_and_headings_of_the_guide() {
    let guide = manual::read(GUIDE);
    let mut linked = Vec::new();
    for section in guide.split("\n## ") {
        let heading = section.lines().next();
        for after_link_start in section.split(STORY_LINK_START).skip(1) {
            let (name, _) = after_link_start.split_once(')').unwrap();
            let is_first_link = linked.iter().all(|(earlier, _)| *earlier != name);
            if is_first_link && name != "levels" {
                linked.push((name, heading));
            }
        }
    }

    let menu = Vec::from_iter(PAGE_STORIES.iter().map(|story| (story.name, guide_section(story.name))));
    let (first, others) = menu.split_at(linked.len());
    assert_eq!(first, linked);
    assert!(others.iter().all(|(_, heading)| heading.is_none()), "{others:?}");
}

#[test]
fn quoted_lines_are_printed_in_this_order() {
    let mut checked_count = 0;
    for Passage { fragment, story, text } in passages() {
        let mut printed = log_lines(&story).into_iter();
        for quoted in code_blocks(&text).flat_map(str::lines).filter(|line| line.starts_with("node_")) {
            assert!(printed.any(|line| line == quoted), "#{fragment} does not print this next: {quoted}");
            checked_count += 1;
        }
    }

    assert!(checked_count >= 15, "only {checked_count} lines found");
}

/// A row such as ` node_3  | 1@1 | 2@2 |` shows a node's log at the story's last question. In these stories, no node
/// has deleted an entry by then.
#[test]
fn diagrams_show_the_logs_at_the_question() {
    let mut checked_count = 0;
    for Passage { fragment, story, text } in passages() {
        for row in code_blocks(&text).flat_map(str::lines).filter(|line| line.starts_with(" node_")) {
            let cells = Vec::from_iter(row.split('|').map(str::trim));
            let [node, entries @ .., _remark] = &cells[..] else { panic!("no entries: {row}") };

            let (before_question, _) = story.rsplit_once("\n? ").expect("the story has no question");
            assert_eq!(appended_entries(before_question, node), entries, "the log of {node} in #{fragment}");
            checked_count += 1;
        }
    }

    assert!(checked_count >= 7, "only {checked_count} rows found");
}

fn appended_entries(story: &str, node: &str) -> Vec<String> {
    let mut entries = Vec::new();
    for line in log_lines(story) {
        if let [name, _term, _role, "APPEND", entry, ..] = Vec::from_iter(line.split_whitespace())[..]
            && name == node
        {
            entries.push(entry.to_string());
        }
    }
    entries
}

#[test]
fn stories_that_other_pages_link_to_exist() {
    let pages = ["README.md", "client/docs/play.md", "client/docs/http.md", "client/docs/teachers.md"];
    for page in pages {
        for after_link_start in manual::read(page).split("localhost:12341/#").skip(1) {
            let name = after_link_start.split([')', '>']).next().unwrap();
            let exists = name == "levels" || PAGE_STORIES.iter().chain(LEVELS).any(|story| story.name == name);
            assert!(exists, "{page} links to the story {name}, which does not exist");
        }
    }
}

/// If a story has no setting for pre-vote, `client scenario --live` runs its file on nodes that have it on or off. So
/// its comments must not simply say that a pre-vote happens.
#[test]
fn stories_for_either_setting_do_not_assume_pre_vote() {
    let qualifiers = ["pre_vote=on", "with pre-vote", "without pre-vote"];

    for story in PAGE_STORIES {
        // The other stories run only in the simulator.
        let Ok(runnable) = RunnableStory::parse(story.name, story.text) else { continue };
        if runnable.pre_vote.is_some() {
            continue;
        }

        // The first line is the title.
        for line in story.text.to_lowercase().lines().skip(1) {
            let mentions_pre_vote = line.contains("pre-vote") || line.contains("pre-cand");
            let is_qualified = qualifiers.iter().any(|qualifier| line.contains(qualifier));
            assert!(!mentions_pre_vote || is_qualified, "{}: {line}", story.name);
        }
    }
}

#[test]
fn scenarios_for_either_setting_have_comments_without_pre_vote() {
    let steps = |text: &'static str| Vec::from_iter(text.lines().filter(|line| !line.starts_with(['#', '?'])).skip(1));

    for story in SCENARIOS {
        if RunnableStory::parse(story.name, story.text).unwrap().pre_vote.is_some() {
            continue;
        }

        let variant = SCENARIOS_WITHOUT_PRE_VOTE.iter().find(|variant| variant.name == story.name).unwrap_or(story);
        assert_eq!(steps(variant.text), steps(story.text), "{}", story.name);
        for comment in variant.text.lines().filter(|line| line.starts_with(['#', '?'])) {
            assert!(!comment.to_lowercase().contains("pre-"), "{}: {comment}", story.name);
        }
    }
}

#[test]
fn stories_have_small_steps_and_state_their_rule() {
    // A single `deliver` among five nodes can print almost this many.
    const MAX_LINES_PER_STEP: usize = 40;

    for Passage { fragment, story, .. } in passages() {
        assert!(story.contains("The rule: "), "#{fragment} states no rule");

        let output = play::story(&story).lines;
        let mut lines_since_stop = 0;
        for (step, line) in (1..).zip(story.lines()) {
            if line.starts_with(['#', '?']) {
                lines_since_stop = 0;
            } else if !line.starts_with("lab ") && !line.starts_with("see ") && !line.starts_with("never ") {
                lines_since_stop += output.iter().filter(|printed| printed.step == step).count();
                assert!(lines_since_stop <= MAX_LINES_PER_STEP, "#{fragment} needs a stop before line {step}");
            }
        }
        assert_eq!(lines_since_stop, 0, "#{fragment} does not end with a text");
    }
}

/// The other ending of `figure8` starts at its question, and each file in client/wrong starts with that of its story.
#[test]
fn figure_8_and_buggy_stories_have_one_question() {
    for story in PAGE_STORIES.iter().filter(|story| story.name == "figure8" || story.name.starts_with("wrong-")) {
        assert_eq!(story.text.matches("\n? ").count(), 1, "{}", story.name);
    }
}

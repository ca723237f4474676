//! Takes the sentences of a built-in story from its file, so that a test does not depend on their wording. A test names
//! a stop (`src/tools/play/traffic.rs`) by a command or a claim next to it.

use crate::common::manual;

/// Returns the first sentence after `line`. If the story has that line more than once, the last one counts.
pub fn sentence_after(story: &str, line: &str) -> String {
    let text = read_story(story);
    let (_, after) = text.rsplit_once(&format!("\n{line}\n")).expect(line);
    first_sentence(after.lines())
}

/// Returns the last sentence before `line`. If the story has that line more than once, the first one counts.
pub fn sentence_before(story: &str, line: &str) -> String {
    let text = read_story(story);
    let (before, _) = text.split_once(&format!("\n{line}\n")).expect(line);
    first_sentence(before.lines().rev())
}

/// Returns all sentences of a story, without its title line and its questions.
pub fn sentences_of(story: &str) -> Vec<String> {
    let text = read_story(story);
    let sentences = text.lines().skip(1).filter_map(|line| line.strip_prefix("# "));
    sentences.map(str::to_string).collect()
}

fn read_story(story: &str) -> String {
    manual::read(&format!("client/stories/{story}.txt"))
}

fn first_sentence<'a>(mut lines: impl Iterator<Item = &'a str>) -> String {
    let sentence = lines.find_map(|line| line.strip_prefix("# "));
    sentence.expect("the story has no sentence there").to_string()
}

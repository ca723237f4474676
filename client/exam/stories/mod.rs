//! The built-in stories that `client play FILE.py` offers for a student's Python file.

use crate::stories::{HOME_STORY, NamedStory};

/// The name and the script of each story. Do not change the names or the commands: users share URLs that refer to a
/// story by its name.
pub const STUDENT_STORIES: &[NamedStory] = &[
    NamedStory { name: "start", text: include_str!("../../stories/start.txt") },
    // The page's own links lead to this name.
    NamedStory { name: HOME_STORY, text: include_str!("../../stories/start.txt") },
    NamedStory { name: "first-election", text: include_str!("first-election.txt") },
    NamedStory { name: "two-candidates", text: include_str!("two-candidates.txt") },
    NamedStory { name: "dead-leader", text: include_str!("dead-leader.txt") },
    NamedStory { name: "mid-round", text: include_str!("mid-round.txt") },
];

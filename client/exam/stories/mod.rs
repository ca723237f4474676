//! The built-in stories (scripts of commands such as `crash 1`) of `client play FILE.py`.

use crate::stories::NamedStory;

/// Shared links refer to these stories by name, so their names and commands must not change.
pub const STUDENT_STORIES: &[NamedStory] = &[
    ("start", include_str!("../../stories/start.txt")),
    ("first-election", include_str!("first-election.txt")),
    ("two-candidates", include_str!("two-candidates.txt")),
    ("dead-leader", include_str!("dead-leader.txt")),
    ("mid-round", include_str!("mid-round.txt")),
];

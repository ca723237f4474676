//! The built-in stories of `client play FILE.py`.

use crate::stories::NamedStory;

/// Links contain these names, so the commands of a story must not change.
pub const STUDENT_STORIES: &[NamedStory] = &[
    ("start", include_str!("../../stories/start.txt")),
    ("first-election", include_str!("first-election.txt")),
    ("two-candidates", include_str!("two-candidates.txt")),
    ("dead-leader", include_str!("dead-leader.txt")),
    ("mid-round", include_str!("mid-round.txt")),
];

//! The built-in stories that `client play FILE.py` offers for a student's Python file. A *story* is a script of
//! commands such as `crash 1`.

use crate::stories::NamedStory;

/// The name and the script of each story. Do not change the names or the commands: users share URLs that refer to a
/// story by its name.
pub const STUDENT_STORIES: &[NamedStory] = &[
    ("start", include_str!("../../stories/start.txt")),
    ("first-election", include_str!("first-election.txt")),
    ("two-candidates", include_str!("two-candidates.txt")),
    ("dead-leader", include_str!("dead-leader.txt")),
    ("mid-round", include_str!("mid-round.txt")),
];

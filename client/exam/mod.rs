pub mod cluster;
pub mod grading;
pub mod links;
pub mod play;
pub mod student;

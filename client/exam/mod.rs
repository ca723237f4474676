mod cluster;
mod csv;
mod grading;
mod links;
mod play;
mod stories;
mod student;

pub use cluster::run_cluster;
pub use grading::grade;
pub use links::check_links;
pub use play::play;

//! Helpers for the unit tests in `src`, for fixtures, temporary directories, random cases and CPU time.

mod cases;
#[cfg(feature = "client")] // most of the manual is in client/docs
pub mod manual;
mod temp_dir;
mod time_ratio;
mod timing;

use std::path::Path;
use std::{env, fs};

pub use cases::quick_or_long;
pub use temp_dir::TempDir;
pub use time_ratio::assert_time_ratio;
pub use timing::{assert_linear_time, cpu_time};

/// Lists a directory without its hidden files, which other programs add: macOS writes `.DS_Store` and `._NAME`.
pub fn visible_entries(dir: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    let entries = fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    entries.map(Result::unwrap).filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
}

/// Returns the number of random cases to run: `base_count` times the environment variable `CASES` (default 1).
pub fn case_count(base_count: u64) -> u64 {
    let factor = env::var("CASES").map_or(Ok(1), |factor| factor.parse());
    base_count * factor.unwrap_or_else(|error| panic!("CASES must be a whole number: {error}"))
}

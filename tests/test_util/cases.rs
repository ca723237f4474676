//! Keeps `cargo test` quick: a slow test tries only some of its cases, unless the environment variable `CASES` is set.
//! That makes it a *long run*. `.ci/run` sets the variable.

use std::env;

/// Returns `long` if `CASES` is set, and otherwise `quick`.
pub fn quick_or_long<T>(quick: T, long: T) -> T {
    if env::var_os("CASES").is_some() { long } else { quick }
}

//! Reads the manual for the tests that check it. Several test programs compile this file, with `#[path]`.

use std::fs;
use std::path::Path;

/// Reads a page, such as `client/docs/log.md`. With `include_str!`, each edit of the page would recompile the test.
pub fn read(page: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{page}: {error}"))
}

//! Checks that a user can find each message in client/docs/data.md.
//! tests/nodes/storage/repairs/mod.rs follows the steps of that page.

use crate::fail_if_any;
use crate::project::{read, read_files};
use crate::rust_source::non_test_code;

const PAGE: &str = "client/docs/data.md";

/// The words by which a user finds a message in the page.
const WORDS_OF_MESSAGES: [&str; 12] = [
    "connected with unknown disk",
    "has a new disk",
    "skipped",
    "but check the warnings",
    "is damaged",
    "check for your last writes",
    "writes may be missing",
    "no copy has",
    "only in",
    "other values for the key",
    "exceed the limits",
    "from different moments",
];

#[test]
fn page_quotes_the_words_of_each_message() {
    let mut code = String::new();
    for (path, text) in read_files(&["src", "client"], &[".rs"]) {
        code += &non_test_code(&path, &text);
    }
    // A string literal can continue on the next line, after a backslash.
    let code = Vec::from_iter(code.split_whitespace().filter(|word| *word != "\\")).join(" ");
    let page = read(PAGE);

    let mut errors = Vec::new();
    for words in WORDS_OF_MESSAGES {
        if !code.contains(words) {
            errors.push(format!("no message has {words:?}"));
        }
        if !page.contains(words) {
            errors.push(format!("{PAGE} lacks {words:?}"));
        }
    }

    fail_if_any(errors, "Keep these words in the message, and on one line of the page.");
}

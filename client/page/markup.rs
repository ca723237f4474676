//! Turns text into HTML, for the parts of a page that work without a script.

use raft_lab::event::quotes;

/// Escapes the content of an element. The result is not safe in an attribute.
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// Escapes a log line, and wraps each quoted string in `<bdi>`, so that right-to-left text does not reorder the rest
/// of the line. For example, `COMMIT 2@1 "a"` becomes `COMMIT 2@1 <bdi>"a"</bdi>`.
pub fn line_to_html(line: &str) -> String {
    let line = escape(line);
    let mut html = String::with_capacity(line.len());
    let mut quote_tracker = quotes::scanner_for(&line);
    let mut was_in_string = false;

    for c in line.chars() {
        // `step` returns true for the opening quote, and false for the closing quote.
        let is_in_string = quote_tracker.step(c);
        if is_in_string && !was_in_string {
            html.push_str("<bdi>\"");
        } else if was_in_string && !is_in_string {
            html.push_str("\"</bdi>");
        } else {
            html.push(c);
        }
        was_in_string = is_in_string;
    }

    // Close the element even if the closing quote is missing.
    if was_in_string {
        html.push_str("</bdi>");
    }
    html
}

//! For tests: makes links to solutions, and changes them as mail filters and mail programs do.

use crate::stories::level::LEVELS;
use crate::stories::link::encode_fragment;

/// A shortest solution to the first level.
pub const BEST_MOVES: &str = "timer 1\ntimer 2\ntimer 3";

/// Returns the full URL of a solution to the first level. `moves` holds the solution's commands, one per line.
pub fn solution_link(moves: &str) -> String {
    let level = LEVELS[0].text;
    format!("http://127.0.0.1:8080/#{}", encode_fragment(&format!("{level}{moves}")))
}

pub fn outlook_redirect(link: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let target: String =
        link.chars().map(|c| if is_safe(c) { c.into() } else { format!("%{:02X}", c as u8) }).collect();
    format!("https://eur03.filter.example/?url={target}&data=05,02&sdata=abc=")
}

/// Returns the link itself, in one redirect, and in two.
pub fn link_variants(link: &str) -> [String; 3] {
    let redirect = outlook_redirect(link);
    let nested_redirect = outlook_redirect(&redirect);
    [link.to_string(), redirect, nested_redirect]
}

/// Breaks the line at `width`, as counted by `measure`. `line_suffix` is added before each line break.
pub fn wrap(line: &str, measure: fn(&str) -> usize, width: usize, line_suffix: &str) -> String {
    let mut text = String::new();
    let mut column = 0;
    for character in line.chars().map(String::from) {
        if column + measure(&character) > width {
            text.push_str(&format!("{line_suffix}\r\n"));
            column = 0;
        }
        text.push_str(&character);
        column += measure(&character);
    }
    text
}

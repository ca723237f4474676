//! Terminal colours for log output. Important lines are bright, and heartbeats are dim.

use std::env;
use std::fmt::Write;
use std::io::IsTerminal;

use crate::event::mark::Mark;
use crate::event::{Event, EventKind};
use crate::types::Role;

/// The character that starts each colour code.
const ESC: char = '\x1b';

/// Resets all colours and styles.
pub const RESET: &str = "\x1b[0m";
const BOLD: &str = "\x1b[1m";
const DIM: &str = "\x1b[2m";
const RED: &str = "\x1b[31m";
const BOLD_RED: &str = "\x1b[1;31m";
const GREEN: &str = "\x1b[32m";
const YELLOW: &str = "\x1b[33m";
const CYAN: &str = "\x1b[36m";

/// Returns true if colours are unwanted, that is, if the environment has a non-empty `NO_COLOR` or `TERM=dumb`.
/// `env_var` looks up an environment variable.
pub fn is_color_disabled(env_var: impl Fn(&str) -> Option<String>) -> bool {
    env_var("NO_COLOR").is_some_and(|value| !value.is_empty()) || env_var("TERM").is_some_and(|term| term == "dumb")
}

/// Returns true if `stream` is a terminal that interprets colour codes. Such a terminal sets `TERM` or, in the case of
/// Windows Terminal, `WT_SESSION`. The classic Windows console sets neither, and would print the codes as text.
pub fn is_ansi_terminal(stream: &impl IsTerminal) -> bool {
    if !stream.is_terminal() {
        return false;
    }

    let terminal = env::var_os("TERM").or(env::var_os("WT_SESSION"));
    terminal.is_some_and(|name| name != "dumb")
}

/// Returns the colour code of a role. Followers have none, because they print most of the lines.
pub fn of_role(role: Role) -> &'static str {
    match role {
        Role::Follower => "",
        Role::PreCandidate => CYAN,
        Role::Candidate => YELLOW,
        Role::Leader => GREEN,
    }
}

/// Returns the colour code for lines with this kind of event, or `None` for the default style.
pub fn of_kind(kind: &EventKind) -> Option<&'static str> {
    match kind {
        EventKind::Error { .. } => Some(BOLD_RED),
        EventKind::State { .. } => Some(BOLD),
        kind if kind.is_heartbeat() => Some(DIM),
        EventKind::Truncate { .. } | EventKind::Fault { .. } => Some(RED),
        _ => None,
    }
}

/// Appends `line`, the printed form of `event`, in colour and with a newline. Its [`Mark`], such as `#14qztk`, is
/// dimmed.
///
/// Colour codes surround the text and never interrupt it, so `grep 't2  LEADER'` works on saved output.
pub fn push_line(out: &mut String, event: &Event, line: &str) {
    let line = line.trim_end_matches('\n');
    match Mark::split(line) {
        Some((text, mark)) => push_with_mark(out, event, text, Some(mark)),
        None => push_with_mark(out, event, line, None),
    }
}

/// Like [`push_line`], but for a line whose mark is passed separately.
pub(super) fn push_with_mark(out: &mut String, event: &Event, line: &str, mark: Option<Mark>) {
    let role_code = of_role(event.role);
    let kind_code = of_kind(&event.kind).unwrap_or_default();
    let is_colored = !role_code.is_empty() || !kind_code.is_empty();

    out.push_str(role_code);
    out.push_str(kind_code);
    out.push_str(line);
    if is_colored {
        out.push_str(RESET);
    }

    if let Some(mark) = mark {
        // Writing to a String cannot fail.
        let _ = write!(out, " {DIM}{mark}{RESET}");
    }
    out.push('\n');
}

/// Removes colour codes (`ESC [ … letter`). Quoted strings are unaffected, because a node escapes ESC in them.
pub(crate) fn without_colors(line: &str) -> String {
    let mut uncolored = String::with_capacity(line.len());

    // Searching for a single character is much faster than searching for a string.
    let mut parts = line.split(ESC);
    let before_first_esc = parts.next().unwrap_or_default();
    uncolored.push_str(before_first_esc);

    for after_esc in parts {
        if let Some(code_and_text) = after_esc.strip_prefix('[') {
            uncolored.push_str(skip_code(code_and_text));
        } else {
            // This ESC does not start a colour code, so keep it.
            uncolored.push(ESC);
            uncolored.push_str(after_esc);
        }
    }
    uncolored
}

/// Skips the numbers and the final letter of a colour code, such as `1;31m`, and returns the text after them.
fn skip_code(code_and_text: &str) -> &str {
    let after_numbers = code_and_text.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
    let mut chars = after_numbers.chars();
    let _final_letter = chars.next();
    chars.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colour_codes_surround_the_line() {
        for line in [
            "12:00:00.000 node_2 t2  LEADER    STATE      candidate -> leader: 2 of 3 votes",
            "12:00:00.000 node_2 t2  LEADER    HEARTBEAT  sent to node_1, node_3",
            "12:00:00.000 node_1 t2  FOLLOWER  VOTE       granted to node_2",
        ] {
            let event: Event = line.parse().unwrap_or_else(|error| panic!("{line}: {error:?}"));
            let mut out = String::new();
            push_line(&mut out, &event, line);
            assert!(out.contains(line), "{out:?}");
            assert_eq!(out.starts_with('\x1b'), event.role == Role::Leader, "{out:?}");
            assert_eq!(out.ends_with("\x1b[0m\n"), event.role == Role::Leader, "{out:?}");
            let unmarked = std::mem::take(&mut out);
            push_line(&mut out, &event, &format!("{line} #14qztk\n"));
            assert_eq!(out, format!("{} \x1b[2m#14qztk\x1b[0m\n", unmarked.trim_end()));
            assert_eq!(without_colors(&out), format!("{line} #14qztk\n"));
        }
    }

    #[test]
    fn a_dumb_terminal_gets_no_colours() {
        let is_disabled =
            |name: &'static str, value: &'static str| is_color_disabled(move |key| (key == name).then(|| value.into()));
        assert!(is_disabled("TERM", "dumb") && is_disabled("NO_COLOR", "1"));
        assert!(!is_disabled("TERM", "xterm") && !is_disabled("NO_COLOR", ""));
    }
}

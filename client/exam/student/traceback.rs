//! Parses Python tracebacks in a node's output:
//!
//! ```text
//! Traceback (most recent call last):
//!   File "/home/jane/node_JaneDoe.py", line 45, in beats
//!     ServerProxy('http://node_3:1234').heartbeat('')
//!   File "/usr/lib/python3.11/xmlrpc/client.py", line 1122, in __call__
//!     return self.__send(self.__name, args)
//! socket.gaierror: [Errno -2] Name or service not known
//! ```
//!
//! `asyncio.TaskGroup` raises exception groups. A group has one traceback per exception, and a left margin of `|`:
//!
//! ```text
//!   | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)
//!   +-+---------------- 1 ----------------
//!     | KeyError: 'x'
//!     +------------------------------------
//! ```

use std::path::Path;

/// Python prints one of these lines between the tracebacks of chained exceptions (PEP 3134).
const CHAIN_SEPARATORS: [&str; 2] = [
    "During handling of the above exception, another exception occurred:",
    "The above exception was the direct cause of the following exception:",
];

/// An exception that a node has printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrintedException {
    /// The exception with its location, such as `KeyError (line 45, in beats): 3`.
    pub text: String,
    /// True if the exception was not caught, and so terminated its thread.
    pub ends_thread: bool,
    /// True if the exception continues a chain of tracebacks. The node has then handled the one printed before it.
    pub is_chained: bool,
}

impl PrintedException {
    /// Returns the exception without its message, such as `KeyError (line 45, in beats)`.
    pub fn summary(&self) -> &str {
        self.text.split(": ").next().unwrap_or_default()
    }
}

/// Returns true if the text starts with an exception that a call to a stopped node, or to a wrong address, raises.
pub fn is_network_error(text: &str) -> bool {
    ["socket.", "Connection", "TimeoutError", "http.client.RemoteDisconnected"]
        .iter()
        .any(|name| text.starts_with(name))
}

/// The classification of a line in a node's output.
#[derive(Debug, PartialEq, Eq)]
pub enum LineKind {
    /// A line that is not part of a traceback.
    Text,
    /// The header of a traceback, or a header or separator of an exception group.
    Header,
    /// A line of a stack frame in the student's file or in a module next to it.
    StudentFrame,
    /// A line of a stack frame in library code.
    LibraryFrame,
    /// The last line of a traceback.
    Exception(PrintedException),
}

/// Where the parser is in the output.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Section {
    #[default]
    OutsideTraceback,
    /// In a traceback, before its first stack frame.
    AfterHeader,
    StudentFrame,
    LibraryFrame,
}

/// The state of the traceback parser. Other threads may print between the lines of a traceback.
#[derive(Default)]
pub struct TracebackParser {
    section: Section,
    /// The innermost location in the student's code so far, such as ` (line 45, in beats)`.
    location: String,
    /// True after the header `Exception in thread …:`, which shows that the next exception was not caught.
    ends_thread: bool,
    /// True from one of the [`CHAIN_SEPARATORS`] until the next exception.
    is_chained: bool,
    /// True inside an exception group, where each line has a left margin.
    in_group: bool,
}

impl TracebackParser {
    /// Classifies the next line of a node's output.
    pub fn classify(&mut self, line: &str, student_file: &Path) -> LineKind {
        // All lines of an exception group are indented.
        if let Some(rest) = line.strip_prefix("  ")
            && let Some(kind) = self.classify_group_line(rest.trim_start(), student_file)
        {
            return kind;
        }

        // Any other line ends the group, unless a traceback is unfinished. Then the line comes from another thread.
        if !self.in_traceback() {
            self.in_group = false;
        }
        self.classify_without_margin(line, student_file)
    }

    /// Classifies a line whose indentation has been removed. Returns `None` if it is not part of an exception group.
    fn classify_group_line(&mut self, line: &str, student_file: &Path) -> Option<LineKind> {
        if starts_group(line) {
            // Report only the exceptions inside the group, not the group itself.
            self.in_group = true;
            self.section = Section::AfterHeader;
            return Some(LineKind::Header);
        }
        if !self.in_group {
            return None;
        }

        if let Some(after_margin) = line.strip_prefix("| ") {
            return Some(self.classify_without_margin(after_margin, student_file));
        }
        if line == "|" || line.starts_with("+-") {
            // A numbered separator starts the next exception, so treat it like a traceback header. The real header is
            // missing if the exception was created but never raised.
            let is_numbered = line.contains(|c: char| c.is_ascii_digit());
            self.section = if is_numbered { Section::AfterHeader } else { Section::OutsideTraceback };
            self.location.clear();
            return Some(LineKind::Header);
        }
        None
    }

    /// Classifies a line that does not have the left margin of an exception group.
    fn classify_without_margin(&mut self, line: &str, student_file: &Path) -> LineKind {
        if line.ends_with("Traceback (most recent call last):") {
            self.section = Section::AfterHeader;
            self.location.clear();
            return LineKind::Header;
        }

        // A stack frame starts with `  File "PATH", line POSITION`. An example of a position is `45, in beats`.
        if let Some(frame) = line.strip_prefix("  File \"")
            && let Some((path, position)) = frame.split_once("\", line ")
        {
            // A frame without a header is ordinary output if it names a function, as those of `traceback.print_stack()`
            // do. The frame of a syntax error has no header either, but names no function, and starts a traceback.
            if !self.in_traceback() && position.contains(", in ") {
                return self.classify_as_text(line);
            }
            return self.start_frame(Path::new(path), position, student_file);
        }

        // An indented line is the source code of the current frame.
        let is_indented = line.starts_with("  ");
        match self.section {
            Section::OutsideTraceback => self.classify_as_text(line),
            Section::AfterHeader | Section::StudentFrame if is_indented => LineKind::StudentFrame,
            Section::LibraryFrame if is_indented => LineKind::LibraryFrame,
            _ if starts_with_exception_name(line) => self.end_traceback(line),
            // Another thread has printed this line.
            _ => self.classify_as_text(line),
        }
    }

    fn start_frame(&mut self, path: &Path, position: &str, student_file: &Path) -> LineKind {
        if is_student_code(path, student_file) {
            self.section = Section::StudentFrame;
            self.location = format!(" (line {position})");
            LineKind::StudentFrame
        } else {
            self.section = Section::LibraryFrame;
            LineKind::LibraryFrame
        }
    }

    /// Handles the last line of a traceback, such as `KeyError: 3`. Inserts the location after the exception's name.
    fn end_traceback(&mut self, line: &str) -> LineKind {
        self.section = Section::OutsideTraceback;
        let location = std::mem::take(&mut self.location);
        let is_chained = std::mem::take(&mut self.is_chained);

        let text = match line.split_once(": ") {
            Some((name, message)) => format!("{name}{location}: {message}"),
            None => format!("{line}{location}"),
        };
        LineKind::Exception(PrintedException { text, ends_thread: self.ends_thread, is_chained })
    }

    /// Returns [`LineKind::Text`], and updates `is_chained` and `ends_thread` from the line.
    fn classify_as_text(&mut self, line: &str) -> LineKind {
        if CHAIN_SEPARATORS.contains(&line) {
            self.is_chained = true;
        }

        if line.ends_with(':') && line.contains("Exception in thread ") {
            self.ends_thread = true;
        }

        // Python prints `Exception in thread` only once for a chain of tracebacks, so keep `ends_thread` until ordinary
        // output follows. The lines between chained tracebacks are empty or end with a colon.
        let may_be_inside_chain = self.in_traceback() || line.is_empty() || line.ends_with(':');
        if !may_be_inside_chain {
            self.ends_thread = false;
        }
        LineKind::Text
    }

    fn in_traceback(&self) -> bool {
        self.section != Section::OutsideTraceback
    }
}

/// Returns true if `line`, without its indentation, is the traceback header or the summary line of an exception group.
fn starts_group(line: &str) -> bool {
    if line.ends_with("Exception Group Traceback (most recent call last):") {
        return true;
    }

    // The summary line ends with `(1 sub-exception)` or `(N sub-exceptions)`.
    let Some(summary) = line.strip_prefix("| ") else { return false };
    summary.trim_end_matches("s)").trim_end_matches(')').ends_with(" sub-exception")
}

/// Returns true if `path` is the student's file, or a module under the same directory. The files of Python and of the
/// exam do not count, even if they are under that directory.
fn is_student_code(path: &Path, student_file: &Path) -> bool {
    let Some(student_dir) = student_file.parent() else { return false };
    let Ok(relative) = path.strip_prefix(student_dir) else { return false };

    // `lab_network.py` and the package `held` are the exam's own Python code.
    let is_library = |name: &str| name.starts_with("python3") || name == "lab_network.py" || name == "held";
    !relative.iter().any(|component| is_library(&component.to_string_lossy()))
}

/// Returns true if the line starts with an exception name, such as `xmlrpc.client.Fault` or `main.<locals>.TooLate`.
fn starts_with_exception_name(line: &str) -> bool {
    let name = line.split(": ").next().unwrap_or_default();
    name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || "_.<>".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "/home/jane/node.py";

    /// Returns the lines that are not library frames, and the exceptions. Appends `!` to each exception that ends its
    /// thread.
    fn parse_output(output: &str) -> (Vec<&str>, Vec<String>) {
        let mut parser = TracebackParser::default();
        let mut shown_lines = Vec::new();
        let mut exceptions = Vec::new();
        for line in output.lines() {
            let kind = parser.classify(line, Path::new(FILE));
            if kind != LineKind::LibraryFrame {
                shown_lines.push(line);
            }
            if let LineKind::Exception(PrintedException { text, ends_thread, .. }) = kind {
                exceptions.push(format!("{text}{}", if ends_thread { "!" } else { "" }));
            }
        }
        (shown_lines, exceptions)
    }

    #[test]
    fn reports_exception_with_student_location() {
        for (exception, expected) in [
            ("socket.gaierror: [Errno -2] Name", "socket.gaierror (line 3, in call): [Errno -2] Name"),
            ("xmlrpc.client.Fault: <Fault 1: \"x\">", "xmlrpc.client.Fault (line 3, in call): <Fault 1: \"x\">"),
            ("main.<locals>.Größe", "main.<locals>.Größe (line 3, in call)"),
        ] {
            let shown_lines = [
                "Traceback (most recent call last):",
                "  File \"/home/jane/node.py\", line 45, in beats",
                "    node.heartbeat('')",
                "    ^^^^^^^^^^^^^^^^^^",
                "  File \"/home/jane/my \"calls\"/call.py\", line 3, in call",
                // Another thread prints in the middle of the traceback.
                "hears node 2: True",
                exception,
                "Leader: 3",
                "  File: none",
            ];
            let library_frame =
                "  File \"/home/jane/.pyenv/python3.11/socket.py\", line 827, in connect\n    x = y()\n     ^^^";
            // Put a library frame after the header, and another before the exception.
            let mut output = shown_lines.to_vec();
            output.insert(1, library_frame);
            output.insert(7, library_frame);
            assert_eq!(parse_output(&output.join("\n")), (shown_lines.to_vec(), vec![expected.to_string()]));
        }
    }

    #[test]
    fn finds_each_exception_in_a_group() {
        // The last five lines are ordinary output that resembles a group.
        let output = format!(
            "Exception in thread Thread-1 (main):
  + Exception Group Traceback (most recent call last):
  |   File \"{FILE}\", line 4, in main
  |     async with asyncio.TaskGroup() as group:
  | ExceptionGroup: unhandled errors in a TaskGroup (2 sub-exceptions)
  +-+---------------- 1 ----------------
    | Traceback (most recent call last):
    |   File \"{FILE}\", line 2, in beat
    |     votes['x']
    | KeyError: 'x'
    +---------------- 2 ----------------
    | ExceptionGroup: inner (1 sub-exception)
    +-+---------------- 1 ----------------
      | ValueError: 3
      +------------------------------------
  indented
follower
  +---- 1 ----+
  | leader
follower"
        );
        assert_eq!(parse_output(&output).1, ["KeyError (line 2, in beat): 'x'!", "ValueError: 3!"]);
    }

    #[test]
    fn marks_only_uncaught_exceptions_as_ending_thread() {
        let traceback =
            |error| format!("Traceback (most recent call last):\n  File \"{FILE}\", line 1, in f\n    f()\n{error}\n");
        let key_error = traceback("KeyError: 1");
        let late_error = traceback("Late");
        let thread_header = "Exception in thread Thread-1 (beats):";
        let chain_separator = "\nDuring handling of the above exception, another exception occurred:\n\n";
        for (output, expected) in [
            (
                format!("{thread_header}\n{key_error}{chain_separator}{late_error}"),
                ["KeyError (line 1, in f): 1!", "Late (line 1, in f)!"],
            ),
            (
                format!("{thread_header}\n{key_error}goes on\n{late_error}"),
                ["KeyError (line 1, in f): 1!", "Late (line 1, in f)"],
            ),
        ] {
            assert_eq!(parse_output(&output).1, expected, "{output}");
        }
    }

    #[test]
    fn printed_stack_is_not_an_exception() {
        let output = format!("  File \"{FILE}\", line 1, in f\n    traceback.print_stack()\nleader");
        assert_eq!(parse_output(&output).1, Vec::<String>::new());
    }

    #[test]
    fn detects_syntax_error_without_traceback_header() {
        let output = format!("  File \"{FILE}\", line 2\n    def :\n        ^\nSyntaxError: invalid syntax");
        assert_eq!(parse_output(&output).1, ["SyntaxError (line 2): invalid syntax"]);
    }
}

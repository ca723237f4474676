//! Reads the standard input of `client append -`, and converts each line into a [`Change`]: a write that can be sent to
//! the cluster. With `--key`, the change appends a string to the list under that key, and otherwise to the log.
//!
//! A line is normally the string itself. With `--quoted`, the input is the output of `client log` or `client get`, and
//! the string has to be extracted from each line. See [`LineFormat`].

use std::fmt;
use std::io::{BufRead, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use raft_lab::session::change::Change;
use raft_lab::session::changes::WINDOW;
use raft_lab::text::utf16::in_utf8;
use raft_lab::text::{Word, quote_excerpt, unquote};
use raft_lab::types::{EntryId, MAX_TEXT_BYTES, WriteKind};

use crate::os::thread::start_thread;
use crate::terminal::output::Failure;

/// How many changes are read ahead. [`WINDOW`] is the number of requests that may be in flight at once.
const READ_AHEAD_CHANGES: usize = 4 * WINDOW;
/// The maximum length of a line that `client log` prints. It allows 64 bytes for the entry ID and the punctuation, and
/// 6 bytes for each byte of the string, because a byte may be escaped like `\u{1f}`.
const MAX_QUOTED_LINE_BYTES: usize = 64 + 6 * MAX_TEXT_BYTES;
/// Some Windows programs write this at the start of a file.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
const BARE_CR_ERROR: &str = "found a carriage return (CR), but only LF or CRLF ends a line. Convert the line endings, or \
                             to keep the CR in its string, write it as \\r in the format of --quoted";

/// Yields the changes to send, in input order. An invalid line yields an error, and nothing follows it.
pub type ChangeReceiver = Receiver<Result<InputChange, InputError>>;

#[derive(Debug)]
pub struct InputChange {
    pub change: Change,
    /// `None` if the change comes from the command line.
    pub line_number: Option<u64>,
}

/// The format of the lines on standard input.
#[derive(Clone, Copy, PartialEq)]
pub enum LineFormat {
    /// Each line is one string, without quotes or escapes.
    Plain,
    /// The output of `client log`: `2@1 "SET 5"`, where `2@1` is the ID of the entry (index and term).
    Log,
    /// The output of `client get`: `"cat"`.
    List,
}

/// A line that is invalid or cannot be read.
pub struct InputError {
    line_number: u64,
    reason: String,
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "standard input, line {}: {}", self.line_number, self.reason)
    }
}

impl InputError {
    /// Returns the error text, followed by its consequence for the rest of the input.
    pub fn not_appended_message(&self) -> String {
        format!("{self}; this line and the following ones were not appended")
    }
}

/// Starts a thread that converts each input line into a change. With a separate thread, the caller can print
/// replies while it waits for more input.
pub fn spawn_input_reader<R: Read>(
    open_input: impl FnOnce() -> R + Send + 'static,
    format: LineFormat,
    key: Option<&str>,
) -> Result<ChangeReceiver, Failure> {
    let (sender, receiver) = sync_channel(READ_AHEAD_CHANGES);
    let key = key.map(str::to_string);

    start_thread("input", move || convert_lines(open_input(), format, key.as_deref(), &sender))?;
    Ok(receiver)
}

/// Sends one change for each string in `input`, until the input ends, a line is invalid, or the receiver is dropped.
fn convert_lines(
    input: impl Read,
    format: LineFormat,
    key: Option<&str>,
    sender: &SyncSender<Result<InputChange, InputError>>,
) {
    // The key counts towards the size limit of an entry.
    let max_text_bytes = MAX_TEXT_BYTES - key.unwrap_or("").len();
    // Convert the input to UTF-8 if it starts with a UTF-16 byte order mark.
    let input = in_utf8(input);
    let mut reader = TextReader { input, format, max_text_bytes, line_number: 0 };

    loop {
        let change = match reader.read_text() {
            Ok(Some(text)) => build_append_change(key, &text),
            Ok(None) => return,
            Err(reason) => {
                let error = InputError { line_number: reader.line_number, reason };
                let _ = sender.send(Err(error));
                return;
            }
        };

        if sender.send(Ok(InputChange { change, line_number: Some(reader.line_number) })).is_err() {
            return;
        }
    }
}

/// Builds a change that appends `text` to the list under `key`, or to the replicated log if there is no key.
pub fn build_append_change(key: Option<&str>, text: &str) -> Change {
    match key {
        Some(key) => Change::write(WriteKind::Append, key, [text]),
        None => Change::Append(text.into()),
    }
}

/// Reads the strings to append, one per line.
struct TextReader<R> {
    input: R,
    format: LineFormat,
    /// The maximum length of a string, without quotes and escapes.
    max_text_bytes: usize,
    /// The number of the line that was read last. The first line has number 1.
    line_number: u64,
}

impl<R: BufRead> TextReader<R> {
    /// Returns the next string, or `None` at the end of the input.
    fn read_text(&mut self) -> Result<Option<String>, String> {
        match self.format {
            LineFormat::Plain => self.read_line(self.max_text_bytes),
            LineFormat::Log => self.read_quoted_text(quoted_part_of_log_line),
            LineFormat::List => self.read_quoted_text(quoted_part_of_list_line),
        }
    }

    /// Reads the next line that is not blank, and unquotes the part of it that `find_quoted_part` returns.
    fn read_quoted_text(
        &mut self,
        find_quoted_part: fn(&str) -> Result<&str, String>,
    ) -> Result<Option<String>, String> {
        while let Some(raw_line) = self.read_line(MAX_QUOTED_LINE_BYTES)? {
            // Whitespace outside the quotes is not data, and editors may add it.
            let line = raw_line.trim();
            if line.is_empty() {
                continue;
            }

            let quoted = find_quoted_part(line)?;
            let text = unquote(quoted).map_err(|error| error.to_string())?;
            if text.len() > self.max_text_bytes {
                return Err(format!("expected at most {} bytes, got {}", self.max_text_bytes, text.len()));
            }
            return Ok(Some(text.into_owned()));
        }
        Ok(None)
    }

    /// Reads one line of up to `max_bytes` bytes, without its line ending. Returns `None` at the end of the input.
    fn read_line(&mut self, max_bytes: usize) -> Result<Option<String>, String> {
        self.line_number += 1;

        // Limit the read, so that an endless line cannot use up the memory. The byte order mark and the line ending do
        // not count towards `max_bytes`.
        let read_limit = BYTE_ORDER_MARK.len() + max_bytes + "\r\n".len();
        let mut limited_input = self.input.by_ref().take(read_limit as u64);
        let mut bytes = Vec::new();
        limited_input.read_until(b'\n', &mut bytes).map_err(|error| error.to_string())?;

        if self.line_number == 1 && bytes.starts_with(BYTE_ORDER_MARK) {
            bytes.drain(..BYTE_ORDER_MARK.len());
        }
        if bytes.is_empty() {
            return Ok(None);
        }

        remove_line_ending(&mut bytes);
        // A file with CR line endings would otherwise become one string.
        if self.format == LineFormat::Plain && bytes.contains(&b'\r') {
            return Err(BARE_CR_ERROR.to_string());
        }
        if bytes.len() > max_bytes {
            return Err(format!("expected at most {max_bytes} bytes, got more"));
        }

        let line = String::from_utf8(bytes).map_err(|_| "expected UTF-8")?;
        Ok(Some(line))
    }
}

/// Removes a final `\n` or `\r\n`.
fn remove_line_ending(line: &mut Vec<u8>) {
    if line.ends_with(b"\r\n") {
        line.truncate(line.len() - "\r\n".len());
    } else if line.ends_with(b"\n") {
        line.pop();
    }
}

/// Returns `"SET 5"`, with its quotes, for the line `2@1 "SET 5"`.
fn quoted_part_of_log_line(line: &str) -> Result<&str, String> {
    if let Some((first_word, after_first_word)) = line.split_once(char::is_whitespace)
        && EntryId::read(first_word).is_some()
    {
        return Ok(after_first_word.trim_start());
    }

    if line.starts_with('"') {
        return Err("the output of `client get` needs --key".to_string());
    }
    Err(format!("expected a line of `client log`, like 2@1 \"SET 5\", got {}", quote_excerpt(line)))
}

/// Returns the whole line if it starts with a quote, like `"cat"`.
fn quoted_part_of_list_line(line: &str) -> Result<&str, String> {
    if !line.starts_with('"') {
        return Err(format!("expected a line of `client get`, like \"cat\", got {}", quote_excerpt(line)));
    }
    Ok(line)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn read_plain(input: &[u8]) -> Vec<Result<String, String>> {
        read_as(LineFormat::Plain, input)
    }

    fn read_as(format: LineFormat, input: &[u8]) -> Vec<Result<String, String>> {
        let text_of = |change| if let Change::Append(text) = change { text.to_string() } else { String::new() };
        let input = std::io::Cursor::new(input.to_vec());
        spawn_input_reader(|| input, format, None)
            .unwrap()
            .into_iter()
            .map(|line| line.map(|line| text_of(line.change)).map_err(|error| error.not_appended_message()))
            .collect()
    }

    #[test]
    fn each_input_line_becomes_one_string() {
        let strings: Vec<_> = read_plain(b"a\n\n b \r\nlast").into_iter().flatten().collect();
        assert_eq!(strings, ["a", "", " b ", "last"]);
        // A file that contains only a UTF-8 or UTF-16 byte order mark also counts as empty.
        for empty_file in [&b""[..], b"\xef\xbb\xbf", b"\xff\xfe"] {
            assert!(read_plain(empty_file).is_empty());
        }
    }

    #[test]
    fn whitespace_outside_the_quotes_is_ignored() {
        for (format, input) in [
            (LineFormat::Log, "\n2@1 \" ä \" \r\n \t\r\n  3@1\t \"\"\t\n\n"),
            (LineFormat::List, "\n\" ä \" \r\n \t\r\n  \"\"\t\n\n"),
        ] {
            assert_eq!(read_as(format, input.as_bytes()), [Ok(" ä ".to_string()), Ok(String::new())], "{input:?}");
        }
    }

    #[test]
    fn malformed_quoted_line_is_reported() {
        let too_long = format!("3@1 \"{}\"", "x".repeat(MAX_TEXT_BYTES + 1));
        for (format, line, reason) in [
            (LineFormat::Log, "3@1 ", "expected a line of `client log`"),
            (LineFormat::Log, r#"ok 3@1 "b""#, "expected a line of `client log`"),
            (LineFormat::Log, r#""b c""#, "needs --key"),
            (LineFormat::Log, "3@1 b", "expected a quoted string"),
            (LineFormat::Log, r#"3@1 "cut of"#, "no closing quote"),
            (LineFormat::Log, r#"3@1 "\x""#, "unknown escape"),
            (LineFormat::Log, &too_long, "at most 65536 bytes, got 65537"),
            (LineFormat::List, r#"3@1 "b""#, "expected a line of `client get`"),
            (LineFormat::List, r#""b" values=3"#, "after the closing quote"),
        ] {
            let valid = if format == LineFormat::Log { r#"2@1 "a""# } else { r#""a""# };
            let results = read_as(format, format!("{valid}\n{line}\n{valid}\n").as_bytes());
            let is_expected = |error: &str| error.starts_with("standard input, line 2: ") && error.contains(reason);
            assert_matches!(&results[..], [Ok(_), Err(error)] if is_expected(error), "{reason}: {results:?}");
        }
    }

    #[test]
    fn invalid_line_stops_reading_and_is_reported() {
        let results = read_plain(b"a\n\xff\nb\n");
        assert_eq!(results.len(), 2);
        let message = "standard input, line 2: expected UTF-8; this line and the following ones were not appended";
        assert_eq!(results[1], Err(message.to_string()));
    }

    #[test]
    fn line_length_is_limited() {
        let too_long = vec![b'x'; MAX_TEXT_BYTES + 1];
        assert_matches!(&read_plain(&too_long)[..], [Err(message)] if message.contains("expected at most 65536 bytes"));
        assert_eq!(read_plain(&too_long[1..])[0].as_ref().map(String::len), Ok(MAX_TEXT_BYTES));
    }

    #[test]
    fn bom_and_line_ending_do_not_count_towards_length_limit() {
        for (bytes, fits) in [(MAX_TEXT_BYTES, true), (MAX_TEXT_BYTES + 1, false)] {
            let with_bom = ["\u{feff}".as_bytes(), &vec![b'x'; bytes], b"\r\nnext"].concat();
            let with_bom = read_plain(&with_bom);
            assert_eq!((with_bom[0].as_ref().is_ok_and(|line| line.len() == bytes), with_bom.len() == 2), (fits, fits));
        }
    }
}

//! Converts the input of `client append` into write requests ([`Change`]).

use std::io::{BufRead, Read};
use std::sync::mpsc::{Receiver, sync_channel};

use raft_lab::session::change::Change;
use raft_lab::session::changes::WINDOW;
use raft_lab::text::utf16::in_utf8;
use raft_lab::text::{Word, shorten, unquote};
use raft_lab::types::{EntryId, MAX_TEXT_BYTES, WriteKind};

use crate::net::thread::start_thread;
use crate::terminal::output::Failure;

/// The maximum length of a line that `client log` prints. It allows 64 bytes for the entry ID and the punctuation, and
/// 6 bytes for each byte of the string, because a byte may be escaped like `\u{1f}`.
const MAX_QUOTED_LINE_BYTES: usize = 64 + 6 * MAX_TEXT_BYTES;

/// The suffix of the error message for an invalid line.
pub const NOT_APPENDED_SUFFIX: &str = "; this line and the following ones were not appended";

/// Yields the changes to send, in input order. An invalid line yields an error message, and nothing follows it.
pub type ChangeReceiver = Receiver<Result<Change, String>>;

/// The format of the lines on standard input.
#[derive(Clone, Copy, PartialEq)]
pub enum LineFormat {
    /// Each line is one string, without quotes or escapes.
    Plain,
    /// The output of `client log`: `2@1 "SET 5"`.
    Log,
    /// The output of `client get`: `"cat"`.
    List,
}

impl LineFormat {
    /// Extracts the string from a line. Fails if a quoted string is longer than `max_bytes` after unquoting.
    fn parse(self, raw_line: String, max_bytes: usize) -> Result<String, String> {
        // Whitespace outside the quotes is not data, and editors may add it.
        let line = raw_line.trim();
        let wrong_format_error = |expected| Err(format!("expected a line of {expected}, got {}", shorten(line)));
        let quoted = match (self, line.split_once(char::is_whitespace)) {
            (LineFormat::Plain, _) => return Ok(raw_line),
            (LineFormat::Log, Some((id, quoted))) if EntryId::read(id).is_some() => quoted.trim_start(),
            (LineFormat::Log, _) if line.starts_with('"') => {
                return Err("the output of `client get` needs --key".into());
            }
            (LineFormat::Log, _) => return wrong_format_error("`client log`, like 2@1 \"SET 5\""),
            (LineFormat::List, _) if line.starts_with('"') => line,
            (LineFormat::List, _) => return wrong_format_error("`client get`, like \"cat\""),
        };
        match unquote(quoted).map_err(|error| error.to_string())? {
            text if text.len() > max_bytes => Err(format!("expected at most {max_bytes} bytes, got {}", text.len())),
            text => Ok(text.into_owned()),
        }
    }
}

/// Builds a change that appends `texts` to the list under `key`. If `key` is `None`, the change appends only the first
/// text, to the replicated log.
pub fn build_append_change<T: AsRef<str>>(key: Option<&str>, texts: &[T]) -> Change {
    let mut texts = texts.iter().map(AsRef::as_ref);
    match key {
        Some(key) => Change::write(WriteKind::Append, key, texts),
        None => Change::Append(texts.next().unwrap_or_default().into()),
    }
}

/// Starts a thread that converts each line of `input` into a change. With a separate thread, the caller can print
/// replies while it waits for more input.
pub fn spawn_input_reader(
    input: impl Read + Send + 'static,
    format: LineFormat,
    key: Option<&str>,
) -> Result<ChangeReceiver, Failure> {
    let (sender, receiver) = sync_channel(4 * WINDOW);
    let (key, max_bytes) = (key.map(str::to_string), MAX_TEXT_BYTES - key.map_or(0, str::len));
    let max_line_bytes = if format == LineFormat::Plain { max_bytes } else { MAX_QUOTED_LINE_BYTES };
    start_thread("input", move || {
        // Convert the input to UTF-8 if it starts with a UTF-16 byte order mark.
        let mut input = in_utf8(input);
        for line_number in 1_u64.. {
            let Some(line) = read_line(&mut input, line_number, max_line_bytes).transpose() else { return };
            if format != LineFormat::Plain && line.as_ref().is_ok_and(|line| line.trim().is_empty()) {
                continue;
            }
            let line = line
                .and_then(|line| format.parse(line, max_bytes))
                .map_err(|reason| format!("standard input, line {line_number}: {reason}{NOT_APPENDED_SUFFIX}"));
            let is_error = line.is_err();
            if sender.send(line.map(|line| build_append_change(key.as_deref(), &[line]))).is_err() || is_error {
                return;
            }
        }
    })?;
    Ok(receiver)
}

/// Reads one line of up to `max_bytes` bytes, without its line ending. Returns `None` at the end of the input.
fn read_line(input: &mut impl BufRead, line_number: u64, max_bytes: usize) -> Result<Option<String>, String> {
    let mut line = Vec::new();
    let (bom, line_end_len) = ("\u{feff}", "\r\n".len());
    input
        .take((bom.len() + max_bytes + line_end_len) as u64)
        .read_until(b'\n', &mut line)
        .map_err(|error| error.to_string())?;
    // Strip the byte order mark (BOM) that some Windows programs write at the start of a file.
    if line_number == 1 && line.starts_with(bom.as_bytes()) {
        line.drain(..bom.len());
    }
    if line.is_empty() {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
        line.pop_if(|last| *last == b'\r');
    }
    if line.len() > max_bytes {
        return Err(format!("expected at most {max_bytes} bytes, got more"));
    }
    String::from_utf8(line).map(Some).map_err(|_| "expected UTF-8".to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_plain(input: &[u8]) -> Vec<Result<String, String>> {
        read_as(LineFormat::Plain, input)
    }

    fn read_as(format: LineFormat, input: &[u8]) -> Vec<Result<String, String>> {
        let text_of = |change| if let Change::Append(text) = change { text.to_string() } else { String::new() };
        spawn_input_reader(std::io::Cursor::new(input.to_vec()), format, None)
            .unwrap()
            .into_iter()
            .map(|line| line.map(text_of))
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
            assert!(matches!(&results[..], [Ok(_), Err(error)] if is_expected(error)), "{reason}: {results:?}");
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
        assert!(
            matches!(&read_plain(&too_long)[..], [Err(message)] if message.contains("expected at most 65536 bytes"))
        );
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

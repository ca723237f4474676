//! Reads lines from an untrusted stream. A line must be UTF-8 without control characters, and is limited to
//! [`MAX_LINE_BYTES`] or a lower limit. A shared [`Budget`] bounds the total memory for long lines on untrusted
//! connections. Slow senders are limited by the stream's own timeouts.

use std::fmt;
use std::io::{self, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::MAX_LINE_BYTES;
use crate::text::{find, unpoisoned};

/// The buffer size of an idle connection. Ten thousand idle connections need 40 MiB.
const FIRST_BUFFER_BYTES: usize = 4 * 1024;
/// The buffer size for a long line, enough for a string of the maximum length.
const LONG_BUFFER_BYTES: usize = 128 * 1024;
/// The maximum number of long buffers kept for reuse. Allocating one for each long line would take a third of a
/// reader's time.
const SPARE_BUFFERS: usize = 16;
/// The buffer size of a busy connection. A buffer that has grown beyond this for a long line shrinks afterward.
const BUSY_BUFFER_BYTES: usize = 256 * 1024;

/// The result of a read.
#[derive(Debug, PartialEq, Eq)]
pub enum Line<'a> {
    /// A line without its `\n` or `\r\n`.
    Complete(&'a str),
    /// The stream ended at a line boundary.
    End,
}

/// An error while reading a line. All variants except `Io` are caused by the sender's input.
#[derive(Debug)]
pub enum LineError {
    /// An I/O error or a timeout. The buffered bytes are kept, so the read can be retried.
    Io(io::Error),
    /// The stream ended in the middle of a line. A truncated line could change its meaning, so it is not returned as a
    /// [`Line`]. It is available from [`LineReader::buffered`].
    Cut,
    /// The line exceeds this limit, in bytes.
    TooLong(usize),
    /// The line needs a larger buffer, but the shared [`Budget`] is exhausted.
    NoRoom,
    /// The line has invalid UTF-8 at the zero-based byte offset `at`.
    NotUtf8 { at: usize },
    /// The line has a control character at byte offset `at`. Control characters in strings must be escaped.
    Control { byte: u8, at: usize },
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LineError::Io(error) => write!(f, "{error}"),
            LineError::Cut => f.write_str("the connection closed before the final newline; the request was rejected"),
            LineError::TooLong(most) => write!(f, "the line is longer than {most} bytes"),
            LineError::NoRoom => f.write_str("too many long requests at the same time; try again later"),
            LineError::NotUtf8 { at } => write!(f, "byte {at} of the line is not UTF-8"),
            LineError::Control { byte, at } => {
                write!(f, "byte {at} of the line is the control character {byte:#04x}: write it as an escape")
            }
        }
    }
}

impl std::error::Error for LineError {}

/// A memory limit, in bytes, that many readers share for their long lines.
#[derive(Debug)]
pub struct Budget {
    left: AtomicUsize,
    /// Unused long buffers, kept for reuse.
    spare: Mutex<Vec<Vec<u8>>>,
}

impl Budget {
    pub fn new(bytes: usize) -> Arc<Budget> {
        Arc::new(Budget { left: AtomicUsize::new(bytes), spare: Mutex::default() })
    }

    /// Reserves `bytes`. Returns false if not enough are available.
    pub fn take(&self, bytes: usize) -> bool {
        self.left.fetch_update(Ordering::AcqRel, Ordering::Acquire, |left| left.checked_sub(bytes)).is_ok()
    }

    /// Releases `bytes` reserved by [`Budget::take`].
    pub fn give_back(&self, bytes: usize) {
        self.left.fetch_add(bytes, Ordering::AcqRel);
    }

    fn long_buffer(&self) -> Vec<u8> {
        self.spare().pop().unwrap_or_else(|| vec![0; LONG_BUFFER_BYTES])
    }

    fn keep(&self, buffer: Vec<u8>) {
        let mut spare = self.spare();
        if buffer.len() == LONG_BUFFER_BYTES && spare.len() < SPARE_BUFFERS {
            spare.push(buffer);
        }
    }

    fn spare(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        unpoisoned(self.spare.lock())
    }
}

/// A buffered reader that splits a stream into validated lines.
#[derive(Debug)]
pub struct LineReader<R> {
    stream: R,
    /// The maximum length of a line, including its line ending.
    most: usize,
    /// The budget that pays for buffer space beyond [`INITIAL_BUFFER_BYTES`].
    budget: Option<Arc<Budget>>,
    /// The number of bytes currently reserved from the budget.
    taken: usize,
    buffer: Vec<u8>,
    /// `buffer[start..end]` holds the unconsumed input, and `buffer[start..searched]` is known to contain no `\n`.
    start: usize,
    searched: usize,
    end: usize,
}

impl<R: Read> LineReader<R> {
    pub fn new(stream: R) -> LineReader<R> {
        LineReader::with(stream, MAX_LINE_BYTES, None)
    }

    /// Creates a reader for lines of at most `max_len` bytes. Buffers for long lines count against `budget`.
    pub fn within(stream: R, most: usize, budget: &Arc<Budget>) -> LineReader<R> {
        LineReader::with(stream, most, Some(budget.clone()))
    }

    fn with(stream: R, most: usize, budget: Option<Arc<Budget>>) -> LineReader<R> {
        LineReader { stream, most, budget, taken: 0, buffer: Vec::new(), start: 0, searched: 0, end: 0 }
    }

    /// Lifts the limits for a peer: lines may be up to [`MAX_LINE_BYTES`], and no longer count against the budget.
    pub fn trust(&mut self) {
        self.give_back(Vec::new());
        (self.most, self.budget) = (MAX_LINE_BYTES, None);
    }

    pub fn stream(&mut self) -> &mut R {
        &mut self.stream
    }

    /// Returns true if a complete line is buffered, so that [`LineReader::read`] will not block.
    pub fn has_line(&mut self) -> bool {
        self.find_newline().is_some()
    }

    /// Reads once from the stream, unless a complete line is already buffered. Returns true if a line is complete, the
    /// line is too long, or the stream has ended.
    pub fn advance(&mut self) -> Result<bool, LineError> {
        if self.has_line() || self.end - self.start >= self.most {
            return Ok(true);
        }
        if !self.make_room() {
            return Err(LineError::NoRoom);
        }
        Ok(self.fill().map_err(LineError::Io)? == 0 || self.has_line())
    }

    /// Returns the buffered input, starting at the next line.
    pub fn begun(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    /// Returns the next line, blocking until it is complete. Any error other than `Io` makes the stream unusable.
    pub fn read(&mut self) -> Result<Line<'_>, LineError> {
        while !self.advance()? {}
        let Some(newline) = self.find_newline() else {
            return match self.end - self.start {
                0 => Ok(Line::End),
                length if length >= self.most => Err(LineError::TooLong(self.most)),
                _ => Err(LineError::Cut),
            };
        };
        let line = self.start..newline;
        (self.start, self.searched) = (newline + 1, newline + 1);
        if line.len() >= self.most {
            return Err(LineError::TooLong(self.most));
        }
        let line = &self.buffer[line];
        checked(line.strip_suffix(b"\r").unwrap_or(line)).map(Line::Complete)
    }

    fn find_newline(&mut self) -> Option<usize> {
        let found = find(&self.buffer[self.searched..self.end], b'\n');
        self.searched = found.map_or(self.end, |at| self.searched + at);
        found.map(|_| self.searched)
    }

    /// Reads once into the buffer. Returns the number of bytes read, or 0 at the end of the stream.
    fn fill(&mut self) -> io::Result<usize> {
        loop {
            match self.stream.read(&mut self.buffer[self.end..]) {
                Ok(count) => {
                    self.end += count;
                    return Ok(count);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Compacts and resizes the buffer before a read. Returns false if it must grow, but the budget is exhausted.
    fn make_room(&mut self) -> bool {
        // A full buffer indicates a busy connection or a long line.
        let full = self.end == self.buffer.len();
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.searched -= self.start;
            self.end -= self.start;
            self.start = 0;
        }
        let size = self.buffer.len();
        // Between lines, a reader with a budget releases its long buffer for other readers.
        let keep = if self.budget.is_some() { FIRST_BUFFER_BYTES } else { BUSY_BUFFER_BYTES };
        if self.end == 0 && size > keep {
            let long = std::mem::replace(&mut self.buffer, vec![0; keep]);
            self.give_back(long);
        } else if full && (self.end == size || size < BUSY_BUFFER_BYTES) {
            return self.grow() || self.end < size;
        }
        true
    }

    /// Enlarges the buffer. Returns false if the budget is exhausted.
    fn grow(&mut self) -> bool {
        let size = self.buffer.len();
        let Some(budget) = &self.budget else {
            self.buffer.resize((size * 2).max(FIRST_BUFFER_BYTES), 0);
            return true;
        };
        let larger = match size {
            0 => FIRST_BUFFER_BYTES,
            1..LONG_BUFFER_BYTES => (size * 8).min(LONG_BUFFER_BYTES),
            _ => size * 2,
        };
        let more = larger - size.max(FIRST_BUFFER_BYTES);
        if !budget.take(more) {
            return false;
        }
        self.taken += more;
        if larger == LONG_BUFFER_BYTES {
            let mut long = budget.long_buffer();
            long[..self.end].copy_from_slice(&self.buffer[..self.end]);
            self.buffer = long;
        } else {
            self.buffer.resize(larger, 0);
        }
        true
    }
}

impl<R> LineReader<R> {
    /// Returns a long buffer and the reserved bytes to the budget.
    fn give_back(&mut self, buffer: Vec<u8>) {
        if let Some(budget) = &self.budget {
            budget.keep(buffer);
            budget.give_back(std::mem::take(&mut self.taken));
        }
    }
}

impl<R> Drop for LineReader<R> {
    fn drop(&mut self) {
        let buffer = std::mem::take(&mut self.buffer);
        self.give_back(buffer);
    }
}

/// Checks that a line is UTF-8 without control characters.
fn checked(line: &[u8]) -> Result<&str, LineError> {
    // The fold has no early exit, so the compiler can vectorize it.
    if line.iter().fold(false, |found, byte| found | (*byte < 0x20) | (*byte == 0x7f))
        && let Some(at) = line.iter().position(u8::is_ascii_control)
    {
        return Err(LineError::Control { byte: line[at], at });
    }
    str::from_utf8(line).map_err(|error| LineError::NotUtf8 { at: error.valid_up_to() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effort::cases;
    use crate::text::random::Random;

    /// Yields its bytes in chunks of random length, interleaved with interruptions and timeouts.
    struct Pieces<'a> {
        bytes: &'a [u8],
        random: Random,
        most: u64,
    }

    impl Read for Pieces<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            match self.random.below(8) {
                0 => return Err(io::ErrorKind::Interrupted.into()),
                1 => return Err(io::ErrorKind::WouldBlock.into()),
                _ => {}
            }
            let len = (1 + self.random.below(self.most) as usize).min(buffer.len()).min(self.bytes.len());
            buffer[..len].copy_from_slice(&self.bytes[..len]);
            self.bytes = &self.bytes[len..];
            Ok(len)
        }
    }

    fn next<R: Read>(reader: &mut LineReader<R>) -> Result<Line<'_>, String> {
        reader.read().map_err(|error| error.to_string())
    }

    #[test]
    fn lines_come_whatever_the_pieces() {
        for seed in 0..cases(10) {
            let mut random = Random::from_seed(seed);
            let most = 1 << random.below(20);
            let lengths = [0, 1, 5, 100, 4095, 4096, 10_000, 300_000, MAX_LINE_BYTES - 1];
            let lines: Vec<String> =
                (0..10).map(|n| char::from(b'a' + n).to_string().repeat(lengths[random.below(9) as usize])).collect();
            let text = lines.join("\n") + "\nlast";
            let mut reader = LineReader::new(Pieces { bytes: text.as_bytes(), random, most });
            let mut read = Vec::new();
            loop {
                match reader.read() {
                    Ok(Line::Complete(line)) => read.push(line.to_string()),
                    Ok(Line::End) => panic!("\"last\" has no end"),
                    Err(LineError::Cut) => break,
                    Err(LineError::Io(error)) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
                    Err(error) => panic!("{error}"),
                }
            }
            assert!(read == lines, "seed {seed}");
        }
    }

    #[test]
    fn says_whether_another_line_has_come() {
        let mut reader = LineReader::new(&b"a\r\nb\n\nc"[..]);
        assert!(!reader.has_line());
        assert_eq!(next(&mut reader), Ok(Line::Complete("a")));
        assert!(reader.has_line());
        assert_eq!(next(&mut reader), Ok(Line::Complete("b")));
        assert_eq!(next(&mut reader), Ok(Line::Complete("")));
        assert!(!reader.has_line());
        assert!(matches!(reader.read(), Err(LineError::Cut)), "half a line is no line");
    }

    #[test]
    fn a_line_that_is_coming_in_is_seen_after_each_piece() {
        let line = "x".repeat(300_000) + "\n";
        let (random, bytes) = (Random::from_seed(1), line.as_bytes());
        let mut reader = LineReader::new(Pieces { bytes, random, most: 5000 });
        let (mut pieces, mut seen) = (0, 0);
        loop {
            match reader.advance() {
                Ok(true) => break,
                Ok(false) => {
                    assert!(reader.begun().len() > seen && reader.begun().starts_with(b"xxx"));
                    (pieces, seen) = (pieces + 1, reader.begun().len());
                }
                Err(LineError::Io(error)) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
                Err(error) => panic!("{error}"),
            }
        }
        assert!(pieces >= 60, "{pieces} pieces of at most 5000 bytes");
        assert!(matches!(reader.read(), Ok(Line::Complete(whole)) if whole.len() == 300_000));
    }

    #[test]
    fn bad_lines_are_errors() {
        for (bytes, error) in [
            (&b"a\0b\n"[..], "byte 1 of the line is the control character 0x00: write it as an escape"),
            (b"a\tb\n", "byte 1 of the line is the control character 0x09: write it as an escape"),
            (b"\r\r\n", "byte 0 of the line is the control character 0x0d: write it as an escape"),
            (b"ab\x7f\n", "byte 2 of the line is the control character 0x7f: write it as an escape"),
            (b"\xc3(\n", "byte 0 of the line is not UTF-8"),
            (b"caf\xc3\n", "byte 3 of the line is not UTF-8"),
        ] {
            assert_eq!(next(&mut LineReader::new(bytes)), Err(error.to_string()));
        }
    }

    #[test]
    fn a_line_that_never_ends_is_given_up_at_the_limit() {
        let too_long = || Err("the line is longer than 1048576 bytes".to_string());
        let mut reader = LineReader::new(io::repeat(b'x'));
        assert_eq!(next(&mut reader), too_long());
        assert!(reader.buffer.len() <= 2 * MAX_LINE_BYTES);
        let text = "x".repeat(MAX_LINE_BYTES) + "\n";
        assert_eq!(next(&mut LineReader::new(text.as_bytes())), too_long());
        assert!(matches!(LineReader::new(&text.as_bytes()[1..]).read(), Ok(Line::Complete(_))));
    }

    #[test]
    fn long_lines_share_a_budget_and_give_it_back() {
        let budget = Budget::new(128 * 1024);
        let left = || budget.left.load(Ordering::Relaxed);
        let text = "x".repeat(50_000) + "\n";
        let mut first = LineReader::within(text.as_bytes(), 100_000, &budget);
        assert!(matches!(first.read(), Ok(Line::Complete(line)) if line.len() == 50_000));
        assert_eq!(left(), 4 * 1024, "a buffer of 128 KiB, of which the first 4 are everybody's");
        assert!(matches!(LineReader::within(text.as_bytes(), 100_000, &budget).read(), Err(LineError::NoRoom)));
        let mut short = LineReader::within(&b"a\nb\n"[..], 100_000, &budget);
        assert_eq!(next(&mut short), Ok(Line::Complete("a")), "a short line needs nothing of it");
        assert_eq!(next(&mut first), Ok(Line::End));
        assert_eq!(left(), 128 * 1024, "between lines nothing is kept");
        let mut too_long = LineReader::within(text.as_bytes(), 40_000, &budget);
        assert_eq!(next(&mut too_long), Err("the line is longer than 40000 bytes".to_string()));
        drop(too_long);
        assert_eq!(left(), 128 * 1024);
        // A trusted peer does not use the budget.
        let mut peer = LineReader::within(text.as_bytes(), 40_000, &budget);
        peer.trust();
        assert!(matches!(peer.read(), Ok(Line::Complete(_))));
        assert_eq!(left(), 128 * 1024);
        assert_eq!(budget.spare().len(), 1, "the long buffer waits for the next long line");
    }

    #[test]
    fn a_long_line_does_not_keep_its_memory() {
        let text = "x".repeat(MAX_LINE_BYTES - 1) + "\ny\n";
        let mut reader = LineReader::new(text.as_bytes());
        while !matches!(reader.read(), Ok(Line::End)) {}
        assert!(reader.buffer.capacity() <= BUSY_BUFFER_BYTES);
    }
}

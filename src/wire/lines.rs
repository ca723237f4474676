//! Reads lines from a connection, with limits against a hostile sender. A line must be UTF-8 without control
//! characters, and is limited to [`MAX_LINE_BYTES`] or a lower limit. Slow senders are limited by the stream's own
//! timeouts.
//!
//! A [`LineReader`] starts with a small buffer, and enlarges it for a long line. There are two kinds of reader:
//!
//! - With a [`Budget`], for a node's clients. All these readers share one limit on the memory for long lines, and each
//!   gives its share back between lines.
//! - Without a budget, for a trusted stream, such as that from another node (a *peer*).

use std::fmt;
use std::io::{self, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::MAX_LINE_BYTES;
use crate::text::{find_byte, unpoisoned};

/// The size of a reader's first buffer. Ten thousand idle connections need 40 MiB.
const INITIAL_BUFFER_BYTES: usize = 4 * 1024;
/// The second size of a client's buffer.
const MEDIUM_BUFFER_BYTES: usize = 32 * 1024;
/// The third size, that of a *long buffer*. A client's longest string (64 KiB) fits in it, unless it has many escapes.
const LONG_BUFFER_BYTES: usize = 128 * 1024;
/// The maximum number of long buffers kept for reuse. Without reuse, allocation would take a third of the time spent
/// reading long lines.
const MAX_SPARE_BUFFERS: usize = 16;

/// A buffer also grows if many short lines arrive at once, but only up to this size.
const MAX_READ_AHEAD_BYTES: usize = 256 * 1024;
/// The most that a reader without a budget keeps of its buffer when it waits for a new line.
const TRUSTED_IDLE_BYTES: usize = MAX_READ_AHEAD_BYTES;

/// For the error message of a read that times out in the middle of a line. The two causes cannot be told apart.
pub(crate) const UNFINISHED_LINE_CAUSES: &str = "the final newline is missing, or the link has stalled";

/// The result of a read.
#[derive(Debug, PartialEq, Eq)]
pub enum Line<'a> {
    /// A line without its `\n` or `\r\n`.
    Complete(&'a str),
    /// The stream ended at a line boundary.
    Eof,
}

/// An error while reading a line. All variants except `Io` are caused by the sender's input.
#[derive(Debug)]
pub enum LineError {
    /// An I/O error or a timeout. The buffered bytes are kept, so the read can be retried.
    Io(io::Error),
    /// The stream ended in the middle of a line. The partial line is not returned as a [`Line`], because truncation
    /// could have changed its meaning. [`LineReader::buffered`] still has its bytes.
    Truncated,
    /// The line is too long. The value is the limit, in bytes.
    TooLong(usize),
    /// The line needs a larger buffer, but the shared [`Budget`] is exhausted.
    OverBudget,
    /// The line has invalid UTF-8 at the zero-based byte offset `at`.
    NotUtf8 { at: usize },
    /// The line has a control character at byte offset `at`. Control characters in strings must be escaped.
    Control { byte: u8, at: usize },
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LineError::Io(error) => write!(f, "{error}"),
            LineError::Truncated => {
                f.write_str("the connection closed before the final newline; the request was rejected")
            }
            LineError::TooLong(max_len) => write!(f, "the line is longer than {max_len} bytes"),
            LineError::OverBudget => f.write_str("too many long requests at the same time; try again later"),
            LineError::NotUtf8 { at } => write!(f, "byte {at} of the line is not UTF-8"),
            LineError::Control { byte, at } => {
                write!(
                    f,
                    "byte {at} of the line is the control character {byte:#04x}: separate fields with a space, and use \
                     an escape within a string"
                )
            }
        }
    }
}

impl std::error::Error for LineError {}

/// A memory limit, in bytes, that many readers share for their long lines.
#[derive(Debug)]
pub struct Budget {
    available: AtomicUsize,
    /// Unused long buffers, kept for reuse.
    spare: Mutex<Vec<Vec<u8>>>,
}

impl Budget {
    pub fn new(bytes: usize) -> Arc<Budget> {
        Arc::new(Budget { available: AtomicUsize::new(bytes), spare: Mutex::default() })
    }

    /// Reserves `bytes`. Returns false if not enough are available.
    pub fn take(&self, bytes: usize) -> bool {
        // Checks and subtracts in one atomic step. If `checked_sub` returns `None`, the update changes nothing.
        let update = self.available.try_update(Ordering::AcqRel, Ordering::Acquire, |free| free.checked_sub(bytes));
        update.is_ok()
    }

    /// Releases `bytes` reserved by [`Budget::take`].
    pub fn give_back(&self, bytes: usize) {
        self.available.fetch_add(bytes, Ordering::AcqRel);
    }

    /// Returns a spare long buffer, or allocates one if there is none.
    fn take_long_buffer(&self) -> Vec<u8> {
        self.spare().pop().unwrap_or_else(|| vec![0; LONG_BUFFER_BYTES])
    }

    /// Keeps `buffer` for reuse if it is a long buffer, unless there are enough spare ones.
    fn recycle(&self, buffer: Vec<u8>) {
        let mut spare = self.spare();
        if buffer.len() == LONG_BUFFER_BYTES && spare.len() < MAX_SPARE_BUFFERS {
            spare.push(buffer);
        }
    }

    fn spare(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        unpoisoned(self.spare.lock())
    }
}

/// How far the next line has arrived.
#[derive(PartialEq, Eq)]
enum Progress {
    Incomplete,
    /// The line's `\n` is at this position in the buffer.
    Complete {
        newline: usize,
    },
    TooLong,
    StreamEnded,
}

/// A buffered reader that splits a stream into validated lines.
///
/// For example, if `ab\ncd` has arrived and the line `ab` has just been returned, `start` and `searched` are 3, and
/// `end` is 5. A search for the next `\n` finds none, and moves `searched` to 5.
#[derive(Debug)]
pub struct LineReader<R> {
    stream: R,
    /// The maximum length of a line, including its line ending.
    max_len: usize,
    /// The budget from which buffer space beyond [`INITIAL_BUFFER_BYTES`] is reserved. `None` for a trusted stream.
    budget: Option<Arc<Budget>>,
    /// The number of bytes currently reserved from the budget.
    reserved: usize,
    buffer: Vec<u8>,
    /// The start of the unconsumed input, which is `buffer[start..end]`.
    start: usize,
    /// Where the search for `\n` continues. `buffer[start..searched]` is known to contain none.
    searched: usize,
    /// The end of the unconsumed input. The next read fills `buffer[end..]`.
    end: usize,
}

impl<R: Read> LineReader<R> {
    /// Creates a reader without a budget.
    pub fn new(stream: R) -> LineReader<R> {
        LineReader::with_limits(stream, MAX_LINE_BYTES, None)
    }

    /// Creates a reader for lines of at most `max_len` bytes. Buffer space beyond the first 4 KiB counts against
    /// `budget`.
    pub fn with_budget(stream: R, max_len: usize, budget: &Arc<Budget>) -> LineReader<R> {
        LineReader::with_limits(stream, max_len, Some(budget.clone()))
    }

    fn with_limits(stream: R, max_len: usize, budget: Option<Arc<Budget>>) -> LineReader<R> {
        LineReader { stream, max_len, budget, reserved: 0, buffer: Vec::new(), start: 0, searched: 0, end: 0 }
    }

    /// Marks the stream as a peer's: lines may be up to [`MAX_LINE_BYTES`], and no longer use the budget.
    pub fn use_peer_limits(&mut self) {
        self.release_reserved_bytes();
        self.budget = None;
        self.max_len = MAX_LINE_BYTES;
    }

    pub fn stream(&mut self) -> &mut R {
        &mut self.stream
    }

    /// Returns true if a complete line is buffered, so that [`LineReader::read`] will not block.
    pub fn has_line(&mut self) -> bool {
        self.find_newline().is_some()
    }

    /// Reads at most once from the stream. Returns false if the caller must wait for more of the next line.
    pub fn advance(&mut self) -> Result<bool, LineError> {
        let progress = self.read_more()?;
        Ok(progress != Progress::Incomplete)
    }

    /// Reads once from the stream, unless the buffered line is already complete or too long.
    fn read_more(&mut self) -> Result<Progress, LineError> {
        if let Some(newline) = self.find_newline() {
            return Ok(Progress::Complete { newline });
        }
        if self.buffered().len() >= self.max_len {
            return Ok(Progress::TooLong);
        }

        self.prepare_buffer()?;
        let count = self.fill().map_err(LineError::Io)?;
        if count == 0 {
            return Ok(Progress::StreamEnded);
        }

        match self.find_newline() {
            Some(newline) => Ok(Progress::Complete { newline }),
            None => Ok(Progress::Incomplete),
        }
    }

    /// Returns the buffered input, starting at the next line.
    pub fn buffered(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    /// Returns the next line, blocking until it is complete. Any error other than `Io` makes the stream unusable.
    pub fn read(&mut self) -> Result<Line<'_>, LineError> {
        let newline = loop {
            match self.read_more()? {
                Progress::Incomplete => continue,
                Progress::Complete { newline } => break newline,

                // No complete line will come. That is an error only if a line has begun.
                Progress::TooLong | Progress::StreamEnded if self.buffered().is_empty() => return Ok(Line::Eof),
                Progress::TooLong => return Err(LineError::TooLong(self.max_len)),
                Progress::StreamEnded => return Err(LineError::Truncated),
            }
        };

        // Consume the line and its `\n`.
        let line = &self.buffer[self.start..newline];
        self.start = newline + 1;
        self.searched = self.start;

        // `max_len` includes the `\n`, which `line` lacks.
        if line.len() >= self.max_len {
            return Err(LineError::TooLong(self.max_len));
        }
        let line = line.trim_suffix(b"\r");
        let text = validate(line)?;
        Ok(Line::Complete(text))
    }

    /// Returns the position in the buffer of the next `\n`. Continues where the previous search stopped.
    fn find_newline(&mut self) -> Option<usize> {
        let unsearched = &self.buffer[self.searched..self.end];
        let Some(offset) = find_byte(unsearched, b'\n') else {
            self.searched = self.end;
            return None;
        };

        self.searched += offset;
        Some(self.searched)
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

    /// Compacts and resizes the buffer before a read. Fails if it must grow, but the budget is exhausted.
    fn prepare_buffer(&mut self) -> Result<(), LineError> {
        let size = self.buffer.len();
        let last_read_filled_buffer = self.end == size;
        self.move_input_to_front();

        // If no input is left, a large buffer shrinks. A reader with a budget releases the memory for other readers.
        let idle_size = if self.budget.is_some() { INITIAL_BUFFER_BYTES } else { TRUSTED_IDLE_BYTES };
        if self.buffered().is_empty() && size > idle_size {
            let large_buffer = std::mem::replace(&mut self.buffer, vec![0; idle_size]);
            self.release_buffer(large_buffer);
            return Ok(());
        }

        // There is no room if an incomplete line takes the whole buffer, or if a new reader has no buffer yet.
        let room = size - self.buffered().len();
        if room == 0 {
            return self.grow();
        }

        // More input is probably waiting, so a larger buffer saves reads. It is optional, so failure is no error.
        if last_read_filled_buffer && size < MAX_READ_AHEAD_BYTES {
            let _ = self.grow();
        }
        Ok(())
    }

    /// Discards the consumed input, by moving the rest to the start of the buffer.
    fn move_input_to_front(&mut self) {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.searched -= self.start;
            self.end -= self.start;
            self.start = 0;
        }
    }

    /// Returns the size to which the buffer grows next.
    fn next_size(&self) -> usize {
        let has_budget = self.budget.is_some();
        match self.buffer.len() {
            0 => INITIAL_BUFFER_BYTES,
            INITIAL_BUFFER_BYTES if has_budget => MEDIUM_BUFFER_BYTES,
            MEDIUM_BUFFER_BYTES if has_budget => LONG_BUFFER_BYTES,
            size => size * 2,
        }
    }

    /// Enlarges the buffer. Fails if the budget is exhausted.
    fn grow(&mut self) -> Result<(), LineError> {
        let size = self.buffer.len();
        let new_size = self.next_size();
        let Some(budget) = &self.budget else {
            self.buffer.resize(new_size, 0);
            return Ok(());
        };

        // The initial buffer does not count against the budget.
        let extra_bytes = if size == 0 { 0 } else { new_size - size };
        if !budget.take(extra_bytes) {
            return Err(LineError::OverBudget);
        }
        self.reserved += extra_bytes;

        if new_size == LONG_BUFFER_BYTES {
            let mut long_buffer = budget.take_long_buffer();
            long_buffer[..self.end].copy_from_slice(&self.buffer[..self.end]);
            self.buffer = long_buffer;
        } else {
            self.buffer.resize(new_size, 0);
        }
        Ok(())
    }
}

// `drop` calls these methods, so they cannot require `R: Read`.
impl<R> LineReader<R> {
    /// Returns a long buffer and the reserved bytes to the budget.
    fn release_buffer(&mut self, buffer: Vec<u8>) {
        if let Some(budget) = &self.budget {
            budget.recycle(buffer);
        }
        self.release_reserved_bytes();
    }

    fn release_reserved_bytes(&mut self) {
        if let Some(budget) = &self.budget {
            budget.give_back(self.reserved);
            self.reserved = 0;
        }
    }
}

impl<R> Drop for LineReader<R> {
    fn drop(&mut self) {
        let buffer = std::mem::take(&mut self.buffer);
        self.release_buffer(buffer);
    }
}

/// Checks that a line is UTF-8 without control characters.
fn validate(line: &[u8]) -> Result<&str, LineError> {
    if let Some(at) = find_control_character(line) {
        return Err(LineError::Control { byte: line[at], at });
    }
    str::from_utf8(line).map_err(|error| LineError::NotUtf8 { at: error.valid_up_to() })
}

/// Returns the offset of the first control character: a byte below 0x20, or 0x7f (DEL).
fn find_control_character(line: &[u8]) -> Option<usize> {
    // Unlike `any` and `||`, `fold` and `|` never stop early, so the compiler can test many bytes with one instruction.
    let is_control = |byte: &u8| (*byte < 0x20) | (*byte == 0x7f);
    let has_control = line.iter().fold(false, |found, byte| found | is_control(byte));

    // Almost no line has one, so the slower search for its position is rarely needed.
    if has_control { line.iter().position(is_control) } else { None }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::test_util::case_count;
    use crate::text::random::Random;

    /// Yields its bytes in chunks of random length, interleaved with interruptions and timeouts.
    struct RandomChunks<'a> {
        bytes: &'a [u8],
        random: Random,
        max_len: u64,
    }

    impl Read for RandomChunks<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            match self.random.below(8) {
                0 => return Err(io::ErrorKind::Interrupted.into()),
                1 => return Err(io::ErrorKind::WouldBlock.into()),
                _ => {}
            }
            let len = (1 + self.random.below(self.max_len) as usize).min(buffer.len()).min(self.bytes.len());
            buffer[..len].copy_from_slice(&self.bytes[..len]);
            self.bytes = &self.bytes[len..];
            Ok(len)
        }
    }

    fn next_line<R: Read>(reader: &mut LineReader<R>) -> Result<Line<'_>, String> {
        reader.read().map_err(|error| error.to_string())
    }

    #[test]
    fn lines_are_independent_of_chunk_boundaries() {
        for seed in 0..case_count(10) {
            let mut random = Random::from_seed(seed);
            let max_len = 1 << random.below(20);
            let lengths = [0, 1, 5, 100, 4095, 4096, 10_000, 300_000, MAX_LINE_BYTES - 1];
            let lines: Vec<String> =
                (0..10).map(|n| char::from(b'a' + n).to_string().repeat(lengths[random.below(9) as usize])).collect();
            let text = lines.join("\n") + "\nlast";
            let mut reader = LineReader::new(RandomChunks { bytes: text.as_bytes(), random, max_len });
            let mut received = Vec::new();
            loop {
                match reader.read() {
                    Ok(Line::Complete(line)) => received.push(line.to_string()),
                    Ok(Line::Eof) => panic!("\"last\" has no newline"),
                    Err(LineError::Truncated) => break,
                    Err(LineError::Io(error)) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
                    Err(error) => panic!("{error}"),
                }
            }
            assert!(received == lines, "seed {seed}");
        }
    }

    #[test]
    fn has_line_reports_a_buffered_line() {
        let mut reader = LineReader::new(&b"a\r\nb\n\nc"[..]);
        assert!(!reader.has_line());
        assert_eq!(next_line(&mut reader), Ok(Line::Complete("a")));
        assert!(reader.has_line());
        assert_eq!(next_line(&mut reader), Ok(Line::Complete("b")));
        assert_eq!(next_line(&mut reader), Ok(Line::Complete("")));
        assert!(!reader.has_line());
        assert_matches!(reader.read(), Err(LineError::Truncated), "a partial line is an error");
    }

    #[test]
    fn a_partial_line_is_visible_after_each_read() {
        let line = "x".repeat(300_000) + "\n";
        let (random, bytes) = (Random::from_seed(1), line.as_bytes());
        let mut reader = LineReader::new(RandomChunks { bytes, random, max_len: 5000 });
        let (mut chunks, mut received) = (0, 0);
        loop {
            match reader.advance() {
                Ok(true) => break,
                Ok(false) => {
                    assert!(reader.buffered().len() > received && reader.buffered().starts_with(b"xxx"));
                    (chunks, received) = (chunks + 1, reader.buffered().len());
                }
                Err(LineError::Io(error)) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
                Err(error) => panic!("{error}"),
            }
        }
        assert!(chunks >= 60, "{chunks} chunks of at most 5000 bytes");
        assert_matches!(reader.read(), Ok(Line::Complete(complete)) if complete.len() == 300_000);
    }

    #[test]
    fn bad_lines_are_errors() {
        for (bytes, error) in [
            (
                &b"a\0b\n"[..],
                "byte 1 of the line is the control character 0x00: separate fields with a space, and use an escape within a string",
            ),
            (
                b"a\tb\n",
                "byte 1 of the line is the control character 0x09: separate fields with a space, and use an escape within a string",
            ),
            (
                b"\r\r\n",
                "byte 0 of the line is the control character 0x0d: separate fields with a space, and use an escape within a string",
            ),
            (
                b"ab\x7f\n",
                "byte 2 of the line is the control character 0x7f: separate fields with a space, and use an escape within a string",
            ),
            (b"\xc3(\n", "byte 0 of the line is not UTF-8"),
            (b"caf\xc3\n", "byte 3 of the line is not UTF-8"),
        ] {
            assert_eq!(next_line(&mut LineReader::new(bytes)), Err(error.to_string()));
        }
    }

    #[test]
    fn an_endless_line_fails_at_the_limit() {
        let too_long = || Err("the line is longer than 1048576 bytes".to_string());
        let mut reader = LineReader::new(io::repeat(b'x'));
        assert_eq!(next_line(&mut reader), too_long());
        assert!(reader.buffer.len() <= 2 * MAX_LINE_BYTES);
        let text = "x".repeat(MAX_LINE_BYTES) + "\n";
        assert_eq!(next_line(&mut LineReader::new(text.as_bytes())), too_long());
        assert_matches!(LineReader::new(&text.as_bytes()[1..]).read(), Ok(Line::Complete(_)));
    }

    #[test]
    fn long_lines_reserve_and_release_a_shared_budget() {
        let budget = Budget::new(128 * 1024);
        let available = || budget.available.load(Ordering::Relaxed);
        let text = "x".repeat(50_000) + "\n";
        let mut first = LineReader::with_budget(text.as_bytes(), 100_000, &budget);
        assert_matches!(first.read(), Ok(Line::Complete(line)) if line.len() == 50_000);
        assert_eq!(available(), 4 * 1024, "a buffer of 128 KiB, whose first 4 KiB are not reserved");
        assert_matches!(LineReader::with_budget(text.as_bytes(), 100_000, &budget).read(), Err(LineError::OverBudget));
        let mut short_reader = LineReader::with_budget(&b"a\nb\n"[..], 100_000, &budget);
        assert_eq!(next_line(&mut short_reader), Ok(Line::Complete("a")), "a short line needs no budget");
        assert_eq!(next_line(&mut first), Ok(Line::Eof));
        assert_eq!(available(), 128 * 1024, "nothing is reserved between lines");
        let mut too_long = LineReader::with_budget(text.as_bytes(), 40_000, &budget);
        assert_eq!(next_line(&mut too_long), Err("the line is longer than 40000 bytes".to_string()));
        drop(too_long);
        assert_eq!(available(), 128 * 1024);
        // A trusted peer does not use the budget.
        let mut peer = LineReader::with_budget(text.as_bytes(), 40_000, &budget);
        peer.use_peer_limits();
        assert_matches!(peer.read(), Ok(Line::Complete(_)));
        assert_eq!(available(), 128 * 1024);
        assert_eq!(budget.spare().len(), 1, "the long buffer is kept for reuse");
    }

    #[test]
    fn the_buffer_shrinks_after_a_long_line() {
        let text = "x".repeat(MAX_LINE_BYTES - 1) + "\ny\n";
        let mut reader = LineReader::new(text.as_bytes());
        while !matches!(reader.read(), Ok(Line::Eof)) {}
        assert!(reader.buffer.capacity() <= TRUSTED_IDLE_BYTES);
    }
}

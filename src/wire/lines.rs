//! Reads lines from a stream, and limits what a stranger can send: a line has at most [`MAX_LINE_BYTES`], or a lower
//! limit, and is UTF-8 without control characters. The long lines of all strangers together also have a limit, the
//! [`Budget`]. How slowly a stranger may send is limited by the time-outs of the stream.

use std::fmt;
use std::io::{self, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::MAX_LINE_BYTES;
use crate::text::{find, unpoisoned};

/// The buffer of a quiet connection, in bytes: ten thousand idle ones take 40 MiB together.
const FIRST_BUFFER_BYTES: usize = 4 * 1024;
/// The buffer for a long line: the longest entry fits.
const LONG_BUFFER_BYTES: usize = 128 * 1024;
/// The most long buffers that are kept for the next long line of any reader. New memory for each such line would take a
/// third of the reader's time.
const SPARE_BUFFERS: usize = 16;
/// A busy connection reads up to this many bytes at once. A buffer that grew larger for a long line shrinks again.
const BUSY_BUFFER_BYTES: usize = 256 * 1024;

/// The result of a read.
#[derive(Debug, PartialEq, Eq)]
pub enum Line<'a> {
    /// A line, without its `\n`, and without a `\r` before that.
    Complete(&'a str),
    /// The stream has ended after a complete line.
    End,
}

/// Why there is no line. All but `Io` are the sender's fault.
#[derive(Debug)]
pub enum LineError {
    /// Also a time-out: the bytes so far are kept, and reading can go on.
    Io(io::Error),
    /// The stream ended in the middle of a line. The first part might have another meaning than the whole line, so it
    /// is no [`Line`]; [`LineReader::begun`] has it.
    Cut,
    /// Longer than this many bytes.
    TooLong(usize),
    /// The line is long, and the lines of others use all the memory for long lines.
    NoRoom,
    /// The first byte that is not UTF-8; positions in a line start at 0.
    NotUtf8 { at: usize },
    /// A control character, with its position. Within strings they are written as escapes.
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

/// The memory that the long lines of many readers may take together.
#[derive(Debug)]
pub struct Budget {
    left: AtomicUsize,
    /// Long buffers that nobody uses.
    spare: Mutex<Vec<Vec<u8>>>,
}

impl Budget {
    pub fn new(bytes: usize) -> Arc<Budget> {
        Arc::new(Budget { left: AtomicUsize::new(bytes), spare: Mutex::default() })
    }

    pub fn take(&self, bytes: usize) -> bool {
        self.left.fetch_update(Ordering::AcqRel, Ordering::Acquire, |left| left.checked_sub(bytes)).is_ok()
    }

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

#[derive(Debug)]
pub struct LineReader<R> {
    stream: R,
    /// The longest line, its end included.
    most: usize,
    /// The budget for the buffer's bytes beyond [`FIRST_BUFFER_BYTES`], and how many of them are taken.
    budget: Option<Arc<Budget>>,
    taken: usize,
    buffer: Vec<u8>,
    /// `buffer[start..end]` has arrived and was not handed out; up to `searched` it holds no `\n`.
    start: usize,
    searched: usize,
    end: usize,
}

impl<R: Read> LineReader<R> {
    pub fn new(stream: R) -> LineReader<R> {
        LineReader::with(stream, MAX_LINE_BYTES, None)
    }

    /// A reader of lines of at most `most` bytes; the budget limits long ones, too.
    pub fn within(stream: R, most: usize, budget: &Arc<Budget>) -> LineReader<R> {
        LineReader::with(stream, most, Some(budget.clone()))
    }

    fn with(stream: R, most: usize, budget: Option<Arc<Budget>>) -> LineReader<R> {
        LineReader { stream, most, budget, taken: 0, buffer: Vec::new(), start: 0, searched: 0, end: 0 }
    }

    /// The other side is a peer: from now on it may send lines of [`MAX_LINE_BYTES`], outside the budget.
    pub fn trust(&mut self) {
        self.give_back(Vec::new());
        (self.most, self.budget) = (MAX_LINE_BYTES, None);
    }

    pub fn stream(&mut self) -> &mut R {
        &mut self.stream
    }

    /// True if the next line has fully arrived, so [`LineReader::read`] will not wait.
    pub fn has_line(&mut self) -> bool {
        self.find_newline().is_some()
    }

    /// Reads once from the stream, unless the next line has fully arrived. True: [`LineReader::read`] will not wait,
    /// except at the end of the stream.
    pub fn advance(&mut self) -> Result<bool, LineError> {
        if self.has_line() || self.end - self.start >= self.most {
            return Ok(true);
        }
        if !self.make_room() {
            return Err(LineError::NoRoom);
        }
        Ok(self.fill().map_err(LineError::Io)? == 0 || self.has_line())
    }

    /// What has arrived of the next line.
    pub fn begun(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    /// The next line; waits for it. After an error other than `Io` the stream is of no more use.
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

    /// Reads once from the stream: how many bytes came, 0 at its end.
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

    /// False: the line needs a longer buffer, and the budget has nothing left.
    fn make_room(&mut self) -> bool {
        // A full buffer belongs to a busy connection, or to a long line.
        let full = self.end == self.buffer.len();
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.searched -= self.start;
            self.end -= self.start;
            self.start = 0;
        }
        let size = self.buffer.len();
        // Between two lines, a reader with a budget gives its long buffer back for other readers.
        let keep = if self.budget.is_some() { FIRST_BUFFER_BYTES } else { BUSY_BUFFER_BYTES };
        if self.end == 0 && size > keep {
            let long = std::mem::replace(&mut self.buffer, vec![0; keep]);
            self.give_back(long);
        } else if full && (self.end == size || size < BUSY_BUFFER_BYTES) {
            return self.grow() || self.end < size;
        }
        true
    }

    /// False: the budget has nothing left.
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
    /// Returns a long buffer and its bytes to the budget.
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

fn checked(line: &[u8]) -> Result<&str, LineError> {
    // A loop without an early end checks many bytes at a time, in vector instructions.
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

    /// Gives a text in pieces of random length, with interruptions and time-outs between them.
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
        // A trusted peer uses nothing of the budget.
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

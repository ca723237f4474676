//! The buffer of log output. Its readers are the file of the run, and the watchers.
//!
//! The buffer retains all unread lines. It also retains the most recent lines as *history*, which a new watcher may
//! request.

use std::collections::{BTreeMap, VecDeque};

use crate::node::limits::{HISTORY_BYTES, MAX_OUTPUT_FILE_LAG, MAX_WATCHER_LAG, MAX_WATCHERS, STARTUP_HISTORY_BYTES};

/// Identifies a reader. Later watchers have higher numbers.
pub type ReaderId = u64;
pub const FILE: ReaderId = 0;
const FIRST_WATCHER: ReaderId = 1;

/// Room for the history, and for as many bytes of new lines.
const USUAL_CAPACITY: usize = 2 * HISTORY_BYTES;

/// Where a reader stands after a read.
pub struct ReaderProgress {
    pub position: u64,
    pub has_caught_up: bool,
}

pub struct LineBuffer {
    /// The buffered output. Contains only complete lines.
    text: VecDeque<u8>,
    /// The position of the first byte of `text`. A *position* counts the bytes since startup, whereas an *offset* is an
    /// index into `text`. For example, if `start` is 1000, position 1200 is at offset 200.
    start: u64,
    /// The position of the next byte for each reader.
    positions: BTreeMap<ReaderId, u64>,
    next_watcher_id: ReaderId,
    /// The maximum size of the history. It is larger at first, so that watchers can connect to a node that has just
    /// started without missing its first lines.
    history_bytes: usize,
}

impl LineBuffer {
    pub fn new() -> LineBuffer {
        LineBuffer {
            text: VecDeque::with_capacity(USUAL_CAPACITY),
            start: 0,
            positions: BTreeMap::new(),
            next_watcher_id: FIRST_WATCHER,
            history_bytes: STARTUP_HISTORY_BYTES,
        }
    }

    /// Reduces the history to its usual size.
    pub fn end_startup(&mut self) {
        self.history_bytes = HISTORY_BYTES;
    }

    /// Appends a line, which must include its newline.
    pub fn push(&mut self, line: &str) {
        let must_grow = self.text.len() + line.len() > self.text.capacity();
        if must_grow {
            // Discarding old lines may make enough room.
            self.trim();
        }
        self.text.extend(line.as_bytes());
    }

    /// Adds a watcher at the start of the history or at the end of the buffer. Returns its ID and the number of lines
    /// it can already read. Evicts the oldest watcher if there are [`MAX_WATCHERS`].
    pub fn add_watcher(&mut self, with_history: bool) -> (ReaderId, u64) {
        // The watchers are sorted from oldest to newest.
        let mut watchers = self.positions.range(FIRST_WATCHER..);
        let is_full = watchers.clone().count() >= MAX_WATCHERS;
        if is_full && let Some((&oldest, _)) = watchers.next() {
            self.remove(oldest);
        }

        let id = self.next_watcher_id;
        self.next_watcher_id += 1;
        let offset = if with_history { self.history_offset() } else { self.text.len() };
        self.positions.insert(id, self.position_at(offset));

        let readable_lines = self.text.range(offset..).filter(|byte| **byte == b'\n').count();
        (id, readable_lines as u64)
    }

    /// Adds the reader if necessary.
    pub fn place_at_end(&mut self, reader: ReaderId) {
        self.positions.insert(reader, self.end());
    }

    /// Returns the position after the last line.
    pub fn end(&self) -> u64 {
        self.position_at(self.text.len())
    }

    pub fn remove(&mut self, reader: ReaderId) {
        self.positions.remove(&reader);
    }

    /// Copies up to about `max_bytes` of the reader's next lines to `out`. Returns `None` if the reader has been
    /// removed.
    pub fn read(&mut self, reader: ReaderId, max_bytes: usize, out: &mut Vec<u8>) -> Option<ReaderProgress> {
        let position = *self.positions.get(&reader)?;
        let from = self.offset_of(position);
        let to = self.next_line_start(from + max_bytes);
        self.copy_range(from, to, out);

        let progress = ReaderProgress { position: self.position_at(to), has_caught_up: to == self.text.len() };
        self.positions.insert(reader, progress.position);
        self.trim();
        Some(progress)
    }

    /// Appends the bytes between two offsets to `out`.
    fn copy_range(&self, from: usize, to: usize, out: &mut Vec<u8>) {
        // A `VecDeque` stores its bytes in two slices. The range may lie in either, or span both. For example, if
        // `front` has 10 bytes, the range 7..14 consists of `front[7..10]` and `back[0..4]`.
        let (front, back) = self.text.as_slices();
        let boundary = front.len();
        let range_in_front = from.min(boundary)..to.min(boundary);
        let range_in_back = from.saturating_sub(boundary)..to.saturating_sub(boundary);

        out.extend(&front[range_in_front]);
        out.extend(&back[range_in_back]);
    }

    /// Removes the readers that are too far behind, and the lines that no reader needs.
    pub fn trim(&mut self) {
        let end = self.end();
        self.positions.retain(|reader, position| {
            let max_lag = if *reader == FILE { MAX_OUTPUT_FILE_LAG } else { MAX_WATCHER_LAG };
            end - *position <= max_lag as u64
        });

        let mut first_needed = self.history_offset();
        for &position in self.positions.values() {
            first_needed = first_needed.min(self.offset_of(position));
        }
        self.text.drain(..first_needed);
        self.start += first_needed as u64;

        // Release the memory of a past burst.
        if self.text.len() <= HISTORY_BYTES {
            self.text.shrink_to(USUAL_CAPACITY);
        }
    }

    /// Returns the offset of the first line of the history.
    fn history_offset(&self) -> usize {
        let earliest = self.text.len().saturating_sub(self.history_bytes);
        self.next_line_start(earliest)
    }

    /// Returns the offset of the first line that starts at or after `from`, or the length of the buffer.
    fn next_line_start(&self, from: usize) -> usize {
        for offset in from..self.text.len() {
            if offset == 0 || self.text[offset - 1] == b'\n' {
                return offset;
            }
        }
        self.text.len()
    }

    fn offset_of(&self, position: u64) -> usize {
        (position - self.start) as usize
    }

    fn position_at(&self, offset: usize) -> u64 {
        self.start + offset as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::random::Random;

    fn read_all(buffer: &mut LineBuffer, reader: ReaderId) -> Option<String> {
        let mut text = Vec::new();
        while !buffer.read(reader, 100_000, &mut text)?.has_caught_up {}
        String::from_utf8(text).ok()
    }

    #[test]
    fn each_reader_gets_every_line_exactly_once() {
        let (mut buffer, mut random) = (LineBuffer::new(), Random::from_seed(1));
        let (mut written, mut read) = (String::new(), [Vec::new(), Vec::new()]);
        buffer.place_at_end(FILE);
        let readers = [FILE, buffer.add_watcher(false).0];
        for number in 0..20_000 {
            let line = format!("{number} {}\n", "é".repeat(random.below(200) as usize));
            buffer.push(&line);
            written.push_str(&line);
            if let Some(index) = [0, 1].get(random.below(100) as usize) {
                assert!(buffer.read(readers[*index], 1 + random.below(60_000) as usize, &mut read[*index]).is_some());
                assert!(read[*index].ends_with(b"\n"));
            }
        }
        for (reader, mut text) in readers.into_iter().zip(read) {
            text.extend(read_all(&mut buffer, reader).unwrap().bytes());
            assert!(text == written.as_bytes());
        }
        let (early_watcher, _) = buffer.add_watcher(true);
        assert!(read_all(&mut buffer, early_watcher).as_ref() == Some(&written));
        buffer.end_startup();
        let (late_watcher, lines) = buffer.add_watcher(true);
        let tail = read_all(&mut buffer, late_watcher).unwrap();
        assert!(written.ends_with(&format!("\n{tail}")) && (HISTORY_BYTES - 500..=HISTORY_BYTES).contains(&tail.len()));
        assert_eq!(tail.lines().count() as u64, lines);
    }

    #[test]
    fn slow_watcher_is_removed() {
        let mut buffer = LineBuffer::new();
        buffer.end_startup();
        let [slow, fast] = [(); 2].map(|()| buffer.add_watcher(false).0);
        let (line, count) = (format!("{}\n", "x".repeat(1023)), MAX_WATCHER_LAG / 1024 + 1);
        for _ in 0..count {
            buffer.push(&line);
            assert_eq!(read_all(&mut buffer, fast).as_ref(), Some(&line));
        }
        assert_eq!(read_all(&mut buffer, slow), None);
        assert!(buffer.text.capacity() <= 2 * HISTORY_BYTES);
        buffer.place_at_end(FILE);
        (0..MAX_WATCHERS).for_each(|_| _ = buffer.add_watcher(false));
        assert_eq!([fast, FILE].map(|reader| read_all(&mut buffer, reader).is_some()), [false, true]);
    }
}

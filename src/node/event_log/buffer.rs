//! The buffer of log output. Its readers are standard output and the *watchers* (clients that stream the output).
//!
//! Each reader has a position, in bytes since startup. The buffer retains all unread lines. It also retains the most
//! recent lines as *history*, which a new watcher may request.

use std::collections::{BTreeMap, VecDeque};

use crate::node::limits::{HISTORY_BYTES, MAX_WATCHER_LAG, MAX_WATCHERS, STARTUP_HISTORY_BYTES};

/// Identifies a reader. Later watchers have higher numbers.
pub type ReaderId = u64;
pub const STDOUT: ReaderId = 0;

pub struct LineBuffer {
    /// The buffered output. Contains only complete lines.
    text: VecDeque<u8>,
    /// The position of the first byte of `text`.
    start: u64,
    positions: BTreeMap<ReaderId, u64>,
    last_reader_id: ReaderId,
    history_bytes: usize,
}

impl LineBuffer {
    pub fn new() -> LineBuffer {
        let text = VecDeque::with_capacity(2 * HISTORY_BYTES);
        let positions = BTreeMap::from([(STDOUT, 0)]);
        LineBuffer { text, start: 0, positions, last_reader_id: STDOUT, history_bytes: STARTUP_HISTORY_BYTES }
    }

    /// Reduces the history to its usual size.
    pub fn end_startup(&mut self) {
        self.history_bytes = HISTORY_BYTES;
    }

    /// Appends a line, which must include its newline.
    pub fn push(&mut self, line: &str) {
        if self.text.len() + line.len() > self.text.capacity() {
            self.trim();
        }
        self.text.extend(line.as_bytes());
    }

    /// Adds a watcher at the start of the history or at the end of the buffer. Returns its ID and the number of lines
    /// it can already read. Evicts the oldest watcher if there are [`MAX_WATCHERS`].
    pub fn add_watcher(&mut self, with_history: bool) -> (ReaderId, u64) {
        if self.positions.len() > MAX_WATCHERS
            && let Some(oldest) = self.positions.keys().nth(1).copied()
        {
            self.remove(oldest);
        }
        let from = if with_history { self.history_start() } else { self.text.len() };
        self.last_reader_id += 1;
        self.positions.insert(self.last_reader_id, self.start + from as u64);
        (self.last_reader_id, self.text.range(from..).filter(|byte| **byte == b'\n').count() as u64)
    }

    pub fn remove(&mut self, watcher: ReaderId) {
        self.positions.remove(&watcher);
    }

    /// Copies up to about `max_bytes` of the reader's next lines to `out`. Returns whether the reader has reached the
    /// end of the buffer, or `None` if the reader has been removed.
    pub fn read(&mut self, reader: ReaderId, max_bytes: usize, out: &mut Vec<u8>) -> Option<bool> {
        let from = (self.positions.get(&reader)? - self.start) as usize;
        let to = self.next_line_start(from + max_bytes);
        let (front, back) = self.text.as_slices();
        out.extend(&front[from.min(front.len())..to.min(front.len())]);
        out.extend(&back[from.saturating_sub(front.len())..to.saturating_sub(front.len())]);
        self.positions.insert(reader, self.start + to as u64);
        let is_at_end = to == self.text.len();
        self.trim();
        Some(is_at_end)
    }

    /// Removes the watchers that are too far behind, and the lines that no reader needs.
    fn trim(&mut self) {
        let end = self.start + self.text.len() as u64;
        self.positions.retain(|reader, position| *reader == STDOUT || end - *position <= MAX_WATCHER_LAG as u64);
        let read_offsets = self.positions.values().map(|position| (position - self.start) as usize);
        let unneeded_bytes = read_offsets.fold(self.history_start(), usize::min);
        self.text.drain(..unneeded_bytes);
        self.start += unneeded_bytes as u64;
        // Release the memory of a past burst.
        if self.text.len() <= HISTORY_BYTES {
            self.text.shrink_to(2 * HISTORY_BYTES);
        }
    }

    fn history_start(&self) -> usize {
        self.next_line_start(self.text.len().saturating_sub(self.history_bytes))
    }

    /// Returns the index of the first line that starts at or after `at`, or the length of the buffer.
    fn next_line_start(&self, at: usize) -> usize {
        (at..self.text.len()).find(|at| *at == 0 || self.text[at - 1] == b'\n').unwrap_or(self.text.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::random::Random;

    fn read_all(buffer: &mut LineBuffer, reader: ReaderId) -> Option<String> {
        let mut text = Vec::new();
        while !buffer.read(reader, 100_000, &mut text)? {}
        String::from_utf8(text).ok()
    }

    #[test]
    fn each_reader_gets_every_line_exactly_once() {
        let (mut buffer, mut random) = (LineBuffer::new(), Random::from_seed(1));
        let (mut written, mut read) = (String::new(), [Vec::new(), Vec::new()]);
        let readers = [STDOUT, buffer.add_watcher(false).0];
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
    fn a_slow_watcher_is_removed_but_standard_output_never() {
        let mut buffer = LineBuffer::new();
        buffer.end_startup();
        let [slow, fast] = [(); 2].map(|()| buffer.add_watcher(false).0);
        let (line, count) = (format!("{}\n", "x".repeat(1023)), MAX_WATCHER_LAG / 1024 + 1);
        for _ in 0..count {
            buffer.push(&line);
            assert_eq!(read_all(&mut buffer, fast).as_ref(), Some(&line));
        }
        assert_eq!(read_all(&mut buffer, slow), None);
        assert_eq!(read_all(&mut buffer, STDOUT).map(|text| text.len()), Some(count * 1024));
        assert!(buffer.text.capacity() <= 2 * HISTORY_BYTES);
        (0..MAX_WATCHERS).for_each(|_| _ = buffer.add_watcher(false));
        assert_eq!([fast, STDOUT].map(|reader| read_all(&mut buffer, reader)), [None, Some(String::new())]);
    }
}

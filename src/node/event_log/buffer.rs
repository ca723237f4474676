//! The text of the log output, in one buffer for all its readers: standard output and the watchers.
//!
//! Each reader has a position, counted in bytes since the node's start. The buffer keeps what a reader still needs, and
//! the last [`PAST_BYTES`] for new watchers.

use std::collections::{BTreeMap, VecDeque};

use crate::node::limits::{MAX_WATCHERS, PAST_BYTES, WATCHER_BYTES};

/// Identifies a reader. Later watchers have higher numbers.
pub type ReaderId = u64;
pub const STDOUT: ReaderId = 0;

pub struct LineBuffer {
    /// Whole lines.
    text: VecDeque<u8>,
    /// The position of the first of these bytes.
    start: u64,
    positions: BTreeMap<ReaderId, u64>,
    last_reader: ReaderId,
}

impl LineBuffer {
    pub fn new() -> LineBuffer {
        let text = VecDeque::with_capacity(2 * PAST_BYTES);
        LineBuffer { text, start: 0, positions: BTreeMap::from([(STDOUT, 0)]), last_reader: STDOUT }
    }

    /// Adds a line with its newline.
    pub fn push(&mut self, line: &str) {
        if self.text.len() + line.len() > self.text.capacity() {
            self.trim();
        }
        self.text.extend(line.as_bytes());
    }

    /// Adds a watcher, at the end or before the recent lines. Also returns how many lines it finds. If there are
    /// [`MAX_WATCHERS`], the oldest is removed.
    pub fn add_watcher(&mut self, past: bool) -> (ReaderId, u64) {
        if self.positions.len() > MAX_WATCHERS
            && let Some(oldest) = self.positions.keys().nth(1).copied()
        {
            self.remove(oldest);
        }
        let from = if past { self.start_of_past() } else { self.text.len() };
        self.last_reader += 1;
        self.positions.insert(self.last_reader, self.start + from as u64);
        (self.last_reader, self.text.range(from..).filter(|byte| **byte == b'\n').count() as u64)
    }

    pub fn remove(&mut self, watcher: ReaderId) {
        self.positions.remove(&watcher);
    }

    /// Copies the reader's next lines to `out`: about `most` bytes, or all if there are fewer. `None`: this watcher was
    /// removed. Otherwise, whether the reader has reached the end.
    pub fn read(&mut self, reader: ReaderId, most: usize, out: &mut Vec<u8>) -> Option<bool> {
        let from = (self.positions.get(&reader)? - self.start) as usize;
        let to = self.next_line(from + most);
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
        self.positions.retain(|reader, position| *reader == STDOUT || end - *position <= WATCHER_BYTES as u64);
        let needed = self.positions.values().map(|position| (position - self.start) as usize);
        let unneeded = needed.fold(self.start_of_past(), usize::min);
        self.text.drain(..unneeded);
        self.start += unneeded as u64;
        // A burst must not keep its memory for ever.
        if self.text.len() <= PAST_BYTES {
            self.text.shrink_to(2 * PAST_BYTES);
        }
    }

    fn start_of_past(&self) -> usize {
        self.next_line(self.text.len().saturating_sub(PAST_BYTES))
    }

    /// The first index from `at` on where a line starts, or the end.
    fn next_line(&self, at: usize) -> usize {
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
    fn each_reader_gets_every_line_once_and_whole() {
        let (mut buffer, mut random) = (LineBuffer::new(), Random::from_seed(1));
        let (mut written, mut read) = (String::new(), [Vec::new(), Vec::new()]);
        let readers = [STDOUT, buffer.add_watcher(false).0];
        for number in 0..20_000 {
            let line = format!("{number} {}\n", "é".repeat(random.below(200) as usize));
            buffer.push(&line);
            written.push_str(&line);
            if let Some(which) = [0, 1].get(random.below(100) as usize) {
                assert!(buffer.read(readers[*which], 1 + random.below(60_000) as usize, &mut read[*which]).is_some());
                assert!(read[*which].ends_with(b"\n"));
            }
        }
        for (reader, mut text) in readers.into_iter().zip(read) {
            text.extend(read_all(&mut buffer, reader).unwrap().bytes());
            assert!(text == written.as_bytes());
        }
        let (late, lines) = buffer.add_watcher(true);
        let past = read_all(&mut buffer, late).unwrap();
        assert!(written.ends_with(&format!("\n{past}")) && (PAST_BYTES - 500..=PAST_BYTES).contains(&past.len()));
        assert_eq!(past.lines().count() as u64, lines);
    }

    #[test]
    fn a_slow_watcher_is_removed_but_standard_output_never() {
        let mut buffer = LineBuffer::new();
        let [slow, fast] = [(); 2].map(|()| buffer.add_watcher(false).0);
        let (line, count) = (format!("{}\n", "x".repeat(1023)), WATCHER_BYTES / 1024 + 1);
        for _ in 0..count {
            buffer.push(&line);
            assert_eq!(read_all(&mut buffer, fast).as_ref(), Some(&line));
        }
        assert_eq!(read_all(&mut buffer, slow), None);
        assert_eq!(read_all(&mut buffer, STDOUT).map(|text| text.len()), Some(count * 1024));
        assert!(buffer.text.capacity() <= 2 * PAST_BYTES);
        (0..MAX_WATCHERS).for_each(|_| _ = buffer.add_watcher(false));
        assert_eq!([fast, STDOUT].map(|reader| read_all(&mut buffer, reader)), [None, Some(String::new())]);
    }
}

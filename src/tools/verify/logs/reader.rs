//! Parses files of log output into lines.
//!
//! A line ends with a mark: a checksum tag that proves it intact and gives its sequence number. A line with a valid
//! mark is therefore accepted at any position in a file. If a terminal has wrapped a line, its fragments are rejoined
//! until they end with a mark. Older releases, and nodes with `MARKS=off`, write no marks.

use std::collections::{BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, Read};

use super::encoding::{self, FileKind};
use super::merged::Logs;
use super::original::OriginalTexts;
use super::parsed::{FilePlace, Hole, MarkInfo, ParsedLine};
use super::repair::{looks_garbled, normalize_punctuation, restore_ellipses};
use super::strip::{contains_second_line, find_embedded_start, is_relayed, parse_line_head, strip};
use super::{clusters, processes};
use crate::event::Event;
use crate::event::mark::Mark;
use crate::text::utf16::Utf8;
use crate::types::NodeId;

/// The maximum number of lines across all files, which are all held in memory.
pub const MAX_LINES: usize = 2_000_000;
/// The maximum length of a log line. Longer input lines are read in chunks.
const MAX_LINE_BYTES: usize = 64 * 1024;
/// The maximum terminal width, in characters. A longer line cannot be a fragment of a wrapped line.
const MAX_WIDTH: usize = 1000;
/// The maximum number of fragments in a wrapped line.
const MAX_FRAGMENTS: usize = 64;

/// An error reading the input files.
#[derive(Debug)]
pub enum Unreadable {
    /// Reading the file with this name failed.
    Io(String, io::Error),
    /// The file is not a log file. Contains its name and a description of its type.
    NoLog(String, &'static str),
    /// The files contain more than [`MAX_LINES`] lines.
    TooLong,
}

/// The beginning of a line whose mark has not been read yet, and the following input lines that may continue it.
#[derive(Debug)]
struct PendingLine {
    place: FilePlace,
    /// The text of each fragment, and its width in characters.
    fragments: Vec<(String, usize)>,
    /// Whether the `lab` container printed it.
    is_relayed: bool,
}

/// Reads log output from one or more files into [`Logs`].
#[derive(Debug, Default)]
pub struct LogReader {
    files: Vec<String>,
    items: Vec<ParsedLine>,
    pending: Option<PendingLine>,
    /// The width of the current file's longest line so far, as a guess at the terminal width.
    max_line_width: usize,
    /// The number of skipped lines that did not come from a node.
    skipped: usize,
    /// The number of skipped duplicates.
    repeated: usize,
    /// The first place where lines without marks have lost their newlines and cannot be separated.
    lost_newlines_at: Option<FilePlace>,
    /// The hashes of all unmarked lines, to detect duplicates. A node never logs the same line twice in a millisecond.
    unmarked_hashes: HashSet<u64>,
    /// Unmarked lines of the `lab` container. They are parsed last, because only its position orders an unmarked line,
    /// and Compose may print these copies before a node's earlier lines.
    relayed: Vec<(FilePlace, String)>,
    /// The lines whose characters a wrong encoding may have changed beyond repair.
    maybe_garbled: BTreeSet<FilePlace>,
    /// Whether to keep the text of each line, which takes more memory.
    keeps_text: bool,
}

impl LogReader {
    pub fn new() -> LogReader {
        LogReader::default()
    }

    /// Creates a reader for [`LogReader::finish_with_text`].
    #[doc(hidden)]
    pub fn keeping_text() -> LogReader {
        LogReader { keeps_text: true, ..LogReader::default() }
    }

    /// Reads `input` to the end. `name` identifies the file in reports.
    pub fn read(&mut self, name: &str, mut input: impl BufRead) -> Result<(), Unreadable> {
        let io_error = |error| Unreadable::Io(name.to_owned(), error);
        self.files.push(name.to_owned());
        self.max_line_width = 0;
        let head = input.fill_buf().map_err(io_error)?;
        match encoding::detect(head) {
            FileKind::Utf8 => self.read_lines(name, input)?,
            // `Utf8` is a reader that converts UTF-16 to UTF-8.
            FileKind::Utf16(order) => self.read_lines(name, BufReader::new(Utf8::new(input, order)))?,
            FileKind::Other(description) => return Err(Unreadable::NoLog(name.to_owned(), description)),
        }
        Ok(())
    }

    fn read_lines(&mut self, name: &str, mut input: impl BufRead) -> Result<(), Unreadable> {
        let mut place = FilePlace { file: self.files.len() - 1, line: 0, part: 0 };
        let mut bytes = Vec::new();
        let mut is_line_end = true;
        loop {
            let capacity = (MAX_LINE_BYTES - bytes.len()) as u64;
            let result = (&mut input).take(capacity).read_until(b'\n', &mut bytes);
            let at_eof = result.map_err(|error| Unreadable::Io(name.to_owned(), error))? == 0;
            if bytes.is_empty() {
                self.abandon_pending();
                std::mem::take(&mut self.relayed)
                    .into_iter()
                    .for_each(|(place, text)| self.parse_unmarked(place, &text));
                return Ok(());
            }
            if is_line_end {
                place = FilePlace { line: place.line + 1, part: 0, ..place };
            }
            is_line_end = at_eof || bytes.ends_with(b"\n");
            let tail_start = self.split_at_marks(&mut place, &bytes);
            if is_line_end || tail_start == 0 {
                self.process_line(place, &bytes[tail_start..]);
                bytes.clear();
            } else {
                bytes.drain(..tail_start);
            }
            if self.items.len() + self.relayed.len() > MAX_LINES {
                return Err(Unreadable::TooLong);
            }
        }
    }

    /// Splits `bytes` after each mark, in case several log lines have lost the newlines between them. Processes all of
    /// these lines except the last, and returns the offset of the last.
    fn split_at_marks(&mut self, place: &mut FilePlace, bytes: &[u8]) -> usize {
        let mut start = 0;
        while let Some(end) = Mark::end(&bytes[start..]).map(|end| start + end)
            && !bytes[end..].trim_ascii().is_empty()
        {
            self.process_line(*place, &bytes[start..end]);
            place.part += 1;
            start = end;
        }
        start
    }

    /// Adds an already parsed line. `text` includes the mark, if there is one.
    pub fn add_event(&mut self, text: &str, event: &Event) {
        let place = FilePlace { file: 0, line: self.items.len() + 1, part: 0 };
        match Mark::split(text).map(|(unmarked, mark)| MarkInfo::new(unmarked, mark)) {
            None => self.push_unmarked(place, event.node, Some(event.clone()), text),
            mark => self.push(place, event.node, Some(event.clone()), mark, text),
        }
    }

    /// Returns the places of the lines so far that look as if a wrong encoding had changed them.
    #[doc(hidden)]
    pub fn garbled_places(&self) -> BTreeSet<FilePlace> {
        self.maybe_garbled.clone()
    }

    /// Like [`LogReader::finish`], but also returns whether a wrong encoding may have changed an unverified line.
    #[doc(hidden)]
    pub fn finish_and_check_encoding(mut self) -> (Logs, bool) {
        let maybe_garbled = std::mem::take(&mut self.maybe_garbled);
        let logs = self.finish();
        let changed = logs.holes.iter().filter(|hole| matches!(hole, Hole::Changed { .. })).map(Hole::place);
        let unverified = logs.lines.iter().filter(|line| !line.is_sure).map(|line| line.place);
        let has_garbled_line = changed.chain(unverified).any(|place| maybe_garbled.contains(&place));
        (logs, has_garbled_line)
    }

    /// Like [`LogReader::finish`], but also returns the text of the nodes' lines, in order and including damaged lines.
    #[doc(hidden)]
    pub fn finish_with_text(mut self) -> (Logs, String) {
        let texts = OriginalTexts::take_from(&mut self.items);
        let logs = self.finish();
        let text = texts.join_in_order_of(&logs);
        (logs, text)
    }

    /// Merges and orders all lines read so far.
    pub fn finish(self) -> Logs {
        let (processes, holes, repeated) = processes::group(self.items);
        let memberships = clusters::memberships(&processes);
        let LogReader { files, skipped, lost_newlines_at, .. } = self;
        let repeated = self.repeated + repeated;
        Logs { files, skipped, repeated, run_on: lost_newlines_at, ..Logs::new(processes, memberships, holes) }
    }

    fn process_line(&mut self, place: FilePlace, bytes: &[u8]) {
        let raw = String::from_utf8_lossy(bytes);
        let raw = raw.trim_end_matches(['\n', '\r']);
        let (text, width) = (strip(raw), raw.chars().count());
        if place.part > 0 && text.trim().is_empty() {
            return;
        }
        // A killed node may leave a partial line without a newline, directly followed by its next START line.
        let start = find_embedded_start(&text);
        if start.is_some() || parse_line_head(&text).is_some() {
            let (truncated_line, text) = text.split_at(start.unwrap_or(0));
            self.abandon_pending();
            self.maybe_garbled.extend(looks_garbled(text).then_some(place));
            self.parse_unmarked(place, truncated_line);
            self.pending =
                Some(PendingLine { place, fragments: vec![(text.to_owned(), width)], is_relayed: is_relayed(raw) });
            self.try_complete_pending();
        } else if let Some(pending) = self.pending.as_mut().filter(|_| width <= MAX_WIDTH) {
            pending.fragments.push((text.into_owned(), width));
            self.try_complete_pending();
        } else {
            self.abandon_pending();
            self.skipped += 1;
        }
        self.max_line_width = self.max_line_width.max(width).min(MAX_WIDTH);
    }

    /// Parses the pending line if it now ends with a mark.
    fn try_complete_pending(&mut self) {
        let Some(PendingLine { place, fragments, .. }) = &self.pending else { return };
        let place = *place;
        // The last fragment can complete a mark only if its last word contains `#`, or if it is a single word.
        let last = fragments.last().map_or("", |(text, _)| text.trim_end());
        let word = last.rsplit(char::is_whitespace).next().unwrap_or(last);
        let may_end_with_mark = word.contains('#') || word.len() == last.len();
        let total_bytes: usize = fragments.iter().map(|(text, _)| text.len()).sum();
        if fragments.len() > MAX_FRAGMENTS || total_bytes > MAX_LINE_BYTES {
            return self.abandon_pending();
        }
        if !may_end_with_mark {
            return;
        }
        // Copying from a terminal drops each fragment's trailing spaces. Restore them by padding to the terminal width.
        // That width is unknown, so try several estimates.
        let leading = &fragments[..fragments.len() - 1];
        let max_width = leading.iter().map(|(_, width)| *width).max().unwrap_or(0);
        let mut candidates: Vec<String> = Vec::new();
        for width in [max_width, max_width + 1, self.max_line_width] {
            let text = join_fragments(fragments, width);
            let repairs = [normalize_punctuation(&text), restore_ellipses(&text)];
            for text in [text].into_iter().chain(repairs.into_iter().flatten()) {
                if Mark::split(&text).is_some() && !candidates.contains(&text) {
                    candidates.push(text);
                }
            }
            if leading.is_empty() {
                break;
            }
        }
        if !candidates.is_empty() {
            self.pending = None;
            candidates.iter().for_each(|text| self.push_marked(place, text));
        }
    }

    fn push_marked(&mut self, place: FilePlace, line: &str) {
        let (Some(node), Some((text, mark))) = (parse_line_head(line), Mark::split(line)) else { return };
        let mark = Some(MarkInfo::new(text, mark));
        // Two parses may differ only in spacing, which the mark does not cover. Keep the first that is a valid event.
        self.items.pop_if(|last| (last.place, last.mark) == (place, mark) && last.event.is_none());
        if self.items.last().is_none_or(|last| (last.place, last.mark) != (place, mark)) {
            self.push(place, node, Event::read(text), mark, line.trim_end());
        }
    }

    /// Stops waiting for a mark: parses the pending line's first fragment as unmarked, and skips the rest.
    fn abandon_pending(&mut self) {
        let Some(PendingLine { place, mut fragments, is_relayed }) = self.pending.take() else { return };
        self.skipped += fragments.len() - 1;
        let (text, _) = fragments.swap_remove(0);
        if is_relayed { self.relayed.push((place, text)) } else { self.parse_unmarked(place, &text) }
    }

    fn parse_unmarked(&mut self, place: FilePlace, text: &str) {
        let Some(node) = parse_line_head(text) else { return };
        let event = Event::read(text).or_else(|| Event::read(&restore_ellipses(text)?));
        if event.is_none() && contains_second_line(text) {
            self.lost_newlines_at.get_or_insert(place);
        }
        self.push_unmarked(place, node, event, text);
    }

    fn push_unmarked(&mut self, place: FilePlace, node: NodeId, event: Option<Event>, text: &str) {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        if event.is_some() && !self.unmarked_hashes.insert(hasher.finish()) {
            self.repeated += 1;
        } else {
            self.push(place, node, event, None, text);
        }
    }

    fn push(&mut self, place: FilePlace, node: NodeId, event: Option<Event>, mark: Option<MarkInfo>, text: &str) {
        let text = if self.keeps_text { text.into() } else { Box::default() };
        self.items.push(ParsedLine { place, node, event, mark, text });
    }
}

/// Joins the fragments, padding all but the last with spaces to `width`.
fn join_fragments(fragments: &[(String, usize)], width: usize) -> String {
    let mut text = String::new();
    for (i, (fragment, fragment_width)) in fragments.iter().enumerate() {
        text.push_str(fragment);
        let padding = if i + 1 < fragments.len() { width.saturating_sub(*fragment_width) } else { 0 };
        text.extend(std::iter::repeat_n(' ', padding.min(MAX_LINE_BYTES)));
    }
    text
}

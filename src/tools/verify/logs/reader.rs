//! Parses files of log output into lines, for `client verify` and the other commands that read saved logs.
//!
//! Users copy their logs from terminals and web pages, so a line of the input is not always one log line:
//!
//! 1. It may hold several log lines that have lost their newlines. It is cut after each mark.
//! 2. It may be a fragment of a log line that a terminal has wrapped. A log line is therefore *pending* until its
//!    mark has been read. If the next log line begins first, the pending one is taken to be unmarked.
//!
//! Step 3 parses the resulting log lines. Each step has its own `impl` block below.

use std::collections::{BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;

use super::encoding::{self, FileKind};
use super::merged::Logs;
use super::original::OriginalTexts;
use super::parsed::{FilePlace, Hole, MarkInfo, ParsedLine};
use super::repair::{looks_garbled, restore_ellipses};
use super::strip::{contains_second_line, find_embedded_start, is_from_lab_container, parse_line_head, strip};
use super::wrapped::{Fragment, MAX_LINE_BYTES, PendingLine};
use super::{early_ends, processes, runs};
use crate::event::mark::{Mark, RunId};
use crate::event::notice::LINES_LOST;
use crate::event::{EntryText, Event, EventKind};
use crate::text::utf16::Utf16Decoder;
use crate::types::NodeId;

/// The maximum number of lines across all files, which are all held in memory.
pub const MAX_LINES: usize = 2_000_000;
/// The maximum number of consecutive lines that are not log lines. Like [`MAX_INPUT_GIB`], it ends an endless input.
const MAX_OTHER_LINES: usize = 5_000_000;
/// The maximum size of all files together, as UTF-8.
pub const MAX_INPUT_GIB: u64 = 4;
/// The maximum size of the log lines from a pipe. They are kept, up to twice, so an endless input of long lines would
/// exhaust 4 GB of memory before it reaches another limit.
const MAX_PIPED_LINES_GIB: u64 = 1;
/// The maximum terminal width, in characters. A longer line cannot be a fragment of a wrapped line.
const MAX_TERMINAL_WIDTH: usize = 1000;

/// An error reading the input files.
#[derive(Debug)]
pub enum LogReadError {
    /// Reading the file with this name failed, or was stopped at a limit on the input itself.
    Io(String, io::Error),
    /// The file is not a log file. Contains its name and a description of its type.
    NoLog(String, &'static str),
    /// The files contain more than [`MAX_LINES`] lines.
    TooLong,
}

/// Reads log output from one or more files into [`Logs`].
#[derive(Debug, Default)]
pub struct LogReader {
    /// Whether to keep the text of each line, which takes more memory.
    keeps_text: bool,

    // The state of the file that is being read.
    /// The size of its log lines so far, or `None` unless it is a pipe.
    piped_line_bytes: Option<u64>,
    /// The latest line, if its mark has not been read yet.
    pending: Option<PendingLine>,
    /// The width of the longest line so far, as a guess at the terminal width.
    max_line_width: usize,
    /// The lines from the `lab` container, which repeats the lines of restarted nodes. Compose may print these copies
    /// before or after the node's own lines. They are parsed last, so that the node's own lines determine the order.
    lab_container_lines: Vec<(FilePlace, Box<str>)>,

    // What has been read from all files.
    files: Vec<String>,
    lines: Vec<ParsedLine>,
    /// With `keeps_text`, the text of each of `lines`, including its mark.
    texts: Vec<Box<str>>,
    /// The appended strings that the events in `lines` share.
    strings: HashSet<Arc<str>>,
    byte_count: u64,
    /// The value of `skipped` when the latest log line began.
    skipped_before_last_line: usize,
    /// The hashes of all unmarked lines, to detect duplicates. A node never logs the same line twice in a millisecond.
    unmarked_hashes: HashSet<u64>,
    /// The processes whose intact START line has been read.
    started_processes: HashSet<(NodeId, RunId)>,

    // What was wrong with the input, for the report.
    /// The number of skipped lines that did not come from a node.
    skipped: usize,
    /// The number of skipped duplicates of unmarked lines. Those of marked lines are found in [`LogReader::finish`].
    unmarked_duplicate_count: usize,
    /// The first place where lines without marks have lost their newlines and cannot be separated.
    lost_newlines_at: Option<FilePlace>,
    /// The lines whose characters a wrong encoding may have changed beyond repair.
    maybe_garbled: BTreeSet<FilePlace>,
    /// The indexes of the files that have the line [`LINES_LOST`].
    files_with_notice: BTreeSet<u32>,
}

// The public interface: add files or lines, and then call `finish`.
impl LogReader {
    pub fn new() -> LogReader {
        LogReader::default()
    }

    /// Creates a reader that also fills in [`Logs::texts`].
    pub fn keeping_text() -> LogReader {
        LogReader { keeps_text: true, ..LogReader::default() }
    }

    /// Reads `input` to the end. `name` identifies the file in reports.
    pub fn read(&mut self, name: &str, mut input: impl BufRead) -> Result<(), LogReadError> {
        self.files.push(name.to_owned());
        self.max_line_width = 0;

        let head = input.fill_buf().map_err(|error| LogReadError::Io(name.to_owned(), error))?;
        match encoding::detect(head) {
            FileKind::Utf8 => self.read_utf8(name, input),
            FileKind::Utf16(byte_order) => {
                let converted_to_utf8 = BufReader::new(Utf16Decoder::new(input, byte_order));
                self.read_utf8(name, converted_to_utf8)
            }
            FileKind::Other(description) => Err(LogReadError::NoLog(name.to_owned(), description)),
        }
    }

    /// Like [`LogReader::read`], for input whose size is unknown, and which may never end.
    pub fn read_pipe(&mut self, name: &str, input: impl BufRead) -> Result<(), LogReadError> {
        self.piped_line_bytes = Some(0);
        let result = self.read(name, input);
        self.piped_line_bytes = None;
        result
    }

    /// Adds an already parsed line. `text` includes the mark, if there is one.
    pub fn add_event(&mut self, text: &str, event: &Event) {
        let place = FilePlace { file: 0, line: self.lines.len() as u32 + 1, part: 0 };
        match MarkInfo::of_line(text) {
            Some(mark) => self.push(place, event.node, Some(event), Some(mark), text),
            None => self.push_unmarked(place, event.node, Some(event), text),
        }
    }

    /// Returns the places of the lines so far that look as if a wrong encoding had changed them.
    pub fn garbled_places(&self) -> BTreeSet<FilePlace> {
        self.maybe_garbled.clone()
    }

    /// Groups the lines by the process that printed them, and the processes by experiment (run). Then sorts the lines.
    pub fn finish(mut self) -> Logs {
        self.free_unused_memory();
        let original_texts = self.keeps_text.then(|| OriginalTexts::new(&self.lines, self.texts));

        let has_no_marks = !self.lines.is_empty() && self.lines.iter().all(|line| line.mark.is_none());
        let grouped = processes::group(self.lines);
        let memberships = runs::memberships(&grouped.processes);

        let mut logs = Logs::new(grouped.processes, memberships, grouped.holes);
        logs.files = self.files.into();
        logs.skipped = self.skipped;
        logs.has_no_marks = has_no_marks;
        logs.duplicate_count = self.unmarked_duplicate_count + grouped.duplicate_count;
        logs.lost_newlines_at = self.lost_newlines_at;
        logs.note_lost_lines(self.files_with_notice);
        logs.has_garbled_line = has_garbled_line(&logs, &self.maybe_garbled);

        if let Some(original_texts) = original_texts {
            logs.texts = original_texts.in_order_of(&logs);
            if logs.has_lost_lines() && !logs.texts.is_empty() {
                logs.texts.insert(0, LINES_LOST.into());
            }
        }

        logs.holes.extend(early_ends::find(&logs.lines));
        logs.holes.sort_by_key(Hole::place);
        logs
    }

    /// Frees what only the reading has needed.
    fn free_unused_memory(&mut self) {
        self.strings = HashSet::new();
        self.unmarked_hashes = HashSet::new();
        self.lines.shrink_to_fit();
        self.texts.shrink_to_fit();
    }
}

/// Returns whether a line without a valid mark is in `maybe_garbled`. A line with one is intact, however it looks.
fn has_garbled_line(logs: &Logs, maybe_garbled: &BTreeSet<FilePlace>) -> bool {
    let changed_places = logs.holes.iter().filter(|hole| matches!(hole, Hole::Changed { .. })).map(Hole::place);
    let unverified_places = logs.lines.iter().filter(|line| !line.is_verified).map(|line| line.place);
    changed_places.chain(unverified_places).any(|place| maybe_garbled.contains(&place))
}

// Step 1: cut a file into input lines.
impl LogReader {
    /// Reads `input` line by line. A line of more than [`MAX_LINE_BYTES`] is read in chunks.
    fn read_utf8(&mut self, name: &str, mut input: impl BufRead) -> Result<(), LogReadError> {
        let mut place = FilePlace { file: self.files.len() as u32 - 1, line: 1, part: 0 };
        let mut buffer = Vec::new();
        loop {
            let free_space = (MAX_LINE_BYTES - buffer.len()) as u64;
            let result = input.by_ref().take(free_space).read_until(b'\n', &mut buffer);
            let read_count = result.map_err(|error| LogReadError::Io(name.to_owned(), error))?;
            if buffer.is_empty() {
                return self.finish_file(name);
            }

            let is_line_end = read_count == 0 || buffer.ends_with(b"\n");
            let consumed = self.handle_joined_lines(&mut place, &buffer);
            if is_line_end || consumed == 0 {
                // The rest is a whole line, or fills the buffer and so cannot be continued.
                self.handle_input_line(place, &buffer[consumed..]);
                buffer.clear();
            } else {
                // The last of the joined lines may continue in the next chunk, so keep it.
                buffer.drain(..consumed);
            }

            self.byte_count += read_count as u64;
            self.check_limits(name)?;
            if is_line_end {
                place.line = place.line.saturating_add(1);
                place.part = 0;
            }
        }
    }

    fn check_limits(&self, name: &str) -> Result<(), LogReadError> {
        if self.lines.len() + self.lab_container_lines.len() > MAX_LINES {
            return Err(LogReadError::TooLong);
        }

        let reason = if self.skipped - self.skipped_before_last_line > MAX_OTHER_LINES {
            format!("too many consecutive lines that are not log lines: the limit is {MAX_OTHER_LINES}")
        } else if self.byte_count > MAX_INPUT_GIB << 30 {
            format!("too much input: the limit is {MAX_INPUT_GIB} GiB")
        } else if self.piped_line_bytes.is_some_and(|bytes| bytes > MAX_PIPED_LINES_GIB << 30) {
            format!("too much input: the limit is {MAX_PIPED_LINES_GIB} GiB of log lines, unless you name a file")
        } else {
            return Ok(());
        };
        Err(LogReadError::Io(name.to_owned(), io::Error::new(io::ErrorKind::FileTooLarge, reason)))
    }

    /// Splits `bytes` after each mark, in case several log lines have lost the newlines between them. Handles all of
    /// these lines except the last, and counts them in `place.part`. Returns the number of bytes that they take.
    fn handle_joined_lines(&mut self, place: &mut FilePlace, bytes: &[u8]) -> usize {
        let mut start = 0;
        while let Some(line_len) = Mark::end(&bytes[start..]) {
            let end = start + line_len;
            let is_last_line = bytes[end..].trim_ascii().is_empty();
            if is_last_line {
                break;
            }

            self.handle_input_line(*place, &bytes[start..end]);
            place.part += 1;
            start = end;
        }
        start
    }

    fn finish_file(&mut self, name: &str) -> Result<(), LogReadError> {
        self.abandon_pending();

        // The input has ended, and the lines below were counted when they were deferred.
        self.piped_line_bytes = None;

        let first_copy = self.lines.len();
        for (place, text) in std::mem::take(&mut self.lab_container_lines) {
            if Mark::split(&text).is_some() {
                self.parse_marked(place, &text);
            } else {
                self.parse_unmarked(place, &text);
            }
            self.check_limits(name)?;
        }

        for line in &mut self.lines[first_copy..] {
            line.is_lab_copy = true;
        }
        Ok(())
    }
}

// Step 2: assemble log lines from the input lines.
impl LogReader {
    /// An input line begins a log line, continues the pending one, or is the output of another program.
    fn handle_input_line(&mut self, place: FilePlace, bytes: &[u8]) {
        let decoded = String::from_utf8_lossy(bytes);
        let raw_line = decoded.trim_end_matches(['\n', '\r']);
        let width = raw_line.chars().count();
        // Remove colours, and any prefix such as Compose's `node_1  | `.
        let text = strip(raw_line);

        let follows_mark_on_same_line = place.part > 0;
        if follows_mark_on_same_line && text.trim().is_empty() {
            return;
        }

        if let Some(offset) = find_embedded_start(&text) {
            // A killed node has left a partial line without a newline. The first line after its restart follows.
            let (partial_line, start_line) = text.split_at(offset);
            self.abandon_pending();
            self.parse_unmarked(place, partial_line);
            self.begin_pending(place, Fragment { text: start_line.to_owned(), width }, raw_line);
        } else if parse_line_head(&text).is_some() {
            // The text begins with a time and a node.
            self.abandon_pending();
            self.begin_pending(place, Fragment { text: text.into_owned(), width }, raw_line);
        } else if text.trim_end().ends_with(LINES_LOST) {
            self.abandon_pending();
            self.files_with_notice.insert(place.file);
        } else if let Some(pending) = &mut self.pending
            && width <= MAX_TERMINAL_WIDTH
        {
            pending.fragments.push(Fragment { text: text.into_owned(), width });
            self.try_complete_pending();
        } else {
            self.abandon_pending();
            self.skipped += 1;
        }

        self.max_line_width = self.max_line_width.max(width).min(MAX_TERMINAL_WIDTH);
    }

    /// Begins a log line with `fragment`. `raw_line` is its input line, which still has the container's name.
    fn begin_pending(&mut self, place: FilePlace, fragment: Fragment, raw_line: &str) {
        self.skipped_before_last_line = self.skipped;
        if looks_garbled(&fragment.text) {
            self.maybe_garbled.insert(place);
        }

        let is_from_lab_container = is_from_lab_container(raw_line);
        self.pending = Some(PendingLine { place, fragments: vec![fragment], is_from_lab_container });
        self.try_complete_pending();
    }

    /// Parses the pending line if it now ends with a mark.
    fn try_complete_pending(&mut self) {
        let Some(pending) = &self.pending else { return };
        if pending.is_too_long() {
            self.abandon_pending();
            return;
        }

        // The original text of a wrapped or garbled line is uncertain, so there may be several candidates.
        let candidates = pending.complete_texts(self.max_line_width);
        if candidates.is_empty() {
            return;
        }

        let PendingLine { place, is_from_lab_container, .. } = *pending;
        self.pending = None;
        for candidate in self.drop_wrong_guesses(candidates) {
            if is_from_lab_container {
                self.defer_lab_container_line(place, &candidate);
            } else {
                self.parse_marked(place, &candidate);
            }
        }
    }

    /// Returns the first candidate with a valid mark, or all of them if that is not known yet. A wrong guess yields a
    /// random process ID. If it were kept, it could pass for a line of that process.
    fn drop_wrong_guesses(&self, mut candidates: Vec<String>) -> Vec<String> {
        if candidates.len() > 1
            && let Some(index) = candidates.iter().position(|text| self.is_line_of_started_process(text))
        {
            return vec![candidates.swap_remove(index)];
        }
        candidates
    }

    fn is_line_of_started_process(&self, line: &str) -> bool {
        let Some(node) = parse_line_head(line) else { return false };
        let Some((text, mark)) = Mark::split(line) else { return false };
        self.started_processes.contains(&(node, mark.run_id(text))) && Event::read(text).is_some()
    }

    /// Stops waiting for a mark: parses the pending line's first fragment as unmarked, and skips the other fragments.
    fn abandon_pending(&mut self) {
        let Some(mut pending) = self.pending.take() else { return };
        let first_fragment = pending.fragments.swap_remove(0);
        self.skipped += pending.fragments.len();

        if pending.is_from_lab_container {
            self.defer_lab_container_line(pending.place, &first_fragment.text);
        } else {
            self.parse_unmarked(pending.place, &first_fragment.text);
        }
    }

    fn defer_lab_container_line(&mut self, place: FilePlace, text: &str) {
        self.count_line_bytes(text);
        self.lab_container_lines.push((place, text.into()));
    }

    fn count_line_bytes(&mut self, text: &str) {
        if let Some(bytes) = &mut self.piped_line_bytes {
            *bytes += text.len() as u64;
        }
    }
}

// Step 3: parse each log line, and add it to `self.lines`.
impl LogReader {
    fn parse_marked(&mut self, place: FilePlace, line: &str) {
        let Some(node) = parse_line_head(line) else { return };
        let Some((text, mark)) = Mark::split(line) else { return };
        let mark_info = MarkInfo::new(text, mark);
        if mark_info.is_start {
            self.started_processes.insert((node, mark_info.process_id));
        }

        // Outside quoted strings, the checksum ignores repeated spaces, so two candidates can have the same
        // `mark_info`. Keep one of them: the previous candidate if it is a valid event, and otherwise this one.
        if let Some(previous) = self.lines.last() {
            let is_same_line = previous.place == place && previous.mark == Some(mark_info);
            if is_same_line && previous.event.is_some() {
                return;
            }
            if is_same_line {
                self.lines.pop();
                self.texts.pop();
            }
        }

        self.push(place, node, Event::read(text).as_ref(), Some(mark_info), line.trim_end());
    }

    fn parse_unmarked(&mut self, place: FilePlace, text: &str) {
        let Some(node) = parse_line_head(text) else { return };

        let mut event = Event::read(text);
        // A wrong encoding may have garbled the `…` in the line.
        if event.is_none()
            && let Some(repaired) = restore_ellipses(text)
        {
            event = Event::read(&repaired);
        }

        let has_lost_newlines = event.is_none() && contains_second_line(text);
        if has_lost_newlines && self.lost_newlines_at.is_none() {
            self.lost_newlines_at = Some(place);
        }

        self.push_unmarked(place, node, event.as_ref(), text);
    }

    /// Adds a line without a mark, unless it is a valid event that has been added before.
    fn push_unmarked(&mut self, place: FilePlace, node: NodeId, event: Option<&Event>, text: &str) {
        if event.is_some() {
            let mut hasher = DefaultHasher::new();
            text.hash(&mut hasher);
            let is_new = self.unmarked_hashes.insert(hasher.finish());
            if !is_new {
                self.unmarked_duplicate_count += 1;
                return;
            }
        }

        self.push(place, node, event, None, text);
    }

    fn push(&mut self, place: FilePlace, node: NodeId, event: Option<&Event>, mark: Option<MarkInfo>, text: &str) {
        // Unlike the parsed event, its clone has no spare capacity in its strings and vectors.
        let mut event = event.cloned();
        if let Some(event) = &mut event {
            self.share_strings(event);
        }

        let event = event.map(Arc::new);
        self.lines.push(ParsedLine { place, node, event, mark, is_lab_copy: false });
        self.count_line_bytes(text);

        if self.keeps_text {
            self.texts.push(text.into());
        }
    }

    /// Keeps one copy of each appended string. Each node shows it twice, in an APPEND line and in a COMMIT line.
    fn share_strings(&mut self, event: &mut Event) {
        let (EventKind::Append { span, .. } | EventKind::Commit { span }) = &mut event.kind else { return };

        for entry in [&mut span.first_text, &mut span.last_text] {
            let EntryText::Text(string) = entry else { continue };
            if let Some(known) = self.strings.get(string) {
                *string = known.clone();
            } else {
                self.strings.insert(string.clone());
            }
        }
    }
}

#[cfg(test)]
#[path = "reader_tests.rs"]
mod tests;

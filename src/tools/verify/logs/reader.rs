//! Turns the bytes of files into lines of nodes. A line with a right mark counts wherever it stands. If a terminal has
//! wrapped a line, its pieces are joined until the mark is right.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, Read};

use super::encoding::{self, Kind};
use super::item::{FilePlace, Marked, Reading};
use super::run::Logs;
use super::strip::{begins_like, glued_start, holds_another, strip};
use super::{processes, runs};
use crate::event::Event;
use crate::event::mark::Mark;
use crate::text::utf16::Utf8;
use crate::types::NodeId;

/// The most lines that are kept, of all files: they stay in memory.
pub const MAX_LINES: usize = 2_000_000;
/// The longest line of a file that can be a node's, in bytes; what is longer is skipped in pieces.
const MAX_LINE_BYTES: usize = 64 * 1024;
/// No terminal is wider, in characters: a longer line is no part of one that was wrapped.
const MAX_WIDTH: usize = 1000;
/// The most pieces that one wrapped line is joined from.
const MAX_PIECES: usize = 64;

/// Why the files cannot be judged together.
#[derive(Debug)]
pub enum Unreadable {
    Io(String, io::Error),
    /// The file, and what it is instead of a log.
    NoLog(String, &'static str),
    TooLong,
}

/// A line whose mark has not come yet, and the lines after it, which may be more pieces of it: the text of each, and
/// its width in characters.
#[derive(Debug)]
struct Pending {
    place: FilePlace,
    pieces: Vec<(String, usize)>,
}

#[derive(Debug, Default)]
pub struct LogReader {
    files: Vec<String>,
    items: Vec<Reading>,
    pending: Option<Pending>,
    /// The widest line of the present file so far: a terminal may have wrapped it there.
    widest: usize,
    skipped: usize,
    repeated: usize,
    run_on: Option<FilePlace>,
    /// The hashes of all lines without a mark. The same line again is a copy: no node logs the same twice in one
    /// millisecond.
    seen: HashSet<u64>,
}

impl LogReader {
    pub fn new() -> LogReader {
        LogReader::default()
    }

    /// Reads a file through. Reports call it by `name`.
    pub fn read(&mut self, name: &str, mut input: impl BufRead) -> Result<(), Unreadable> {
        let failed = |error| Unreadable::Io(name.to_owned(), error);
        self.files.push(name.to_owned());
        self.widest = 0;
        let head = input.fill_buf().map_err(failed)?;
        match encoding::kind(head) {
            Kind::Utf8 => self.lines(name, input)?,
            Kind::Utf16(order) => self.lines(name, BufReader::new(Utf8::new(input, order)))?,
            Kind::Other(what) => return Err(Unreadable::NoLog(name.to_owned(), what)),
        }
        Ok(())
    }

    fn lines(&mut self, name: &str, mut input: impl BufRead) -> Result<(), Unreadable> {
        let mut place = FilePlace { file: self.files.len() - 1, line: 0, part: 0 };
        let mut bytes = Vec::new();
        let mut whole = true;
        loop {
            let room = (MAX_LINE_BYTES - bytes.len()) as u64;
            let read = (&mut input).take(room).read_until(b'\n', &mut bytes);
            let ended = read.map_err(|error| Unreadable::Io(name.to_owned(), error))? == 0;
            if bytes.is_empty() {
                self.give_up();
                return Ok(());
            }
            if whole {
                place = FilePlace { line: place.line + 1, part: 0, ..place };
            }
            whole = ended || bytes.ends_with(b"\n");
            let rest = self.without_ends(&mut place, &bytes);
            if whole || rest == 0 {
                self.line(place, &bytes[rest..]);
                bytes.clear();
            } else {
                bytes.drain(..rest);
            }
            if self.items.len() > MAX_LINES {
                return Err(Unreadable::TooLong);
            }
        }
    }

    /// Reads lines that have lost their line ends: each ends with its mark. Returns where the last one begins, which it
    /// does not read.
    fn without_ends(&mut self, place: &mut FilePlace, bytes: &[u8]) -> usize {
        let mut first = 0;
        while let Some(end) = Mark::end(&bytes[first..]).map(|end| first + end)
            && !bytes[end..].trim_ascii().is_empty()
        {
            self.line(*place, &bytes[first..end]);
            place.part += 1;
            first = end;
        }
        first
    }

    /// Takes a line that has been read already, with its mark if it has one.
    pub fn event(&mut self, text: &str, event: &Event) {
        let place = FilePlace { file: 0, line: self.items.len() + 1, part: 0 };
        let Some((text, mark)) = Mark::split(text) else {
            return self.unmarked(place, event.node, Some(event.clone()), text);
        };
        let mark = Some(Marked::new(text, mark));
        self.items.push(Reading { place, node: event.node, event: Some(event.clone()), mark });
    }

    /// All lines in one order.
    pub fn finish(self) -> Logs {
        let (processes, holes, repeated) = processes::of(self.items);
        let belong = runs::belong(&processes);
        let LogReader { files, skipped, run_on, .. } = self;
        let repeated = self.repeated + repeated;
        Logs { files, skipped, repeated, run_on, ..Logs::new(processes, belong, holes) }
    }

    fn line(&mut self, place: FilePlace, bytes: &[u8]) {
        let raw = String::from_utf8_lossy(bytes);
        let raw = raw.trim_end_matches(['\n', '\r']);
        let (text, width) = (strip(raw), raw.chars().count());
        if place.part > 0 && text.trim().is_empty() {
            return;
        }
        // A killed node can leave half a line without a line end. Then its next START stands on the same line of the
        // file.
        let start = glued_start(&text);
        if start.is_some() || begins_like(&text).is_some() {
            let (before, text) = text.split_at(start.unwrap_or(0));
            self.give_up();
            self.without_mark(place, before);
            self.pending = Some(Pending { place, pieces: vec![(text.to_owned(), width)] });
            self.ends();
        } else if let Some(pending) = self.pending.as_mut().filter(|_| width <= MAX_WIDTH) {
            pending.pieces.push((text.into_owned(), width));
            self.ends();
        } else {
            self.give_up();
            self.skipped += 1;
        }
        self.widest = self.widest.max(width).min(MAX_WIDTH);
    }

    /// Reads the pending line, if it ends with a right mark now.
    fn ends(&mut self) {
        let Some(Pending { place, pieces }) = &self.pending else { return };
        let place = *place;
        // The last piece can end the line only if its last word has a `#`, or if it is one word: the rest of a mark.
        let last = pieces.last().map_or("", |(text, _)| text.trim_end());
        let word = last.rsplit(char::is_whitespace).next().unwrap_or(last);
        let may_end = word.contains('#') || word.len() == last.len();
        let bytes: usize = pieces.iter().map(|(text, _)| text.len()).sum();
        if pieces.len() > MAX_PIECES || bytes > MAX_LINE_BYTES {
            return self.give_up();
        }
        if !may_end {
            return;
        }
        // Text copied from a terminal has lost the blanks at the end of each piece. They filled it up to the width of
        // the terminal, which the widest piece shows.
        let before = &pieces[..pieces.len() - 1];
        let widest = before.iter().map(|(_, width)| *width).max().unwrap_or(0);
        let mut texts: Vec<String> = Vec::new();
        for width in [widest, widest + 1, self.widest] {
            let text = joined(pieces, width);
            for text in [plain_letters(&text), Some(text)].into_iter().flatten() {
                if Mark::split(&text).is_some() && !texts.contains(&text) {
                    texts.push(text);
                }
            }
            if before.is_empty() {
                break;
            }
        }
        if !texts.is_empty() {
            self.pending = None;
            texts.iter().for_each(|text| self.with_mark(place, text));
        }
    }

    fn with_mark(&mut self, place: FilePlace, text: &str) {
        let (Some(node), Some((text, mark))) = (begins_like(text), Mark::split(text)) else { return };
        let marked = Marked::new(text, mark);
        match self.items.last_mut() {
            // This reading and the last one differ only in blanks between words, which the mark does not cover. Takes
            // the one that can be read.
            Some(last) if (last.place, last.mark) == (place, Some(marked)) => {
                last.event = last.event.take().or_else(|| Event::read(text));
            }
            _ => self.items.push(Reading { place, node, event: Event::read(text), mark: Some(marked) }),
        }
    }

    /// The pending line gets no mark: reads its first piece without one, and skips the other pieces.
    fn give_up(&mut self) {
        let Some(Pending { place, pieces }) = self.pending.take() else { return };
        self.skipped += pieces.len() - 1;
        self.without_mark(place, &pieces[0].0);
    }

    fn without_mark(&mut self, place: FilePlace, text: &str) {
        let Some(node) = begins_like(text) else { return };
        let event = Event::read(text);
        if event.is_none() && holds_another(text) {
            self.run_on.get_or_insert(place);
        }
        self.unmarked(place, node, event, text);
    }

    fn unmarked(&mut self, place: FilePlace, node: NodeId, event: Option<Event>, text: &str) {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        if event.is_some() && !self.seen.insert(hasher.finish()) {
            self.repeated += 1;
        } else {
            self.items.push(Reading { place, node, event, mark: None });
        }
    }
}

/// The pieces in one text, each but the last filled up with blanks to that width.
fn joined(pieces: &[(String, usize)], width: usize) -> String {
    let mut text = String::new();
    for (number, (piece, own)) in pieces.iter().enumerate() {
        text.push_str(piece);
        let blanks = if number + 1 < pieces.len() { width.saturating_sub(*own) } else { 0 };
        text.extend(std::iter::repeat_n(' ', blanks.min(MAX_LINE_BYTES)));
    }
    text
}

/// The text with the quotation marks and blanks that a node writes, if an editor has made others of them.
fn plain_letters(text: &str) -> Option<String> {
    let plain = |letter| match letter {
        '\u{a0}' => ' ',
        '“' | '”' | '„' | '«' | '»' => '"',
        '‘' | '’' => '\'',
        letter => letter,
    };
    let changed = text.chars().any(|letter| plain(letter) != letter);
    changed.then(|| text.chars().map(plain).collect())
}

//! Parses and checks an exported file, and turns it into the writes that import it.
//!
//! The user may have edited the file, so the parser ignores blank lines, indentation and comments. It also ignores the
//! fields that a snapshot has in these lines, so that they can be pasted from one.

use std::collections::{BTreeMap, TryReserveError, VecDeque};
use std::fmt::Display;
use std::io::{BufRead, Read};
use std::sync::Arc;

use super::limits::TrialStore;
use super::write::{ENCODING_SAMPLE, HEADER, VERSION};
use crate::store::limits::{MAX_KEYS, MAX_LIST_BYTES, MAX_LIST_VALUES, MAX_STORE_BYTES};
use crate::text::utf16::in_utf8;
use crate::text::{TextError, Tokens, number, quote, quote_excerpt};
use crate::tools::session::change::Change;
use crate::types::{ClientId, EntryId, KeyWrite, LOG_KEY, MAX_TEXT_BYTES, MAX_VALUES, WriteKind};
use crate::wire::MAX_LINE_BYTES;
use crate::wire::entry::read_key;

pub(super) const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x100_0000_01b3;

/// The data of a valid and complete file.
#[derive(Debug, Default, PartialEq)]
pub struct Import {
    pub strings: Strings,
    pub lists: BTreeMap<Arc<str>, Vec<Arc<str>>>,
}

/// The strings of a file. Only memory limits their number. They share one buffer, because its growth can fail with an
/// error, whereas a failed allocation for a single string would abort the program.
#[derive(Debug, Default, PartialEq)]
pub struct Strings {
    buffer: String,
    lengths: Vec<u32>,
}

impl Strings {
    fn try_push(&mut self, text: &str) -> Result<(), TryReserveError> {
        self.buffer.try_reserve(text.len())?;
        self.lengths.try_reserve(1)?;

        self.buffer.push_str(text);
        self.lengths.push(text.len() as u32);
        Ok(())
    }

    pub fn count(&self) -> usize {
        self.lengths.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        let mut rest = self.buffer.as_str();
        self.lengths.iter().map(move |length| {
            let (text, later) = rest.split_at(*length as usize);
            rest = later;
            text
        })
    }
}

#[derive(Debug, PartialEq)]
pub enum ParseError {
    Empty,
    /// The file has no line `end`.
    Truncated,
    Line {
        number: usize,
        problem: String,
    },
}

impl Import {
    /// Reads UTF-8, or UTF-16 with a byte order mark.
    pub fn parse(input: impl Read) -> Result<Import, ParseError> {
        let mut input = in_utf8(input);
        let mut parser = Parser::new();

        let mut line = Vec::new();
        for number in 1.. {
            line.clear();
            let read_result = input.by_ref().take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut line);
            let length = read_result.map_err(|error| ParseError::Line { number, problem: error.to_string() })?;
            if length == 0 {
                break;
            }

            let is_unfinished = !line.ends_with(b"\n");
            if is_unfinished && length == MAX_LINE_BYTES {
                return Err(ParseError::Line { number, problem: format!("longer than {MAX_LINE_BYTES} bytes") });
            }
            match parser.add_line(number, &line) {
                Ok(()) => {}
                Err(_) if is_unfinished && parser.stage == Stage::Data => return Err(ParseError::Truncated),
                Err(TextError(problem)) => return Err(ParseError::Line { number, problem }),
            }
            parser.check_lists()?;
        }

        parser.finish()
    }

    /// Returns the writes that import the data, in order.
    pub fn changes(&self) -> impl Iterator<Item = Change> {
        let appends = self.strings.iter().map(|text| Change::Append(text.into()));
        appends.chain(self.lists.iter().flat_map(|(key, values)| list_changes(key, values)))
    }

    /// Returns the session for the writes. It is a hash of them, so the nodes take every further import of the same
    /// data for a retry.
    pub fn session(&self) -> ClientId {
        let mut hash = FNV_OFFSET_BASIS;
        let mut line = String::new();
        for change in self.changes() {
            line.clear();
            change.format_into(&mut line);
            line.push('\n');
            hash = fnv1a(hash, line.as_bytes());
        }

        // An empty cluster has evicted no session, so it accepts one that is as old as the log.
        ClientId { born: 0, nonce: hash }
    }
}

/// Continues `hash` over `bytes`, with the 64-bit FNV-1a of G. Fowler, L. C. Noll and K.-P. Vo. The hasher of std
/// would not do, because it may change between two releases of Rust.
pub(super) fn fnv1a(mut hash: u64, bytes: &[u8]) -> u64 {
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(FNV_PRIME);
    }
    hash
}

/// Returns a `put` with as many values as fit into one entry, and an `append-to` for each further entry.
fn list_changes(key: &Arc<str>, values: &[Arc<str>]) -> Vec<Change> {
    let new_write = |kind| KeyWrite { kind, key: key.clone(), values: Vec::new(), legacy_quoting: false };

    let mut changes = Vec::new();
    let mut write = new_write(WriteKind::Put);
    let mut bytes = key.len();
    for value in values {
        if write.values.len() == MAX_VALUES || bytes + value.len() > MAX_TEXT_BYTES {
            changes.push(Change::Write(Arc::new(write)));
            write = new_write(WriteKind::Append);
            bytes = key.len();
        }

        bytes += value.len();
        write.values.push(value.clone());
    }

    changes.push(Change::Write(Arc::new(write)));
    changes
}

#[derive(PartialEq)]
enum Stage {
    BeforeHeader,
    Data,
    AfterEnd,
}

struct Parser {
    stage: Stage,
    /// Has the lists that are checked, as `store` does.
    import: Import,
    store: TrialStore,
    /// The list that further values join. Until the next check, the list before it may be here too.
    unchecked_lists: VecDeque<List>,
}

struct List {
    line_number: usize,
    key: Arc<str>,
    values: Vec<Arc<str>>,
    bytes: usize,
}

impl List {
    fn error(&self, problem: impl Display) -> ParseError {
        ParseError::Line { number: self.line_number, problem: format!("the key {} {problem}", quote(&self.key)) }
    }
}

impl Parser {
    fn new() -> Parser {
        let import = Import::default();
        Parser { stage: Stage::BeforeHeader, import, store: TrialStore::new(), unchecked_lists: VecDeque::new() }
    }

    fn add_line(&mut self, line_number: usize, bytes: &[u8]) -> Result<(), TextError> {
        let Ok(line) = str::from_utf8(bytes) else { return Err(TextError("expected UTF-8".to_string())) };
        // Some Windows programs start a file with a byte order mark.
        let line = line.trim_start_matches('\u{feff}').trim();
        if is_blank_or_comment(line) {
            return Ok(());
        }

        match self.stage {
            Stage::BeforeHeader => self.read_header(line),
            Stage::Data => self.read_item(line_number, line),
            Stage::AfterEnd => Err(TextError(format!("expected nothing after `end`, found {}", quote_excerpt(line)))),
        }
    }

    fn read_header(&mut self, line: &str) -> Result<(), TextError> {
        let version = line.strip_prefix(HEADER).and_then(|rest| number(rest.trim_start()));
        match version {
            Some(VERSION) => {
                self.stage = Stage::Data;
                Ok(())
            }
            Some(version) if version > VERSION => {
                Err(TextError(format!("the file has version {version}, so it needs a newer client")))
            }
            // 0.17.0 has written its progress and its summary into the file, if it ran under `docker exec -t`.
            None if line.contains(&format!("{HEADER} {VERSION}")) => Err(TextError(format!(
                "`{HEADER} {VERSION}` has other text around it. Delete that text, and any text after the line `end`"
            ))),
            _ => Err(TextError(format!("expected `{HEADER} {VERSION}`, found {}", quote_excerpt(line)))),
        }
    }

    fn read_item(&mut self, line_number: usize, line: &str) -> Result<(), TextError> {
        let mut tokens = Tokens::new(line);
        match tokens.take_kind() {
            "string" => {
                let result = self.import.strings.try_push(&read_string(&mut tokens)?);
                result.map_err(|_| TextError("the strings do not fit in memory".to_string()))?;
            }
            "key" => {
                let key = read_list_key(&mut tokens)?;
                self.unchecked_lists.push_back(List { line_number, key, values: Vec::new(), bytes: 0 });
            }
            "value" => self.read_value(&mut tokens)?,
            "encoding" => check_encoding(&mut tokens)?,
            "end" => self.stage = Stage::AfterEnd,
            word => return Err(tokens.unknown_keyword(&["string", "key", "value", "end"], word)),
        }

        if is_blank_or_comment(tokens.peek_rest().trim_start()) { Ok(()) } else { tokens.end() }
    }

    fn read_value(&mut self, tokens: &mut Tokens) -> Result<(), TextError> {
        let Some(list) = self.unchecked_lists.back_mut() else {
            return Err(tokens.error("a value needs a `key` line above it"));
        };

        // An entry must have room for the key and the value.
        let value = read_text(tokens, "the value", MAX_TEXT_BYTES - list.key.len())?;
        list.bytes += value.len();
        list.values.push(value);
        Ok(())
    }

    /// Checks a list as soon as it is complete or too long, so that the lists never take more memory than in a node.
    fn check_lists(&mut self) -> Result<(), ParseError> {
        let is_complete = self.unchecked_lists.len() > 1 || self.stage == Stage::AfterEnd;
        let is_due =
            |list: &mut List| is_complete || list.values.len() > MAX_LIST_VALUES || list.bytes > MAX_LIST_BYTES;
        let Some(list) = self.unchecked_lists.pop_front_if(is_due) else { return Ok(()) };

        if self.import.lists.contains_key(&list.key) {
            return Err(list.error("appears twice"));
        }

        let fits = self.store.put(&list.key, &list.values);
        if !fits {
            return Err(list.error(format_args!(
                "exceeds a limit: {MAX_LIST_VALUES} values and {MAX_LIST_BYTES} bytes per list, {MAX_KEYS} keys, or \
                 {MAX_STORE_BYTES} bytes in all lists"
            )));
        }

        self.import.lists.insert(list.key, list.values);
        Ok(())
    }

    fn finish(self) -> Result<Import, ParseError> {
        match self.stage {
            Stage::BeforeHeader => Err(ParseError::Empty),
            Stage::Data => Err(ParseError::Truncated),
            Stage::AfterEnd => Ok(self.import),
        }
    }
}

fn is_blank_or_comment(text: &str) -> bool {
    text.is_empty() || text.starts_with('#')
}

fn read_string(tokens: &mut Tokens) -> Result<Arc<str>, TextError> {
    let has_entry_id = tokens.peek().starts_with(|c: char| c.is_ascii_digit());
    if has_entry_id {
        tokens.value::<EntryId>("the entry")?;
    }
    read_text(tokens, "the string", MAX_TEXT_BYTES)
}

fn read_list_key(tokens: &mut Tokens) -> Result<Arc<str>, TextError> {
    let key = read_key(tokens)?;
    if key.as_ref() == LOG_KEY {
        return Err(tokens.error(format_args!("the key \"{LOG_KEY}\" holds the strings, so use `string` lines")));
    }

    while tokens.next_starts_with("changed=") || tokens.next_starts_with("values=") {
        tokens.word("a field")?;
    }
    Ok(key)
}

fn read_text(tokens: &mut Tokens, name: &str, max_bytes: usize) -> Result<Arc<str>, TextError> {
    let text = tokens.string(name)?;
    if text.len() > max_bytes {
        return Err(tokens.error(format_args!("{name} has {} bytes, at most {max_bytes} are allowed", text.len())));
    }
    Ok(Arc::from(text))
}

fn check_encoding(tokens: &mut Tokens) -> Result<(), TextError> {
    let sample = tokens.string("the sample")?;
    if sample != ENCODING_SAMPLE {
        return Err(tokens.error(format_args!(
            "{} has become {}, so a program has garbled all text that is not ASCII. For PowerShell, see \
             client/docs/troubleshooting.md",
            quote(ENCODING_SAMPLE),
            quote(&sample)
        )));
    }
    Ok(())
}

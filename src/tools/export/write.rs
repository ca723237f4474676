//! The contents of an export, and their text. The module's documentation describes the format.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::limits::TrialStore;
use super::warning::Warning;
use crate::text::{escape_free_text, quote};
use crate::types::{EntryId, WriteKind};

/// The first line, without the version.
pub(super) const HEADER: &str = "raft-lab export";
pub(super) const VERSION: u64 = 1;
/// The string in the line `encoding`.
pub(super) const ENCODING_SAMPLE: &str = "é";

#[derive(Default)]
pub struct Export {
    pub(super) strings: Vec<ExportedString>,
    pub(super) keys: BTreeMap<Arc<str>, ExportedKey>,
    pub warnings: Vec<Warning>,
    /// The directories with data that `client reset` has put aside. The file does not mention them.
    pub skipped_dirs: Vec<PathBuf>,
}

pub(super) struct ExportedString {
    pub(super) id: EntryId,
    pub(super) text: Arc<str>,
    /// The directory that has the string, if the most up-to-date log lacks it.
    pub(super) only_in: Option<Arc<Path>>,
}

#[derive(Default)]
pub(super) struct ExportedKey {
    /// `None` if the key is only in `alternatives`.
    pub(super) list: Option<ExportedList>,
    pub(super) alternatives: Vec<AlternativeWrite>,
    /// If set, `list` is a comment.
    is_beyond_limits: bool,
}

pub(super) struct ExportedList {
    pub(super) values: Vec<Arc<str>>,
    pub(super) only_in: Option<Arc<Path>>,
}

/// Other values for a key, which are written as a comment. Only the user can tell whether they are wanted.
pub(super) struct AlternativeWrite {
    pub(super) dir: Arc<Path>,
    pub(super) kind: WriteKind,
    pub(super) values: Vec<Arc<str>>,
}

impl ExportedKey {
    fn is_ascii(&self) -> bool {
        let list_values = self.list.iter().flat_map(|list| &list.values);
        let alternative_values = self.alternatives.iter().flat_map(|write| &write.values);
        list_values.chain(alternative_values).all(|value| value.is_ascii())
    }
}

// Filling an export.
impl Export {
    pub fn add_string(&mut self, id: EntryId, text: Arc<str>) {
        self.strings.push(ExportedString { id, text, only_in: None });
    }

    pub fn add_list(&mut self, key: Arc<str>, values: Vec<Arc<str>>) {
        self.keys.entry(key).or_default().list = Some(ExportedList { values, only_in: None });
    }

    /// Turns the keys that a new cluster would refuse into comments, so that the rest can be imported. Two clusters
    /// together can exceed the limits, and so can the data of an old release.
    pub fn exclude_keys_beyond_limits(&mut self) {
        let mut store = TrialStore::new();
        for (key, exported) in &mut self.keys {
            let Some(list) = &exported.list else { continue };
            exported.is_beyond_limits = !store.put(key, &list.values);
        }

        let count = self.keys.values().filter(|exported| exported.is_beyond_limits).count();
        if count > 0 {
            self.warnings.push(Warning::BeyondLimits { count });
        }
    }

    /// Adds the warnings for everything that does not come from the most up-to-date log.
    pub(super) fn warn_of_additions(&mut self) {
        let string_dirs = self.strings.iter().filter_map(|string| string.only_in.as_ref());
        let key_dirs = self.keys.values().filter_map(|exported| exported.list.as_ref()?.only_in.as_ref());

        let mut counts = BTreeMap::new();
        for dir in string_dirs.chain(key_dirs) {
            *counts.entry(dir).or_insert(0) += 1;
        }
        for (dir, count) in counts {
            self.warnings.push(Warning::OnlyIn { dir: dir.clone(), count });
        }

        for (key, exported) in &self.keys {
            if !exported.alternatives.is_empty() {
                self.warnings.push(Warning::OtherValues { key: key.clone() });
            }
        }
    }
}

// Reading and writing it.
impl Export {
    pub fn string_count(&self) -> usize {
        self.strings.len()
    }

    /// Returns the number of keys that an import will write.
    pub fn key_count(&self) -> usize {
        self.keys.values().filter(|exported| exported.list.is_some() && !exported.is_beyond_limits).count()
    }

    fn is_ascii(&self) -> bool {
        let are_strings_ascii = self.strings.iter().all(|string| string.text.is_ascii());
        are_strings_ascii && self.keys.iter().all(|(key, exported)| key.is_ascii() && exported.is_ascii())
    }

    /// `out` should be buffered.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut writer = LineWriter { out };
        writer.line(&format!("{HEADER} {VERSION}"), None)?;
        if !self.is_ascii() {
            writer.line(&format!("encoding {}", quote(ENCODING_SAMPLE)), None)?;
        }

        for warning in &self.warnings {
            writer.comment(&format!("warning: {warning}"))?;
        }
        for string in &self.strings {
            writer.line(&format!("string {} {}", string.id, quote(&string.text)), string.only_in.as_deref())?;
        }
        for (key, exported) in &self.keys {
            writer.key(key, exported)?;
        }

        writer.line("end", None)?;
        writer.out.flush()
    }
}

struct LineWriter<'a> {
    out: &'a mut dyn Write,
}

impl LineWriter<'_> {
    fn key(&mut self, key: &str, exported: &ExportedKey) -> io::Result<()> {
        let key_line = format!("key {}", quote(key));

        if let Some(list) = &exported.list {
            let prefix = if exported.is_beyond_limits { "# " } else { "" };
            self.line(&format!("{prefix}{key_line}"), list.only_in.as_deref())?;
            self.values(prefix, &list.values)?;
        }

        for (number, write) in exported.alternatives.iter().enumerate() {
            let dir = write.dir.display();
            match write.kind {
                WriteKind::Put => self.comment(&format!("{dir} has another list:"))?,
                WriteKind::Append => self.comment(&format!("{dir} appends to this key:"))?,
            }

            // If the user removes the `#`, the values must not join another list.
            let has_key_line = exported.list.is_some() || number > 0;
            if write.kind == WriteKind::Put || !has_key_line {
                self.line(&format!("# {key_line}"), None)?;
            }
            self.values("# ", &write.values)?;
        }
        Ok(())
    }

    fn values(&mut self, prefix: &str, values: &[Arc<str>]) -> io::Result<()> {
        for value in values {
            self.line(&format!("{prefix}value {}", quote(value)), None)?;
        }
        Ok(())
    }

    fn comment(&mut self, text: &str) -> io::Result<()> {
        // A path can contain a newline.
        self.line(&format!("# {}", escape_free_text(text)), None)
    }

    fn line(&mut self, text: &str, only_in: Option<&Path>) -> io::Result<()> {
        match only_in {
            Some(dir) => writeln!(self.out, "{text} # only in {}", escape_free_text(&dir.to_string_lossy())),
            None => writeln!(self.out, "{text}"),
        }
    }
}

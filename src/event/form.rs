//! Texts that people read and programs read back. A table describes each text once, and both directions follow from it:
//!
//! ```text
//! Leads { leader, term } = [leader " leads t" term];
//! ```
//!
//! A piece of a text is a string, a field, or two fields that are one text: `(first last)`. In a log line it can also
//! be a column of that line. `[term]` writes the column again, and a reader compares the two. `{term}` writes nothing,
//! and a reader takes the value from the column.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use crate::text::{Tokens, hex, is_hidden, number, plain, unplain};
use crate::types::field::{checksum, node_id, real_id};
use crate::types::{DiskId, EntryId, MAX_CLUSTER_SIZE, NodeId, Role};

/// A value inside a text. The value itself shows where it ends.
pub(super) trait Part: Sized {
    fn put(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;
    /// Takes the value from the beginning of the text.
    fn take(text: &mut &str) -> Option<Self>;
}

/// Writes the pieces of a text; `columns` are those of the log line.
macro_rules! put {
    ($f:ident $columns:tt: $($piece:tt)+) => {
        $(put!(@ $f $columns $piece);)+
    };
    (@ $f:ident $columns:tt $text:literal) => {
        $f.write_str($text)?
    };
    (@ $f:ident $columns:tt [$column:ident]) => {
        $columns.$column.put($f)?
    };
    (@ $f:ident $columns:tt {$column:ident}) => {
        _ = $column
    };
    (@ $f:ident $columns:tt ($first:ident $second:ident)) => {
        ($first.clone(), $second.clone()).put($f)?
    };
    (@ $f:ident $columns:tt $field:ident) => {
        $field.put($f)?
    };
}

/// Takes the pieces from the beginning of a text, or returns `None`.
macro_rules! take {
    ($text:ident $columns:tt: $($piece:tt)+) => {
        $(take!(@ $text $columns $piece);)+
    };
    (@ $text:ident $columns:tt $expected:literal) => {
        literal($text, $expected)?
    };
    (@ $text:ident $columns:tt [$column:ident]) => {
        known($text, $columns.$column)?
    };
    (@ $text:ident $columns:tt {$column:ident}) => {
        let $column = $columns.$column;
    };
    (@ $text:ident $columns:tt ($first:ident $second:ident)) => {
        let ($first, $second) = Part::take($text)?;
    };
    (@ $text:ident $columns:tt $field:ident) => {
        let $field = Part::take($text)?;
    };
}

pub(super) fn literal(text: &mut &str, expected: &str) -> Option<()> {
    *text = text.strip_prefix(expected)?;
    Some(())
}

/// Takes a value that must be this one.
pub(super) fn known<T: Part + PartialEq>(text: &mut &str, expected: T) -> Option<()> {
    (T::take(text)? == expected).then_some(())
}

/// Takes a word or a number, an id included.
fn word<'a>(text: &mut &'a str) -> &'a str {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'@';
    let (word, rest) = text.split_at(text.bytes().take_while(|byte| is_part(*byte)).count());
    *text = rest;
    word
}

/// Takes a string in quotation marks. In a line that a node printed, each hidden character is an escape.
pub(super) fn string<'a>(text: &mut &'a str) -> Option<Cow<'a, str>> {
    let mut tokens = Tokens::new(text);
    let string = tokens.string("the text").ok()?;
    let rest = tokens.rest();
    let quoted = &text[..text.len() - rest.len()];
    *text = rest;
    (quoted.is_ascii() || !quoted.contains(is_hidden)).then_some(string)
}

/// Takes the first of these whose name comes next.
pub(super) fn one_of<T: Copy>(text: &mut &str, known: &[T], name: impl Fn(T) -> &'static str) -> Option<T> {
    known.iter().copied().find(|known| literal(text, name(*known)).is_some())
}

macro_rules! parts {
    ($($type:ty: $shown:literal $read:expr;)+) => {$(
        impl Part for $type {
            fn put(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, $shown, self)
            }

            fn take(text: &mut &str) -> Option<$type> {
                let read: fn(&mut &str) -> Option<$type> = $read;
                read(text)
            }
        }
    )+};
}

pub(super) use {parts, put, take};

parts! {
    u64: "{}" |text| number(word(text));
    usize: "{}" |text| usize::try_from(number(word(text))?).ok();
    // The checksum of a log.
    u32: "{:08x}" |text| checksum(word(text));
    NodeId: "{}" |text| node_id(word(text));
    EntryId: "{}" |text| real_id(word(text));
    DiskId: "{}" |text| hex(word(text), 16).map(DiskId);
    Role: "{}" |text| one_of(text, &Role::ALL, Role::name);
}

/// `2 of 3` nodes. Other code loops up to the size, so it must not be larger than a cluster can be.
impl Part for (usize, u64) {
    fn put(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.0, self.1)
    }

    fn take(text: &mut &str) -> Option<(usize, u64)> {
        take!(text (): count " of " size);
        (1..=MAX_CLUSTER_SIZE).contains(&size).then_some((count, size))
    }
}

/// `7.411 s`
impl Part for Duration {
    fn put(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3} s", self.as_secs_f64())
    }

    fn take(text: &mut &str) -> Option<Duration> {
        let seconds = u64::take(text)?;
        literal(text, ".")?;
        let millis = word(text).parse().ok()?;
        literal(text, " s")?;
        Some(Duration::from_millis(seconds.checked_mul(1000)?.checked_add(millis)?))
    }
}

/// The rest of the line, in words.
impl Part for String {
    fn put(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&plain(self))
    }

    fn take(text: &mut &str) -> Option<String> {
        unplain(std::mem::take(text)).ok().map(Cow::into_owned)
    }
}

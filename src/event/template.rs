//! Templates for the text of log lines. A table defines each text once, and macros generate its formatter and parser:
//!
//! ```text
//! Leads { leader, term } = [leader " leads t" term];
//! ```
//!
//! For this row, the formatter writes `node_2 leads t3`, and the parser reads that text back:
//!
//! ```text
//! Formatter                        Parser
//! leader.write_to(f)?;             let leader = TemplateField::parse_from(text)?;
//! f.write_str(" leads t")?;        consume_literal(text, " leads t")?;
//! term.write_to(f)?;               let term = TemplateField::parse_from(text)?;
//!                                  Some(Reason::Leads { leader, term })
//! ```

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use crate::text::{Tokens, escape_free_text, has_hidden, hex, number, unescape_free_text};
use crate::types::field::{parse_checksum, parse_entry_id, parse_node_id};
use crate::types::{DiskId, EntryId, MAX_CLUSTER_SIZE, NodeId, Role};

/// A value that can appear in a template. Its parser must recognize where the value ends.
pub(super) trait TemplateField: Sized {
    /// Formats the value.
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;
    /// Parses a value from the start of `text`, the input that is still unread. It *consumes* the value: it advances
    /// `text` past it. Returns `None` on a mismatch.
    fn parse_from(text: &mut &str) -> Option<Self>;
}

/// Consumes the prefix `expected`.
pub(super) fn consume_literal(text: &mut &str, expected: &str) -> Option<()> {
    *text = text.strip_prefix(expected)?;
    Some(())
}

/// Consumes a value, which must equal `expected`.
pub(super) fn consume_value<T: TemplateField + PartialEq>(text: &mut &str, expected: T) -> Option<()> {
    let value = T::parse_from(text)?;
    if value == expected { Some(()) } else { None }
}

/// Formats one element of a template. There is one rule for each kind of element:
///
/// ```text
/// Element        Kind                           write_element!(f, columns, …) expands to
/// " leads t"     a literal                      f.write_str(" leads t")?
/// [term]         repeats a column               columns.term.write_to(f)?
/// {term}         a field that is not printed    _ = term
/// (first last)   two fields, as one value       (first.clone(), last.clone()).write_to(f)?
/// leader         a field                        leader.write_to(f)?
/// ```
///
/// `columns` is a struct with the line's node, term and role, or `()` if the template refers to none.
macro_rules! write_element {
    ($f:ident, $columns:tt, $text:literal) => {
        $f.write_str($text)?
    };
    ($f:ident, $columns:tt, [$column:ident]) => {
        $columns.$column.write_to($f)?
    };
    ($f:ident, $columns:tt, {$field:ident}) => {
        // Prints nothing. The assignment avoids a warning that the field is unused.
        _ = $field
    };
    ($f:ident, $columns:tt, ($first:ident $second:ident)) => {
        ($first.clone(), $second.clone()).write_to($f)?
    };
    ($f:ident, $columns:tt, $field:ident) => {
        $field.write_to($f)?
    };
}

/// Parses one element of a template. On a mismatch, `?` makes the calling function return `None`.
///
/// ```text
/// Element        parse_element!(text, columns, …) expands to
/// " leads t"     consume_literal(text, " leads t")?
/// [term]         consume_value(text, columns.term)?
/// {term}         let term = columns.term;
/// (first last)   let (first, last) = TemplateField::parse_from(text)?;
/// leader         let leader = TemplateField::parse_from(text)?;
/// ```
///
/// The compiler infers the type of a variable from its later use, and that type selects the `parse_from`.
macro_rules! parse_element {
    ($text:ident, $columns:tt, $expected:literal) => {
        consume_literal($text, $expected)?
    };
    ($text:ident, $columns:tt, [$column:ident]) => {
        consume_value($text, $columns.$column)?
    };
    ($text:ident, $columns:tt, {$field:ident}) => {
        let $field = $columns.$field;
    };
    ($text:ident, $columns:tt, ($first:ident $second:ident)) => {
        let ($first, $second) = TemplateField::parse_from($text)?;
    };
    ($text:ident, $columns:tt, $field:ident) => {
        let $field = TemplateField::parse_from($text)?;
    };
}

/// Parses a template that refers to no column. `$( … )+` repeats for each element, so
/// `parse_template!(text, [count " of " size])` expands to:
///
/// ```text
/// let count = TemplateField::parse_from(text)?;
/// consume_literal(text, " of ")?;
/// let size = TemplateField::parse_from(text)?;
/// ```
macro_rules! parse_template {
    ($text:ident, [$($element:tt)+]) => {
        $($crate::event::template::parse_element!($text, (), $element);)+
    };
}

/// Generates `Display` and the parser `matching_rows` for an enum. Each row has a variant and its template:
///
/// ```text
/// template_table! { Reason:
///     Leads { leader, term } = [leader " leads t" term];
///     Closed {} = ["closed by it"];
///     _ = Other;
/// }
/// ```
///
/// The last row is optional (`$( … )?`). It names a variant whose only field is printed unchanged, and is never parsed.
///
/// For this table, the `match` in `fmt` and the array `PARSERS` expand to:
///
/// ```text
/// match self {
///     Reason::Leads { leader, term } => { leader.write_to(f)?; f.write_str(" leads t")?; term.write_to(f)?; }
///     Reason::Closed {} => { f.write_str("closed by it")?; }
///     Reason::Other(text) => f.write_str(text)?,
/// }
///
/// const PARSERS: &[Parser] = &[
///     |text| { parse_template!(text, [leader " leads t" term]); Some(Reason::Leads { leader, term }) },
///     |text| { parse_template!(text, ["closed by it"]); Some(Reason::Closed {}) },
/// ];
/// ```
macro_rules! template_table {
    (
        $type:ident:
        $($variant:ident {$($fields:tt)*} = [$($element:tt)+];)+
        $(_ = $verbatim:ident;)?
    ) => {
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                use super::template::write_element;

                match self {
                    $($type::$variant {$($fields)*} => {
                        $(write_element!(f, (), $element);)+
                    })+
                    $($type::$verbatim(text) => f.write_str(text)?,)?
                }
                Ok(())
            }
        }

        impl $type {
            /// The number of rows. A macro cannot count directly, so this is the length of an array of their names.
            #[cfg(test)]
            const ROW_COUNT: usize = [$(stringify!($variant)),+].len();

            /// Parses the start of `input` with each row in turn. Returns the matches, each with the remaining text.
            fn matching_rows(input: &str) -> impl Iterator<Item = ($type, &str)> {
                use super::template::{consume_literal, parse_template};

                type Parser = fn(&mut &str) -> Option<$type>;
                const PARSERS: &[Parser] = &[$(
                    |text| {
                        parse_template!(text, [$($element)+]);
                        Some($type::$variant {$($fields)*})
                    }
                ),+];

                PARSERS.iter().filter_map(move |parse| {
                    let mut rest = input;
                    let value = parse(&mut rest)?;
                    Some((value, rest))
                })
            }
        }
    };
}

/// Consumes a word, a number or an id.
fn consume_word<'a>(text: &mut &'a str) -> &'a str {
    let is_word_byte = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'@');
    let word_len = text.bytes().take_while(is_word_byte).count();

    let (word, rest) = text.split_at(word_len);
    *text = rest;
    word
}

/// Consumes a quoted string. Rejects unescaped control and invisible characters, because a node always escapes them.
pub(super) fn consume_string<'a>(text: &mut &'a str) -> Option<Cow<'a, str>> {
    // `Tokens` parses and unescapes the string. "the text" is only a label for its error, which is discarded.
    let mut tokens = Tokens::new(text);
    let string = tokens.string("the text").ok()?;
    let rest = tokens.rest();
    let quoted = &text[..text.len() - rest.len()];
    *text = rest;

    // `Tokens` has already rejected the control characters of ASCII, so only other text needs this check.
    let has_hidden_char = !quoted.is_ascii() && has_hidden(quoted);
    if has_hidden_char { None } else { Some(string) }
}

/// Consumes the name of the first candidate that matches, and returns that candidate.
pub(super) fn consume_one_of<T: Copy>(
    text: &mut &str,
    candidates: &[T],
    name: impl Fn(T) -> &'static str,
) -> Option<T> {
    for &candidate in candidates {
        if let Some(rest) = text.strip_prefix(name(candidate)) {
            *text = rest;
            return Some(candidate);
        }
    }
    None
}

/// Implements [`TemplateField`] for several types. Each row has a type, a format string and a parser. For example, the
/// row `u64: "{}", |text| number(consume_word(text));` amounts to:
///
/// ```text
/// impl TemplateField for u64 {
///     fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result { write!(f, "{}", self) }
///     fn parse_from(text: &mut &str) -> Option<u64> { number(consume_word(text)) }
/// }
/// ```
macro_rules! template_fields {
    ($($type:ty: $format:literal, $parse:expr;)+) => {$(
        impl TemplateField for $type {
            fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, $format, self)
            }

            fn parse_from(text: &mut &str) -> Option<$type> {
                // The type annotation lets a row omit the type of its closure's parameter.
                let parse: fn(&mut &str) -> Option<$type> = $parse;
                parse(text)
            }
        }
    )+};
}

// This lets the other files of this directory import the macros.
pub(super) use {parse_element, parse_template, template_fields, template_table, write_element};

template_fields! {
    u64: "{}", |text| number(consume_word(text));
    usize: "{}", |text| u64::parse_from(text)?.try_into().ok();
    NodeId: "{}", |text| parse_node_id(consume_word(text));
    // `parse_entry_id` requires an index and a term of at least 1.
    EntryId: "{}", |text| parse_entry_id(consume_word(text));
    // The id of a data directory has 16 hexadecimal digits.
    DiskId: "{}", |text| hex(consume_word(text), 16).map(DiskId);
    Role: "{}", |text| consume_one_of(text, &Role::ALL, Role::name);
}

/// A number of nodes and the cluster size: `2 of 3`. The parser rejects sizes above [`MAX_CLUSTER_SIZE`], because
/// callers loop over all nodes, and a huge size would stall them.
impl TemplateField for (usize, u64) {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, size) = self;
        write!(f, "{count} of {size}")
    }

    fn parse_from(text: &mut &str) -> Option<(usize, u64)> {
        parse_template!(text, [count " of " size]);
        if !(1..=MAX_CLUSTER_SIZE).contains(&size) {
            return None;
        }
        Some((count, size))
    }
}

/// The checksum of the replicated log, with the space before it: ` sum=1f3c09aa`. `None` is printed as nothing.
impl TemplateField for Option<u32> {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Some(checksum) => write!(f, " sum={checksum:08x}"),
            None => Ok(()),
        }
    }

    fn parse_from(text: &mut &str) -> Option<Option<u32>> {
        if consume_literal(text, " sum=").is_none() {
            return Some(None);
        }

        let checksum = parse_checksum(consume_word(text))?;
        Some(Some(checksum))
    }
}

/// `7.411 s`
impl TemplateField for Duration {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3} s", self.as_secs_f64())
    }

    fn parse_from(text: &mut &str) -> Option<Duration> {
        let seconds = u64::parse_from(text)?;
        consume_literal(text, ".")?;
        let millis = consume_word(text).parse().ok()?;
        consume_literal(text, " s")?;

        let total_millis = seconds.checked_mul(1000)?.checked_add(millis)?;
        Some(Duration::from_millis(total_millis))
    }
}

/// Free text up to the end of the line. It is escaped, but not quoted.
impl TemplateField for String {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape_free_text(self))
    }

    fn parse_from(text: &mut &str) -> Option<String> {
        let rest_of_line = std::mem::take(text);
        let unescaped = unescape_free_text(rest_of_line).ok()?;
        Some(unescaped.into_owned())
    }
}

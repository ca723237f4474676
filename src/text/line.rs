//! The `line_codec!` macro, which generates an enum's encoder and parser from a table. The table has one row per kind
//! of line. This row describes the line `vote term=3 for=node_2`:
//!
//! ```text
//! "vote" Vote { term, voted_for } = ["term=" => term, "for=" => voted_for];
//! ```
//!
//! A row starts with the line's keywords, followed by the enum variant. The brackets list the rest of the line, as
//! `format => field`.
//!
//! Here, to *push* is to append to the output, and to *take* is to parse from [`Tokens`], a cursor in the input line.

use super::error::TextError;
use super::fields::Fields;
use super::token::Tokens;
use super::value::Word;

/// A type that has the same encoding in every kind of line.
pub trait Field: Sized {
    /// Appends a space, `label`, and the value.
    fn push_field(&self, label: &str, out: &mut String);
    /// Parses the field with this label.
    fn take_field(tokens: &mut Tokens, label: &str) -> Result<Self, TextError>;
}

/// A [`Word`] is a value that is written without spaces, such as a number. As a field, it looks like ` term=5`.
impl<T: Word> Field for T {
    fn push_field(&self, label: &str, out: &mut String) {
        out.push(' ');
        out.push_str(label);
        self.push_value(out);
    }

    fn take_field(tokens: &mut Tokens, label: &str) -> Result<T, TextError> {
        match tokens.unordered_fields() {
            // The parser of a response to a client has called `tokens.allow_any_field_order()`. Search the fields for
            // the label, and consume nothing.
            Some(fields) if !label.is_empty() => Fields::new(&fields).read(label),
            // The field must come next, and is consumed.
            _ => tokens.field(label),
        }
    }
}

/// A custom codec for one field.
pub struct FieldCodec<T> {
    /// Appends a space and the field.
    pub push: fn(&T, &mut String),
    /// Consumes and parses the field.
    pub take: fn(&mut Tokens) -> Result<T, TextError>,
}

/// What a row may have on the left of `=>`, for a field of type `T`: either a label or a [`FieldCodec`].
pub(crate) trait Format<T> {
    fn push(self, value: &T, out: &mut String);
    fn take(self, tokens: &mut Tokens) -> Result<T, TextError>;
}

/// A label, as in `"term=" => term`, or `""` for none. The field's type determines how the value is written.
impl<T: Field> Format<T> for &str {
    #[inline]
    fn push(self, value: &T, out: &mut String) {
        value.push_field(self, out);
    }

    #[inline]
    fn take(self, tokens: &mut Tokens) -> Result<T, TextError> {
        T::take_field(tokens, self)
    }
}

/// A constant with a custom codec, as in `KEY => key`.
impl<T> Format<T> for FieldCodec<T> {
    #[inline]
    fn push(self, value: &T, out: &mut String) {
        (self.push)(value, out);
    }

    #[inline]
    fn take(self, tokens: &mut Tokens) -> Result<T, TextError> {
        (self.take)(tokens)
    }
}

/// Chooses the row that parses a line. The rows are tried from top to bottom.
///
/// Several rows may match the start of a line. The sender most likely meant the one that gets furthest, even if that
/// row fails. Take the line `no-op node_1=oops`. The row with disk ids fails after it has consumed `node_1=oops`. The
/// row for a bare `no-op` succeeds, but stops before that word. So the result is the error about `oops`.
pub(crate) struct RowChooser<'a, 'line> {
    first_word: &'a str,
    /// The line after `first_word`.
    tokens: &'a mut Tokens<'line>,
    /// Of the rows that have failed so far, the one that got furthest.
    best_failure: Option<Failure>,
}

struct Failure {
    error: TextError,
    /// The number of bytes that the row left unparsed.
    unparsed: usize,
}

impl<'a, 'line> RowChooser<'a, 'line> {
    pub(crate) fn new(first_word: &'a str, tokens: &'a mut Tokens<'line>) -> Self {
        RowChooser { first_word, tokens, best_failure: None }
    }

    /// Tries one row. If it is chosen, consumes its input and returns its value. `None` means: try the next row.
    #[inline]
    pub(crate) fn try_row<T>(
        &mut self,
        keywords: &str,
        parse_fields: impl FnOnce(&mut Tokens) -> Result<T, TextError>,
    ) -> Option<T> {
        // Skip the row unless the line starts with its keywords. `cursor` is a copy of `tokens`.
        let mut cursor = self.tokens.after_words(self.first_word, keywords)?;
        let result = parse_fields(&mut cursor);
        let unparsed = cursor.peek_rest().len();

        if let Some(best) = &self.best_failure {
            let got_further = unparsed < best.unparsed;
            // If two rows get equally far, a success beats a failure, and an earlier failure beats a later one.
            let wins_tie = unparsed == best.unparsed && result.is_ok();
            if !got_further && !wins_tie {
                return None;
            }
        }

        match result {
            Ok(value) => {
                *self.tokens = cursor;
                Some(value)
            }
            Err(error) => {
                self.best_failure = Some(Failure { error, unparsed });
                None
            }
        }
    }

    /// Returns the error for a line for which no row was chosen. `rows` has the keywords of each row.
    pub(crate) fn into_error(self, rows: &[&str]) -> TextError {
        match self.best_failure {
            Some(failure) => failure.error,
            None => self.tokens.unknown_keyword(&first_words(rows), self.first_word),
        }
    }
}

/// Returns the words that a line may start with, given the keywords of each row. A row without keywords adds none.
pub(crate) fn first_words<'a>(rows: &[&'a str]) -> Vec<&'a str> {
    let mut words: Vec<&str> = rows.iter().filter_map(|keywords| keywords.split_whitespace().next()).collect();
    words.dedup();
    words
}

/// Generates the encoder and the parser of an enum from a table. For the enum `Record`, the row
///
/// ```text
/// "truncate" Truncate { from } = ["from=" => from];
/// ```
///
/// expands to one piece of code in each of three methods:
///
/// ```text
/// // in `keywords`
/// Record::Truncate { from } => "truncate",
///
/// // in `push_fields`
/// Record::Truncate { from } => {
///     Format::push("from=", from, out);
/// }
///
/// // in `take_fields`
/// let parse_fields = |cursor: &mut Tokens| {
///     let from = Format::take("from=", cursor)?;
///     Ok(Record::Truncate { from })
/// };
/// if let Some(value) = chooser.try_row("truncate", parse_fields) {
///     return Ok(value);
/// }
/// ```
///
/// The order of the rows matters:
///
/// - `"watch past"` must come before `"watch"`, which would otherwise accept the start of the line `watch past`.
/// - A variant may have several rows, such as `Keys { from: Some(from), local }` and `Keys { from: None, local }`. A
///   row may also have a guard, such as `if (is_put(write))`. As in any `match`, the encoder uses the first that fits.
macro_rules! line_codec {
    (
        $type:ident:
        // `$( … )+` repeats for each row, `$( … )*` for each field, and `$( … )?` is optional.
        $(
            // `tt` matches a pair of brackets with all that is inside, such as `{ from }`.
            $keywords:literal $variant:ident $contents:tt $(if ($guard:expr))? = [$($format:expr => $field:ident),*];
        )+
    ) => {
        #[allow(unused, reason = "not every table needs all of this")]
        impl $type {
            /// The keywords of each row.
            const ROWS: &[&str] = &[$($keywords),+];

            /// Returns the words that a line may start with.
            pub fn kinds() -> Vec<&'static str> {
                $crate::text::line::first_words($type::ROWS)
            }

            /// Returns the keywords that start this value's line.
            fn keywords(&self) -> &'static str {
                match self {
                    $($type::$variant $contents $(if $guard)? => $keywords,)+
                }
            }

            /// Appends the fields that follow the keywords.
            fn push_fields(&self, out: &mut String) {
                use $crate::text::line::Format;

                match self {
                    $(
                        $type::$variant $contents $(if $guard)? => {
                            $(Format::push($format, $field, out);)*
                        }
                    )+
                }
            }

            /// Parses the rest of a line whose first word is already consumed. The caller checks for trailing input.
            fn take_fields(first_word: &str, tokens: &mut Tokens) -> Result<$type, TextError> {
                use $crate::text::line::{Format, RowChooser};

                let mut chooser = RowChooser::new(first_word, tokens);
                $(
                    let parse_fields = |cursor: &mut Tokens| {
                        $(let $field = Format::take($format, cursor)?;)*
                        Ok($type::$variant $contents)
                    };
                    if let Some(value) = chooser.try_row($keywords, parse_fields) {
                        return Ok(value);
                    }
                )+
                Err(chooser.into_error($type::ROWS))
            }
        }
    };
}

pub(crate) use line_codec;

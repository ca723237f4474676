//! The `line_codec!` macro, which generates an enum's encoder and parser from a table. The table has one row per kind
//! of line. These two rows describe the lines `truncate from=5` and `ok watching node_1 past=5`:
//!
//! ```text
//! "truncate" Truncate { from } = ["from=" from];
//! "ok watching" Watching { node, past } = ["" node PAST past];
//! ```
//!
//! A row starts with the line's keywords, followed by the enum variant. The brackets list the fields, each preceded by
//! its label in the line (`""` for none). A field is encoded according to its type. To override that, replace the label
//! with a constant of type [`FieldCodec`]. `PAST` above is such a constant.
//!
//! Here, to *push* is to append to the output, and to *take* is to parse from [`Tokens`], a cursor in the input line.

use super::error::TextError;
use super::fields::Fields;
use super::token::Tokens;
use super::value::Word;

/// A type that has the same encoding in every kind of line.
pub trait Field: Sized {
    /// Appends a space, `name`, and the value.
    fn push_field(&self, name: &str, out: &mut String);
    /// Consumes and parses the field with the label `name`.
    fn take_field(tokens: &mut Tokens, name: &str) -> Result<Self, TextError>;
}

/// A [`Word`] is a value that is written without spaces, such as a number. As a field, it looks like ` term=5`.
impl<T: Word> Field for T {
    fn push_field(&self, name: &str, out: &mut String) {
        out.push(' ');
        out.push_str(name);
        self.push_value(out);
    }

    fn take_field(tokens: &mut Tokens, name: &str) -> Result<T, TextError> {
        // If the fields may be in any order, as in a response to a client, search them for the label. Otherwise, or if
        // there is no label to search for, the field must come next.
        let has_label = !name.is_empty();
        if has_label && let Some(unordered) = tokens.unordered_fields() {
            return Fields::new(&unordered).read(name);
        }

        tokens.field(name)
    }
}

/// A custom codec for one field.
pub struct FieldCodec<T> {
    /// Appends a space and the field.
    pub push: fn(&T, &mut String),
    /// Consumes and parses the field.
    pub take: fn(&mut Tokens) -> Result<T, TextError>,
}

/// Generates the encoder and the parser of an enum from a table. If two rows start with the same word, the one with
/// more keywords must come first. A variant may have several rows, distinguished by field patterns or an `if` guard.
///
/// In the body of the macro, `$( … )+` repeats for each row, and `$( … )*` for each field of that row.
macro_rules! line_codec {
    (
        $type:ident:
        $(
            // One row. `$contents`, such as `{ node, past }`, serves both to match the variant and to construct it.
            $keywords:literal $variant:ident $contents:tt $(if $guard:tt)? = [$($label:tt $field:ident)*];
        )+
    ) => {
        #[allow(unused, reason = "not every table needs all of this")]
        impl $type {
            /// The keywords of each row.
            const ROWS: &[&str] = &[$($keywords),+];

            /// Returns the words that a line may start with. A row without keywords adds none.
            pub fn kinds() -> Vec<&'static str> {
                let first_words = $type::ROWS.iter().filter_map(|keywords| keywords.split(' ').next());
                let mut kinds: Vec<&str> = first_words.filter(|word| !word.is_empty()).collect();
                kinds.dedup();
                kinds
            }

            /// Returns the keywords that start this value's line.
            fn keywords(&self) -> &'static str {
                match self {
                    $($type::$variant $contents $(if $guard)? => $keywords,)+
                }
            }

            /// Appends the fields that follow the keywords.
            fn push_fields(&self, out: &mut String) {
                match self {
                    $(
                        $type::$variant $contents $(if $guard)? => {
                            $(line_codec!(@push $label $field out);)*
                        }
                    )+
                }
            }

            /// Parses the rest of a line whose first word is already consumed. The caller checks for trailing input.
            fn take_fields(first_word: &str, tokens: &mut Tokens) -> Result<$type, TextError> {
                // Several rows may have the same keywords. The sender most likely meant the one that gets furthest.
                // Suppose that one row has the fields `a=` and `b=`, and a later row only `a=`. For `a=1 b=oops`, the
                // later row succeeds, but leaves input unparsed. The first row's error about `b=` is more helpful.
                // So keep the error of the row that left the least input unparsed.
                let mut best_error = None;
                let mut least_unparsed = usize::MAX;

                // Try each row whose keywords start the line, each on its own copy of `tokens`.
                $(
                    if let Some(mut cursor) = tokens.after_words(first_word, $keywords) {
                        // In a closure, `?` ends only the attempt with this row.
                        let mut parse_row = || {
                            $(let $field = line_codec!(@take $label cursor)?;)*
                            Ok($type::$variant $contents)
                        };
                        let result = parse_row();
                        let unparsed = cursor.peek_rest().len();

                        match result {
                            Ok(value) if unparsed <= least_unparsed => {
                                *tokens = cursor;
                                return Ok(value);
                            }
                            Err(error) if unparsed < least_unparsed => {
                                best_error = Some(error);
                                least_unparsed = unparsed;
                            }
                            // The error of an earlier row fits the line better.
                            _ => {}
                        }
                    }
                )+

                match best_error {
                    Some(error) => Err(error),
                    None => Err(tokens.unknown(&$type::kinds(), first_word)),
                }
            }
        }
    };

    // Internal rules that encode (`@push`) or parse (`@take`) one field. If its label is a string, they use the `Field`
    // trait. Otherwise the label names a `FieldCodec`.
    (@push $name:literal $field:ident $out:ident) => { Field::push_field($field, $name, $out) };
    (@push $codec:ident $field:ident $out:ident) => { ($codec.push)($field, $out) };
    (@take $name:literal $tokens:ident) => { Field::take_field(&mut $tokens, $name) };
    (@take $codec:ident $tokens:ident) => { ($codec.take)(&mut $tokens) };
}

pub(crate) use line_codec;

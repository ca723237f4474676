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

impl<T: Word> Field for T {
    fn push_field(&self, name: &str, out: &mut String) {
        out.push(' ');
        out.push_str(name);
        self.push_value(out);
    }

    fn take_field(tokens: &mut Tokens, name: &str) -> Result<T, TextError> {
        match tokens.unordered_fields() {
            Some(fields) if !name.is_empty() => Fields::new(&fields).read(name),
            _ => tokens.field(name),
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

/// Generates the encoder and the parser of an enum from a table. If two rows start with the same word, the one with
/// more keywords must come first. A variant may have several rows, distinguished by field patterns or an `if` guard.
macro_rules! line_codec {
    ($type:ident: $($keywords:literal $variant:ident $fields:tt $(if $guard:tt)? = [$($label:tt $field:ident)*];)+) => {
        #[allow(unused, reason = "not every table needs all of this")]
        impl $type {
            /// The keywords of each row.
            const ROWS: &[&str] = &[$($keywords),+];

            /// Returns the words that a line may start with.
            pub fn kinds() -> Vec<&'static str> {
                let kinds = $type::ROWS.iter().filter_map(|keywords| keywords.split(' ').next());
                let mut kinds: Vec<&str> = kinds.filter(|kind| !kind.is_empty()).collect();
                kinds.dedup();
                kinds
            }

            /// Returns the keywords that start this value's line.
            fn keywords(&self) -> &'static str {
                match self {
                    $($type::$variant $fields $(if $guard)? => $keywords,)+
                }
            }

            /// Appends the fields that follow the keywords.
            fn push_fields(&self, out: &mut String) {
                match self {
                    $($type::$variant $fields $(if $guard)? => {
                        $(line_codec!(@push $label $field out);)*
                    })+
                }
            }

            /// Parses the rest of a line whose first word, `word`, is already consumed. The caller checks for trailing
            /// input.
            fn take_fields(word: &str, tokens: &mut Tokens) -> Result<$type, TextError> {
                // If no row matches, report the error of the row that parsed the most input. The sender most likely
                // meant that row.
                let (mut min_rest, mut best_error) = (usize::MAX, None);
                $(if let Some(mut line) = tokens.after_words(word, $keywords) {
                    let mut parse = || {
                        $(let $field = line_codec!(@take $label line)?;)*
                        Ok($type::$variant $fields)
                    };
                    let (result, rest_len) = (parse(), line.clone().rest().len());
                    match result {
                        Ok(value) if rest_len <= min_rest => {
                            *tokens = line;
                            return Ok(value);
                        }
                        Err(error) if rest_len < min_rest => (min_rest, best_error) = (rest_len, Some(error)),
                        _ => {}
                    }
                })+
                Err(best_error.unwrap_or_else(|| tokens.unknown(&$type::kinds(), word)))
            }
        }
    };
    (@push $name:literal $field:ident $out:ident) => { Field::push_field($field, $name, $out) };
    (@push $form:ident $field:ident $out:ident) => { ($form.push)($field, $out) };
    (@take $name:literal $line:ident) => { Field::take_field(&mut $line, $name) };
    (@take $form:ident $line:ident) => { ($form.take)(&mut $line) };
}

pub(crate) use line_codec;

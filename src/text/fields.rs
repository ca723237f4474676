//! Looks up the `name=value` fields of a response by name, in any order. This lets a client ignore fields that newer
//! versions add, and accept a response without its optional fields.
//!
//! A value can have any type that implements [`Word`], the trait for values that are written without spaces. [`Tokens`]
//! is a cursor in the line that is being parsed.

use super::error::TextError;
use super::token::Tokens;
use super::value::Word;

/// The remainder of a line, viewed as named fields.
#[derive(Debug)]
pub struct Fields<'a> {
    /// The part of the line that `tokens` has not consumed.
    rest: &'a str,
    /// Serves only to create errors.
    tokens: &'a Tokens<'a>,
}

impl<'a> Fields<'a> {
    pub fn new(tokens: &'a Tokens<'a>) -> Fields<'a> {
        Fields { rest: tokens.peek_rest(), tokens }
    }

    /// Returns the value of the first field with this name. `name` includes the `=`.
    fn value(&self, name: &str) -> Option<&'a str> {
        let mut rest = self.rest;
        loop {
            let (field, after_field) = rest.split_at(first_field_len(rest));
            if let Some(value) = field.strip_prefix(name) {
                return Some(value);
            }

            // At the end of the line, there is no space and no further field.
            rest = after_field.strip_prefix(' ')?;
        }
    }

    /// Parses an optional field. Returns `None` if it is absent.
    pub fn find<T: Word>(&self, name: &str) -> Result<Option<T>, TextError> {
        let Some(value) = self.value(name) else { return Ok(None) };
        match T::read(value) {
            Some(parsed) => Ok(Some(parsed)),
            None => Err(self.tokens.expected(name, T::EXPECTED, value)),
        }
    }

    /// Parses a required field.
    pub fn read<T: Word>(&self, name: &str) -> Result<T, TextError> {
        let value = self.find(name)?;
        value.ok_or_else(|| self.tokens.error(format_args!("expected {name}, found nothing")))
    }
}

/// Returns the number of bytes before the first space that is not inside a quoted string.
fn first_field_len(text: &str) -> usize {
    let mut in_quotes = false;
    let mut is_escaped = false;

    for (at, c) in text.char_indices() {
        if c == ' ' && !in_quotes {
            return at;
        }

        if is_escaped {
            is_escaped = false;
        } else if c == '\\' {
            is_escaped = true;
        } else if c == '"' {
            in_quotes = !in_quotes;
        }
    }
    text.len()
}

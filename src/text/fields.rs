//! Looks up the `name=value` fields of a response by name, in any order. This lets a client ignore fields that newer
//! versions add, and tolerate fields that older versions lack.
//!
//! A value can have any type that implements [`Word`], the trait for parsing a single token.

use super::error::TextError;
use super::token::Tokens;
use super::value::Word;

/// The remainder of a line, viewed as named fields.
#[derive(Debug)]
pub struct Fields<'a> {
    rest: &'a str,
    tokens: &'a Tokens<'a>,
}

impl<'a> Fields<'a> {
    pub fn new(tokens: &'a Tokens<'a>) -> Fields<'a> {
        Fields { rest: tokens.clone().rest(), tokens }
    }

    /// Returns the value of the first field with this name. `name` includes the `=`.
    fn value(&self, name: &str) -> Option<&'a str> {
        let (mut in_quotes, mut escaped) = (false, false);
        let mut words = self.rest.split(|c| {
            in_quotes ^= c == '"' && !escaped;
            escaped = c == '\\' && !escaped;
            c == ' ' && !in_quotes
        });
        words.find_map(|word| word.strip_prefix(name))
    }

    /// Parses an optional field, such as one that older versions do not send. Returns `None` if it is absent.
    pub fn find<T: Word>(&self, name: &str) -> Result<Option<T>, TextError> {
        let Some(value) = self.value(name) else { return Ok(None) };
        // `T::LIKE` describes the expected format.
        T::read(value).map(Some).ok_or_else(|| self.tokens.expected(name, T::LIKE, value))
    }

    /// Parses a required field. Use this only for fields that every released version sends.
    pub fn read<T: Word>(&self, name: &str) -> Result<T, TextError> {
        self.find(name)?.ok_or_else(|| self.tokens.error(format_args!("expected {name}, found nothing")))
    }
}

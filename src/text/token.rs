//! A strict tokenizer for one line. Tokens are separated by exactly one space, numbers have no sign or leading zeros,
//! and no input is skipped. The parsers of the network and disk formats are built on it.
//!
//! A token is a quoted string or a *word* (text without spaces). A [`Word`] is a type that is encoded as one word, and
//! its constant `EXPECTED` describes the valid words for error messages. A *field* is a word of the form `name=value`.

use std::borrow::Cow;
use std::fmt::Display;

use super::error::TextError;
use super::list::join_with_or;
use super::quote::{quote_excerpt, split_quoted};
use super::search::find_byte;
use super::value::Word;

/// A cursor over the tokens of one line. Error messages start with the context set by `set_context`.
#[derive(Clone, Debug)]
pub struct Tokens<'a> {
    context: &'a str,
    /// The input that is not consumed yet. After the first token, it starts with the separating space.
    rest: &'a str,
    /// True until the first token is consumed. That token has no leading space.
    at_start: bool,
    /// The part of the line whose fields may be in any order, if there is one.
    unordered_fields: Option<&'a str>,
}

impl<'a> Tokens<'a> {
    pub fn new(line: &'a str) -> Tokens<'a> {
        Tokens { context: "", rest: line, at_start: true, unordered_fields: None }
    }

    /// Allows the remaining fields to be in any order, and mixed with unknown fields.
    pub(crate) fn allow_any_field_order(&mut self) {
        self.unordered_fields = Some(self.rest);
    }

    /// Returns a cursor over the fields that may be in any order. Returns `None` if [`Tokens::allow_any_field_order`]
    /// has not been called.
    pub(crate) fn unordered_fields(&self) -> Option<Tokens<'a>> {
        let fields = self.unordered_fields?;
        Some(Tokens { rest: fields, ..self.clone() })
    }

    /// Sets the context that prefixes error messages. It is usually the message type, such as `append-entries`.
    pub(crate) fn set_context(&mut self, name: &'a str) {
        self.context = name;
    }

    /// Creates an error, prefixed with the context.
    ///
    /// If an extra space comes next, the error reports that instead of `message`. Such a space is easily overlooked,
    /// and the token after it may be exactly what `message` asks for.
    pub fn error(&self, message: impl Display) -> TextError {
        let message = if self.is_at_extra_space() {
            let rest = quote_excerpt(self.rest);
            format!("extra space in {rest}; use one space between fields, and none before or after them")
        } else {
            message.to_string()
        };

        if self.context.is_empty() {
            return TextError(message);
        }
        TextError(format!("{}: {message}", self.context))
    }

    /// Returns whether there is a space where the next token should start, or a space at the end of the line.
    fn is_at_extra_space(&self) -> bool {
        let is_trailing_space = self.rest == " ";
        is_trailing_space || self.next_starts_with(" ")
    }

    /// Creates an error such as `term= expected a number, found "x"` for a field, or `expected a number for the term,
    /// found "x"` for another token. `name` is empty if the token has none.
    pub fn expected(&self, name: &str, expected: impl Display, found: &str) -> TextError {
        if name.is_empty() {
            return self.expected_unnamed(expected, found);
        }
        if name.ends_with('=') {
            return self.error(format_args!("{name} expected {expected}, found {}", quote_excerpt(found)));
        }
        self.expected_unnamed(format_args!("{expected} for {name}"), found)
    }

    /// Creates an "expected …, found …" error like [`Tokens::expected`], but without a token name.
    pub fn expected_unnamed(&self, expected: impl Display, found: &str) -> TextError {
        self.error(format_args!("expected {expected}, found {}", quote_excerpt(found)))
    }

    /// Creates the error for a token that should be a quoted string. Errors show the input `x` as `found "x"`, which
    /// looks like a quoted string. This error therefore adds "without double quotes".
    pub(crate) fn expected_string(&self, name: &str) -> TextError {
        let found = self.peek_for_error();
        if found.is_empty() {
            return self.expected(name, "a quoted string", found);
        }
        if found.starts_with('"') {
            // The string is there, but it directly follows the previous token.
            return self.expected_unnamed(format_args!("a space before {name}"), found);
        }
        self.error(format_args!(
            "expected a quoted string for {name}, found {} without double quotes",
            quote_excerpt(found)
        ))
    }

    /// Creates an error for an unknown keyword `word`. The message lists the valid `keywords`.
    pub fn unknown_keyword(&self, keywords: &[&str], word: &str) -> TextError {
        // Omit the context if it is the unknown word itself.
        let mut cursor = self.clone();
        if cursor.context == word {
            cursor.context = "";
        }
        cursor.expected_unnamed(join_with_or(keywords), word)
    }

    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the rest of the line after the separating space, or `None` if that space is missing.
    fn after_separator(&self) -> Option<&'a str> {
        if self.at_start { Some(self.rest) } else { self.rest.strip_prefix(' ') }
    }

    /// Returns the next word without consuming it, or an empty string at the end of the line.
    pub fn peek(&self) -> &'a str {
        let rest = self.after_separator().unwrap_or("");
        let word_len = find_byte(rest.as_bytes(), b' ').unwrap_or(rest.len());
        &rest[..word_len]
    }

    /// Returns the rest of the line, including its leading space, without consuming it.
    pub(crate) fn peek_rest(&self) -> &'a str {
        self.rest
    }

    /// Returns the text that an error reports as found: the next word or, if there is none, the rest of the line.
    fn peek_for_error(&self) -> &'a str {
        let word = self.peek();
        if word.is_empty() { self.rest } else { word }
    }

    /// Returns whether the next token starts with `prefix`. Does not scan the whole token, which may be a long string.
    pub fn next_starts_with(&self, prefix: &str) -> bool {
        self.after_separator().is_some_and(|rest| rest.starts_with(prefix))
    }

    /// Consumes the separating space and `word`, which must be what [`Tokens::peek`] returns.
    fn skip_word(&mut self, word: &str) {
        let rest = self.after_separator().unwrap_or("");
        self.rest = &rest[word.len()..];
        self.at_start = false;
    }

    /// Consumes a non-empty word, up to the next space or the end of the line. `name` describes it in errors.
    pub fn word(&mut self, name: &str) -> Result<&'a str, TextError> {
        let word = self.peek();
        if word.is_empty() {
            return Err(self.expected_unnamed(name, self.rest));
        }

        self.skip_word(word);
        Ok(word)
    }

    /// Consumes the next word, which must equal `word`.
    pub fn literal(&mut self, word: &str) -> Result<(), TextError> {
        let found = self.word(word)?;
        if found != word {
            return Err(self.expected_unnamed(format_args!("\"{word}\""), found));
        }
        Ok(())
    }

    /// Consumes and returns the keyword that identifies the kind of line. If there is no word, returns the rest of the
    /// line instead, so that the caller can quote it in an error.
    pub(crate) fn take_kind(&mut self) -> &'a str {
        let kind = self.peek();
        if kind.is_empty() {
            return self.rest;
        }

        self.skip_word(kind);
        kind
    }

    /// Returns a cursor positioned after the space-separated `keywords`, or `None` if the line does not start with
    /// them. The caller has already consumed the line's first word, and passes it as `first`. For example,
    /// `after_words("ok", "ok watching")` checks that `watching` comes next, and skips it in the returned cursor.
    pub(crate) fn after_words(&self, first: &str, keywords: &str) -> Option<Tokens<'a>> {
        let after_first = keywords.strip_prefix(first)?;
        let mut cursor = self.clone();
        if after_first.is_empty() {
            return Some(cursor);
        }

        // `first` must be the whole first keyword, so a space must follow. This rejects `o` for `ok watching`.
        let other_keywords = after_first.strip_prefix(' ')?;
        for keyword in other_keywords.split(' ') {
            let is_present = cursor.take(keyword);
            if !is_present {
                return None;
            }
        }
        Some(cursor)
    }

    /// Consumes the next word if it equals `word`, and returns whether it did.
    pub fn take(&mut self, word: &str) -> bool {
        if word.is_empty() || self.peek() != word {
            return false;
        }

        self.skip_word(word);
        true
    }

    /// Consumes and parses `name=value`. `name` includes the `=`.
    pub fn field<T: Word>(&mut self, name: &str) -> Result<T, TextError> {
        self.read_field(name, T::EXPECTED, T::read)
    }

    /// Consumes `name=value`, and parses the value with `parse`. `expected` describes the valid values in errors.
    #[inline]
    pub(crate) fn read_field<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, TextError> {
        let word = self.peek();
        let Some(value) = word.strip_prefix(name) else {
            return Err(self.expected_unnamed(name, self.peek_for_error()));
        };

        self.skip_word(word);
        parse(value).ok_or_else(|| self.expected(name, expected, value))
    }

    /// Like [`Tokens::field`], for an optional field. Returns `None` at the end of the line.
    pub(crate) fn optional_field<T: Word>(&mut self, name: &str) -> Result<Option<T>, TextError> {
        if self.is_empty() {
            return Ok(None);
        }
        if !self.next_starts_with(name) {
            let found = self.peek_for_error();
            return Err(self.expected_unnamed(format_args!("{name} or the end of the line"), found));
        }

        let value = self.field(name)?;
        Ok(Some(value))
    }

    /// Consumes a word and parses it as a `T`. `name` describes it in errors.
    pub fn value<T: Word>(&mut self, name: &str) -> Result<T, TextError> {
        self.read_word(name, T::EXPECTED, T::read)
    }

    /// Consumes a word and parses it with `parse`. `expected` describes the valid values in errors.
    pub(crate) fn read_word<T>(
        &mut self,
        name: &str,
        expected: impl Display,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<T, TextError> {
        let word = self.word(name)?;
        parse(word).ok_or_else(|| self.expected(name, expected, word))
    }

    /// Consumes a quoted string, which may be empty.
    pub fn string(&mut self, name: &str) -> Result<Cow<'a, str>, TextError> {
        let input = self.after_separator().unwrap_or("");
        if !input.starts_with('"') {
            return Err(self.expected_string(name));
        }

        let (text, after_string) = split_quoted(input).map_err(|error| self.error(format_args!("{name}: {error}")))?;
        self.rest = after_string;
        self.at_start = false;
        Ok(text)
    }

    /// Consumes the rest of the line, including its leading space.
    pub fn rest(&mut self) -> &'a str {
        std::mem::take(&mut self.rest)
    }

    /// Returns an error if any input is left.
    pub fn end(&self) -> Result<(), TextError> {
        if self.rest.is_empty() {
            return Ok(());
        }
        Err(self.expected_unnamed("the end of the line", self.rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message<T>(result: Result<T, TextError>) -> String {
        result.err().map_or("no error".to_string(), |error| error.0)
    }

    #[test]
    fn errors_state_location_expected_and_found() {
        let mut tokens = Tokens::new("append-entries term=x");
        tokens.set_context("append-entries");
        assert!(tokens.literal("append-entries").is_ok());
        assert_eq!(
            error_message(tokens.clone().field::<u64>("prev=")),
            "append-entries: expected prev=, found \"term=x\""
        );
        assert_eq!(
            error_message(tokens.field::<u64>("term=")),
            "append-entries: term= expected a whole number from 0 to 9007199254740991 without leading zeros, found \
             \"x\""
        );
        assert_eq!(error_message(tokens.field::<u64>("prev=")), "append-entries: expected prev=, found nothing");
        assert_eq!(error_message(Tokens::new("").word("a command")), "expected a command, found nothing");
        assert_eq!(
            error_message(Tokens::new("x").string("the text")),
            "expected a quoted string for the text, found \"x\" without double quotes"
        );
        assert_eq!(error_message(Tokens::new("x y").literal("y")), "expected \"y\", found \"x\"");
    }
}

//! Text encoding and parsing, and small utilities for checksums, random numbers and locks.
//!
//! All formats (network, disk, log output) are line-based text with a *canonical* encoding: each value has exactly one
//! valid spelling, and `decode(encode(x)) == x`. For example, `5` is a number, but `05` is an error. A checksum of the
//! text is therefore also a checksum of the value.
//!
//! There are two exceptions. Responses to clients may have extra or missing fields (`fields.rs`). And strings may
//! contain invisible characters that the encoder would escape, as in stored data of format 1.

pub mod checksum;
mod error;
mod fields;
pub(crate) mod line;
mod list;
mod lock;
mod nearest;
mod numbers;
mod quote;
pub mod random;
#[cfg(test)]
pub mod round_trip_tests;
mod search;
mod specials;
mod str_enum;
mod time;
mod token;
pub mod utf16;
mod value;

pub use error::TextError;
pub(crate) use fields::Fields;
pub(crate) use line::line_codec;
pub(crate) use line::{Field, FieldCodec};
pub use list::join_with_and;
pub(crate) use list::join_with_or;
pub use lock::unpoisoned;
pub use nearest::nearest;
pub use numbers::{MAX_NUMBER, number, push_hex};
pub(crate) use numbers::{hex, push_number};
#[cfg(feature = "client")]
pub(crate) use quote::differs_from_legacy_quoting;
#[cfg(feature = "client")]
pub use quote::split_plain_prefix;
pub use quote::{
    QuoteScanner, escape_controls, escape_free_text, is_hidden, push_free_text, quote, quote_excerpt, truncate_chars,
    unquote,
};
pub(crate) use quote::{has_hidden, is_legacy_quoted, push_legacy_quoted, push_quoted, quoted_len, unescape_free_text};
pub(crate) use search::{find_byte, first_match};
pub(crate) use str_enum::str_enum;
pub use time::{TimeOfDay, format_duration};
pub use token::Tokens;
pub use value::Word;
pub(crate) use value::impl_word;

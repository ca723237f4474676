//! Text encoding and parsing, and small utilities for checksums, random numbers and locks.
//!
//! All formats (network, disk, log output) are line-based text with a *canonical* encoding: each value has exactly one
//! valid spelling, and `decode(encode(x)) == x`. For example, `5` is a number, but `05` is an error. A checksum of the
//! text is therefore also a checksum of the value.
//!
//! There are two exceptions, for compatibility between versions. Responses to clients may have extra or missing
//! [`Fields`], and strings may contain invisible characters that the encoder would escape.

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
mod str_enum;
mod time;
mod token;
pub mod utf16;
mod value;

pub use error::TextError;
pub use fields::Fields;
pub(crate) use line::line_codec;
pub use line::{Field, FieldCodec};
#[doc(hidden)]
pub use list::join_with_and;
pub use list::one_of;
pub use lock::unpoisoned;
pub use nearest::nearest;
pub use numbers::{MAX_NUMBER, hex, number, push_hex, push_number};
#[cfg(feature = "client")]
pub(crate) use quote::differs_from_legacy_quoting;
pub use quote::{
    Strings, cut, escape_controls, is_hidden, is_plainly_quoted, plain, push_plain, push_quoted, push_quoted_plainly,
    quote, quoted_len, shorten, unplain, unquote,
};
pub use search::find;
pub(crate) use str_enum::str_enum;
pub use time::{TimeOfDay, format_duration};
pub use token::Tokens;
pub use value::Word;
pub(crate) use value::impl_word;

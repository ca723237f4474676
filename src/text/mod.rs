//! How to write things as text and read them back; checksums; random numbers; locks.
//!
//! Everything that the lab writes (wire, disk, log lines) is text in lines. Every text is strict and symmetric:
//! `decode(encode(x)) == x`, and a line that decodes is exactly the line that encoding its meaning gives. So there is
//! one way to write each thing, and a checksum over the text is a checksum over the meaning. Versions may differ in two
//! things: the answers to clients are read with more or fewer [`Fields`], and strings also with hidden characters that
//! are no escapes.

pub mod checksum;
mod error;
mod fields;
mod line;
mod list;
mod lock;
mod names;
mod nearest;
mod quote;
pub mod random;
mod search;
#[cfg(test)]
pub mod symmetry_tests;
mod time;
mod token;
pub mod utf16;
mod value;

pub use error::TextError;
pub use fields::Fields;
pub(crate) use line::lines;
pub use line::{Field, Form};
#[doc(hidden)]
pub use list::listed;
pub use lock::unpoisoned;
pub(crate) use names::names;
pub use nearest::nearest;
pub use quote::{
    Strings, cut, is_hidden, is_plainly_quoted, plain, push_plain, push_quoted, push_quoted_plainly, quote, quoted_len,
    shorten, unplain, unquote,
};
pub use search::find;
pub use time::{TimeOfDay, lasting};
pub use token::{MAX_NUMBER, Tokens, hex, number, one_of, push_hex, push_number};
pub use value::Word;
pub(crate) use value::values;

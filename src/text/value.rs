//! Values that are encoded as a single word, that is, without spaces. Examples are numbers and node ids.

/// A value that is encoded as a single word, the same way in the network protocol and on disk.
pub trait Word: Sized {
    /// What a valid word looks like, such as "yes or no". Error messages print it after "expected".
    const EXPECTED: &'static str;
    /// Appends the encoded value to `out`.
    fn push_value(&self, out: &mut String);
    /// Parses a word. Returns `None` if it is invalid.
    fn read(word: &str) -> Option<Self>;
}

impl Word for bool {
    const EXPECTED: &'static str = "yes or no";

    fn push_value(&self, out: &mut String) {
        let word = if *self { "yes" } else { "no" };
        out.push_str(word);
    }

    fn read(word: &str) -> Option<bool> {
        match word {
            "yes" => Some(true),
            "no" => Some(false),
            _ => None,
        }
    }
}

/// Implements [`Word`] from a table. Each row has a type, a description of its format, an encoder, and a parser:
///
/// ```text
/// impl_word! {
///     Percent: "a percentage", |out, percent| push_number(out, percent.0), |word| number(word).map(Percent);
/// }
/// ```
///
/// In the macro, `$( … )+` repeats for each row.
macro_rules! impl_word {
    ($($type:ty: $description:literal, $push:expr, $parse:expr;)+) => {$(
        impl Word for $type {
            const EXPECTED: &'static str = $description;

            fn push_value(&self, out: &mut String) {
                // The type annotation lets a row omit the types of its closure's parameters.
                let push: fn(&mut String, &$type) = $push;
                push(out, self);
            }

            fn read(word: &str) -> Option<$type> {
                let parse: fn(&str) -> Option<$type> = $parse;
                parse(word)
            }
        }
    )+};
}

pub(crate) use impl_word;

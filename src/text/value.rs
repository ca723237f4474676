//! Values that are encoded as a single word, the same way in every kind of line.

/// A value that is encoded as a single word.
pub trait Word: Sized {
    /// Describes the expected format, for error messages.
    const LIKE: &'static str;
    fn push_value(&self, out: &mut String);
    fn read(word: &str) -> Option<Self>;
}

/// Implements [`Word`] for each type from a description of its format, an encoder, and a parser.
macro_rules! values {
    ($($type:ty: $like:literal, $push:expr, $read:expr;)+) => {$(
        impl Word for $type {
            const LIKE: &'static str = $like;

            fn push_value(&self, out: &mut String) {
                let push: fn(&mut String, &$type) = $push;
                push(out, self);
            }

            fn read(word: &str) -> Option<$type> {
                let read: fn(&str) -> Option<$type> = $read;
                read(word)
            }
        }
    )+};
}

pub(crate) use values;

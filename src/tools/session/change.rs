//! A *change* is a write as the user requests it. It does not yet have the client id and sequence number (together a
//! [`Session`]) that let the cluster detect duplicates.

use std::sync::Arc;

use crate::text::push_quoted;
use crate::types::{KeyWrite, Session, WriteKind};
use crate::wire::client::Request;

/// A write that the cluster must apply exactly once.
#[derive(Clone, Debug)]
pub enum Change {
    /// Appends a string to the default list, which users see as "the log".
    Append(Arc<str>),
    /// Modifies the list of strings that is stored under a key.
    Write(Arc<KeyWrite>),
}

impl Change {
    /// Creates a write that replaces the list of `key` with `values`, or appends them to it, depending on `kind`.
    pub fn write<'a>(kind: WriteKind, key: &str, values: impl IntoIterator<Item = &'a str>) -> Change {
        let values = values.into_iter().map(Arc::from).collect();
        // `plain` selects a legacy quoting format, which new writes do not use.
        Change::Write(Arc::new(KeyWrite { kind, key: key.into(), values, plain: false }))
    }

    /// Appends the change to `out`, formatted as in the nodes' log output: `"SET 5"` or `put "a" "cat" "dog"`.
    pub fn format_into(&self, out: &mut String) {
        match self {
            Change::Append(text) => push_quoted(out, text),
            Change::Write(write) => {
                out.push_str(write.kind.name());
                out.push(' ');
                write.push_strings(out);
            }
        }
    }

    /// Returns an error if a node would reject the request as invalid.
    pub fn check(&self) -> Result<(), String> {
        let mut line = String::new();
        self.request(None).encode(&mut line);
        Request::decode(&line).map(|_| ()).map_err(|error| error.to_string())
    }

    pub fn request(&self, session: Option<Session>) -> Request {
        match self {
            Change::Append(text) => Request::Append { session, text: text.clone() },
            Change::Write(write) => Request::Write { session, write: write.clone() },
        }
    }
}

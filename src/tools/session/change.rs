//! A *change* is one write as the user requests it, such as `put "a" "cat"`.
//!
//! The cluster stores a list of strings under each key. A change adds strings to one list, or replaces the list. To
//! send a change, `changes.rs` adds a [`Session`]: the client id and sequence number by which the nodes detect a
//! duplicate.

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
        let write = KeyWrite { kind, key: key.into(), values, legacy_quoting: false };
        Change::Write(Arc::new(write))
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

        // Parse the request as a node would.
        Request::decode(&line).map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Returns the request that performs the change. Without a session, the nodes cannot detect a duplicate of it.
    pub fn request(&self, session: Option<Session>) -> Request {
        match self {
            Change::Append(text) => Request::Append { session, text: text.clone() },
            Change::Write(write) => Request::Write { session, write: write.clone() },
        }
    }
}

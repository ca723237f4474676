//! A change as a user asks for it, before it has a session and a number.

use std::sync::Arc;

use crate::text::push_quoted;
use crate::types::{KeyWrite, Session, WriteKind};
use crate::wire::client::Request;

/// A change that the cluster must make once.
#[derive(Clone, Debug)]
pub enum Change {
    /// Append a string to the lab's log.
    Append(Arc<str>),
    /// Change the list of a key.
    Write(Arc<KeyWrite>),
}

impl Change {
    /// Puts these strings into the list of the key, or appends them to it.
    pub fn write<'a>(kind: WriteKind, key: &str, values: impl IntoIterator<Item = &'a str>) -> Change {
        let values = values.into_iter().map(Arc::from).collect();
        Change::Write(Arc::new(KeyWrite { kind, key: key.into(), values, plain: false }))
    }

    /// The change as in the nodes' logs: `"SET 5"`, or `put "a" "cat" "dog"`.
    pub fn push(&self, out: &mut String) {
        match self {
            Change::Append(text) => push_quoted(out, text),
            Change::Write(write) => {
                out.push_str(write.kind.name());
                out.push(' ');
                write.push_strings(out);
            }
        }
    }

    /// An error if a node would refuse it, and why.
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

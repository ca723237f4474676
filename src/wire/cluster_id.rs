//! The `cluster` request, which asks a node for the ID of its cluster, a random number that tells clusters apart.
//! The response looks like `cluster id=93564c4b72ec84b5`. It is `cluster id=none` until the node has committed the log
//! entry that sets the ID.
//!
//! The request is not a variant of the public enum `Request`, because a new variant would break a `match` on it.

use crate::text::{Fields, Tokens};
use crate::types::ClusterId;

pub const REQUEST: &str = "cluster";

pub(crate) fn response(id: Option<ClusterId>) -> String {
    match id {
        Some(id) => format!("{REQUEST} id={id}\n"),
        None => format!("{REQUEST} id=none\n"),
    }
}

/// Returns the ID in a `cluster` response, or `None` for `id=none` and for any other line.
pub fn parse_response(line: &str) -> Option<ClusterId> {
    // Consume the word `cluster`, and then look for `id=` among the remaining fields.
    let mut tokens = Tokens::new(line);
    tokens.literal(REQUEST).ok()?;
    Fields::new(&tokens).read("id=").ok()
}

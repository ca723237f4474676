//! Formats and parses ids and checksums. The format is the same on the wire, on disk and in the log output.

use super::ids::{ClientId, ClusterId, DiskId, EntryId, MAX_CLUSTER_SIZE, NodeId};
use super::role::Role;
use crate::text::{TextError, Tokens, Word, hex, impl_word, number, push_hex, push_number};

// Each row has a type, a description of its format for error messages, an encoder, and a parser.
impl_word! {
    // The id of an entry, or `0@0` for the position before the first entry.
    EntryId: "0@0, or INDEX@TERM with both at least 1 and without leading zeros", |out, id| push_id(out, *id),
        |word| any_id(word).filter(|id| (id.index == 0) == (id.term == 0));
    NodeId: "a name from node_1 to node_9", |out, node| out.push_str(&node.to_string()), node_id;
    Option<NodeId>: "a node like node_1, or none",
        |out, node| out.push_str(&node.map_or("none".to_owned(), |node| node.to_string())),
        |word| if word == "none" { Some(None) } else { node_id(word).map(Some) };
    Role: "follower, pre-candidate, candidate or leader", |out, role| out.push_str(role.name()),
        |word| Role::ALL.into_iter().find(|role| role.name() == word);
    DiskId: "16 hexadecimal digits in lower case", |out, disk| push_hex(out, disk.0, 16),
        |word| hex(word, 16).map(DiskId);
    ClusterId: "16 hexadecimal digits in lower case", |out, cluster| push_hex(out, cluster.0, 16),
        |word| hex(word, 16).map(ClusterId);
    ClientId: "a session like 17-9f3a01c2d4e5f607, exactly as a node has sent it",
        |out, client| push_client(out, *client), client_id;
    // A checksum.
    u32: "8 hexadecimal digits in lower case", |out, sum| push_hex(out, u64::from(*sum), 8), checksum;
}

// The description of `NodeId` above names node_9.
const _: () = assert!(MAX_CLUSTER_SIZE == 9);

/// Appends `index@term`. This runs several times per entry, so it avoids the overhead of `fmt`.
pub fn push_id(out: &mut String, id: EntryId) {
    push_number(out, id.index);
    out.push('@');
    push_number(out, id.term);
}

/// Parses an entry id, `index@term`. Either number may be 0.
pub fn any_id(text: &str) -> Option<EntryId> {
    let (index, term) = text.split_once('@')?;
    Some(EntryId { term: number(term)?, index: number(index)? })
}

/// Parses the id of an entry that can exist in a log: `index@term`, both at least 1.
pub fn parse_entry_id(text: &str) -> Option<EntryId> {
    any_id(text).filter(|id| id.index > 0 && id.term > 0)
}

/// Reads the next token with [`parse_entry_id`].
pub fn read_real_id(tokens: &mut Tokens) -> Result<EntryId, TextError> {
    tokens.read_word("the entry", "INDEX@TERM with both at least 1 and without leading zeros", parse_entry_id)
}

/// Parses a client's session id: a log index from before the session began (`born`), a hyphen, and a nonce of 16
/// hexadecimal digits.
pub fn client_id(text: &str) -> Option<ClientId> {
    let (born, nonce) = text.split_once('-')?;
    Some(ClientId { born: number(born)?, nonce: hex(nonce, 16)? })
}

/// Appends a session id in the format of [`client_id`].
pub fn push_client(out: &mut String, client: ClientId) {
    push_number(out, client.born);
    out.push('-');
    push_hex(out, client.nonce, 16);
}

/// Parses a node id from `node_1` to `node_9`.
pub fn node_id(text: &str) -> Option<NodeId> {
    named_node(text).filter(|_| text.starts_with("node_"))
}

/// Like [`node_id`], but also accepts the bare number that a user may type: `node_1` or `1`.
pub fn named_node(text: &str) -> Option<NodeId> {
    let id = number(text.strip_prefix("node_").unwrap_or(text))?;
    (1..=MAX_CLUSTER_SIZE).contains(&id).then_some(NodeId(id))
}

/// Parses a checksum of 8 hexadecimal digits.
pub fn checksum(digits: &str) -> Option<u32> {
    hex(digits, 8).and_then(|sum| u32::try_from(sum).ok())
}

// The name in earlier releases.
#[doc(hidden)]
pub use parse_entry_id as real_id;

//! Formats and parses ids and checksums. The format is the same on the network, on disk and in a node's output.
//!
//! Each value is one word (`text/token.rs`), such as `5@2` or `node_1`.

use super::ids::{ClientId, ClusterId, DiskId, EntryId, MAX_CLUSTER_SIZE, NodeId};
use super::role::Role;
use crate::text::{TextError, Tokens, Word, hex, impl_word, number, push_hex, push_number};

// Implements the trait `Word`, which formats and parses one word, for each type. The three lines after a type are:
//
// 1. a description of its format, for error messages
// 2. the encoder, which appends a value to the string `out`
// 3. the parser, which returns `None` for an invalid word: a closure, or one of the functions below
impl_word! {
    EntryId:
        "0@0, or INDEX@TERM with both at least 1 and without leading zeros",
        |out, id| push_id(out, *id),
        parse_entry_id_or_zero;

    NodeId:
        "a name from node_1 to node_9",
        |out, node| out.push_str(&node.to_string()),
        parse_node_id;

    Option<NodeId>:
        "a node like node_1, or none",
        push_optional,
        parse_optional;

    Role:
        "follower, pre-candidate, candidate or leader",
        |out, role| out.push_str(role.name()),
        |word| Role::ALL.into_iter().find(|role| role.name() == word);

    DiskId:
        "16 hexadecimal digits in lower case",
        |out, disk| push_hex(out, disk.0, 16),
        |word| hex(word, 16).map(DiskId);

    ClusterId:
        "16 hexadecimal digits in lower case",
        |out, cluster| push_hex(out, cluster.0, 16),
        |word| hex(word, 16).map(ClusterId);

    Option<ClusterId>:
        "16 hexadecimal digits in lower case, or none",
        push_optional,
        parse_optional;

    ClientId:
        "a session like 17-9f3a01c2d4e5f607, exactly as a node has sent it",
        |out, client| push_client(out, *client),
        parse_client_id;

    // A checksum.
    u32:
        "8 hexadecimal digits in lower case",
        |out, checksum| push_hex(out, u64::from(*checksum), 8),
        parse_checksum;
}

// The description of `NodeId` above names node_9. The compiler evaluates this unnamed constant, so the build fails if
// the limit changes.
const _: () = assert!(MAX_CLUSTER_SIZE == 9);

/// Appends `index@term`. This runs several times per entry, so it avoids the overhead of `fmt`.
pub(crate) fn push_id(out: &mut String, id: EntryId) {
    push_number(out, id.index);
    out.push('@');
    push_number(out, id.term);
}

/// Parses `index@term`, where either number may be 0. The next two parsers are stricter.
pub(crate) fn any_id(text: &str) -> Option<EntryId> {
    let (index, term) = text.split_once('@')?;
    Some(EntryId { term: number(term)?, index: number(index)? })
}

/// Parses the id of an entry that can exist in a log: `index@term`, both at least 1.
pub fn parse_entry_id(text: &str) -> Option<EntryId> {
    any_id(text).filter(|id| id.index > 0 && id.term > 0)
}

/// Like [`parse_entry_id`], but also accepts `0@0`, the position before the first entry.
fn parse_entry_id_or_zero(text: &str) -> Option<EntryId> {
    let id = any_id(text)?;
    let is_entry = id.index > 0 && id.term > 0;
    if is_entry || id == EntryId::ZERO { Some(id) } else { None }
}

/// Takes the next word from a line (`tokens`), and parses it with [`parse_entry_id`]: a "real" id is not `0@0`. The two
/// texts are for the error message.
pub(crate) fn read_real_id(tokens: &mut Tokens) -> Result<EntryId, TextError> {
    tokens.read_word("the entry", "INDEX@TERM with both at least 1 and without leading zeros", parse_entry_id)
}

/// Parses a client's session id, such as `17-9f3a01c2d4e5f607`: a log index from before the session began (`born`), and
/// a random number (`nonce`).
pub fn parse_client_id(text: &str) -> Option<ClientId> {
    let (born, nonce) = text.split_once('-')?;
    Some(ClientId { born: number(born)?, nonce: hex(nonce, 16)? })
}

/// Appends a session id in the format of [`parse_client_id`].
pub(crate) fn push_client(out: &mut String, client: ClientId) {
    push_number(out, client.born);
    out.push('-');
    push_hex(out, client.nonce, 16);
}

/// Parses a node id from `node_1` to `node_9`.
pub fn parse_node_id(text: &str) -> Option<NodeId> {
    if !text.starts_with("node_") {
        return None;
    }
    parse_node_name_or_number(text)
}

/// Like [`parse_node_id`], but also accepts the bare number that a user may type: `node_1` or `1`.
pub fn parse_node_name_or_number(text: &str) -> Option<NodeId> {
    let digits = text.trim_prefix("node_");
    let id = number(digits)?;
    if (1..=MAX_CLUSTER_SIZE).contains(&id) { Some(NodeId(id)) } else { None }
}

fn push_optional<T: Word>(out: &mut String, value: &Option<T>) {
    match value {
        Some(value) => value.push_value(out),
        None => out.push_str("none"),
    }
}

/// Parses a value, or `none`: `node_1` gives `Some(Some(node))`, `none` gives `Some(None)`, and an error `None`.
fn parse_optional<T: Word>(text: &str) -> Option<Option<T>> {
    if text == "none" {
        return Some(None);
    }
    let value = T::read(text)?;
    Some(Some(value))
}

/// Parses a checksum of 8 hexadecimal digits.
pub fn parse_checksum(digits: &str) -> Option<u32> {
    let checksum = hex(digits, 8)?;
    u32::try_from(checksum).ok()
}

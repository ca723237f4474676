//! The wire protocol. A node serves peers and clients on the same port. Each message is one line of UTF-8 that ends
//! with `\n`, so `nc` works as a client.
//!
//! - [`lines`]: reads lines from a stream, with limits on untrusted input
//! - `entry`: the text format of a log entry, which is also used on disk
//! - [`peer`]: the `hello` handshake and the Raft messages
//! - [`fault`]: the faults that a client can inject
//! - `slots`: limits a server's connections, and evicts idle ones
//! - `linger`: closes a connection gracefully
//! - `socket`: socket options that work on every system
//! - [`client`]: client requests and responses
//! - `status`: the response that describes a node's state
//! - `timers`: the request for a node's election timeout
//!
//! Parsing is strict: fields have a fixed order, unknown and duplicate fields are errors, and every number has a limit.
//! Only a response to a client may have extra or missing fields, because client and node may be different versions.
//! Encoders leave it to the caller to add the `\n`.

// # How to add a request
//
// `Request`, `Answer`, `Fault`, `Body`, `Input` and `EventKind` are released enums, so they get no new variant or field
// (see "Releases" in tests/README.md). A new request or message gets its own type instead, as `timers` did. So does a
// new field in a reply: it needs its own request. Only a JSON reply can get a new member. `tests/nodes/contract/`
// defines what must not change.
//
// 1. Put the text of the request and its response in a new file, like `timers.rs`. Declare it with `#[doc(hidden)]`.
// 2. In `node/connections/client.rs`, add its arm to `dispatch`, before `Request::decode`. If it changes nothing, add
//    it to `is_read_only` too.
// 3. If it needs the raft loop's state, add a variant to `Incoming` in `node/inbox.rs`, with a channel for the
//    response. Handle it in `node/raft_loop/mod.rs`.
// 4. Send it from `client/net/`, and add its command to `client/commands/`.
// 5. Add its row to "The protocol" in src/README.md, and a test with real nodes to `tests/nodes/`.
//
// Only your test checks steps 2 and 4. Nothing checks step 5 or `#[doc(hidden)]`.
//
// In a fork that you do not release, a new variant is less work. The compiler then lists the places to change, except:
//
// - for a message: `answer_to_stale` in `raft/rules.rs`, and `tests/simulation/fuzz.rs`
// - for an event: `event/order.rs` and `tools/verify/audit.rs`
// - the web page's scripts

pub mod client;
#[doc(hidden)]
pub mod entry;
pub mod fault;
pub mod lines;
#[doc(hidden)]
pub mod linger;
pub mod peer;
#[doc(hidden)]
pub mod slots;
#[doc(hidden)]
pub mod socket;
pub(crate) mod status;
#[doc(hidden)]
pub mod timers;

/// The maximum length of a line, including the `\n`: 1 MiB. A full AppendEntries needs just over half of that
/// ([`MAX_APPEND_BYTES`](crate::types::message::MAX_APPEND_BYTES)).
pub const MAX_LINE_BYTES: usize = 1024 * 1024;
/// The maximum length of a client's request, including the `\n`: 512 KiB. A request has at most
/// [`MAX_TEXT_BYTES`](crate::types::MAX_TEXT_BYTES) of text, and escaping expands a byte to at most 6.
pub const MAX_REQUEST_BYTES: usize = 512 * 1024;

const _: () = assert!(6 * crate::types::MAX_TEXT_BYTES + 3 * crate::types::MAX_VALUES + 4096 < MAX_REQUEST_BYTES);

//! The size limits of the store. None depends on time, so all nodes enforce them identically.
//!
//! The store maps keys to lists of strings. The list under the key `log` holds the strings of `append` requests, and is
//! exempt from the limits on lists, keys and memory.

use crate::types::{MAX_TEXT_BYTES, MAX_VALUES};

/// The maximum total length of one list's strings, in bytes (1 MiB).
pub const MAX_LIST_BYTES: usize = 1024 * 1024;
/// The maximum number of strings in one list.
pub const MAX_LIST_VALUES: usize = 64 * 1024;
/// The maximum number of keys.
pub const MAX_KEYS: usize = 64 * 1024;
/// The maximum estimated memory for all keys and their lists (64 MiB). Each key and each string counts as its length
/// plus a fixed overhead: `KEY_OVERHEAD_BYTES` for a key, and `types::VALUE_BYTES` for a string.
pub const MAX_STORE_BYTES: usize = 64 * 1024 * 1024;
/// The estimated memory per key besides its text: the map entry, the list header, and allocator overhead.
pub(super) const KEY_OVERHEAD_BYTES: usize = 192;
/// The maximum number of client sessions, which the store keeps to recognize retries. Beyond this, the least recently
/// used session is evicted.
pub const MAX_SESSIONS: usize = 1024;
/// The number of results cached per session, which is also the maximum number of requests that a client may have in
/// flight. All sessions together use at most about 4 MiB.
pub const MAX_CACHED_RESULTS: usize = 256;

// One request carries at most `MAX_VALUES` strings with `MAX_TEXT_BYTES` bytes in total, and these must fit in an empty
// list. `const _` makes the compiler check the assertion.
const _: () = assert!(MAX_TEXT_BYTES <= MAX_LIST_BYTES && MAX_VALUES <= MAX_LIST_VALUES);

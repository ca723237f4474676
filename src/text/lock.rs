//! A helper for locks. Rust marks a lock as *poisoned* if a thread panics while holding it, and `lock` then fails.

use std::sync::{LockResult, PoisonError};

/// Ignores lock poisoning: `unpoisoned(mutex.lock())`. A panic in any thread terminates the process, so no other thread
/// can observe inconsistent state.
pub fn unpoisoned<T>(result: LockResult<T>) -> T {
    result.unwrap_or_else(PoisonError::into_inner)
}

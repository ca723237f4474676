//! Decides when the log is long enough to take a snapshot. The paper (§7) leaves this open.

/// A snapshot is due when the log is this many times as large as the last snapshot. Each snapshot rewrites the previous
/// one plus the log. A ratio of 2 therefore writes 1.5 snapshot bytes per log byte, and a ratio of 1 would write 2.
const LOG_TO_SNAPSHOT_RATIO: u64 = 2;

/// Multiplies the log size limit while a follower is receiving the last snapshot, because a new snapshot would restart
/// the transfer.
const TRANSFER_LIMIT_FACTOR: u64 = 4;

/// The total size of the appended strings at which [`frees_enough`] starts to skip snapshots.
///
/// Strings are never deleted, so every snapshot contains all of them. If they are long, a snapshot is hardly smaller
/// than the log that it replaces. At this size or above, a snapshot is therefore taken only if the files on disk are
/// more than 25% larger than the strings.
const LARGE_STATE_BYTES: u64 = 64 * 1024 * 1024;

/// Returns whether a snapshot would free enough space to be worth writing. `stored_bytes` is the size of the log plus
/// the last snapshot, and `string_bytes` the size of the appended strings.
///
/// If it would not, the caller skips the snapshot but still starts a new log file. This keeps the files small, which
/// matters because startup reads each file into memory.
pub fn frees_enough(stored_bytes: u64, string_bytes: u64) -> bool {
    if string_bytes < LARGE_STATE_BYTES {
        return true;
    }

    let freed_bytes = stored_bytes.saturating_sub(string_bytes);
    freed_bytes > string_bytes / 4
}

/// The growth of the log on disk, and its configured limit.
#[derive(Clone, Copy, Debug)]
pub struct LogFiles {
    /// Bytes written since the last new log file was started. A failed or skipped snapshot also resets this count, so a
    /// full disk does not cause constant retries.
    pub grown_bytes: u64,
    /// The log is compacted only if it is larger than this, in bytes.
    pub limit: u64,
}

impl LogFiles {
    /// Returns whether a snapshot is due. `snapshot_bytes` is the size of the last snapshot, and `is_sending` is true
    /// while a follower is receiving it. `entries` is the number of entries in the log, and `committed` is how many of
    /// them are committed. A new snapshot would remove the committed ones.
    pub fn is_snapshot_due(&self, snapshot_bytes: u64, committed: u64, entries: u64, is_sending: bool) -> bool {
        // If most of the log is uncommitted, a snapshot would remove little of it.
        if committed < entries / 2 {
            return false;
        }

        let mut limit = self.limit.max(LOG_TO_SNAPSHOT_RATIO * snapshot_bytes);
        if is_sending {
            limit = limit.saturating_mul(TRANSFER_LIMIT_FACTOR);
        }
        self.grown_bytes > limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_snapshot_must_free_a_quarter_of_its_size() {
        const MIB: u64 = 1024 * 1024;
        assert!(frees_enough(5 * MIB, 5 * MIB), "few strings");
        assert!(!frees_enough(1001 * MIB, 1000 * MIB), "long strings and nothing else");
        assert!(!frees_enough(1250 * MIB, 1000 * MIB));
        assert!(frees_enough(1251 * MIB, 1000 * MIB));
    }
}

//! Decides when the log is long enough to take a snapshot. The paper (§7) leaves this open.
//!
//! The raft loop first asks [`LogFiles::is_snapshot_due`], and then [`frees_enough`]. The *strings* are the texts that
//! clients have appended, which the state machine keeps.

/// A snapshot is due when the log is this many times as large as the last snapshot. Each snapshot rewrites the previous
/// one plus the log. After a snapshot of 100 MB, the next one thus writes up to 300 MB for 200 MB of log. With a ratio
/// of 1, it would write up to 200 MB for only 100 MB of log.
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

    // The new snapshot would be about as large as the strings, and would replace all the stored bytes.
    let freed_bytes = stored_bytes.saturating_sub(string_bytes);
    freed_bytes > string_bytes / 4
}

/// The growth of the log on disk, and its configured limit.
#[derive(Clone, Copy, Debug)]
pub struct LogFiles {
    /// Bytes written since the last new log file was started. A new file is started even if the snapshot fails, so a
    /// full disk does not cause constant retries.
    pub grown_bytes: u64,
    /// The log is compacted only if it is larger than this, in bytes.
    pub limit: u64,
}

impl LogFiles {
    /// Returns whether a snapshot is due. `snapshot_bytes` is the size of the last snapshot, and `is_sending` is true
    /// while a follower is receiving it. The log has `entry_count` entries, of which a new snapshot would remove the
    /// `applied_count` that are applied.
    pub fn is_snapshot_due(&self, snapshot_bytes: u64, applied_count: u64, entry_count: u64, is_sending: bool) -> bool {
        // If most of the log is not applied yet, a snapshot would remove little of it.
        if applied_count < entry_count / 2 {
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

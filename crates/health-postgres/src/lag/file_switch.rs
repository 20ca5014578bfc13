//! Recognizes a standby that has replayed a switch to a new log file.
//!
//! After `pg_switch_wal()`, a backup or `archive_timeout`, the primary pads the current file. A
//! standby that replays the switch jumps to the end of that file, even while the primary is still
//! flushing the padding. It then seems to be ahead of its primary.

/// The smallest `wal_segment_size`. Each other size is a multiple of it.
const MIN_FILE_SIZE: u64 = 1 << 20;

/// Whether a streaming standby at `applied` has skipped padding beyond its server's `end`.
///
/// A standby that is really ahead at the end of a file does not stream, because the server refuses
/// to start beyond its own position.
pub(super) fn has_skipped_padding(applied: u64, end: u64) -> bool {
    applied > end && applied.is_multiple_of(MIN_FILE_SIZE)
}

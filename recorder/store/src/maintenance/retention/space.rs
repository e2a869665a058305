//! Works out how many bytes retention has to remove for its limits on size and free space.

use std::time::{Duration, Instant};

use crate::catalog::{Free, Retention};
use crate::engine::Shared;

/// For this long, removed files that are still open count as free space.
const PENDING_SPACE_TIMEOUT: Duration = Duration::from_secs(300);

/// The outcome of the last removal. Its files free their space only once their last reader closes
/// them, and the next run must not remove more in the meantime.
pub struct PendingSpace {
    since: Instant,
    /// The free space once they are closed, if nothing is written.
    free_bytes: u64,
    /// The size of the files that remained.
    stored_bytes: u64,
}

impl PendingSpace {
    pub fn new(free_bytes: u64, stored_bytes: u64) -> Self {
        Self { since: Instant::now(), free_bytes, stored_bytes }
    }
}

impl Shared {
    /// The free space, including what recent removals are about to free. `None` if it is unknown.
    pub(super) fn expected_free_bytes(
        &self,
        pending: Option<&PendingSpace>,
        stored_bytes: u64,
    ) -> Option<u64> {
        let reported = self.options.files.free_bytes(&self.dir).ok();
        match pending {
            Some(pending) if pending.since.elapsed() < PENDING_SPACE_TIMEOUT => {
                let written_since = stored_bytes.saturating_sub(pending.stored_bytes);
                let expected = pending.free_bytes.saturating_sub(written_since);
                Some(expected.max(reported.unwrap_or(0)))
            }
            _ => reported,
        }
    }

    /// How many of `stored_bytes`, the size of the data files, have to be removed. The journal does
    /// not count, since it empties itself.
    pub(crate) fn excess_bytes(
        &self,
        retention: &Retention,
        stored_bytes: u64,
        free_bytes: Option<u64>,
    ) -> u64 {
        let over_size = retention.max_bytes.map_or(0, |max| stored_bytes.saturating_sub(max));
        let (Some(min_free), Some(free_bytes)) = (retention.min_free, free_bytes) else {
            return over_size;
        };

        let min_free_bytes = match min_free {
            Free::Bytes(bytes) => bytes,
            Free::Percent(percent) => self.disk_capacity() / 100 * u64::from(percent),
        };
        let lacking = min_free_bytes.saturating_sub(free_bytes);
        if lacking > stored_bytes {
            tracing::warn!(
                "free space is below the limit, and removing this whole recording would not be enough: \
                 nothing is removed; look for what else fills the disk"
            );
            return over_size;
        }
        over_size.max(lacking)
    }

    /// The size of the disk, or 0 if it is unknown. As in the percentage of `df`, the blocks that
    /// are reserved for root do not count.
    fn disk_capacity(&self) -> u64 {
        let Ok(stat) = rustix::fs::statvfs(&self.dir) else { return 0 };
        let used_blocks = stat.f_blocks.saturating_sub(stat.f_bfree);
        used_blocks.saturating_add(stat.f_bavail).saturating_mul(stat.f_frsize)
    }
}

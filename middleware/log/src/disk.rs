//! The disk that a folder is on: its reserve of free space, and how much is written to it.
//!
//! All of Tidewire's writers on a disk share one reserve. They need not know each other, since each
//! compares the same free space with the level for its kind of data:
//!
//! | free space | what happens |
//! |---|---|
//! | below [`RESERVE_BYTES`] | recordings refuse new data |
//! | below half of that | [data that has not been delivered](is_full_for_undelivered) stops growing too |

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// The space that recordings leave free.
pub const RESERVE_BYTES: u64 = 64 << 20;

/// Undelivered data leaves at most this fraction of a small disk free.
const SMALL_DISK_FRACTION: u64 = 10;

/// Linux counts in sectors of this size, whatever the device has.
const SECTOR_BYTES: u64 = 512;

/// The position of the sectors written in a block device's `stat`.
const SECTORS_WRITTEN_FIELD: usize = 6;

const DAY: Duration = Duration::from_secs(86_400);

/// Whether the disk has no more space for data that waits for another machine. That is not so if the
/// file system does not report its space.
pub fn is_full_for_undelivered(dir: &Path) -> bool {
    let Ok(stat) = rustix::fs::statvfs(dir) else { return false };
    let free_bytes = stat.f_bavail.saturating_mul(stat.f_frsize);
    let total_bytes = stat.f_blocks.saturating_mul(stat.f_frsize);
    free_bytes < undelivered_floor(total_bytes)
}

/// The free space that undelivered data leaves on a disk of this size.
fn undelivered_floor(total_bytes: u64) -> u64 {
    (RESERVE_BYTES / 2).min(total_bytes / SMALL_DISK_FRACTION)
}

/// What all programs have written to a block device since the machine started, including what the
/// file system adds. That is what wears out flash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceWrites {
    pub bytes: u64,
    pub uptime: Duration,
}

impl DeviceWrites {
    /// Returns `None` if the folder is not on one block device, as with tmpfs, NFS, Btrfs or an
    /// overlay.
    pub fn of(dir: &Path) -> Option<Self> {
        let device = fs::metadata(dir).ok()?.dev();
        let major = rustix::fs::major(device);
        let minor = rustix::fs::minor(device);
        let stat = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")).ok()?;
        Self::parse(&stat, &fs::read_to_string("/proc/uptime").ok()?)
    }

    fn parse(stat: &str, uptime: &str) -> Option<Self> {
        let sectors: u64 = stat.split_whitespace().nth(SECTORS_WRITTEN_FIELD)?.parse().ok()?;
        let seconds = uptime.split_whitespace().next()?.parse().ok()?;
        Some(Self {
            bytes: sectors.saturating_mul(SECTOR_BYTES),
            uptime: Duration::try_from_secs_f64(seconds).ok()?,
        })
    }

    /// The mean since the machine started.
    pub fn bytes_per_day(&self) -> u64 {
        (self.bytes as f64 * DAY.div_duration_f64(self.uptime)) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undelivered_data_goes_after_recordings_on_a_disk_of_any_size() {
        for total_bytes in [10 << 20, 4 << 30, u64::MAX] {
            assert!((1..RESERVE_BYTES).contains(&undelivered_floor(total_bytes)));
        }
    }

    #[test]
    fn the_writes_of_a_device_are_scaled_to_a_day() {
        let stat = "  910  12  7000  55  301  40  2000  77  0  90  132";
        let writes = DeviceWrites::parse(stat, "21600.00 40000.12\n").unwrap();
        assert_eq!(writes.bytes, 1_024_000);
        assert_eq!(writes.bytes_per_day(), 4_096_000);
        assert_eq!(DeviceWrites::parse("1 2 3", "5.0"), None);
    }
}

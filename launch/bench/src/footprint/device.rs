//! Counts the bytes that reach the block device of a folder.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::{fail, temp_dir};
use crate::BenchError;

/// The block layer counts sectors of this size, whatever the device has.
const SECTOR_BYTES: u64 = 512;

/// In a device's `stat`, so many fields come before the written sectors.
const FIELDS_BEFORE_WRITTEN_SECTORS: usize = 6;

const SECONDS_A_DAY: f64 = 86_400.0;

/// The device that holds a temporary folder.
pub struct Device {
    scratch: TempDir,
    id: u64,
    /// Its folder in `/sys`. File systems such as tmpfs, overlayfs and Btrfs name none.
    counters: Option<PathBuf>,
}

impl Device {
    pub fn of(dir: &Path) -> Result<Self, BenchError> {
        let scratch = temp_dir(dir)?;
        let id = scratch.path().metadata().map_err(fail)?.dev();
        let link = format!("/sys/dev/block/{}:{}", rustix::fs::major(id), rustix::fs::minor(id));
        Ok(Self { scratch, id, counters: std::fs::canonicalize(link).ok() })
    }

    /// A name such as `mmcblk0p2`, if the device has counters.
    pub fn name(&self) -> Option<&str> {
        self.counters.as_ref()?.file_name()?.to_str()
    }

    pub fn folder(&self) -> Result<TempDir, BenchError> {
        temp_dir(self.scratch.path())
    }

    /// A folder whose writes this device does not get.
    pub fn folder_elsewhere(&self) -> Result<TempDir, BenchError> {
        let usual = std::env::temp_dir();
        let is_elsewhere = usual.metadata().is_ok_and(|folder| folder.dev() != self.id);
        temp_dir(if is_elsewhere { &usual } else { Path::new("/dev/shm") })
    }

    /// Starts to count.
    pub fn meter(&self) -> Result<WriteMeter<'_>, BenchError> {
        let bytes_before = self.written_bytes()?;
        Ok(WriteMeter { device: self, bytes_before, began: Instant::now() })
    }

    /// Returns NaN without counters.
    fn written_bytes(&self) -> Result<f64, BenchError> {
        let Some(counters) = &self.counters else { return Ok(f64::NAN) };
        // What still waits in the page cache belongs to the time before this reading.
        rustix::fs::syncfs(File::open(&self.scratch).map_err(fail)?).map_err(fail)?;
        let stat = std::fs::read_to_string(counters.join("stat")).map_err(fail)?;
        let bytes = written_bytes_in(&stat);
        let bytes = bytes.ok_or_else(|| fail(format!("a device's counters read `{stat}`")))?;
        Ok(bytes as f64)
    }
}

pub struct WriteMeter<'a> {
    device: &'a Device,
    bytes_before: f64,
    began: Instant,
}

impl WriteMeter<'_> {
    pub fn gigabytes_a_day(&self) -> Result<f64, BenchError> {
        self.gigabytes_a_day_over(self.began.elapsed())
    }

    /// The rate if the bytes so far had been written in `period`.
    pub fn gigabytes_a_day_over(&self, period: Duration) -> Result<f64, BenchError> {
        let bytes = self.device.written_bytes()? - self.bytes_before;
        Ok(bytes / period.as_secs_f64() * SECONDS_A_DAY / 1e9)
    }
}

fn written_bytes_in(stat: &str) -> Option<u64> {
    let sectors: u64 = stat.split_whitespace().nth(FIELDS_BEFORE_WRITTEN_SECTORS)?.parse().ok()?;
    Some(sectors * SECTOR_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_sectors_are_told_from_read_ones() {
        let stat = "   11   12   1300   14   15   16   1700   18   0   20   21\n";
        assert_eq!(written_bytes_in(stat), Some(1700 * 512));
    }

    #[test]
    fn a_folder_in_memory_is_not_reported_as_free_of_writes() {
        let device = Device::of(Path::new("/dev/shm")).unwrap();
        assert_eq!(device.name(), None);
        assert!(device.meter().unwrap().gigabytes_a_day().unwrap().is_nan());
    }
}

//! The file from which other processes read a bridge's status.
//!
//! An idle bridge must not write to its disk, so the file is written only when the status has news,
//! or someone *asks* for it. A reader asks by holding a shared lock on the manifest, which needs no
//! right to write. It gets an old status only from a bridge that hangs.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_bus::now_ns;
use tidewire_log::note;

use super::Status;
use crate::Error;
use crate::log::disk::MANIFEST;

const STATUS_FILE: &str = "status.json";

/// The file is padded to a multiple of this, so that a longer status fits when the disk is full.
const PADDING_BYTES: usize = 8 << 10;

/// A reader asks for a new status if that in the file is older than this.
const MAX_AGE_NS: u64 = 1_000_000_000;

/// How long a reader waits for the bridge, which takes its status twice a second.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);
const ANSWER_POLL: Duration = Duration::from_millis(10);

/// The bridge's end of the file.
#[derive(Default)]
pub struct StatusFile {
    /// The [`news`] of the status that was last written.
    written: Option<Status>,
}

impl StatusFile {
    /// Writes the status if it has news or is asked for. If the write fails, the previous status
    /// stays, with its time.
    pub fn update(&mut self, dir: &Path, status: &Status) {
        let news = Some(news(status));
        if (news != self.written || is_asked_for(dir)) && write(dir, status).is_ok() {
            self.written = news;
        }
    }
}

/// A status without the times and rates that change even on an idle link.
pub fn news(status: &Status) -> Status {
    let mut news = Status { time: 0, ..status.clone() };
    for site in &mut news.sites {
        site.heard = None;
        site.bytes_per_second = 0;
        site.free_bytes = None;
        site.received_today = 0;
        site.round_trip_ms = site.round_trip_ms.map(|_| 0.0);
        site.clock_offset_ms = site.clock_offset_ms.div_euclid(1000.0);
    }
    news
}

fn write(dir: &Path, status: &Status) -> std::io::Result<()> {
    let json = serde_json::to_vec(status)?;
    let padded_bytes = json.len().next_multiple_of(PADDING_BYTES);
    note::write(&dir.join(STATUS_FILE), json, padded_bytes)
}

fn is_asked_for(dir: &Path) -> bool {
    let Ok(manifest) = File::open(dir.join(MANIFEST)) else { return false };
    let is_locked = matches!(manifest.try_lock(), Err(TryLockError::WouldBlock));
    let _ = manifest.unlock();
    is_locked
}

/// The status that was written last.
pub fn read_last(dir: &Path) -> Result<Status, Error> {
    let path = dir.join(STATUS_FILE);
    let json = note::read(&path).map_err(Error::io("read", &path))?.unwrap_or_default();
    // The file is never synced, so after a power cut it may be invalid.
    Ok(serde_json::from_slice(&json).unwrap_or_default())
}

/// The present status of a running bridge, or else the last one that it has written.
pub fn read_current(dir: &Path) -> Result<Status, Error> {
    let last = read_last(dir)?;
    if now_ns().abs_diff(last.time) <= MAX_AGE_NS {
        return Ok(last);
    }
    let Ok(manifest) = File::open(dir.join(MANIFEST)) else { return Ok(last) };

    let deadline = Instant::now() + ANSWER_TIMEOUT;
    loop {
        // This fails in the moment in which the bridge looks for the lock.
        let _ = manifest.try_lock_shared();
        std::thread::sleep(ANSWER_POLL);
        let status = read_last(dir)?;
        if status.time != last.time || Instant::now() >= deadline {
            let _ = manifest.unlock();
            return Ok(status);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Site;

    #[test]
    fn a_status_is_written_only_if_it_has_news_or_is_asked_for() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let manifest = File::create(dir.join(MANIFEST)).unwrap();
        let mut file = StatusFile::default();
        let mut time_after_update = |time, joined| {
            let office = Site { joined, heard: Some(time), ..Site::default() };
            file.update(dir, &Status { time, sites: vec![office], ..Status::default() });
            read_last(dir).unwrap().time
        };

        assert_eq!(time_after_update(1, true), 1);
        assert_eq!(time_after_update(2, true), 1);
        assert_eq!(time_after_update(3, false), 3);
        manifest.lock_shared().unwrap();
        assert_eq!(time_after_update(4, false), 4);
    }
}

//! How far the rows of a broker's buffer have been forwarded, kept as `progress.json` for the next
//! start. A *position* is an offset in bytes since the buffer was created.
//!
//! The file is usually replaced without a sync. If it is old or missing, rows are written again and
//! none is lost.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_log::files::{OsFiles, if_exists, replace};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ForwardProgress {
    /// The buffer has been read up to this position. Tables that are not listed have no row waiting
    /// before it.
    pub scanned: u64,
    pub tables: BTreeMap<String, TableProgress>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TableProgress {
    /// A recorder has the rows before this position.
    pub confirmed: u64,
    /// The bus has had the rows before this position.
    pub written: u64,
    /// Whether a recorder has ever read the table.
    pub is_recorded: bool,
    /// Whether it is an event table at the recorder, which keeps several rows of one series and
    /// time.
    pub is_events: bool,
}

fn progress_path(dir: &Path) -> PathBuf {
    dir.join("progress.json")
}

impl ForwardProgress {
    /// Reads the file. If it is missing or invalid, nothing counts as forwarded.
    pub fn load(dir: &Path) -> io::Result<Self> {
        let Some(bytes) = if_exists(std::fs::read(progress_path(dir)))? else {
            return Ok(Self::default());
        };
        Ok(serde_json::from_slice(&bytes).unwrap_or_default())
    }

    /// Returns the position before which no table needs the buffer any more.
    pub fn confirmed_by_all(&self) -> u64 {
        self.tables.values().map(|table| table.confirmed).fold(self.scanned, u64::min)
    }

    /// Returns the position before which no table has a row that is still to be written.
    pub fn written_by_all(&self) -> u64 {
        self.tables.values().map(|table| table.written).fold(self.scanned, u64::min)
    }

    pub fn save(&self, dir: &Path) -> io::Result<()> {
        let temporary = progress_path(dir).with_extension("tmp");
        std::fs::write(&temporary, serde_json::to_vec(self)?)?;
        std::fs::rename(temporary, progress_path(dir))
    }

    /// Saves durably, which is needed once at each start. After a power failure the old file may
    /// point beyond the buffer's end, and so would skip the rows that are appended next.
    pub fn save_synced(&self, dir: &Path) -> io::Result<()> {
        replace(&OsFiles, &progress_path(dir), &serde_json::to_vec(self)?)
    }
}

//! How far the rows of a broker's buffer have been forwarded, kept as `progress.json` for the next
//! start. A *position* is an offset in bytes since the buffer was created.
//!
//! The file is usually overwritten without a sync. If it is old, torn or missing, rows are written
//! again and none is lost.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_log::files::{OsFiles, replace};
use tidewire_log::note;

use crate::mqtt::history::stable_hash;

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

#[derive(Serialize, Deserialize)]
struct SavedProgress<P> {
    #[serde(flatten)]
    progress: P,
    /// A power cut may leave a mix of two versions that is valid JSON. Earlier releases wrote none.
    checksum: Option<u64>,
}

fn progress_path(dir: &Path) -> PathBuf {
    dir.join("progress.json")
}

impl ForwardProgress {
    /// Reads the file. If it is missing or invalid, nothing counts as forwarded.
    pub fn load(dir: &Path) -> io::Result<Self> {
        let json = note::read(&progress_path(dir))?.unwrap_or_default();
        Ok(Self::decode(&json).unwrap_or_default())
    }

    fn decode(json: &[u8]) -> Option<Self> {
        let SavedProgress::<Self> { progress, checksum } = serde_json::from_slice(json).ok()?;
        let expected = progress.checksum().ok()?;
        checksum.is_none_or(|checksum| checksum == expected).then_some(progress)
    }

    fn encode(&self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&SavedProgress { progress: self, checksum: Some(self.checksum()?) })
    }

    fn checksum(&self) -> serde_json::Result<u64> {
        Ok(stable_hash(&serde_json::to_vec(self)?))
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
        note::write(&progress_path(dir), self.encode()?, 0)
    }

    /// Saves durably, which is needed once at each start. After a power failure the old file may
    /// point beyond the buffer's end, and so would skip the rows that are appended next.
    pub fn save_synced(&self, dir: &Path) -> io::Result<()> {
        replace(&OsFiles, &progress_path(dir), &self.encode()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mix_of_two_versions_counts_as_no_progress() {
        let progress = ForwardProgress { scanned: 1999, ..ForwardProgress::default() };
        let json = String::from_utf8(progress.encode().unwrap()).unwrap();
        let earlier_release = br#"{"scanned":1999,"tables":{}}"#;

        assert_eq!(ForwardProgress::decode(json.as_bytes()).as_ref(), Some(&progress));
        assert_eq!(ForwardProgress::decode(earlier_release), Some(progress));
        assert_eq!(ForwardProgress::decode(json.replace(":1999", ":2999").as_bytes()), None);
    }
}

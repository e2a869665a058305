//! `volumes.json`: the bounds of each volume, and which volumes are offloaded.
//!
//! A *volume* is a portion of old data that moves as a whole. It is bounded by a time and by a
//! sequence number of the journal (*seq*), so a late row never joins an existing volume. An
//! *offloaded* volume, which the file calls `away`, is on other recorders or in an object store.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{Entry, FileKind};
use crate::base::{StoreError, json};
use crate::files::{self, Files};

pub(crate) const FILE: &str = "volumes.json";

/// The data before some time that existed when the volume was begun, and is in no earlier volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Later volumes have higher ids.
    pub id: u64,
    /// The last journal seq when the volume was begun. Newer data is in later volumes, or in none.
    pub seq: u64,
    /// The exclusive end, in ns since the Unix epoch.
    pub until: i64,
    /// What the volume contained when it was offloaded, or `None` while it is local.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away: Option<Content>,
}

/// The totals of a volume's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The first and the last time, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
    /// The number of rows in tables. A row that was written twice may count twice.
    pub rows: u64,
    pub samples: u64,
    pub bytes: u64,
}

impl Default for Content {
    fn default() -> Self {
        Self { first: i64::MAX, last: i64::MIN, rows: 0, samples: 0, bytes: 0 }
    }
}

/// A volume as it is in one recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VolumeState {
    pub volume: Volume,
    pub content: Content,
    /// Whether its files are local and contain nothing else, so that they can be served.
    pub is_ready: bool,
}

/// All volumes, the oldest first. Their seqs and times only grow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volumes {
    volumes: Vec<Volume>,
}

/// Identifies a version of `volumes.json`, so that a reader notices a change without parsing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileVersion {
    inode: u64,
    modified_s: i64,
    modified_ns: i64,
    bytes: u64,
}

/// The version of `volumes.json`, or `None` if there is no such file.
pub(crate) type Stamp = Option<FileVersion>;

/// Whether `recording` holds a volume that `other` has offloaded.
pub fn has_more(recording: &Path, other: &Path) -> Result<bool, StoreError> {
    let ours = Volumes::read(recording)?;
    let theirs = Volumes::read(other)?;
    let mut local = ours.iter().filter(|volume| volume.away.is_none());
    Ok(local.any(|volume| theirs.get(volume.id).is_some_and(|same| same.away.is_some())))
}

impl Volumes {
    /// Reads the volumes of a recording. Most have none.
    #[doc(hidden)]
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let path = path(dir);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(e) => return Err(StoreError::io(&path, "read")(e)),
        };
        json::decode(&bytes).map_err(|what| StoreError::damaged(&path, 0, what))
    }

    /// Writes the list durably.
    pub(crate) fn write(&self, dir: &Path, files: &dyn Files) -> Result<(), StoreError> {
        let path = path(dir);
        files::replace(files, &path, &json::encode(self)).map_err(StoreError::io(&path, "write"))
    }

    pub(crate) fn stamp(dir: &Path) -> Stamp {
        let meta = std::fs::metadata(path(dir)).ok()?;
        Some(FileVersion {
            inode: meta.ino(),
            modified_s: meta.mtime(),
            modified_ns: meta.mtime_nsec(),
            bytes: meta.len(),
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = &Volume> {
        self.volumes.iter()
    }

    /// The volumes whose ids pass a test.
    pub(crate) fn only(&self, keep: impl Fn(u64) -> bool) -> Self {
        Self { volumes: self.volumes.iter().filter(|volume| keep(volume.id)).copied().collect() }
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Volume> {
        Some(&self.volumes[self.position(id)?])
    }

    /// Marks a volume as offloaded with some content, or as local with `None`.
    pub(crate) fn set(&mut self, id: u64, away: Option<Content>) {
        if let Some(position) = self.position(id) {
            self.volumes[position].away = away;
        }
    }

    fn position(&self, id: u64) -> Option<usize> {
        self.volumes.binary_search_by_key(&id, |volume| volume.id).ok()
    }

    /// Adds a volume if its id and its end are beyond those of all others. Returns whether it did.
    pub(crate) fn add(&mut self, volume: Volume) -> bool {
        let is_new =
            self.volumes.last().is_none_or(|last| last.id < volume.id && last.until < volume.until);
        if is_new {
            self.volumes.push(volume);
        }
        is_new
    }

    /// The volume of the data with this seq and time.
    pub(crate) fn of(&self, seq: u64, time: i64) -> Option<&Volume> {
        // Most data that arrives is newer than all volumes.
        let last = self.volumes.last()?;
        if seq > last.seq || time >= last.until {
            return None;
        }

        // The data is in the first volume that reaches both its seq and its time.
        let by_seq = self.volumes.partition_point(|volume| volume.seq < seq);
        let by_time = self.volumes.partition_point(|volume| volume.until <= time);
        self.volumes.get(by_seq.max(by_time))
    }

    /// The volume of a file. If the file spans several, it is the first of them.
    pub(crate) fn of_file(&self, entry: &Entry) -> Option<&Volume> {
        self.of(entry.seq, entry.min)
    }

    /// The time at which a file has to be split, if it spans two volumes.
    pub(crate) fn split_time(&self, entry: &Entry) -> Option<i64> {
        let volume = self.of_file(entry)?;
        (entry.max >= volume.until).then_some(volume.until)
    }

    /// Whether a file belongs to an offloaded volume.
    pub(crate) fn is_away(&self, entry: &Entry) -> bool {
        self.of_file(entry).is_some_and(|volume| volume.away.is_some())
    }

    /// The offloaded volumes.
    pub(crate) fn away(&self) -> impl Iterator<Item = (&Volume, Content)> {
        self.volumes.iter().filter_map(|volume| Some((volume, volume.away?)))
    }

    /// The times at which files with data up to a seq have to end.
    pub(crate) fn ends(&self, seq: u64) -> impl Iterator<Item = i64> {
        let from = self.volumes.partition_point(|volume| volume.seq < seq);
        self.volumes[from..].iter().map(|volume| volume.until)
    }

    /// Seqs after which another file has to begin.
    pub(crate) fn seqs(&self) -> impl Iterator<Item = u64> {
        self.volumes.iter().map(|volume| volume.seq)
    }
}

impl Content {
    /// Adds a file to the totals.
    pub(crate) fn add(&mut self, entry: &Entry) {
        self.first = self.first.min(entry.min);
        self.last = self.last.max(entry.max);
        self.bytes += entry.bytes;
        match entry.kind {
            FileKind::Tables => self.rows += entry.rows,
            FileKind::Samples => self.samples += entry.rows,
        }
    }
}

fn path(dir: &Path) -> PathBuf {
    dir.join(FILE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_is_in_the_first_volume_that_can_have_it() {
        let mut volumes = Volumes::default();
        for (id, seq, until) in [(3, 10, 100), (5, 10, 200), (9, 30, 300)] {
            assert!(volumes.add(Volume { id, seq, until, away: None }));
        }
        assert!(!volumes.add(Volume { id: 10, seq: 40, until: 300, away: None }));
        assert!(!volumes.add(Volume { id: 9, seq: 40, until: 400, away: None }));
        let of = |seq, time| volumes.of(seq, time).map(|volume| volume.id);
        assert_eq!(
            [of(1, 0), of(10, 99), of(10, 100), of(10, 250)],
            [Some(3), Some(3), Some(5), Some(9)]
        );
        // Late rows, and rows in no volume yet.
        assert_eq!(
            [of(11, 0), of(30, 299), of(30, 300), of(31, 0)],
            [Some(9), Some(9), None, None]
        );
        let cut = |seq, min, max| {
            volumes.split_time(&Entry {
                kind: FileKind::Tables,
                number: 1,
                seq,
                min,
                max,
                rows: 1,
                bytes: 1,
            })
        };
        assert_eq!(
            [cut(10, 0, 99), cut(10, 0, 100), cut(10, 100, 500)],
            [None, Some(100), Some(200)]
        );
        assert_eq!([cut(11, 0, 299), cut(11, 0, 300), cut(11, 300, 500)], [None, Some(300), None]);
        assert_eq!(volumes.ends(11).collect::<Vec<_>>(), [300]);
        assert_eq!(volumes.ends(31).count(), 0);
    }
}

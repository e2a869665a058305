//! Handles of the row files that the index lists. A file is opened on first use, and an obsolete
//! one is removed once no snapshot of this process has its handle.
//!
//! An open file is a [`Part`]. It is tied to the [`Registry`] that it was opened with, which
//! numbers the tables, columns and series in memory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tidewire_table::part::{Cache, Part};
use tidewire_table::{Registry, TableError, TableName};

use crate::base::StoreError;
use crate::index::{Entry, FileKind, Listing, RemoteFile};

#[derive(Debug)]
pub struct RowFile {
    pub entry: Entry,
    pub path: PathBuf,
    /// This is set if another recorder or an object store has the file.
    remote: Option<RemoteFile>,
    /// The file, once it is open.
    part: Mutex<Option<Arc<Part>>>,
    /// All handles of the file share this, whatever their registry.
    removal: Arc<PendingRemoval>,
}

/// Removes an obsolete file when its last reader drops it.
#[derive(Debug)]
struct PendingRemoval {
    path: PathBuf,
    is_obsolete: AtomicBool,
}

/// The row files of a recording, in the order in which their rows were written. Of two values for
/// one cell, the one in the later file wins.
#[derive(Clone, Debug, Default)]
pub struct Parts {
    pub files: Vec<Arc<RowFile>>,
}

impl RowFile {
    pub fn new(dir: &Path, entry: Entry) -> Arc<Self> {
        Self::with_path(entry, entry.path(dir), None)
    }

    /// A file of an offloaded volume.
    pub fn remote(entry: Entry, remote: &RemoteFile) -> Arc<Self> {
        Self::with_path(entry, remote.path.clone(), Some(remote.clone()))
    }

    fn with_path(entry: Entry, path: PathBuf, remote: Option<RemoteFile>) -> Arc<Self> {
        let removal = PendingRemoval { path: path.clone(), is_obsolete: AtomicBool::new(false) };
        Arc::new(Self { entry, path, remote, part: Mutex::new(None), removal: removal.into() })
    }

    /// The same file, to be opened with another registry.
    fn unopened(&self) -> Arc<Self> {
        Arc::new(Self {
            entry: self.entry,
            path: self.path.clone(),
            remote: self.remote.clone(),
            part: Mutex::new(None),
            removal: self.removal.clone(),
        })
    }

    pub fn open(&self, registry: &Registry, cache: &Arc<Cache>) -> Result<Arc<Part>, StoreError> {
        self.open_with(Part::open, registry, cache)
    }

    /// Opens the file for a reader that may need only some of its tables. The registry learns the
    /// series of a table only when that table is asked for.
    pub fn open_lazily(
        &self,
        registry: &Registry,
        cache: &Arc<Cache>,
    ) -> Result<Arc<Part>, StoreError> {
        self.open_with(Part::open_lazily, registry, cache)
    }

    fn open_with(
        &self,
        open_local: impl FnOnce(&Path, u64, &Registry, Arc<Cache>) -> Result<Part, TableError>,
        registry: &Registry,
        cache: &Arc<Cache>,
    ) -> Result<Arc<Part>, StoreError> {
        // The lock is held while the file is opened, so that only one thread does it.
        let mut part = self.part.lock();
        if let Some(part) = &*part {
            return Ok(part.clone());
        }

        let number = self.entry.number;
        let cache = cache.clone();
        let opened = match &self.remote {
            Some(remote) => Part::read(&self.path, remote.file.clone(), number, registry, cache),
            None => open_local(&self.path, number, registry, cache),
        };
        let opened = Arc::new(opened.map_err(table_error)?);
        *part = Some(opened.clone());
        Ok(opened)
    }

    /// Whether the file's times overlap `first..=last`.
    pub fn touches(&self, first: i64, last: i64) -> bool {
        self.entry.min <= last && self.entry.max >= first
    }

    /// Whether the file may have rows of a table, as far as that is known without opening it.
    pub fn may_have(&self, table: &TableName) -> bool {
        self.remote.as_ref().is_none_or(|remote| remote.item.may_have(table))
    }

    /// Whether the file is gone although the index still lists it. That is damage, unlike a file
    /// that a compaction has replaced.
    pub fn is_missing(&self) -> bool {
        // The path is `RECORDING/parts/NAME`.
        let Some(recording) = self.path.ancestors().nth(2) else { return false };
        let Ok(listing) = Listing::read(recording) else { return false };
        self.remote.is_none() && !self.path.exists() && listing.parts.contains(&self.entry)
    }

    /// Removes the file when its last reader drops it.
    pub fn remove(&self) {
        self.removal.is_obsolete.store(true, Ordering::Release);
    }
}

impl Drop for PendingRemoval {
    fn drop(&mut self) {
        if self.is_obsolete.load(Ordering::Acquire)
            && let Err(error) = std::fs::remove_file(&self.path)
        {
            // The next opening removes what the index does not list.
            tracing::debug!(%error, path = %self.path.display(), "an obsolete file could not be removed");
        }
    }
}

impl Parts {
    /// The row files among the entries of a newer index. Those that were there before stay open.
    pub fn next(&self, dir: &Path, entries: &[Entry]) -> Self {
        let mut files = Vec::new();
        for entry in entries.iter().filter(|entry| entry.kind == FileKind::Tables) {
            match self.files.iter().find(|file| file.entry == *entry) {
                Some(known) => files.push(known.clone()),
                None => files.push(RowFile::new(dir, *entry)),
            }
        }
        Self { files }
    }

    /// The same files, to be opened with another registry.
    pub(crate) fn unopened(&self) -> Self {
        Self { files: self.files.iter().map(|file| file.unopened()).collect() }
    }

    /// The files that are likely to be replaced soon: `count` with the newest rows, and as many
    /// that were written last.
    ///
    /// These differ, since a file that a deletion rewrites keeps its place in the order. A file may
    /// come twice.
    pub(crate) fn newest(&self, count: usize) -> impl Iterator<Item = &Arc<RowFile>> {
        let mut by_number: Vec<_> = self.files.iter().collect();
        by_number.sort_by_key(|file| file.entry.number);
        let written_last = by_number.into_iter().rev().take(count);
        let with_newest_rows = self.files.iter().rev().take(count);
        written_last.chain(with_newest_rows)
    }

    pub(crate) fn rows(&self) -> u64 {
        self.files.iter().map(|file| file.entry.rows).sum()
    }

    /// The files whose times overlap `first..=last`.
    pub fn within(&self, first: i64, last: i64) -> impl Iterator<Item = &Arc<RowFile>> {
        self.files.iter().filter(move |file| file.touches(first, last))
    }
}

/// Converts an error of a row file.
pub fn table_error(error: TableError) -> StoreError {
    match error {
        TableError::Io { path, source } => StoreError::Io { path, doing: "read", source },
        TableError::Damaged { path, offset, what } => {
            StoreError::Damaged { file: path, offset, what }
        }
        other => StoreError::Option { option: "tables", what: other.to_string() },
    }
}

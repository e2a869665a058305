//! Writes new data files durably.
//!
//! A file grows under a temporary name, and gets its final name once it is synced. It is still no
//! part of the recording then: the caller *lists* the returned [`Entry`] in the index with
//! [`Shared::publish`], or discards it. A file's `seq` is the last journal number that may be in
//! it.

use std::fs::File;
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use rustix::fs::{Advice, fadvise};
use tidewire_table::part::PartWriter;

use super::shared::Shared;
use crate::base::{PARTS, StoreError};
use crate::files::LogFile;
use crate::index::{Entry, FileKind};

/// Encoded rows are collected up to this size before they are written.
const WRITE_BUFFER_BYTES: usize = 4 << 20;
/// The disk is told to start writing after each stretch of this size.
const WRITEBACK_BYTES: u64 = 4 << 20;

/// A data file under its temporary name. Dropping it before [`Self::finish`] removes it.
pub struct NewFile<'a> {
    shared: &'a Shared,
    number: u64,
    path: PathBuf,
    file: Box<dyn LogFile>,
    len: u64,
    /// The disk has been told to write the bytes before this offset.
    written_back: u64,
    /// The first error of [`Self::drain`].
    error: Option<StoreError>,
    is_finished: bool,
}

impl<'a> NewFile<'a> {
    pub fn create(shared: &'a Shared) -> Result<Self, StoreError> {
        shared.confirm_index()?;
        let number = shared.next_file_number.fetch_add(1, Ordering::Relaxed);
        let path = shared.make_parts_dir()?.join(format!("{number}.tmp"));
        let file = shared.options.files.create(&path).map_err(StoreError::io(&path, "create"))?;
        Ok(Self {
            shared,
            number,
            path,
            file,
            len: 0,
            written_back: 0,
            error: None,
            is_finished: false,
        })
    }

    /// Appends bytes and returns their offset.
    pub fn append(&mut self, bytes: &[u8]) -> Result<u64, StoreError> {
        self.file.append(bytes).map_err(StoreError::io(&self.path, "write"))?;
        let offset = self.len;
        self.len += bytes.len() as u64;
        Ok(offset)
    }

    /// Lets the disk work on what is appended while the rest is still being copied, instead of
    /// leaving all to the sync.
    pub fn start_writeback(&mut self) {
        let bytes = self.len - self.written_back;
        if bytes < WRITEBACK_BYTES || !self.shared.options.fsync {
            return;
        }
        // Linux starts to write the dirty pages of such a range, and keeps them. If it does not,
        // the sync takes longer.
        if let Ok(file) = File::open(&self.path) {
            let _ = fadvise(file, self.written_back, NonZeroU64::new(bytes), Advice::DontNeed);
        }
        self.written_back = self.len;
    }

    /// Writes the writer's buffer once it is large enough. Breaks after a write error, or if the
    /// store is abandoned.
    pub fn drain(&mut self, writer: &mut PartWriter) -> ControlFlow<()> {
        if writer.waiting() >= WRITE_BUFFER_BYTES && self.error.is_none() {
            self.error = self.append(&writer.take()).err();
        }
        let stops = self.error.is_some() || self.shared.is_abandoned();
        if stops { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Syncs the file and gives it its final name, without listing it. `rows` counts its rows or
    /// samples, and `min` and `max` bound their times.
    pub fn finish(
        mut self,
        kind: FileKind,
        seq: u64,
        rows: u64,
        (min, max): (i64, i64),
    ) -> Result<Entry, StoreError> {
        let Shared { dir, options, .. } = self.shared;
        if options.fsync {
            self.file.sync().map_err(StoreError::io(&self.path, "write"))?;
        }

        let entry = Entry { kind, number: self.number, seq, min, max, rows, bytes: self.len };
        let path = entry.path(dir);
        options.files.rename(&self.path, &path).map_err(StoreError::io(&path, "rename"))?;

        // IMPORTANT: the name must be durable before the index lists it.
        if options.fsync {
            for dir in [&dir.join(PARTS), dir] {
                options.files.sync_dir(dir).map_err(StoreError::io(dir, "sync"))?;
            }
        }
        self.is_finished = true;
        Ok(entry)
    }
}

impl Drop for NewFile<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            // If this fails too, the next opening removes the file.
            let _ = self.shared.options.files.remove(&self.path);
        }
    }
}

impl Shared {
    /// Writes a row file with the rows that `fill` passes to the writer. `replaces` has the numbers
    /// of the files that it succeeds. Returns `None` if there are no rows.
    pub fn write_row_file(
        &self,
        seq: u64,
        replaces: Vec<u64>,
        fill: impl FnOnce(&mut PartWriter, &mut NewFile<'_>) -> Result<(), StoreError>,
    ) -> Result<Option<Entry>, StoreError> {
        let mut file = NewFile::create(self)?;
        let mut writer = PartWriter::new(seq, replaces);
        fill(&mut writer, &mut file)?;
        if let Some(error) = file.error.take() {
            return Err(error);
        }

        let finished = writer.finish();
        let Some(times) = finished.times else { return Ok(None) };
        file.append(&finished.bytes)?;
        file.finish(FileKind::Tables, seq, finished.rows, times).map(Some)
    }

    /// Writes a data file in one piece and durably, without listing it.
    pub fn write_file(
        &self,
        kind: FileKind,
        seq: u64,
        rows: u64,
        times: (i64, i64),
        bytes: &[u8],
    ) -> Result<Entry, StoreError> {
        let mut file = NewFile::create(self)?;
        file.append(bytes)?;
        file.finish(kind, seq, rows, times)
    }

    /// The folder of the data files, which is created if it is missing.
    pub(super) fn make_parts_dir(&self) -> Result<PathBuf, StoreError> {
        let dir = self.dir.join(PARTS);
        std::fs::create_dir_all(&dir).map_err(StoreError::io(&dir, "create"))?;
        Ok(dir)
    }

    /// Removes new files after a failure. The caller must not hold the lock of the index.
    ///
    /// Those of a failed commit stay, since the index on disk may list them. The next successful
    /// commit removes them.
    pub fn discard_files(&self, entries: &[Entry]) {
        if entries.is_empty() {
            return;
        }
        let mut unlisted = entries.to_vec();
        if let Some(unconfirmed) = &self.index.lock().unconfirmed {
            unlisted.retain(|entry| !unconfirmed.contains(entry));
        }
        self.remove_unlisted_files(&unlisted);
    }

    /// Removes files that the index on disk certainly does not list.
    pub(super) fn remove_unlisted_files(&self, entries: &[Entry]) {
        for entry in entries {
            self.state.lock().deferred.remove(entry.number);
            // If this fails too, the next opening removes the file.
            let _ = self.options.files.remove(&entry.path(&self.dir));
        }
    }
}

//! Writes data files and publishes them in the index.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_table::part::PartWriter;

use super::shared::Shared;
use crate::StoreError;
use crate::base::layout::PARTS;
use crate::files::LogFile;
use crate::index::marks::AllMarks;
use crate::index::{Entry, Kind, Listing};
use crate::rows::state::TableState;

const WRITE_BUFFER_BYTES: usize = 4 << 20;

/// A row file that is being written.
pub struct Output<'a> {
    shared: &'a Shared,
    temporary: PathBuf,
    file: Box<dyn LogFile>,
    error: Option<std::io::Error>,
}

impl Output<'_> {
    /// Writes the writer's buffer once it is large enough. Breaks after a write error, or if the store is abandoned.
    pub fn drain(&mut self, writer: &mut PartWriter) -> ControlFlow<()> {
        if writer.waiting() >= WRITE_BUFFER_BYTES && self.error.is_none() {
            self.error = self.file.append(&writer.take()).err();
        }
        let abandoned = self.shared.is_abandoned();
        if self.error.is_some() || abandoned {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }
}

impl Shared {
    /// Writes a row file durably, without listing it. `None` if it would have no rows.
    pub fn write_part(
        &self,
        seq: u64,
        replaces: Vec<u64>,
        fill: impl FnOnce(&mut PartWriter, &mut Output<'_>) -> Result<(), StoreError>,
    ) -> Result<Option<Entry>, StoreError> {
        self.confirm_index()?;
        let files = &*self.options.files;
        let number = self.next_part.fetch_add(1, Ordering::Relaxed);
        let temporary = self.temporary(number)?;
        let file = files.create(&temporary).map_err(StoreError::io(&temporary, "create"))?;
        let mut output = Output { shared: self, temporary, file, error: None };
        let written = self.fill_part(&mut output, number, seq, replaces, fill);
        if !matches!(written, Ok(Some(_))) {
            // If this fails too, the next opening removes the file.
            let _ = files.remove(&output.temporary);
        }
        written
    }

    fn fill_part(
        &self,
        output: &mut Output<'_>,
        number: u64,
        seq: u64,
        replaces: Vec<u64>,
        fill: impl FnOnce(&mut PartWriter, &mut Output<'_>) -> Result<(), StoreError>,
    ) -> Result<Option<Entry>, StoreError> {
        let mut writer = PartWriter::new(seq, replaces);
        fill(&mut writer, output)?;
        let failed = |output: &Output<'_>| StoreError::io(&output.temporary, "write");
        if let Some(error) = output.error.take() {
            return Err(failed(output)(error));
        }
        let finished = writer.finish();
        let Some((min, max)) = finished.times else { return Ok(None) };
        output.file.append(&finished.bytes).map_err(failed(output))?;
        if self.options.fsync {
            output.file.sync().map_err(failed(output))?;
        }
        let (rows, bytes) = (finished.rows, finished.len);
        let entry = Entry { kind: Kind::Tables, number, seq, min, max, rows, bytes };
        self.name(&output.temporary, &entry)?;
        Ok(Some(entry))
    }

    /// Writes a data file in one piece and durably, without listing it.
    pub fn write_file(
        &self,
        kind: Kind,
        seq: u64,
        rows: u64,
        (min, max): (i64, i64),
        bytes: &[u8],
    ) -> Result<Entry, StoreError> {
        self.confirm_index()?;
        let files = &*self.options.files;
        let number = self.next_part.fetch_add(1, Ordering::Relaxed);
        let entry = Entry { kind, number, seq, min, max, rows, bytes: bytes.len() as u64 };
        let temporary = self.temporary(number)?;
        let written = files.create(&temporary).and_then(|mut file| {
            file.append(bytes)?;
            if self.options.fsync { file.sync() } else { Ok(()) }
        });
        let written = written.map_err(StoreError::io(&temporary, "write"));
        let written = written.and_then(|()| self.name(&temporary, &entry));
        if written.is_err() {
            // If this fails too, the next opening removes the file.
            let _ = files.remove(&temporary);
        }
        written.map(|()| entry)
    }

    /// Checks that the index accepts commits again. Files that cannot be listed would only fill the disk.
    pub fn confirm_index(&self) -> Result<(), StoreError> {
        let unconfirmed = self.index.lock().unconfirmed.is_some();
        if unconfirmed { self.publish(|_| {}, |_| {}) } else { Ok(()) }
    }

    /// Removes files that are not listed.
    pub fn discard(&self, entries: &[Entry]) {
        for entry in entries {
            // If this fails too, the next opening removes the file.
            let _ = self.options.files.remove(&entry.path(&self.dir));
        }
    }

    /// The path of a file until it is complete.
    pub fn temporary(&self, number: u64) -> Result<PathBuf, StoreError> {
        let dir = self.dir.join(PARTS);
        std::fs::create_dir_all(&dir).map_err(StoreError::io(&dir, "create"))?;
        Ok(dir.join(format!("{number}.tmp")))
    }

    /// Renames a complete file to its final name.
    pub fn name(&self, temporary: &Path, entry: &Entry) -> Result<(), StoreError> {
        let files = &*self.options.files;
        let path = entry.path(&self.dir);
        files.rename(temporary, &path).map_err(StoreError::io(&path, "rename"))?;
        // IMPORTANT: the name must be durable before the index lists it.
        if self.options.fsync {
            for dir in [&self.dir.join(PARTS), &self.dir] {
                files.sync_dir(dir).map_err(StoreError::io(dir, "sync"))?;
            }
        }
        Ok(())
    }

    /// Commits a change to the index, then makes it visible to new snapshots.
    pub fn publish(
        &self,
        change: impl FnOnce(&mut Listing),
        settle: impl FnOnce(&mut TableState),
    ) -> Result<(), StoreError> {
        let mut index = self.index.lock();
        let mut listing = index.listing.clone();
        change(&mut listing);
        listing.next = self.next_part.load(Ordering::Relaxed);
        listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
        let old = index.listing.parts.clone();
        let added = listing.parts.iter().filter(|entry| !old.contains(entry)).copied();
        let added: Vec<Entry> = added.collect();
        if let Err(error) = index.commit(listing) {
            index.unconfirmed.get_or_insert_default().extend(added);
            return Err(error);
        }
        self.discard(&index.unconfirmed.take().unwrap_or_default());
        let gone = old.iter().filter(|entry| !index.listing.parts.contains(entry));
        for entry in gone.filter(|entry| entry.kind == Kind::Samples) {
            // Readers hold the file open. If this fails, the next opening removes it.
            let _ = self.options.files.remove(&entry.path(&self.dir));
        }
        let mut state = self.state.lock();
        let before = state.tables.parts.clone();
        let new = before.next(&self.dir, &index.listing.parts);
        for file in before.files.iter().filter(|file| !index.listing.parts.contains(&file.entry)) {
            file.remove();
        }
        state.tables.parts = new.into();
        state.tables.marks = index.listing.marks.clone();
        settle(&mut state.tables);
        let below = state.first_unsealed();
        drop(state);
        if self.sealed_below.swap(below, Ordering::AcqRel) != below {
            self.commit.notify_one();
        }
        self.progress.notify_all();
        Ok(())
    }

    /// Changes the rollup marks durably.
    pub fn update_marks(&self, change: impl FnOnce(&mut AllMarks)) -> Result<(), StoreError> {
        self.publish(|listing| change(Arc::make_mut(&mut listing.marks)), |_| {})
    }
}

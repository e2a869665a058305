//! Installs files that another replica has flushed, in place of the same rows in the memtable.

use std::sync::Arc;

use tidewire_table::part::renumber;

use crate::StoreError;
use crate::engine::shared::Shared;
use crate::index::{Entry, Kind, Known};
use crate::rows::file::{File, failed};
use crate::rows::memtable::Memory;
use crate::rows::shipping::Parcel;

impl Shared {
    pub fn take_packed(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<Parcel>,
    ) -> Result<bool, StoreError> {
        if !self.state.lock().tables.takes(after, through) {
            return Ok(false);
        }
        let mut entries = Vec::new();
        let taken = self.settle(after, through, files, &mut entries);
        if !matches!(taken, Ok(true)) {
            self.discard(&entries);
        }
        taken
    }

    fn settle(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<Parcel>,
        entries: &mut Vec<Entry>,
    ) -> Result<bool, StoreError> {
        // IMPORTANT: as for own files, no file is ahead of the journal.
        self.sync_to(through)?;
        let mut known = Vec::new();
        for Parcel { min, max, rows, mut file } in files {
            renumber(&mut file, through).map_err(|what| StoreError::Option {
                option: "files",
                what: format!("a file of another recorder is damaged: {what}"),
            })?;
            let entry = self.write_file(Kind::Tables, through, rows, (min, max), &file)?;
            entries.push(entry);
            let part = File::new(&self.dir, entry).open(&self.registry, &self.cache)?;
            part.check().map_err(failed)?;
            known.extend(part.tables().iter().map(|table| Known::of(table.table())));
        }
        // IMPORTANT: whoever removes rows writes all to files first. What was removed must not come back.
        let _rewrite = self.rewrite.foreground();
        {
            let mut state = self.state.lock();
            if !state.tables.takes(after, through) {
                return Ok(false);
            }
            let journalled = state.journal.total_bytes();
            Arc::make_mut(&mut state.tables.active).journalled = journalled;
        }
        let new = entries.clone();
        self.publish(
            |listing| {
                listing.parts.extend(new);
                listing.through = listing.through.max(through);
                listing.know(known);
            },
            |tables| {
                let active = Arc::make_mut(&mut tables.active);
                active.trim(through);
                if active.first_seq.is_none() {
                    *active = Memory::default();
                }
            },
        )?;
        // What others have made of these rows is not among the files of this recording that follow each other.
        self.share.next_flush();
        let rows = entries.iter().map(|entry| entry.rows).sum();
        self.share.add_received(rows);
        self.merge.notify_one();
        Ok(true)
    }
}

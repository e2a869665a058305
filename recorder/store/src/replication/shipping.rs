//! Installs files that another replica has flushed, in place of the same rows in the memtable.
//!
//! Sorting and compressing are most of the cost of a write, so one replica does them and *ships*
//! its files to the others. If those do not fit, a replica simply flushes its own memtable later.

use std::sync::Arc;

use tidewire_table::part::renumber;

use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Entry, FileKind, TableEntry};
use crate::rows::{Memtable, RowFile, ShippedFile, table_error};

impl Shared {
    /// Installs files with the rows after the local journal seq `after` and up to `through`.
    /// Without `after`, they have all rows that are in no file here. Returns `false` if they do not
    /// match the memtable.
    pub fn install_shipped_files(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<ShippedFile>,
    ) -> Result<bool, StoreError> {
        if !self.state.lock().tables.accepts_shipped(after, through) {
            return Ok(false);
        }
        let mut entries = Vec::new();
        let taken = self.install_shipped(after, through, files, &mut entries);
        if !matches!(taken, Ok(true)) {
            self.discard_files(&entries);
        }
        taken
    }

    /// Adds each file that it writes to `entries`, so that the caller can discard them.
    fn install_shipped(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<ShippedFile>,
        entries: &mut Vec<Entry>,
    ) -> Result<bool, StoreError> {
        // IMPORTANT: as in a flush, no file may be ahead of the journal.
        self.sync_to(through)?;

        let mut table_entries = Vec::new();
        for ShippedFile { min, max, rows, mut file } in files {
            // The file has the other replica's seq, which means nothing here.
            renumber(&mut file, through).map_err(|what| StoreError::Option {
                option: "files",
                what: format!("a file of another recorder is damaged: {what}"),
            })?;
            let entry = self.write_file(FileKind::Tables, through, rows, (min, max), &file)?;
            entries.push(entry);
            let part = self.open_row_file(&RowFile::new(&self.dir, entry))?;
            part.check().map_err(table_error)?;
            table_entries.extend(part.tables().iter().map(|table| TableEntry::of(table.table())));
        }

        // IMPORTANT: a deletion flushes first, so check again under its lock. Deleted rows must not
        // come back.
        let _rewrite = self.rewrite_lock.foreground();
        {
            let mut state = self.state.lock();
            if !state.tables.accepts_shipped(after, through) {
                return Ok(false);
            }
            // The rows that remain are recent, so the journal that they pin is counted from here.
            let journalled = state.journal.total_bytes();
            Arc::make_mut(&mut state.tables.active).journalled = journalled;
        }

        let new = entries.clone();
        self.publish(
            |listing| {
                listing.parts.extend(new);
                listing.last_row_seq = listing.last_row_seq.max(through);
                listing.add_tables(table_entries);
            },
            |tables| {
                let active = Arc::make_mut(&mut tables.active);
                active.trim(through);
                if active.first_seq.is_none() {
                    *active = Memtable::default();
                }
            },
        )?;

        // Skip a number: the next flush does not continue the previous one.
        self.shipping.next_flush();
        let rows = entries.iter().map(|entry| entry.rows).sum();
        self.shipping.add_received(rows);
        self.wake_maintenance.notify_one();
        Ok(true)
    }
}

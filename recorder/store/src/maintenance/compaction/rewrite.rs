//! Merges row files into one, optionally without some rows.
//!
//! Files are immutable, so this is also how deletions, retention and corrections remove rows.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_table::{Layer, Table, part};

use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::Entry;
use crate::rows::{RowFile, table_error};

/// The rows of a table that a rewrite omits: all, or those of some series in a time range.
pub enum OmittedRows<'a> {
    All,
    Some(part::Without<'a>),
}

pub enum MergeOutcome {
    /// The new file is on disk, but not listed in the index.
    Written(Entry),
    NoRowsLeft,
    Interrupted,
}

impl MergeOutcome {
    /// The new file, if there is one. This is for merges that only the end of the store interrupts.
    pub fn into_file(self) -> Result<Option<Entry>, StoreError> {
        match self {
            Self::Written(entry) => Ok(Some(entry)),
            Self::NoRowsLeft => Ok(None),
            Self::Interrupted => Err(StoreError::Closed),
        }
    }
}

/// A table with its rows from each file, in the order of the files.
type TableLayers = (Arc<Table>, Vec<Layer>);

impl Shared {
    /// Replaces several files by one, without some rows. Returns `false` if it was interrupted.
    pub fn rewrite_row_files<'a>(
        &self,
        files: &[Arc<RowFile>],
        omit: impl Fn(&Table) -> Option<OmittedRows<'a>>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<bool, StoreError> {
        let seq = files.iter().map(|file| file.entry.seq).max().unwrap_or_default();
        let replaces = files.iter().map(|file| file.entry.number).collect();
        let all_times = i64::MIN..=i64::MAX;
        let new = match self.merge_rows(files, &all_times, seq, replaces, omit, interrupted)? {
            MergeOutcome::Written(entry) => vec![entry],
            MergeOutcome::NoRowsLeft => Vec::new(),
            MergeOutcome::Interrupted => return Ok(false),
        };

        let old: Vec<Entry> = files.iter().map(|file| file.entry).collect();
        self.replace_files(&old, new)?;
        Ok(true)
    }

    /// Merges the rows that `files` have in a time range into a new file, without those that `omit`
    /// names. Later files overwrite earlier ones. The new file has the journal number `seq`, and
    /// notes the numbers of the files that it `replaces`.
    pub fn merge_rows<'a>(
        &self,
        files: &[Arc<RowFile>],
        times: &RangeInclusive<i64>,
        seq: u64,
        replaces: Vec<u64>,
        omit: impl Fn(&Table) -> Option<OmittedRows<'a>>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<MergeOutcome, StoreError> {
        let mut parts = Vec::with_capacity(files.len());
        for file in files {
            parts.push(self.open_row_file(file)?);
        }
        let tables = layers_by_table(&parts);

        let mut is_complete = true;
        let entry = self.write_row_file(seq, replaces, |writer, output| {
            for (table, layers) in tables {
                let without = match omit(&table) {
                    Some(OmittedRows::All) => continue,
                    Some(OmittedRows::Some(without)) => Some(without),
                    None => None,
                };
                let drain = &mut |writer: &mut part::PartWriter| {
                    is_complete &= !interrupted();
                    if is_complete { output.drain(writer) } else { ControlFlow::Break(()) }
                };
                part::merge(writer, &table, layers, times, without.as_ref(), drain)
                    .map_err(table_error)?;
            }
            Ok(())
        })?;

        if !is_complete || self.is_abandoned() {
            // The file may lack rows. It was never listed, so no reader has it.
            if let Some(entry) = entry {
                RowFile::new(&self.dir, entry).remove();
            }
            return Ok(MergeOutcome::Interrupted);
        }
        Ok(entry.map_or(MergeOutcome::NoRowsLeft, MergeOutcome::Written))
    }
}

/// The tables of some files, ordered by name as a file stores them.
fn layers_by_table(parts: &[Arc<part::Part>]) -> Vec<TableLayers> {
    let mut by_id: BTreeMap<u32, TableLayers> = BTreeMap::new();
    for stored in parts.iter().flat_map(|part| part.tables()) {
        let table = stored.table();
        let (_, layers) = by_id.entry(table.id).or_insert_with(|| (table.clone(), Vec::new()));
        layers.push(Layer::Part(stored.clone()));
    }
    let mut tables: Vec<TableLayers> = by_id.into_values().collect();
    tables.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    tables
}

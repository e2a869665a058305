//! Merges row files into one, optionally without some rows.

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

impl Shared {
    /// Replaces several files by one, without some rows. Returns `false` if it was interrupted.
    pub fn rewrite_row_files<'a>(
        &self,
        files: &[Arc<RowFile>],
        omit: impl Fn(&Table) -> Option<OmittedRows<'a>>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<bool, StoreError> {
        let seq = files.iter().map(|file| file.entry.seq).max().unwrap_or_default();
        let numbers = files.iter().map(|file| file.entry.number).collect();
        let all = i64::MIN..=i64::MAX;
        let Some(entry) = self.merge_rows(files, &all, seq, numbers, omit, interrupted)? else {
            return Ok(false);
        };
        let old: Vec<Entry> = files.iter().map(|file| file.entry).collect();
        self.replace_files(&old, Vec::from_iter(entry))?;
        Ok(true)
    }

    /// Merges the rows of some files in a time range into an unlisted file, without some rows. Returns `None` if it was
    /// interrupted, and `Some(None)` if no rows are left.
    pub fn merge_rows<'a>(
        &self,
        files: &[Arc<RowFile>],
        times: &RangeInclusive<i64>,
        seq: u64,
        numbers: Vec<u64>,
        omit: impl Fn(&Table) -> Option<OmittedRows<'a>>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<Option<Option<Entry>>, StoreError> {
        let mut open = Vec::with_capacity(files.len());
        for file in files {
            open.push(file.open(&self.registry(), &self.cache)?);
        }
        let mut by_id: BTreeMap<u32, (Arc<Table>, Vec<Layer>)> = BTreeMap::new();
        for own in open.iter().flat_map(|part| part.tables()) {
            let table = own.table();
            let (_, layers) = by_id.entry(table.id).or_insert_with(|| (table.clone(), Vec::new()));
            layers.push(Layer::Part(own.clone()));
        }
        let mut tables: Vec<_> = by_id.into_values().collect();
        tables.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        let mut whole = true;
        let entry = self.write_row_file(seq, numbers, |writer, output| {
            for (table, layers) in tables {
                let without = match omit(&table) {
                    Some(OmittedRows::All) => continue,
                    Some(OmittedRows::Some(without)) => Some(without),
                    None => None,
                };
                let each = &mut |writer: &mut part::PartWriter| {
                    whole &= !interrupted();
                    if whole { output.drain(writer) } else { ControlFlow::Break(()) }
                };
                part::merge(writer, &table, layers, times, without.as_ref(), each)
                    .map_err(table_error)?;
            }
            Ok(())
        })?;
        if !whole || self.is_abandoned() {
            // The file is not listed.
            if let Some(entry) = entry {
                RowFile::new(&self.dir, entry).remove();
            }
            return Ok(None);
        }
        Ok(Some(entry))
    }
}

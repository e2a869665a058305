//! Splits files that span two volumes.
//!
//! A volume is a partition of old data that is offloaded file by file. A file that was written
//! before the volume began may have data from both sides of the volume's end time. Its halves keep
//! its journal number (seq), and so its place among overwrites.

use std::collections::HashSet;

use super::rewrite::MergeOutcome;
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Entry, FileKind};
use crate::rows::RowFile;
use crate::samples::{SampleFile, Sealed, encode_searchable, select};

impl Shared {
    /// The next file to split, and the time to split it at. It skips `excluded` files.
    pub fn next_split(&self, excluded: &HashSet<u64>) -> Option<(Entry, i64)> {
        let index = self.index.lock();
        let volumes = self.state.lock().tables.volumes.clone();
        let parts = index.listing.parts.iter().filter(|entry| !excluded.contains(&entry.number));
        parts.filter_map(|entry| Some((*entry, volumes.split_time(entry)?))).next()
    }

    /// Replaces a file by two: the data before a time, and the rest. The caller holds the rewrite
    /// lock.
    pub fn split_at(&self, entry: Entry, time: i64) -> Result<(), StoreError> {
        let halves = match entry.kind {
            FileKind::Tables => self.split_rows(entry, time),
            FileKind::Samples => self.split_samples(entry, time),
        }?;
        self.replace_files(&[entry], halves)
    }

    fn split_rows(&self, entry: Entry, time: i64) -> Result<Vec<Entry>, StoreError> {
        let file = self.find_row_file(entry).unwrap_or_else(|| RowFile::new(&self.dir, entry));
        let files = std::slice::from_ref(&file);

        let mut halves = Vec::new();
        for times in [i64::MIN..=time - 1, time..=i64::MAX] {
            let replaces = vec![entry.number];
            let merged = self.merge_rows(files, &times, entry.seq, replaces, |_| None, &|| false);
            let half = merged.and_then(MergeOutcome::into_file);
            halves.extend(half.inspect_err(|_| self.discard_files(&halves))?);
        }
        Ok(halves)
    }

    fn split_samples(&self, entry: Entry, time: i64) -> Result<Vec<Entry>, StoreError> {
        let file = SampleFile::open(&self.dir, entry, true)?;
        let block_bytes = self.options.block_bytes;
        let mut earlier: Vec<(u32, Sealed)> = Vec::new();
        let mut later: Vec<(u32, Sealed)> = Vec::new();
        for (position, block) in file.directory.blocks.iter().enumerate() {
            let series = block.series;
            let header = &block.header;
            if header.min_time >= time {
                later.push((series, file.copy(position)?));
            } else if header.max_time < time {
                earlier.push((series, file.copy(position)?));
            } else {
                // Only a block that spans the time has to be decoded.
                let plan = self.plan_of(series);
                let samples = file.rows(position, plan.as_deref())?;
                let before = select(&samples, series, header, |head, _| head.source_time < time);
                earlier.push((series, encode_searchable(&before, plan.as_deref(), block_bytes)));
                let after = select(&samples, series, header, |head, _| head.source_time >= time);
                later.push((series, encode_searchable(&after, plan.as_deref(), block_bytes)));
            }
        }

        let mut entries = Vec::new();
        for half in [&earlier, &later] {
            let written = self.write_samples(entry.seq, &[entry.number], half);
            entries.extend(written.inspect_err(|_| self.discard_files(&entries))?);
        }
        Ok(entries)
    }
}

//! Splits files that span two volumes.

use std::collections::HashSet;
use std::sync::Arc;

use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Entry, Kind};
use crate::rows::RowFile;
use crate::samples::{Plan, SampleFile, Sealed, encode_searchable, select};

impl Shared {
    /// The next file to split, and the time to split it at. It skips `excluded` files.
    pub fn next_split(&self, excluded: &HashSet<u64>) -> Option<(Entry, i64)> {
        let index = self.index.lock();
        let volumes = self.state.lock().tables.volumes.clone();
        let parts = index.listing.parts.iter().filter(|entry| !excluded.contains(&entry.number));
        parts.filter_map(|entry| Some((*entry, volumes.split_time(entry)?))).next()
    }

    /// Replaces a file by two: the data before a time, and the rest. The caller holds the rewrite lock.
    pub fn split_at(&self, entry: Entry, time: i64) -> Result<(), StoreError> {
        let halves = match entry.kind {
            Kind::Tables => self.split_rows(entry, time),
            Kind::Samples => self.split_samples(entry, time),
        }?;
        self.replace_files(&[entry], halves)
    }

    fn split_rows(&self, entry: Entry, time: i64) -> Result<Vec<Entry>, StoreError> {
        let parts = self.state.lock().tables.parts.clone();
        let file = parts.files.iter().find(|file| file.entry == entry).cloned();
        let file = file.unwrap_or_else(|| RowFile::new(&self.dir, entry));
        let mut halves = Vec::new();
        for times in [i64::MIN..=time - 1, time..=i64::MAX] {
            let (files, numbers) = (std::slice::from_ref(&file), vec![entry.number]);
            let half = self.merge_rows(files, &times, entry.seq, numbers, |_| None, &|| false);
            match half {
                Ok(Some(half)) => halves.extend(half),
                other => {
                    self.discard_files(&halves);
                    return Err(other.err().unwrap_or(StoreError::Closed));
                }
            }
        }
        Ok(halves)
    }

    fn split_samples(&self, entry: Entry, time: i64) -> Result<Vec<Entry>, StoreError> {
        let file = SampleFile::open(&self.dir, entry, true)?;
        let mut halves: [Vec<(u32, Sealed)>; 2] = Default::default();
        for (at, block) in file.directory.blocks.iter().enumerate() {
            let (series, header) = (block.series, &block.header);
            if header.max_time < time || header.min_time >= time {
                let half = usize::from(header.min_time >= time);
                halves[half].push((series, file.copy(at)?));
                continue;
            }
            let plan: Option<Arc<Plan>> = self.plan_of(series);
            let rows = file.rows(at, plan.as_deref())?;
            let is_late = |source: i64| source >= time;
            for (half, late) in halves.iter_mut().zip([false, true]) {
                let own =
                    select(&rows, series, header, |head, _| is_late(head.source_time) == late);
                let sealed = encode_searchable(&own, plan.as_deref(), self.options.block_bytes);
                half.push((series, sealed));
            }
        }
        let mut entries = Vec::new();
        for half in &halves {
            let written = self.write_samples(entry.seq, &[entry.number], half);
            entries.extend(written.inspect_err(|_| self.discard_files(&entries))?);
        }
        Ok(entries)
    }
}

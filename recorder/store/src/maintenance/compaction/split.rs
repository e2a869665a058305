//! Cutting files that reach beyond their volume in two.

use std::collections::HashSet;
use std::sync::Arc;

use crate::StoreError;
use crate::engine::shared::Shared;
use crate::index::{Entry, Kind};
use crate::rows::file::File;
use crate::samples::block::encode::{Sealed, encode};
use crate::samples::block::plan::Plan;
use crate::samples::file::SampleFile;
use crate::samples::merge::select;

impl Shared {
    /// The next file to cut, and where; those that are damaged are left alone.
    pub fn next_cut(&self, apart: &HashSet<u64>) -> Option<(Entry, i64)> {
        let index = self.index.lock();
        let volumes = self.state.lock().tables.volumes.clone();
        let parts = index.listing.parts.iter().filter(|entry| !apart.contains(&entry.number));
        parts.filter_map(|entry| Some((*entry, volumes.cut(entry)?))).next()
    }

    /// Puts two files in the place of one: what is before a time, and the rest. The caller sees to it that nobody else
    /// changes files meanwhile.
    pub fn cut_at(&self, entry: Entry, time: i64) -> Result<(), StoreError> {
        let halves = match entry.kind {
            Kind::Tables => self.cut_rows(entry, time),
            Kind::Samples => self.cut_samples(entry, time),
        }?;
        self.publish(
            |listing| {
                listing.parts.retain(|other| *other != entry);
                listing.parts.extend(halves);
            },
            |_| {},
        )
    }

    fn cut_rows(&self, entry: Entry, time: i64) -> Result<Vec<Entry>, StoreError> {
        let parts = self.state.lock().tables.parts.clone();
        let file = parts.files.iter().find(|file| file.entry == entry).cloned();
        let file = file.unwrap_or_else(|| File::new(&self.dir, entry));
        let mut halves = Vec::new();
        for times in [i64::MIN..=time - 1, time..=i64::MAX] {
            let (files, numbers) = (std::slice::from_ref(&file), vec![entry.number]);
            let half = self.join_rows(files, &times, entry.seq, numbers, |_| None, &|| false);
            match half {
                Ok(Some(half)) => halves.extend(half),
                other => {
                    self.discard(&halves);
                    return Err(other.err().unwrap_or(StoreError::Closed));
                }
            }
        }
        Ok(halves)
    }

    fn cut_samples(&self, entry: Entry, time: i64) -> Result<Vec<Entry>, StoreError> {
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
                half.push((series, encode(&own, plan.as_deref())));
            }
        }
        let mut entries = Vec::new();
        for half in &halves {
            let blocks: Vec<_> = half.iter().map(|(series, sealed)| (*series, sealed)).collect();
            let written = self.write_samples(entry.seq, &[entry.number], &blocks);
            entries.extend(written.inspect_err(|_| self.discard(&entries))?);
        }
        Ok(entries)
    }
}

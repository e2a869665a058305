//! Divides encoded blocks of samples among new sample files.
//!
//! Retention removes whole files. So blocks share a file only if their topics are kept equally
//! long, and if they are close in time.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::Duration;

use super::sample_writer::SampleFileWriter;
use super::shared::Shared;
use crate::base::{DAY, StoreError};
use crate::catalog::Named;
use crate::index::Entry;
use crate::samples::Sealed;

/// Blocks further apart than this get separate files, except in a compaction.
const MAX_GAP_NS: i64 = 32 * DAY;

/// A block with the id of its series.
type SeriesBlock<'a> = (u32, &'a Sealed);

impl Shared {
    /// Writes blocks, each with its series, to files durably, without listing them in the index.
    /// `seq` is the last journal number that may be in them, and `replaces` has the numbers of the
    /// files that they succeed.
    pub fn write_samples(
        &self,
        seq: u64,
        replaces: &[u64],
        blocks: &[(u32, impl Borrow<Sealed>)],
    ) -> Result<Vec<Entry>, StoreError> {
        let mut names: BTreeMap<u32, Named> = BTreeMap::new();
        for (series, _) in blocks {
            names.entry(*series).or_insert_with(|| self.state.lock().topics.named(*series));
        }

        let retention = self.retention();
        let mut by_max_age: BTreeMap<Option<Duration>, Vec<SeriesBlock<'_>>> = BTreeMap::new();
        for (series, block) in blocks {
            let max_age = retention.age(&names[series].name);
            by_max_age.entry(max_age).or_default().push((*series, block.borrow()));
        }

        let mut entries = Vec::new();
        for mut blocks in by_max_age.into_values() {
            blocks.sort_by_key(|(_, block)| block.header.min_time);
            let groups = if replaces.is_empty() { split_at_gaps(blocks) } else { vec![blocks] };
            for group in groups {
                let written = self.write_sample_file(seq, replaces, &names, group);
                entries.push(written.inspect_err(|_| self.discard_files(&entries))?);
            }
        }
        Ok(entries)
    }

    fn write_sample_file(
        &self,
        seq: u64,
        replaces: &[u64],
        names: &BTreeMap<u32, Named>,
        mut blocks: Vec<SeriesBlock<'_>>,
    ) -> Result<Entry, StoreError> {
        blocks.sort_by_key(|(series, block)| {
            (*series, block.header.min_time, block.header.first_seq)
        });
        let mut series_ids: Vec<u32> = blocks.iter().map(|(series, _)| *series).collect();
        series_ids.dedup();
        let series = series_ids.iter().map(|id| names[id].clone()).collect();

        let mut file = SampleFileWriter::create(self)?;
        for (series, sealed) in blocks {
            file.add(series, sealed)?;
        }
        file.finish(seq, replaces.to_vec(), series)
    }
}

/// Begins a new group after each gap of more than [`MAX_GAP_NS`]. The blocks ascend by their first
/// time.
fn split_at_gaps(blocks: Vec<SeriesBlock<'_>>) -> Vec<Vec<SeriesBlock<'_>>> {
    let mut groups: Vec<Vec<SeriesBlock<'_>>> = Vec::new();
    let mut last_time = i64::MIN;
    for (series, block) in blocks {
        let is_close = block.header.min_time <= last_time.saturating_add(MAX_GAP_NS);
        match groups.last_mut() {
            Some(group) if is_close => group.push((series, block)),
            _ => groups.push(vec![(series, block)]),
        }
        last_time = last_time.max(block.header.max_time);
    }
    groups
}

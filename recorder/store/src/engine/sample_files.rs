//! Writes blocks to sample files. Topics with equal retention share a file, unless they are far apart in time.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::Duration;

use super::sample_writer::SampleFileWriter;
use super::shared::Shared;
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::Entry;
use crate::samples::Sealed;

/// Blocks further apart than this get separate files, except in a compaction.
const MAX_GAP_NS: i64 = 32 * 86_400_000_000_000;

impl Shared {
    /// Writes blocks, each with its series, to files durably, without listing them.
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
        let mut classes: BTreeMap<Option<Duration>, Vec<usize>> = BTreeMap::new();
        for (at, (series, _)) in blocks.iter().enumerate() {
            let age = retention.age(&names[series].name);
            classes.entry(age).or_default().push(at);
        }
        let mut entries = Vec::new();
        for mut own in classes.into_values() {
            own.sort_by_key(|at| blocks[*at].1.borrow().header.min_time);
            let mut end = i64::MIN;
            let mut groups: Vec<Vec<usize>> = Vec::new();
            for at in own {
                let header = &blocks[at].1.borrow().header;
                match groups.last_mut() {
                    Some(group)
                        if !replaces.is_empty()
                            || header.min_time <= end.saturating_add(MAX_GAP_NS) =>
                    {
                        group.push(at);
                    }
                    _ => groups.push(vec![at]),
                }
                end = end.max(header.max_time);
            }
            for group in groups {
                let own = group.iter().map(|at| (blocks[*at].0, blocks[*at].1.borrow())).collect();
                let written = self.write_sample_file(seq, replaces, &names, own);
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
        mut blocks: Vec<(u32, &Sealed)>,
    ) -> Result<Entry, StoreError> {
        blocks.sort_by_key(|(series, it)| (*series, it.header.min_time, it.header.first_seq));
        let series =
            blocks.chunk_by(|a, b| a.0 == b.0).map(|own| names[&own[0].0].clone()).collect();
        let mut file = SampleFileWriter::create(self)?;
        for (series, sealed) in blocks {
            file.add(series, sealed)?;
        }
        file.finish(seq, replaces.to_vec(), series)
    }
}

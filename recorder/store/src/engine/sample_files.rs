//! Writes blocks to sample files. Topics with equal retention share a file, unless they are far apart in time.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::Duration;

use super::shared::Shared;
use crate::base::StoreError;
use crate::index::{Entry, Kind};
use crate::samples::{Sealed, image};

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
        let names: Vec<_> = {
            let state = self.state.lock();
            blocks.iter().map(|(series, _)| state.topics.named(*series)).collect()
        };
        let retention = self.state.lock().tables.keep.clone();
        let mut classes: BTreeMap<Option<Duration>, Vec<usize>> = BTreeMap::new();
        for (at, name) in names.iter().enumerate() {
            let age = retention.age(&name.name);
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
                let series = group.iter().map(|at| names[*at].clone()).collect();
                let own: Vec<_> =
                    group.iter().map(|at| (blocks[*at].0, blocks[*at].1.borrow())).collect();
                let rows = own.iter().map(|(_, sealed)| u64::from(sealed.header.count)).sum();
                let (bytes, times) = image(seq, replaces.to_vec(), series, own);
                let written = self.write_file(Kind::Samples, seq, rows, times, &bytes);
                entries.push(written.inspect_err(|_| self.discard(&entries))?);
            }
        }
        Ok(entries)
    }
}

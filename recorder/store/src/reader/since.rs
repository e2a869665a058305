//! Finds the samples that are newer than a rollup.

use super::StoreReader;
use super::scan::{Range, shard_chunks, shards_in};
use crate::base::StoreError;
use crate::index::Rollup;
use crate::samples::SampleSource;
use crate::samples::block::decode;

/// Skips damage, which reading the samples reports.
fn skip_damage(times: Result<Vec<i64>, StoreError>) -> Result<Vec<i64>, StoreError> {
    match times {
        Err(StoreError::Damaged { .. }) => Ok(Vec::new()),
        times => times,
    }
}

impl StoreReader {
    /// Calls `take` with source times of a topic's samples and the time from which they count: all samples that are newer than the
    /// rollup, and others from `open` on. Samples in a block with newer ones count as newer.
    pub(crate) fn times_since(
        &self,
        topic: &str,
        rollup: &Rollup,
        open: i64,
        take: &mut dyn FnMut(&[i64], i64),
    ) -> Result<(), StoreError> {
        let snapshot = &self.snapshot;
        let series = snapshot.series_of(topic, None);
        if matches!(rollup.through, 0 | u64::MAX) {
            // Nothing has been added to shards since files took their place.
            let range = Range::new(None, Some(rollup.until));
            for shard in shards_in(snapshot, &series, range) {
                for chunk in shard_chunks(snapshot, &shard, &series, range)? {
                    take(
                        &skip_damage(chunk.times())?,
                        if rollup.through == 0 { i64::MIN } else { open },
                    );
                }
            }
        }
        let own = snapshot.files.iter().cloned().map(SampleSource::Local);
        let remote = snapshot.remote_files.iter().cloned().map(SampleSource::Remote);
        for stored in own.chain(remote) {
            let entry = *stored.entry();
            if rollup.since(entry.seq, (entry.min, entry.max), open).is_none() {
                continue;
            }
            let file = stored.open()?;
            for block in series.iter().flat_map(|series| file.directory.of(*series)) {
                let header = &file.directory.blocks[block].header;
                let times = (header.min_time, header.max_time);
                // The seqs in a remote file are those of another store.
                let seq = if matches!(stored, SampleSource::Remote(_)) {
                    entry.seq
                } else {
                    header.last_seq
                };
                if let Some(from) = rollup.since(seq, times, open) {
                    let times = file.read(block, |block, data| decode::times(&block.header, data));
                    take(&skip_damage(times)?, from);
                }
            }
        }
        for series in series {
            let tail = snapshot.tail.range((series, i64::MIN)..=(series, i64::MAX));
            for (_, samples) in tail {
                let known = samples.partition_point(|sample| sample.seq <= rollup.through);
                let (known, new) = samples.split_at(known);
                let known = if open == i64::MAX { &[] } else { known };
                for (samples, from) in [(known, open), (new, i64::MIN)] {
                    let times = samples.iter().map(|one| one.sample.info.source_time);
                    take(&times.collect::<Vec<_>>(), from);
                }
            }
        }
        Ok(())
    }
}

//! What came after some moment.

use super::StoreReader;
use super::scan::{Range, sealed_chunks, shards_in};
use crate::StoreError;
use crate::index::rollup::Rollup;
use crate::samples::block::decode;
use crate::samples::remote::Stored;

/// Passes over what is damaged: whoever reads the samples is told.
fn unharmed(times: Result<Vec<i64>, StoreError>) -> Result<Vec<i64>, StoreError> {
    match times {
        Err(StoreError::Damaged { .. }) => Ok(Vec::new()),
        times => times,
    }
}

impl StoreReader {
    /// Hands over source times, ns since the Unix epoch, of a topic's samples, and from which on they are meant: of those that came
    /// later than what a rollup has all, of others from `open` on. Others that lie in a block with later ones count as later.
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
                for chunk in sealed_chunks(snapshot, &shard, &series, range)? {
                    take(
                        &unharmed(chunk.times())?,
                        if rollup.through == 0 { i64::MIN } else { open },
                    );
                }
            }
        }
        let own = snapshot.files.iter().cloned().map(Stored::Here);
        let lent = snapshot.borrowed.iter().cloned().map(Stored::Lent);
        for stored in own.chain(lent) {
            let entry = *stored.entry();
            if rollup.since(entry.seq, (entry.min, entry.max), open).is_none() {
                continue;
            }
            let file = stored.open()?;
            for block in series.iter().flat_map(|series| file.directory.of(*series)) {
                let header = &file.directory.blocks[block].header;
                let times = (header.min_time, header.max_time);
                // What is lent has seqs of somebody else.
                let seq =
                    if matches!(stored, Stored::Lent(_)) { entry.seq } else { header.last_seq };
                if let Some(from) = rollup.since(seq, times, open) {
                    let times = file.read(block, |block, data| decode::times(&block.header, data));
                    take(&unharmed(times)?, from);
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

//! Finds the times of the samples that a rollup lacks, so that their windows can be aggregated
//! again.
//!
//! A *rollup* is a table of aggregates over windows of time. It includes the samples up to a
//! sequence number of the journal (*seq*), which is [`Rollup::through`]. Later samples are *newer*
//! than the rollup, whatever their times.

use std::sync::Arc;

use super::StoreReader;
use super::range::TimeRange;
use super::scan::{v1_env_chunks, v1_envs_in};
use super::snapshot::{Snapshot, TailSample};
use crate::base::StoreError;
use crate::index::Rollup;
use crate::samples::SampleSource;
use crate::samples::block::decode;

impl StoreReader {
    /// Calls `take` with source times of a topic's samples and the time from which they count: all
    /// samples that are newer than the rollup, and others from `open_from` on. Samples in a block
    /// with newer ones count as newer.
    pub(crate) fn times_since(
        &self,
        topic: &str,
        rollup: &Rollup,
        open_from: i64,
        take: &mut dyn FnMut(&[i64], i64),
    ) -> Result<(), StoreError> {
        let snapshot = &self.snapshot;
        let series = &snapshot.series_of(topic, None);
        let mut search = TimeSearch { snapshot, series, rollup, open_from, take };
        search.in_v1_envs()?;
        search.in_files()?;
        search.in_tail();
        Ok(())
    }
}

/// The arguments of [`StoreReader::times_since`].
struct TimeSearch<'a> {
    snapshot: &'a Arc<Snapshot>,
    series: &'a [u32],
    rollup: &'a Rollup,
    open_from: i64,
    take: &'a mut dyn FnMut(&[i64], i64),
}

impl TimeSearch<'_> {
    /// Searches the LMDB environments of format 1.
    fn in_v1_envs(&mut self) -> Result<(), StoreError> {
        let from = match self.rollup.through {
            // The rollup is empty, so all samples are newer.
            0 => i64::MIN,
            // No sample is newer: the caller selects by time alone.
            u64::MAX => self.open_from,
            // Nothing has been added to v1 environments since files took their place.
            _ => return Ok(()),
        };

        let range = TimeRange::new(None, Some(self.rollup.until));
        for v1_env in v1_envs_in(self.snapshot, self.series, range) {
            for chunk in v1_env_chunks(self.snapshot, &v1_env, self.series, range)? {
                (self.take)(&skip_damage(chunk.times())?, from);
            }
        }
        Ok(())
    }

    fn in_files(&mut self) -> Result<(), StoreError> {
        for stored in self.snapshot.sample_files() {
            let entry = *stored.entry();
            if self.rollup.since(entry.seq, (entry.min, entry.max), self.open_from).is_none() {
                continue;
            }

            let file = stored.open()?;
            for block in self.series.iter().flat_map(|series| file.directory.of(*series)) {
                let header = &file.directory.blocks[block].header;
                let times = (header.min_time, header.max_time);
                let seq = match stored {
                    SampleSource::Local(_) => header.last_seq,
                    // The seqs in a remote file are those of another store.
                    SampleSource::Remote(_) => entry.seq,
                };
                if let Some(from) = self.rollup.since(seq, times, self.open_from) {
                    let times = file.read(block, |block, data| decode::times(&block.header, data));
                    (self.take)(&skip_damage(times)?, from);
                }
            }
        }
        Ok(())
    }

    /// Searches the samples that only the journal has.
    fn in_tail(&mut self) {
        for &series in self.series {
            for samples in self.snapshot.tail_of(series, None) {
                let first_newer =
                    samples.partition_point(|sample| sample.seq <= self.rollup.through);
                let (older, newer) = samples.split_at(first_newer);
                // With this bound, the caller asks only for newer samples.
                let older = if self.open_from == i64::MAX { &[] } else { older };

                (self.take)(&source_times(older), self.open_from);
                (self.take)(&source_times(newer), i64::MIN);
            }
        }
    }
}

fn source_times(samples: &[TailSample]) -> Vec<i64> {
    samples.iter().map(|tail| tail.sample.info.source_time).collect()
}

/// Skips damage, which reading the samples reports.
fn skip_damage(times: Result<Vec<i64>, StoreError>) -> Result<Vec<i64>, StoreError> {
    match times {
        Err(StoreError::Damaged { .. }) => Ok(Vec::new()),
        times => times,
    }
}

//! The step of recovery that replays the journal into the sample buffers and the memtable.
//!
//! A record is skipped if its sequence number (*seq*) shows that a data file has it already. Damage
//! is reported, and the replay continues after it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::{Registry, wire};

use super::coverage::SegmentContents;
use super::report::Recovery;
use super::segments::StoredSegment;
use crate::base::{Problem, StoreError, StoreOptions};
use crate::catalog::Catalog;
use crate::index::Listing;
use crate::journal::record::{Record, SampleHead};
use crate::journal::segment::{self, HEADER, SegmentHeader, Walk};
use crate::rows::TableState;
use crate::samples::SampleBuffers;
use crate::v1::{V1EnvKey, WatermarkCache, period_of};

/// The remedy for a header or a record that cannot be used.
const DAMAGED_JOURNAL: &str = "the records around it were recovered; the segment is kept as \
     *.damaged for inspection, check the disk";

/// What a replay consults, and the state that it fills.
pub struct JournalReplay<'a> {
    pub options: &'a StoreOptions,
    pub catalog: &'a Catalog,
    pub listing: &'a Listing,
    pub registry: &'a Registry,
    /// The time that an LMDB environment of format 1 covers.
    pub period_ns: i64,
    /// The seq up to which each series is in each such v1 environment.
    pub v1_watermarks: WatermarkCache<'a>,
    pub tables: &'a mut TableState,
    pub samples: &'a mut SampleBuffers,
    pub report: &'a mut Recovery,
}

pub struct ReplayOutcome {
    /// The last seq that the journal holds, or 0 if it has no records.
    pub last_seq: u64,
    /// The segments that have a damaged header, or have lost records.
    pub damaged: Vec<PathBuf>,
}

impl JournalReplay<'_> {
    /// Replays all segments, and leaves them synced and without torn writes.
    pub fn run(mut self, segments: &[StoredSegment]) -> Result<ReplayOutcome, StoreError> {
        let mut damaged = Vec::new();
        let mut last_seq = 0;
        for (i, segment) in segments.iter().enumerate() {
            let path = &segment.file.path;
            match &segment.head {
                SegmentHeader::Good { .. } => {}
                SegmentHeader::Short => {
                    self.report.torn_bytes += segment.bytes()?.len() as u64;
                    continue;
                }
                // The records have checksums of their own, so they are replayed all the same.
                SegmentHeader::Bad(what) => {
                    self.report_damage(path, 0, what.clone());
                    damaged.push(path.clone());
                }
            }

            let seq_before = last_seq.max(segment.file.first_seq.saturating_sub(1));
            let next_follows = segments.get(i + 1).and_then(StoredSegment::follows);
            let walk = self.replay_segment(segment, seq_before, next_follows)?;
            // The next segment has to follow the last record. In a segment without records,
            // `walk.last_seq` only comes from the file's name.
            if walk.last_seq > seq_before {
                last_seq = walk.last_seq;
            }

            if !walk.damage.is_empty() {
                damaged.push(path.clone());
            }
            for damage in &walk.damage {
                self.report.problems.push(Problem::journal(path, damage));
            }
            self.report.torn_bytes += walk.torn;
            truncate_and_sync(self.options, path, &walk)?;
        }
        Ok(ReplayOutcome { last_seq, damaged })
    }

    /// Replays the records after `seq_before`, up to the seq that the next segment follows.
    fn replay_segment(
        &mut self,
        segment: &StoredSegment,
        seq_before: u64,
        next_follows: Option<u64>,
    ) -> Result<Walk, StoreError> {
        let path = &segment.file.path;
        let bytes = segment.bytes()?;
        // A walk cannot be stopped, so the first error is kept until its end.
        let mut result = Ok(());
        let walk =
            segment::walk(
                &bytes,
                HEADER,
                seq_before,
                next_follows,
                |offset, record| match record {
                    Record::Rows { seq, batch } => self.replay_rows(path, offset, seq, batch),
                    Record::Sample { head, payload } if result.is_ok() => {
                        result = self.replay_sample(path, offset, &head, payload);
                    }
                    _ => {}
                },
            );
        result?;
        Ok(walk)
    }

    fn replay_rows(&mut self, path: &Path, offset: u64, seq: u64, batch: &[u8]) {
        if seq <= self.listing.last_row_seq {
            self.report.skipped += 1;
            return;
        }

        match wire::get(batch, self.registry) {
            Ok(runs) => {
                let runs = runs.into_iter().map(|(table, run)| (table, Arc::new(run)));
                self.tables.add(seq, runs.collect());
                // The journal does not record whether these rows were replicated, so assume that
                // only this recorder has them.
                Arc::make_mut(&mut self.tables.active).is_own = true;
                self.report.replayed += 1;
            }
            Err(what) => self.report_damage(path, offset, what),
        }
    }

    /// Fails only if an LMDB environment of format 1 is unreadable.
    fn replay_sample(
        &mut self,
        path: &Path,
        offset: u64,
        head: &SampleHead,
        payload: &[u8],
    ) -> Result<(), StoreError> {
        let series = self.catalog.series.get(head.series as usize);
        let Some(series) = series.filter(|series| !series.is_lost()) else {
            let what = format!(
                "journal seq {} is of series {}, which the catalog lacks",
                head.seq, head.series
            );
            self.report_damage(path, offset, what);
            return Ok(());
        };

        if head.seq <= self.listing.last_sample_seq || self.is_in_v1_env(head, &series.point)? {
            self.report.skipped += 1;
        } else {
            let block_bytes = self.options.block_bytes;
            self.samples.push(&self.tables.volumes, block_bytes, head, payload, |_| None);
            self.report.replayed += 1;
        }
        Ok(())
    }

    fn is_in_v1_env(&mut self, head: &SampleHead, point: &str) -> Result<bool, StoreError> {
        let v1_env = V1EnvKey {
            period: period_of(head.source_time, self.period_ns),
            partition: self.options.partition.name(point).into(),
        };
        Ok(head.seq <= self.v1_watermarks.get(v1_env, head.series)?)
    }

    fn report_damage(&mut self, path: &Path, offset: u64, what: impl Into<String>) {
        self.report.problems.push(Problem::new(path, offset, what, DAMAGED_JOURNAL));
    }
}

/// Truncates a torn tail and syncs the rest before it counts as acknowledged: the crash may have
/// come between a write and its fdatasync.
fn truncate_and_sync(options: &StoreOptions, path: &Path, walk: &Walk) -> Result<(), StoreError> {
    let mut file = options.files.open(path).map_err(StoreError::io(path, "open"))?;
    if walk.torn > 0 {
        file.truncate(walk.end).map_err(StoreError::io(path, "truncate"))?;
    }
    if options.fsync {
        file.sync().map_err(StoreError::io(path, "sync"))?;
    }
    Ok(())
}

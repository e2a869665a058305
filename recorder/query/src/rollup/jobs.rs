//! Builds the due windows of one rollup, and writes them to the store.
//!
//! A *job* covers consecutive windows of one *source*, a topic or table. Jobs run optimistically:
//! an *attempt* notes the store's state, its *basis*, and computes from a snapshot. If rows were
//! deleted meanwhile, or another recorder has written rollups, the store refuses the result and the
//! attempt is repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_influxql::SourceError;
use tidewire_memory::Share as MemoryShare;
use tidewire_store::replication::shards::Share;
use tidewire_store::rollups::{Basis, Built, Ranges};
use tidewire_store::{Batch, Rollup, Store, StoreError, TableName, Tables};

use super::diff::{DiffResult, Flush, RollupDiff, StaleWindow};
use super::failures::BuildFailures;
use crate::source::{LazyCatalog, OpenStore, TableId};

/// A batch is written once it has this many rows.
const BATCH_ROWS: usize = 1 << 14;

/// An attempt begins no further job after this time. A long one would seldom pass between two
/// deletions.
const MAX_ATTEMPT_TIME: Duration = Duration::from_millis(500);

/// How often in a row an attempt is repeated, before the remaining jobs are left to the next run.
const MAX_RETRIES: usize = 20;

/// The memory for prefetched samples.
const PREFETCH_MEMORY: MemoryShare = MemoryShare::one_in(16).at_most(64 << 20);

pub(super) struct BuildJob {
    /// The index of the job's source in [`JobRunner::outcomes`].
    pub outcome: usize,
    pub table: TableId,
    pub times: Range<i64>,
}

pub(super) struct JobRunner<'a> {
    pub open: &'a OpenStore,
    pub rollup: &'a Rollup,
    pub stopping: &'a AtomicBool,
    pub failures: &'a mut BuildFailures,
    /// What to tell the store of each source. All jobs count as done until they turn out not to be.
    pub outcomes: &'a mut [(TableName, Built)],
}

enum AttemptResult {
    /// This many jobs have been written, or have failed and are left to a later run.
    Finished(usize),
    Repeat,
}

impl JobRunner<'_> {
    /// Runs the jobs in order. Returns how many rows were written.
    pub fn run(mut self, mut jobs: &[BuildJob]) -> Result<u64, StoreError> {
        let store = &*self.open.store;
        let mut rows_written = 0;
        let mut retries = 0;
        while !jobs.is_empty() && !self.stopping.load(Ordering::Relaxed) {
            // The basis comes first, so that the attempt's snapshots have all rows up to it.
            let mut writer = RollupWriter { store, basis: store.rollup_basis()?, rows_written: 0 };
            let result = self.attempt(jobs, &mut writer)?;
            rows_written += writer.rows_written;
            match result {
                AttemptResult::Finished(count) => {
                    jobs = &jobs[count..];
                    retries = 0;
                }
                AttemptResult::Repeat if retries < MAX_RETRIES => retries += 1,
                AttemptResult::Repeat => break,
            }
        }

        for job in jobs {
            self.leave_dirty(job);
        }
        Ok(rows_written)
    }

    /// Runs jobs until they have filled a batch or used up the time.
    fn attempt(
        &mut self,
        jobs: &[BuildJob],
        writer: &mut RollupWriter<'_>,
    ) -> Result<AttemptResult, StoreError> {
        let store = &*self.open.store;
        let began = Instant::now();
        let mut batch = store.batch();
        let tables = store.between_deletions(|| store.tables());
        // IMPORTANT: after the snapshot, so that the map is as new as all its rows.
        let cuts = owner_changes(store)?;

        let mut finished = 0;
        for job in jobs {
            let flush: &mut Flush<'_> = &mut |batch| {
                if batch.len() < BATCH_ROWS { Ok(true) } else { Ok(writer.write(batch)?) }
            };
            let built = self.build(job, &tables, &cuts, &mut batch, flush);

            let (source, outcome) = &mut self.outcomes[job.outcome];
            match built {
                Ok(None) => return Ok(AttemptResult::Repeat),
                // Overwriting cannot clear a value, so such windows are deleted and built anew.
                Ok(Some(diff)) if !diff.stale.is_empty() => {
                    // The deletion outdates this attempt, so the earlier jobs are written first.
                    let keeps_earlier = finished > 0 && writer.write(&mut batch)?;
                    let target = self.rollup.table(source);
                    store.with_series_numbers(|| remove_stale(store, &target, diff.stale))?;
                    return Ok(if keeps_earlier {
                        AttemptResult::Finished(finished)
                    } else {
                        AttemptResult::Repeat
                    });
                }
                Ok(Some(diff)) => {
                    outcome.inexact = outcome.inexact.union(&diff.inexact.into_iter().collect());
                }
                Err(error) => {
                    self.failures.record(source, error);
                    self.leave_dirty(job);
                }
            }
            finished += 1;
            let is_enough = writer.rows_written > 0 || began.elapsed() >= MAX_ATTEMPT_TIME;
            if is_enough || self.stopping.load(Ordering::Relaxed) {
                break;
            }
        }

        let is_accepted = writer.write(&mut batch)?;
        Ok(if is_accepted { AttemptResult::Finished(finished) } else { AttemptResult::Repeat })
    }

    /// Adds the changed windows of a job to `batch`. Returns `None` if `flush` was refused.
    fn build(
        &self,
        job: &BuildJob,
        tables: &Tables,
        cuts: &BTreeSet<i64>,
        batch: &mut Batch,
        flush: &mut Flush<'_>,
    ) -> Result<Option<DiffResult>, SourceError> {
        let (source, _) = &self.outcomes[job.outcome];
        let mut catalogs = LazyCatalog::new(tables);
        let catalog = catalogs.containing(&job.table, self.open)?;
        // A topic has a snapshot of its own, and the marks must be those of the same snapshot.
        let tables = catalog.store();

        let source_is_gone = || Ok(Some(DiffResult::default()));
        let Some(table) = catalog.open(&job.table) else { return source_is_gone() };
        let Some(rows) = table.series(PREFETCH_MEMORY.bytes())? else { return source_is_gone() };
        let Some(marks) = tables.marks().get(source) else { return source_is_gone() };

        let expired = if self.open.store.is_replicated() && tables.is_away(&job.times) {
            // Another recorder may have evicted rows for lack of space.
            Ranges::all()
        } else {
            // Earlier releases recorded expiry as one time for all tables: `fixed`.
            marks.gone().union(&(i64::MIN..self.rollup.fixed).into())
        };
        let every = self.rollup.every;
        let target = &self.rollup.table(source);
        let diff = RollupDiff {
            rows: &*rows,
            catalog,
            target,
            every,
            times: job.times.clone(),
            expired,
            cuts,
        };
        let Some(mut result) = diff.build(batch, flush)? else { return Ok(None) };

        // SQL counts all samples of one series and instant, and rollups the last one.
        for (start, count) in table.sql_row_counts(self.rollup, &job.times)? {
            if result.counts.get(&start) != Some(&count) {
                result.inexact.push(start..start.saturating_add(every));
            }
        }
        Ok(Some(result))
    }

    fn leave_dirty(&mut self, job: &BuildJob) {
        let (_, outcome) = &mut self.outcomes[job.outcome];
        let times = Ranges::from(job.times.clone());
        outcome.done = outcome.done.minus(&times);
        outcome.due = outcome.due.union(&times);
    }
}

/// Writes the batches of one attempt.
struct RollupWriter<'a> {
    store: &'a Store,
    basis: Basis,
    rows_written: u64,
}

impl RollupWriter<'_> {
    /// Writes a batch and empties it. Returns `false` if the store refuses it as outdated.
    fn write(&mut self, batch: &mut Batch) -> Result<bool, StoreError> {
        let rows = batch.len() as u64;
        if rows == 0 {
            return Ok(true);
        }
        let batch = std::mem::replace(batch, self.store.batch());
        let is_accepted = self.store.write_rollups(batch, &mut self.basis)?;
        if is_accepted {
            self.rows_written += rows;
        }
        Ok(is_accepted)
    }
}

/// The times at which the owners of rows change, if the recording is a share of a cluster.
fn owner_changes(store: &Store) -> Result<BTreeSet<i64>, StoreError> {
    let share = Share::read(store.dir())?;
    Ok(share.map(|share| share.map.cuts()).unwrap_or_default())
}

/// Deletes some windows from a rollup's table. The series must keep their numbers meanwhile.
fn remove_stale(
    store: &Store,
    target: &TableName,
    stale: Vec<StaleWindow>,
) -> Result<(), StoreError> {
    let tables = store.tables();
    let mut series_by_start: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
    for StaleWindow { start, tags } in stale {
        let Some(view) = tables.view(target, &(start..=start))? else { continue };
        let series = view.all_series().find(tags.iter().map(|(tag, value)| (&**tag, &**value)));
        series_by_start.entry(start).or_default().extend(series);
    }

    for (start, series) in series_by_start {
        store.delete(target, &series, &(start..=start))?;
    }
    Ok(())
}

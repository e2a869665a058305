//! Compaction, and the maintenance thread that runs it together with retention.

mod deferred;
pub mod full;
pub mod picker;
pub mod rewrite;
mod split;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_memory::Charge;

use super::retention::RetentionMemo;
use crate::base::{StoreError, Work};
use crate::engine::Shared;
use crate::index::{Entry, Kind, Volumes};
use crate::rows::{RowFile, TableState};
use crate::samples::{MergeSizes, SampleFile, merge_blocks};
use picker::{Candidate, MAX_FILE_ROWS, MergeThreshold, bystanders, pick, shortlist};

/// How often an idle thread checks for work.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// Background compression waits until no block has been deferred for this long. Until then the store needs the cores and the disk.
const CALM_INTERVAL: Duration = Duration::from_millis(500);

/// The limit for a merged sample file, which is built in memory, and the fraction of the memory budget that it may take.
const MAX_SAMPLE_FILE_BYTES: u64 = 128 << 20;
const BUDGET_FRACTION: u64 = 4;

pub struct Compactor {
    shared: Arc<Shared>,
    /// Files that are not compacted, because one of them is damaged.
    excluded: HashSet<u64>,
    pub threshold: MergeThreshold,
    /// Whether recording comes first: deferred compression waits while the store is behind, and fast series are not ordered by instance.
    awaits_calm: bool,
}

impl Compactor {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            excluded: HashSet::new(),
            threshold: MergeThreshold::BACKGROUND,
            awaits_calm: false,
        }
    }

    /// The body of the maintenance thread.
    pub fn run_maintenance_thread(shared: Arc<Shared>) {
        let mut this = Self { awaits_calm: true, ..Self::new(shared.clone()) };
        let mut memo = RetentionMemo::default();
        while !this.is_stopping() && shared.simulated_clock.is_none() {
            shared.save_late_rows();
            shared.save_steady_clock(false);
            let work = shared.rewrite_lock.background();
            let step = this.compact_step();
            let has_failed = step.is_err();
            shared.activity.note_outcome(Work::Compaction, step.as_ref().err());
            let merged = step.unwrap_or_else(|error| {
                tracing::error!(%error, "compaction failed and will be retried");
                false
            });
            let expiry = shared.expire(&mut memo);
            shared.activity.note_outcome(Work::Expiry, expiry.as_ref().err());
            if let Err(error) = expiry {
                tracing::error!(%error, "retention failed and will be retried");
            }
            drop(work);
            if !merged {
                let mut state = shared.state.lock();
                let has_work = !state.deferred.is_empty() && !has_failed;
                let interval = if has_work { CALM_INTERVAL } else { IDLE_INTERVAL };
                if !state.closing {
                    shared.wake_maintenance.wait_for(&mut state, interval);
                }
            }
        }
        if !shared.is_abandoned() {
            shared.save_late_rows();
            shared.save_steady_clock(true);
        }
    }

    /// Compacts until no files are worth merging, then applies retention.
    pub fn maintain(mut self) -> Result<(), StoreError> {
        let shared = self.shared.clone();
        let _work = shared.rewrite_lock.background();
        while self.compact_step()? {}
        shared.expire(&mut RetentionMemo::default())
    }

    /// Splits one file, compresses one and merges one set of each kind, if needed. The caller holds the rewrite lock.
    pub fn compact_step(&mut self) -> Result<bool, StoreError> {
        let split = self.split()?;
        let merged = self.compact_rows()?;
        let compressed = self.compress_deferred()?;
        Ok(self.compact_samples()? || compressed || merged || split)
    }

    /// Compresses the oldest file that has deferred blocks, if there is one.
    fn compress_deferred(&mut self) -> Result<bool, StoreError> {
        if self.must_yield() {
            return Ok(false);
        }
        let Some(entry) = self.next_deferred() else { return Ok(false) };
        let shared = self.shared.clone();
        let interrupted =
            || self.is_stopping() || shared.rewrite_lock.has_waiters() || self.must_yield();
        let began = Instant::now();
        let compressed = shared.compress_deferred(entry, &interrupted);
        if matches!(compressed, Ok(true)) {
            self.report(began, &[entry]);
        }
        if matches!(compressed, Err(StoreError::Damaged { .. })) {
            shared.state.lock().deferred.remove(entry.number);
        }
        self.exclude_damaged([entry.number].into_iter(), compressed)
    }

    fn next_deferred(&self) -> Option<Entry> {
        let index = self.shared.index.lock();
        let state = self.shared.state.lock();
        index.listing.parts.iter().find(|entry| state.deferred.contains(entry.number)).copied()
    }

    fn must_yield(&self) -> bool {
        let last_deferral = self.shared.state.lock().deferred.last_deferral;
        self.awaits_calm && last_deferral.is_some_and(|at| at.elapsed() < CALM_INTERVAL)
    }

    fn report(&self, began: Instant, replaced: &[Entry]) {
        let bytes = replaced.iter().map(|entry| entry.bytes).sum();
        let files = if replaced.len() == 1 { "file" } else { "files" };
        let subject = format_args!("{} {files}", replaced.len());
        self.shared.activity.report(Work::Compaction, began, bytes, subject);
    }

    fn is_stopping(&self) -> bool {
        self.shared.is_abandoned() || self.shared.state.lock().closing
    }

    /// The entry as the picker sees it: an excluded file counts as full.
    fn entry(&self, volumes: &Volumes, entry: Entry) -> Entry {
        // A file that spans two volumes has to be split first.
        let is_excluded =
            self.excluded.contains(&entry.number) || volumes.split_time(&entry).is_some();
        let rows = if is_excluded { MAX_FILE_ROWS } else { entry.rows };
        Entry { rows, ..entry }
    }

    /// Excludes the files from now on if one of them is damaged, so that they block no others.
    fn exclude_damaged<T>(
        &mut self,
        files: impl Iterator<Item = u64>,
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if matches!(result, Err(StoreError::Damaged { .. })) {
            self.excluded.extend(files);
        }
        result
    }

    /// Splits a file that spans two volumes, if there is one.
    fn split(&mut self) -> Result<bool, StoreError> {
        let Some((entry, time)) = self.shared.next_split(&self.excluded) else { return Ok(false) };
        let began = Instant::now();
        let split = self.shared.split_at(entry, time);
        self.exclude_damaged([entry.number].into_iter(), split)?;
        self.report(began, &[entry]);
        Ok(true)
    }

    /// Merges one set of row files, if any is worth it.
    fn compact_rows(&mut self) -> Result<bool, StoreError> {
        let shared = self.shared.clone();
        let TableState { parts, volumes, .. } = shared.state.lock().tables.clone();
        let own = |file: &Arc<RowFile>| self.entry(&volumes, file.entry);
        let entries: Vec<Entry> = parts.files.iter().map(own).collect();
        let (mut near, mut files) = (Vec::new(), Vec::new());
        let listed = shortlist(&entries, &volumes, u64::MAX, self.threshold);
        for at in listed.iter().copied() {
            let file = parts.files[at].clone();
            let candidate = match file.open(&shared.registry(), &shared.cache) {
                Ok(part) => {
                    let tables = part.tables().iter().map(|table| table.table().id).collect();
                    let age = shared.row_file_max_age(&file)?;
                    Candidate::new(&volumes, entries[at], age, Some(tables))
                }
                Err(_) => {
                    self.excluded.insert(file.entry.number);
                    Candidate::new(&volumes, self.entry(&volumes, file.entry), None, None)
                }
            };
            files.push(candidate);
            near.push(file);
        }
        files.extend(bystanders(&entries, &listed));
        let Some(chosen) = pick(&files, u64::MAX, self.threshold) else { return Ok(false) };
        let chosen: Vec<Arc<RowFile>> = chosen.into_iter().map(|at| near[at].clone()).collect();
        let began = Instant::now();
        let merged = shared.rewrite_row_files(&chosen, |_| None, &|| {
            self.is_stopping() || shared.rewrite_lock.has_waiters()
        });
        if matches!(merged, Ok(true)) {
            self.report(began, &Vec::from_iter(chosen.iter().map(|file| file.entry)));
        }
        self.exclude_damaged(chosen.iter().map(|file| file.entry.number), merged)
    }

    /// Merges one set of sample files, if any is worth it.
    fn compact_samples(&mut self) -> Result<bool, StoreError> {
        let shared = self.shared.clone();
        let listed = shared.listed_files();
        let state = shared.state.lock();
        // A file with deferred blocks is about to be rewritten anyway.
        let is_settled =
            |entry: &Entry| entry.kind == Kind::Samples && !state.deferred.contains(entry.number);
        let listed: Vec<Entry> = listed.into_iter().filter(is_settled).collect();
        let volumes = state.tables.volumes.clone();
        drop(state);
        let known: Vec<Entry> = listed.iter().map(|entry| self.entry(&volumes, *entry)).collect();
        let limit = MAX_SAMPLE_FILE_BYTES.min(tidewire_memory::budget() as u64 / BUDGET_FRACTION);
        let mut files = Vec::new();
        for at in shortlist(&known, &volumes, limit, self.threshold) {
            match SampleFile::open(&shared.dir, listed[at], false) {
                Ok(file) => files.push(file),
                Err(_) => drop(self.excluded.insert(listed[at].number)),
            }
        }
        let candidate = |file: &Arc<SampleFile>| {
            let (entry, age) = (self.entry(&volumes, file.entry), shared.sample_file_max_age(file));
            // Samples never overwrite each other.
            Candidate::new(&volumes, entry, age, Some(Vec::new()))
        };
        let candidates: Vec<Candidate> = files.iter().map(candidate).collect();
        let Some(chosen) = pick(&candidates, limit, self.threshold) else {
            return Ok(false);
        };
        let chosen: Vec<Arc<SampleFile>> = chosen.into_iter().map(|at| files[at].clone()).collect();
        let mut charge = Charge::default();
        charge.set(chosen.iter().map(|file| file.entry.bytes as usize).sum());
        let plan = |series: u32| shared.plan_of(series);
        let block_bytes = shared.options.block_bytes;
        let grown_limit = shared.state.lock().topics.grown_limit(block_bytes);
        let sizes = MergeSizes { block_bytes, grown_limit, spares_fast_series: self.awaits_calm };
        let interrupted = || self.is_stopping() || shared.rewrite_lock.has_waiters();
        let began = Instant::now();
        let merged = merge_blocks(&chosen, sizes, plan, &interrupted);
        let merged = self.exclude_damaged(chosen.iter().map(|file| file.entry.number), merged)?;
        let Some(blocks) = merged else { return Ok(false) };
        let old: Vec<Entry> = chosen.iter().map(|file| file.entry).collect();
        let numbers: Vec<u64> = old.iter().map(|entry| entry.number).collect();
        let seq = old.iter().map(|entry| entry.seq).max().unwrap_or_default();
        let entries = shared.write_samples(seq, &numbers, &blocks)?;
        if shared.is_abandoned() {
            return Ok(false);
        }
        shared.replace_files(&old, entries)?;
        self.report(began, &old);
        Ok(true)
    }
}

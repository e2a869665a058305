//! Compaction: replaces data files by fewer or smaller ones with the same data.
//!
//! A [`Compactor`] works in steps. In each it may `split` a file that spans two volumes (partitions
//! of old data), merge row files (`rewrite`), compress blocks whose compression was `deferred`, and
//! merge sample files. The `picker` chooses the files to merge. Merging and compressing give up
//! when another thread wants the rewrite lock.

mod deferred;
pub mod full;
pub mod picker;
pub mod rewrite;
mod split;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_memory::Charge;

use crate::base::{StoreError, Work};
use crate::engine::Shared;
use crate::index::{Entry, FileKind, Volumes};
use crate::rows::{RowFile, TableState};
use crate::samples::{MergeSizes, SampleFile, merge_blocks};
use picker::{MAX_FILE_ROWS, MergeCandidate, MergeThreshold, bystanders, pick, shortlist};

/// Background compression waits until no block has been deferred for this long. Until then the
/// store needs the cores and the disk.
pub(super) const CALM_INTERVAL: Duration = Duration::from_millis(500);

/// The limit for a merged sample file, which is built in memory, and the fraction of the memory
/// budget that it may take.
const MAX_SAMPLE_FILE_BYTES: u64 = 128 << 20;
const BUDGET_FRACTION: u64 = 4;

/// A store that spares its device merges no sample file that has this many bytes and spans this many
/// ns. A day has few such files, and a merge would write all their samples once more.
const SETTLED_FILE_BYTES: u64 = 4 << 20;
const SETTLED_FILE_SPAN: u64 = 300_000_000_000;

pub struct Compactor {
    shared: Arc<Shared>,
    /// The numbers of files that are left alone, because they or a file merged with them proved
    /// damaged.
    excluded: HashSet<u64>,
    pub threshold: MergeThreshold,
    /// Whether recording comes first: deferred compression waits while the store is behind, and
    /// fast series are not ordered by instance.
    yields_to_recording: bool,
}

impl Compactor {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            excluded: HashSet::new(),
            threshold: MergeThreshold::BACKGROUND,
            yields_to_recording: false,
        }
    }

    /// A compactor that holds back while the store is busy recording.
    pub fn in_background(shared: Arc<Shared>) -> Self {
        Self { yields_to_recording: true, ..Self::new(shared) }
    }

    /// Does each kind of work once, if it is needed, and returns whether any was. The caller holds
    /// the rewrite lock.
    pub fn compact_step(&mut self) -> Result<bool, StoreError> {
        let has_split = self.split()?;
        let has_merged_rows = self.compact_rows()?;
        let has_compressed = self.compress_deferred()?;
        let has_merged_samples = self.compact_samples()?;
        Ok(has_split || has_merged_rows || has_compressed || has_merged_samples)
    }

    /// Compresses the oldest file that has deferred blocks, if there is one.
    fn compress_deferred(&mut self) -> Result<bool, StoreError> {
        if self.must_yield() {
            return Ok(false);
        }
        let Some(entry) = self.next_deferred() else { return Ok(false) };
        let shared = self.shared.clone();
        let interrupted = || self.is_interrupted() || self.must_yield();
        let began = Instant::now();
        let compressed = shared.compress_deferred(entry, &interrupted);
        if matches!(compressed, Ok(true)) {
            self.report(began, &[entry]);
        }
        if matches!(compressed, Err(StoreError::Damaged { .. })) {
            shared.state.lock().deferred.remove(entry.number);
        }
        self.exclude_damaged(&[entry], compressed)
    }

    fn next_deferred(&self) -> Option<Entry> {
        let index = self.shared.index.lock();
        let state = self.shared.state.lock();
        index.listing.parts.iter().find(|entry| state.deferred.contains(entry.number)).copied()
    }

    /// Whether the store was behind so recently that compression has to wait.
    fn must_yield(&self) -> bool {
        let last_deferral = self.shared.state.lock().deferred.last_deferral;
        self.yields_to_recording
            && last_deferral.is_some_and(|deferred_at| deferred_at.elapsed() < CALM_INTERVAL)
    }

    fn report(&self, began: Instant, replaced: &[Entry]) {
        let bytes = replaced.iter().map(|entry| entry.bytes).sum();
        let files = if replaced.len() == 1 { "file" } else { "files" };
        let subject = format_args!("{} {files}", replaced.len());
        self.shared.activity.report(Work::Compaction, began, bytes, subject);
    }

    pub fn is_stopping(&self) -> bool {
        self.shared.is_abandoned() || self.shared.state.lock().closing
    }

    fn is_interrupted(&self) -> bool {
        self.is_stopping() || self.shared.rewrite_lock.has_waiters()
    }

    /// The entry as the picker sees it. A file that must not be merged poses as a full one, which
    /// is never picked but still counts for the order of overwrites.
    fn picker_entry(&self, volumes: &Volumes, entry: Entry) -> Entry {
        // A file that spans two volumes has to be split first.
        let is_excluded =
            self.excluded.contains(&entry.number) || volumes.split_time(&entry).is_some();
        let rows = if is_excluded { MAX_FILE_ROWS } else { entry.rows };
        Entry { rows, ..entry }
    }

    /// Excludes the files from now on if one of them is damaged, so that they block no others.
    fn exclude_damaged<T>(
        &mut self,
        files: &[Entry],
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if matches!(result, Err(StoreError::Damaged { .. })) {
            self.excluded.extend(files.iter().map(|entry| entry.number));
        }
        result
    }

    /// Splits a file that spans two volumes, if there is one.
    fn split(&mut self) -> Result<bool, StoreError> {
        let Some((entry, time)) = self.shared.next_split(&self.excluded) else { return Ok(false) };
        let began = Instant::now();
        let split = self.shared.split_at(entry, time);
        self.exclude_damaged(&[entry], split)?;
        self.report(began, &[entry]);
        Ok(true)
    }

    /// Merges one set of row files, if any is worth it.
    fn compact_rows(&mut self) -> Result<bool, StoreError> {
        let TableState { parts, volumes, .. } = self.shared.state.lock().tables.clone();
        let Some(chosen) = self.pick_row_files(&parts.files, &volumes)? else { return Ok(false) };
        let old: Vec<Entry> = chosen.iter().map(|file| file.entry).collect();

        let began = Instant::now();
        let merged = self.shared.rewrite_row_files(&chosen, |_| None, &|| self.is_interrupted());
        if matches!(merged, Ok(true)) {
            self.report(began, &old);
        }
        self.exclude_damaged(&old, merged)
    }

    fn pick_row_files(
        &mut self,
        files: &[Arc<RowFile>],
        volumes: &Volumes,
    ) -> Result<Option<Vec<Arc<RowFile>>>, StoreError> {
        // Row files are merged as streams, so memory does not limit their size.
        let max_bytes = self.shared.space_for_merge();
        let entries: Vec<Entry> =
            files.iter().map(|file| self.picker_entry(volumes, file.entry)).collect();
        let shortlisted = shortlist(&entries, volumes, max_bytes, self.threshold);

        let mut candidates = Vec::new();
        for &position in &shortlisted {
            candidates.push(self.row_candidate(&files[position], volumes)?);
        }
        // Bystanders come last and are never picked, so a picked index is one of `shortlisted`.
        candidates.extend(bystanders(&entries, &shortlisted));

        let Some(picked) = pick(&candidates, max_bytes, self.threshold) else { return Ok(None) };
        Ok(Some(picked.into_iter().map(|index| files[shortlisted[index]].clone()).collect()))
    }

    /// Opens a file for its tables and their retention. An unreadable file is excluded.
    fn row_candidate(
        &mut self,
        file: &RowFile,
        volumes: &Volumes,
    ) -> Result<MergeCandidate, StoreError> {
        let Ok(part) = self.shared.open_row_file(file) else {
            self.excluded.insert(file.entry.number);
            let entry = self.picker_entry(volumes, file.entry);
            return Ok(MergeCandidate::new(volumes, entry, None, None));
        };
        let entry = self.picker_entry(volumes, file.entry);
        let tables = part.tables().iter().map(|stored| stored.table().id).collect();
        let max_age = self.shared.row_file_max_age(file)?;
        Ok(MergeCandidate::new(volumes, entry, max_age, Some(tables)))
    }

    /// Merges one set of sample files, if any is worth it.
    fn compact_samples(&mut self) -> Result<bool, StoreError> {
        let Some(chosen) = self.pick_sample_files() else { return Ok(false) };
        let old: Vec<Entry> = chosen.iter().map(|file| file.entry).collect();
        let mut charge = Charge::default();
        charge.set(old.iter().map(|entry| entry.bytes as usize).sum());

        let shared = self.shared.clone();
        let block_bytes = shared.options.block_bytes;
        let grown_limit = shared.state.lock().topics.grown_limit(block_bytes);
        let sizes =
            MergeSizes { block_bytes, grown_limit, spares_fast_series: self.yields_to_recording };
        let began = Instant::now();
        let merged = merge_blocks(&chosen, sizes, |series| shared.plan_of(series), &|| {
            self.is_interrupted()
        });
        let Some(blocks) = self.exclude_damaged(&old, merged)? else { return Ok(false) };

        let replaces: Vec<u64> = old.iter().map(|entry| entry.number).collect();
        let seq = old.iter().map(|entry| entry.seq).max().unwrap_or_default();
        let new = shared.write_samples(seq, &replaces, &blocks)?;
        if shared.is_abandoned() {
            return Ok(false);
        }
        shared.replace_files(&old, new)?;
        self.report(began, &old);
        Ok(true)
    }

    fn pick_sample_files(&mut self) -> Option<Vec<Arc<SampleFile>>> {
        let mut listed = self.shared.listed_files();
        let state = self.shared.state.lock();
        // A file with deferred blocks is about to be rewritten anyway.
        listed.retain(|entry| {
            entry.kind == FileKind::Samples && !state.deferred.contains(entry.number)
        });
        if self.yields_to_recording && !state.journal.sync_interval.is_zero() {
            listed.retain(|entry| !is_settled(entry));
        }
        let volumes = state.tables.volumes.clone();
        drop(state);

        let entries: Vec<Entry> =
            listed.iter().map(|entry| self.picker_entry(&volumes, *entry)).collect();
        let max_bytes = MAX_SAMPLE_FILE_BYTES
            .min(tidewire_memory::budget() as u64 / BUDGET_FRACTION)
            .min(self.shared.space_for_merge());
        let mut files = Vec::new();
        for position in shortlist(&entries, &volumes, max_bytes, self.threshold) {
            if let Ok(file) = SampleFile::open(&self.shared.dir, listed[position], false) {
                files.push(file);
            } else {
                self.excluded.insert(listed[position].number);
            }
        }

        let mut candidates = Vec::new();
        for file in &files {
            let entry = self.picker_entry(&volumes, file.entry);
            let max_age = self.shared.sample_file_max_age(file);
            // Samples never overwrite each other, as if no two files had a table in common.
            candidates.push(MergeCandidate::new(&volumes, entry, max_age, Some(Vec::new())));
        }
        let picked = pick(&candidates, max_bytes, self.threshold)?;
        Some(picked.into_iter().map(|index| files[index].clone()).collect())
    }
}

fn is_settled(file: &Entry) -> bool {
    file.bytes >= SETTLED_FILE_BYTES && file.max.abs_diff(file.min) >= SETTLED_FILE_SPAN
}

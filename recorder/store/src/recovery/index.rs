//! Opens the index, and rebuilds it from the data files if it is damaged or outdated.
//!
//! The contents of the index, a [`Listing`], say which data files are live. Each data file also
//! states what it holds and which files it has replaced, so the list can be rebuilt. A *seq* is the
//! sequence number of a journal record.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{Cache, Part};

use super::segments::StoredSegment;
use super::{Recovery, coverage};
use crate::base::{INDEX, JOURNAL, LIVE_COPY, Problem, StoreError, StoreOptions, UNLISTED};
use crate::files::Files;
use crate::index::{
    self, Entry, FileKind, Index, Listing, RESTORE, TableEntry, TierAccess, Volumes,
};
use crate::journal::segment;
use crate::rows::Borrowed;
use crate::samples::SampleFile;

/// Opens the index and removes unlisted files, which were being written at the crash or had been
/// replaced. If one of them may hold the only copy of rows, the index is rebuilt instead.
pub fn open_index(
    dir: &Path,
    tier: TierAccess,
    options: &StoreOptions,
    registry: &Registry,
    volumes: &Volumes,
    segments: &[StoredSegment],
    report: &mut Recovery,
) -> Result<Index, StoreError> {
    let listing = match Listing::read(dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "it is rebuilt from the files that it listed; check the disk";
            report.problems.push(Problem::new(&file, offset, what, remedy));
            rebuild_index(dir, tier, options, registry, None, report)?
        }
        Ok(listing) => {
            if check_needs_rebuild(dir, &listing, segments, &mut report.problems)? {
                rebuild_index(dir, tier, options, registry, Some(listing), report)?
            } else {
                listing
            }
        }
        Err(other) => return Err(other),
    };
    for table in listing.tables.values() {
        table.register(registry);
    }

    let mut index = Index::open(dir, &*options.files, listing)?;
    if index.listing.parts.iter().any(|entry| volumes.is_away(entry)) {
        // Files of an offloaded volume are listed only if the crash has interrupted its offloading
        // or restoring.
        let mut kept = index.listing.clone();
        kept.parts.retain(|entry| !volumes.is_away(entry));
        index.commit(kept)?;
    }

    remove_unlisted_files(dir, options, &index.listing)?;
    Ok(index)
}

/// Compares a readable index with the data files, and reports a mismatch. Returns whether the index
/// is older than the files.
fn check_needs_rebuild(
    dir: &Path,
    listing: &Listing,
    segments: &[StoredSegment],
    problems: &mut Vec<Problem>,
) -> Result<bool, StoreError> {
    let missing = listing.parts.iter().map(|entry| entry.path(dir)).find(|path| !path.exists());
    let paths = index::files(dir)?;
    let has_newer_files = paths
        .iter()
        .filter_map(|path| index::number(path))
        .any(|number| number >= listing.next_file_number);
    let only_copy = coverage::only_copy(dir, listing, segments)?;

    if has_newer_files && let Some(path) = &missing {
        let what = "the index lists this file, and there are newer ones instead";
        problems.push(Problem::new(path, 0, what, LIVE_COPY));
        return Ok(true);
    }
    if let Some(path) = &only_copy {
        problems.push(Problem::new(path, 0, UNLISTED, LIVE_COPY));
        return Ok(true);
    }
    if let Some(path) = &missing {
        let what = "the index lists this file, and it is not there";
        problems.push(Problem::new(path, 0, what, "restore it from a copy"));
    }
    Ok(false)
}

fn remove_unlisted_files(
    dir: &Path,
    options: &StoreOptions,
    listing: &Listing,
) -> Result<(), StoreError> {
    let listed: HashSet<PathBuf> = listing.parts.iter().map(|entry| entry.path(dir)).collect();
    for path in index::files(dir)? {
        let is_set_aside = path.extension().is_some_and(|extension| extension == "damaged");
        if !listed.contains(&path) && !is_set_aside {
            options.files.remove(&path).map_err(StoreError::io(&path, "remove"))?;
        }
    }
    Ok(())
}

/// Rebuilds the index from the data files, and from the `old` one if that is readable. A crash
/// leaves the old index or none, so the next opening repeats this.
fn rebuild_index(
    dir: &Path,
    tier: TierAccess,
    options: &StoreOptions,
    registry: &Registry,
    old: Option<Listing>,
    report: &mut Recovery,
) -> Result<Listing, StoreError> {
    let files = &*options.files;
    let earlier_problems = report.problems.len();
    let mut listing = Listing::renew(dir, tier, registry, old, &mut report.problems)?;

    // Rows before the journal's first segment are in the files that were found.
    let segments = segment::list(&dir.join(JOURNAL))?;
    let journal_start = segments.first().map_or(u64::MAX, |segment| segment.first_seq);
    let before_journal = journal_start.saturating_sub(1);
    for entry in listing.parts.iter().filter(|entry| entry.kind == FileKind::Tables) {
        listing.last_row_seq = listing.last_row_seq.max(entry.seq.min(before_journal));
    }

    // Each new problem is an unreadable file, which would be removed as unlisted. Set it aside,
    // since it may be readable later, or by another user.
    for problem in &report.problems[earlier_problems..] {
        rename(files, &problem.file, &problem.file.with_extension("damaged"))?;
    }

    replace_index(dir, files, &listing)?;
    Ok(listing)
}

/// Writes a new index beside the old one and then swaps them. The old one stays as `index.damaged`.
fn replace_index(dir: &Path, files: &dyn Files, listing: &Listing) -> Result<(), StoreError> {
    let index = dir.join(INDEX);
    // An earlier rebuild may have left these two folders behind.
    let new = dir.join("index.new");
    let damaged = dir.join("index.damaged");

    let _ = fs::remove_dir_all(&new);
    Index::create(dir, &new, files, listing)?;

    let _ = fs::remove_dir_all(&damaged);
    if index.exists() {
        rename(files, &index, &damaged)?;
    }
    rename(files, &new, &index)?;
    files.sync_dir(dir).map_err(StoreError::io(dir, "sync"))
}

fn rename(files: &dyn Files, from: &Path, to: &Path) -> Result<(), StoreError> {
    files.rename(from, to).map_err(StoreError::io(from, "rename"))
}

/// The index entry of a row file, unless it has no rows.
pub(super) fn entry_of_rows(number: u64, part: &Part) -> Option<Entry> {
    let times = part.tables().iter().filter_map(|table| table.times());
    let (min, max) = times.reduce(|(min, max), (first, last)| (min.min(first), max.max(last)))?;
    Some(Entry {
        kind: FileKind::Tables,
        number,
        seq: part.seq(),
        min,
        max,
        rows: part.tables().iter().map(|table| table.rows()).sum(),
        bytes: part.bytes(),
    })
}

impl Listing {
    /// Rebuilds the listing from the data files. Databases without tables and the durations of
    /// retention policies are lost. Each unreadable file adds one problem.
    pub fn rebuild(
        dir: &Path,
        tier: TierAccess,
        registry: &Registry,
        problems: &mut Vec<Problem>,
    ) -> Result<Self, StoreError> {
        let mut listing = Self::empty();
        let cache = Arc::new(Cache::new(0));
        let mut replaced = Vec::new();
        for path in index::files(dir)? {
            let Some(number) = index::number(&path) else { continue };
            // Even the number of an unreadable file is not reused, since the file may be restored.
            listing.next_file_number = listing.next_file_number.max(number + 1);

            match FileKind::of_path(&path) {
                Some(FileKind::Samples) => match SampleFile::at(&path, number) {
                    Ok(file) => {
                        replaced.extend_from_slice(&file.directory.replaces);
                        listing.last_sample_seq = listing.last_sample_seq.max(file.entry.seq);
                        listing.parts.push(file.entry);
                    }
                    Err(error) => problems.push(Problem::new(&path, 0, error.to_string(), RESTORE)),
                },
                Some(FileKind::Tables) => {
                    match Part::open(&path, number, registry, cache.clone()) {
                        Ok(part) => {
                            replaced.extend_from_slice(part.replaces());
                            listing.add_row_file(number, &part);
                        }
                        Err(error) => {
                            problems.push(Problem::new(&path, 0, error.to_string(), RESTORE))
                        }
                    }
                }
                None => {}
            }
        }
        listing.add_offloaded_tables(dir, tier, registry, &cache);

        listing.parts.retain(|entry| !replaced.contains(&entry.number));
        listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
        Ok(listing)
    }

    /// Lists a row file and its tables, unless it has no rows.
    fn add_row_file(&mut self, number: u64, part: &Part) {
        let Some(entry) = entry_of_rows(number, part) else { return };
        self.parts.push(entry);
        self.last_row_seq = self.last_row_seq.max(part.seq());
        self.add_tables_of(part);
    }

    /// Lists the tables in the offloaded volumes that can be reached, since a table may have no
    /// local rows. In a cluster, replication restores such tables.
    fn add_offloaded_tables(
        &mut self,
        dir: &Path,
        tier: TierAccess,
        registry: &Registry,
        cache: &Arc<Cache>,
    ) {
        let remote = Borrowed::of(dir, tier);
        let Ok(volumes) = Volumes::read(dir) else { return };
        for (volume, content) in volumes.away() {
            let Ok(files) = remote.tables(volume, &content) else { continue };
            for file in &files {
                if let Ok(part) = file.open(registry, cache) {
                    self.add_tables_of(&part);
                }
            }
        }
    }

    fn add_tables_of(&mut self, part: &Part) {
        self.add_tables(part.tables().iter().map(|table| TableEntry::of(table.table())));
    }

    /// Rebuilds the listing, and keeps the databases and tables of a readable `old` one.
    pub fn renew(
        dir: &Path,
        tier: TierAccess,
        registry: &Registry,
        old: Option<Self>,
        problems: &mut Vec<Problem>,
    ) -> Result<Self, StoreError> {
        let mut listing = Self::rebuild(dir, tier, registry, problems)?;
        if let Some(old) = old {
            listing.databases = old.databases;
            listing.marks = old.marks;
            listing.correction = old.correction;
            listing.mark_rollups_dirty();
            listing.next_file_number = listing.next_file_number.max(old.next_file_number);
            listing.add_tables(old.tables.into_values());
            // The old seq may be too low, but replaying rows that are in a file too is harmless.
            listing.last_row_seq = old.last_row_seq;
            listing.last_sample_seq = listing.last_sample_seq.max(old.last_sample_seq);
        }
        Ok(listing)
    }
}

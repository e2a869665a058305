//! Opens the index, and rebuilds it from the data files if it is damaged or outdated.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{Cache, Part};

use super::{Recovery, coverage};
use crate::base::{INDEX, JOURNAL, LIVE_COPY, Problem, StoreError, StoreOptions, UNLISTED};
use crate::index::{self, Entry, Index, Kind, Listing, RESTORE, TableEntry, Volumes};
use crate::journal::segment;
use crate::rows::Borrowed;
use crate::samples::SampleFile;

/// Opens the index and removes unlisted files, which were being written at the crash or had been replaced. If one of them may hold
/// the only copy of rows, the index is rebuilt instead.
pub fn open_index(
    dir: &Path,
    options: &StoreOptions,
    registry: &Registry,
    volumes: &Volumes,
    segments: &[&[u8]],
    report: &mut Recovery,
) -> Result<Index, StoreError> {
    let listing = match Listing::read(dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "it is rebuilt from the files that it listed; check the disk";
            report.problems.push(Problem::new(&file, offset, what, remedy));
            rebuild_index(dir, options, registry, None, report)?
        }
        Ok(listing) => {
            let missing =
                listing.parts.iter().map(|entry| entry.path(dir)).find(|path| !path.exists());
            let numbers = index::files(dir)?;
            let mut numbers = numbers.iter().filter_map(|path| index::number(path));
            match (missing, coverage::only_copy(dir, &listing, segments)?) {
                (Some(path), _) if numbers.any(|number| number >= listing.next) => {
                    let what = "the index lists this file, and there are newer ones instead";
                    report.problems.push(Problem::new(&path, 0, what, LIVE_COPY));
                    rebuild_index(dir, options, registry, Some(listing), report)?
                }
                (_, Some(path)) => {
                    report.problems.push(Problem::new(&path, 0, UNLISTED, LIVE_COPY));
                    rebuild_index(dir, options, registry, Some(listing), report)?
                }
                (Some(path), None) => {
                    let what = "the index lists this file, and it is not there";
                    report.problems.push(Problem::new(&path, 0, what, "restore it from a copy"));
                    listing
                }
                (None, None) => listing,
            }
        }
        Err(other) => return Err(other),
    };
    listing.tables.values().for_each(|table| table.register(registry));
    let mut index = Index::open(dir, &*options.files, listing)?;
    if index.listing.parts.iter().any(|entry| volumes.is_away(entry)) {
        // The crash interrupted the offloading or restoring of their volume.
        let mut kept = index.listing.clone();
        kept.parts.retain(|entry| !volumes.is_away(entry));
        index.commit(kept)?;
    }
    let listing = &index.listing;
    let listed: HashSet<PathBuf> = listing.parts.iter().map(|entry| entry.path(dir)).collect();
    for path in index::files(dir)? {
        let kept = path.extension().is_some_and(|kind| kind == "damaged");
        if !listed.contains(&path) && !kept {
            options.files.remove(&path).map_err(StoreError::io(&path, "remove"))?;
        }
    }
    Ok(index)
}

/// Rebuilds the index from the data files, and from the `old` one if that is readable. A crash leaves the old index or none, so the
/// next opening repeats this.
fn rebuild_index(
    dir: &Path,
    options: &StoreOptions,
    registry: &Registry,
    old: Option<Listing>,
    report: &mut Recovery,
) -> Result<Listing, StoreError> {
    let files = &*options.files;
    let rename =
        |from: &Path, to: &Path| files.rename(from, to).map_err(StoreError::io(from, "rename"));
    let known = report.problems.len();
    let mut listing = Listing::renew(dir, registry, old, &mut report.problems)?;
    // Rows before the journal's first segment are in the files that were found.
    let rows = listing.parts.iter().filter(|entry| entry.kind == Kind::Tables);
    let first = segment::list(&dir.join(JOURNAL))?.first().map_or(u64::MAX, |it| it.first_seq);
    let before_journal = rows.map(|entry| entry.seq.min(first.saturating_sub(1)));
    listing.through = before_journal.fold(listing.through, u64::max);
    // Unlisted files are removed, so rename these: they may be readable later, or by another user.
    for problem in &report.problems[known..] {
        rename(&problem.file, &problem.file.with_extension("damaged"))?;
    }
    let (index, new, damaged) = (dir.join(INDEX), dir.join("index.new"), dir.join("index.damaged"));
    let _ = fs::remove_dir_all(&new);
    Index::create(dir, &new, files, &listing)?;
    let _ = fs::remove_dir_all(&damaged);
    if index.exists() {
        rename(&index, &damaged)?;
    }
    rename(&new, &index)?;
    files.sync_dir(dir).map_err(StoreError::io(dir, "sync"))?;
    Ok(listing)
}

impl Listing {
    /// Rebuilds the listing from the data files. Databases without tables and the durations of retention policies are lost.
    pub fn rebuild(
        dir: &Path,
        registry: &Registry,
        problems: &mut Vec<Problem>,
    ) -> Result<Self, StoreError> {
        let mut listing = Self { next: 1, ..Self::default() };
        let (cache, mut replaced) = (Arc::new(Cache::new(0)), Vec::new());
        for path in index::files(dir)? {
            let Some(number) = index::number(&path) else { continue };
            // Also for an unreadable file: it may be restored.
            listing.next = listing.next.max(number + 1);
            let is = |kind: &str| path.extension().is_some_and(|own| own == kind);
            if !is("tws") && !is("twp") {
                continue;
            }
            if is("tws") {
                match SampleFile::at(&path, number) {
                    Ok(file) => {
                        replaced.extend_from_slice(&file.directory.replaces);
                        listing.sealed = listing.sealed.max(file.entry.seq);
                        listing.parts.push(file.entry);
                    }
                    Err(error) => {
                        problems.push(Problem::new(&path, 0, error.to_string(), RESTORE));
                    }
                }
                continue;
            }
            let part = match Part::open(&path, number, registry, cache.clone()) {
                Ok(part) => part,
                Err(error) => {
                    problems.push(Problem::new(&path, 0, error.to_string(), RESTORE));
                    continue;
                }
            };
            replaced.extend_from_slice(part.replaces());
            let times = part.tables().iter().filter_map(|table| table.times());
            let Some((min, max)) = times.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) else {
                continue;
            };
            let rows = part.tables().iter().map(|table| table.rows()).sum();
            let (seq, bytes) = (part.seq(), part.bytes());
            listing.parts.push(Entry { kind: Kind::Tables, number, seq, min, max, rows, bytes });
            listing.through = listing.through.max(seq);
            listing.add_tables(part.tables().iter().map(|table| TableEntry::of(table.table())));
        }
        // Tables whose rows are all offloaded. In a cluster, replication restores them.
        let borrowed = Borrowed::of(dir);
        for volume in Volumes::read(dir).iter().flat_map(Volumes::iter) {
            let files = volume.away.and_then(|content| borrowed.tables(volume, &content).ok());
            for part in files.iter().flatten().filter_map(|file| file.open(registry, &cache).ok()) {
                listing.add_tables(part.tables().iter().map(|table| TableEntry::of(table.table())));
            }
        }
        listing.parts.retain(|entry| !replaced.contains(&entry.number));
        listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
        Ok(listing)
    }

    /// Rebuilds the listing, and keeps the databases and tables of a readable `old` one.
    pub fn renew(
        dir: &Path,
        registry: &Registry,
        old: Option<Self>,
        problems: &mut Vec<Problem>,
    ) -> Result<Self, StoreError> {
        let mut listing = Self::rebuild(dir, registry, problems)?;
        if let Some(old) = old {
            (listing.databases, listing.marks) = (old.databases, old.marks);
            listing.correction = old.correction;
            listing.mark_rollups_dirty();
            listing.next = listing.next.max(old.next);
            listing.add_tables(old.tables.into_values());
            // Replaying rows that are in a file too is harmless.
            listing.through = old.through;
            listing.sealed = listing.sealed.max(old.sealed);
        }
        Ok(listing)
    }
}

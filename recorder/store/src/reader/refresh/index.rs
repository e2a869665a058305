//! Refreshes the data files and the tables of a snapshot from the index.
//!
//! The reader holds no lock, so a compaction may remove a file between the reading of the index and
//! the opening of that file. The newer index lists its successor, so the reader starts over. A file
//! that is gone and still listed is damage. A *seq* is the sequence number of a journal record.

use std::path::Path;
use std::sync::Arc;

use super::problems::{log_once, note_once};
use crate::base::{INDEX, Problem, StoreError};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::read_meta;
use crate::index::{Entry, FileKind, Listing, Volumes};
use crate::reader::snapshot::{BrokenFile, FileDamage, IndexVersion, Snapshot};
use crate::samples::SampleFile;

/// This many of the newest files stay open, since compaction may soon remove them.
const MAX_OPEN_FILES: usize = 64;

/// What opening the files has shown of the listing that named them.
#[derive(PartialEq, Eq)]
enum ListingStatus {
    Usable,
    /// A file is gone, and the index no longer lists it.
    Outdated,
}

/// Reads the index, if it has changed. Returns the seq up to which files have all rows.
pub fn read_index(snapshot: &mut Snapshot, problems: &mut Vec<Problem>) -> Result<u64, StoreError> {
    let file = snapshot.dir.join(INDEX).join(DATA);
    let stamp = Volumes::stamp(&snapshot.dir);
    let txn = read_meta(&file).ok().map(|meta| meta.txn);
    if let Some(known) = snapshot.index
        && txn == Some(known.txn)
        && stamp == snapshot.volumes
    {
        return Ok(known.rows_in_files);
    }

    let mut listing = read_or_rebuild_listing(snapshot, problems)?;
    let volumes = Volumes::read(&snapshot.dir)?;
    if Volumes::stamp(&snapshot.dir) != stamp {
        // A volume came or went: this listing may be from before that.
        return read_index(snapshot, problems);
    }
    // While a volume is offloaded or restored, the index lists files that do not count.
    listing.parts.retain(|entry| !volumes.is_away(entry));

    if open_sample_files(snapshot, &listing, problems)? == ListingStatus::Outdated {
        return read_index(snapshot, problems);
    }

    if listing.correction.count != snapshot.corrections {
        snapshot.corrections = listing.correction.count;
        forget_tables(snapshot);
    }
    snapshot.tables.volumes = volumes.into();
    snapshot.volumes = stamp;
    update_tables(snapshot, &listing);
    if open_row_files(snapshot, &listing)? == ListingStatus::Outdated {
        return read_index(snapshot, problems);
    }

    snapshot.index = txn.map(|txn| IndexVersion { txn, rows_in_files: listing.last_row_seq });
    Ok(listing.last_row_seq)
}

fn read_or_rebuild_listing(
    snapshot: &Snapshot,
    problems: &mut Vec<Problem>,
) -> Result<Listing, StoreError> {
    match Listing::read(&snapshot.dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "what it lists is read from the files; the next writer rebuilds it";
            log_once(problems, Problem::new(&file, offset, what, remedy));
            Listing::rebuild(
                &snapshot.dir,
                snapshot.tables.borrowed.tier,
                &snapshot.registry,
                problems,
            )
        }
        other => other,
    }
}

/// Reads the directories of the new sample files. An outdated listing leaves the snapshot
/// unchanged.
fn open_sample_files(
    snapshot: &mut Snapshot,
    listing: &Listing,
    problems: &mut Vec<Problem>,
) -> Result<ListingStatus, StoreError> {
    let listed: Vec<Entry> =
        listing.parts.iter().filter(|entry| entry.kind == FileKind::Samples).copied().collect();
    let mut files = Vec::with_capacity(listed.len());
    let mut broken = Vec::new();
    for (position, entry) in listed.iter().enumerate() {
        if let Some(file) = snapshot.files.iter().find(|file| file.entry == *entry) {
            files.push(file.clone());
            continue;
        }

        let is_among_newest = position + MAX_OPEN_FILES >= listed.len();
        match SampleFile::open(&snapshot.dir, *entry, is_among_newest) {
            Ok(file) => files.push(file),
            Err(error) if error.is_not_found() => {
                if !is_still_listed(&snapshot.dir, entry)? {
                    return Ok(ListingStatus::Outdated);
                }
                let damage = FileDamage { offset: 0, what: "the file is missing".to_owned() };
                broken.push(BrokenFile { entry: *entry, damage });
            }
            Err(StoreError::Damaged { offset, what, .. }) => {
                broken.push(BrokenFile { entry: *entry, damage: FileDamage { offset, what } });
            }
            Err(other) => return Err(other),
        }
    }

    for BrokenFile { entry, damage } in &broken {
        let path = entry.path(&snapshot.dir);
        let remedy = "its samples are missing from all counts; restore the file from a copy";
        note_once(problems, Problem::new(&path, damage.offset, damage.what.clone(), remedy));
    }
    snapshot.files = files;
    snapshot.broken_files = broken;
    snapshot.through_files = listing.last_sample_seq;
    Ok(ListingStatus::Usable)
}

/// Begins a new registry of tables, since a correction of history may have taken columns from a
/// table, or given its name to another.
fn forget_tables(snapshot: &mut Snapshot) {
    let registry = snapshot.registry.renew(&[]);
    registry.forget(|_| true);
    snapshot.registry = Arc::new(registry);
    snapshot.tables.active = Arc::default();
    snapshot.tables.close_files(&snapshot.dir);
}

/// Takes over the listing's databases, tables, columns and rollup marks.
fn update_tables(snapshot: &mut Snapshot, listing: &Listing) {
    let mut catalog = listing.catalog();
    let tables = &mut snapshot.tables;

    // The index does not know tables of which all rows are in the journal.
    let registered = snapshot.registry.tables();
    for (id, runs) in &tables.active.runs {
        if runs.iter().any(|(seq, _)| *seq > listing.last_row_seq) {
            catalog.add_table(registered[*id as usize].name.clone());
        }
    }

    // Forget dropped tables, since one may come back with other columns.
    let known = &tables.catalog.tables;
    snapshot.registry.forget(|name| known.contains(name) && !catalog.tables.contains(name));
    for table in listing.tables.values() {
        table.register(&snapshot.registry);
    }

    tables.catalog = catalog.into();
    tables.marks = listing.marks.clone();
}

/// Takes over the listing's row files, unless it is outdated.
fn open_row_files(snapshot: &mut Snapshot, listing: &Listing) -> Result<ListingStatus, StoreError> {
    let parts = snapshot.tables.parts.next(&snapshot.dir, &listing.parts);
    // Open the newest now, since compaction may remove them before a query needs them. Other errors
    // are left for that query to report.
    for file in parts.newest(MAX_OPEN_FILES) {
        let opened = file.open_lazily(&snapshot.registry, &snapshot.cache);
        let is_gone = opened.is_err_and(|error| error.is_not_found());
        if is_gone && !is_still_listed(&snapshot.dir, &file.entry)? {
            return Ok(ListingStatus::Outdated);
        }
    }

    snapshot.tables.parts = parts.into();
    Ok(ListingStatus::Usable)
}

fn is_still_listed(dir: &Path, entry: &Entry) -> Result<bool, StoreError> {
    Ok(Listing::read(dir)?.parts.contains(entry))
}

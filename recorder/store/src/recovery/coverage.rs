//! Checks whether the journal has everything that the index lacks, before recovery removes the data
//! files that the index does not list.
//!
//! After a crash it has: a segment is removed only when the index lists files with its records. In
//! a copy of a running recording, or behind an index that has lost its last commits, it may not.
//! Then a file that is not listed can hold the only copy of rows.
//!
//! In this file, `segments` are the journal's files in order, and a *seq* is the sequence number
//! of a journal record.

use std::borrow::Cow;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{Cache, Part};

use super::index::entry_of_rows;
use crate::base::{PARTS, StoreError};
use crate::index::{self, Entry, FileKind, Listing, Volumes};
use crate::journal::record::Record;
use crate::journal::segment::{self, HEADER};
use crate::samples::SampleFile;

/// This file exists in `parts/` while a bulk load lists its files. Their samples are in no journal,
/// but they may be removed, since the import can be repeated.
pub const LOADING: &str = "loading.tmp";

const UNACKNOWLEDGED: &str = "unacknowledged-";

/// A file of the journal, which may or may not be in memory.
pub trait SegmentContents {
    /// The last seq before this segment, unless its header is invalid.
    fn follows(&self) -> Option<u64>;

    fn bytes(&self) -> Result<Cow<'_, [u8]>, StoreError>;
}

/// The path of a file that exists while samples are flushed that no journal has. Unlisted sample
/// files above this file number were never acknowledged, so they may be removed.
pub fn unacknowledged_marker(dir: &Path, number: u64) -> PathBuf {
    dir.join(PARTS).join(format!("{UNACKNOWLEDGED}{number}.tmp"))
}

/// The inverse of [`unacknowledged_marker`].
fn marker_number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.strip_prefix(UNACKNOWLEDGED)?.parse().ok()
}

/// The last seq before the first segment, if the index does not reach it. The records in between
/// are missing.
pub fn gap(listing: &Listing, segments: &[impl SegmentContents]) -> Option<u64> {
    let before_journal = segments.first()?.follows()?;
    let last_flushed = listing.last_row_seq.max(listing.last_sample_seq);
    (before_journal > last_flushed).then_some(before_journal)
}

/// Finds a file that is newer than the index, and whose rows or samples the journal does not have.
pub fn only_copy(
    dir: &Path,
    listing: &Listing,
    segments: &[impl SegmentContents],
) -> Result<Option<PathBuf>, StoreError> {
    let listed: HashSet<u64> = listing.parts.iter().map(|entry| entry.number).collect();
    let is_loading = dir.join(PARTS).join(LOADING).exists();
    let paths = index::files(dir)?;
    let volumes = Volumes::read(dir).unwrap_or_default();
    let markers = paths.iter().filter_map(|path| marker_number(path));
    let unacknowledged_from = markers.max().unwrap_or(u64::MAX);

    for path in paths {
        let Some(number) = index::number(&path) else { continue };
        let Some(kind) = FileKind::of_path(&path) else { continue };
        let is_unacknowledged =
            kind == FileKind::Samples && (is_loading || number >= unacknowledged_from);
        if listed.contains(&number) || is_unacknowledged {
            continue;
        }

        let last_flushed = match kind {
            FileKind::Tables => listing.last_row_seq,
            FileKind::Samples => listing.last_sample_seq,
        };
        let is_newer = match entry_of_file(&path, kind, number) {
            Some(file) => file.seq > last_flushed && !is_derived(&file, listing, &volumes),
            None => number >= listing.next_file_number,
        };
        if !is_newer {
            continue;
        }

        if gap(listing, segments).is_some() || !has_records_after(segments, kind, last_flushed)? {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// The index entry that a data file would have, or `None` if it is unreadable or empty.
fn entry_of_file(path: &Path, kind: FileKind, number: u64) -> Option<Entry> {
    match kind {
        FileKind::Tables => {
            let part = Part::open(path, number, &Registry::default(), Arc::new(Cache::new(0)));
            entry_of_rows(number, &part.ok()?)
        }
        FileKind::Samples => Some(SampleFile::at(path, number).ok()?.entry),
    }
}

/// Whether a file is a copy or a rewrite of data that is elsewhere. The files of a volume that was
/// fetched have its seq, which may be beyond that of the last flush.
fn is_derived(file: &Entry, listing: &Listing, volumes: &Volumes) -> bool {
    let is_original = |listed: &Entry| listed.kind == file.kind && listed.seq == file.seq;
    volumes.is_away(file) || listing.parts.iter().any(is_original)
}

/// Whether the journal has records beyond a seq that belong into files of this kind.
fn has_records_after(
    segments: &[impl SegmentContents],
    kind: FileKind,
    seq: u64,
) -> Result<bool, StoreError> {
    let mut found = false;
    for segment in segments {
        let bytes = segment.bytes()?;
        if bytes.len() < HEADER {
            continue;
        }
        segment::walk(&bytes, HEADER, seq, None, |_, record| {
            found |= matches!(
                (record, kind),
                (Record::Rows { .. }, FileKind::Tables)
                    | (Record::Sample { .. }, FileKind::Samples)
            );
        });
    }
    Ok(found)
}

//! Whether the journal has everything that the index lacks.
//!
//! After a crash it has: a segment is removed only when the index lists files with its records. In a copy of a running recording,
//! or behind an index that has lost its last commits, it may not. Then a file that is not listed can hold the only copy of rows.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{Cache, Part};

use crate::base::{PARTS, StoreError};
use crate::index::{self, Kind, Listing};
use crate::journal::follows;
use crate::journal::record::Record;
use crate::journal::segment::{self, HEADER};
use crate::samples::SampleFile;

/// Exists in `parts/` while a load lists its files. Their samples are in no journal, and the import can be repeated.
pub const LOADING: &str = "loading.tmp";

const UNACKNOWLEDGED: &str = "unacknowledged-";

/// Exists while samples are flushed that no journal has. Unlisted sample files above this number were never acknowledged.
pub fn unacknowledged_marker(dir: &Path, number: u64) -> PathBuf {
    dir.join(PARTS).join(format!("{UNACKNOWLEDGED}{number}.tmp"))
}

fn marker_number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.strip_prefix(UNACKNOWLEDGED)?.parse().ok()
}

/// The last seq before the first segment, if the index does not reach it. The records in between are missing.
pub fn gap(listing: &Listing, segments: &[&[u8]]) -> Option<u64> {
    follows(segments.first()?).filter(|follows| *follows > listing.through.max(listing.sealed))
}

/// A file that is newer than the index, and whose rows or samples the journal does not have.
pub fn only_copy(
    dir: &Path,
    listing: &Listing,
    segments: &[&[u8]],
) -> Result<Option<PathBuf>, StoreError> {
    let listed: HashSet<u64> = listing.parts.iter().map(|entry| entry.number).collect();
    let is_loading = dir.join(PARTS).join(LOADING).exists();
    let paths = index::files(dir)?;
    let markers = paths.iter().filter_map(|path| marker_number(path));
    let unacknowledged_from = markers.max().unwrap_or(u64::MAX);
    for path in paths {
        let Some(number) = index::number(&path).filter(|it| !listed.contains(it)) else { continue };
        let (kind, in_files, seq) = match path.extension().and_then(|it| it.to_str()) {
            Some("twp") => {
                let part = Part::open(&path, number, &Registry::default(), Arc::new(Cache::new(0)));
                (Kind::Tables, listing.through, part.ok().map(|part| part.seq()))
            }
            Some("tws") if !is_loading && number < unacknowledged_from => (
                Kind::Samples,
                listing.sealed,
                SampleFile::at(&path, number).ok().map(|it| it.entry.seq),
            ),
            _ => continue,
        };
        let is_newer = seq.map_or(number >= listing.next, |seq| seq > in_files);
        if is_newer && (gap(listing, segments).is_some() || !has_after(segments, kind, in_files)) {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Whether the journal has rows or samples beyond a seq.
fn has_after(segments: &[&[u8]], kind: Kind, seq: u64) -> bool {
    let mut found = false;
    for bytes in segments.iter().filter(|bytes| bytes.len() >= HEADER) {
        segment::walk(bytes, HEADER, seq, None, |_, record| {
            found |= matches!(
                (record, kind),
                (Record::Rows { .. }, Kind::Tables) | (Record::Sample { .. }, Kind::Samples)
            );
        });
    }
    found
}

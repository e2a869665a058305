//! Crash recovery: checks the index, truncates torn writes and replays the write-ahead log.
//!
//! [`recover`] runs whenever a store is opened. It restores to memory what the log, the *journal*,
//! has and the data files lack. A *seq* is the sequence number of a journal record. A *torn* write
//! is one that a crash has interrupted, so it was never acknowledged.

pub mod coverage;
mod index;
mod replay;
mod report;
mod segments;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;

use crate::base::{JOURNAL, Problem, StoreError, StoreOptions};
use crate::catalog::{self, Catalog};
use crate::index::{FileKind, Index, Listing, Rollup, TierAccess, Volumes};
use crate::journal::record::Record;
use crate::journal::segment::{self, SegmentFile, SegmentHeader};
use crate::rows::{Borrowed, Parts, TableState};
use crate::samples::{DeferredFiles, SampleBuffers, SampleFile};
use crate::v1::{WatermarkCache, highest_watermark, last_series};
use coverage::SegmentContents;
use index::open_index;
use replay::JournalReplay;
use segments::StoredSegment;

pub use report::Recovery;

/// The initial state of the engine.
pub struct Recovered {
    /// The last seq that may have been assigned.
    pub floor: u64,
    pub catalog: Catalog,
    pub samples: SampleBuffers,
    /// The sample files whose compression was put off.
    pub deferred: DeferredFiles,
    pub tables: TableState,
    pub registry: Arc<Registry>,
    pub index: Index,
    pub journal: RecoveredJournal,
    pub report: Recovery,
}

/// The initial state of the commit thread.
pub struct RecoveredJournal {
    pub segments: Vec<SegmentFile>,
    /// Segments to keep as evidence once their records are in files.
    pub damaged: Vec<PathBuf>,
    /// Whether the catalog on disk is missing, damaged or incomplete, and cannot be appended to.
    pub rewrite_catalog: bool,
    /// The last seq that the journal holds.
    pub last_seq: u64,
}

/// Recovers the recording in `dir`. `period_ns` locates any LMDB environments of format 1.
pub fn recover(
    dir: &Path,
    tier: TierAccess,
    options: &StoreOptions,
    period_ns: i64,
) -> Result<Recovered, StoreError> {
    let mut report = Recovery::default();
    let mut catalog = Catalog::read(dir)?;
    let catalog_path = catalog::path(dir);
    let mut rewrite_catalog = catalog.torn > 0 || !catalog.damage.is_empty() || catalog.len == 0;
    report.torn_bytes += catalog.torn;
    for damage in &catalog.damage {
        report.problems.push(Problem::journal(&catalog_path, damage));
    }

    let segments = StoredSegment::list(&dir.join(JOURNAL))?;
    let registry = Arc::new(Registry::default());
    let volumes = Volumes::read(dir)?;
    let index = open_index(dir, tier, options, &registry, &volumes, &segments, &mut report)?;
    let listing = &index.listing;

    let mut deferred = DeferredFiles::default();
    let has_restored_series = scan_sample_files(dir, listing, &mut catalog, &mut deferred);
    if has_restored_series {
        rewrite_catalog = true;
        report.problems.push(Problem::new(&catalog_path, 0, catalog::LACKS, catalog::RESTORE));
    }
    if rewrite_catalog {
        // The catalog may have lost series that samples still refer to.
        let last_in_v1_envs = last_series(dir, period_ns)?;
        catalog.reserve(last_in_v1_envs.max(last_journalled_series(&segments)?));
    }

    let mut tables = flushed_tables(dir, tier, listing, volumes);
    let mut samples = SampleBuffers::default();
    let replay = JournalReplay {
        options,
        catalog: &catalog,
        listing,
        registry: &registry,
        period_ns,
        v1_watermarks: WatermarkCache::new(dir, period_ns),
        tables: &mut tables,
        samples: &mut samples,
        report: &mut report,
    };
    let replayed = replay.run(&segments)?;
    let journal = RecoveredJournal {
        segments: remove_headerless(options, segments)?,
        damaged: replayed.damaged,
        rewrite_catalog,
        last_seq: replayed.last_seq,
    };

    // Seqs are never reused. The new reservation begins above all that were assigned and, if the
    // catalog is unreliable, above all watermarks of format 1.
    let mut floor = journal
        .last_seq
        .max(catalog.reserved)
        .max(listing.last_row_seq)
        .max(listing.last_sample_seq);
    if let Some(segment) = journal.segments.last() {
        floor = floor.max(segment.first_seq);
    }
    if rewrite_catalog {
        floor = floor.max(highest_watermark(dir, period_ns)?);
    }
    catalog.reserved = floor;

    Ok(Recovered { floor, catalog, samples, deferred, tables, registry, index, journal, report })
}

/// Reads the directory of each sample file, to restore series that the catalog has lost and to find
/// deferred compression. Returns whether it has restored a series.
fn scan_sample_files(
    dir: &Path,
    listing: &Listing,
    catalog: &mut Catalog,
    deferred: &mut DeferredFiles,
) -> bool {
    let mut has_restored = false;
    for entry in listing.parts.iter().filter(|entry| entry.kind == FileKind::Samples) {
        if let Ok(file) = SampleFile::open(dir, *entry, false) {
            has_restored |= catalog.adopt(&file.directory.series);
            deferred.add(entry.number, &file.directory);
        }
    }
    has_restored
}

/// The highest series id of the samples in the journal.
fn last_journalled_series(segments: &[StoredSegment]) -> Result<Option<u32>, StoreError> {
    let mut last = None;
    for segment in segments {
        segment::for_each_record(&segment.bytes()?, |_, record| {
            if let Record::Sample { head, .. } = record {
                last = last.max(Some(head.series));
            }
        });
    }
    Ok(last)
}

/// The state of the tables before the replay, with only the rows that are in files.
fn flushed_tables(dir: &Path, tier: TierAccess, listing: &Listing, volumes: Volumes) -> TableState {
    TableState {
        volumes: volumes.into(),
        borrowed: Borrowed::of(dir, tier),
        rollups: Rollup::read(dir).into(),
        marks: listing.marks.clone(),
        catalog: listing.catalog().into(),
        parts: Parts::default().next(dir, &listing.parts).into(),
        ..TableState::default()
    }
}

/// Removes the segments without a whole header, and returns the others. Such a segment is empty,
/// and a new one may need its name.
fn remove_headerless(
    options: &StoreOptions,
    segments: Vec<StoredSegment>,
) -> Result<Vec<SegmentFile>, StoreError> {
    let mut kept = Vec::new();
    for StoredSegment { file, head } in segments {
        if head == SegmentHeader::Short {
            options.files.remove(&file.path).map_err(StoreError::io(&file.path, "remove"))?;
        } else {
            kept.push(file);
        }
    }
    Ok(kept)
}

/// Logs the recovery of the recording in `dir`. After a clean shutdown there is nothing to log.
pub fn log_recovery(dir: &Path, recovery: &Recovery) {
    if recovery.replayed > 0 || recovery.torn_bytes > 0 {
        tracing::info!(
            dir = %dir.display(),
            replayed = recovery.replayed,
            torn_bytes = recovery.torn_bytes,
            "recovered from the journal"
        );
    }
    for problem in &recovery.problems {
        tracing::error!("{problem}");
    }
}

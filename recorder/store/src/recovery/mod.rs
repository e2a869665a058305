//! Crash recovery: checks the index, truncates torn writes and replays the write-ahead log.

pub mod coverage;
mod index;

use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::{Registry, wire};

use crate::base::{JOURNAL, Problem, StoreError, StoreOptions};
use crate::catalog::{self, Catalog};
use crate::index::{Index, Kind, Rollup, Volumes};
use crate::journal::follows;
use crate::journal::record::Record;
use crate::journal::segment::{self, HEADER, Head, JOURNAL_MAGIC, SegmentFile};
use crate::rows::{Borrowed, Parts, TableState};
use crate::samples::{DeferredFiles, SampleBuffers, SampleFile};
use crate::v1::{Marks, ShardKey, highest_watermark, last_series, period_of};
use index::open_index;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Journal records that were replayed because no file had them yet.
    pub replayed: u64,
    /// Journal records that were in files already.
    pub skipped: u64,
    /// Bytes of torn writes that were truncated. No commit had acknowledged them.
    pub torn_bytes: u64,
    /// Damage. A crash causes none, so check the disk.
    pub problems: Vec<Problem>,
}

/// The initial state of the engine.
pub struct Recovered {
    /// The last seq that may have been assigned.
    pub floor: u64,
    pub catalog: Catalog,
    pub samples: SampleBuffers,
    pub deferred: DeferredFiles,
    pub tables: TableState,
    pub registry: Arc<Registry>,
    pub index: Index,
    pub journal: RecoveredJournal,
    pub report: Recovery,
}

pub struct RecoveredJournal {
    pub segments: Vec<SegmentFile>,
    /// Segments to keep as evidence once their records are in files.
    pub damaged: Vec<PathBuf>,
    /// The catalog has damage or a torn tail.
    pub rewrite_catalog: bool,
    /// Last seq the journal holds.
    pub last_seq: u64,
}

pub fn recover(
    dir: &Path,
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
    let journal = dir.join(JOURNAL);
    let mut segments = segment::list(&journal)?;
    let mut files = Vec::new();
    for segment in &segments {
        let path = &segment.path;
        let bytes = fs::read(path).map_err(StoreError::io(path, "read"))?;
        files.push((segment::read_header(&bytes, JOURNAL_MAGIC), bytes));
    }
    let registry = Arc::new(Registry::default());
    let volumes = Volumes::read(dir)?;
    let contents: Vec<&[u8]> = files.iter().map(|(_, bytes)| &bytes[..]).collect();
    let index = open_index(dir, options, &registry, &volumes, &contents, &mut report)?;
    let mut lacks = false;
    let mut deferred = DeferredFiles::default();
    for entry in index.listing.parts.iter().filter(|entry| entry.kind == Kind::Samples) {
        if let Ok(file) = SampleFile::open(dir, *entry, false) {
            lacks |= catalog.adopt(&file.directory.series);
            deferred.add(entry.number, &file.directory);
        }
    }
    if lacks {
        rewrite_catalog = true;
        report.problems.push(Problem::new(&catalog_path, 0, catalog::LACKS, catalog::RESTORE));
    }
    if rewrite_catalog {
        let mut last = last_series(dir, period_ns)?;
        for (_, bytes) in &files {
            segment::walk(bytes, HEADER, 0, None, |_, record| {
                if let Record::Sample { head, .. } = record {
                    last = last.max(Some(head.series));
                }
            });
        }
        catalog.reserve(last);
    }
    let mut tables = TableState {
        volumes: volumes.into(),
        borrowed: Borrowed::of(dir),
        rollups: Rollup::read(dir).into(),
        marks: index.listing.marks.clone(),
        catalog: index.listing.catalog().into(),
        parts: Parts::default().next(dir, &index.listing.parts).into(),
        ..TableState::default()
    };
    let mut samples = SampleBuffers::default();
    let mut damaged = Vec::new();
    let mut marks = Marks::new(dir, period_ns);
    let mut last_seq = 0;
    for (i, segment) in segments.iter().enumerate() {
        let path = &segment.path;
        let (head, bytes) = &files[i];
        let next_follows = files.get(i + 1).and_then(|(_, bytes)| follows(bytes));
        match head {
            Head::Good { .. } => {}
            Head::Short => {
                report.torn_bytes += bytes.len() as u64;
                continue;
            }
            Head::Bad(what) => {
                report.problems.push(Problem::new(path, 0, what.clone(), DAMAGED_JOURNAL));
                damaged.push(path.clone());
            }
        }
        let mut failure = None;
        let before = last_seq.max(segment.first_seq.saturating_sub(1));
        let walk = segment::walk(bytes, HEADER, before, next_follows, |offset, record| {
            if let Record::Rows { seq, batch } = record {
                if seq <= index.listing.through {
                    report.skipped += 1;
                    return;
                }
                match wire::get(batch, &registry) {
                    Ok(runs) => {
                        let runs = runs.into_iter().map(|(table, run)| (table, Arc::new(run)));
                        tables.add(seq, runs.collect());
                        // The journal does not record whether these rows were replicated.
                        Arc::make_mut(&mut tables.active).is_own = true;
                        report.replayed += 1;
                    }
                    Err(what) => {
                        report.problems.push(Problem::new(path, offset, what, DAMAGED_JOURNAL));
                    }
                }
            }
            let Record::Sample { head, payload } = record else { return };
            if failure.is_some() {
                return;
            }
            let series = catalog.series.get(head.series as usize);
            let Some(series) = series.filter(|series| !series.is_lost()) else {
                let what = format!(
                    "journal seq {} is of series {}, which the catalog lacks",
                    head.seq, head.series
                );
                report.problems.push(Problem::new(path, offset, what, DAMAGED_JOURNAL));
                return;
            };
            if head.seq <= index.listing.sealed {
                report.skipped += 1;
                return;
            }
            let partition = options.partition.name(&series.point).into();
            let shard = ShardKey { period: period_of(head.source_time, period_ns), partition };
            match marks.get(shard, head.series) {
                Ok(mark) if head.seq <= mark => report.skipped += 1,
                Ok(_) => {
                    samples.push(&tables.volumes, options.block_bytes, &head, payload, |_| None);
                    report.replayed += 1;
                }
                Err(error) => failure = Some(error),
            }
        });
        if let Some(error) = failure {
            return Err(error);
        }
        // The next segment follows the last record, not the name of a segment that has none.
        if walk.last_seq > before {
            last_seq = walk.last_seq;
        }
        if !walk.damage.is_empty() {
            damaged.push(path.clone());
        }
        report.problems.extend(walk.damage.iter().map(|d| Problem::journal(path, d)));
        report.torn_bytes += walk.torn;
        settle(options, path, walk.end, walk.torn)?;
    }
    // A segment without a whole header is empty, and a new one may need its name.
    let mut kept = Vec::new();
    for (segment, (head, _)) in segments.drain(..).zip(&files) {
        if *head == Head::Short {
            let path = &segment.path;
            options.files.remove(path).map_err(StoreError::io(path, "remove"))?;
        } else {
            kept.push(segment);
        }
    }
    // Seqs are never reused. The new reservation begins above all that were assigned and, if the catalog is unreliable, above all
    // watermarks of format 1.
    let mut floor =
        last_seq.max(catalog.reserved).max(index.listing.through).max(index.listing.sealed);
    if let Some(segment) = kept.last() {
        floor = floor.max(segment.first_seq);
    }
    if rewrite_catalog {
        floor = floor.max(highest_watermark(dir, period_ns)?);
    }

    catalog.reserved = floor;
    let journal = RecoveredJournal { segments: kept, damaged, rewrite_catalog, last_seq };
    Ok(Recovered { floor, catalog, samples, deferred, tables, registry, index, journal, report })
}

const DAMAGED_JOURNAL: &str = "the records around it were recovered; the segment is kept as \
     *.damaged for inspection, check the disk";

/// Truncates a torn tail and syncs the rest before it counts as acknowledged: the crash may have come between a write and its
/// fdatasync.
fn settle(options: &StoreOptions, path: &Path, end: u64, torn: u64) -> Result<(), StoreError> {
    let mut file = options.files.open(path).map_err(StoreError::io(path, "open"))?;
    if torn > 0 {
        file.truncate(end).map_err(StoreError::io(path, "truncate"))?;
    }
    if options.fsync {
        file.sync().map_err(StoreError::io(path, "sync"))?;
    }
    Ok(())
}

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

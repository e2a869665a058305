//! Opening a recording: what a crash left is found, cut, replayed and reported.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::{Registry, wire};

use super::append::topics_of;
use super::state::{Batch, State};
use crate::catalog::{self, Catalog};
use crate::journal::coverage;
use crate::journal::record::Record;
use crate::journal::segment::{self, HEADER, Head, JOURNAL_MAGIC, SegmentFile};
use crate::rollups::Rollup;
use crate::samples::SampleFile;
use crate::shard::key::Watermark;
use crate::shard::path::{self, ShardKey, period_of};
use crate::shard::read::{check, read};
use crate::tables::Parts;
use crate::tables::index::{self, INDEX, Index, Kind, Listing};
use crate::verify::{LIVE_COPY, Problem, UNLISTED};
use crate::volumes::{Borrowed, Volumes};
use crate::{StoreError, StoreOptions};

/// What [`crate::Store::open`] found and did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Samples taken over from the journal because no shard had them yet.
    pub replayed: u64,
    /// Samples in the journal that shards had already.
    pub skipped: u64,
    /// Bytes of torn writes that were cut; no commit had acknowledged them.
    pub torn_bytes: u64,
    /// Damage: never expected after a crash, always a reason to look at the disk.
    pub problems: Vec<Problem>,
}

/// What the threads start from.
pub struct Recovered {
    pub state: State,
    pub registry: Arc<Registry>,
    pub index: Index,
    pub segments: Vec<SegmentFile>,
    /// Segments to keep as evidence when they are sealed.
    pub damaged: Vec<PathBuf>,
    /// The catalog had damage or a torn tail: write it anew.
    pub rewrite_catalog: bool,
    /// Last seq the journal holds.
    pub last_seq: u64,
    pub report: Recovery,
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
    for entry in index.listing.parts.iter().filter(|entry| entry.kind == Kind::Samples) {
        if let Ok(file) = SampleFile::open(dir, *entry, false) {
            lacks |= catalog.adopt(&file.directory.series);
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
    let mut state = empty_state(catalog);
    state.tables.volumes = volumes.into();
    state.tables.borrowed = Borrowed::of(dir);
    state.tables.rollups = Rollup::read(dir).into();
    state.tables.marks = index.listing.marks.clone();
    state.tables.catalog = index.listing.catalog().into();
    state.tables.parts = Parts::default().next(dir, &index.listing.parts).into();
    let mut damaged = Vec::new();
    let mut marks = Marks { dir, period_ns, known: HashMap::new() };
    let mut last_seq = 0;
    for (i, segment) in segments.iter().enumerate() {
        let path = &segment.path;
        let (head, bytes) = &files[i];
        let next_follows = files.get(i + 1).and_then(|(head, _)| match head {
            Head::Good { follows, .. } => Some(*follows),
            _ => None,
        });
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
                        state.tables.add(seq, runs.collect());
                        // Nobody knows any more whose they were.
                        Arc::make_mut(&mut state.tables.active).is_own = true;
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
            let series = state.catalog.series.get(head.series as usize);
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
                    state.place(options, &head, payload);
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
    // A segment without a whole header holds nothing; a new one may want its name.
    let mut kept = Vec::new();
    for (segment, (head, _)) in segments.drain(..).zip(&files) {
        if *head == Head::Short {
            let path = &segment.path;
            options.files.remove(path).map_err(StoreError::io(path, "remove"))?;
        } else {
            kept.push(segment);
        }
    }
    // Seqs are never used twice: a fresh reservation begins above all that were given out, and
    // where the catalog cannot be trusted for that, above everything any shard knows.
    let mut floor =
        last_seq.max(state.catalog.reserved).max(index.listing.through).max(index.listing.sealed);
    if let Some(segment) = kept.last() {
        floor = floor.max(segment.first_seq);
    }
    if rewrite_catalog {
        floor = floor.max(highest_watermark(dir, period_ns)?);
    }
    state.next_seq = floor + 1;
    state.catalog.reserved = floor;
    Ok(Recovered {
        state,
        registry,
        index,
        segments: kept,
        damaged,
        rewrite_catalog,
        last_seq,
        report,
    })
}

/// Folder of the journal inside a recording.
pub const JOURNAL: &str = "journal";

const DAMAGED_JOURNAL: &str = "the records around it were recovered; the segment is kept as \
     *.damaged for inspection, check the disk";

/// Cuts a torn tail and makes what was recovered durable before it counts as acknowledged: the
/// crash may have come between a write and its fdatasync.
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

/// Opens the index of the tables' files. What it does not list was being written when the program
/// ended, or had been replaced. If such a file may hold the only copy of rows, the index is rebuilt.
fn open_index(
    dir: &Path,
    options: &StoreOptions,
    registry: &Registry,
    volumes: &Volumes,
    segments: &[&[u8]],
    report: &mut Recovery,
) -> Result<Index, StoreError> {
    let listing = match Listing::read(dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "it is made anew from the files that it listed; check the disk";
            report.problems.push(Problem::new(&file, offset, what, remedy));
            renew_index(dir, options, registry, None, report)?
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
                    renew_index(dir, options, registry, Some(listing), report)?
                }
                (_, Some(path)) => {
                    report.problems.push(Problem::new(&path, 0, UNLISTED, LIVE_COPY));
                    renew_index(dir, options, registry, Some(listing), report)?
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
        // It was about to let go of them, or to take them back.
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

/// Makes the index anew from the files, and from the `old` one if that can be read. A crash in between leaves the old
/// one, or none: then this is done again.
fn renew_index(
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
    // What cannot be read now may be readable tomorrow, or by somebody else. What the index does not list goes.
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

/// Watermarks of the shards that the journal of a recording of format 1 speaks of.
struct Marks<'a> {
    dir: &'a Path,
    period_ns: i64,
    known: HashMap<ShardKey, HashMap<u32, Watermark>>,
}

impl Marks<'_> {
    fn get(&mut self, shard: ShardKey, series: u32) -> Result<u64, StoreError> {
        let marks = match self.known.entry(shard) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let dir = new.key().dir(self.dir, self.period_ns);
                // A file without a byte is of a writer that died before it put anything there.
                let begun = fs::metadata(dir.join(path::DATA)).is_ok_and(|meta| meta.len() > 0);
                new.insert(if begun { watermarks(&dir)? } else { HashMap::new() })
            }
        };
        Ok(marks.get(&series).map_or(0, |mark| mark.seq))
    }
}

/// The watermarks of a shard that is whole.
fn watermarks(shard: &Path) -> Result<HashMap<u32, Watermark>, StoreError> {
    check(shard)?;
    read(shard, |view| view.marks())
}

/// The highest number of a series in the shards.
fn last_series(dir: &Path, period_ns: i64) -> Result<Option<u32>, StoreError> {
    let mut last = None;
    for shard in path::list(dir, period_ns, true)? {
        last = last.max(watermarks(&shard.dir(dir, period_ns))?.into_keys().max());
    }
    Ok(last)
}

fn highest_watermark(dir: &Path, period_ns: i64) -> Result<u64, StoreError> {
    let mut highest = 0;
    for shard in path::list(dir, period_ns, true)? {
        let marks = watermarks(&shard.dir(dir, period_ns))?;
        highest = marks.values().map(|mark| mark.seq).fold(highest, u64::max);
    }
    Ok(highest)
}

fn empty_state(catalog: Catalog) -> State {
    let mut state = State {
        topics: topics_of(&catalog),
        series: Vec::new(),
        catalog_pending: Vec::new(),
        catalog_wanted: 0,
        catalog_done: 0,
        next_seq: 1,
        batch: Batch::default(),
        backlog: 0,
        hurry: false,
        full: Default::default(),
        spare: Vec::new(),
        unsealed: 0,
        unsealed_since: None,
        sealing_from: None,
        seal_wanted: 0,
        seal_done: 0,
        journal_refusal: None,
        space_refusal: None,
        shard_refusal: None,
        closing: false,
        committer_done: false,
        sealer_done: false,
        tables: Default::default(),
        flush_wanted: 0,
        flush_done: 0,
        part_refusal: None,
        paused: 0,
        journalled: 0,
        flusher_done: false,
        samples: 0,
        payload_bytes: 0,
        followers: Default::default(),
        catalog,
    };
    for i in 0..state.catalog.series.len() {
        let series = state.catalog.series[i].clone();
        state.add_series(series.topic.0, &series.point);
    }
    state
}

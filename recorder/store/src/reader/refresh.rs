//! Refreshes a snapshot, in an order that makes it consistent beside a writer.
//!
//! 1. Open every journal segment: an open file keeps its bytes when the writer removes it.
//! 2. Read the index, and the watermarks of every shard of format 1 that has a new commit.
//! 3. List the journal again and open what is new. If a segment of step 1 is gone, start over: segments are removed oldest
//!    first, so another may have come and gone unseen by step 2.
//! 4. Read the journal from where the last refresh stopped.
//!
//! The writer removes a segment only after its records are in files. So step 2 finds what step 1 misses, and step 4 finds what step
//! 2 does not have yet. The seqs in the index remove the duplicates.

use std::cell::LazyCell;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_table::{TableName, wire};

use super::snapshot::{Missing, ShardState, Snapshot, TailSample, Topic};
use crate::base::{INDEX, JOURNAL, Problem, StoreError};
use crate::catalog::{self, Catalog, Named, SeriesMeta};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::{PageError, read_meta};
use crate::index::lmdb::read::{View, check, read};
use crate::index::{Content, Entry, Kind, Listing, Rollup, TopicName, Volumes};
use crate::journal::follows;
use crate::journal::record::{Record, SampleHead};
use crate::journal::segment::{self, HEADER, Head, JOURNAL_MAGIC, SegmentFile};
use crate::samples::{Plan, SampleFile};
use crate::v1::{path, period_of};

/// The journal is read in pieces of this size, so that one buffered sample pins no more than that.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// The newest files stay open, since compaction may soon remove them.
const MAX_OPEN_FILES: usize = 64;

/// More than a writer with the smallest sensible segments can invalidate.
const MAX_ATTEMPTS: u32 = 1000;

#[derive(Debug)]
struct OpenSegment {
    first_seq: u64,
    path: PathBuf,
    file: File,
    inode: u64,
    offset: u64,
    last_seq: u64,
}

#[derive(Debug, Default)]
pub struct Refresher {
    segments: Vec<OpenSegment>,
    /// Length and inode of the catalog when it was read.
    catalog: Option<(u64, u64)>,
    last_seq: u64,
    /// [`Snapshot::corrections`] when the journal was last read from its start.
    corrections: u64,
}

struct JournalSample {
    head: SampleHead,
    payload: Bytes,
}

/// New records of the journal.
#[derive(Default)]
struct JournalRecords {
    samples: Vec<JournalSample>,
    rows: Vec<(u64, Bytes)>,
}

impl Refresher {
    /// Updates the snapshot; damage goes to `problems`, once.
    pub fn refresh(
        &mut self,
        snapshot: &mut Snapshot,
        problems: &mut Vec<Problem>,
    ) -> Result<(), StoreError> {
        // Read the progress of rollups before the rows that it describes.
        snapshot.tables.rollups = Rollup::read(&snapshot.dir).into();
        let mut sealed_rows = 0;
        for attempt in 1.. {
            self.open_segments(snapshot)?;
            let held: Vec<u64> = self.segments.iter().map(|s| s.inode).collect();
            read_shards(snapshot, !self.segments.is_empty(), problems)?;
            sealed_rows = read_index(snapshot, problems)?;
            self.open_segments(snapshot)?;
            let still = self.segments.iter().take(held.len()).map(|s| s.inode);
            if still.eq(held.iter().copied()) && held.is_empty() == self.segments.is_empty() {
                break;
            }
            if attempt == MAX_ATTEMPTS {
                let path = snapshot.dir.join(JOURNAL);
                return Err(StoreError::io(&path, "follow")(io::ErrorKind::ResourceBusy.into()));
            }
        }
        if self.corrections != snapshot.corrections {
            self.rewind(snapshot);
        }
        let JournalRecords { samples, rows } = self.read_journal(problems)?;
        self.read_catalog(snapshot, problems)?;
        resolve_remote(snapshot);
        trim(snapshot);
        place(snapshot, samples, problems);
        Arc::make_mut(&mut snapshot.tables.active).trim(sealed_rows);
        for (seq, batch) in rows.into_iter().filter(|(seq, _)| *seq > sealed_rows) {
            match wire::get(&batch, &snapshot.registry) {
                Ok(runs) => {
                    let runs = runs.into_iter().map(|(table, run)| (table, Arc::new(run)));
                    snapshot.tables.add(seq, runs.collect());
                }
                Err(what) => {
                    let what = format!("journal seq {seq}: {what}");
                    let journal = snapshot.dir.join(JOURNAL);
                    add(problems, Problem::new(&journal, 0, what, "run `tidewire verify`"));
                }
            }
        }
        let sealed = snapshot.shards.values().flat_map(|s| s.marks.values());
        let sealed = sealed.map(|mark| mark.seq).max().unwrap_or(0);
        let sealed = sealed.max(snapshot.through_files);
        snapshot.through = snapshot.through.max(self.last_seq).max(sealed).max(sealed_rows);
        Ok(())
    }

    /// Has the journal read again, after [`forget_tables`] has dropped its rows.
    fn rewind(&mut self, snapshot: &mut Snapshot) {
        for segment in &mut self.segments {
            segment.offset = 0;
            segment.last_seq = 0;
        }
        self.last_seq = 0;
        self.corrections = snapshot.corrections;
        snapshot.tail.clear();
    }

    /// Opens new segments and closes removed ones.
    fn open_segments(&mut self, snapshot: &mut Snapshot) -> Result<(), StoreError> {
        let journal = snapshot.dir.join(JOURNAL);
        'again: loop {
            let listed = segment::list(&journal)?;
            let mut segments = Vec::with_capacity(listed.len());
            for SegmentFile { first_seq, path } in listed {
                let file = match File::open(&path) {
                    Ok(file) => file,
                    Err(e) if e.kind() == io::ErrorKind::NotFound => {
                        self.segments.append(&mut segments);
                        continue 'again;
                    }
                    Err(e) => return Err(StoreError::io(&path, "open")(e)),
                };
                let meta = file.metadata().map_err(StoreError::io(&path, "read"))?;
                let inode = meta.ino();
                let known = self.segments.iter().position(|s| s.inode == inode && s.path == path);
                segments.push(match known {
                    Some(i) => {
                        let known = self.segments.remove(i);
                        if meta.len() < known.offset {
                            // The writer has truncated a failed commit: read everything again.
                            self.segments.clear();
                            self.last_seq = 0;
                            snapshot.tail.clear();
                            snapshot.tables.active = Default::default();
                            continue 'again;
                        }
                        known
                    }
                    None => OpenSegment { first_seq, path, file, inode, offset: 0, last_seq: 0 },
                });
            }
            self.segments = segments;
            return Ok(());
        }
    }

    fn read_journal(&mut self, problems: &mut Vec<Problem>) -> Result<JournalRecords, StoreError> {
        let mut fresh = JournalRecords::default();
        for i in 0..self.segments.len() {
            let follows = match self.segments.get(i + 1) {
                Some(next) => next.follows()?,
                None => None,
            };
            let segment = &mut self.segments[i];
            segment.last_seq = segment.last_seq.max(self.last_seq).max(segment.first_seq - 1);
            segment.read(follows, &mut fresh, problems)?;
            self.last_seq = self.last_seq.max(segment.last_seq);
        }
        Ok(fresh)
    }

    fn read_catalog(
        &mut self,
        snapshot: &mut Snapshot,
        problems: &mut Vec<Problem>,
    ) -> Result<(), StoreError> {
        let path = catalog::path(&snapshot.dir);
        let meta = match fs::metadata(&path) {
            Ok(meta) => Some((meta.len(), meta.ino())),
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            Err(e) => return Err(StoreError::io(&path, "read")(e)),
        };
        if meta == self.catalog && (meta.is_some() || snapshot.files.is_empty()) {
            return Ok(());
        }
        let mut catalog = Catalog::read(&snapshot.dir)?;
        let mut lacks = false;
        for file in &snapshot.files {
            lacks |= catalog.adopt(&file.directory.series);
        }
        if lacks {
            add(problems, Problem::new(&path, 0, catalog::LACKS, catalog::RESTORE));
        }
        for damage in &catalog.damage {
            add(problems, Problem::journal(&path, damage));
        }
        for (i, meta) in catalog.topics.into_iter().enumerate() {
            let old = snapshot.topics.get_mut(i);
            match old {
                Some(old) if old.meta == meta => {}
                Some(old) => *old = topic(meta),
                None => snapshot.topics.push(topic(meta)),
            }
        }
        snapshot.series = catalog.series;
        self.catalog = meta;
        Ok(())
    }
}

fn topic(meta: Arc<crate::catalog::TopicMeta>) -> Topic {
    let plan = meta.descriptor.as_ref().and_then(Plan::new).map(Arc::new);
    Topic { meta, plan }
}

impl OpenSegment {
    fn follows(&self) -> Result<Option<u64>, StoreError> {
        let mut header = [0; HEADER];
        match self.file.read_exact_at(&mut header, 0) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(e) => return Err(StoreError::io(&self.path, "read")(e)),
        }
        Ok(follows(&header))
    }

    /// Reads to the end, or to a record that is not whole yet.
    fn read(
        &mut self,
        follows: Option<u64>,
        fresh: &mut JournalRecords,
        problems: &mut Vec<Problem>,
    ) -> Result<(), StoreError> {
        let failed = |path: &PathBuf| StoreError::io(path, "read");
        let len = self.file.metadata().map_err(failed(&self.path))?.len();
        if self.offset == 0 {
            let mut header = [0; HEADER];
            if len < HEADER as u64 {
                return Ok(());
            }
            self.file.read_exact_at(&mut header, 0).map_err(failed(&self.path))?;
            if let Head::Bad(what) = segment::read_header(&header, JOURNAL_MAGIC) {
                let remedy = "its records are still read; run `tidewire verify`";
                add(problems, Problem::new(&self.path, 0, what, remedy));
            }
            self.offset = HEADER as u64;
        }
        let mut wanted = READ_CHUNK_BYTES;
        while self.offset < len {
            let take = (len - self.offset).min(wanted as u64) as usize;
            let mut piece = vec![0; take];
            self.file.read_exact_at(&mut piece, self.offset).map_err(failed(&self.path))?;
            let piece = Bytes::from(piece);
            let last = self.offset + take as u64 == len;
            // In the middle of a file the end of a piece is no end of the segment.
            let next_follows = if last { follows } else { None };
            let before = self.last_seq;
            let walk = segment::walk(&piece, 0, before, next_follows, |_, record| {
                if record.seq().is_none_or(|seq| follows.is_some_and(|follows| seq > follows)) {
                    return;
                }
                match record {
                    Record::Sample { head, payload } => {
                        let payload = piece.slice_ref(payload);
                        fresh.samples.push(JournalSample { head, payload });
                    }
                    Record::Rows { seq, batch } => fresh.rows.push((seq, piece.slice_ref(batch))),
                    _ => {}
                }
            });
            for damage in walk.damage {
                let offset = self.offset + damage.offset;
                add(problems, Problem::journal(&self.path, &segment::Damage { offset, ..damage }));
            }
            self.last_seq = walk.last_seq;
            if walk.end == 0 && !last {
                // A record longer than the piece.
                wanted *= 2;
                continue;
            }
            wanted = READ_CHUNK_BYTES;
            self.offset += walk.end;
            if last {
                break;
            }
        }
        Ok(())
    }
}

/// `open`: the recording has a journal, so it is being written or its writer died.
fn read_shards(
    snapshot: &mut Snapshot,
    open: bool,
    problems: &mut Vec<Problem>,
) -> Result<(), StoreError> {
    let listed = path::list(&snapshot.dir, snapshot.period_ns, open)?;
    let mut shards = std::mem::take(&mut snapshot.shards);
    for key in listed {
        let dir = key.dir(&snapshot.dir, snapshot.period_ns);
        let file = dir.join(DATA);
        let old = shards.remove(&key);
        let state = match read_meta(&file) {
            Ok(meta) => match old {
                Some(old) if old.txn == meta.txn && old.broken.is_none() => old,
                old => Arc::new(read_marks(&dir, old.is_none_or(|old| old.broken.is_some()))),
            },
            Err(PageError::Bad(page)) => Arc::new(ShardState::broken(page.offset, page.what)),
            // Dropped by retention since it was listed.
            Err(PageError::Io(e)) if e.kind() == io::ErrorKind::NotFound => continue,
            Err(PageError::Io(e)) if e.kind() == io::ErrorKind::PermissionDenied => {
                return Err(StoreError::io(&file, "read")(e));
            }
            Err(PageError::Io(e)) => Arc::new(ShardState::broken(0, e.to_string())),
        };
        if let Some((offset, what)) = &state.broken {
            let remedy = "its samples are missing from all counts; restore the shard's folder";
            let problem = Problem::new(&file, *offset, what.clone(), remedy);
            // Not logged: reading the shard returns an error that names it.
            if !problems.contains(&problem) {
                problems.push(problem);
            }
        }
        snapshot.shards.insert(key, state);
    }
    Ok(())
}

/// Reads the index. Returns the seq up to which files have all rows.
fn read_index(snapshot: &mut Snapshot, problems: &mut Vec<Problem>) -> Result<u64, StoreError> {
    let file = snapshot.dir.join(INDEX).join(DATA);
    let stamp = Volumes::stamp(&snapshot.dir);
    let txn = read_meta(&file).ok().map(|meta| meta.txn);
    if txn.is_some() && txn == snapshot.index.map(|(txn, _)| txn) && stamp == snapshot.volumes {
        return Ok(snapshot.index.map_or(0, |(_, through)| through));
    }
    let mut listing = match Listing::read(&snapshot.dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "what it lists is read from the files; the next writer rebuilds it";
            add(problems, Problem::new(&file, offset, what, remedy));
            Listing::rebuild(&snapshot.dir, &snapshot.registry, problems)?
        }
        other => other?,
    };
    let volumes = Volumes::read(&snapshot.dir)?;
    if Volumes::stamp(&snapshot.dir) != stamp {
        // A volume came or went: this listing may be from before that.
        return read_index(snapshot, problems);
    }
    listing.parts.retain(|entry| !volumes.is_away(entry));
    if !read_samples(snapshot, &listing, problems)? {
        // A compaction has replaced some. The newer index lists their successors.
        return read_index(snapshot, problems);
    }
    if listing.correction.count != snapshot.corrections {
        snapshot.corrections = listing.correction.count;
        forget_tables(snapshot);
    }
    let mut catalog = listing.catalog();
    let tables = &mut snapshot.tables;
    (tables.volumes, snapshot.volumes) = (volumes.into(), stamp);
    // The index does not know tables of which all rows are in the journal.
    let registered = snapshot.registry.tables();
    for (id, runs) in &tables.active.runs {
        if runs.iter().any(|(seq, _)| *seq > listing.through) {
            let name = &registered[*id as usize].name;
            catalog.databases.entry(name.database.clone()).or_default();
            catalog.tables.insert(name.clone());
        }
    }
    // A table that was dropped comes back with other columns.
    let gone =
        |name: &TableName| tables.catalog.tables.contains(name) && !catalog.tables.contains(name);
    snapshot.registry.forget(gone);
    listing.tables.values().for_each(|table| table.register(&snapshot.registry));
    (tables.catalog, tables.marks) = (catalog.into(), listing.marks.clone());
    let parts = tables.parts.next(&snapshot.dir, &listing.parts);
    // Open the newest now, since compaction may remove them before a query needs them.
    for file in parts.newest(MAX_OPEN_FILES) {
        let opened = file.open_lazily(&snapshot.registry, &snapshot.cache);
        let gone = opened.is_err_and(|error| error.is_not_found());
        if gone && !Listing::read(&snapshot.dir)?.parts.contains(&file.entry) {
            return read_index(snapshot, problems);
        }
    }
    tables.parts = parts.into();
    snapshot.index = txn.map(|txn| (txn, listing.through));
    Ok(listing.through)
}

/// Begins a new registry, since a correction may have taken columns from a table, or given its name to another.
fn forget_tables(snapshot: &mut Snapshot) {
    let registry = snapshot.registry.renew(&[]);
    registry.forget(|_| true);
    snapshot.registry = Arc::new(registry);
    snapshot.tables.active = Arc::default();
    snapshot.tables.close_files(&snapshot.dir);
}

/// Resolves the sample files of offloaded volumes.
fn resolve_remote(snapshot: &mut Snapshot) {
    let (mut files, mut missing) = (Vec::new(), Vec::new());
    {
        // Usually the remote files are unchanged, and this is not needed.
        let own = LazyCell::new(|| LocalSeries::new(&snapshot.topics, &snapshot.series));
        for (volume, content) in snapshot.tables.volumes.away() {
            let mut number = |name: &TopicName, named: &Named| own.number(name, &named.point);
            match snapshot.tables.borrowed.samples(volume, &content, &mut number) {
                Ok(remote) => files.extend(remote),
                Err(error) => {
                    let is_away = matches!(error, StoreError::Away { .. });
                    let what = match error {
                        StoreError::Away { what, .. } | StoreError::Unlent { what, .. } => what,
                        other => other.to_string(),
                    };
                    let Content { first, last, .. } = content;
                    missing.push(Missing { first, last, is_away, what });
                }
            }
        }
    }
    (snapshot.remote_files, snapshot.missing) = (files, missing);
}

/// Maps the topic names of other recordings to local series.
struct LocalSeries<'a> {
    topics: Vec<TopicName>,
    series: HashMap<(u32, &'a str), u32>,
}

impl<'a> LocalSeries<'a> {
    fn new(topics: &[Topic], series: &'a [SeriesMeta]) -> Self {
        let place = |(at, series): (u32, &'a SeriesMeta)| ((series.topic.0, &*series.point), at);
        Self {
            topics: topics.iter().map(|topic| TopicName::of(&topic.meta)).collect(),
            series: (0..).zip(series).map(place).collect(),
        }
    }

    /// A peer may have another descriptor of the type. Then any topic with that name and type name matches.
    fn number(&self, name: &TopicName, point: &str) -> Option<u32> {
        let called = (0..).zip(&self.topics).filter(|(_, own)| own.is_called(name));
        let found = called
            .filter_map(|(topic, own)| Some((own == name, self.series.get(&(topic, point))?)));
        found.reduce(|one, other| if one.0 >= other.0 { one } else { other }).map(|(_, at)| *at)
    }
}

/// Opens the files of samples; `false` if one is gone.
fn read_samples(
    snapshot: &mut Snapshot,
    listing: &Listing,
    problems: &mut Vec<Problem>,
) -> Result<bool, StoreError> {
    let listed: Vec<Entry> =
        listing.parts.iter().filter(|entry| entry.kind == Kind::Samples).copied().collect();
    let (mut files, mut broken) = (Vec::with_capacity(listed.len()), Vec::new());
    for (at, entry) in listed.iter().enumerate() {
        if let Some(file) = snapshot.files.iter().find(|file| file.entry == *entry) {
            files.push(file.clone());
            continue;
        }
        match SampleFile::open(&snapshot.dir, *entry, at + MAX_OPEN_FILES >= listed.len()) {
            Ok(file) => files.push(file),
            Err(error) if error.is_not_found() => {
                if Listing::read(&snapshot.dir)?.parts.contains(entry) {
                    broken.push((*entry, 0, "the file is missing".to_owned()));
                    continue;
                }
                return Ok(false);
            }
            Err(StoreError::Damaged { offset, what, .. }) => broken.push((*entry, offset, what)),
            Err(other) => return Err(other),
        }
    }
    for (entry, offset, what) in &broken {
        let path = entry.path(&snapshot.dir);
        let remedy = "its samples are missing from all counts; restore the file from a copy";
        let problem = Problem::new(&path, *offset, what.clone(), remedy);
        // Not logged: reading the samples returns an error that names it.
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }
    (snapshot.files, snapshot.broken) = (files, broken);
    snapshot.through_files = listing.sealed;
    Ok(true)
}

/// The watermarks of a shard's newest commit. All pages of a `new` shard are checked.
fn read_marks(dir: &std::path::Path, new: bool) -> ShardState {
    let marks =
        |view: &View<'_>| Ok(ShardState { txn: view.txn(), marks: view.marks()?, broken: None });
    let checked = if new { check(dir) } else { Ok(()) };
    checked.and_then(|()| read(dir, marks)).unwrap_or_else(|error| {
        let (offset, what) = error.into_damage();
        ShardState::broken(offset, what)
    })
}

/// Drops from the tail what is in files by now.
fn trim(snapshot: &mut Snapshot) {
    let keys: Vec<(u32, i64)> = snapshot.tail.keys().copied().collect();
    for (series, period) in keys {
        let sealed = snapshot.sealed(series, period);
        let Some(samples) = snapshot.tail.get_mut(&(series, period)) else { continue };
        if samples.first().is_none_or(|first| first.seq > sealed) {
            continue;
        }
        let kept: Vec<_> = samples.iter().filter(|s| s.seq > sealed).cloned().collect();
        if kept.is_empty() {
            snapshot.tail.remove(&(series, period));
        } else {
            *samples = Arc::new(kept);
        }
    }
}

fn place(snapshot: &mut Snapshot, fresh: Vec<JournalSample>, problems: &mut Vec<Problem>) {
    let mut sealed: HashMap<(u32, i64), u64> = HashMap::new();
    for JournalSample { head, payload } in fresh {
        let Some(series) = snapshot.series.get(head.series as usize) else {
            let what = format!("journal seq {} is of a series that is not in it", head.seq);
            let remedy = "run `tidewire verify`";
            add(problems, Problem::new(&catalog::path(&snapshot.dir), 0, what, remedy));
            continue;
        };
        let point = series.point.clone();
        let key = (head.series, period_of(head.source_time, snapshot.period_ns));
        let mark = *sealed.entry(key).or_insert_with(|| snapshot.sealed(key.0, key.1));
        if head.seq <= mark {
            continue;
        }
        let info = SampleInfo {
            source_time: head.source_time,
            reception_time: head.reception_time,
            writer: head.writer,
            sequence: head.sequence,
            key: head.key,
            state: head.state,
            point,
        };
        let samples = snapshot.tail.entry(key).or_default();
        Arc::make_mut(samples).push(TailSample { seq: head.seq, sample: Sample { info, payload } });
    }
}

fn add(problems: &mut Vec<Problem>, problem: Problem) {
    if !problems.contains(&problem) {
        tracing::error!("{problem}");
        problems.push(problem);
    }
}

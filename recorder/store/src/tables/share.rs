//! Files that one recording makes of its rows, and others with the same rows take instead of making them again: to sort and to
//! compress rows is most of what it takes to keep them.
//!
//! ```
//! use std::sync::{Arc, mpsc};
//! use tidewire_store::{Batch, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let open = |name| Store::open(dir.path().join(name), StoreOptions::default());
//! let (one, other) = (open("one")?, open("other")?);
//! let (tell, told) = mpsc::channel();
//! one.on_packed(Some(Arc::new(move |packed| tell.send(packed).unwrap())));
//! for store in [&one, &other] {
//!     let mut batch = store.batch();
//!     let rows = batch.rows(&TableName::new("tide"));
//!     let (pier, level) = (rows.series([("gauge", "pier")]), rows.column("level", Value::Float(0.0).kind()));
//!     rows.set(level, Value::Float(1.5));
//!     rows.end(pier, 1_000);
//!     store.take_batch(batch)?;
//! }
//! one.flush()?;
//! let packed = told.recv()?;
//! let files = packed.files.into_iter().map(|file| file.read()).collect::<Result<_, _>>()?;
//! assert!(other.take_packed(None, other.last_seq(), files)?);
//! assert_eq!(other.taken_rows(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fs::File;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tidewire_table::part::renumber;

use super::index::{Entry, Kind, Known};
use super::{Memory, TableState, Turn};
use crate::store::state::Shared;
use crate::{Store, StoreError, StoreOptions};

/// Rows that were in memory only, and are in files now.
#[derive(Debug)]
pub struct Packed {
    /// Counts how often rows have left the memory since the recording was opened.
    pub number: u64,
    /// These are all rows of tables after one journal seq, up to another.
    pub after: u64,
    /// The last one.
    pub last: u64,
    /// Where they are.
    pub files: Vec<PackedFile>,
}

/// One of the files. It can be read as long as this is there.
#[derive(Debug)]
pub struct PackedFile {
    /// The first time.
    pub min: i64,
    /// The last one.
    pub max: i64,
    /// How many rows it has.
    pub rows: u64,
    /// Its length.
    pub bytes: u64,
    file: File,
}

/// One of the files on its way to another recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parcel {
    /// The first time.
    pub min: i64,
    /// The last one.
    pub max: i64,
    /// How many rows it has.
    pub rows: u64,
    /// All its bytes.
    pub file: Vec<u8>,
}

impl PackedFile {
    /// Reads it.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn read(mut self) -> std::io::Result<Parcel> {
        let mut file = Vec::with_capacity(self.bytes as usize);
        self.file.read_to_end(&mut file)?;
        let Self { min, max, rows, .. } = self;
        Ok(Parcel { min, max, rows, file })
    }
}

/// Who wants to know of files.
pub type OnPacked = Arc<dyn Fn(Packed) + Send + Sync>;

/// What a recording has to do with the files of others.
#[derive(Default)]
pub struct Share {
    told: Mutex<Option<OnPacked>>,
    /// How often rows have left the memory.
    pub count: AtomicU64,
    /// Rows in files that others have made.
    taken: AtomicU64,
}

impl std::fmt::Debug for Share {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Share")
    }
}

impl Store {
    /// Has somebody told whenever rows of tables have gone to files, on the thread that writes them.
    pub fn on_packed(&self, told: Option<OnPacked>) {
        *self.shared.share.told.lock() = told;
    }

    /// Waits longer before it makes files of its rows: others are about to bring them.
    pub fn expect_packed(&self, expected: bool) {
        self.shared.state.lock().tables.waits = expected;
    }

    /// Takes files that another recording has made of the rows up to a journal seq of this one. They must have all that came
    /// after the seq `after`, or everything that is in no file here. `false` if they do not fit, or are not needed.
    ///
    /// # Errors
    /// The disk refuses, or a file is damaged.
    pub fn take_packed(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<Parcel>,
    ) -> Result<bool, StoreError> {
        self.shared.take_packed(after, through, files)
    }

    /// Rows in files that [others have made](Self::take_packed), since the store was opened.
    pub fn taken_rows(&self) -> u64 {
        self.shared.share.taken.load(Ordering::Relaxed)
    }

    /// The last journal seq that was given to rows or samples.
    pub fn last_seq(&self) -> u64 {
        self.shared.state.lock().next_seq - 1
    }

    /// Returns once all rows of tables are in files.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.shared.flush_all()
    }
}

impl TableState {
    /// Bytes in memory from which on a file is worth it, and those that writers wait for.
    pub fn limits(&self, options: &StoreOptions) -> (usize, usize) {
        let most = options.max_unsealed_bytes;
        // Who makes the files has up to `most` in memory, and they take a moment to come.
        if self.waits { (most + most / 2, 2 * most) } else { (most / 2, most) }
    }

    fn takes(&self, after: Option<u64>, through: u64) -> bool {
        let first = self.active.first_seq.filter(|first| *first <= through);
        let has_all = |first| after.is_none_or(|after| first > after);
        // No file has anything of two volumes.
        let divided = |first| self.volumes.seqs().any(|end| (first..through).contains(&end));
        let fits = first.is_some_and(|first| has_all(first) && !divided(first));
        fits && self.frozen.is_none() && !self.active.is_own
    }
}

impl Shared {
    /// Opens files for those who want to know of them, if anybody does.
    pub fn show(&self, entries: &[Entry]) -> Option<(OnPacked, Vec<PackedFile>)> {
        let told = self.share.told.lock().clone()?;
        let open = |entry: &Entry| {
            let Entry { min, max, rows, bytes, .. } = *entry;
            let file = File::open(entry.path(&self.dir)).ok()?;
            Some(PackedFile { min, max, rows, bytes, file })
        };
        Some((told, entries.iter().map(open).collect::<Option<_>>()?))
    }

    fn take_packed(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<Parcel>,
    ) -> Result<bool, StoreError> {
        if !self.state.lock().tables.takes(after, through) {
            return Ok(false);
        }
        let mut entries = Vec::new();
        let taken = self.settle(after, through, files, &mut entries);
        if !matches!(taken, Ok(true)) {
            self.discard(&entries);
        }
        taken
    }

    fn settle(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<Parcel>,
        entries: &mut Vec<Entry>,
    ) -> Result<bool, StoreError> {
        // IMPORTANT: as for own files, no file is ahead of the journal.
        self.sync_to(through)?;
        let mut known = Vec::new();
        for Parcel { min, max, rows, mut file } in files {
            renumber(&mut file, through).map_err(|what| StoreError::Option {
                option: "files",
                what: format!("a file of another recorder is damaged: {what}"),
            })?;
            let entry = self.write_file(Kind::Tables, through, rows, (min, max), &file)?;
            entries.push(entry);
            let part = super::File::new(&self.dir, entry).open(&self.registry, &self.cache)?;
            part.check().map_err(super::failed)?;
            known.extend(part.tables().iter().map(|table| Known::of(table.table())));
        }
        // IMPORTANT: whoever removes rows writes all to files first. What was removed must not come back.
        let _turn = Turn::wait(self);
        {
            let mut state = self.state.lock();
            if !state.tables.takes(after, through) {
                return Ok(false);
            }
            let journalled = state.journalled;
            Arc::make_mut(&mut state.tables.active).journalled = journalled;
        }
        let new = entries.clone();
        self.publish(
            |listing| {
                listing.parts.extend(new);
                listing.through = listing.through.max(through);
                listing.know(known);
            },
            |tables| {
                let active = Arc::make_mut(&mut tables.active);
                active.trim(through);
                if active.first_seq.is_none() {
                    *active = Memory::default();
                }
            },
        )?;
        // What others have made of these rows is not among the files of this recording that follow each other.
        self.share.count.fetch_add(1, Ordering::Relaxed);
        let rows = entries.iter().map(|entry| entry.rows).sum();
        self.share.taken.fetch_add(rows, Ordering::Relaxed);
        self.merge.notify_one();
        Ok(true)
    }
}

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
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::index::Entry;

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
    count: AtomicU64,
    /// Rows in files that others have made.
    taken: AtomicU64,
}

impl std::fmt::Debug for Share {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Share")
    }
}

impl Share {
    pub fn subscribe(&self, callback: Option<OnPacked>) {
        *self.told.lock() = callback;
    }

    /// Returns the number of a flush, or of an installation of shipped files.
    pub fn next_flush(&self) -> u64 {
        self.count.fetch_add(1, Ordering::Relaxed)
    }

    pub fn add_received(&self, rows: u64) {
        self.taken.fetch_add(rows, Ordering::Relaxed);
    }

    pub fn received(&self) -> u64 {
        self.taken.load(Ordering::Relaxed)
    }

    /// Opens files for those who want to know of them, if anybody does.
    pub fn open_files(&self, dir: &Path, entries: &[Entry]) -> Option<(OnPacked, Vec<PackedFile>)> {
        let told = self.told.lock().clone()?;
        let open = |entry: &Entry| {
            let Entry { min, max, rows, bytes, .. } = *entry;
            let file = File::open(entry.path(dir)).ok()?;
            Some(PackedFile { min, max, rows, bytes, file })
        };
        Some((told, entries.iter().map(open).collect::<Option<_>>()?))
    }
}

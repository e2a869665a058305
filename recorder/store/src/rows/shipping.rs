//! File shipping: one replica flushes its memtable, and the others install its files instead of
//! flushing the same rows. Sorting and compressing are most of the cost of a write.
//!
//! This file has the types that a store and its cluster exchange for that. In their names, *packed*
//! means flushed.
//!
//! ```
//! use std::sync::{Arc, mpsc};
//! use tidewire_store::{Batch, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let open = |name| Store::open(dir.path().join(name), StoreOptions::default());
//! let one = open("one")?;
//! let other = open("other")?;
//! let (sender, receiver) = mpsc::channel();
//! one.on_flush(Some(Arc::new(move |packed| sender.send(packed).unwrap())));
//! for store in [&one, &other] {
//!     let mut batch = store.batch();
//!     let rows = batch.rows(&TableName::new("tide"));
//!     let pier = rows.series([("gauge", "pier")]);
//!     let level = rows.column("level", Value::Float(0.0).kind());
//!     rows.set(level, Value::Float(1.5));
//!     rows.end(pier, 1_000);
//!     store.apply_batch(batch)?;
//! }
//! one.flush()?;
//! let packed = receiver.recv()?;
//! let files = packed.files.into_iter().map(|file| file.read()).collect::<Result<_, _>>()?;
//! assert!(other.install_shipped_files(None, other.last_seq(), files)?);
//! assert_eq!(other.shipped_rows(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::index::Entry;

/// The result of a flush.
#[derive(Debug)]
pub struct Packed {
    /// The number of this flush since the recording was opened.
    pub number: u64,
    /// The files have all rows after this sequence number of the journal, up to `last`.
    pub after: u64,
    pub last: u64,
    pub files: Vec<PackedFile>,
}

/// A flushed file with its inclusive time range. It stays readable until this is dropped.
#[derive(Debug)]
pub struct PackedFile {
    pub min: i64,
    pub max: i64,
    pub rows: u64,
    pub bytes: u64,
    file: File,
}

/// A flushed file in transit to another replica, with its inclusive time range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShippedFile {
    pub min: i64,
    pub max: i64,
    pub rows: u64,
    /// The contents of the file.
    pub file: Vec<u8>,
}

impl PackedFile {
    fn open(dir: &Path, entry: &Entry) -> std::io::Result<Self> {
        let Entry { min, max, rows, bytes, .. } = *entry;
        Ok(Self { min, max, rows, bytes, file: File::open(entry.path(dir))? })
    }

    /// Reads the whole file.
    pub fn read(mut self) -> std::io::Result<ShippedFile> {
        let mut file = Vec::with_capacity(self.bytes as usize);
        self.file.read_to_end(&mut file)?;
        let Self { min, max, rows, .. } = self;
        Ok(ShippedFile { min, max, rows, file })
    }
}

/// A callback for flushes.
pub type OnPacked = Arc<dyn Fn(Packed) + Send + Sync>;

/// The state of file shipping.
#[derive(Default)]
pub struct Shipping {
    callback: Mutex<Option<OnPacked>>,
    flushes: AtomicU64,
    /// The number of rows in files from other replicas.
    received_rows: AtomicU64,
}

impl std::fmt::Debug for Shipping {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Share")
    }
}

impl Shipping {
    pub fn subscribe(&self, callback: Option<OnPacked>) {
        *self.callback.lock() = callback;
    }

    /// Returns the number of a flush, or of an installation of shipped files.
    pub fn next_flush(&self) -> u64 {
        self.flushes.fetch_add(1, Ordering::Relaxed)
    }

    pub fn add_received(&self, rows: u64) {
        self.received_rows.fetch_add(rows, Ordering::Relaxed);
    }

    pub fn received(&self) -> u64 {
        self.received_rows.load(Ordering::Relaxed)
    }

    /// Opens flushed files for the callback. Returns `None` if there is no callback, or if a file
    /// cannot be opened.
    pub fn open_files(&self, dir: &Path, entries: &[Entry]) -> Option<(OnPacked, Vec<PackedFile>)> {
        let callback = self.callback.lock().clone()?;
        let files: Result<Vec<_>, _> =
            entries.iter().map(|entry| PackedFile::open(dir, entry)).collect();
        Some((callback, files.ok()?))
    }
}

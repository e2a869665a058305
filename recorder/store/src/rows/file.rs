//! The files that count, opened when somebody asks for them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tidewire_table::part::{Cache, Part};
use tidewire_table::{Registry, TableError, TableName};

use crate::StoreError;
use crate::index::remote_file::Loan;
use crate::index::{Entry, Kind, Listing};

/// One file.
#[derive(Debug)]
pub struct File {
    pub entry: Entry,
    pub path: PathBuf,
    /// If somebody else has it.
    lent: Option<Loan>,
    part: Mutex<Option<Arc<Part>>>,
    /// Other files have its rows, or nobody wants them: it goes with the last one who reads it.
    gone: AtomicBool,
}

/// The files of a recording, by seq: of two values, that of the later file counts.
#[derive(Clone, Debug, Default)]
pub struct Parts {
    pub files: Vec<Arc<File>>,
}

impl File {
    pub fn new(dir: &Path, entry: Entry) -> Arc<Self> {
        Self::at(entry, entry.path(dir), None)
    }

    /// A file that another recorder has.
    pub fn borrowed(entry: Entry, loan: &Loan) -> Arc<Self> {
        Self::at(entry, loan.path.clone(), Some(loan.clone()))
    }

    fn at(entry: Entry, path: PathBuf, lent: Option<Loan>) -> Arc<Self> {
        Arc::new(Self { entry, path, lent, part: Mutex::new(None), gone: AtomicBool::new(false) })
    }

    pub fn open(&self, registry: &Registry, cache: &Arc<Cache>) -> Result<Arc<Part>, StoreError> {
        let mut part = self.part.lock();
        if let Some(part) = &*part {
            return Ok(part.clone());
        }
        let (number, cache) = (self.entry.number, cache.clone());
        let opened = match &self.lent {
            Some(loan) => Part::read(&self.path, loan.file.clone(), number, registry, cache),
            None => Part::open(&self.path, number, registry, cache),
        };
        Ok(part.insert(Arc::new(opened.map_err(failed)?)).clone())
    }

    /// Whether it may have rows between two times.
    pub fn touches(&self, first: i64, last: i64) -> bool {
        self.entry.min <= last && self.entry.max >= first
    }

    /// Whether it may have rows of a table. It need not be opened to know that of one that is lent.
    pub fn may_have(&self, table: &TableName) -> bool {
        self.lent.as_ref().is_none_or(|loan| loan.item.may_have(table))
    }

    /// Whether it is gone, and the index still lists it.
    pub fn is_missing(&self) -> bool {
        let listing = self.path.ancestors().nth(2).map(Listing::read);
        self.lent.is_none()
            && !self.path.exists()
            && listing.is_some_and(|l| l.is_ok_and(|l| l.parts.contains(&self.entry)))
    }

    /// Removes the file as soon as nobody reads it any more.
    pub fn remove(&self) {
        self.gone.store(true, Ordering::Release);
    }
}

impl Drop for File {
    fn drop(&mut self) {
        if self.gone.load(Ordering::Acquire)
            && let Err(error) = std::fs::remove_file(&self.path)
        {
            // The next opening removes what the index does not list.
            tracing::debug!(%error, path = %self.path.display(), "a file stays for now");
        }
    }
}

impl Parts {
    /// The files of a listing; those that were there before stay open.
    pub fn next(&self, dir: &Path, entries: &[Entry]) -> Self {
        let known = |entry: &Entry| self.files.iter().find(|file| file.entry == *entry).cloned();
        let entries = entries.iter().filter(|entry| entry.kind == Kind::Tables);
        let files = entries.map(|e| known(e).unwrap_or_else(|| File::new(dir, *e))).collect();
        Self { files }
    }

    /// Files that may have rows between two times.
    pub fn within(&self, first: i64, last: i64) -> impl Iterator<Item = &Arc<File>> {
        self.files.iter().filter(move |file| file.touches(first, last))
    }
}

/// The store's error for one of a file of blocks.
pub fn failed(error: TableError) -> StoreError {
    match error {
        TableError::Io { path, source } => StoreError::Io { path, doing: "read", source },
        TableError::Damaged { path, offset, what } => {
            StoreError::Damaged { file: path, offset, what }
        }
        other => StoreError::Option { option: "tables", what: other.to_string() },
    }
}

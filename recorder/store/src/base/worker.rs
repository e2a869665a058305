//! The status of a background thread that writes to disk.
//!
//! The status is part of the engine's locked state. Other threads use it to request work, to see
//! when that is done, and to refuse new data while the disk fails.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::error::StoreError;
use super::options::StoreOptions;

/// Why writes are refused. Unlike a [`StoreError`], it can be cloned for each refused writer.
#[derive(Debug, Clone)]
pub enum Refusal {
    /// The disk is full, or has only `free` bytes left.
    Full { path: PathBuf, free: u64 },
    /// Writes fail for another reason.
    Failing { path: PathBuf, what: String },
}

impl Refusal {
    /// Classifies the error of a failed write to the recording in `dir`.
    pub fn of(options: &StoreOptions, dir: &Path, error: &StoreError) -> Self {
        match error {
            StoreError::Io { source, path, .. }
            | StoreError::Shard { source: heed::Error::Io(source), dir: path, .. }
                if matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                let free = options.files.free_bytes(dir).unwrap_or(0);
                Self::Full { path: path.clone(), free }
            }
            _ => Self::Failing { path: dir.to_owned(), what: error.to_string() },
        }
    }

    /// The error for a refused writer. `reserve` is [`StoreOptions::min_free_bytes`].
    pub fn error(&self, reserve: u64) -> StoreError {
        match self.clone() {
            Self::Full { path, free } => StoreError::DiskFull { path, free, reserve },
            Self::Failing { path, what } => StoreError::Refusing { path, what },
        }
    }
}

/// Requests to a background thread, and its health. Requests are numbered from 1 and complete in
/// order.
#[derive(Debug, Default)]
pub struct WorkerStatus {
    requested: u64,
    completed: u64,
    refusal: Option<Refusal>,
    has_exited: bool,
}

impl WorkerStatus {
    /// Adds a request and returns its number.
    pub fn request(&mut self) -> u64 {
        self.requested += 1;
        self.requested
    }

    /// The number of the newest request.
    pub fn requested(&self) -> u64 {
        self.requested
    }

    /// The number of the newest request that is complete.
    pub fn completed(&self) -> u64 {
        self.completed
    }

    pub fn has_requests(&self) -> bool {
        self.requested > self.completed
    }

    /// Completes all requests up to `request`.
    pub fn complete(&mut self, request: u64) {
        self.completed = self.completed.max(request);
    }

    /// Why the last write failed, until a retry succeeds.
    pub fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    /// Records a failed write. Returns whether the write before it had succeeded, so that an outage
    /// is logged once.
    pub fn fail(&mut self, refusal: Refusal) -> bool {
        self.refusal.replace(refusal).is_none()
    }

    /// Records a successful write, which ends an outage.
    pub fn succeed(&mut self) {
        self.refusal = None;
    }

    /// Records that the thread has ended, and will complete no more requests.
    pub fn exit(&mut self) {
        self.has_exited = true;
    }

    pub fn has_exited(&self) -> bool {
        self.has_exited
    }
}

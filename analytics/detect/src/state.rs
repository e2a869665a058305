//! The folder in which a detector keeps its incidents, the operators' verdicts on them (*reviews*),
//! and what it has learned.
//!
//! Each has a file of its own, so that damage to one does not cost the others. The layout is in
//! `docs/development/file-formats.md`.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use thiserror::Error;
use tidewire_log::files::{self, OsFiles, if_exists};
use tidewire_log::{FolderLock, LockError};

use crate::incident::{Incident, Incidents, Review};

const INCIDENTS: &str = "incidents.json";
const REVIEWS: &str = "reviews.jsonl";
pub(crate) const LEARNED: &str = "learned.bin";

/// Why a detector's state cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StateError {
    #[error("the state {} is in use by process {pid}: give each detector a folder of its own", dir.display())]
    InUse { dir: PathBuf, pid: String },
    #[error("{} holds no detector's state: name the folder that `tidewire detect --state` was given", dir.display())]
    Missing { dir: PathBuf },
    #[error("{} is a file: the state of a detector is a folder", dir.display())]
    NotAFolder { dir: PathBuf },
    #[error("cannot {action} {}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
}

/// A detector's folder. One process at a time detects with it; any may read it and add reviews.
#[derive(Debug)]
pub struct StateDir {
    dir: PathBuf,
    _lock: Option<FolderLock>,
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StateError {
    move |source| StateError::Io { action, path: path.to_owned(), source }
}

impl StateDir {
    /// Opens the folder to detect with it, and creates it if it is missing.
    ///
    /// # Errors
    /// When it cannot be written, or another detector uses it.
    pub fn lock(dir: &Path) -> Result<Self, StateError> {
        if dir.is_file() {
            return Err(StateError::NotAFolder { dir: dir.to_owned() });
        }
        files::make_root(&OsFiles, dir).map_err(io_error("create", dir))?;

        let lock = FolderLock::exclusive(dir).and_then(FolderLock::with_pid);
        let lock = lock.map_err(|error| match error {
            LockError::Held(pid) => StateError::InUse { dir: dir.to_owned(), pid },
            LockError::Io(action, source) => io_error(action, &dir.join(FolderLock::FILE))(source),
        })?;

        // This file lets `open` recognise the folder before the first incident.
        let state = Self { dir: dir.to_owned(), _lock: Some(lock) };
        if !state.path(INCIDENTS).exists() {
            state.save_incidents(&[])?;
        }
        Ok(state)
    }

    /// Opens the folder to list and review incidents, also while a detector runs.
    ///
    /// # Errors
    /// When no detector has used it.
    pub fn open(dir: &Path) -> Result<Self, StateError> {
        let has_state = [INCIDENTS, REVIEWS].iter().any(|name| dir.join(name).is_file());
        if !has_state {
            return Err(StateError::Missing { dir: dir.to_owned() });
        }
        Ok(Self { dir: dir.to_owned(), _lock: None })
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// A file's content; empty if it is missing.
    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>, StateError> {
        let path = self.path(name);
        let content = if_exists(fs::read(&path)).map_err(io_error("read", &path))?;
        Ok(content.unwrap_or_default())
    }

    /// Replaces a file's content atomically.
    pub(crate) fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), StateError> {
        let path = self.path(name);
        files::replace(&OsFiles, &path, bytes).map_err(io_error("write", &path))
    }

    /// The saved incidents with their reviews. Damaged parts are skipped with a warning.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn incidents(&self) -> Result<Incidents, StateError> {
        let history = serde_json::from_slice(&self.read(INCIDENTS)?).unwrap_or_else(|error| {
            let file = self.path(INCIDENTS);
            tracing::warn!(file = %file.display(), %error, "damaged: earlier incidents are forgotten");
            Vec::new()
        });
        Ok(Incidents::new(history, self.reviews()?))
    }

    /// Replaces the saved incidents.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn save_incidents(&self, history: &[Incident]) -> Result<(), StateError> {
        let json = serde_json::to_vec(history)
            .map_err(io::Error::from)
            .map_err(io_error("write", &self.path(INCIDENTS)))?;
        self.replace(INCIDENTS, &json)
    }

    /// The last review of each incident.
    pub(crate) fn reviews(&self) -> Result<Vec<Review>, StateError> {
        let mut reviews = BTreeMap::new();
        let bytes = self.read(REVIEWS)?;
        let lines = bytes.split(|byte| *byte == b'\n').zip(1_u64..);
        for (text, line) in lines.filter(|(text, _)| !text.trim_ascii().is_empty()) {
            match serde_json::from_slice::<Review>(text) {
                Ok(review) => {
                    reviews.insert(review.incident().id.clone(), review);
                }
                Err(error) => {
                    let file = self.path(REVIEWS);
                    tracing::warn!(file = %file.display(), line, %error, "damaged: this review is skipped");
                }
            }
        }
        Ok(reviews.into_values().collect())
    }

    /// The size of the file of reviews. It only grows, so a new size means new reviews.
    pub(crate) fn reviews_size(&self) -> u64 {
        fs::metadata(self.path(REVIEWS)).map_or(0, |file| file.len())
    }

    /// Appends a review, and returns when it is on disk. A running detector applies it within a
    /// second.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn add_review(&self, review: &Review) -> Result<(), StateError> {
        // A crash may have left half a line, which the new review must not continue.
        let is_torn = self.read(REVIEWS)?.last().is_some_and(|last| *last != b'\n');
        let prefix = if is_torn { "\n" } else { "" };
        self.append_review(prefix, review).map_err(io_error("write", &self.path(REVIEWS)))
    }

    fn append_review(&self, prefix: &str, review: &Review) -> io::Result<()> {
        let line = format!("{prefix}{}\n", serde_json::to_string(review)?);
        let mut file = OpenOptions::new().append(true).create(true).open(self.path(REVIEWS))?;
        // The line goes out in one write, so that those of several processes do not mix.
        file.write_all(line.as_bytes())?;
        file.sync_data()?;
        files::sync_dir(&self.dir)
    }
}

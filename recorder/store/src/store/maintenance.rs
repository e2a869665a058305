//! Retention, compaction, scrubbing and copying of an open store.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_table::TableName;

use super::Store;
use crate::StoreError;
use crate::base::problem::Problem;
use crate::catalog::retention::Keep;
use crate::maintenance::compaction::Merger;
use crate::maintenance::verify::scrub::Scrub;
use crate::rollups::expiry::Expiring;

impl Store {
    /// Says what may go from now on: the oldest rows and samples, by whole files. It is logged what goes.
    pub fn keep(&self, keep: Keep) {
        self.shared.state.lock().tables.keep = Arc::new(keep);
        self.shared.merge.notify_all();
    }

    /// Does one step of compaction, and says whether there was one to do.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn compact_once(&self) -> Result<bool, StoreError> {
        let _work = self.shared.rewrite.background();
        Merger::new(self.shared.clone()).join()
    }

    /// Compacts files and removes expired ones now, as is done in the background.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn maintain(&self) -> Result<(), StoreError> {
        Merger::new(self.shared.clone()).maintain()
    }

    /// Rows before this time may have gone from a topic or table: ns since the Unix epoch.
    pub fn kept_since(&self, name: &str) -> i64 {
        self.expired_before(name).max(self.shared.gone.load(Ordering::Acquire))
    }

    /// Rows and samples of a topic or table before this time are older than they are kept: ns since the Unix epoch.
    pub fn expired_before(&self, name: &str) -> i64 {
        let shared = &self.shared;
        let (keep, catalog) = {
            let state = shared.state.lock();
            (state.tables.keep.clone(), state.tables.catalog.clone())
        };
        let table = catalog.tables.iter().find(|table| catalog.title(table) == name);
        let age = table.map_or_else(|| keep.age(name), |table| shared.age(&keep, table));
        shared.cutoff(age)
    }

    /// Rows of a table before this time are older than they are kept: ns since the Unix epoch.
    pub fn table_expired_before(&self, table: &TableName) -> i64 {
        let keep = self.shared.state.lock().tables.keep.clone();
        self.shared.cutoff(self.shared.age(&keep, table))
    }

    /// Marks rows as expired before they are removed. `false` if they have to stay: a rollup still needs them, or they may
    /// have overwritten rows that still exist.
    ///
    /// # Errors
    /// The disk refuses, or a file cannot be read.
    pub fn release(&self, rows: &[Expiring]) -> Result<bool, StoreError> {
        Ok(!self.shared.hides_older(rows, self.now()) && self.shared.release(rows, false)?)
    }

    /// Makes a recording in a new folder that has everything written so far, and maybe some of what is written
    /// meanwhile. It takes little room as long as this one keeps its files, and must lie on the same file system.
    /// Shards of format 1 are left out.
    ///
    /// # Errors
    /// The disk refuses, or the folder is on another one.
    pub fn copy_to(&self, dir: impl AsRef<Path>) -> Result<(), StoreError> {
        self.shared.copy_to(dir.as_ref())
    }

    /// The damage that scrubs have found, in files that are still part of the recording.
    pub fn damage(&self) -> Vec<Problem> {
        let found = self.shared.damage.lock().clone();
        let is_current = |path: &PathBuf| path.exists() || self.shared.lists(path);
        found.into_iter().filter(|(path, _)| is_current(path)).map(|(_, problem)| problem).collect()
    }

    /// Scrubs the whole recording now, at full speed, and returns the [damage](Self::damage).
    pub fn scrub(&self) -> Vec<Problem> {
        self.shared.scrub(&mut || true);
        self.damage()
    }
}

impl Scrub {
    /// Starts the scrub thread.
    pub fn start(store: &Store) -> io::Result<Self> {
        Self::spawn(&store.shared)
    }
}

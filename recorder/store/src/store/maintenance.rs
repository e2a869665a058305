//! The methods of [`Store`] for retention, compaction, copying, and the *scrub*, which reads files
//! back to find damage.
//!
//! Background threads do most of this work. These methods configure it, run it on demand and report
//! on it. Times are in ns since the Unix epoch.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_idl::Sample;
use tidewire_table::TableName;
use tidewire_table::part::CacheLookups;

use super::Store;
use crate::base::{Activity, Problem, StoreError};
use crate::catalog::{Retention, cutoff};
use crate::maintenance::compaction::Compactor;
use crate::maintenance::thread::maintain_now;
use crate::maintenance::verify::scrub::Scrub;
use crate::rollups::expiry::Expiring;

/// A sample that arrives sooner than this after its times is not late.
const MAX_LATENCY_NS: i64 = 60_000_000_000;

impl Store {
    /// Sets the retention limits. Retention removes whole files, the oldest first, and logs each
    /// removal.
    pub fn set_retention(&self, retention: Retention) {
        self.shared.state.lock().tables.keep = Arc::new(retention);
        self.shared.wake_maintenance.notify_all();
    }

    /// Has retention count the age of a table's rows at these times from their reception. Times are
    /// in ns since the Unix epoch.
    #[doc(hidden)]
    pub fn note_late_rows(&self, table: &TableName, times: &[i64], received: i64) {
        let has_changed = self.shared.late_rows.lock().add(table, times, received);
        if has_changed {
            self.save_late_rows_soon();
        }
    }

    /// Has retention count the age of these samples from now, if their own times are much earlier.
    /// They come from another site, whose clock may be wrong. Call it before appending them.
    #[doc(hidden)]
    pub fn note_arrival(&self, topic: &str, samples: &[Sample]) {
        let now = self.shared.now();
        let infos = samples.iter().map(|sample| &sample.info);
        let late =
            infos.filter(|info| info.source_time.max(info.reception_time) < now - MAX_LATENCY_NS);
        let times: Vec<i64> = late.map(|info| info.source_time).collect();
        if times.is_empty() {
            return;
        }

        let last_seq = self.shared.state.lock().journal.last_seq();
        let table = TableName::new(topic);
        let has_changed = self.shared.late_rows.lock().add_after(last_seq, &table, &times, now);
        if has_changed {
            self.save_late_rows_soon();
        }
    }

    fn save_late_rows_soon(&self) {
        // Without limits there is no hurry.
        if *self.shared.state.lock().tables.keep != Retention::default() {
            self.shared.wake_maintenance.notify_all();
        }
    }

    /// Runs one compaction step, and returns whether there was work.
    pub fn compact_once(&self) -> Result<bool, StoreError> {
        let _rewrite = self.shared.rewrite_lock.background();
        Compactor::new(self.shared.clone()).compact_step()
    }

    /// Runs compaction and retention now, as the background thread does.
    pub fn maintain(&self) -> Result<(), StoreError> {
        maintain_now(&self.shared)
    }

    /// Retention may have removed rows of a topic or table before this time. Times are in ns since
    /// the Unix epoch.
    pub fn kept_since(&self, name: &str) -> i64 {
        let evicted_before = self.shared.evicted_before.load(Ordering::Acquire);
        self.shared.cutoff(self.shared.max_age_by_title(name)).max(evicted_before)
    }

    /// Data of a topic or table before this time is past its retention. Times are in ns since the
    /// Unix epoch.
    pub fn expired_before(&self, name: &str) -> i64 {
        let now = self.shared.expiry_time();
        cutoff(self.shared.max_age_by_title(name), now)
    }

    /// Rows of a table before this time are past their retention. Times are in ns since the Unix
    /// epoch.
    pub fn table_expired_before(&self, table: &TableName) -> i64 {
        let now = self.shared.expiry_time();
        let retention = self.shared.retention();
        cutoff(self.shared.table_max_age(&retention, table), now)
    }

    /// The time of [`Self::now`], except that it follows a jump ahead only once that has lasted.
    #[doc(hidden)]
    pub fn steady_now(&self) -> i64 {
        self.shared.steady_now()
    }

    /// Marks rows as expired before they are removed. Returns `false` if they have to stay: a
    /// rollup still needs them, they may have overwritten rows that still exist, or they were
    /// received within their retention.
    pub fn release(&self, rows: &[Expiring]) -> Result<bool, StoreError> {
        if self.shared.must_stay(rows, self.shared.expiry_time()) {
            return Ok(false);
        }
        self.shared.mark_expiring(rows, false)
    }

    /// Creates a recording in a new folder with everything written so far, and maybe some
    /// concurrent writes. The data files are hard links, so the folder must be on the same file
    /// system. LMDB environments of format 1 are left out.
    pub fn copy_to(&self, dir: impl AsRef<Path>) -> Result<(), StoreError> {
        self.shared.copy_to(dir.as_ref())
    }

    /// What the store has done in the background. Tiers and the cluster add their work.
    #[doc(hidden)]
    pub fn activity(&self) -> &Activity {
        &self.shared.activity
    }

    /// The lookups in the cache of decoded columns, which the stores and readers of a process
    /// share.
    #[doc(hidden)]
    pub fn cache_lookups(&self) -> CacheLookups {
        self.shared.cache.lookups()
    }

    /// The number of its files of rows and samples.
    #[doc(hidden)]
    pub fn data_file_count(&self) -> usize {
        self.shared.listed_file_count()
    }

    /// The damage that scrubs have found, in files that are still part of the recording, and any
    /// that its cluster has found.
    pub fn damage(&self) -> Vec<Problem> {
        let mut found = self.shared.damage.lock().clone();
        found.retain(|path, _| path.exists() || self.shared.is_listed(path));
        if let Some(problem) = self.shared.divergence.lock().clone() {
            found.insert(problem.file.clone(), problem);
        }
        found.into_values().collect()
    }

    /// Makes it part of the [damage](Self::damage) that this replica has other rows than its log
    /// says. `None` takes that back.
    #[doc(hidden)]
    pub fn set_divergence(&self, problem: Option<Problem>) {
        let before = std::mem::replace(&mut *self.shared.divergence.lock(), problem.clone());
        if problem != before
            && let Some(problem) = problem
        {
            tracing::error!("{problem}");
        }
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

//! The memory limit of queries, and the directory that they spill to.
//!
//! The queries of an engine share one memory pool. A sort or a grouping that exceeds its share
//! *spills* rows to temporary files. A killed process leaves its directory behind as an *orphan*,
//! which the next process removes.

use std::fs::{self, DirEntry, File};
use std::path::Path;
use std::sync::Arc;

use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::{FairSpillPool, MemoryConsumer, MemoryReservation};
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;
pub use tidewire_log::files::spill_directory;

use crate::error::QueryError;

/// The default limit is at least this even if little is free, since every statement on a short
/// recording fits into it.
const MIN_MEMORY_BYTES: usize = 64 << 20;

/// The prefix of a spill directory's name.
const SPILL_PREFIX: &str = "tidewire-query-";

/// Before a new directory is locked, another process may remove it as an orphan. So its creation is
/// tried several times.
const CREATION_ATTEMPTS: usize = 10;

/// The memory pool and spill directory that the queries of one engine share.
pub(crate) struct MemoryBudget {
    pub(crate) bytes: usize,
    pub(crate) runtime: Arc<RuntimeEnv>,
    /// `None` if no directory is writable. Then a query that needs to spill fails.
    spill: Option<SpillDirectory>,
}

/// The directory is locked as long as its process lives, so that the next process can recognise
/// orphans.
struct SpillDirectory {
    dir: TempDir,
    _lock: File,
}

impl MemoryBudget {
    pub(crate) fn new(bytes: usize) -> Result<Self, QueryError> {
        let spill = SpillDirectory::new(&spill_directory());
        let mode = match &spill {
            Some(spill) => DiskManagerMode::Directories(vec![spill.dir.path().to_owned()]),
            None => DiskManagerMode::Disabled,
        };
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(FairSpillPool::new(bytes)))
            .with_disk_manager_builder(DiskManagerBuilder::default().with_mode(mode))
            .build_arc()
            .map_err(|error| QueryError::Plan(error.to_string()))?;
        Ok(Self { bytes, runtime, spill })
    }

    /// A reservation that cannot spill.
    pub(crate) fn reserve(&self, consumer: &str) -> MemoryReservation {
        MemoryConsumer::new(consumer).register(&self.runtime.memory_pool)
    }

    pub(crate) fn remove_files(&self) {
        if let Some(spill) = &self.spill {
            // What cannot be removed now, the next process removes.
            let _ = fs::remove_dir_all(spill.dir.path());
        }
    }
}

impl SpillDirectory {
    fn new(parent: &Path) -> Option<Self> {
        remove_orphans(parent);
        (0..CREATION_ATTEMPTS).find_map(|_| Self::create_locked(parent))
    }

    fn create_locked(parent: &Path) -> Option<Self> {
        let dir = tempfile::Builder::new().prefix(SPILL_PREFIX).tempdir_in(parent).ok()?;
        let lock = File::open(dir.path()).ok()?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive).ok()?;
        dir.path().exists().then_some(Self { dir, _lock: lock })
    }
}

/// Removes the spill directories of killed processes.
fn remove_orphans(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else { return };
    for entry in entries.flatten() {
        if !name_starts_with(&entry, SPILL_PREFIX) || !has_only_spill_files(&entry.path()) {
            continue;
        }
        // The directories of other users cannot be opened.
        let Ok(dir) = File::open(entry.path()) else { continue };
        if flock(&dir, FlockOperation::NonBlockingLockExclusive).is_ok() {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Whether a directory has only DataFusion's files. Any other belongs to a user.
fn has_only_spill_files(dir: &Path) -> bool {
    let Ok(mut entries) = fs::read_dir(dir) else { return false };
    entries.all(|entry| entry.is_ok_and(|entry| name_starts_with(&entry, "datafusion-")))
}

fn name_starts_with(entry: &DirEntry, prefix: &str) -> bool {
    entry.file_name().to_string_lossy().starts_with(prefix)
}

/// Half of the available memory, within the limit of the process.
pub(crate) fn default_memory() -> usize {
    let wanted = (tidewire_memory::available() / 2).max(MIN_MEMORY_BYTES as u64);
    let most = tidewire_memory::imposed_limit().map_or(u64::MAX, |limit| limit / 2);
    usize::try_from(wanted.min(most)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_of_killed_processes_are_removed_and_those_in_use_stay() {
        let parent = tempfile::tempdir().unwrap();
        let left = parent.path().join(format!("{SPILL_PREFIX}left"));
        fs::create_dir_all(left.join("datafusion-x")).unwrap();
        fs::write(left.join("datafusion-x/rows"), "much").unwrap();
        let other = parent.path().join("other");
        fs::create_dir(&other).unwrap();
        let results = parent.path().join(format!("{SPILL_PREFIX}results"));
        fs::create_dir(&results).unwrap();
        fs::write(results.join("june.csv"), "a user's").unwrap();
        let first = SpillDirectory::new(parent.path()).unwrap();
        assert!(!left.exists() && other.exists() && results.join("june.csv").exists());
        let second = SpillDirectory::new(parent.path()).unwrap();
        assert!(first.dir.path().exists() && second.dir.path().exists());
        drop((first, second));
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 2);
    }

    #[test]
    fn the_default_follows_the_available_memory() {
        let all = tidewire_memory::available() as usize;
        assert!(
            default_memory() >= MIN_MEMORY_BYTES && default_memory() <= all.max(MIN_MEMORY_BYTES),
            "{} of {all}",
            default_memory()
        );
    }
}

//! The memory limit of queries, and the directory that they spill to.

use std::fs::{self, DirEntry, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::{FairSpillPool, MemoryConsumer, MemoryReservation};
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

use crate::error::QueryError;

/// Enough for every statement on a short recording.
const MIN_MEMORY_BYTES: usize = 64 << 20;

/// The prefix of a spill directory's name.
const SPILL_PREFIX: &str = "tidewire-query-";

/// The memory pool and spill directory that the queries of one engine share.
pub(crate) struct MemoryBudget {
    pub(crate) bytes: usize,
    pub(crate) runtime: Arc<RuntimeEnv>,
    /// `None` if no directory is writable. Then a query that needs to spill fails.
    files: Option<SpillDirectory>,
}

/// The directory is locked as long as its process lives, so that the next process can recognise orphans.
struct SpillDirectory {
    dir: TempDir,
    _lock: File,
}

impl MemoryBudget {
    pub(crate) fn new(bytes: usize) -> Result<Self, QueryError> {
        let files = SpillDirectory::new(&spill_directory());
        let mode = match &files {
            Some(files) => DiskManagerMode::Directories(vec![files.dir.path().to_owned()]),
            None => DiskManagerMode::Disabled,
        };
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(FairSpillPool::new(bytes)))
            .with_disk_manager_builder(DiskManagerBuilder::default().with_mode(mode))
            .build_arc()
            .map_err(|error| QueryError::Plan(error.to_string()))?;
        Ok(Self { bytes, runtime, files })
    }

    /// A reservation that cannot spill.
    pub(crate) fn reserve(&self, what: &str) -> MemoryReservation {
        MemoryConsumer::new(what).register(&self.runtime.memory_pool)
    }

    pub(crate) fn remove_files(&self) {
        if let Some(files) = &self.files {
            // What cannot be removed now, the next process removes.
            let _ = fs::remove_dir_all(files.dir.path());
        }
    }
}

impl SpillDirectory {
    fn new(parent: &Path) -> Option<Self> {
        remove_orphans(parent);
        // Before the new directory is locked, another process may remove it as an orphan.
        (0..10).find_map(|_| {
            let dir = tempfile::Builder::new().prefix(SPILL_PREFIX).tempdir_in(parent).ok()?;
            let lock = File::open(dir.path()).ok()?;
            flock(&lock, FlockOperation::NonBlockingLockExclusive).ok()?;
            dir.path().exists().then_some(Self { dir, _lock: lock })
        })
    }
}

/// Removes the spill directories of killed processes.
fn remove_orphans(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if !begins(&entry, SPILL_PREFIX) || !is_ours(&entry.path()) {
            continue;
        }
        // Those of other users cannot be opened.
        let Ok(dir) = File::open(entry.path()) else { continue };
        if flock(&dir, FlockOperation::NonBlockingLockExclusive).is_ok() {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Whether a directory has only DataFusion's files. Any other belongs to a user.
fn is_ours(dir: &Path) -> bool {
    let ours = |entry: io::Result<DirEntry>| entry.is_ok_and(|e| begins(&e, "datafusion-"));
    fs::read_dir(dir).is_ok_and(|mut inside| inside.all(ours))
}

fn begins(entry: &DirEntry, with: &str) -> bool {
    entry.file_name().to_string_lossy().starts_with(with)
}

/// `TMPDIR`, or else `/var/tmp`: `/tmp` is in memory on many systems.
pub fn spill_directory() -> PathBuf {
    let large = PathBuf::from("/var/tmp");
    if std::env::var_os("TMPDIR").is_none() && large.is_dir() {
        large
    } else {
        std::env::temp_dir()
    }
}

/// Half of the available memory, within the limits of the cgroup.
pub(crate) fn default_memory() -> usize {
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    let free = available(&read(Path::new("/proc/meminfo")));
    let groups = Path::new("/sys/fs/cgroup");
    let own = read(Path::new("/proc/self/cgroup"));
    let own = own.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let own = groups.join(own);
    let limits = own.ancestors().take_while(|dir| dir.starts_with(groups));
    let limits = limits.map(|dir| dir.join("memory.max"));
    let limits = limits.chain([groups.join("memory/memory.limit_in_bytes")]);
    // A group without a limit says `max`, or has no such file.
    let limits = limits.filter_map(|file| read(&file).trim().parse::<usize>().ok());
    (limits.chain(free).min().unwrap_or(usize::MAX) / 2).max(MIN_MEMORY_BYTES)
}

/// What `/proc/meminfo` says a new program can have.
fn available(meminfo: &str) -> Option<usize> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<usize>().ok()? << 10)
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
        assert_eq!(available("MemTotal: 9 kB\nMemAvailable:   24 kB\n"), Some(24 << 10));
        let all = available(&fs::read_to_string("/proc/meminfo").unwrap()).unwrap();
        assert!(
            default_memory() >= MIN_MEMORY_BYTES && default_memory() <= all.max(MIN_MEMORY_BYTES),
            "{} of {all}",
            default_memory()
        );
    }
}

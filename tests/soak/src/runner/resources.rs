//! Leak detection for memory, file descriptors, threads and shared-memory files.
//!
//! Each audit measures the host and the processes that get no faults. At the end, a series of
//! measurements has a leak if its last quarter lies well above its first.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::slot::Slot;

/// Files of the soak's domain on shared memory.
pub struct ShmFiles {
    shm_dir: PathBuf,
    /// How the names of the domain's segments begin.
    segment_prefix: String,
}

impl ShmFiles {
    pub fn new(shm_dir: &Path, domain: u16) -> Self {
        let uid = rustix::process::getuid().as_raw();
        Self { shm_dir: shm_dir.to_owned(), segment_prefix: format!("tidewire_{uid}_{domain}_") }
    }

    /// Lists the current files.
    pub fn files(&self) -> impl Iterator<Item = PathBuf> {
        let mut found = Vec::new();
        collect_files(&self.shm_dir, &mut found);
        let is_segment = |path: &PathBuf| {
            path.file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with(&self.segment_prefix))
        };
        let segments = list_dir("/dev/shm").filter(is_segment);
        found.extend(segments.chain(list_dir("/tmp/iceoryx2").filter(is_segment)));
        found.into_iter()
    }
}

/// The memory that a file occupies, which is less than its length if it is sparse.
fn allocated_bytes(path: &Path) -> u64 {
    const STAT_BLOCK_BYTES: u64 = 512;
    std::fs::symlink_metadata(path).map_or(0, |meta| meta.blocks() * STAT_BLOCK_BYTES)
}

fn list_dir(dir: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn collect_files(dir: &Path, found: &mut Vec<PathBuf>) {
    for path in list_dir(dir) {
        if path.is_dir() {
            collect_files(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// Warm-up time in which processes fill caches that never shrink, such as those of RustDDS. Memory
/// is measured after it.
const WARM_UP: Duration = Duration::from_secs(90);

/// The measurements of each audit, taken while all processes are alive and idle.
#[derive(Default)]
pub struct ResourceHistory {
    /// A series for each owner and resource. The owner is the name of a role, or "host".
    values: BTreeMap<(String, Resource), Vec<u64>>,
    start: Option<Instant>,
    /// Measurements taken during warm-up.
    warm_up_audits: usize,
    /// The processes that fill caches during [`WARM_UP`].
    caching: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    /// Anonymous memory in bytes (`RssAnon`).
    Memory,
    /// Shared memory it has touched in bytes (`RssShmem`).
    Mapped,
    Descriptors,
    Threads,
    /// Files on shared memory.
    Files,
    /// Bytes in them.
    Bytes,
}

impl Resource {
    /// Growth from the first to the last quarter that is not a leak: allocators and caches settle,
    /// and values depend on which process started last.
    fn slack(self, from: u64) -> u64 {
        match self {
            Self::Memory => (8 << 20) + from / 4,
            Self::Mapped | Self::Bytes => (16 << 20) + from / 2,
            Self::Descriptors | Self::Files => 8 + from / 4,
            Self::Threads => 1,
        }
    }
}

/// Medians of the first and the last quarter of a series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Trend {
    /// The owner of the series.
    pub of: String,
    pub kind: Resource,
    pub from: u64,
    pub to: u64,
    pub leaks: bool,
}

impl ResourceHistory {
    /// Adds one value to each series.
    pub fn measure(&mut self, slots: &[Slot], shm_files: &ShmFiles) {
        let start = self.start.get_or_insert_with(Instant::now);
        if start.elapsed() < WARM_UP {
            self.warm_up_audits += 1;
        }

        for slot in slots.iter().filter(|slot| !slot.gets_faults) {
            let Some(pid) = slot.pid() else { continue };
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            let field = |name| field(&status, name).unwrap_or_default();
            let name = &slot.role.name;
            if slot.role.dds {
                self.caching.insert(name.clone());
            }
            self.put(name, Resource::Memory, field("RssAnon") * 1024);
            self.put(name, Resource::Mapped, field("RssShmem") * 1024);
            self.put(name, Resource::Threads, field("Threads"));
            self.put(
                name,
                Resource::Descriptors,
                list_dir(format!("/proc/{pid}/fd")).count() as u64,
            );
        }

        let sizes: Vec<u64> = shm_files.files().map(|path| allocated_bytes(&path)).collect();
        self.put("host", Resource::Files, sizes.len() as u64);
        self.put("host", Resource::Bytes, sizes.iter().sum());
    }

    fn put(&mut self, owner: &str, kind: Resource, value: u64) {
        self.values.entry((owner.to_owned(), kind)).or_default().push(value);
    }

    /// The last value.
    pub fn last(&self, owner: &str, kind: Resource) -> u64 {
        let series = self.values.get(&(owner.to_owned(), kind));
        series.and_then(|series| series.last()).copied().unwrap_or_default()
    }

    /// The trends of all series that are long enough.
    pub fn trends(&self) -> Vec<Trend> {
        self.values
            .iter()
            .filter_map(|((owner, kind), series)| self.trend(owner, *kind, series))
            .collect()
    }

    fn trend(&self, owner: &str, kind: Resource, series: &[u64]) -> Option<Trend> {
        const MIN_WARM_VALUES: usize = 7;

        // At least the first eighth of every series is warm-up.
        let mut skipped = series.len() / 8;
        if kind == Resource::Memory && self.caching.contains(owner) {
            skipped = skipped.max(self.warm_up_audits);
        }
        let warm = series.get(skipped..)?;
        if warm.len() < MIN_WARM_VALUES {
            return None;
        }

        let quarter = warm.len().div_ceil(4);
        let from = median(&warm[..quarter]);
        let to = median(&warm[warm.len() - quarter..]);
        Some(Trend { of: owner.to_owned(), kind, from, to, leaks: to > from + kind.slack(from) })
    }
}

/// A numeric field of /proc/PID/status.
fn field(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find(|line| line.starts_with(name))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

fn median(values: &[u64]) -> u64 {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaks(kind: Resource, values: impl IntoIterator<Item = u64>) -> Option<bool> {
        let mut series = ResourceHistory::default();
        values.into_iter().for_each(|value| series.put("p", kind, value));
        series.trends().first().map(|trend| trend.leaks)
    }

    #[test]
    fn a_series_that_keeps_growing_is_a_leak() {
        assert_eq!(leaks(Resource::Descriptors, (0..100).map(|n| 100 + n)), Some(true));
        assert_eq!(leaks(Resource::Memory, (0..100).map(|n| n << 20)), Some(true));
        assert_eq!(leaks(Resource::Threads, [4; 30].into_iter().chain([6; 30])), Some(true));
    }

    #[test]
    fn warm_up_and_peaks_are_no_leak() {
        let warm = (0..100).map(|n| if n < 10 { n * 10 } else { 100 });
        assert_eq!(leaks(Resource::Descriptors, warm), Some(false));
        let peaks = (0..100).map(|n| if n % 10 == 9 { 500 } else { 100 });
        assert_eq!(leaks(Resource::Files, peaks), Some(false));
        assert_eq!(leaks(Resource::Files, [1, 1000]), None, "too short for a trend");
    }

    #[test]
    fn caches_that_fill_are_no_leak() {
        let leaks = |warm_up_audits| {
            let caching = ["p".to_owned()].into();
            let mut series =
                ResourceHistory { warm_up_audits, caching, ..ResourceHistory::default() };

            // Memory grows by 16 MiB in each of the first six audits, and then stays.
            (0..20).for_each(|n: u64| series.put("p", Resource::Memory, n.min(6) << 24));
            series.trends()[0].leaks
        };
        assert!(leaks(0), "not if they were known to be such");
        assert!(!leaks(6));
    }

    #[test]
    fn this_process_has_memory_and_threads() {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        assert!(field(&status, "RssAnon").unwrap() > 0);
        assert!(field(&status, "Threads").unwrap() > 0);
    }
}

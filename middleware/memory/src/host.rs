//! Measures the memory of the machine, and of the cgroups that this process is in.
//!
//! See proc_meminfo(5) and the kernel's admin-guide/cgroup-v2.rst for the files.

use std::path::{Path, PathBuf};

use crate::cgroup::CgroupLocation;

/// If the kernel does not report its memory, this much is assumed, so that there is no shortage.
const UNKNOWN_MEMORY_BYTES: u64 = 1 << 50;

/// Version 1 reports "no memory limit" as a number at least this large.
const UNLIMITED_BYTES: u64 = 1 << 60;

/// The names under which one version of cgroups reports on memory.
struct MemoryNames {
    limit_files: &'static [&'static str],
    usage_file: &'static str,
    /// The counters in `memory.stat` that make up the page cache.
    cache_counters: [&'static str; 2],
}

const V1_MEMORY: MemoryNames = MemoryNames {
    limit_files: &["memory.limit_in_bytes"],
    usage_file: "memory.usage_in_bytes",
    cache_counters: ["total_inactive_file", "total_active_file"],
};
const V2_MEMORY: MemoryNames = MemoryNames {
    limit_files: &["memory.max", "memory.high"],
    usage_file: "memory.current",
    cache_counters: ["inactive_file", "active_file"],
};

/// The memory of the machine, or of the container that this process runs in, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostMemory {
    pub total: u64,
    /// What can still be used without swapping.
    pub available: u64,
}

impl HostMemory {
    /// The memory of the machine, or of the cgroup where that has less.
    pub fn within(cgroup: Option<&CgroupLocation>) -> Self {
        let machine = Self::of_machine();
        match cgroup.and_then(Self::of_cgroup) {
            Some(cgroup) => machine.tighter(cgroup),
            None => machine,
        }
    }

    pub(crate) fn of_machine() -> Self {
        let meminfo = read("/proc/meminfo");
        let bytes = |name| counter(&meminfo, name).map_or(UNKNOWN_MEMORY_BYTES, |kib| kib << 10);
        Self { total: bytes("MemTotal:"), available: bytes("MemAvailable:") }
    }

    /// The lowest limit and the lowest headroom of a cgroup and its ancestors. Returns `None` if
    /// none of them has a limit.
    pub(crate) fn of_cgroup(cgroup: &CgroupLocation) -> Option<Self> {
        let names = if cgroup.is_v2 { V2_MEMORY } else { V1_MEMORY };
        cgroup.lineage().filter_map(|dir| Self::of_one_cgroup(dir, &names)).reduce(Self::tighter)
    }

    fn of_one_cgroup(dir: &Path, names: &MemoryNames) -> Option<Self> {
        let stat = read(dir.join("memory.stat"));
        let own_limits = names.limit_files.iter().filter_map(|file| read_number(dir.join(file)));
        // Version 1 also tells the limit of ancestors that a container cannot see.
        let limit = own_limits.chain(counter(&stat, "hierarchical_memory_limit")).min()?;
        if limit >= UNLIMITED_BYTES {
            return None;
        }

        // The kernel can reclaim the page cache, so it counts as available.
        let cache = names.cache_counters.iter().filter_map(|name| counter(&stat, name)).sum();
        let used = read_number(dir.join(names.usage_file))?.saturating_sub(cache);
        Some(Self { total: limit, available: limit.saturating_sub(used) })
    }

    /// Combines two limits that both apply.
    fn tighter(self, other: Self) -> Self {
        Self { total: self.total.min(other.total), available: self.available.min(other.available) }
    }
}

/// Reads a file of `/proc` or `/sys`; empty if it is missing, or its process has ended.
pub fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// The number after `name` at the start of a line.
pub fn counter(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        if words.next()? != name {
            return None;
        }
        words.next()?.parse().ok()
    })
}

fn read_number(path: PathBuf) -> Option<u64> {
    read(path).trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_tightest_ancestor_limit_counts_and_the_page_cache_is_free() {
        let top = tempfile::tempdir().unwrap();
        let dir = top.path().join("a/b");
        fs::create_dir_all(&dir).unwrap();
        let cgroup = CgroupLocation { dir, mount_point: top.path().into(), is_v2: true };
        assert_eq!(HostMemory::of_cgroup(&cgroup), None);
        let stat = "anon 500\ninactive_file 200\nactive_file 100\n";
        for (file, text) in [
            ("b/memory.max", "max\n"),
            ("memory.max", "1000\n"),
            ("memory.current", "900\n"),
            ("memory.stat", stat),
        ] {
            fs::write(top.path().join("a").join(file), text).unwrap();
        }
        let expected = HostMemory { total: 1000, available: 400 };
        assert_eq!(HostMemory::of_cgroup(&cgroup), Some(expected));
    }

    #[test]
    fn a_container_of_version_1_sees_the_limit_of_its_pod() {
        let top = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory.usage_in_bytes", "300\n"),
            ("memory.stat", "hierarchical_memory_limit 1000\ntotal_active_file 100\n"),
        ] {
            fs::write(top.path().join(file), text).unwrap();
        }
        let cgroup =
            CgroupLocation { dir: top.path().into(), mount_point: top.path().into(), is_v2: false };
        let expected = HostMemory { total: 1000, available: 800 };
        assert_eq!(HostMemory::of_cgroup(&cgroup), Some(expected));
    }
}

//! The names in a recording's folder, and its size.

use std::path::Path;

pub const MANIFEST: &str = "tidewire.json";

pub const JOURNAL: &str = "journal";

pub const INDEX: &str = "index";

/// What retention remembers across restarts.
pub const EXPIRY: &str = "expiry.json";

/// It exists if the recording is a replica in a cluster.
pub const CLUSTER_IDENTITY: &str = "cluster/node.json";

/// Folder of the data files.
pub const PARTS: &str = "parts";

/// The size of all files under a folder. Files that vanish meanwhile count as empty.
pub fn disk_bytes(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(meta) if meta.is_dir() => disk_bytes(&entry.path()),
        // LMDB's lock file is shared memory, not data.
        Ok(_) if entry.file_name() == "lock.mdb" => 0,
        Ok(meta) => meta.len(),
        Err(_) => 0,
    });
    sizes.sum()
}

//! The names of the files and folders in a recording, and the recording's size on disk.

use std::path::Path;

/// The file that makes a folder a recording, and states its format version.
pub const MANIFEST: &str = "tidewire.json";

/// The folder of the write-ahead log's segments.
pub const JOURNAL: &str = "journal";

/// The folder of the LMDB environment that lists the live data files.
pub const INDEX: &str = "index";

/// The file with what retention remembers across restarts.
pub const EXPIRY: &str = "expiry.json";

/// This file exists if the recording is a replica in a cluster.
pub const CLUSTER_IDENTITY: &str = "cluster/node.json";

/// The folder of the data files, which hold rows or samples.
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

//! The names in a recording's folder, and its size.

use std::path::Path;

/// File name of the manifest inside a recording.
pub const MANIFEST: &str = "tidewire.json";

/// Folder of the journal inside a recording.
pub const JOURNAL: &str = "journal";

/// Folder of the index inside a recording.
pub const INDEX: &str = "index";

/// Folder of the files.
pub const PARTS: &str = "parts";

/// Bytes of all files under a folder; files that vanish meanwhile count nothing.
pub fn disk_bytes(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(meta) if meta.is_dir() => disk_bytes(&entry.path()),
        // A lock file's pages are memory that happens to have a name.
        Ok(_) if entry.file_name() == "lock.mdb" => 0,
        Ok(meta) => meta.len(),
        Err(_) => 0,
    });
    sizes.sum()
}

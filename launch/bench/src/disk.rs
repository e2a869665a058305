//! The disk usage of a folder.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// `stat` counts blocks of this size, whatever the file system uses.
const STAT_BLOCK_BYTES: u64 = 512;

/// A file's path, length and allocated bytes, which are fewer for a sparse file such as LMDB's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileUsage {
    pub path: PathBuf,
    pub len: u64,
    pub allocated: u64,
}

/// All files below a folder, sorted; those deleted meanwhile are left out.
pub fn files(dir: &Path) -> Vec<FileUsage> {
    let mut found = Vec::new();
    let mut folders = vec![dir.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(meta) if meta.is_dir() => folders.push(entry.path()),
                Ok(meta) => found.push(FileUsage {
                    path: entry.path(),
                    len: meta.len(),
                    allocated: meta.blocks() * STAT_BLOCK_BYTES,
                }),
                Err(_) => {}
            }
        }
    }
    found.sort_unstable();
    found
}

/// The allocated bytes of a folder's files.
pub fn size(dir: &Path) -> u64 {
    files(dir).iter().map(|file| file.allocated).sum()
}

/// Creates a benchmark's temporary folder below `scratch`.
pub fn temp_dir(scratch: &Path) -> std::io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("tidewire-bench-").tempdir_in(scratch)
}

//! The folder in which a recording keeps what it knows about its tier, and operations on its files.

use std::fs::{self, DirEntry};
use std::io::{self, ErrorKind};
use std::path::Path;

use tidewire_store::files::{OsFiles, make_root, replace};

use crate::TierError;
use crate::manifest::FOLDER;

/// Replaces a file atomically and durably. It creates the folder of the recording `dir` if needed.
pub fn write(dir: &Path, path: &Path, bytes: &[u8]) -> Result<(), TierError> {
    make_root(&OsFiles, &dir.join(FOLDER)).map_err(TierError::io("write", path))?;
    replace(&OsFiles, path, bytes).map_err(TierError::io("write", path))
}

/// Removes a file, if it exists.
pub fn remove(path: &Path) -> Result<(), TierError> {
    ignore_not_found(fs::remove_file(path)).map_err(TierError::io("remove", path))
}

pub fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Lists the folder of the recording `dir` for a clean-up, which skips whatever cannot be read.
pub fn readable_entries(dir: &Path) -> impl Iterator<Item = DirEntry> {
    let entries = fs::read_dir(dir.join(FOLDER)).into_iter().flatten();
    entries.filter_map(Result::ok)
}

//! Turns a new or empty folder into a recording. A folder is a recording once it has a manifest.

use std::fs;
use std::path::Path;

use crate::base::{JOURNAL, MANIFEST, Manifest, StoreError, StoreOptions, now_ns};
use crate::files;

/// A folder with only these names still counts as empty. An interrupted creation leaves the first
/// three, and a bridge may deliver uploads before a recorder starts.
const TOLERATED_NAMES: [&str; 4] = ["lock", JOURNAL, "tidewire.tmp", "uploads"];

/// Creates the folder if needed, and returns whether it is a recording already.
pub fn prepare_folder(dir: &Path, options: &StoreOptions) -> Result<bool, StoreError> {
    files::make_root(&*options.files, dir).map_err(StoreError::io(dir, "create"))?;
    if dir.join(MANIFEST).exists() {
        return Ok(true);
    }

    for entry in fs::read_dir(dir).map_err(StoreError::io(dir, "list"))? {
        let name = entry.map_err(StoreError::io(dir, "list"))?.file_name();
        if !TOLERATED_NAMES.iter().any(|tolerated| name == *tolerated) {
            return Err(StoreError::NotEmpty { dir: dir.to_owned() });
        }
    }
    Ok(false)
}

/// Writes the manifest of a new recording.
pub fn create(dir: &Path, options: &StoreOptions) -> Result<Manifest, StoreError> {
    // If two processes create it at once, the second to get the lock finds the manifest.
    if dir.join(MANIFEST).exists() {
        return Manifest::read(dir);
    }
    let manifest = Manifest::new(options, now_ns());
    manifest.write(&*options.files, dir)?;
    Ok(manifest)
}

//! The tier of a cluster's recorder, which has copies of some volumes only.
//!
//! A copy that may have missed a deletion is marked as outdated, until the copy of another replica has replaced it.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use tidewire_store::files::{Files, OsFiles, replace};

use crate::TierError;
use crate::manifest::{FOLDER, Manifest};

fn marker(dir: &Path, volume: u64) -> PathBuf {
    dir.join(FOLDER).join(format!("{volume}.outdated"))
}

pub fn is_member(dir: &Path) -> bool {
    dir.join("cluster/node.json").exists()
}

/// Whether the tier has a current copy of a volume.
pub fn holds(dir: &Path, volume: u64) -> bool {
    !is_outdated(dir, volume) && Manifest::path(dir, volume).exists()
}

/// Whether only other recorders can have a volume.
pub fn is_elsewhere(dir: &Path, volume: u64) -> bool {
    !holds(dir, volume) && is_member(dir)
}

pub fn is_outdated(dir: &Path, volume: u64) -> bool {
    marker(dir, volume).exists()
}

pub fn mark_outdated(dir: &Path, volume: u64) -> Result<(), TierError> {
    let path = marker(dir, volume);
    replace(&OsFiles, &path, b"").map_err(TierError::io("write", &path))
}

pub fn unmark(dir: &Path, volume: u64) -> Result<(), TierError> {
    let (path, folder) = (marker(dir, volume), dir.join(FOLDER));
    // IMPORTANT: if the manifest was removed, it must not reappear without its marker.
    match OsFiles.sync_dir(&folder).and_then(|()| fs::remove_file(&path)) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(TierError::io("remove", &path)(error))
        }
        _ => Ok(()),
    }
}

//! The tier of a cluster's recorder, which has copies of some volumes only.
//!
//! A copy that may have missed a deletion is marked as *outdated* and is not read, until the copy
//! of another replica has replaced it. The marker is an empty file beside the volume's manifest.
//! `dir` is the recording's folder throughout.

use std::fs;
use std::path::{Path, PathBuf};

use tidewire_store::files::{Files, OsFiles, replace};

use crate::TierError;
use crate::local_files::ignore_not_found;
use crate::manifest::{FOLDER, Manifest};

pub const MARKER_EXTENSION: &str = "outdated";

fn marker(dir: &Path, volume: u64) -> PathBuf {
    dir.join(FOLDER).join(format!("{volume}.{MARKER_EXTENSION}"))
}

/// Whether the recording belongs to a cluster.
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

pub fn unmark_outdated(dir: &Path, volume: u64) -> Result<(), TierError> {
    let path = marker(dir, volume);
    // IMPORTANT: the folder is synced first. If the manifest was removed, a crash must not bring it
    // back without its marker.
    let removed = OsFiles.sync_dir(&dir.join(FOLDER)).and_then(|()| fs::remove_file(&path));
    ignore_not_found(removed).map_err(TierError::io("remove", &path))
}

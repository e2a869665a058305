//! Helps commands that are given the folder of one recorder of a cluster.
//!
//! In a sharded cluster it holds only a "share": the series of one replica group. A command can fetch the
//! rest from the other groups, warn that its result is partial, or refuse to run.

use std::path::Path;

use tidewire_store::replication::shards::Share;

use super::error::Remedy;

/// Warns that data is missing if `dir` is a share. Commands that read only the folder's own files
/// call this.
pub fn warn_if_share(dir: &Path) {
    if let Some(lacks) = Share::lacks(dir) {
        tracing::warn!("{lacks}");
    }
}

/// Fails if `dir` is a share. Commands that would write rows of any group into the folder call
/// this.
pub fn refuse_share(dir: &Path, remedy: &str) -> anyhow::Result<()> {
    match Share::lacks(dir) {
        Some(lacks) => Err(anyhow::anyhow!(lacks)).remedy(remedy),
        None => Ok(()),
    }
}

/// Whether `dir` is the folder of a cluster's recorder.
pub fn is_member(dir: &Path) -> bool {
    dir.join("cluster/node.json").exists()
}

/// Refuses to change one replica of a cluster's recording. `instead` is the remedy.
pub fn ensure_standalone(dir: &Path, instead: &str) -> anyhow::Result<()> {
    if !is_member(dir) {
        return Ok(());
    }
    let message =
        format!("{} is one replica of a cluster, and would diverge from the others", dir.display());
    Err(anyhow::anyhow!(message)).remedy(instead)
}

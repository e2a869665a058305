//! Helps commands that are given the folder of one recorder of a sharded cluster.
//!
//! Such a folder holds only a "share": the series of one replica group. A command can fetch the
//! rest from the other groups, warn that its result is partial, or refuse to run.

use std::path::Path;

pub use tidewire_cluster::environment::{SECRET_ENV, secret};
use tidewire_store::replication::shards::Share;

use super::Remedy;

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

//! Helps commands that are given the folder of one recorder of a sharded cluster.
//!
//! Such a folder holds only a "share": the series of one replica group. A command can fetch the
//! rest from the other groups, warn that its result is partial, or refuse to run.

use std::path::Path;
use std::sync::Arc;

use tidewire_cluster::ShardClient;
use tidewire_store::replication::shards::{Shards, Share};

use super::Remedy;

/// The environment variable with the shared secret of a cluster.
pub const SECRET_ENV: &str = "TIDEWIRE_CLUSTER_SECRET";

/// The cluster's secret. An empty variable counts as unset.
pub fn secret() -> Option<String> {
    std::env::var(SECRET_ENV).ok().filter(|secret| !secret.is_empty())
}

/// Connects queries on a folder to the other groups. The store calls this as its hook for finding
/// shards, which fixes the signature.
pub fn find(dir: &Path) -> Result<Arc<dyn Shards>, String> {
    match ShardClient::of(dir, &secret().unwrap_or_default()) {
        Ok(Some(client)) => Ok(Arc::new(client)),
        Ok(None) => Err(format!("{} is not part of a sharded cluster", dir.display())),
        Err(error) => Err(error.to_string()),
    }
}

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

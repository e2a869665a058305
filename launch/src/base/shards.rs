//! Commands on a folder that has only one group's share of a sharded cluster.

use std::path::Path;
use std::sync::Arc;

use tidewire_cluster::ShardClient;
use tidewire_store::replication::shards::{Shards, Share};

use super::Remedy;

/// The environment variable with the shared secret of a cluster.
pub const SECRET_ENV: &str = "TIDEWIRE_CLUSTER_SECRET";

pub fn secret() -> Option<String> {
    std::env::var(SECRET_ENV).ok().filter(|secret| !secret.is_empty())
}

/// Connects queries on a folder to the other groups.
pub fn find(dir: &Path) -> Result<Arc<dyn Shards>, String> {
    match ShardClient::of(dir, &secret().unwrap_or_default()) {
        Ok(Some(client)) => Ok(Arc::new(client)),
        Ok(None) => Err(format!("{} is not part of a sharded cluster", dir.display())),
        Err(error) => Err(error.to_string()),
    }
}

/// For commands that read the folder's own files alone.
pub fn warn_if_share(dir: &Path) {
    if let Some(lacks) = Share::lacks(dir) {
        tracing::warn!("{lacks}");
    }
}

/// For commands that would write rows of any group into the folder. `instead` is the remedy.
pub fn refuse_share(dir: &Path, instead: &str) -> anyhow::Result<()> {
    Share::lacks(dir).map_or(Ok(()), |lacks| Err(anyhow::anyhow!(lacks)).remedy(instead))
}

//! Connects a process that is no member to a sharded cluster, with the secret in its environment.

use std::path::Path;
use std::sync::Arc;

use tidewire_store::replication::shards::{ShardAccess, Shards};

use crate::ShardClient;

/// A query engine that opens one recorder's folder with this reads all replica groups.
pub const SHARDS: ShardAccess = ShardAccess::new(find_shards);

/// The environment variable with the shared secret of a cluster.
pub const SECRET_ENV: &str = "TIDEWIRE_CLUSTER_SECRET";

/// The cluster's secret. An empty variable counts as unset.
pub fn secret() -> Option<String> {
    std::env::var(SECRET_ENV).ok().filter(|secret| !secret.is_empty())
}

/// Connects queries on a folder to the other groups. [`ShardAccess`] fixes the signature.
pub fn find_shards(dir: &Path) -> Result<Arc<dyn Shards>, String> {
    match ShardClient::of(dir, &secret().unwrap_or_default()) {
        Ok(Some(client)) => Ok(Arc::new(client)),
        Ok(None) => Err(format!("{} is not part of a sharded cluster", dir.display())),
        Err(error) => Err(error.to_string()),
    }
}

//! Which recording a folder holds, wherever it has been moved or restored.
//!
//! The id is the nanosecond of the recording's creation. Every release has kept that in the
//! manifest and in backups, so their recordings have an id too.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::base::{CLUSTER_IDENTITY, Manifest, StoreError, json};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordingIdentity {
    pub id: String,
    /// The name of its cluster. The recorders of one cluster hold the same recording, although each
    /// may have created its folder itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// What matters here of a recorder's file in its cluster folder.
#[derive(Deserialize)]
struct ClusterMember {
    cluster: Option<String>,
}

impl RecordingIdentity {
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let cluster = cluster_name(dir);
        Ok(Self { cluster, ..Self::of(&Manifest::read(dir)?) })
    }

    /// The identity of a recording outside any cluster.
    pub fn of(manifest: &Manifest) -> Self {
        Self { id: format!("{:016x}", manifest.created_ns), cluster: None }
    }

    pub fn is_same_recording(&self, other: &Self) -> bool {
        self.id == other.id || (self.cluster.is_some() && self.cluster == other.cluster)
    }
}

fn cluster_name(dir: &Path) -> Option<String> {
    let bytes = std::fs::read(dir.join(CLUSTER_IDENTITY)).ok()?;
    json::decode::<ClusterMember>(&bytes).ok()?.cluster
}

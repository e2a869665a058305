//! What a site tells another one beside its samples: how it is, and what it asks of it.
//!
//! A note replaces the one before it, so one that is lost needs no more than a repeat.

use serde::{Deserialize, Serialize};

use crate::context::BridgeContext;

/// A version is shown to the user, so a longer one is cut.
const MAX_VERSION_CHARACTERS: usize = 40;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Note {
    /// The release of the site's bridge.
    pub version: String,
    /// The free space on the disk of its log, if it has one.
    pub free_bytes: Option<u64>,
    /// What its inbox wants from the other site's outbox. The bridge does not interpret them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<serde_json::Value>,
}

impl Note {
    pub fn of_this_site(context: &BridgeContext, requests: Vec<serde_json::Value>) -> Self {
        let disk = context.store.dir().and_then(|dir| rustix::fs::statvfs(dir).ok());
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            free_bytes: disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
            requests,
        }
    }

    /// Remembers what the note of `site` says of it.
    pub fn note_health(&self, context: &BridgeContext, site: &str) {
        if let Some(peer) = context.store.peers.lock().get_mut(site) {
            let version = self.version.chars().filter(|character| !character.is_control());
            peer.version = Some(version.take(MAX_VERSION_CHARACTERS).collect());
            peer.free_bytes = self.free_bytes;
        }
    }
}

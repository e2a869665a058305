//! The identity of the persistent session at a broker, kept as `session.json` in the buffer's
//! folder.
//!
//! The broker queues messages under the client id while the ingress is away, so a restart must use
//! the same id. It also keeps the subscriptions, so those that are no longer wanted must be known
//! in order to end them.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_log::files::{OsFiles, if_exists, replace};

use super::history::stable_hash;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Session {
    pub client_id: String,
    /// Every filter that the session may still be subscribed to. Empty before the first connection.
    pub filters: Vec<String>,
    #[serde(skip)]
    path: PathBuf,
}

impl Session {
    /// Resumes the folder's session, unless `client_id` names another or the file is invalid.
    pub fn open(dir: &Path, client_id: Option<&str>) -> io::Result<Self> {
        let path = dir.join("session.json");
        if let Some(bytes) = if_exists(std::fs::read(&path))?
            && let Ok(saved) = serde_json::from_slice::<Self>(&bytes)
            && client_id.is_none_or(|id| id == saved.client_id)
        {
            return Ok(Self { path, ..saved });
        }

        let client_id = match client_id {
            Some(id) => id.to_owned(),
            None => generate_client_id(dir)?,
        };
        Ok(Self { client_id, filters: Vec::new(), path })
    }

    /// Sets the filters, and saves the session if they have changed.
    pub fn set_filters(&mut self, filters: Vec<String>) -> io::Result<()> {
        if self.filters == filters {
            return Ok(());
        }
        self.filters = filters;
        replace(&OsFiles, &self.path, &serde_json::to_vec(self)?)
    }
}

/// Derives an id from the host and the folder, so that it stays the same even if the folder is
/// deleted.
fn generate_client_id(dir: &Path) -> io::Result<String> {
    let machine_id = std::fs::read_to_string("/etc/machine-id").unwrap_or_default();
    let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let identity = format!("{machine_id}{hostname}{}", dir.canonicalize()?.display());

    // Every broker accepts 23 letters and digits, which leaves 15 for the hash: 60 of its bits.
    Ok(format!("tidewire{:015x}", stable_hash(identity.as_bytes()) >> 4))
}

//! The folder of the cluster's state: the names in it that several modules need, and its small JSON
//! files, which are replaced atomically.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::files::{OsFiles, if_exists, replace_via};
use tidewire_store::json;

use crate::ClusterError;

/// The folder of the cluster's state, inside a recording. The names below are inside it.
pub const CLUSTER_DIR: &str = "cluster";

pub const LOG_DIR: &str = "log";
pub const VOTE_FILE: &str = "vote.json";

/// It has the id of the last entry that was purged from the log.
pub const PURGED_FILE: &str = "purged.json";

/// It has the id of the last committed entry. That is only a hint, and is never synced.
pub const COMMITTED_FILE: &str = "committed";

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Returns `None` if the file does not exist.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ClusterError> {
    let text = if_exists(fs::read(path)).map_err(ClusterError::io(path))?;
    let damaged = |what| ClusterError::Damaged { path: path.to_owned(), what };
    text.map(|text| json::decode(&text).map_err(damaged)).transpose()
}

/// Returns `None` if the file does not exist, cannot be read, or is damaged.
pub fn read_if_intact<T: DeserializeOwned>(path: &Path) -> Option<T> {
    read(path).ok().flatten()
}

/// After a crash the file has either the old or the new content.
pub fn write<T: Serialize>(path: &Path, content: &T) -> io::Result<()> {
    replace_via(&OsFiles, path, &path.with_extension("new"), &json::encode(content))
}

/// Retries a write while the disk is full. The rest of the cluster continues meanwhile.
pub fn retry_while_full<T>(mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut warned = false;
    loop {
        match write() {
            Err(error) if is_disk_full(&error) => {
                if !warned {
                    warned = true;
                    tracing::warn!(
                        %error,
                        "this recorder accepts no writes until its disk has free space"
                    );
                }
                sleep(RETRY_INTERVAL);
            }
            result => return result,
        }
    }
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

//! Small JSON files that are replaced atomically.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::files::{OsFiles, if_exists, replace_via};
use tidewire_store::json;

use crate::ClusterError;

/// `None` if the file does not exist.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ClusterError> {
    let text = if_exists(fs::read(path)).map_err(ClusterError::io(path))?;
    let damaged = |what| ClusterError::Damaged { path: path.to_owned(), what };
    text.map(|text| json::decode(&text).map_err(damaged)).transpose()
}

/// After a crash the file has either the old or the new content.
pub fn write<T: Serialize>(path: &Path, content: &T) -> io::Result<()> {
    replace_via(&OsFiles, path, &path.with_extension("new"), &json::encode(content))
}

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Retries a write while the disk is full. The rest of the cluster continues meanwhile.
pub fn retry_while_full<T>(mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut warned = false;
    loop {
        match write() {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                ) =>
            {
                if !std::mem::replace(&mut warned, true) {
                    tracing::warn!(%error, "this recorder accepts no writes until its disk has free space");
                }
                sleep(RETRY_INTERVAL);
            }
            done => return done,
        }
    }
}

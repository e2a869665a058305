//! Small files that are replaced as a whole.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::files::{OsFiles, if_exists, replace_via};
use tidewire_store::json;

use crate::ClusterError;

/// Reads one, if it is there.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ClusterError> {
    let text = if_exists(fs::read(path)).map_err(ClusterError::io(path))?;
    let damaged = |what| ClusterError::Damaged { path: path.to_owned(), what };
    text.map(|text| json::decode(&text).map_err(damaged)).transpose()
}

/// Writes one. After a crash there is the old or the new one.
pub fn write<T: Serialize>(path: &Path, content: &T) -> io::Result<()> {
    replace_via(&OsFiles, path, &path.with_extension("new"), &json::encode(content))
}

/// Pause between attempts while the disk is full.
const PAUSE: Duration = Duration::from_millis(100);

/// Writes as soon as the disk has room: others of the cluster go on meanwhile.
pub fn insist<T>(mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut told = false;
    loop {
        match write() {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                ) =>
            {
                if !std::mem::replace(&mut told, true) {
                    tracing::warn!(%error, "this recorder takes nothing until its disk has room");
                }
                sleep(PAUSE);
            }
            done => return done,
        }
    }
}

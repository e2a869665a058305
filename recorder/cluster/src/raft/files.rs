//! Small files that are replaced as a whole.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_store::json;

use crate::ClusterError;

/// Reads one, if it is there.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ClusterError> {
    let text = match fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ClusterError::io(path)(error)),
    };
    let damaged = |what| ClusterError::Damaged { path: path.to_owned(), what };
    json::decode(&text).map(Some).map_err(damaged)
}

/// Writes one. After a crash there is the old or the new one.
pub fn write<T: Serialize>(path: &Path, content: &T) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(&json::encode(content))?;
    file.sync_data()?;
    fs::rename(&new, path)?;
    sync_dir(path.parent().unwrap_or(Path::new(".")))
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

/// Makes names in a folder durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

//! A log on disk: a `folder` has the `segments` of each feed, which a `cursor` reads, and small files that are replaced whole.

pub mod cursor;
pub mod folder;
mod frame;
pub mod segments;
mod tail;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::files::{self, OsFiles, if_exists};

use crate::Error;

/// What makes a folder a bridge's.
pub const MANIFEST: &str = "bridge.json";

/// A file that reserves disk space. It is removed when a small file cannot be written otherwise.
pub const RESERVE: &str = "reserve";

/// Replaces a file atomically and durably.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let write = || files::replace(&OsFiles, path, bytes);
    let written = write().or_else(|error| {
        // No segment can be removed before a file is written, so a full disk would stay full.
        let is_freed =
            |dir: &Path| dir.join(MANIFEST).exists() && fs::remove_file(dir.join(RESERVE)).is_ok();
        match error.kind() == ErrorKind::StorageFull
            && path.ancestors().skip(1).take(3).any(is_freed)
        {
            true => write(),
            false => Err(error),
        }
    });
    written.map_err(Error::io("write", path))
}

pub fn save(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    replace(path, &serde_json::to_vec(value).map_err(|it| Error::io("write", path)(it.into()))?)
}

/// What [`save`] wrote; `None` if there is no such file.
pub fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    let Some(bytes) = if_exists(fs::read(path)).map_err(Error::io("read", path))? else {
        return Ok(None);
    };
    serde_json::from_slice(&bytes).map_err(|error| {
        let what = format!("it is damaged ({error}): remove it to continue without it, and some samples may be delivered twice");
        Error::folder(path, what)
    })
}

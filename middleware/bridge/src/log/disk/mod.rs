//! A log on disk.
//!
//! The `folder` has the `segments` of each feed. They consist of `frame`s, which a `cursor` reads
//! from the file or from the `tail` in memory. Quiet feeds share the syncs of one `journal`.
//! All other state is in small JSON files that are
//! replaced whole, by [`save`] and [`load`].

pub mod cursor;
pub mod folder;
mod frame;
pub mod journal;
pub mod segments;
mod tail;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::files::{self, OsFiles, if_exists};

use crate::Error;

/// The file that makes a folder a bridge's.
pub const MANIFEST: &str = "bridge.json";

/// The file in a feed's folder that describes the feed.
pub const FEED_FILE: &str = "feed.json";

/// The deepest files are `feeds/KEY/NAME`, so the log's folder is at most this far above a file.
const MAX_FILE_DEPTH: usize = 3;

/// A file that reserves disk space. It is removed when a small file cannot be written otherwise.
pub const RESERVE: &str = "reserve";

/// Replaces a file atomically and durably.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let mut written = files::replace(&OsFiles, path, bytes);

    // No segment can be removed before a checkpoint is written, so without the reserve a full disk
    // would stay full.
    let is_disk_full = written.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull);
    if is_disk_full && release_reserve(path) {
        written = files::replace(&OsFiles, path, bytes);
    }
    written.map_err(Error::io("write", path))
}

/// Removes the reserve of the log that a file belongs to. Returns whether it did.
fn release_reserve(file: &Path) -> bool {
    for dir in file.ancestors().skip(1).take(MAX_FILE_DEPTH) {
        if dir.join(MANIFEST).exists() && fs::remove_file(dir.join(RESERVE)).is_ok() {
            return true;
        }
    }
    false
}

/// Replaces a file by the JSON of a value.
pub fn save(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let json = serde_json::to_vec(value)
        .map_err(std::io::Error::from)
        .map_err(Error::io("write", path))?;
    replace(path, &json)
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

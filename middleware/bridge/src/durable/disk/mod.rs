//! What a bridge keeps: a `depot` has a `feed` for each topic of each site, and a `book` for each neighbour. A feed's samples are in a
//! `log`, which `cursor`s read.

pub mod book;
pub mod cursor;
pub mod depot;
pub mod feed;
pub mod log;
#[cfg(test)]
mod tests;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::files::{self, OsFiles, if_exists};

use super::Error;

/// A file in a bridge's folder that only takes room, until that is needed.
pub const RESERVE: &str = "reserve";

/// Puts a file in the place of another one, whole or not at all, and waits for the disk.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let write = || files::replace(&OsFiles, path, bytes);
    let written = write().or_else(|error| {
        // On a full disk no segment can go before a file is written.
        let is_freed = |dir: &Path| {
            dir.join(depot::MANIFEST).exists() && fs::remove_file(dir.join(RESERVE)).is_ok()
        };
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
        let what = format!("it is damaged ({error}): remove it to go on without it, and some samples may come twice");
        Error::folder(path, what)
    })
}

/// A number that nobody else has.
pub fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(tidewire_bus::now_ns())
}

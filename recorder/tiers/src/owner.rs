//! Which objects a recording may delete: those that this very folder has written.
//!
//! A copy of the folder references the same objects. It is detected by its inode and birth time, which no copy keeps.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use tidewire_store::files::{OsFiles, make_root, replace};
use tidewire_store::json;

use crate::intent_log::IntentLog;
use crate::manifest::{FOLDER, Manifest};
use crate::{ObjectStorage, TierError};

/// A folder created this much later than its recording began is a copy.
const MAX_BIRTH_DELAY_NS: i64 = 1_000_000_000;

#[derive(Default, Serialize, Deserialize)]
pub struct Owner {
    /// The folder that has written this file.
    inode: u64,
    born_ns: Option<i64>,
    /// Objects with these stems were there before the folder was copied.
    foreign: BTreeSet<String>,
}

impl Owner {
    /// To be called before an object is written or deleted.
    pub fn of(dir: &Path) -> Result<Self, TierError> {
        let (mut own, path) = (Self::identity(dir)?, path(dir));
        let is_copy = match fs::read(&path) {
            Ok(bytes) => match json::decode::<Self>(&bytes) {
                Ok(known) if (known.inode, known.born_ns) == (own.inode, own.born_ns) => {
                    return Ok(known);
                }
                _ => true,
            },
            // An earlier release has moved its objects, if there are any.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let created = tidewire_store::Manifest::read(dir)?.created_ns;
                own.born_ns.is_some_and(|born| born > created.saturating_add(MAX_BIRTH_DELAY_NS))
            }
            Err(error) => return Err(TierError::io("read", &path)(error)),
        };
        if is_copy {
            for manifest in Manifest::all(dir)? {
                let names =
                    manifest.objects.iter().map(|object| &object.name).chain([&manifest.name]);
                own.foreign.extend(names.map(|name| stem(name).to_owned()));
            }
            for volume in IntentLog::volumes(dir)? {
                own.foreign.extend(
                    IntentLog::of(dir, volume)
                        .read()?
                        .iter()
                        .map(|(_, name)| stem(name).to_owned()),
                );
            }
        }
        if !own.foreign.is_empty() {
            tracing::warn!(
                "{0} is a copy, and deletes none of the objects that the original has moved; if it has replaced the original: \
                 tidewire tier -d {0} --adopt",
                dir.display()
            );
        }
        own.write(dir).map(|()| own)
    }

    /// Whether it shares no object with another folder.
    pub fn owns_all(&self) -> bool {
        self.foreign.is_empty()
    }

    /// Deletes an object, unless it is another folder's.
    pub fn remove(&self, place: &ObjectStorage, name: &str) -> Result<(), TierError> {
        if self.foreign.contains(stem(name)) { Ok(()) } else { place.remove(name) }
    }

    fn identity(dir: &Path) -> Result<Self, TierError> {
        let folder = fs::metadata(dir).map_err(TierError::io("read", dir))?;
        let born = folder.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Ok(Self {
            inode: folder.ino(),
            born_ns: born.map(|it| it.as_nanos() as i64),
            ..Self::default()
        })
    }

    fn write(&self, dir: &Path) -> Result<(), TierError> {
        let written = make_root(&OsFiles, &dir.join(FOLDER))
            .and_then(|()| replace(&OsFiles, &path(dir), &json::encode(self)));
        written.map_err(TierError::io("write", &path(dir)))
    }
}

/// Makes a recording the owner of all objects that it names, after it was moved to another disk. From then on it deletes them when
/// their rows are deleted or expire.
///
/// # Errors
/// The folder is not a recording, or writing to the disk fails.
pub fn adopt(dir: &Path) -> Result<(), TierError> {
    tidewire_store::Manifest::read(dir)?;
    Owner::identity(dir)?.write(dir)
}

fn path(dir: &Path) -> PathBuf {
    dir.join(FOLDER).join("owner.json")
}

/// `12-5f3a9c1e` of `table=tide/date=2026-11-24/12-5f3a9c1e-0.parquet` and of `_tidewire/12-5f3a9c1e.json`.
fn stem(name: &str) -> &str {
    let file = name.rsplit('/').next().unwrap_or(name);
    file.match_indices(['-', '.']).nth(1).map_or(file, |(end, _)| &file[..end])
}

//! Which objects a recording may delete: those that this very folder has written.
//!
//! A copy of the folder references the same objects, and must not delete what the original still
//! needs. `tiers/owner.json` records the folder's inode and birth time, which no copy keeps. A
//! folder that finds other ones there notes all objects that it has inherited as *foreign*.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use tidewire_store::json;

use crate::intent_log::IntentLog;
use crate::manifest::{FOLDER, Manifest};
use crate::{ObjectStorage, TierError, local_files};

/// A folder created this much later than its recording began is a copy.
const MAX_BIRTH_DELAY_NS: i64 = 1_000_000_000;

#[derive(Default, Serialize, Deserialize)]
pub struct Owner {
    /// This and `born_ns` identify the folder that has written the file.
    inode: u64,
    born_ns: Option<i64>,
    /// Objects with these [stems](stem) were there before the folder was copied.
    foreign: BTreeSet<String>,
}

impl Owner {
    /// Reads a recording's ownership, or establishes it. This must precede writing or deleting an
    /// object.
    pub fn of(dir: &Path) -> Result<Self, TierError> {
        let mut owner = Self::identity(dir)?;
        let path = path(dir);
        let is_copy = match fs::read(&path) {
            Ok(bytes) => match json::decode::<Self>(&bytes) {
                Ok(recorded) if recorded.is_same_folder(&owner) => return Ok(recorded),
                // A damaged file counts as another folder's, which errs towards deleting nothing.
                _ => true,
            },
            // An earlier release has moved the objects, if there are any.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let created = tidewire_store::Manifest::read(dir)?.created_ns;
                owner.born_ns.is_some_and(|born| born > created.saturating_add(MAX_BIRTH_DELAY_NS))
            }
            Err(error) => return Err(TierError::io("read", &path)(error)),
        };

        if is_copy {
            owner.foreign = referenced_stems(dir)?;
        }
        if !owner.owns_all() {
            tracing::warn!(
                "{0} is a copy, and deletes none of the objects that the original has moved; if it has replaced the original: \
                 tidewire tier -d {0} --adopt",
                dir.display()
            );
        }
        owner.write(dir)?;
        Ok(owner)
    }

    fn is_same_folder(&self, other: &Self) -> bool {
        self.inode == other.inode && self.born_ns == other.born_ns
    }

    /// Whether it shares no object with another folder.
    pub fn owns_all(&self) -> bool {
        self.foreign.is_empty()
    }

    /// Deletes an object, unless it is another folder's.
    pub fn remove(&self, storage: &ObjectStorage, name: &str) -> Result<(), TierError> {
        if self.foreign.contains(stem(name)) { Ok(()) } else { storage.remove(name) }
    }

    /// The folder as it is now, with no foreign objects.
    fn identity(dir: &Path) -> Result<Self, TierError> {
        let folder = fs::metadata(dir).map_err(TierError::io("read", dir))?;
        let born = folder.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Ok(Self {
            inode: folder.ino(),
            born_ns: born.map(|since_epoch| since_epoch.as_nanos() as i64),
            ..Self::default()
        })
    }

    fn write(&self, dir: &Path) -> Result<(), TierError> {
        local_files::write(dir, &path(dir), &json::encode(self))
    }
}

/// Makes a recording the owner of all objects that it names, after it was moved to another disk.
/// From then on it deletes them when their rows are deleted or expire.
///
/// # Errors
/// The folder is not a recording, or writing to the disk fails.
pub fn adopt(dir: &Path) -> Result<(), TierError> {
    // This fails unless the folder is a recording.
    tidewire_store::Manifest::read(dir)?;
    Owner::identity(dir)?.write(dir)
}

/// The stems of all objects that a recording's manifests and intent logs name.
fn referenced_stems(dir: &Path) -> Result<BTreeSet<String>, TierError> {
    let mut stems = BTreeSet::new();
    for manifest in Manifest::all(dir)? {
        stems.extend(manifest.object_names().map(|name| stem(name).to_owned()));
    }
    for volume in IntentLog::volumes(dir)? {
        let logged = IntentLog::of(dir, volume).read()?;
        stems.extend(logged.iter().map(|object| stem(&object.name).to_owned()));
    }
    Ok(stems)
}

fn path(dir: &Path) -> PathBuf {
    dir.join(FOLDER).join("owner.json")
}

/// The part of a name that all objects of one upload share. It is `12-5f3a9c1e` for both
/// `table=tide/date=2026-11-24/12-5f3a9c1e-0.parquet` and `_tidewire/12-5f3a9c1e.json`.
fn stem(name: &str) -> &str {
    let file = name.rsplit('/').next().unwrap_or(name);
    file.match_indices(['-', '.']).nth(1).map_or(file, |(end, _)| &file[..end])
}

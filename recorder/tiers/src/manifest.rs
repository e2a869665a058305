//! The manifest of a moved volume: its objects, and what is in each.
//!
//! A *volume* is a share of a recording's old data that is moved as a whole. Its manifest is the
//! file `tiers/VOLUME.json` in the recording, whose folder is `dir` throughout.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_store::volumes::{Content, Item};
use tidewire_store::{TableName, json};

use crate::heads::Head;
use crate::{TierError, local_files, replica};

/// The folder in a recording that has the manifests and all other files about its tier.
pub const FOLDER: &str = "tiers";

pub(crate) const MANIFEST_EXTENSION: &str = "json";

/// The only version of manifests and objects so far.
pub(crate) const FORMAT: u32 = 1;

/// The objects of a volume. It is stored in the recording, and as the volume's last object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    /// Version of this file and of the objects: 1.
    pub format: u32,
    /// The address of the object store.
    pub place: String,
    /// The volume's number in the recording.
    pub volume: u64,
    /// The last journal sequence number in it.
    pub seq: u64,
    /// The manifest's own object name.
    pub name: String,
    /// The name of the local file with the objects' *heads*: what a query can know without a fetch.
    pub heads: String,
    pub objects: Vec<Object>,
}

/// An object in Parquet: rows of one table, or samples of one topic, of one day.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Object {
    pub name: String,
    /// CRC-32 of its bytes.
    pub crc: u32,
    /// The position of its head in the heads file.
    pub head: Head,
    /// The table or topic, the time range and the size.
    #[serde(flatten)]
    pub item: Item,
}

/// An object of any store.
#[derive(PartialEq, Eq)]
pub(crate) struct ObjectAddress {
    /// The address of the object store.
    pub place: String,
    pub name: String,
}

impl Object {
    /// The name of the object's table or topic.
    pub fn title(&self) -> String {
        if let Some((_, topic)) = self.item.topics.first() {
            return topic.name.clone();
        }
        self.table().map(|table| table.to_string()).unwrap_or_default()
    }

    /// The object's table, or `None` if it has samples.
    pub(crate) fn table(&self) -> Option<TableName> {
        self.item.tables.first().cloned().map(TableName::from)
    }

    /// The folder of the object's table or topic, such as `table=tide`.
    pub(crate) fn folder(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }
}

impl Manifest {
    /// The path of a volume's manifest in a recording.
    pub fn path(dir: &Path, volume: u64) -> PathBuf {
        dir.join(FOLDER).join(format!("{volume}.{MANIFEST_EXTENSION}"))
    }

    /// Reads a volume's manifest, if it has one.
    pub fn read(dir: &Path, volume: u64) -> Result<Option<Self>, TierError> {
        let path = Self::path(dir, volume);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(TierError::io("read", &path)(error)),
        };
        let damaged =
            |what: String| TierError::Damaged { object: path.display().to_string(), what };
        let manifest: Self = json::decode(&bytes).map_err(damaged)?;
        match manifest.format {
            FORMAT => Ok(Some(manifest)),
            other => Err(damaged(format!("its version {other} was written by a newer Tidewire"))),
        }
    }

    /// All manifests of a recording, oldest first.
    pub fn all(dir: &Path) -> Result<Vec<Self>, TierError> {
        let mut volumes = numbers(dir, MANIFEST_EXTENSION)?;
        volumes.sort_unstable();
        volumes.into_iter().filter_map(|volume| Self::read(dir, volume).transpose()).collect()
    }

    /// Writes the manifest into a recording, atomically.
    pub fn write(&self, dir: &Path) -> Result<(), TierError> {
        local_files::write(dir, &Self::path(dir, self.volume), &self.bytes())
    }

    /// Removes a volume's manifest from a recording, and then any marker that it is outdated.
    pub fn remove(dir: &Path, volume: u64) -> Result<(), TierError> {
        local_files::remove(&Self::path(dir, volume))?;
        if replica::is_outdated(dir, volume) {
            replica::unmark_outdated(dir, volume)?;
        }
        Ok(())
    }

    /// The manifest as JSON with a checksum.
    pub fn bytes(&self) -> Vec<u8> {
        json::encode(self)
    }

    /// The time range and the totals of all objects.
    pub fn content(&self) -> Content {
        let mut content = Content::default();
        for Object { item, .. } in &self.objects {
            content.first = content.first.min(item.first);
            content.last = content.last.max(item.last);
            content.bytes += item.bytes;
            if item.samples {
                content.samples += item.rows;
            } else {
                content.rows += item.rows;
            }
        }
        content
    }

    /// The names of all that the volume has in the object store. The manifest's own comes last.
    pub(crate) fn object_names(&self) -> impl Iterator<Item = &str> {
        self.objects.iter().map(|object| &*object.name).chain([&*self.name])
    }

    pub(crate) fn lists(&self, object: &ObjectAddress) -> bool {
        self.place == object.place && self.object_names().any(|name| name == object.name)
    }
}

/// The numbers of the volumes that have a file with this extension.
pub fn numbers(dir: &Path, extension: &str) -> Result<Vec<u64>, TierError> {
    let folder = dir.join(FOLDER);
    let files = match fs::read_dir(&folder) {
        Ok(files) => files,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(TierError::io("list", &folder)(error)),
    };
    let paths = files.filter_map(Result::ok).map(|file| file.path());
    Ok(paths.filter_map(|path| volume_number(&path, extension)).collect())
}

fn volume_number(path: &Path, extension: &str) -> Option<u64> {
    if path.extension()? != extension {
        return None;
    }
    path.file_stem()?.to_str()?.parse().ok()
}

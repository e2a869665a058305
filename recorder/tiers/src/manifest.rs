//! The manifest of a moved volume: its objects, and what is in each.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_store::files::{OsFiles, make_root, replace};
use tidewire_store::json;
use tidewire_store::volumes::{Content, Item};

use crate::heads::Head;
use crate::{TierError, replica};

/// Folder inside a recording.
pub const FOLDER: &str = "tiers";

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
    /// The recording's file with the heads of the objects.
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
    /// What is in it.
    #[serde(flatten)]
    pub item: Item,
}

impl Object {
    /// The name of its table or topic.
    pub fn title(&self) -> String {
        match (self.item.topics.first(), self.item.tables.first()) {
            (Some((_, topic)), _) => topic.name.clone(),
            (None, Some(table)) => tidewire_store::TableName::from(table.clone()).to_string(),
            (None, None) => String::new(),
        }
    }
}

impl Manifest {
    /// The path of a volume's manifest in a recording.
    pub fn path(dir: &Path, volume: u64) -> PathBuf {
        dir.join(FOLDER).join(format!("{volume}.json"))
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
            1 => Ok(Some(manifest)),
            other => Err(damaged(format!("its version {other} was written by a newer Tidewire"))),
        }
    }

    /// All manifests of a recording, oldest first.
    pub fn all(dir: &Path) -> Result<Vec<Self>, TierError> {
        let mut volumes = numbers(dir, "json")?;
        volumes.sort_unstable();
        let all = volumes.into_iter().filter_map(|volume| Self::read(dir, volume).transpose());
        all.collect()
    }

    /// Writes it into a recording.
    pub fn write(&self, dir: &Path) -> Result<(), TierError> {
        let path = Self::path(dir, self.volume);
        let written = make_root(&OsFiles, &dir.join(FOLDER))
            .and_then(|()| replace(&OsFiles, &path, &self.bytes()));
        written.map_err(TierError::io("write", &path))
    }

    /// Removes a volume's manifest from a recording.
    pub fn remove(dir: &Path, volume: u64) -> Result<(), TierError> {
        let path = Self::path(dir, volume);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(TierError::io("remove", &path)(error))
            }
            _ if replica::is_outdated(dir, volume) => replica::unmark(dir, volume),
            _ => Ok(()),
        }
    }

    pub fn bytes(&self) -> Vec<u8> {
        json::encode(self)
    }

    /// What the volume has.
    pub fn content(&self) -> Content {
        self.objects.iter().fold(Content::default(), |all, Object { item, .. }| Content {
            first: all.first.min(item.first),
            last: all.last.max(item.last),
            rows: all.rows + if item.samples { 0 } else { item.rows },
            samples: all.samples + if item.samples { item.rows } else { 0 },
            bytes: all.bytes + item.bytes,
        })
    }
}

/// The numbers of the volumes that have a file with this extension.
pub fn numbers(dir: &Path, ending: &str) -> Result<Vec<u64>, TierError> {
    let folder = dir.join(FOLDER);
    let files = match fs::read_dir(&folder) {
        Ok(files) => files,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(TierError::io("list", &folder)(error)),
    };
    let number = |file: std::io::Result<fs::DirEntry>| {
        let path = file.ok()?.path();
        let fits = path.extension().is_some_and(|own| own == ending);
        path.file_stem().filter(|_| fits)?.to_str()?.parse().ok()
    };
    Ok(files.filter_map(number).collect())
}

//! An intent log of objects that may be orphaned, so that a crash leaves none behind.
//!
//! An object is logged before it is uploaded, and before the manifest of its volume stops listing
//! it. Cleaning up is then the same after success and after a crash: every logged object that the
//! manifest does not list is deleted. Each line of the log is a JSON array, `[address, name]`.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use tidewire_store::files::{OsFiles, make_root};

use crate::manifest::{FOLDER, Manifest, ObjectAddress, numbers};
use crate::owner::Owner;
use crate::reader::Tiers;
use crate::{ObjectStorage, TierError, local_files};

const EXTENSION: &str = "notes";

/// The names of a volume's objects that are about to be created or deleted, each with its object
/// store.
#[derive(Debug)]
pub struct IntentLog {
    path: PathBuf,
}

impl IntentLog {
    pub fn of(dir: &Path, volume: u64) -> Self {
        Self { path: dir.join(FOLDER).join(format!("{volume}.{EXTENSION}")) }
    }

    /// The volumes that have a log.
    pub fn volumes(dir: &Path) -> Result<Vec<u64>, TierError> {
        numbers(dir, EXTENSION)
    }

    /// Appends names, and syncs them.
    pub fn add<'a>(
        &self,
        storage: &ObjectStorage,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), TierError> {
        let mut lines = String::new();
        for name in names {
            lines += &serde_json::json!([storage.address(), name]).to_string();
            lines.push('\n');
        }
        self.append_durably(&lines).map_err(TierError::io("write", &self.path))
    }

    fn append_durably(&self, lines: &str) -> io::Result<()> {
        let folder = self.path.parent().unwrap_or(Path::new("."));
        let is_new = !self.path.exists();
        make_root(&OsFiles, folder)?;

        let mut file = OpenOptions::new().create(true).append(true).open(&self.path)?;
        file.write_all(lines.as_bytes())?;
        file.sync_data()?;
        if is_new {
            // Syncing a file does not make its name durable.
            fs::File::open(folder)?.sync_all()?;
        }
        Ok(())
    }

    /// The logged objects. A torn line at the end is skipped, since it was never acted on.
    pub fn read(&self) -> Result<Vec<ObjectAddress>, TierError> {
        match fs::read_to_string(&self.path) {
            Ok(text) => Ok(text.lines().filter_map(parse_line).collect()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(TierError::io("read", &self.path)(error)),
        }
    }

    /// Deletes the logged objects, except those of the manifest `kept`, and then the log. Failed
    /// deletions are retried later.
    pub fn clean_up(&self, tiers: &Tiers, kept: Option<&Manifest>) {
        if let Err(error) = self.remove_orphans(tiers, kept) {
            tracing::warn!("{error}; it will be retried");
        }
    }

    fn remove_orphans(&self, tiers: &Tiers, kept: Option<&Manifest>) -> Result<(), TierError> {
        let owner = Owner::of(&tiers.dir)?;
        for object in self.read()? {
            let is_kept = kept.is_some_and(|manifest| manifest.lists(&object));
            if !is_kept {
                let storage = tiers.storage(&object.place)?;
                owner.remove(&storage, &object.name)?;
            }
        }
        local_files::remove(&self.path)
    }
}

fn parse_line(line: &str) -> Option<ObjectAddress> {
    let (place, name) = serde_json::from_str(line).ok()?;
    Some(ObjectAddress { place, name })
}

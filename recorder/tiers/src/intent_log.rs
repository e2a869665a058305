//! An intent log of objects that may be orphaned, so that a crash leaves none behind.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use tidewire_store::files::{OsFiles, make_root};

use crate::manifest::{FOLDER, Manifest, numbers};
use crate::owner::Owner;
use crate::reader::Tiers;
use crate::{ObjectStorage, TierError};

const EXTENSION: &str = "notes";

/// The names of a volume's objects that are about to be created or deleted, each with its object store.
#[derive(Debug)]
pub struct IntentLog(PathBuf);

impl IntentLog {
    pub fn of(dir: &Path, volume: u64) -> Self {
        Self(dir.join(FOLDER).join(format!("{volume}.{EXTENSION}")))
    }

    /// The volumes that have a log.
    pub fn volumes(dir: &Path) -> Result<Vec<u64>, TierError> {
        numbers(dir, EXTENSION)
    }

    /// Appends names, and syncs them.
    pub fn add<'a>(
        &self,
        place: &ObjectStorage,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), TierError> {
        let mut lines = String::new();
        for name in names {
            lines += &serde_json::json!([place.address(), name]).to_string();
            lines.push('\n');
        }
        let folder = self.0.parent().unwrap_or(Path::new("."));
        let is_new = !self.0.exists();
        let open = || OpenOptions::new().create(true).append(true).open(&self.0);
        let written = make_root(&OsFiles, folder).and_then(|()| open()).and_then(|mut file| {
            file.write_all(lines.as_bytes())?;
            file.sync_data()
        });
        let written =
            written.and_then(|()| if is_new { fs::File::open(folder)?.sync_all() } else { Ok(()) });
        written.map_err(TierError::io("write", &self.0))
    }

    /// Addresses and names. A torn entry at the end was never acted on.
    pub fn read(&self) -> Result<Vec<(String, String)>, TierError> {
        match fs::read_to_string(&self.0) {
            Ok(text) => {
                Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(TierError::io("read", &self.0)(error)),
        }
    }

    /// Deletes the logged objects, except those that the volume still has. Failed deletions are retried later.
    pub fn clean_up(&self, tiers: &Tiers, kept: Option<&Manifest>) {
        if let Err(error) = self.remove(tiers, kept) {
            tracing::warn!("{error}; it will be retried");
        }
    }

    fn remove(&self, tiers: &Tiers, kept: Option<&Manifest>) -> Result<(), TierError> {
        let owner = Owner::of(&tiers.dir)?;
        for (place, name) in self.read()? {
            let is_kept = kept.is_some_and(|kept| {
                kept.place == place
                    && (kept.name == name || kept.objects.iter().any(|own| own.name == name))
            });
            if !is_kept {
                owner.remove(&*tiers.place(&place)?, &name)?;
            }
        }
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(TierError::io("remove", &self.0)(error))
            }
            _ => Ok(()),
        }
    }
}

//! Which objects may be there without anybody who wants them: a crash must leave none behind.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use tidewire_store::files::{OsFiles, make_root};

use crate::lend::Tiers;
use crate::manifest::{FOLDER, Manifest, numbers};
use crate::owner::Owner;
use crate::{Place, TierError};

/// How a file of notes ends.
const ENDING: &str = "notes";

/// Names of a volume's objects that are about to come or to go, each with its place.
#[derive(Debug)]
pub struct Notes(PathBuf);

impl Notes {
    pub fn of(dir: &Path, volume: u64) -> Self {
        Self(dir.join(FOLDER).join(format!("{volume}.{ENDING}")))
    }

    /// Volumes that have some.
    pub fn volumes(dir: &Path) -> Result<Vec<u64>, TierError> {
        numbers(dir, ENDING)
    }

    /// Adds names, on disk when this returns.
    pub fn add<'a>(
        &self,
        place: &Place,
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

    /// Places and names. What was cut at the end of the file was never used.
    pub fn read(&self) -> Result<Vec<(String, String)>, TierError> {
        match fs::read_to_string(&self.0) {
            Ok(text) => {
                Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(TierError::io("read", &self.0)(error)),
        }
    }

    /// Removes the objects that are noted, but for those that the volume still has. What cannot be removed now is tried again.
    pub fn settle(&self, tiers: &Tiers, kept: Option<&Manifest>) {
        if let Err(error) = self.remove(tiers, kept) {
            tracing::warn!("{error}; it is tried again later");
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

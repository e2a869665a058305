//! The folder of a log on disk, which belongs to one site and is locked by one bridge.
//!
//! ```text
//! bridge.json    the manifest: the format, the site, and the id of this log
//! feeds/KEY/     the description and the segments of each feed
//! forget/SITE    the operator's request to drop the backlog of a site
//! journal        copies of the latest frames of quiet feeds, while the bridge runs
//! reserve        disk space that is given up when the disk is full
//! ```
//!
//! `docs/development/file-formats.md` lists the other files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_log::files::{OsFiles, make_root};
use tidewire_log::{FolderLock, LockError};

use super::{FEED_FILE, MANIFEST, RESERVE, load, save};
use crate::Error;
use crate::log::random_id;
use crate::log::topic::FeedMeta;

/// The version of the folder's layout. A folder with a higher one is refused.
const FORMAT: u32 = 1;

/// The folder with a marker file for each site that is to be forgotten.
pub const FORGET: &str = "forget";

const FEEDS: &str = "feeds";

/// A folder without a manifest may have these: the remains of an interrupted first start, and what
/// a new file system has.
const NAMES_IN_NEW_FOLDER: [&str; 3] = ["lock", "bridge.tmp", "lost+found"];

const RESERVE_BYTES: usize = 256 << 10;

/// [`is_in_use`] holds the lock for a moment, so a bridge that starts tries several times.
const LOCK_ATTEMPTS: usize = 20;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(25);

#[derive(Serialize, Deserialize)]
struct Manifest {
    format: u32,
    site: String,
    id: u64,
}

pub struct LogFolder {
    pub dir: PathBuf,
    /// Tells this log from an earlier or later one of the same site.
    pub id: u64,
    _lock: FolderLock,
}

impl LogFolder {
    /// Opens or creates the log of a site, and locks it.
    pub fn open(dir: &Path, site: &str) -> Result<Self, Error> {
        let manifest_path = dir.join(MANIFEST);
        make_root(&OsFiles, dir).map_err(Error::io("make", dir))?;
        let is_log = manifest_path.exists() || dir.join(FEEDS).is_dir();
        if !is_log && has_foreign_files(dir)? {
            let what = "it has other files: give the bridge's log a folder of its own";
            return Err(Error::folder(dir, what));
        }

        let lock = lock(dir)?;
        let manifest = match load(&manifest_path)? {
            Some(manifest) => manifest,
            None => {
                let manifest = Manifest { format: FORMAT, site: site.to_owned(), id: random_id() };
                save(&manifest_path, &manifest)?;
                manifest
            }
        };
        if manifest.format > FORMAT {
            return Err(Error::folder(dir, "a newer release of Tidewire has written it"));
        }
        if manifest.site != site {
            let other = manifest.site;
            let what = format!("it is the log of site `{other}`: use that name, or another folder");
            return Err(Error::folder(dir, what));
        }

        let feeds = dir.join(FEEDS);
        make_root(&OsFiles, &feeds).map_err(Error::io("make", &feeds))?;
        Ok(Self { dir: dir.to_owned(), id: manifest.id, _lock: lock })
    }

    /// Fails if the folder is gone.
    pub fn check(&self) -> Result<(), Error> {
        if self.dir.join(MANIFEST).exists() {
            return Ok(());
        }
        Err(Error::folder(
            &self.dir,
            "the bridge's log was removed while it ran: restart the bridge",
        ))
    }

    pub fn feed_dir(&self, key: &str) -> PathBuf {
        self.dir.join(FEEDS).join(key)
    }

    /// The descriptions of its feeds, the oldest first.
    pub fn feeds(&self) -> Result<Vec<FeedMeta>, Error> {
        let mut metas: Vec<FeedMeta> = Vec::new();
        for key in file_names(&self.dir.join(FEEDS))? {
            metas.extend(load(&self.feed_dir(&key).join(FEED_FILE))?);
        }
        metas.sort_by_key(|meta| meta.created);
        Ok(metas)
    }

    pub fn remove_feed(&self, key: &str) -> Result<(), Error> {
        let dir = self.feed_dir(key);
        fs::remove_dir_all(&dir).map_err(Error::io("remove", &dir))
    }

    /// Reserves some disk space for when the disk is full, unless that is done.
    pub fn reserve(&self) {
        let path = self.dir.join(RESERVE);
        if !path.exists() {
            // On a full disk the reserve is shorter, or missing.
            let _ = fs::write(path, vec![0xff; RESERVE_BYTES]);
        }
    }

    pub fn sites_to_forget(&self) -> Result<Vec<String>, Error> {
        let dir = self.dir.join(FORGET);
        if dir.exists() { file_names(&dir) } else { Ok(Vec::new()) }
    }

    /// Removes the request to forget a site, once that is done.
    pub fn confirm_forgotten(&self, site: &str) -> Result<(), Error> {
        let dir = self.dir.join(FORGET);
        fs::remove_file(dir.join(site)).map_err(Error::io("empty", &dir))
    }
}

fn has_foreign_files(dir: &Path) -> Result<bool, Error> {
    Ok(file_names(dir)?.iter().any(|name| !NAMES_IN_NEW_FOLDER.contains(&name.as_str())))
}

fn file_names(dir: &Path) -> Result<Vec<String>, Error> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(Error::io("list", dir))? {
        let entry = entry.map_err(Error::io("list", dir))?;
        found.push(entry.file_name().to_string_lossy().into_owned());
    }
    Ok(found)
}

fn lock(dir: &Path) -> Result<FolderLock, Error> {
    for _ in 0..LOCK_ATTEMPTS {
        match FolderLock::exclusive(dir) {
            Ok(lock) => return Ok(lock),
            Err(LockError::Held(_)) => std::thread::sleep(LOCK_RETRY_DELAY),
            Err(LockError::Io(action, error)) => {
                return Err(Error::io(action, &dir.join(FolderLock::FILE))(error));
            }
        }
    }
    Err(Error::folder(dir, "another bridge is running with this folder"))
}

/// Whether a bridge is running with this folder.
pub fn is_in_use(dir: &Path) -> bool {
    matches!(FolderLock::shared(dir), Err(LockError::Held(_)))
}

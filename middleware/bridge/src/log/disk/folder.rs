//! The folder of a log on disk.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_log::{FolderLock, LockError};

use super::{MANIFEST, RESERVE, load, save};
use crate::Error;
use crate::log::random;
use crate::log::topic::FeedMeta;

const FORMAT: u32 = 1;

/// The folder with a marker file for each site that is to be forgotten.
pub const FORGET: &str = "forget";

const FEEDS: &str = "feeds";

#[derive(Serialize, Deserialize)]
struct Manifest {
    format: u32,
    site: String,
    id: u64,
}

pub struct Folder {
    pub dir: PathBuf,
    /// Tells this log from an earlier or later one of the same site.
    pub id: u64,
    _lock: FolderLock,
}

impl Folder {
    /// Opens or creates the log of a site, and locks it.
    pub fn open(dir: &Path, site: &str) -> Result<Self, Error> {
        let path = dir.join(MANIFEST);
        fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
        let is_ours = |name: &String| matches!(&**name, "lock" | "bridge.tmp" | "lost+found");
        if !path.exists() && !dir.join(FEEDS).is_dir() && !names(dir)?.iter().all(is_ours) {
            let what = "it has other files: give the bridge's log a folder of its own";
            return Err(Error::folder(dir, what));
        }
        let lock = lock(dir)?;
        let manifest = match load(&path)? {
            Some(manifest) => manifest,
            None => {
                let manifest = Manifest { format: FORMAT, site: site.to_owned(), id: random() };
                save(&path, &manifest).map(|()| manifest)?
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
        fs::create_dir_all(&feeds).map_err(Error::io("make", &feeds))?;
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
        let mut all: Vec<FeedMeta> = Vec::new();
        for key in names(&self.dir.join(FEEDS))? {
            all.extend(load(&self.feed_dir(&key).join("feed.json"))?);
        }
        all.sort_by_key(|meta| meta.created);
        Ok(all)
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
            let _ = fs::write(path, vec![0xff; 256 << 10]);
        }
    }

    pub fn sites_to_forget(&self) -> Result<Vec<String>, Error> {
        let dir = self.dir.join(FORGET);
        if dir.exists() { names(&dir) } else { Ok(Vec::new()) }
    }

    pub fn confirm_forgotten(&self, site: &str) -> Result<(), Error> {
        let dir = self.dir.join(FORGET);
        fs::remove_file(dir.join(site)).map_err(Error::io("empty", &dir))
    }
}

fn names(dir: &Path) -> Result<Vec<String>, Error> {
    let name = |entry: std::io::Result<fs::DirEntry>| {
        Ok(entry?.file_name().to_string_lossy().into_owned())
    };
    fs::read_dir(dir).and_then(|all| all.map(name).collect()).map_err(Error::io("list", dir))
}

fn lock(dir: &Path) -> Result<FolderLock, Error> {
    // `is_taken` holds the lock for a moment.
    for _ in 0..20 {
        match FolderLock::exclusive(dir) {
            Ok(lock) => return Ok(lock),
            Err(LockError::Held(_)) => std::thread::sleep(std::time::Duration::from_millis(25)),
            Err(LockError::Io(action, error)) => {
                return Err(Error::io(action, &dir.join(FolderLock::FILE))(error));
            }
        }
    }
    Err(Error::folder(dir, "another bridge is running with this folder"))
}

/// Whether a bridge is running with this folder.
pub fn is_taken(dir: &Path) -> bool {
    matches!(FolderLock::shared(dir), Err(LockError::Held(_)))
}

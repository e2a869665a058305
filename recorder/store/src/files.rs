//! The file operations the journal stands on, behind a trait so that a test can make any one fail.
//!
//! ```
//! use tidewire_store::files::{Files, OsFiles};
//!
//! let dir = tempfile::tempdir()?;
//! let path = dir.path().join("log");
//! let mut file = OsFiles.create(&path)?;
//! file.append(b"one record")?;
//! file.sync()?;
//! assert_eq!(std::fs::read(&path)?, b"one record");
//! # Ok::<(), std::io::Error>(())
//! ```

use std::fmt::Debug;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

/// An append-only file.
pub trait LogFile: Send {
    /// Appends all bytes, or fails with any part of them written.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Returns once everything appended is on disk (fdatasync).
    fn sync(&mut self) -> io::Result<()>;
    /// Cuts the file to `len` bytes; the next append continues there.
    fn truncate(&mut self, len: u64) -> io::Result<()>;
}

/// What the journal asks of a file system.
pub trait Files: Send + Sync + Debug {
    /// Creates a new file; fails if it exists.
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>>;
    /// Opens an existing file for appending.
    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Renames a file over another.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in `dir` durable (fsync of the directory).
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Bytes free for this user on the file system of `dir`.
    fn free_bytes(&self, dir: &Path) -> io::Result<u64>;
}

/// The operating system's files.
#[derive(Debug, Default, Clone, Copy)]
pub struct OsFiles;

impl LogFile for File {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.sync_data()
    }

    fn truncate(&mut self, len: u64) -> io::Result<()> {
        self.set_len(len)
    }
}

impl Files for OsFiles {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        let file = OpenOptions::new().append(true).create_new(true).open(path)?;
        Ok(Box::new(file))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        Ok(Box::new(OpenOptions::new().append(true).open(path)?))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        match File::open(dir)?.sync_all() {
            // Some file systems, most of them remote, cannot sync a folder.
            Err(e) if e.kind() == io::ErrorKind::InvalidInput => Ok(()),
            other => other,
        }
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(dir)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

/// Makes every name on the way from `root` to `path` durable: fsync of a file or folder reaches what
/// is in it, not its name. Names that were there count as well, since whoever made them may have died
/// before this.
pub(crate) fn sync_names(files: &dyn Files, root: &Path, path: &Path) -> io::Result<()> {
    let above = path.ancestors().skip(1);
    above.take_while(|above| above.starts_with(root)).try_for_each(|above| files.sync_dir(above))
}

/// Makes a folder, and its name durable with those of the folders made for it.
pub fn make_root(files: &dyn Files, dir: &Path) -> io::Result<()> {
    let missing = dir.ancestors().take_while(|d| !d.as_os_str().is_empty() && !d.exists()).count();
    fs::create_dir_all(dir)?;
    for parent in dir.ancestors().skip(1).take(missing.max(1)) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        match files.sync_dir(parent) {
            // A folder that one may use but not list cannot be synced by us.
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied => {}
            other => other?,
        }
    }
    Ok(())
}

/// Writes a file so that a crash leaves either the old or the new content.
pub fn replace(files: &dyn Files, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    if temporary.exists() {
        files.remove(&temporary)?;
    }
    let mut file = files.create(&temporary)?;
    file.append(bytes)?;
    file.sync()?;
    drop(file);
    files.rename(&temporary, path)?;
    files.sync_dir(path.parent().unwrap_or(Path::new(".")))
}

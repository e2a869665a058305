//! Durable file operations, behind a trait so that a test can make any one fail.

use std::fmt::Debug;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// An append-only file.
pub trait LogFile: Send {
    /// Appends all bytes, or fails with any part of them written.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Returns once everything appended is on disk (fdatasync).
    fn sync(&mut self) -> io::Result<()>;
    /// Cuts the file to `len` bytes; the next append continues there.
    fn truncate(&mut self, len: u64) -> io::Result<()>;
}

/// The file system operations that durability depends on.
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
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            other => other,
        }
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(dir)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

/// Makes every directory entry from `root` to `path` durable: an fsync covers the content of a file
/// or folder, not its name. Existing entries are synced too, since the process that created them
/// may have died before it synced them.
pub fn sync_names(files: &dyn Files, root: &Path, path: &Path) -> io::Result<()> {
    for parent in path.ancestors().skip(1).take_while(|parent| parent.starts_with(root)) {
        files.sync_dir(parent)?;
    }
    Ok(())
}

/// Creates a folder with its missing parents, and makes their names durable.
pub fn make_root(files: &dyn Files, dir: &Path) -> io::Result<()> {
    let missing = dir
        .ancestors()
        .take_while(|ancestor| !ancestor.as_os_str().is_empty() && !ancestor.exists())
        .count();
    fs::create_dir_all(dir)?;

    // Each new name is in its parent. That of `dir` is synced even if it was there, since its
    // creator may have died before it could.
    for parent in dir.ancestors().skip(1).take(missing.max(1)) {
        match files.sync_dir(or_current(parent)) {
            // A folder that may be entered but not read cannot be synced.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            other => other?,
        }
    }
    Ok(())
}

/// Calls [`Files::sync_dir`] on the operating system's files.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    OsFiles.sync_dir(dir)
}

/// Replaces a file atomically, by way of `*.tmp`: a crash leaves either the old or the new content.
pub fn replace(files: &dyn Files, path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_via(files, path, &path.with_extension("tmp"), bytes)
}

/// Replaces a file like [`replace`], by way of another temporary file in the same folder. Callers
/// must not use the same one concurrently.
pub fn replace_via(files: &dyn Files, path: &Path, temp: &Path, bytes: &[u8]) -> io::Result<()> {
    // An interrupted replacement may have left the temporary file.
    if temp.exists() {
        files.remove(temp)?;
    }
    let mut file = files.create(temp)?;
    file.append(bytes)?;
    file.sync()?;
    drop(file);
    files.rename(temp, path)?;
    sync_parent(files, path)
}

/// Makes the name of a file durable.
pub fn sync_parent(files: &dyn Files, path: &Path) -> io::Result<()> {
    files.sync_dir(or_current(path.parent().unwrap_or(Path::new(""))))
}

/// Opens a file that is updated in place, and creates it if it is missing.
pub fn open_or_create(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(false).open(path)
}

/// Turns "not found" into `None`.
pub fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// The parent of a bare file name is the empty path, which cannot be opened.
fn or_current(dir: &Path) -> &Path {
    if dir.as_os_str().is_empty() { Path::new(".") } else { dir }
}

/// Where large temporary files go: in `TMPDIR`, or else in `/var/tmp`, since `/tmp` is in memory on
/// many systems.
pub fn spill_directory() -> PathBuf {
    let on_disk = PathBuf::from("/var/tmp");
    if std::env::var_os("TMPDIR").is_none() && on_disk.is_dir() {
        on_disk
    } else {
        std::env::temp_dir()
    }
}

//! Segments, the numbered files of a log: naming, listing, creating, appending, truncating and
//! removing.
//!
//! A segment is a header and checksummed frames. Each way of appending here undoes a write that
//! fails, so that recovery does not find frames whose writer was told of an error.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::files::{Files, LogFile, if_exists, sync_dir};

/// The segments in a folder. Each is named by a number of 20 digits and an extension.
#[derive(Clone, Debug)]
pub struct Segments {
    dir: PathBuf,
    extension: &'static str,
}

impl Segments {
    /// Names the segments of a folder, without touching the disk.
    pub fn new(dir: impl Into<PathBuf>, extension: &'static str) -> Self {
        Self { dir: dir.into(), extension }
    }

    /// The folder.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Where the segment of this number is, or would be.
    pub fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{number:020}.{}", self.extension))
    }

    /// Lists the number and path of each segment, ascending. Other files are ignored, and a missing
    /// folder has no segments.
    pub fn list(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let Some(entries) = if_exists(fs::read_dir(&self.dir))? else { return Ok(Vec::new()) };
        let mut segments = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if let Some(number) = self.number_of(&path) {
                segments.push((number, path));
            }
        }
        segments.sort();
        Ok(segments)
    }

    fn number_of(&self, path: &Path) -> Option<u64> {
        if path.extension()? != self.extension {
            return None;
        }
        path.file_stem()?.to_str()?.parse().ok()
    }

    /// Creates a segment for [`append`], in place of any of this number. Its name is durable after
    /// [`Self::sync`].
    pub fn create(&self, number: u64, header: &[u8]) -> io::Result<File> {
        let file = File::create(self.path(number))?;
        if let Err(error) = file.write_all_at(header, 0) {
            drop(file);
            let _ = self.remove(number);
            return Err(error);
        }
        Ok(file)
    }

    /// Makes creations and removals durable.
    pub fn sync(&self) -> io::Result<()> {
        sync_dir(&self.dir)
    }

    /// Removes a segment if it exists, without a sync.
    pub fn remove(&self, number: u64) -> io::Result<()> {
        if_exists(fs::remove_file(self.path(number))).map(drop)
    }
}

/// Appends to a segment of `len` bytes, without a sync. A failed write is rolled back, so that
/// recovery finds none of its frames. If the rollback fails too, the next append overwrites them.
pub fn append(file: &File, len: u64, bytes: &[u8]) -> io::Result<()> {
    let written = file.write_all_at(bytes, len);
    if written.is_err() {
        let _ = file.set_len(len);
    }
    written
}

/// Appends like [`append`], with the caller's own write and sync, for a file in append mode. A
/// retry after a failed rollback would land behind the partial frames, so that error has the kind
/// `Other`, even on a full disk.
pub fn append_with(
    file: &File,
    len: u64,
    write: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let Err(error) = write() else { return Ok(()) };
    if let Err(rollback) = file.set_len(len) {
        return Err(io::Error::other(format!("{error}, and the rollback failed: {rollback}")));
    }
    Err(error)
}

/// Cuts a segment to `len` bytes, and syncs what is left.
pub fn truncate(path: &Path, len: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    file.set_len(len)?;
    file.sync_data()
}

/// A new segment that is written in group commits through [`Files`], and abandoned after the first
/// error.
///
/// A failed fdatasync leaves it unknown what the disk holds, and a second one on the same file may
/// report success without having written (the kernel drops the dirty flag). So the retry has to go
/// to another segment.
pub struct CommitWriter {
    file: Box<dyn LogFile>,
    path: PathBuf,
    len: u64,
    /// The length at the last sync.
    synced_len: u64,
    has_commit: bool,
}

impl CommitWriter {
    /// Creates the segment. A file in its place was left by a first commit that failed, and is
    /// replaced.
    pub fn create(files: &dyn Files, path: PathBuf, header: &[u8]) -> io::Result<Self> {
        let mut file = match files.create(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                files.remove(&path)?;
                files.create(&path)?
            }
            Err(error) => return Err(error),
        };
        if let Err(error) = file.append(header) {
            let _ = files.remove(&path);
            return Err(error);
        }
        let len = header.len() as u64;
        Ok(Self { file, path, len, synced_len: len, has_commit: false })
    }

    /// Bytes of the header and all commits.
    pub fn size(&self) -> u64 {
        self.len
    }

    /// Appends frames and, if `sync` is set, makes all commits durable; the first commit also syncs
    /// the segment's name.
    ///
    /// After a failed write the segment is cut back to its last commit, and after a failed sync to
    /// its last synced one. If it has no commit, it is removed. That may fail too, which the owner
    /// has to allow for.
    pub fn commit(mut self, files: &dyn Files, frames: &[u8], sync: bool) -> io::Result<Self> {
        if let Err(error) = self.file.append(frames) {
            self.roll_back(files, self.len);
            return Err(error);
        }
        if sync && let Err(error) = self.sync(files) {
            self.roll_back(files, self.synced_len);
            return Err(error);
        }

        self.len += frames.len() as u64;
        if sync {
            self.synced_len = self.len;
        }
        self.has_commit = true;
        Ok(self)
    }

    fn sync(&mut self, files: &dyn Files) -> io::Result<()> {
        self.file.sync()?;
        if !self.has_commit
            && let Some(dir) = self.path.parent()
        {
            files.sync_dir(dir)?;
        }
        Ok(())
    }

    /// The caller needs the first error, so that of the rollback is dropped.
    fn roll_back(&mut self, files: &dyn Files, len: u64) {
        let _ = if self.has_commit { self.file.truncate(len) } else { files.remove(&self.path) };
    }
}

//! Segment files: naming, listing, creating, appending, truncating and removing.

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
    /// Does not touch the disk.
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

    /// Numbers and paths, ascending. Other files are ignored, and a missing folder has no segments.
    pub fn list(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut all = Vec::new();
        for entry in if_exists(fs::read_dir(&self.dir))?.into_iter().flatten() {
            let path = entry?.path();
            let stem =
                path.file_stem().filter(|_| path.extension() == Some(self.extension.as_ref()));
            all.extend(
                stem.and_then(|stem| stem.to_str()?.parse().ok()).map(|number| (number, path)),
            );
        }
        all.sort();
        Ok(all)
    }

    /// Creates a segment for [`append`], in place of any of this number. Its name is durable after [`Self::sync`].
    pub fn create(&self, number: u64, header: &[u8]) -> io::Result<File> {
        let file = File::create(self.path(number))?;
        file.write_all_at(header, 0).map(|()| file).inspect_err(|_| drop(self.remove(number)))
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

/// Appends to a segment of `len` bytes, without a sync. A failed write is rolled back, so that recovery finds none of its frames.
/// If the rollback fails too, the next append overwrites them.
pub fn append(file: &File, len: u64, bytes: &[u8]) -> io::Result<()> {
    file.write_all_at(bytes, len).inspect_err(|_| drop(file.set_len(len)))
}

/// [`append`] with the caller's own write and sync, for a file in append mode. A retry after a failed rollback would land behind the
/// partial frames, so that error has the kind `Other`, even on a full disk.
pub fn append_with(
    file: &File,
    len: u64,
    write: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    write().map_err(|error| match file.set_len(len) {
        Ok(()) => error,
        Err(rollback) => io::Error::other(format!("{error}, and the rollback failed: {rollback}")),
    })
}

/// Cuts a segment to `len` bytes, and syncs what is left.
pub fn truncate(path: &Path, len: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    file.set_len(len).and_then(|()| file.sync_data())
}

/// A new segment that is written in group commits through [`Files`], and abandoned after the first error.
///
/// A failed fdatasync leaves it unknown what the disk holds, and a second one on the same file may report success without having
/// written (the kernel drops the dirty flag). So the retry has to go to another segment.
pub struct CommitWriter {
    file: Box<dyn LogFile>,
    path: PathBuf,
    len: u64,
    has_commit: bool,
}

impl CommitWriter {
    /// Creates the segment. A file in its place was left by a first commit that failed, and is replaced.
    pub fn create(files: &dyn Files, path: PathBuf, header: &[u8]) -> io::Result<Self> {
        let mut file = files.create(&path).or_else(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => files.remove(&path).and_then(|()| files.create(&path)),
            _ => Err(error),
        })?;
        file.append(header).inspect_err(|_| drop(files.remove(&path)))?;
        Ok(Self { file, path, len: header.len() as u64, has_commit: false })
    }

    /// Bytes of the header and all commits.
    pub fn size(&self) -> u64 {
        self.len
    }

    /// Appends frames and, if `sync` is set, makes them durable; the first commit also syncs the segment's name. After an error
    /// the segment is cut back to its last commit, or removed if it has none. That may fail too, which the owner has to allow for.
    pub fn commit(mut self, files: &dyn Files, frames: &[u8], sync: bool) -> io::Result<Self> {
        let mut written = self.file.append(frames);
        if sync {
            written = written.and_then(|()| self.file.sync());
            if let Some(dir) = self.path.parent().filter(|_| !self.has_commit) {
                written = written.and_then(|()| files.sync_dir(dir));
            }
        }
        match written {
            Err(_) if self.has_commit => drop(self.file.truncate(self.len)),
            Err(_) => drop(files.remove(&self.path)),
            Ok(()) => {}
        }
        written.map(|()| Self { len: self.len + frames.len() as u64, has_commit: true, ..self })
    }
}

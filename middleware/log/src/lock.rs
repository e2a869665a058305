//! One writing process per folder: an advisory lock (`flock`) on the file `lock`.

use std::fs::{File, TryLockError};
use std::io::{self, Read, Write};
use std::path::Path;

use crate::files::{if_exists, open_or_create};

/// The lock on a folder, which is held until this is dropped. The kernel releases it when the
/// process dies.
#[derive(Debug)]
pub struct FolderLock(File);

/// Why a folder was not locked.
#[derive(Debug)]
pub enum LockError {
    /// Another process holds the lock: its pid, or `(unknown)` if it has not written that.
    Held(String),
    /// An action on the lock file failed, such as `open for writing`.
    Io(&'static str, io::Error),
}

impl FolderLock {
    /// Name of the lock file.
    pub const FILE: &str = "lock";

    /// Takes the exclusive lock, without waiting.
    pub fn exclusive(dir: &Path) -> Result<Self, LockError> {
        let file = open_or_create(&dir.join(Self::FILE))
            .map_err(|error| LockError::Io("open for writing", error))?;
        Self::acquire(file, File::try_lock)
    }

    /// Writes this process's pid into the lock file, for [`LockError::Held`].
    pub fn with_pid(mut self) -> Result<Self, LockError> {
        let failed = |error| LockError::Io("write", error);
        self.0.set_len(0).map_err(failed)?;
        writeln!(self.0, "{}", std::process::id()).map_err(failed)?;
        Ok(self)
    }

    /// Keeps writers out without writing, so it works on a read-only disk too. `None` if the folder
    /// never had a writer.
    pub fn shared(dir: &Path) -> Result<Option<Self>, LockError> {
        match if_exists(File::open(dir.join(Self::FILE))) {
            Ok(Some(file)) => Self::acquire(file, File::try_lock_shared).map(Some),
            Ok(None) => Ok(None),
            Err(error) => Err(LockError::Io("open", error)),
        }
    }

    fn acquire(file: File, lock: fn(&File) -> Result<(), TryLockError>) -> Result<Self, LockError> {
        match lock(&file) {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::Error(error)) => Err(LockError::Io("lock", error)),
            Err(TryLockError::WouldBlock) => Err(LockError::Held(holder_pid(&file))),
        }
    }
}

impl Drop for FolderLock {
    /// Closing is not enough: a child that another thread has just forked shares the open file, and
    /// its lock, until it calls exec.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

fn holder_pid(mut lock_file: &File) -> String {
    let mut content = String::new();
    // The pid only improves a message, so an unreadable file counts as an empty one.
    let _ = lock_file.read_to_string(&mut content);
    match content.trim() {
        "" => "(unknown)".to_owned(),
        pid => pid.to_owned(),
    }
}

//! The lock that allows one writer per recording. It wraps [`FolderLock`] with the store's errors.

use std::path::Path;

use tidewire_log::{FolderLock, LockError};

use crate::base::StoreError;

/// Keeps other writers out until it is dropped. A [`crate::Store`] holds it while it is open.
#[derive(Debug)]
pub(crate) struct WriterLock {
    _lock: FolderLock,
}

impl WriterLock {
    /// Locks a recording for writing, and notes this process's id for the error that others get.
    pub(crate) fn take(dir: &Path) -> Result<Self, StoreError> {
        let lock = FolderLock::exclusive(dir).and_then(FolderLock::with_pid);
        lock.map(|_lock| Self { _lock }).map_err(|error| lock_error(dir, error))
    }

    /// Keeps writers out without writing, so it works on a read-only disk too. Returns `None` if
    /// the recording never had a writer.
    pub(crate) fn look(dir: &Path) -> Result<Option<Self>, StoreError> {
        let lock = FolderLock::shared(dir).map_err(|error| lock_error(dir, error))?;
        Ok(lock.map(|_lock| Self { _lock }))
    }
}

fn lock_error(dir: &Path, error: LockError) -> StoreError {
    match error {
        LockError::Held(pid) => StoreError::Locked { dir: dir.to_owned(), pid },
        LockError::Io(action, error) => StoreError::io(&dir.join(FolderLock::FILE), action)(error),
    }
}

//! One writer per recording: the folder lock, with the store's errors.

use std::path::Path;

use tidewire_log::{FolderLock, LockError};

use crate::base::StoreError;

/// Held while a [`crate::Store`] is open.
#[derive(Debug)]
pub(crate) struct WriterLock {
    _lock: FolderLock,
}

impl WriterLock {
    pub(crate) fn take(dir: &Path) -> Result<Self, StoreError> {
        let lock = FolderLock::exclusive(dir).and_then(FolderLock::with_pid);
        lock.map(|_lock| Self { _lock }).map_err(|error| lock_error(dir, error))
    }

    /// See [`FolderLock::shared`].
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

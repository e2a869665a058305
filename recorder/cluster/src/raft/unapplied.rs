//! Entries that this recorder could not apply, because a file that they change is damaged.
//!
//! To stop would not help, since the entry is met again at each start. The recorder goes on and
//! counts as damaged, so that it [heals](crate::heal) from another replica.

use std::io::ErrorKind;

use parking_lot::Mutex;
use tidewire_store::{Problem, Store, StoreError};

/// Linux's error number for a sector that cannot be read.
const EIO: i32 = 5;

/// The last such entry, and the damage that it met.
#[derive(Debug, Default)]
pub struct Unapplied(Mutex<Option<UnappliedEntry>>);

#[derive(Clone, Debug)]
struct UnappliedEntry {
    index: u64,
    problem: Problem,
}

impl Unapplied {
    /// Notes an error that is damage, and returns any other.
    pub fn note(&self, store: &Store, entry: u64, error: StoreError) -> Result<(), StoreError> {
        let (file, offset, cause) = match error {
            StoreError::Damaged { file, offset, what } => (file, offset, what),
            StoreError::Io { path, source, .. }
                if source.kind() == ErrorKind::NotFound || source.raw_os_error() == Some(EIO) =>
            {
                (path, 0, source.to_string())
            }
            other => return Err(other),
        };

        let what = format!("{cause}, so this recorder still has rows that were removed");
        let remedy = "it gets all files from another replica; without one, restore a backup".into();
        let problem = Problem { file, offset, what, remedy };
        store.set_divergence(Some(problem.clone()));
        *self.0.lock() = Some(UnappliedEntry { index: entry, problem });
        Ok(())
    }

    /// Fails if an entry after this one was not applied.
    pub fn check_after(&self, entry: u64) -> Result<(), StoreError> {
        match self.0.lock().clone() {
            Some(UnappliedEntry { index, problem }) if index > entry => {
                let Problem { file, offset, what, .. } = problem;
                Err(StoreError::Damaged { file, offset, what })
            }
            _ => Ok(()),
        }
    }
}

//! Reads an LMDB environment with plain reads. It needs no lock, no memory map and no write access,
//! and works beside a writer.

use std::io;
use std::path::Path;

use super::DATA;
use super::pages::{PageError, PageFile};
use crate::base::StoreError;

/// A read gives up after this many attempts, which is more than the fastest writer can invalidate.
const MAX_ATTEMPTS: u32 = 1000;

/// One commit of an environment.
pub struct View<'a> {
    file: &'a PageFile,
    /// The data file, for error messages.
    pub path: &'a Path,
}

/// Runs `work` on the newest commit of the environment in `dir`. If the writer has begun to reuse
/// its pages meanwhile, it discards the result and retries on a newer commit.
pub fn read<R>(
    dir: &Path,
    work: impl Fn(&View<'_>) -> Result<R, StoreError>,
) -> Result<R, StoreError> {
    let path = dir.join(DATA);
    for _ in 0..MAX_ATTEMPTS {
        let file = PageFile::open(&path).map_err(|e| failed(&path, e))?;
        let result = work(&View { file: &file, path: &path });
        if file.is_current().map_err(StoreError::io(&path, "read"))? {
            return result;
        }
    }
    Err(StoreError::io(&path, "keep up with the writer of")(io::ErrorKind::ResourceBusy.into()))
}

/// Checks that every page of the main tree and of the tree of free pages is inside the file and
/// well-formed.
///
/// A busy writer reuses pages faster than a large file is walked. Errors are then ignored without a
/// retry: the writer checked the file when it opened it.
pub fn check(dir: &Path) -> Result<(), StoreError> {
    let path = dir.join(DATA);
    let file = PageFile::open(&path).map_err(|e| failed(&path, e))?;
    let walked = file.walk(&|_| false, &mut |_, _, _| {});
    if file.is_current().map_err(StoreError::io(&path, "read"))? {
        walked.map_err(|e| failed(&path, e))?;
    }
    Ok(())
}

impl View<'_> {
    /// The number of the commit.
    pub fn txn(&self) -> u64 {
        self.file.meta.txn
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        // No key sorts between a key and that key with a zero byte appended.
        let mut next = key.to_vec();
        next.push(0);

        let mut found = None;
        self.range(key, &next, |_, value| {
            found = Some(value.to_vec());
            Ok(())
        })?;
        Ok(found)
    }

    /// Calls `each` with the key and the value of the entries in `from..to`, until it fails.
    pub fn range(
        &self,
        from: &[u8],
        to: &[u8],
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut result = Ok(());
        let walked = self.file.range(from, to, &mut |key, value, _| {
            if result.is_ok() {
                result = each(key, value);
            }
        });
        walked.map_err(|e| failed(self.path, e))?;
        result
    }
}

/// Turns an error in the data file at `path` into the store's error.
pub fn failed(path: &Path, error: PageError) -> StoreError {
    match error {
        PageError::Io(error) => StoreError::io(path, "read")(error),
        PageError::Bad(page) => StoreError::damaged(path, page.offset, page.what),
    }
}

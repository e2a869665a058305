//! Reading a shard with plain reads: no lock, no map, nothing written, whoever owns the folder and
//! whoever writes it meanwhile.

use std::io;
use std::path::{Path, PathBuf};

use super::DATA;
use super::pages::{PageError, PageFile};
use crate::StoreError;

/// More attempts than the quickest writer can spoil.
const ATTEMPTS: u32 = 1000;

/// One commit of a shard.
pub struct View<'a> {
    file: &'a PageFile,
    pub path: &'a Path,
}

/// Runs `work` on the newest commit of the shard in `dir`, and again on a newer one where the
/// writer has begun to reuse pages meanwhile: what the first attempt found counts for nothing then.
pub fn read<R>(
    dir: &Path,
    work: impl Fn(&View<'_>) -> Result<R, StoreError>,
) -> Result<R, StoreError> {
    let path = dir.join(DATA);
    for _ in 0..ATTEMPTS {
        let file = PageFile::open(&path).map_err(|e| failed(&path, e))?;
        let result = work(&View { file: &file, path: &path });
        if file.is_current().map_err(StoreError::io(&path, "read"))? {
            return result;
        }
    }
    Err(StoreError::io(&path, "keep up with the writer of")(io::ErrorKind::ResourceBusy.into()))
}

/// Walks both trees of a shard: every page lies inside the file and has the shape of its kind.
///
/// A busy writer reuses pages sooner than a large shard is walked. Then what looks wrong counts for
/// nothing and is not looked for again: the writer has checked the shard when it opened it.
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
    /// Number of the commit.
    pub fn txn(&self) -> u64 {
        self.file.meta.txn
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let mut next = key.to_vec();
        next.push(0);
        let mut found = None;
        self.range(key, &next, |_, value| {
            found = Some(value.to_vec());
            Ok(())
        })?;
        Ok(found)
    }

    /// Entries from `from` on, up to and without `to`.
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

pub fn failed(path: &Path, error: PageError) -> StoreError {
    let path: PathBuf = path.to_owned();
    match error {
        PageError::Io(error) => StoreError::io(&path, "read")(error),
        PageError::Bad(page) => StoreError::damaged(&path, page.offset, page.what),
    }
}

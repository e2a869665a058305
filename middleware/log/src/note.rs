//! Notes: small JSON files that change often, and that a power cut may spoil.
//!
//! Replacing a file by a rename makes ext4 write it to the device at once. A note is overwritten in
//! place instead, so the page cache absorbs most of its versions. A lock on the file keeps readers
//! from seeing half of one.

use std::fs::{File, TryLockError};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use crate::files::{if_exists, open_or_create};

const LOCK_ATTEMPTS: usize = 200;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(5);

/// Overwrites a note, and pads it with spaces to at least `min_bytes`. It never shrinks, so on a
/// full disk it can be written again.
///
/// This fails instead of waiting for a reader, which may be stopped.
pub fn write(path: &Path, mut json: Vec<u8>, min_bytes: usize) -> io::Result<()> {
    let file = open_or_create(path)?;
    // A file system without locks still gets the note.
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    let old_bytes = file.metadata()?.len() as usize;
    json.resize(json.len().max(min_bytes).max(old_bytes), b' ');
    let written = file.write_all_at(&json, 0);
    // A child that is being started has a copy of the descriptor, which would keep the lock.
    let _ = file.unlock();
    written
}

/// Reads a note, if it exists. After a power cut it may be empty, or a mix of versions.
pub fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Some(mut file) = if_exists(File::open(path))? else { return Ok(None) };
    // The writer holds the lock only for a moment. If it is stopped just then, the note is read
    // without the lock.
    for _ in 0..LOCK_ATTEMPTS {
        match file.try_lock_shared() {
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_DELAY),
            _ => break,
        }
    }
    let mut bytes = Vec::new();
    let outcome = file.read_to_end(&mut bytes);
    let _ = file.unlock();
    outcome.map(|_| Some(bytes))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn a_note_stays_the_same_file_and_keeps_nothing_of_a_longer_version() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("note.json");
        assert_eq!(read(&path).unwrap(), None);
        write(&path, b"[1,2,3]".to_vec(), 0).unwrap();
        let inode = path.metadata().unwrap().ino();

        write(&path, b"[4]".to_vec(), 0).unwrap();

        assert_eq!(read(&path).unwrap().unwrap(), b"[4]    ");
        assert_eq!(path.metadata().unwrap().ino(), inode);
    }
}

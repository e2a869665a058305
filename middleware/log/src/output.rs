//! The files that commands write for their users. A command that reports success has them on disk.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use crate::files::{OsFiles, make_root, sync_parent};

/// Like [`fs::write`], but returns once the file is on disk.
pub fn write(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    fs::write(path, contents)?;
    sync(path)
}

/// Like [`fs::create_dir_all`], but returns once the new folders are on disk.
pub fn create_dir_all(dir: &Path) -> io::Result<()> {
    make_root(&OsFiles, dir)
}

/// Makes a file that has been written durable, with its name. A pipe or a device is left alone.
pub fn sync(path: &Path) -> io::Result<()> {
    if !fs::metadata(path)?.is_file() {
        return Ok(());
    }
    // A file need not be readable for the one who has written it.
    let file = File::open(path).or_else(|_| File::options().write(true).open(path));
    unless_unsupported(file.and_then(|file| file.sync_all()))?;

    // The name that counts is not that of a link such as `/dev/stdout`. A file that was redirected
    // to may have none.
    fs::canonicalize(path).map_or(Ok(()), |target| sync_name(&target))
}

/// Makes the name of a file or folder durable.
pub fn sync_name(path: &Path) -> io::Result<()> {
    unless_unsupported(sync_parent(&OsFiles, path))
}

/// Some file systems cannot sync, and a drop folder cannot be opened. Neither is a reason to refuse
/// the output.
fn unless_unsupported(synced: io::Result<()>) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match synced {
        Err(error) if matches!(error.kind(), InvalidInput | PermissionDenied | Unsupported) => {
            Ok(())
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_written_without_a_sync() {
        write(Path::new("/dev/null"), "text").unwrap();
    }
}

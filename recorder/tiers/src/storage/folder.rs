//! Objects as the files of a folder, which may be a network share.
//!
//! An object's name is its path in the folder. As in a bucket, an object appears whole or not at
//! all, and a subfolder exists only while it has objects.

use std::fs;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use tidewire_store::files::{Files, OsFiles, make_root, replace};

use super::error::StorageError;
use crate::local_files::ignore_not_found;

#[derive(Debug)]
pub struct Folder {
    pub root: PathBuf,
}

fn read_error(error: Error) -> StorageError {
    match error.kind() {
        ErrorKind::NotFound => StorageError::NotFound,
        _ => StorageError::Io(error),
    }
}

impl Folder {
    pub fn put(&self, name: &str, bytes: &[u8]) -> Result<(), StorageError> {
        let path = self.root.join(name);
        let folder = path.parent().unwrap_or(&self.root);
        make_root(&OsFiles, folder)?;

        // Two writers of one object share its temporary file, so they lock the folder until the
        // handle closes. Some network file systems have no such lock, so a failure is ignored.
        let folder_handle = fs::File::open(folder);
        if let Ok(handle) = &folder_handle {
            let _ = handle.lock();
        }
        Ok(replace(&OsFiles, &path, bytes)?)
    }

    pub fn get(&self, name: &str) -> Result<Bytes, StorageError> {
        fs::read(self.root.join(name)).map(Bytes::from).map_err(read_error)
    }

    /// Fails unless an object exists and may be read.
    pub fn check(&self, name: &str) -> Result<(), StorageError> {
        fs::File::open(self.root.join(name)).map(drop).map_err(read_error)
    }

    /// The file name and the length of each object in a subfolder.
    pub fn list(&self, folder: &str) -> Result<Vec<(String, u64)>, StorageError> {
        let files = match fs::read_dir(self.root.join(folder)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            files => files?,
        };
        let mut objects = Vec::new();
        for file in files {
            let file = file?;
            let bytes = match file.metadata() {
                // Another process has removed or renamed it meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                metadata => metadata?.len(),
            };
            objects.push((file.file_name().to_string_lossy().into_owned(), bytes));
        }
        Ok(objects)
    }

    /// Removes an object durably if it exists, and then the subfolders that have become empty.
    pub fn remove(&self, name: &str) -> Result<(), StorageError> {
        let path = self.root.join(name);
        ignore_not_found(fs::remove_file(&path))?;
        // A writer that was killed leaves the temporary file.
        ignore_not_found(fs::remove_file(path.with_extension("tmp")))?;

        for subfolder in Path::new(name).ancestors().skip(1) {
            let folder = self.root.join(subfolder);
            // Removing fails for the first one that is not empty.
            if subfolder.as_os_str().is_empty() || fs::remove_dir(&folder).is_err() {
                ignore_not_found(OsFiles.sync_dir(&folder))?;
                break;
            }
        }
        Ok(())
    }
}

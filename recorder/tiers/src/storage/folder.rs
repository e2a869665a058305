//! Objects as files of a folder.

use std::fs;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use tidewire_store::files::{OsFiles, make_root, replace};

#[derive(Debug)]
pub struct Folder(pub PathBuf);

fn text(error: Error) -> String {
    error.to_string()
}

fn text_of_read(error: Error) -> String {
    match error.kind() {
        ErrorKind::NotFound => super::NOT_FOUND.to_owned(),
        _ => text(error),
    }
}

impl Folder {
    pub fn put(&self, name: &str, bytes: &[u8]) -> Result<(), String> {
        let path = self.0.join(name);
        let folder = path.parent().unwrap_or(&self.0);
        make_root(&OsFiles, folder).map_err(text)?;
        // Two writers of one object share its temporary file. Some network file systems have no such lock.
        let _lock = fs::File::open(folder).inspect(|folder| _ = folder.lock());
        replace(&OsFiles, &path, bytes).map_err(text)
    }

    pub fn get(&self, name: &str) -> Result<Bytes, String> {
        fs::read(self.0.join(name)).map(Bytes::from).map_err(text_of_read)
    }

    /// Fails unless an object exists and may be read.
    pub fn check(&self, name: &str) -> Result<(), String> {
        fs::File::open(self.0.join(name)).map(drop).map_err(text_of_read)
    }

    pub fn list(&self, folder: &str) -> Result<Vec<(String, u64)>, String> {
        let files = match fs::read_dir(self.0.join(folder)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            files => files.map_err(text)?,
        };
        let mut objects = Vec::new();
        for file in files {
            let file = file.map_err(text)?;
            let bytes = match file.metadata() {
                // Another process has removed or renamed it meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                metadata => metadata.map_err(text)?.len(),
            };
            objects.push((file.file_name().to_string_lossy().into_owned(), bytes));
        }
        Ok(objects)
    }

    /// Also removes folders that become empty.
    pub fn remove(&self, name: &str) -> Result<(), String> {
        let path = self.0.join(name);
        // A writer that was killed leaves the temporary file.
        for file in [&path, &path.with_extension("tmp")] {
            match fs::remove_file(file) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                other => other.map_err(text)?,
            }
        }
        let above = Path::new(name).ancestors().skip(1).filter(|dir| !dir.as_os_str().is_empty());
        let mut above = above.map(|dir| self.0.join(dir));
        while above.next().is_some_and(|dir| fs::remove_dir(dir).is_ok()) {}
        Ok(())
    }
}

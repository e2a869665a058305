//! Copies files into a repository, as *chunks* that are named by their SHA-256.
//!
//! Two things make a backup incremental. An immutable file that the latest backup has in the same
//! version is not even read. Of any other file, only the chunks that the repository lacks are
//! written.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use tidewire_store::volumes::{Item, ReadAt, RemoteFile};

use crate::manifest::{CHUNK_BYTES, File};
use crate::repository::{CHUNKS, digest};
use crate::{Backup, BackupError, Progress, Repository};

/// Identifies a file across backups, without reading it.
#[derive(PartialEq, Eq, Hash)]
pub struct FileKey {
    /// The path inside the recording.
    pub name: String,
    /// Tells immutable files of one name apart. A file with an empty version is always read.
    pub version: String,
}

impl FileKey {
    pub fn unversioned(name: String) -> Self {
        Self { name, version: String::new() }
    }

    pub fn of_data_file(name: String, meta: &fs::Metadata) -> Self {
        Self { name, version: format!("{}-{}.{}", meta.len(), meta.mtime(), meta.mtime_nsec()) }
    }

    /// The key of a file that is in a tier or on another recorder, and so has no local name.
    pub fn of_volume_file(volume: u64, index: usize, file: &RemoteFile) -> Self {
        let Item { first, last, rows, bytes, .. } = file.item;
        Self {
            name: format!("volumes/{volume}-{index}"),
            version: format!("{} {first} {last} {rows} {bytes}", file.path.display()),
        }
    }
}

/// The copying of one backup's files.
pub struct Upload<'a> {
    repository: &'a Repository,
    /// The recording's folder, for errors.
    dir: &'a Path,
    /// The chunks that the repository had at the start, with their lengths.
    listed_chunks: HashMap<String, u64>,
    /// The chunks that were read back: now, or for the latest backup.
    verified_chunks: HashSet<String>,
    /// The immutable files of the latest backup whose chunks are all there.
    reusable_files: HashMap<FileKey, File>,
    /// The size of the chunks that were written.
    pub new_bytes: u64,
    progress: Progress,
    report: &'a mut dyn FnMut(Progress),
}

impl<'a> Upload<'a> {
    /// Finds out what the repository already has.
    pub fn begin(
        repository: &'a Repository,
        dir: &'a Path,
        report: &'a mut dyn FnMut(Progress),
    ) -> Result<Self, BackupError> {
        let mut upload = Self {
            repository,
            dir,
            listed_chunks: repository.storage.list(CHUNKS)?.into_iter().collect(),
            verified_chunks: HashSet::new(),
            reusable_files: HashMap::new(),
            new_bytes: 0,
            progress: Progress::default(),
            report,
        };
        match repository.find(None) {
            Ok(latest) => upload.reuse(&latest),
            // Without a usable manifest, every file is read.
            Err(BackupError::NotFound { .. } | BackupError::Damaged { .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(upload)
    }

    fn reuse(&mut self, latest: &Backup) {
        for file in latest.all_files() {
            let is_complete = file
                .chunks_with_lengths()
                .all(|(name, length)| self.listed_chunks.get(name) == Some(&length));
            if !is_complete {
                continue;
            }
            self.verified_chunks.extend(file.chunks.iter().cloned());
            if !file.version.is_empty() {
                let key = FileKey { name: file.name.clone(), version: file.version.clone() };
                self.reusable_files.insert(key, file.clone());
            }
        }
    }

    /// Adds bytes to the total of the progress.
    pub fn add_to_total(&mut self, bytes: u64) {
        self.progress.total += bytes;
    }

    /// Whether the repository has this version of a file.
    pub fn has_file(&self, key: &FileKey) -> bool {
        self.reusable_files.contains_key(key)
    }

    /// Copies the first `len` bytes of a file, unless the repository has this version. Returns the
    /// file's entry for the manifest.
    pub fn copy_file(
        &mut self,
        key: FileKey,
        source: &dyn ReadAt,
        len: u64,
    ) -> Result<File, BackupError> {
        if let Some(file) = self.reusable_files.get(&key).cloned() {
            self.advance(len);
            return Ok(file);
        }

        let FileKey { name, version } = key;
        let mut chunks = Vec::new();
        for offset in (0..len).step_by(CHUNK_BYTES as usize) {
            let length = CHUNK_BYTES.min(len - offset);
            let mut bytes = vec![0; length as usize];
            source.read_at(&mut bytes, offset).map_err(BackupError::io(&self.dir.join(&name)))?;
            chunks.push(self.store_chunk(bytes)?);
            self.advance(length);
        }
        Ok(File { name, bytes: len, version, chunks })
    }

    /// Writes a chunk unless the repository has it, and returns its name.
    fn store_chunk(&mut self, bytes: Vec<u8>) -> Result<String, BackupError> {
        let name = digest(&bytes);
        if !self.has_intact_chunk(&name) {
            let length = bytes.len() as u64;
            self.repository.put_chunk(&name, bytes)?;
            self.new_bytes += length;
        }
        self.verified_chunks.insert(name.clone());
        Ok(name)
    }

    fn has_intact_chunk(&self, name: &str) -> bool {
        if self.verified_chunks.contains(name) {
            return true;
        }
        // An interrupted backup may have left the chunk, so it counts only once it is read back.
        self.listed_chunks.contains_key(name) && self.repository.read_chunk(name).is_ok()
    }

    fn advance(&mut self, bytes: u64) {
        self.progress.done += bytes;
        // Not every file is announced beforehand.
        self.progress.total = self.progress.total.max(self.progress.done);
        (self.report)(self.progress);
    }
}

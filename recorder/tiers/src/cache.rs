//! A disk cache of the data files that were rebuilt from objects, so that the next query need not
//! fetch them again.
//!
//! Several processes share it without a lock. A file's modification time says when it was last
//! used.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use tidewire_table::part::ReadAt;

use crate::manifest::FOLDER;

/// Beyond this size, the least recently used files are evicted.
const MAX_CACHE_BYTES: u64 = 2 << 30;

/// The cache folder in a recording.
#[derive(Clone, Debug)]
pub struct FileCache {
    folder: PathBuf,
}

/// A data file in memory, such as one that could not be written to the cache.
#[derive(Debug)]
pub struct MemoryFile(pub Vec<u8>);

impl ReadAt for MemoryFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let end = start.saturating_add(into.len());
        let bytes = self.0.get(start..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        into.copy_from_slice(bytes);
        Ok(())
    }
}

/// A file of the cache. The least recently used one sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CachedFile {
    last_used: SystemTime,
    bytes: u64,
    path: PathBuf,
}

impl FileCache {
    pub fn of(recording: &Path) -> Self {
        Self { folder: recording.join(FOLDER).join("cache") }
    }

    pub fn get(&self, name: &str) -> Option<Arc<dyn ReadAt>> {
        let file = File::open(self.folder.join(name)).ok()?;
        // This marks the file as used. It fails on a read-only disk, where nothing is evicted.
        let _ = file.set_modified(SystemTime::now());
        Some(Arc::new(file))
    }

    /// Caches a file. If it cannot be written, it stays in memory for as long as it is used.
    pub fn put(&self, name: &str, bytes: Vec<u8>) -> Arc<dyn ReadAt> {
        match self.write(name, &bytes) {
            Ok(file) => Arc::new(file),
            Err(error) => {
                tracing::debug!(%error, folder = %self.folder.display(), "fetched data is not cached");
                Arc::new(MemoryFile(bytes))
            }
        }
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<File> {
        fs::create_dir_all(&self.folder)?;
        self.make_room(bytes.len() as u64)?;

        // Another process or thread may fetch the same at the same time. If it shared this file, it
        // could empty it after the renaming, while it is being read.
        let temporary = self.folder.join(format!("{name}.{:016x}.tmp", rand::random::<u64>()));
        let mut file = File::create_new(&temporary)?;
        let path = self.folder.join(name);
        // IMPORTANT: a crash must not leave a partial file under the final name.
        let written = file
            .write_all(bytes)
            .and_then(|()| file.sync_data())
            .and_then(|()| fs::rename(&temporary, &path));
        if let Err(error) = written {
            let _ = fs::remove_file(&temporary);
            return Err(error);
        }
        File::open(path)
    }

    /// Evicts the least recently used files until `new_bytes` fit. Their current readers have them
    /// open, and can go on.
    fn make_room(&self, new_bytes: u64) -> io::Result<()> {
        let mut files = Vec::new();
        for file in fs::read_dir(&self.folder)? {
            let file = file?;
            // Another process may have removed it.
            let Ok(meta) = file.metadata() else { continue };
            files.push(CachedFile {
                last_used: meta.modified()?,
                bytes: meta.len(),
                path: file.path(),
            });
        }
        files.sort();

        let mut total = new_bytes + files.iter().map(|file| file.bytes).sum::<u64>();
        for file in files {
            if total <= MAX_CACHE_BYTES {
                break;
            }
            let _ = fs::remove_file(file.path);
            total -= file.bytes;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn threads_that_cache_the_same_file_all_read_it_whole() {
        const THREADS: usize = 4;
        let recording = tempfile::tempdir().unwrap();
        let cache = FileCache::of(recording.path());
        let bytes = vec![7; 1 << 16];
        let start = Barrier::new(THREADS);

        let count_torn_reads = || {
            let is_torn = |round: &usize| {
                start.wait();
                let file = cache.put(&format!("{round}.twp"), bytes.clone());
                let mut read = vec![0; bytes.len()];
                file.read_at(&mut read, 0).is_err() || read != bytes
            };
            (0..100).filter(is_torn).count()
        };
        let torn_reads: usize = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(count_torn_reads)).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).sum()
        });

        assert_eq!(torn_reads, 0);
        assert_eq!(fs::read_dir(&cache.folder).unwrap().count(), 100);
    }
}

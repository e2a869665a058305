//! A disk cache of block files rebuilt from objects, so that the next query need not fetch them again.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use tidewire_table::part::ReadAt;

use crate::manifest::FOLDER;

/// Beyond it, the least recently used files are evicted.
const MAX_CACHE_BYTES: u64 = 2 << 30;

/// The cache folder in a recording.
#[derive(Clone, Debug)]
pub struct Cache(PathBuf);

/// A file that could not be written to the cache.
#[derive(Debug)]
pub struct Memory(pub Vec<u8>);

impl ReadAt for Memory {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let own = start.checked_add(into.len()).and_then(|end| self.0.get(start..end));
        into.copy_from_slice(own.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

impl Cache {
    pub fn of(recording: &Path) -> Self {
        Self(recording.join(FOLDER).join("cache"))
    }

    pub fn get(&self, name: &str) -> Option<Arc<dyn ReadAt>> {
        let file = File::open(self.0.join(name)).ok()?;
        // On a read-only disk nothing is evicted anyway.
        let _ = file.set_modified(SystemTime::now());
        Some(Arc::new(file))
    }

    /// Caches a file. If it cannot be written, it stays in memory for as long as it is used.
    pub fn put(&self, name: &str, bytes: Vec<u8>) -> Arc<dyn ReadAt> {
        match self.write(name, &bytes) {
            Ok(file) => Arc::new(file),
            Err(error) => {
                tracing::debug!(%error, folder = %self.0.display(), "fetched data is not cached");
                Arc::new(Memory(bytes))
            }
        }
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<File> {
        fs::create_dir_all(&self.0)?;
        self.evict(bytes.len() as u64)?;
        // Another process may fetch the same at the same time.
        let temporary = self.0.join(format!("{name}.{}.tmp", std::process::id()));
        let mut file = File::create(&temporary)?;
        let path = self.0.join(name);
        // IMPORTANT: a crash must not leave a partial file under the final name.
        let written = file.write_all(bytes).and_then(|()| file.sync_data());
        if let Err(error) = written.and_then(|()| fs::rename(&temporary, &path)) {
            let _ = fs::remove_file(&temporary);
            return Err(error);
        }
        File::open(path)
    }

    /// Evicts the least recently used files. Their current readers have them open.
    fn evict(&self, bytes: u64) -> io::Result<()> {
        let mut files = Vec::new();
        for file in fs::read_dir(&self.0)? {
            let file = file?;
            // Another process may have removed it.
            let Ok(meta) = file.metadata() else { continue };
            files.push((meta.modified()?, meta.len(), file.path()));
        }
        files.sort();
        let mut taken = bytes + files.iter().map(|(_, bytes, _)| bytes).sum::<u64>();
        for (_, bytes, path) in files {
            if taken <= MAX_CACHE_BYTES {
                break;
            }
            let _ = fs::remove_file(path);
            taken -= bytes;
        }
        Ok(())
    }
}

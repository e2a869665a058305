//! Serves the files of volumes to peers that do not store them.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::volumes::Item;

/// How long an unread file stays open. The recording may have removed it meanwhile.
const IDLE_TIMEOUT: Duration = Duration::from_secs(900);

pub const MAX_READ_BYTES: u64 = 4 << 20;

/// Open files that peers may read.
#[derive(Debug, Default)]
pub struct ServedFiles(Mutex<HashMap<u64, (Arc<File>, Instant)>>);

impl ServedFiles {
    /// The files of a volume; `None` if it is not here.
    pub fn list(&self, store: &Store, volume: u64) -> Result<Option<Vec<Item>>, String> {
        let listed = store.serve_volume(volume).map_err(|error| error.to_string())?;
        // A damaged volume is not served: the other replicas have it intact.
        let is_listed = |file: &std::path::Path| {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy();
            listed.iter().flatten().any(|(item, _)| stem.ends_with(&format!("-{}", item.number)))
        };
        if let Some(problem) = store.damage().into_iter().find(|problem| is_listed(&problem.file)) {
            return Err(problem.to_string());
        }
        let mut files = self.0.lock();
        let put = |(item, file): (Item, File)| {
            files.entry(item.number).or_insert_with(|| (file.into(), Instant::now())).1 =
                Instant::now();
            item
        };
        Ok(listed.map(|listed| listed.into_iter().map(put).collect()))
    }

    /// Closes idle files, which frees the disk space of removed ones.
    pub fn close_idle(&self) {
        self.0.lock().retain(|_, (_, used)| used.elapsed() < IDLE_TIMEOUT);
    }

    pub fn read(
        &self,
        store: &Store,
        volume: u64,
        number: u64,
        offset: u64,
        length: u64,
    ) -> Result<Bytes, String> {
        let find = || {
            let mut files = self.0.lock();
            let (file, used) = files.get_mut(&number)?;
            *used = Instant::now();
            Some(file.clone())
        };
        let file = match find() {
            Some(file) => file,
            // This recorder may have restarted since it listed the files.
            None => {
                self.list(store, volume)?;
                find().ok_or("its files have changed")?
            }
        };
        let mut bytes = vec![0; length.min(MAX_READ_BYTES) as usize];
        file.read_exact_at(&mut bytes, offset).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }
}

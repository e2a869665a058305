//! Lending files to recorders that do not keep them.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::volumes::Item;

/// How long a file stays open that nobody reads any more. It may be gone from the recording by then.
const KEPT: Duration = Duration::from_secs(900);

/// Most bytes that are sent at once.
pub const MOST: u64 = 4 << 20;

/// Files that others may read.
#[derive(Debug, Default)]
pub struct Shelf(Mutex<HashMap<u64, (Arc<File>, Instant)>>);

impl Shelf {
    /// The files of a volume; `None` if it is not here.
    pub fn lend(&self, store: &Store, volume: u64) -> Result<Option<Vec<Item>>, String> {
        let lent = store.lend(volume).map_err(|error| error.to_string())?;
        // The other keepers have it whole.
        let is_lent = |file: &std::path::Path| {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy();
            lent.iter().flatten().any(|(item, _)| stem.ends_with(&format!("-{}", item.number)))
        };
        if let Some(problem) = store.damage().into_iter().find(|problem| is_lent(&problem.file)) {
            return Err(problem.to_string());
        }
        let mut files = self.0.lock();
        let put = |(item, file): (Item, File)| {
            files.entry(item.number).or_insert_with(|| (file.into(), Instant::now())).1 =
                Instant::now();
            item
        };
        Ok(lent.map(|lent| lent.into_iter().map(put).collect()))
    }

    /// Closes files that nobody reads any more: only then the disk has their room.
    pub fn tidy(&self) {
        self.0.lock().retain(|_, (_, used)| used.elapsed() < KEPT);
    }

    /// Bytes of one of them.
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
            // This recorder may have started again since.
            None => {
                self.lend(store, volume)?;
                find().ok_or("it has other files by now")?
            }
        };
        let mut bytes = vec![0; length.min(MOST) as usize];
        file.read_exact_at(&mut bytes, offset).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }
}

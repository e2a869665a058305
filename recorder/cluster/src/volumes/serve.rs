//! Serves the files of volumes to peers that do not store them.

use std::collections::HashMap;
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tidewire_store::Store;
use tidewire_store::volumes::{Item, ReadAt, RemoteFile, find_tier};

/// How long an unread file stays open. The recording may have removed it meanwhile.
const IDLE_TIMEOUT: Duration = Duration::from_secs(900);

pub const MAX_READ_BYTES: u64 = 4 << 20;

/// An open file of a tier takes disk space even after the tier's cache has evicted it.
const MAX_OPEN_TIER_FILES: usize = 16;

/// Set in the numbers of files in a tier, and in no others.
const TIER_BIT: u64 = 1 << 62;

/// Open files that peers may read, by their numbers.
#[derive(Debug, Default)]
pub struct ServedFiles(Mutex<HashMap<u64, OpenFile>>);

/// A file, and when it was last read.
type OpenFile = (Arc<dyn ReadAt>, Instant);

pub fn is_from_tier(number: u64) -> bool {
    number & TIER_BIT != 0
}

/// The files of a volume in this recorder's tier, as peers see them. An object never changes, so its address gives its number.
fn tier_files(store: &Store, volume: u64) -> Result<Option<Vec<RemoteFile>>, String> {
    let is_away =
        store.volumes().iter().any(|it| it.volume.id == volume && it.volume.away.is_some());
    let Some(tier) = find_tier(store.dir()).filter(|tier| is_away && tier.holds(volume)) else {
        return Ok(None);
    };
    let describe = |own: &RemoteFile| {
        let hash = Sha256::digest(own.path.as_os_str().as_encoded_bytes());
        let number = hash[..7].iter().fold(0, |all, byte| all << 8 | u64::from(*byte)) | TIER_BIT;
        let bytes = own.file.size().map_err(|error| error.to_string())?;
        Ok(RemoteFile { item: Item { number, bytes, ..own.item.clone() }, ..own.clone() })
    };
    tier.borrow_once(volume)?.iter().map(describe).collect::<Result<_, _>>().map(Some)
}

impl ServedFiles {
    /// The files of a volume; `None` if it is not here.
    pub fn list(&self, store: &Store, volume: u64) -> Result<Option<Vec<Item>>, String> {
        let listed = store.serve_volume(volume).map_err(|error| error.to_string())?;
        let Some(listed) = listed else {
            let files = tier_files(store, volume)?;
            return Ok(files.map(|files| files.into_iter().map(|file| file.item).collect()));
        };
        // A damaged volume is not served: the other replicas have it intact.
        let is_listed = |file: &std::path::Path| {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy();
            listed.iter().any(|(item, _)| stem.ends_with(&format!("-{}", item.number)))
        };
        if let Some(problem) = store.damage().into_iter().find(|problem| is_listed(&problem.file)) {
            return Err(problem.to_string());
        }
        let mut files = self.0.lock();
        let put = |(item, file): (Item, File)| {
            files.entry(item.number).or_insert_with(|| (Arc::new(file), Instant::now())).1 =
                Instant::now();
            item
        };
        Ok(Some(listed.into_iter().map(put).collect()))
    }

    /// Opens a file of the tier, in place of the least recently read one.
    fn open_from_tier(&self, store: &Store, volume: u64, number: u64) -> Result<(), String> {
        let mut all = tier_files(store, volume)?.into_iter().flatten();
        let Some(own) = all.find(|own| own.item.number == number) else { return Ok(()) };
        let mut files = self.0.lock();
        let open = || files.iter().filter(|(number, _)| is_from_tier(**number));
        let oldest = open().min_by_key(|(_, (_, used))| *used).map(|(number, _)| *number);
        if let Some(oldest) = oldest.filter(|_| open().count() >= MAX_OPEN_TIER_FILES) {
            files.remove(&oldest);
        }
        files.entry(number).or_insert((own.file, Instant::now()));
        Ok(())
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
                match is_from_tier(number) {
                    true => self.open_from_tier(store, volume, number)?,
                    false => drop(self.list(store, volume)?),
                }
                find().ok_or("its files have changed")?
            }
        };
        let mut bytes = vec![0; length.min(MAX_READ_BYTES) as usize];
        file.read_at(&mut bytes, offset).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }
}

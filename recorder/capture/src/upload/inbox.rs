//! The folder `uploads` of a recording, in which chunks wait for the process that has the store open.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use tidewire_log::files::{Files, OsFiles, if_exists, make_root, replace};
use tidewire_store::StoreOptions;

use super::chunk::{Chunk, ChunkError};
use super::error::UploadError;

/// The store allows a folder of this name where it creates a recording.
const FOLDER: &str = "uploads";

const EXTENSION: &str = "twu";

/// Holds the last chunk that could not be parsed. One file bounds what a faulty sender can leave behind.
const REJECTED: &str = "rejected";

/// Puts a chunk of `site` into a recording's folder, and returns once it is on disk. The recording may be open in another process,
/// or not exist yet. `local_name` gives a topic's name at this site.
///
/// A malformed chunk is logged and set aside, since sending it again would not help.
///
/// # Errors
/// The disk does not take the chunk now.
pub fn deliver(
    recording: &Path,
    site: &str,
    chunk: &[u8],
    local_name: &dyn Fn(&str) -> String,
) -> Result<(), UploadError> {
    let folder = folder(recording);
    make_root(&OsFiles, &folder).map_err(UploadError::io(&folder, "create"))?;
    // Only a store that still accepts writes can empty the folder again.
    let needed = StoreOptions::default().min_free_bytes * 2 + chunk.len() as u64 * 3;
    let has_space = !OsFiles.free_bytes(&folder).is_ok_and(|free| free < needed);
    let mut parsed = match Chunk::decode(chunk) {
        Ok(parsed) => parsed,
        Err(error) => {
            let rejected = folder.join(REJECTED);
            let is_kept = has_space && fs::write(&rejected, chunk).is_ok();
            tracing::warn!(
                site,
                is_kept,
                "a chunk is set aside as {}: {error}",
                rejected.display()
            );
            return Ok(());
        }
    };
    if !has_space {
        return Err(UploadError::DiskFull { dir: recording.to_owned() });
    }
    let header = &mut parsed.header;
    site.clone_into(&mut header.site);
    header.trigger.topic = header.trigger.topic.as_deref().map(local_name);
    if let Some(topic) = &mut header.topic {
        topic.name = local_name(&topic.name);
    }
    // A repeated chunk replaces itself. The hash keeps the names of other sites out of the path.
    let mut hasher = DefaultHasher::new();
    (site, &header.id).hash(&mut hasher);
    let path = folder.join(format!("{:016x}-{:010}.{EXTENSION}", hasher.finish(), header.index));
    replace(&OsFiles, &path, &parsed.encode()).map_err(UploadError::io(&path, "write"))
}

pub(super) fn folder(recording: &Path) -> PathBuf {
    recording.join(FOLDER)
}

/// The files of the delivered chunks, those of each snapshot in order.
pub(super) fn delivered(recording: &Path) -> Result<Vec<PathBuf>, UploadError> {
    let folder = folder(recording);
    let entries = if_exists(fs::read_dir(&folder)).map_err(UploadError::io(&folder, "list"))?;
    let mut files = Vec::new();
    for entry in entries.into_iter().flatten() {
        let path = entry.map_err(UploadError::io(&folder, "list"))?.path();
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Reads a delivered chunk. `None` if it is gone, or was damaged on disk and is set aside now.
pub(super) fn read(path: &Path) -> Result<Option<Chunk>, UploadError> {
    let Some(bytes) = if_exists(fs::read(path)).map_err(UploadError::io(path, "read"))? else {
        return Ok(None);
    };
    match Chunk::decode(&bytes) {
        Ok(chunk) => Ok(Some(chunk)),
        Err(error) => set_aside(path, &error).map(|()| None),
    }
}

fn set_aside(path: &Path, error: &ChunkError) -> Result<(), UploadError> {
    let rejected = path.with_file_name(REJECTED);
    tracing::warn!("{} is set aside as {}: {error}", path.display(), rejected.display());
    fs::rename(path, &rejected).map_err(UploadError::io(path, "rename"))
}

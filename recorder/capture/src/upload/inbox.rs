//! The folder `uploads` of a recording, where the chunks of other sites' snapshots wait.
//!
//! The bridge that receives a chunk cannot write to the store, which another process may have open.
//! So it *delivers* the chunk here as a file, and that process imports it later.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use tidewire_log::files::{Files, OsFiles, if_exists, make_root, replace};
use tidewire_store::StoreOptions;

use super::chunk::{Chunk, ChunkError, ChunkHeader};
use super::error::UploadError;

/// The store allows a folder of this name where it creates a recording.
const FOLDER: &str = "uploads";

const EXTENSION: &str = "twu";

/// Holds the last chunk that could not be parsed. One file bounds what a faulty sender can leave
/// behind.
const REJECTED: &str = "rejected";

/// Puts a chunk of `site` into a recording's folder, and returns once it is on disk. The recording
/// may be open in another process, or not exist yet. `local_name` gives a topic's name at this
/// site.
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
    let has_space = has_space_for(&folder, chunk);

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

    localise(&mut parsed.header, site, local_name);
    let path = folder.join(file_name(&parsed.header));
    replace(&OsFiles, &path, &parsed.encode()).map_err(UploadError::io(&path, "write"))
}

/// Whether the disk keeps a wide margin above the store's reserve after taking a chunk. Only a
/// store that still accepts writes can empty the folder again.
fn has_space_for(folder: &Path, chunk: &[u8]) -> bool {
    let needed = StoreOptions::default().min_free_bytes * 2 + chunk.len() as u64 * 3;
    match OsFiles.free_bytes(folder) {
        Ok(free) => free >= needed,
        // If the free space is unknown, the write itself decides.
        Err(_) => true,
    }
}

/// Notes which site has sent a chunk, and gives its topics the names that they have here.
fn localise(header: &mut ChunkHeader, site: &str, local_name: &dyn Fn(&str) -> String) {
    site.clone_into(&mut header.site);
    header.trigger.topic = header.trigger.topic.as_deref().map(local_name);
    if let Some(topic) = &mut header.topic {
        topic.name = local_name(&topic.name);
    }
}

/// A repeated chunk gets the same name, and so replaces itself. The hash keeps the names of other
/// sites out of the path, and the padded index sorts the chunks of a snapshot.
fn file_name(header: &ChunkHeader) -> String {
    let mut hasher = DefaultHasher::new();
    (&header.site, &header.id).hash(&mut hasher);
    format!("{:016x}-{:010}.{EXTENSION}", hasher.finish(), header.index)
}

pub(super) fn folder(recording: &Path) -> PathBuf {
    recording.join(FOLDER)
}

/// The files of the delivered chunks, those of each snapshot in order.
pub(super) fn delivered(recording: &Path) -> Result<Vec<PathBuf>, UploadError> {
    let folder = folder(recording);
    let entries = if_exists(fs::read_dir(&folder)).map_err(UploadError::io(&folder, "list"))?;
    let Some(entries) = entries else { return Ok(Vec::new()) };

    let mut files = Vec::new();
    for entry in entries {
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
        Err(error) => {
            set_aside(path, &error)?;
            Ok(None)
        }
    }
}

fn set_aside(path: &Path, error: &ChunkError) -> Result<(), UploadError> {
    let rejected = path.with_file_name(REJECTED);
    tracing::warn!("{} is set aside as {}: {error}", path.display(), rejected.display());
    fs::rename(path, &rejected).map_err(UploadError::io(path, "rename"))
}

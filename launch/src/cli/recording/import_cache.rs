//! Lets commands take a file instead of a recording, by importing it once into a cache.
//!
//! An *entry* of the cache is a folder `STEM-SOURCE-CONTENT`, with the `recording` and the `notes`
//! of its import. `SOURCE` is a hash of the file's path and of how it is imported. `CONTENT` also
//! covers its size and modification time, so a changed file gets a new entry and leaves an
//! *outdated* one. The modification time of an entry is that of its last use.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use rustix::fs::{FlockOperation, flock};
use tidewire_edge::base::{Progress, Remedy, output, process, stdio};
use tidewire_files::rows::{Kind, RowsError, Settings};
use tidewire_files::{Import, ImportError};
use tidewire_store::store::disk_bytes;
use tidewire_store::{Store, StoreOptions};
use tidewire_tiers::TIERS;

use super::file_options::FileOptions;
use super::import;

const MAX_CACHE_BYTES: u64 = 16 << 30;

/// An entry used more recently is kept even if the cache is too large.
const MIN_AGE: Duration = Duration::from_secs(24 * 3600);

/// The entry of a file that has changed expires sooner, since the file may grow continuously.
const MIN_AGE_OF_OUTDATED: Duration = Duration::from_secs(600);

/// Part of the cache key. Increase it when imports change.
const VERSION: u32 = 9;

/// An entry is built in a folder with this prefix and then renamed, so that none is seen half done.
const PARTIAL_PREFIX: &str = ".part-";

const MAX_STEM_CHARS: usize = 40;

/// The folder of the recording at `path`. A file or a ROS 2 bag is imported on first use, and
/// cached.
pub fn folder(path: &Path, json: bool) -> anyhow::Result<PathBuf> {
    folder_as(path, &FileOptions::default().settings(), json)
}

/// Does what [`folder`] does, and reads a file with these settings.
pub fn folder_as(path: &Path, settings: &Settings, json: bool) -> anyhow::Result<PathBuf> {
    let CachedRecording { folder, notes, is_new } =
        find_or_import(path, settings, CachePurpose::Read, &mut Progress::new(json))?;
    if is_new
        && !stdio::is_input(path)
        && let Some(entry) = folder.parent()
    {
        output::note(&format!(
            "{} is kept in {} for the next time",
            path.display(),
            entry.display()
        ));
    }
    for note in &notes {
        output::note(note);
    }
    Ok(folder)
}

/// A server writes into its recording, so it gets an entry apart from the one that stands for the
/// file in queries.
#[derive(Clone, Copy, Hash)]
enum CachePurpose {
    Read,
    Serve,
}

/// The recording of a file for a server. It is not evicted while this exists.
pub struct ServedCopy {
    pub folder: PathBuf,
    /// The shared lock on the entry, by which [`is_served`] knows of the server.
    _lock: fs::File,
}

pub fn served_copy(path: &Path, settings: &Settings, json: bool) -> anyhow::Result<ServedCopy> {
    let CachedRecording { folder, notes, .. } =
        find_or_import(path, settings, CachePurpose::Serve, &mut Progress::new(json))?;
    for note in &notes {
        output::note(note);
    }
    let entry = fs::File::open(folder.parent().unwrap_or(&folder))?;
    flock(&entry, FlockOperation::LockShared)?;
    Ok(ServedCopy { folder, _lock: entry })
}

fn is_served(entry: &Path) -> bool {
    let Ok(entry) = fs::File::open(entry) else { return false };
    flock(&entry, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::WOULDBLOCK)
}

/// Whether a path is a file or a ROS 2 bag, and so no recording.
pub fn needs_import(path: &Path) -> bool {
    path.is_file() || !path.join("tidewire.json").exists() && tidewire_files::is_bag(path)
}

/// A recording, possibly imported from a file.
pub struct CachedRecording {
    pub folder: PathBuf,
    pub notes: Vec<String>,
    is_new: bool,
}

/// Finds the recording as [`folder`] does, but returns the notes and prints nothing.
pub fn resolve(path: &Path, progress: &mut Progress) -> anyhow::Result<CachedRecording> {
    find_or_import(path, &FileOptions::default().settings(), CachePurpose::Read, progress)
}

fn find_or_import(
    path: &Path,
    settings: &Settings,
    purpose: CachePurpose,
    progress: &mut Progress,
) -> anyhow::Result<CachedRecording> {
    if !needs_import(path) {
        return Ok(CachedRecording { folder: path.to_owned(), notes: Vec::new(), is_new: false });
    }
    let cache = cache_dir()?;
    let name = entry_name(path, settings, purpose)
        .with_context(|| format!("cannot read {}", path.display()))?;
    let entry = cache.join(name);
    let is_new = !entry.exists();
    if is_new {
        create_entry(&cache, &entry, path, settings, progress)?;
    }

    let notes = fs::read_to_string(entry.join("notes")).unwrap_or_default();
    let notes = notes.lines().map(Into::into).collect();
    // This marks the entry as used: eviction takes the least recently used first.
    let _ = fs::File::open(&entry).and_then(|entry| entry.set_modified(SystemTime::now()));
    Ok(CachedRecording { folder: entry.join("recording"), notes, is_new })
}

fn create_entry(
    cache: &Path,
    entry: &Path,
    source: &Path,
    settings: &Settings,
    progress: &mut Progress,
) -> anyhow::Result<()> {
    fs::create_dir_all(cache).with_context(|| format!("cannot create {}", cache.display()))?;
    evict(cache, entry);

    let partial = tempfile::Builder::new().prefix(PARTIAL_PREFIX).tempdir_in(cache)?;
    let notes = import_into(source, settings, &partial.path().join("recording"), progress)?;
    fs::write(partial.path().join("notes"), notes)?;
    // Another command may have been quicker, and then its entry serves as well.
    if let Err(error) = fs::rename(partial.path(), entry)
        && !entry.exists()
    {
        return Err(error).with_context(|| format!("cannot write {}", entry.display()));
    }
    Ok(())
}

/// Imports a file into a new recording, and returns the notes.
fn import_into(
    path: &Path,
    settings: &Settings,
    recording: &Path,
    progress: &mut Progress,
) -> anyhow::Result<String> {
    let store = Store::open_tiered(recording, StoreOptions::default(), TIERS)?;
    let report = import::import_file(path, &store, settings, &Import::default(), None, progress);
    let report = report.require_data(path, output::number);

    let file = path.display().to_string();
    let options_may_help = Kind::of(path).is_ok()
        && !matches!(report, Err(ImportError::TooLarge { .. } | ImportError::Nothing { .. }));
    let mut report = report.with_context(|| format!("cannot read {file}"));
    if options_may_help {
        let word = import_argument(path);
        report = report.remedy(format!(
            "`tidewire import {word} -d DIR` has options for its format; then use `-d DIR` here"
        ));
    }
    let notes = report?.notes(path, output::number);
    store.close()?;

    let line = |note: String| {
        if note.contains(&file) { format!("{note}\n") } else { format!("{file}: {note}\n") }
    };
    Ok(notes.into_iter().map(line).collect())
}

/// A file as the user would name it to `tidewire import`.
pub fn import_argument(path: &Path) -> String {
    if stdio::is_input(path) { "-".to_owned() } else { output::shell_word(&path.to_string_lossy()) }
}

/// The name of the entry for a file or a bag's folder.
fn entry_name(path: &Path, settings: &Settings, purpose: CachePurpose) -> std::io::Result<String> {
    let mut hasher = DefaultHasher::new();
    (VERSION, format!("{settings:?}"), purpose).hash(&mut hasher);
    if stdio::is_input(path) {
        return name_of_standard_input(hasher);
    }
    let path = path.canonicalize()?;
    path.hash(&mut hasher);
    let source_hash = hasher.finish();

    let mut files = source_files(&path)?;
    files.sort();
    for file in files {
        let metadata = file.metadata()?;
        (&file, metadata.len(), metadata.modified()?).hash(&mut hasher);
    }

    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let sanitise = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let stem: String = stem.chars().map(sanitise).take(MAX_STEM_CHARS).collect();
    Ok(format!("{stem}-{source_hash:016x}-{:016x}", hasher.finish()))
}

/// The files whose change outdates the entry of `path`.
fn source_files(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if path.is_dir() {
        return Ok(fs::read_dir(path)?.flatten().map(|entry| entry.path()).collect());
    }
    // The newest messages of a bag in SQLite may be in its write-ahead log.
    let mut log = path.as_os_str().to_owned();
    log.push("-wal");
    Ok([path.to_owned(), log.into()].into_iter().filter(|file| file.exists()).collect())
}

/// Standard input is known by its content. It counts as one file that keeps changing, so earlier
/// input is soon evicted.
fn name_of_standard_input(mut hasher: DefaultHasher) -> std::io::Result<String> {
    let source_hash = hasher.finish();
    let mut input = BufReader::new(fs::File::open(stdio::INPUT)?);
    while !input.fill_buf()?.is_empty() {
        hasher.write(input.buffer());
        input.consume(input.buffer().len());
    }
    Ok(format!("stdin-{source_hash:016x}-{:016x}", hasher.finish()))
}

/// The folder of the cache (XDG Base Directory Specification).
fn cache_dir() -> anyhow::Result<PathBuf> {
    let cache = process::xdg_dir("XDG_CACHE_HOME", ".cache");
    Ok(cache.context("there is no folder for a cache: set XDG_CACHE_HOME")?.join("files"))
}

/// Evicts the outdated versions of `new_entry`, what killed imports have left, and the least
/// recently used entries while the cache is too large.
fn evict(cache: &Path, new_entry: &Path) {
    let entries = entries_by_last_use(cache);
    let sizes: Vec<u64> = entries.iter().map(|(_, entry)| disk_bytes(entry)).collect();
    let mut total: u64 = sizes.iter().sum();

    for ((last_use, entry), size) in entries.iter().zip(sizes) {
        let is_partial = entry
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(PARTIAL_PREFIX));
        let is_outdated = !is_partial && source_of(entry) == source_of(new_entry);
        let min_age = if is_outdated { MIN_AGE_OF_OUTDATED } else { MIN_AGE };
        let is_old = last_use.elapsed().is_ok_and(|age| age > min_age);
        let is_unwanted = is_partial || is_outdated || total > MAX_CACHE_BYTES;
        if !is_old || !is_unwanted || is_served(entry) {
            continue;
        }
        if fs::remove_dir_all(entry).is_ok() {
            total -= size;
        }
    }
}

/// All entries with the times of their last use, the oldest first.
fn entries_by_last_use(cache: &Path) -> Vec<(SystemTime, PathBuf)> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(cache).into_iter().flatten().flatten() {
        if let Ok(last_use) = entry.metadata().and_then(|metadata| metadata.modified()) {
            entries.push((last_use, entry.path()));
        }
    }
    entries.sort();
    entries
}

/// The `STEM-SOURCE` of an entry's name, which all versions of one file share.
fn source_of(entry: &Path) -> Option<&str> {
    let (source, _content) = entry.file_name()?.to_str()?.rsplit_once('-')?;
    Some(source)
}

/// Whether a file must be imported to be read, unlike a CSV file.
pub fn is_non_csv_file(path: &Path) -> bool {
    path.is_file() && !matches!(Kind::of(path), Ok(Some(Kind::Csv)) | Err(RowsError::Io { .. }))
}

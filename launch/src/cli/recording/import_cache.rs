//! Lets commands take a file instead of a recording, by importing it once into a cache.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use rustix::fs::{FlockOperation, flock};
use tidewire_files::rows::{Kind, RowsError, Settings};
use tidewire_files::{Import, ImportError};
use tidewire_store::store::disk_bytes;
use tidewire_store::{Store, StoreOptions};

use super::import;
use crate::base::{Progress, Remedy, output, process, stdio};

const MAX_CACHE_BYTES: u64 = 16 << 30;

/// An entry used more recently is kept even if the cache is too large.
const MIN_AGE: Duration = Duration::from_secs(24 * 3600);

/// The entry of a file that has changed expires sooner, since the file may grow continuously.
const MIN_AGE_OF_OUTDATED: Duration = Duration::from_secs(600);

/// Part of the cache key. Increase it when imports change.
const VERSION: u32 = 8;

/// The folder of the recording at `path`. A file or a ROS 2 bag is imported on first use, and cached.
pub fn folder(path: &Path, json: bool) -> anyhow::Result<PathBuf> {
    folder_with_tags(path, &[], json)
}

/// The same, with these columns of a file as tags.
pub fn folder_with_tags(path: &Path, tags: &[String], json: bool) -> anyhow::Result<PathBuf> {
    let Cached { folder, notes, is_new } =
        kept_with_tags(path, tags, Purpose::Read, &mut Progress::new(json))?;
    if let Some(own) = folder.parent().filter(|_| is_new && !stdio::is_input(path)) {
        output::note(&format!("{} is kept in {} for the next time", path.display(), own.display()));
    }
    notes.iter().for_each(|note| output::note(note));
    Ok(folder)
}

/// A server writes into its recording, so it gets an entry apart from the one that stands for the file in queries.
#[derive(Clone, Copy, Hash)]
enum Purpose {
    Read,
    Serve,
}

/// The recording of a file for a server. It is not evicted while this exists.
pub struct ServedCopy {
    pub folder: PathBuf,
    _lock: fs::File,
}

pub fn served_copy(path: &Path, tags: &[String], json: bool) -> anyhow::Result<ServedCopy> {
    let Cached { folder, notes, .. } =
        kept_with_tags(path, tags, Purpose::Serve, &mut Progress::new(json))?;
    notes.iter().for_each(|note| output::note(note));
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
pub struct Cached {
    pub folder: PathBuf,
    pub notes: Vec<String>,
    is_new: bool,
}

/// As [`folder`], without printing.
pub fn kept(path: &Path, progress: &mut Progress) -> anyhow::Result<Cached> {
    kept_with_tags(path, &[], Purpose::Read, progress)
}

fn kept_with_tags(
    path: &Path,
    tags: &[String],
    purpose: Purpose,
    progress: &mut Progress,
) -> anyhow::Result<Cached> {
    if !needs_import(path) {
        return Ok(Cached { folder: path.to_owned(), notes: Vec::new(), is_new: false });
    }
    let cache = cache()?;
    let own = cache.join(
        name(path, tags, purpose).with_context(|| format!("cannot read {}", path.display()))?,
    );
    let (recording, notes) = (own.join("recording"), own.join("notes"));
    let is_new = !own.exists();
    if is_new {
        fs::create_dir_all(&cache).with_context(|| format!("cannot create {}", cache.display()))?;
        clean(&cache, &own);
        let part = tempfile::Builder::new().prefix(".part-").tempdir_in(&cache)?;
        let notes_text = make(path, tags, &part.path().join("recording"), progress)?;
        fs::write(part.path().join("notes"), notes_text)?;
        // Another command may have been quicker.
        if let Err(error) = fs::rename(part.path(), &own)
            && !own.exists()
        {
            return Err(error).with_context(|| format!("cannot write {}", own.display()));
        }
    }
    let notes = fs::read_to_string(&notes).unwrap_or_default().lines().map(Into::into).collect();
    // Eviction is least recently used first.
    let _ = fs::File::open(&own).and_then(|own| own.set_modified(SystemTime::now()));
    Ok(Cached { folder: recording, notes, is_new })
}

/// Imports a file into a new recording, and returns the notes.
fn make(
    path: &Path,
    tags: &[String],
    recording: &Path,
    progress: &mut Progress,
) -> anyhow::Result<String> {
    let store = Store::open(recording, StoreOptions::default())?;
    let mut settings = Settings::default();
    settings.options.tags = tags.to_vec();
    let report = import::take(path, &store, &settings, &Import::default(), None, progress);
    let report = report.require_data(path, output::number);
    let file = path.display().to_string();
    let has_options = Kind::of(path).is_ok()
        && !matches!(report, Err(ImportError::TooLarge { .. } | ImportError::Nothing { .. }));
    let mut report = report.with_context(|| format!("cannot read {file}"));
    if has_options {
        let word = if stdio::is_input(path) { "-".to_owned() } else { output::shell_word(&file) };
        report = report.remedy(format!(
            "`tidewire import {word} -d DIR` has options for its format; then use `-d DIR` here"
        ));
    }
    let notes = report?.notes(path, output::number);
    store.close()?;
    let line = |note: String| match note.contains(&file) {
        true => format!("{note}\n"),
        false => format!("{file}: {note}\n"),
    };
    Ok(notes.into_iter().map(line).collect())
}

/// The cache key of a file or folder: its path, and the sizes and modification times of its files.
fn name(path: &Path, tags: &[String], purpose: Purpose) -> std::io::Result<String> {
    let mut hasher = DefaultHasher::new();
    (VERSION, tags, purpose).hash(&mut hasher);
    if stdio::is_input(path) {
        return name_of_standard_input(hasher);
    }
    let path = path.canonicalize()?;
    path.hash(&mut hasher);
    let place = hasher.finish();
    let mut files: Vec<PathBuf> = match path.is_dir() {
        true => fs::read_dir(&path)?.flatten().map(|entry| entry.path()).collect(),
        false => {
            // SQLite's write-ahead log.
            let mut log = path.clone().into_os_string();
            log.push("-wal");
            [path.clone(), log.into()].into_iter().filter(|file| file.exists()).collect()
        }
    };
    files.sort();
    for file in files {
        let about = file.metadata()?;
        (&file, about.len(), about.modified()?).hash(&mut hasher);
    }
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let stem: String = stem.chars().map(plain).take(40).collect();
    Ok(format!("{stem}-{place:016x}-{:016x}", hasher.finish()))
}

/// Standard input is known by its content. It counts as one file that keeps changing, so earlier input is soon evicted.
fn name_of_standard_input(mut hasher: DefaultHasher) -> std::io::Result<String> {
    let place = hasher.finish();
    let mut input = BufReader::new(fs::File::open(stdio::INPUT)?);
    while !input.fill_buf()?.is_empty() {
        hasher.write(input.buffer());
        input.consume(input.buffer().len());
    }
    Ok(format!("stdin-{place:016x}-{:016x}", hasher.finish()))
}

/// The folder of the cache (XDG Base Directory Specification).
fn cache() -> anyhow::Result<PathBuf> {
    let cache = process::xdg_dir("XDG_CACHE_HOME", ".cache");
    Ok(cache.context("there is no folder for a cache: set XDG_CACHE_HOME")?.join("files"))
}

/// Evicts outdated versions of a file, and the least recently used entries while the cache is too large.
fn clean(cache: &Path, own: &Path) {
    let place = |path: &Path| Some(path.file_name()?.to_str()?.rsplit_once('-')?.0.to_owned());
    let entries = fs::read_dir(cache).into_iter().flatten().flatten();
    let used = |entry: &fs::DirEntry| entry.metadata().and_then(|about| about.modified()).ok();
    let mut all: Vec<(SystemTime, PathBuf)> =
        entries.filter_map(|entry| Some((used(&entry)?, entry.path()))).collect();
    all.sort();
    let sizes: Vec<u64> = all.iter().map(|(_, path)| disk_bytes(path)).collect();
    let mut total: u64 = sizes.iter().sum();
    for ((used, path), size) in all.iter().zip(sizes) {
        let is_part =
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(".part-"));
        let is_former = !is_part && place(path) == place(own);
        let kept = if is_former { MIN_AGE_OF_OUTDATED } else { MIN_AGE };
        let is_old = used.elapsed().is_ok_and(|since| since > kept);
        if is_old
            && (is_part || is_former || total > MAX_CACHE_BYTES)
            && !is_served(path)
            && fs::remove_dir_all(path).is_ok()
        {
            total -= size;
        }
    }
}

/// Whether a file must be imported to be read, unlike a CSV file.
pub fn is_other(path: &Path) -> bool {
    path.is_file() && !matches!(Kind::of(path), Ok(Some(Kind::Csv)) | Err(RowsError::Io { .. }))
}

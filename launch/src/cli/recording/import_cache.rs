//! Files in the place of a recording: imported once, into a cache.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use tidewire_files::Import;
use tidewire_files::rows::{Kind, Options};
use tidewire_store::{Store, StoreOptions};

use super::import;
use crate::base::error::Remedy;
use crate::base::output;
use crate::base::progress::Progress;

/// Bytes that the cache may take.
const MAX_CACHE_BYTES: u64 = 16 << 30;

/// What was used since is kept, whatever it takes.
const MIN_AGE: Duration = Duration::from_secs(24 * 3600);

/// What a file was before it changed goes sooner: it may grow all the time.
const MIN_AGE_OF_OUTDATED: Duration = Duration::from_secs(600);

/// Another way to read a file needs another name.
const VERSION: u32 = 4;

/// The folder of a recording. If `path` is a file or a bag of ROS 2, that is a recording with what the file has. It is made when it is
/// asked for first, and kept for the next time.
pub fn folder(path: &Path, json: bool) -> anyhow::Result<PathBuf> {
    let Cached { folder, notes, is_new } = kept(path, &mut Progress::new(json))?;
    if let Some(own) = folder.parent().filter(|_| is_new) {
        output::note(&format!("{} is kept in {} for the next time", path.display(), own.display()));
    }
    notes.iter().for_each(|note| output::note(note));
    Ok(folder)
}

/// A recording, maybe of a file.
pub struct Cached {
    pub folder: PathBuf,
    /// What is not as in the file.
    pub notes: Vec<String>,
    is_new: bool,
}

/// As [`folder`], but it says nothing by itself.
pub fn kept(path: &Path, progress: &mut Progress) -> anyhow::Result<Cached> {
    let is_bag = || !path.join("tidewire.json").exists() && tidewire_files::is_bag(path);
    if !path.is_file() && !is_bag() {
        return Ok(Cached { folder: path.to_owned(), notes: Vec::new(), is_new: false });
    }
    let cache = cache()?;
    let own = cache.join(name(path).with_context(|| format!("cannot read {}", path.display()))?);
    let (recording, notes) = (own.join("recording"), own.join("notes"));
    let is_new = !own.exists();
    if is_new {
        fs::create_dir_all(&cache).with_context(|| format!("cannot make {}", cache.display()))?;
        clean(&cache, &own);
        let part = tempfile::Builder::new().prefix(".part-").tempdir_in(&cache)?;
        let notes_text = make(path, &part.path().join("recording"), progress)?;
        fs::write(part.path().join("notes"), notes_text)?;
        // Another command may have been quicker.
        if let Err(error) = fs::rename(part.path(), &own)
            && !own.exists()
        {
            return Err(error).with_context(|| format!("cannot write {}", own.display()));
        }
    }
    let notes = fs::read_to_string(&notes).unwrap_or_default().lines().map(Into::into).collect();
    // What was used last goes last.
    let _ = fs::File::open(&own).and_then(|own| own.set_modified(SystemTime::now()));
    Ok(Cached { folder: recording, notes, is_new })
}

/// Makes a recording of a file, and tells what is not as in the file.
fn make(path: &Path, recording: &Path, progress: &mut Progress) -> anyhow::Result<String> {
    let store = Store::open(recording, StoreOptions::default())?;
    let taken = import::take(path, &store, &Options::default(), &Import::default(), None, progress);
    progress.clear();
    let file = path.display();
    let taken = taken.with_context(|| format!("cannot read {file}")).remedy(format!(
        "`tidewire import {file} -d DIR` has options that say how to read it; then ask DIR"
    ))?;
    store.close()?;
    Ok(taken.notes().into_iter().map(|note| format!("{file}: {note}\n")).collect())
}

/// What tells a file, or a folder of files, from others and from what it was before.
fn name(path: &Path) -> std::io::Result<String> {
    let path = path.canonicalize()?;
    let mut hasher = DefaultHasher::new();
    (VERSION, &path).hash(&mut hasher);
    let place = hasher.finish();
    let mut files: Vec<PathBuf> = match path.is_dir() {
        true => fs::read_dir(&path)?.flatten().map(|entry| entry.path()).collect(),
        false => {
            // Where SQLite has what it wrote last.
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

/// Where such recordings are (XDG Base Directory Specification).
fn cache() -> anyhow::Result<PathBuf> {
    let own =
        std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache"));
    let cache = own.or_else(home).context("there is no folder for a cache: set XDG_CACHE_HOME")?;
    Ok(cache.join("tidewire/files"))
}

/// Removes what a file was before, and what was not used for longest while it is too much.
fn clean(cache: &Path, own: &Path) {
    let place = |path: &Path| Some(path.file_name()?.to_str()?.rsplit_once('-')?.0.to_owned());
    let entries = fs::read_dir(cache).into_iter().flatten().flatten();
    let used = |entry: &fs::DirEntry| entry.metadata().and_then(|about| about.modified()).ok();
    let mut all: Vec<(SystemTime, PathBuf)> =
        entries.filter_map(|entry| Some((used(&entry)?, entry.path()))).collect();
    all.sort();
    let sizes: Vec<u64> = all.iter().map(|(_, path)| size(path)).collect();
    let mut total: u64 = sizes.iter().sum();
    for ((used, path), size) in all.iter().zip(sizes) {
        let is_part =
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(".part-"));
        let is_former = !is_part && place(path) == place(own);
        let kept = if is_former { MIN_AGE_OF_OUTDATED } else { MIN_AGE };
        let is_old = used.elapsed().is_ok_and(|since| since > kept);
        if is_old
            && (is_part || is_former || total > MAX_CACHE_BYTES)
            && fs::remove_dir_all(path).is_ok()
        {
            total -= size;
        }
    }
}

fn size(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let own = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => size(&entry.path()),
        _ => entry.metadata().map_or(0, |about| about.len()),
    };
    entries.map(own).sum()
}

/// Whether a file has a table or messages that only a recording of it can show.
pub fn is_other(path: &Path) -> bool {
    path.is_file() && !matches!(Kind::of(path), Ok(Some(Kind::Csv)) | Err(_))
}

//! Boards as the files of a folder. Nothing is cached: users edit the files while the server runs.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_store::files::{Files, OsFiles, replace};
use tidewire_yaml::{Source, Unreadable};

use super::{Board, Entry, MAX_BOARD_BYTES, parse};
use crate::documents::Collection;
use crate::response::ApiError;

/// Further files in a folder are ignored.
const MAX_BOARDS: usize = Collection::Boards.max_count();

const EXTENSIONS: [&str; 2] = ["yaml", "yml"];

/// The boards of a folder, by name.
pub fn all(folder: &Path) -> Result<Vec<Entry>, ApiError> {
    let entry = |path: &PathBuf| {
        Entry::new(&path.file_stem().unwrap_or_default().to_string_lossy(), read(path))
    };
    Ok(paths(folder)?.iter().take(MAX_BOARDS).map(entry).collect())
}

fn paths(folder: &Path) -> Result<Vec<PathBuf>, ApiError> {
    let failed = |error| ApiError::new(500, format!("cannot read {}: {error}", folder.display()));
    let mut paths: Vec<PathBuf> = std::fs::read_dir(folder)
        .map_err(failed)?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|end| EXTENSIONS.iter().any(|it| end == *it)))
        .collect();
    paths.sort();
    Ok(paths)
}

pub fn read(path: &Path) -> Result<Board, String> {
    parse(&source(path)?)
}

pub fn source(path: &Path) -> Result<Arc<Source>, String> {
    if path.metadata().is_ok_and(|file| file.len() > MAX_BOARD_BYTES as u64) {
        return Err(format!("{} is too large for a board", path.display()));
    }
    match Source::read(path) {
        Ok(source) => Ok(source),
        Err(Unreadable::System(error)) => Err(format!("{}: {error}", path.display())),
        Err(Unreadable::Text(problem)) => Err(problem.to_string()),
    }
}

/// The existing files of a board.
pub fn files(folder: &Path, name: &str) -> Vec<PathBuf> {
    let all = EXTENSIONS.iter().map(|end| folder.join(format!("{name}.{end}")));
    all.filter(|path| path.symlink_metadata().is_ok()).collect()
}

/// Creates or replaces a board atomically. Callers take turns.
pub fn save(folder: &Path, name: &str, text: &str) -> Result<(), ApiError> {
    let path = match files(folder, name).into_iter().next() {
        Some(path) => path,
        None if paths(folder)?.len() >= MAX_BOARDS => return Err(Collection::Boards.too_many()),
        None => folder.join(format!("{name}.yaml")),
    };
    replace(&OsFiles, &path, text.as_bytes()).map_err(|error| cannot_change(&path, &error))
}

/// Returns whether the board existed.
pub fn delete(folder: &Path, name: &str) -> Result<bool, ApiError> {
    let all = files(folder, name);
    for path in &all {
        let removed = std::fs::remove_file(path).and_then(|()| OsFiles.sync_dir(folder));
        removed.map_err(|error| cannot_change(path, &error))?;
    }
    Ok(!all.is_empty())
}

fn cannot_change(path: &Path, error: &io::Error) -> ApiError {
    ApiError::new(500, format!("cannot change {}: {error}", path.display()))
        .hint("make the folder of --boards writable for the server")
}

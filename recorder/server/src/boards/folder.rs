//! Boards as the files of a folder. Nothing is cached: users edit the files while the server runs.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_store::files::{Files, OsFiles, replace};
use tidewire_yaml::{Source, Unreadable};

use super::{BoardError, MAX_BOARD_BYTES, NamedBoard};
use crate::api_error::ApiError;
use tidewire_store::documents::{Collection, DocumentsError};

/// Further files in a folder are ignored.
const MAX_BOARDS: usize = Collection::Boards.max_count();

const EXTENSIONS: [&str; 2] = ["yaml", "yml"];

/// The boards of a folder. Each is named after its file.
pub fn list(folder: &Path) -> Result<Vec<NamedBoard>, ApiError> {
    Ok(paths(folder)?.iter().take(MAX_BOARDS).map(|path| read(path)).collect())
}

fn paths(folder: &Path) -> Result<Vec<PathBuf>, ApiError> {
    let failed = |error| ApiError::new(500, format!("cannot read {}: {error}", folder.display()));
    let mut paths: Vec<PathBuf> = std::fs::read_dir(folder)
        .map_err(failed)?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| has_board_extension(path))
        .collect();
    paths.sort();
    Ok(paths)
}

fn has_board_extension(path: &Path) -> bool {
    path.extension().is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known))
}

fn read(path: &Path) -> NamedBoard {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    NamedBoard::read(&name, source(path))
}

pub fn source(path: &Path) -> Result<Arc<Source>, BoardError> {
    if path.metadata().is_ok_and(|file| file.len() > MAX_BOARD_BYTES as u64) {
        return Err(BoardError::TooLarge(path.to_owned()));
    }
    match Source::read(path) {
        Ok(source) => Ok(source),
        Err(Unreadable::System(source)) => {
            Err(BoardError::Unreadable { path: path.to_owned(), source })
        }
        Err(Unreadable::Text(problem)) => Err(BoardError::Invalid(vec![*problem])),
    }
}

/// The existing files of a board. It may have one for each extension.
pub fn files(folder: &Path, name: &str) -> Vec<PathBuf> {
    let paths = EXTENSIONS.iter().map(|extension| folder.join(format!("{name}.{extension}")));
    paths.filter(|path| path.symlink_metadata().is_ok()).collect()
}

/// Creates or replaces a board atomically. The caller must keep other changes out meanwhile.
pub fn save(folder: &Path, name: &str, text: &str) -> Result<(), ApiError> {
    let path = match files(folder, name).into_iter().next() {
        Some(path) => path,
        None if paths(folder)?.len() >= MAX_BOARDS => {
            return Err(DocumentsError::TooMany(Collection::Boards).into());
        }
        None => folder.join(format!("{name}.yaml")),
    };
    replace(&OsFiles, &path, text.as_bytes()).map_err(|error| cannot_change(&path, &error))
}

/// Returns whether the board existed.
pub fn delete(folder: &Path, name: &str) -> Result<bool, ApiError> {
    let paths = files(folder, name);
    for path in &paths {
        let removed = std::fs::remove_file(path).and_then(|()| OsFiles.sync_dir(folder));
        removed.map_err(|error| cannot_change(path, &error))?;
    }
    Ok(!paths.is_empty())
}

fn cannot_change(path: &Path, error: &io::Error) -> ApiError {
    ApiError::new(500, format!("cannot change {}: {error}", path.display()))
        .hint("make the folder of --boards writable for the server")
}

//! Finds the type files in a folder and those below it: `*.idl`, `*.msg`, `*.srv` and `*.action`.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use crate::error::IdlError;
use crate::parse::ros;

/// Directories nested deeper than this are not searched for types.
const MAX_DIR_DEPTH: usize = 32;

/// The type files of a folder.
#[derive(Default)]
pub(super) struct TypeFiles {
    pub found: Vec<PathBuf>,
    /// Visited folders, since links may form cycles.
    visited: HashSet<PathBuf>,
    /// The errors of subfolders that could not be read.
    pub unusable: Vec<IdlError>,
}

impl TypeFiles {
    pub fn single(file: &Path) -> Self {
        Self { found: vec![file.to_owned()], ..Self::default() }
    }

    /// The files below `dir`, sorted. It fails only if `dir` itself cannot be read.
    pub fn below(dir: &Path) -> Result<Self, IdlError> {
        let mut files = Self::default();
        files.collect(dir, 0)?;
        files.found.sort();
        Ok(files)
    }

    fn collect(&mut self, dir: &Path, depth: usize) -> Result<(), IdlError> {
        let read_error = |source| IdlError::Read { path: dir.to_owned(), source };
        if depth > MAX_DIR_DEPTH || !self.visited.insert(dir.canonicalize().map_err(read_error)?) {
            return Ok(());
        }

        for entry in std::fs::read_dir(dir).map_err(read_error)? {
            let entry = entry.map_err(read_error)?;
            let path = entry.path();
            let file_type = entry.file_type().map_err(read_error)?;
            let is_type_file = ros::is_interface_file(&path)
                || path.extension().is_some_and(|extension| extension == "idl");
            if file_type.is_dir() || (file_type.is_symlink() && path.is_dir()) {
                if let Err(error) = self.collect(&path, depth + 1) {
                    self.unusable.push(error);
                }
            } else if is_type_file {
                self.found.push(path);
            }
        }
        Ok(())
    }
}

//! A rules file together with the files that it references, so that another host can run the same
//! rules.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::{Rules, RulesError};

/// The name under which a bundle has the rules file itself.
const RULES_FILE_KEY: &str = "";

/// Finds the scripts and lookup tables that rules refer to, and remembers their names.
pub(crate) struct FileResolver<'a> {
    location: FileLocation<'a>,
    requested: RefCell<BTreeSet<String>>,
}

enum FileLocation<'a> {
    /// Names are paths relative to this folder.
    Folder(&'a Path),
    /// The files of a bundle were written to these paths.
    Unpacked(BTreeMap<&'a str, PathBuf>),
}

impl<'a> FileResolver<'a> {
    pub fn in_folder(folder: &'a Path) -> Self {
        Self::new(FileLocation::Folder(folder))
    }

    fn new(location: FileLocation<'a>) -> Self {
        Self { location, requested: RefCell::default() }
    }

    /// Returns the path of a file. If a bundle lacks it, the path is empty, so that opening it
    /// fails.
    pub fn resolve(&self, name: &str) -> PathBuf {
        self.requested.borrow_mut().insert(name.to_owned());
        match &self.location {
            FileLocation::Folder(folder) => folder.join(name),
            FileLocation::Unpacked(paths) => paths.get(name).cloned().unwrap_or_default(),
        }
    }
}

/// The contents of a rules file under the empty name, and of its scripts and lookup tables under
/// their names in it.
pub type Bundle = BTreeMap<String, Vec<u8>>;

impl Rules {
    /// Reads and validates a rules file, and returns it with the files that it references.
    ///
    /// # Errors
    /// A file cannot be read, or the rules are invalid.
    pub fn bundle(path: &Path) -> Result<Bundle, RulesError> {
        // Parsing the rules reveals which files they refer to.
        let folder = path.parent().unwrap_or(path);
        let files = FileResolver::in_folder(folder);
        Self::from_source(&Self::read_source(path)?, &files)?;

        let mut bundle = Bundle::new();
        for name in files.requested.into_inner() {
            let contents = read_file(folder.join(&name))?;
            bundle.insert(name, contents);
        }
        bundle.insert(RULES_FILE_KEY.to_owned(), read_file(path.to_owned())?);
        Ok(bundle)
    }

    /// Writes the files of a bundle into a folder, and loads its rules.
    ///
    /// # Errors
    /// The folder cannot be written, or the rules are invalid.
    pub fn unbundle(bundle: &Bundle, folder: &Path) -> Result<Self, RulesError> {
        let mut paths = BTreeMap::new();
        for (number, (name, bytes)) in bundle.iter().enumerate() {
            // Only the last part of a name is used, so nothing is written outside the folder. The
            // number keeps equal ones apart.
            let file = Path::new(name).file_name().unwrap_or("rules.yaml".as_ref());
            let path = folder.join(format!("{number}-{}", file.display()));
            let written = fs::create_dir_all(folder).and_then(|()| fs::write(&path, bytes));
            written.map_err(|source| RulesError::Read { path: path.clone(), source })?;
            paths.insert(name.as_str(), path);
        }

        let rules_path = paths.get(RULES_FILE_KEY).map_or(folder, PathBuf::as_path);
        let source = Self::read_source(rules_path)?;
        Self::from_source(&source, &FileResolver::new(FileLocation::Unpacked(paths)))
    }
}

fn read_file(path: PathBuf) -> Result<Vec<u8>, RulesError> {
    fs::read(&path).map_err(|source| RulesError::Read { path, source })
}

//! A rules file together with the files that it references, so that another host can run the same rules.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::{Rules, RulesError};

/// Resolves the files that rules reference.
pub(crate) enum Folder<'a> {
    /// Relative to a folder. Collects the names that were resolved.
    Beside(&'a Path, RefCell<BTreeSet<String>>),
    /// Unpacked from a bundle.
    Unpacked(BTreeMap<&'a str, PathBuf>),
}

impl<'a> Folder<'a> {
    pub fn beside(folder: &'a Path) -> Self {
        Self::Beside(folder, RefCell::default())
    }

    pub fn join(&self, name: impl AsRef<str>) -> PathBuf {
        let name = name.as_ref();
        match self {
            Self::Beside(folder, names) => {
                names.borrow_mut().insert(name.to_owned());
                folder.join(name)
            }
            Self::Unpacked(paths) => paths.get(name).cloned().unwrap_or_default(),
        }
    }
}

/// The contents of a rules file under the empty name, and of its scripts and lookup tables under their names in it.
pub type Bundle = BTreeMap<String, Vec<u8>>;

impl Rules {
    /// Reads and validates a rules file, and returns it with the files that it references.
    ///
    /// # Errors
    /// As [`Rules::load`].
    pub fn bundle(path: &Path) -> Result<Bundle, RulesError> {
        let folder = Folder::beside(path.parent().unwrap_or(path));
        Self::of(&Self::source(path)?, &folder)?;
        let Folder::Beside(beside, names) = folder else { return Ok(Bundle::new()) };
        let named = names.into_inner().into_iter().map(|name| (beside.join(&name), name));
        let read = |(path, name): (PathBuf, String)| match fs::read(&path) {
            Ok(bytes) => Ok((name, bytes)),
            Err(source) => Err(RulesError::Read { path, source }),
        };
        named.chain([(path.to_owned(), String::new())]).map(read).collect()
    }

    /// Writes the files of a bundle into a folder, and loads its rules.
    ///
    /// # Errors
    /// As [`Rules::load`], and if the folder cannot be written.
    pub fn unbundle(bundle: &Bundle, folder: &Path) -> Result<Self, RulesError> {
        let mut paths = BTreeMap::new();
        for (number, (name, bytes)) in bundle.iter().enumerate() {
            let file = Path::new(name).file_name().unwrap_or("rules.yaml".as_ref());
            let path = folder.join(format!("{number}-{}", file.display()));
            let written = fs::create_dir_all(folder).and_then(|()| fs::write(&path, bytes));
            written.map_err(|source| RulesError::Read { path: path.clone(), source })?;
            paths.insert(name.as_str(), path);
        }
        let source = Self::source(paths.get("").map_or(folder, |it| it))?;
        Self::of(&source, &Folder::Unpacked(paths))
    }
}

//! The boards that a recording stores in `boards.json`. Backups have that file, and the recorders of a cluster merge theirs.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_store::files::{OsFiles, replace};
use tidewire_store::json;
use tidewire_store::store::now_ns;
use tidewire_yaml::Source;

use super::{Entry, MAX_BOARDS, parse, too_many};
use crate::response::ApiError;

const FILE: &str = "boards.json";

/// Of all texts. Recorders compare the whole file several times a second.
const MAX_TOTAL_BYTES: usize = 4 << 20;

/// Older deletions are forgotten.
const MAX_DELETIONS: usize = 1000;

/// Held while the file changes. Only the process that has the recording open writes it.
static CHANGING: Mutex<()> = Mutex::new(());

/// The boards of a recording.
#[derive(Clone, Debug)]
pub struct SavedBoards {
    file: PathBuf,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Content {
    boards: BTreeMap<String, Version>,
}

/// The greatest version of a name wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Version {
    /// In ns since the Unix epoch.
    time: i64,
    /// `None` if it was deleted, so that another recorder does not bring it back.
    yaml: Option<String>,
}

impl Content {
    fn texts(&self) -> impl Iterator<Item = (&String, &String)> {
        self.boards.iter().filter_map(|(name, it)| Some((name, it.yaml.as_ref()?)))
    }

    fn has(&self, name: &str) -> bool {
        self.boards.get(name).is_some_and(|it| it.yaml.is_some())
    }

    fn set(&mut self, name: &str, yaml: Option<String>) {
        let earlier = self.boards.get(name).map_or(0, |it| it.time);
        let time = now_ns().max(earlier.saturating_add(1));
        self.boards.insert(name.to_owned(), Version { time, yaml });
        self.forget_old_deletions();
    }

    fn forget_old_deletions(&mut self) {
        let deleted = self.boards.iter().filter(|(_, it)| it.yaml.is_none());
        let mut deleted: Vec<_> = deleted.map(|(name, it)| (it.time, name.clone())).collect();
        deleted.sort_unstable();
        for (_, name) in deleted.iter().rev().skip(MAX_DELETIONS) {
            self.boards.remove(name);
        }
    }
}

impl SavedBoards {
    /// Those of the recording in a folder.
    pub fn of(dir: &Path) -> Self {
        Self { file: dir.join(FILE) }
    }

    /// All boards and deletions, for [`Self::merge`] on another recorder. Equal contents give equal bytes.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn export(&self) -> Result<Vec<u8>, String> {
        match std::fs::read(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Ok(json::encode(&Content::default()))
            }
            read => read.map_err(|error| format!("cannot read {}: {error}", self.file.display())),
        }
    }

    /// Adds the changes of another recorder. They also replace a damaged file.
    ///
    /// # Errors
    /// The file cannot be changed, or the bytes are not an [export](Self::export).
    pub fn merge(&self, export: &[u8]) -> Result<(), String> {
        let (other, _changing) = (json::decode::<Content>(export)?, CHANGING.lock());
        let before = json::decode::<Content>(&self.export()?).ok();
        let mut merged = before.clone().unwrap_or_default();
        for (name, theirs) in other.boards {
            if merged.boards.get(&name).is_none_or(|own| *own < theirs) {
                merged.boards.insert(name, theirs);
            }
        }
        merged.forget_old_deletions();
        if before.as_ref() == Some(&merged) { Ok(()) } else { self.write(&merged) }
    }

    pub(crate) fn all(&self) -> Result<Vec<Entry>, ApiError> {
        let entry = |(name, text): (&String, &String)| {
            Entry::new(name, parse(&Source::new(&format!("{name}.yaml"), text)))
        };
        Ok(self.read()?.texts().map(entry).collect())
    }

    pub(crate) fn has(&self, name: &str) -> Result<bool, ApiError> {
        Ok(self.read()?.has(name))
    }

    pub(crate) fn save(&self, name: &str, text: &str) -> Result<(), ApiError> {
        let _changing = CHANGING.lock();
        let mut content = self.read()?;
        if !content.has(name) && content.texts().count() >= MAX_BOARDS {
            return Err(too_many());
        }
        content.set(name, Some(text.to_owned()));
        if content.texts().map(|(_, text)| text.len()).sum::<usize>() > MAX_TOTAL_BYTES {
            let text = "the boards of a recording have at most 4 MiB: delete some, or use --boards";
            return Err(ApiError::new(409, text));
        }
        self.write(&content).map_err(|text| ApiError::new(500, text))
    }

    /// Returns whether the board existed.
    pub(crate) fn delete(&self, name: &str) -> Result<bool, ApiError> {
        let _changing = CHANGING.lock();
        let mut content = self.read()?;
        if !content.has(name) {
            return Ok(false);
        }
        content.set(name, None);
        self.write(&content).map(|()| true).map_err(|text| ApiError::new(500, text))
    }

    fn read(&self) -> Result<Content, ApiError> {
        let bytes = self.export().map_err(|text| ApiError::new(500, text))?;
        json::decode(&bytes).map_err(|what| {
            ApiError::new(500, format!("{}: {what}", self.file.display()))
                .hint("restore it from a backup, or remove it and save the boards again")
        })
    }

    fn write(&self, content: &Content) -> Result<(), String> {
        let written = replace(&OsFiles, &self.file, &json::encode(content));
        written.map_err(|error| format!("cannot write {}: {error}", self.file.display()))
    }
}

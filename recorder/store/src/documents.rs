//! What people add to a recording: boards, annotations, short links, alert rules, silences and the
//! descriptions of tables.
//!
//! Each is a named text in the recording's `boards.json`. Backups have that file, and the recorders
//! of a cluster merge theirs. They are no rows, so they neither expire nor change the recording's
//! time range.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::files::{OsFiles, replace};
use crate::store::now_ns;

/// The file in a recording's folder. It has its name from the first kind of document.
pub const DOCUMENTS_FILE: &str = "boards.json";

/// Each collection remembers this many deletions, and forgets older ones.
const MAX_DELETIONS: usize = 1000;

/// Held while the file changes. Only the process that has the recording open writes it.
static CHANGING: Mutex<()> = Mutex::new(());

#[derive(Debug, thiserror::Error)]
pub enum DocumentsError {
    #[error("cannot read {}: {source}", file.display())]
    Read { file: PathBuf, source: io::Error },
    #[error("cannot write {}: {source}", file.display())]
    Write { file: PathBuf, source: io::Error },
    #[error("{0}")]
    InvalidExport(String),
    #[error("{}: {what}", file.display())]
    Damaged { file: PathBuf, what: String },
    #[error("there are {} {}, which is the limit: delete one", .0.max_count(), .0.name())]
    TooMany(Collection),
    #[error(
        "the {} of a recording have at most {} MiB: {}",
        .0.name(), .0.max_mebibytes(), .0.remedy_for_size()
    )]
    TooLarge(Collection),
}

/// A kind of document. Each kind has its own names and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collection {
    Boards,
    Annotations,
    Links,
    AlertRules,
    Silences,
    Tables,
}

impl Collection {
    /// The collection's name in messages. IMPORTANT: this is also its key in the file.
    fn name(self) -> &'static str {
        match self {
            Self::Boards => "boards",
            Self::Annotations => "annotations",
            Self::Links => "links",
            Self::AlertRules => "alert rules",
            Self::Silences => "silences",
            Self::Tables => "descriptions of tables",
        }
    }

    pub const fn max_count(self) -> usize {
        match self {
            Self::Boards | Self::AlertRules | Self::Silences => 500,
            Self::Annotations | Self::Links | Self::Tables => 5000,
        }
    }

    /// The size of all its texts is limited, since recorders compare the whole file several times a
    /// second.
    fn max_mebibytes(self) -> usize {
        if self == Self::Boards { 4 } else { 1 }
    }

    fn remedy_for_size(self) -> &'static str {
        if self == Self::Boards { "delete some, or use --boards" } else { "delete some" }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct FileContent {
    boards: Versions,
    /// The other collections by name. Those of a later release are kept and merged, too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    collections: BTreeMap<String, Versions>,
}

impl FileContent {
    fn versions(&mut self, collection: Collection) -> &mut Versions {
        match collection {
            Collection::Boards => &mut self.boards,
            other => self.collections.entry(other.name().to_owned()).or_default(),
        }
    }
}

/// The latest version of each name in a collection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Versions(BTreeMap<String, Version>);

/// In a merge the greater version wins. The derived order compares the time first and then the
/// text, so all recorders choose the same one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Version {
    /// The time of the change, in ns since the Unix epoch.
    time: i64,
    /// `None` if it was deleted, so that another recorder does not bring it back.
    #[serde(rename = "yaml")]
    text: Option<String>,
}

impl Versions {
    fn texts(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter_map(|(name, version)| Some((name, version.text.as_ref()?)))
    }

    fn get(&self, name: &str) -> Option<&String> {
        self.0.get(name)?.text.as_ref()
    }

    fn set(&mut self, name: &str, text: Option<String>) {
        // The new version must win even if the previous one came from a clock that is ahead.
        let earlier = self.0.get(name).map_or(0, |version| version.time);
        let time = now_ns().max(earlier.saturating_add(1));
        self.0.insert(name.to_owned(), Version { time, text });
        self.forget_old_deletions();
    }

    fn merge(&mut self, other: Self) {
        for (name, theirs) in other.0 {
            if self.0.get(&name).is_none_or(|ours| *ours < theirs) {
                self.0.insert(name, theirs);
            }
        }
        self.forget_old_deletions();
    }

    fn forget_old_deletions(&mut self) {
        let mut deletions: Vec<_> = self
            .0
            .iter()
            .filter(|(_, version)| version.text.is_none())
            .map(|(name, version)| (version.time, name.clone()))
            .collect();
        deletions.sort_unstable();
        for (_, name) in deletions.iter().rev().skip(MAX_DELETIONS) {
            self.0.remove(name);
        }
    }
}

/// The documents of a recording. Its methods block.
#[derive(Clone, Debug)]
pub struct Documents {
    file: PathBuf,
}

impl Documents {
    pub fn of(dir: &Path) -> Self {
        Self { file: dir.join(DOCUMENTS_FILE) }
    }

    /// All documents and deletions, for [`Self::merge`] on another recorder. Equal contents give
    /// equal bytes.
    pub fn export(&self) -> Result<Vec<u8>, DocumentsError> {
        match std::fs::read(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Ok(json::encode(&FileContent::default()))
            }
            read => read.map_err(|source| DocumentsError::Read { file: self.file.clone(), source }),
        }
    }

    /// Adds the changes of another recorder. They also replace a damaged file.
    pub fn merge(&self, export: &[u8]) -> Result<(), DocumentsError> {
        let other: FileContent = json::decode(export).map_err(DocumentsError::InvalidExport)?;

        let _changing = CHANGING.lock();
        let before = json::decode::<FileContent>(&self.export()?).ok();
        let mut merged = before.clone().unwrap_or_default();
        merged.boards.merge(other.boards);
        for (name, versions) in other.collections {
            merged.collections.entry(name).or_default().merge(versions);
        }
        if before.as_ref() == Some(&merged) { Ok(()) } else { self.write(&merged) }
    }

    /// The file's time and size, which show cheaply whether it has changed.
    pub fn stamp(&self) -> Option<(SystemTime, u64)> {
        let metadata = self.file.metadata().ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    }

    /// The texts of a collection by name.
    pub fn all(&self, collection: Collection) -> Result<BTreeMap<String, String>, DocumentsError> {
        let mut content = self.read()?;
        let texts = content.versions(collection).texts();
        Ok(texts.map(|(name, text)| (name.clone(), text.clone())).collect())
    }

    pub fn get(
        &self,
        collection: Collection,
        name: &str,
    ) -> Result<Option<String>, DocumentsError> {
        Ok(self.read()?.versions(collection).get(name).cloned())
    }

    /// Adds or replaces a document.
    pub fn save(
        &self,
        collection: Collection,
        name: &str,
        text: &str,
    ) -> Result<(), DocumentsError> {
        let _changing = CHANGING.lock();
        let mut content = self.read()?;
        let versions = content.versions(collection);
        if versions.get(name).is_none() && versions.texts().count() >= collection.max_count() {
            return Err(DocumentsError::TooMany(collection));
        }

        versions.set(name, Some(text.to_owned()));
        let bytes: usize = versions.texts().map(|(_, text)| text.len()).sum();
        if bytes > collection.max_mebibytes() << 20 {
            return Err(DocumentsError::TooLarge(collection));
        }
        self.write(&content)
    }

    /// Returns whether the document existed.
    pub fn delete(&self, collection: Collection, name: &str) -> Result<bool, DocumentsError> {
        let _changing = CHANGING.lock();
        let mut content = self.read()?;
        let versions = content.versions(collection);
        if versions.get(name).is_none() {
            return Ok(false);
        }

        versions.set(name, None);
        self.write(&content)?;
        Ok(true)
    }

    fn read(&self) -> Result<FileContent, DocumentsError> {
        json::decode(&self.export()?)
            .map_err(|what| DocumentsError::Damaged { file: self.file.clone(), what })
    }

    fn write(&self, content: &FileContent) -> Result<(), DocumentsError> {
        replace(&OsFiles, &self.file, &json::encode(content))
            .map_err(|source| DocumentsError::Write { file: self.file.clone(), source })
    }
}

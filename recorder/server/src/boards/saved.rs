//! The boards that are saved in a recording, as one collection of its
//! [documents](tidewire_store::documents).
//!
//! This is also the public handle through which the recorders of a cluster exchange all documents.

use std::path::Path;

use tidewire_yaml::Source;

use super::{NamedBoard, version_of};
use crate::api_error::ApiError;
use tidewire_store::documents::{Collection, Documents};

/// The boards of a recording.
#[derive(Clone, Debug)]
pub struct SavedBoards(Documents);

impl SavedBoards {
    /// The boards of the recording in a folder.
    pub fn of(dir: &Path) -> Self {
        Self(Documents::of(dir))
    }

    /// The boards and all other documents, for [`Self::merge`] on another recorder.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn export(&self) -> Result<Vec<u8>, String> {
        self.0.export().map_err(|error| error.to_string())
    }

    /// Adds the changes of another recorder.
    ///
    /// # Errors
    /// The file cannot be changed, or the bytes are not an [export](Self::export).
    pub fn merge(&self, export: &[u8]) -> Result<(), String> {
        self.0.merge(export).map_err(|error| error.to_string())
    }

    /// Adds or replaces a board. No other process may have the recording open for writing.
    ///
    /// # Errors
    /// The file cannot be changed, or is full.
    pub fn add_board(&self, name: &str, yaml: &str) -> Result<(), String> {
        self.save(name, yaml).map_err(|error| error.text().to_owned())
    }

    pub(crate) fn list(&self) -> Result<Vec<NamedBoard>, ApiError> {
        let mut boards = Vec::new();
        for (name, text) in self.0.all(Collection::Boards)? {
            let source = Source::new(&format!("{name}.yaml"), &text);
            boards.push(NamedBoard::read(&name, Ok(source)));
        }
        Ok(boards)
    }

    /// The version of a board, if it exists.
    pub(crate) fn version(&self, name: &str) -> Result<Option<String>, ApiError> {
        Ok(self.0.get(Collection::Boards, name)?.map(|text| version_of(&Source::new(name, &text))))
    }

    pub(crate) fn save(&self, name: &str, text: &str) -> Result<(), ApiError> {
        Ok(self.0.save(Collection::Boards, name, text)?)
    }

    /// Returns whether the board existed.
    pub(crate) fn delete(&self, name: &str) -> Result<bool, ApiError> {
        Ok(self.0.delete(Collection::Boards, name)?)
    }
}

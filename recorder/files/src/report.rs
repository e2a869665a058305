//! Turns the results of an import into notes for the user, and decides whether it has failed.
//!
//! A [`Report`] has one result for each *part* of a file: the file itself, a member of an archive,
//! or a sheet.

use std::path::Path;

use crate::{FileImport, ImportError, LeftOut, Report, rows};

/// Formats a count of things for a note: `1 row`, `2 rows`.
pub type Counted = fn(u64, &str) -> String;

/// The [`Counted`] for notes that this crate words by itself.
pub(crate) fn count_with_noun(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

impl FileImport {
    /// Whether all its rows were rejected.
    pub fn is_rejected(&self) -> bool {
        matches!(self, Self::Rows(imported) if imported.tables.is_empty())
    }

    /// Returns notes on what was skipped or guessed.
    pub fn notes(&self, counted: Counted) -> Vec<String> {
        match self {
            Self::Messages(imported) => {
                imported.left_out.iter().map(|left_out| left_out.note(counted)).collect()
            }
            Self::Rows(imported) => {
                [imported.notes.clone(), imported.rejected_notes(counted)].concat()
            }
        }
    }
}

impl Report<FileImport> {
    /// Returns the notes and errors of all parts of `file`. Those of a member or a sheet begin with
    /// its name.
    pub fn notes(&self, file: &Path, counted: Counted) -> Vec<String> {
        let mut notes = Vec::new();
        for part in &self.parts {
            match &part.result {
                Ok(imported) if part.name == file => notes.extend(imported.notes(counted)),
                Ok(imported) => {
                    for note in imported.notes(counted) {
                        notes.push(format!("{}: {}", part.name.display(), note.trim_start()));
                    }
                }
                Err(error) => notes.push(error.text()),
            }
        }
        notes.extend_from_slice(&self.skipped);
        notes
    }

    /// Fails if the recording has failed, or if no part gave a row or a message.
    ///
    /// # Errors
    /// An error of the recording takes precedence over the first error of any other kind.
    pub fn require_data(mut self, file: &Path, counted: Counted) -> Result<Self, ImportError> {
        if let Some(error) = self.take_first_error(ImportError::is_of_recording) {
            return Err(error);
        }
        let mut successes = self.parts.iter().filter_map(|part| part.result.as_ref().ok());
        if successes.any(|imported| !imported.is_rejected()) {
            return Ok(self);
        }
        if let Some(error) = self.take_first_error(|_| true) {
            return Err(error);
        }

        // All rows were rejected. The notes say why, and become one line.
        let notes = self.notes(file, counted);
        let line = notes.iter().map(|note| note.trim()).collect::<Vec<_>>().join("; ");
        // A heading such as `2 rows rejected:` needs no semicolon after it.
        Err(ImportError::nothing(file, line.replace(":; ", ": ")))
    }

    fn take_first_error(&mut self, is_wanted: fn(&ImportError) -> bool) -> Option<ImportError> {
        let index =
            self.parts.iter().position(|part| part.result.as_ref().is_err_and(is_wanted))?;
        self.parts.remove(index).result.err()
    }
}

impl rows::Imported {
    /// Returns a heading with the number of rejected rows, and a line for each of the first ones.
    pub fn rejected_notes(&self, counted: Counted) -> Vec<String> {
        let mut notes = Vec::new();
        if self.rejected > 0 {
            notes.push(format!("{} rejected:", counted(self.rejected, "row")));
        }
        for rejected in &self.rejections {
            notes.push(format!("  line {}: {}", rejected.line, rejected.reason));
        }
        notes
    }
}

impl LeftOut {
    pub fn note(&self, counted: Counted) -> String {
        let Self { topic, messages, why } = self;
        if topic.is_empty() && *messages == 0 {
            return why.clone();
        }
        format!("{topic}: {} left out: {why}", counted(*messages, "message"))
    }
}

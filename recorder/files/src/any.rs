//! Imports one file of any format, and describes the result.

use std::path::Path;

use tidewire_store::Store;

use crate::rows::{self, Kind, Rejects, RowsError};
use crate::{Access, FilesError, Import, Imported, LeftOut};

/// Formats a count of things for a note: `1 row`, `2 rows`.
pub type Counted = fn(u64, &str) -> String;

/// The result of importing one file.
#[derive(Clone, Debug)]
pub enum FileImport {
    Messages(Imported),
    Rows(rows::Imported),
}

/// Imports a file of rows or of messages. `progress` periodically receives which of the two it has, and how many were read.
///
/// # Errors
/// As [`rows::import_as`] or [`import_as`](crate::import_as).
pub fn import_file<E: From<RowsError> + From<FilesError>>(
    file: &Path,
    store: &Store,
    (options, how): (&rows::Options, &Import),
    access: &Access,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<FileImport, E> {
    Ok(if Kind::of(file)?.is_some() {
        let progress = &mut |read| progress("rows", read);
        FileImport::Rows(rows::import_as(file, store, options, access, rejects, progress)?)
    } else {
        let progress = &mut |read| progress("messages", read);
        FileImport::Messages(crate::import_as(file, store, how, access, progress)?)
    })
}

impl FileImport {
    /// Notes on what was skipped or guessed.
    pub fn notes(&self, counted: Counted) -> Vec<String> {
        match self {
            Self::Messages(all) => all.left_out.iter().map(|it| it.note(counted)).collect(),
            Self::Rows(all) => [all.notes.clone(), all.rejected_notes(counted)].concat(),
        }
    }
}

impl rows::Imported {
    /// The number of rejected rows, and the first of them.
    pub fn rejected_notes(&self, counted: Counted) -> Vec<String> {
        let count =
            (self.rejected > 0).then(|| format!("{} rejected:", counted(self.rejected, "row")));
        let first = self.rejections.iter().map(|it| format!("  line {}: {}", it.line, it.reason));
        count.into_iter().chain(first).collect()
    }
}

impl LeftOut {
    pub fn note(&self, counted: Counted) -> String {
        let Self { topic, messages, why } = self;
        match (&**topic, *messages) {
            ("", 0) => why.clone(),
            (_, messages) => format!("{topic}: {} left out: {why}", counted(messages, "message")),
        }
    }
}

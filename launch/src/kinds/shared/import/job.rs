//! The options and the outcome of an import, in a form that can pass between `tidewire import` and
//! the process that is writing the recording.
//!
//! A file holds either "rows" for a table, as CSV does, or "messages" of topics, as a ROS bag does.

use std::path::PathBuf;

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use tidewire_edge::base::bus;
use tidewire_files::rows::{self, Settings};
use tidewire_files::{FileImport, Import, ImportError, Imported, Report};

use crate::kinds::csv::CsvFormat;

/// The options of `tidewire import` that say how a file is read.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportOptions {
    pub point: Option<String>,
    pub types: Vec<PathBuf>,
    pub table: Option<String>,
    /// An empty name asks for no tags. Without any name, they are found from the rows.
    pub tags: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<u64>,
    pub events: bool,
    pub exact: Vec<String>,
    pub sheet: Option<String>,
    pub database: Option<String>,
    pub replace: bool,
    pub reading: CsvFormat,
}

impl ImportOptions {
    pub fn for_rows(&self) -> Settings {
        let mut settings = Settings::from(rows::Options {
            table: self.table.clone(),
            tags: self.tags.iter().filter(|tag| !tag.is_empty()).cloned().collect(),
            replace: self.replace,
            reading: self.reading.options(),
        });
        settings.finds_tags = self.tags.is_empty();
        settings.header_line = self.header;
        settings.events = self.events;
        settings.exact.clone_from(&self.exact);
        settings.sheet.clone_from(&self.sheet);
        settings.database.clone_from(&self.database);
        settings
    }

    pub fn for_messages(&self) -> anyhow::Result<Import> {
        Ok(Import { point: self.point.clone(), types: Some(bus::registry(&self.types)?) })
    }
}

#[derive(Serialize, Deserialize)]
pub struct FileOutcome {
    /// The file itself, or each of its members or sheets, by name.
    pub parts: Vec<(String, PartOutcome)>,
    /// Notes on members and sheets without data.
    pub skipped: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub enum PartOutcome {
    Messages(Imported),
    Rows {
        imported: rows::Imported,
        /// The facts of `imported`, such as the detected format. They are moved here because their
        /// names are static strings, which cannot be deserialised.
        facts: Vec<(String, String)>,
    },
    /// After a fatal error, the next file would fail too.
    Failed {
        causes: Vec<String>,
        is_fatal: bool,
    },
}

impl From<Report<FileImport>> for FileOutcome {
    fn from(report: Report<FileImport>) -> Self {
        let parts = report.parts.into_iter();
        let parts = parts.map(|part| (part.name.display().to_string(), part.result.into()));
        Self { parts: parts.collect(), skipped: report.skipped }
    }
}

impl From<Result<FileImport, ImportError>> for PartOutcome {
    fn from(result: Result<FileImport, ImportError>) -> Self {
        match result {
            Ok(FileImport::Messages(imported)) => Self::Messages(imported),
            Ok(FileImport::Rows(mut imported)) => {
                let facts =
                    imported.facts.drain(..).map(|(name, fact)| (name.to_owned(), fact)).collect();
                Self::Rows { imported, facts }
            }
            Err(error) => {
                let is_fatal = error.is_of_recording();
                Self::Failed { causes: causes_of(&error.into()), is_fatal }
            }
        }
    }
}

/// The messages of an error and of its causes, the outermost first.
pub fn causes_of(error: &anyhow::Error) -> Vec<String> {
    error.chain().map(ToString::to_string).collect()
}

/// Puts an error together from its [causes](causes_of).
pub fn error_of(mut causes: Vec<String>) -> anyhow::Error {
    let innermost = anyhow!(causes.pop().unwrap_or_default());
    causes.into_iter().rev().fold(innermost, anyhow::Error::context)
}

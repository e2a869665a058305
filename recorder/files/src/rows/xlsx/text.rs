//! Adapts the CSV import to the text that a sheet was written as: its settings before, and its
//! report afterwards.

use crate::rows::{Imported, Kind, Settings};

/// How the CSV text of a sheet is read, and what it lacks.
#[derive(Debug)]
pub struct SheetText {
    pub(super) sheet: String,
    /// Some number has a decimal sign, so that the sign need not be detected.
    pub(super) has_fractions: bool,
    /// The columns of strings such as `007`, which must not become numbers. They count from 1.
    pub(super) code_columns: Vec<usize>,
    pub(super) notes: Vec<String>,
}

impl SheetText {
    /// Completes the user's settings with what is known about the text.
    pub fn csv_settings(&self, settings: &Settings) -> Settings {
        let mut settings = settings.clone();
        let reading = &mut settings.options.reading;
        reading.separator = ",".to_owned();
        reading.encoding.clear();
        if self.has_fractions && reading.decimal.is_empty() {
            reading.decimal = ".".to_owned();
        }
        reading.text.extend(self.code_columns.iter().map(usize::to_string));
        settings
    }

    /// Makes the report speak of the sheet, rather than of a text that the user has never seen.
    pub fn amend_report(&self, imported: &mut Imported) {
        const TEXT_FACTS: [&str; 4] = ["format", "encoding", "separator", "decimal sign"];
        imported.facts.retain(|(name, _)| !TEXT_FACTS.contains(name));
        imported.facts.insert(0, ("format", Kind::Xlsx.name().to_owned()));
        imported.facts.insert(1, ("sheet", self.sheet.clone()));
        imported.notes.extend_from_slice(&self.notes);
    }
}

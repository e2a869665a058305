//! What the user says about how a tabular file is read.
//!
//! Callers build [`Options`] as a literal, so a new field would break them. Further options go into
//! [`Settings`], which wraps it.

use std::ops::Deref;

use super::Kind;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The table that the file's rows go to. Without it, the table has the file's name.
    pub table: Option<String>,
    /// Tag columns, beside one that is called `point`.
    pub tags: Vec<String>,
    /// Overwrite different values that the recording has for the same rows. Otherwise such a file
    /// is rejected.
    pub replace: bool,
    /// The time column and its format; for text files also the other CSV options.
    pub reading: tidewire_csv::Options,
}

/// [`Options`] with further settings. Start from `Settings::from(options)`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    pub options: Options,
    /// Import into an event table, also if no rows of the file share series and time.
    pub events: bool,
    /// Columns to store as exact decimals.
    pub exact: Vec<String>,
    /// The only sheet of a workbook to read. Without it, all are read.
    pub sheet: Option<String>,
    /// The database for line protocol, JSON points and annotated CSV.
    pub database: Option<String>,
    /// The line of a CSV file or sheet that has the names of the columns, from 1.
    pub header_line: Option<u64>,
    /// Without any `tags`, a new table gets the columns that name machines as tags, and an existing
    /// one keeps those that it has.
    pub finds_tags: bool,
    /// Columns that are found to be tags even if the file has only one value of them.
    pub likely_tags: Vec<String>,
}

/// An option that the file's format would ignore.
#[derive(Debug, thiserror::Error)]
pub(super) enum InapplicableOption {
    #[error("`--missing` and `--text` are for CSV files")]
    MissingOrText,
    #[error("`--header` is for CSV and Excel files")]
    Header,
    #[error("`--exact` is for CSV, Excel, JSON lines, Parquet and Arrow")]
    Exact,
    #[error("`--db` is for line protocol and other files of InfluxDB")]
    Database,
}

impl Settings {
    pub(super) fn check(&self, kind: Kind) -> Result<(), InapplicableOption> {
        let has_csv_options = !self.reading.missing.is_empty() || !self.reading.text.is_empty();
        if has_csv_options && kind != Kind::Csv {
            return Err(InapplicableOption::MissingOrText);
        }
        if self.header_line.is_some() && kind != Kind::Csv {
            return Err(InapplicableOption::Header);
        }
        let has_points = matches!(kind, Kind::Lines | Kind::Points | Kind::AnnotatedCsv);
        if !self.exact.is_empty() && (has_points || matches!(kind, Kind::Mdf | Kind::Rerun)) {
            return Err(InapplicableOption::Exact);
        }
        if self.database.is_some() && !has_points {
            return Err(InapplicableOption::Database);
        }
        Ok(())
    }
}

impl From<Options> for Settings {
    fn from(options: Options) -> Self {
        Self { options, ..Self::default() }
    }
}

impl Deref for Settings {
    type Target = Options;

    fn deref(&self) -> &Options {
        &self.options
    }
}

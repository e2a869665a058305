//! Imports tabular files into the tables of a recording: CSV, Parquet, Arrow, JSON, line protocol,
//! MDF 4 and Rerun's.
//!
//! `kind` detects the format. `csv`, `json`, `arrow`, `points`, `influx`, `xlsx`, `mdf` and `rerun`
//! read one format each, `tags` finds the columns that name machines, `sink` writes the rows to the
//! store, and `events` gives those of equal times reproducible arrival numbers. So importing a file
//! again changes nothing. `conflicts` and `import_log` detect imports that would change something:
//! files of another device, and files that are read differently than before.
//!
//! ```
//! use tidewire_files::rows::{Options, import};
//! use tidewire_store::{Store, StoreReader};
//!
//! let dir = tempfile::tempdir()?;
//! let file = dir.path().join("tank.csv");
//! std::fs::write(&file, "time,Level [m]\n2026-05-01T12:00:00Z,1.5\n2026-05-01T12:00:10Z,high\n2026-05-01T12:00:20Z,1.25\n")?;
//! let store = Store::open(dir.path().join("run1"), Default::default())?;
//! let taken = import(&file, &store, &Options::default(), None, &mut |_| {})?;
//! assert_eq!((taken.rows, &*taken.tables[0].name), (2, "tank"));
//! assert!(taken.rejections[0].reason.starts_with("`high` in column `Level [m]` is not a number"));
//! // Again, nothing is new.
//! let again = import(&file, &store, &Options::default(), None, &mut |_| {})?;
//! assert_eq!((again.rows, again.known), (0, 2));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod arrow;
mod common;
mod conflicts;
mod count_unit;
mod csv;
mod destination;
mod error;
mod events;
mod fingerprint;
mod import_log;
pub mod influx;
mod json;
pub(crate) mod kind;
mod mdf;
mod options;
mod placement;
mod points;
mod quality;
mod rejects;
mod rerun;
mod sink;
mod survey;
mod tags;
mod times;
mod typed;
pub(crate) mod xlsx;

use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_store::{Store, TableName};

pub use error::RowsError;
pub use kind::Kind;
pub use options::{Options, Settings};
pub use rejects::{Rejected, Rejects};
#[doc(hidden)]
pub use survey::Survey;
#[doc(hidden)]
pub use tags::{FOUND_TAG, series_note};

use crate::archive::InputFile;
use crate::{Access, file_name};
use error::ReadAbort;
use rejects::RejectLog;
use sink::RowSink;

/// The result of importing a tabular file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    /// Rows that are new in the recording.
    pub rows: u64,
    /// Rows whose series and time it had already.
    pub known: u64,
    /// The tables, as the recording calls them.
    pub tables: Vec<TableCount>,
    /// Rows that are invalid, and were not imported.
    pub rejected: u64,
    /// The first 10 of them.
    pub rejections: Vec<Rejected>,
    /// How the file was read: what was detected, and from what.
    #[serde(skip)]
    pub facts: Vec<(&'static str, String)>,
    /// Ambiguities, and what differs from the file.
    pub notes: Vec<String>,
}

/// A table with the rows that a file has of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableCount {
    pub name: String,
    /// This counts both the new rows and the known ones.
    pub rows: u64,
}

/// Imports all rows of a file into a recording. `rejects` receives the invalid ones. `progress`
/// periodically receives the number of rows read. Running it again completes an interrupted import.
/// [`import_all`](crate::import_all) also takes archives, workbooks and compressed binary files.
///
/// # Errors
/// The file is not a table or is ambiguous, or the store fails.
pub fn import(
    path: &Path,
    store: &Store,
    options: &Options,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, RowsError> {
    import_as(path, store, options, &Access::default(), rejects, progress)
}

/// Imports like [`import`], for a user with limited access.
///
/// # Errors
/// It fails like [`import`], and also if the file has rows of a table that the user may not write.
pub fn import_as(
    path: &Path,
    store: &Store,
    options: &Options,
    access: &Access,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, RowsError> {
    let Some(kind) = Kind::of(path)? else {
        let what = "this is not a table in CSV, Parquet, Arrow, JSON lines, line protocol, MDF 4 \
            or Rerun's format";
        return Err(RowsError::file(path, what));
    };
    let stem = file_name::stem(path);
    let input = InputFile { path, name: path.to_owned(), stem, kind: Some(kind), sheet: None };
    import_input(&input, kind, store, &options.clone().into(), access, rejects, progress)
}

/// Imports a file, a member of an archive or a sheet.
pub(crate) fn import_input(
    input: &InputFile<'_>,
    kind: Kind,
    store: &Store,
    settings: &Settings,
    access: &Access,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, RowsError> {
    let path = input.path;
    settings.check(kind).map_err(|error| RowsError::file(path, error))?;
    let table = TableName::new(settings.table.as_ref().unwrap_or(&input.stem).clone());
    let found_tags = tags::find(input, kind, store, &table, settings, progress);
    let mut settings = settings.clone();
    settings.options.tags.extend(found_tags.all);
    let settings = &settings;

    let rejects = RejectLog::new(&input.name, rejects);
    let mut sink = RowSink::new(path, store, access, table, settings, rejects, progress);

    // The first attempt assumes that times ascend, so that it need not remember them all.
    let mut outcome = read_file(path, kind, settings, &mut sink);
    if let Err(ReadAbort::TimeWentBack) = outcome {
        sink.restart();
        outcome = read_file(path, kind, settings, &mut sink);
    }
    match outcome {
        Ok(()) => {}
        Err(ReadAbort::Failed(error)) => return Err(error),
        Err(ReadAbort::TimeWentBack) => unreachable!("its times are remembered"),
        Err(ReadAbort::Surveyed) => unreachable!("this sink stores its rows"),
    }

    sink.facts.insert(0, ("format", kind.name().to_owned()));
    if !found_tags.guessed.is_empty() {
        sink.notes.push(series_note(&found_tags.guessed));
    }
    sink.facts.extend(found_tags.guessed.into_iter().map(|tag| (FOUND_TAG, tag)));
    sink.finish()
}

fn read_file(
    path: &Path,
    kind: Kind,
    settings: &Settings,
    sink: &mut RowSink<'_>,
) -> Result<(), ReadAbort> {
    match kind {
        Kind::Csv => csv::read(path, settings, sink),
        Kind::Json => json::read(path, settings, sink),
        Kind::Parquet | Kind::Arrow | Kind::ArrowStream => arrow::read(path, kind, settings, sink),
        Kind::Lines | Kind::Points => points::read(path, kind, settings, sink),
        Kind::Mdf => mdf::read(path, settings, sink),
        Kind::Rerun => rerun::read(path, settings, sink),
        Kind::AnnotatedCsv => influx::read_annotated(path, settings, sink),
        Kind::Xlsx => {
            Err(RowsError::file(path, "a workbook has several tables: use `import_all`").into())
        }
    }
}

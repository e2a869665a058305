//! Copies a running InfluxDB 1 into a recording.
//!
//! `schema` lists its retention policies, measurements and fields. `table` walks through a
//! measurement in time windows. It compares the counts and sums of a window on both sides
//! (`tally`), copies it if they differ, and compares again. So a copy keeps no state: repeating it
//! resumes, and fetches what was written since. `select` has the queries, `response` parses their
//! answers, and `write` stores the rows.

mod names;
mod response;
mod schema;
mod select;
mod table;
mod tally;
mod write;

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use tidewire_store::{Kind, Store, StoreError, TableName};

use super::DatabaseSetup;
use crate::Access;
use crate::rows::RowsError;
use schema::RemoteDatabase;
use select::MeasurementQueries;
use table::TableCopy;
pub use tally::Tally;

const ONLY_COUNTED: &str = "strings, booleans and other values without a sum that were here \
    already are counted, not compared, so one that was overwritten in InfluxDB goes unnoticed: \
    `--replace` fetches them again";

/// An InfluxDB server.
pub trait Source {
    /// Runs one statement, with times in nanoseconds, and returns the JSON in chunks of at most
    /// `chunk_rows` rows.
    ///
    /// # Errors
    /// [`CopyError::Unreachable`] or [`CopyError::Refused`].
    fn query(
        &self,
        database: &str,
        statement: &str,
        chunk_rows: usize,
    ) -> Result<Box<dyn Read + '_>, CopyError>;

    /// Waits before a retry, and returns whether to make it. `failures` have come in a row, the
    /// last for this reason.
    fn retry(&self, failures: u32, why: &str) -> bool;
}

/// What to copy.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// If this is `None`, all databases but `_internal` are copied.
    pub database: Option<String>,
    pub policy: Option<String>,
    /// Another name for `database` in the recording.
    pub rename: Option<String>,
    /// Also copy windows whose counts and sums are equal already.
    pub replace: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The connection failed or broke.
    #[error("{0}")]
    Unreachable(String),
    /// The server's error, or what is wrong with its answer.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Recording(#[from] RowsError),
}

impl From<StoreError> for CopyError {
    fn from(error: StoreError) -> Self {
        Self::Recording(error.into())
    }
}

/// The result of a copy.
#[derive(Clone, Debug, Default)]
pub struct Copied {
    pub tables: Vec<CopiedTable>,
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub struct CopiedTable {
    /// The table's name in the recording.
    pub name: String,
    /// Rows that were fetched.
    pub rows: u64,
    pub fields: Vec<Compared>,
    /// Why the server did not deliver all of it.
    pub error: Option<String>,
    /// Names, tags or strings have U+FFFD, where InfluxDB may have other bytes.
    pub has_garbled_text: bool,
}

/// The values of one field and type, on both sides.
#[derive(Clone, Debug)]
pub struct Compared {
    pub name: String,
    pub kind: Kind,
    pub source: Tally,
    pub recording: Tally,
    /// The time range of the first window that differs.
    pub differs: Option<(i64, i64)>,
    /// Some values have no sum and were not fetched, so an overwritten one would go unnoticed.
    pub is_only_counted: bool,
}

impl Copied {
    /// Whether counts and sums are equal, no value was only counted, and no text was garbled.
    pub fn is_verified(&self) -> bool {
        self.is_equal()
            && !self.has_only_counted()
            && !self.tables.iter().any(|table| table.has_garbled_text)
    }

    fn has_only_counted(&self) -> bool {
        self.tables.iter().flat_map(|table| &table.fields).any(|field| field.is_only_counted)
    }

    /// Whether all counts and sums were compared and found equal.
    pub fn is_equal(&self) -> bool {
        let is_equal =
            |table: &CopiedTable| table.fields.iter().all(|field| field.differs.is_none());
        self.tables.iter().all(|table| table.error.is_none() && is_equal(table))
    }
}

/// How far a copy is.
#[derive(Clone, Copy, Debug)]
pub struct Position<'a> {
    pub table: &'a str,
    /// The table's number, counted from 1, and the count of all tables.
    pub number: (usize, usize),
    /// The start of the current window.
    pub time: i64,
    /// Rows fetched of all tables.
    pub rows: u64,
}

/// The databases and measurements to copy.
#[derive(Debug)]
pub struct Plan {
    databases: Vec<RemoteDatabase>,
    replace: bool,
    notes: Vec<String>,
}

impl Plan {
    /// Asks the server what it has.
    ///
    /// # Errors
    /// It does not answer, or lacks what is selected.
    pub fn of(source: &dyn Source, selection: &Selection) -> Result<Self, CopyError> {
        let databases = schema::databases(source, selection)?;
        let notes = schema::continuous_query_notes(source, &databases);
        Ok(Self { databases, replace: selection.replace, notes })
    }

    /// Copies and compares. `server` names the source in errors.
    ///
    /// # Errors
    /// The connection is lost for good, or the store fails.
    pub fn copy(
        &self,
        (source, server): (&dyn Source, &str),
        store: &Store,
        progress: &mut dyn FnMut(Position<'_>),
    ) -> Result<Copied, CopyError> {
        let access = Access::default();
        let mut setup = DatabaseSetup::new(Path::new(server), store, &access);
        for RemoteDatabase { declared, shard_durations, .. } in &self.databases {
            setup.create(declared)?;
            for (policy, duration) in shard_durations {
                setup.set_grace_period(&declared.name, policy, *duration);
            }
        }

        let tables = self.copy_tables(source, store, &mut setup, progress)?;

        setup.note_type_changes()?;
        let mut copied = Copied { tables, notes: setup.into_notes() };
        copied.notes.extend_from_slice(&self.notes);
        if copied.has_only_counted() {
            copied.notes.push(ONLY_COUNTED.to_owned());
        }
        Ok(copied)
    }

    fn copy_tables(
        &self,
        source: &dyn Source,
        store: &Store,
        setup: &mut DatabaseSetup<'_>,
        progress: &mut dyn FnMut(Position<'_>),
    ) -> Result<Vec<CopiedTable>, CopyError> {
        let table_count = self.databases.iter().map(|database| database.measurements.len()).sum();
        let mut tables = Vec::new();
        let mut names = Vec::new();
        let mut rows_before = 0;
        for database in &self.databases {
            for measurement in &database.measurements {
                let name =
                    TableName::of(&database.declared.name, &measurement.policy, &measurement.name);
                let title = store.catalog().title(&name);
                let number = (tables.len() + 1, table_count);
                let copy = TableCopy {
                    remote: MeasurementQueries { source, database: &database.name, measurement },
                    store,
                    table: &name,
                    replace: self.replace,
                    databases: setup,
                    progress: &mut |time, rows| {
                        progress(Position {
                            table: &title,
                            number,
                            time,
                            rows: rows_before + rows,
                        });
                    },
                };

                let copied = copy.run()?;
                rows_before += copied.rows;
                tables.push(copied);
                names.push(name);
            }
        }
        set_final_titles(&mut tables, &names, store);
        Ok(tables)
    }
}

/// Short names may coincide, which shows only once all tables exist.
fn set_final_titles(tables: &mut [CopiedTable], names: &[TableName], store: &Store) {
    let named = store.catalog().named([]);
    let mut titles: BTreeMap<_, _> =
        named.into_iter().map(|table| (table.name, table.title)).collect();
    for (table, name) in tables.iter_mut().zip(names) {
        if let Some(title) = titles.remove(name) {
            table.name = title;
        }
    }
}

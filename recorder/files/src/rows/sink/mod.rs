//! Takes the rows that the reader of a format finds in a file, and writes them to the store.
//!
//! A reader declares the types of its `fields`, and then gives rows one by one, which `append`
//! collects in a batch. A reader whose rows name their own tables builds whole batches instead.
//! Either way, `write` compares each batch with the recording before it is stored.
//!
//! *Ties* are rows of equal series and time. An ordinary table merges them, whereas an *event
//! table* keeps them all.

mod append;
mod fields;
mod long_integers;
mod units;
mod write;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use tidewire_store::{Batch, DecimalType, Store, TableName, Value};

use super::destination::DestinationTable;
use super::import_log::ImportLog;
use super::rejects::RejectLog;
use super::tags::RowSurvey;
use super::times::UniqueTimes;
use super::typed::TypedFields;
use super::{Imported, RowsError, Settings, TableCount};
use crate::Access;
use crate::report::count_with_noun;
use append::{ColumnsByKind, TiePolicy};
use long_integers::LongIntegers;
use units::FileUnits;

/// A column of the file, under the name that it gets in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileColumn {
    pub name: String,
    pub is_tag: bool,
}

impl FileColumn {
    pub fn field(name: String) -> Self {
        Self { name, is_tag: false }
    }
}

/// A property of how a file is read, with its value, such as `("zone", "UTC")`.
pub type Fact = (&'static str, String);

pub struct RowSink<'a> {
    path: &'a Path,
    pub store: &'a Store,
    pub access: &'a Access,
    /// The table that the file's name or `--table` gives.
    file_table: TableName,

    /// Existing values may be overwritten (`--replace`).
    replaces: bool,
    /// The tables become event tables, even without ties (`--events`).
    forces_events: bool,
    /// A reader sets this if later rows of its format may repeat earlier ones with other values.
    pub may_repeat: bool,
    /// A reader sets this if times are relative to a start, so the first is the same in any unit.
    pub counts_from_start: bool,

    /// The *current table*, to which single rows go.
    table: TableName,
    declared_decimals: BTreeMap<String, DecimalType>,
    pub typed: TypedFields,
    units: FileUnits,
    long_integers: LongIntegers,
    unique_times: UniqueTimes,
    /// This is decided at the first row of the current table.
    ties: Option<TiePolicy>,

    batch: Batch,
    /// For each column of the file, its columns in the batch. Clearing this makes the next row look
    /// up all columns again.
    batch_columns: Vec<ColumnsByKind>,
    /// For each column of the file that is a decimal field, its column in the batch.
    batch_decimal_columns: Vec<Option<usize>>,
    batch_cells: usize,
    batch_string_bytes: usize,

    destinations: BTreeMap<TableName, DestinationTable>,
    /// This is read on first use.
    import_log: Option<ImportLog>,

    /// If this is set, it gets the rows, and nothing is stored.
    pub survey: Option<RowSurvey>,

    pub rejects: RejectLog<'a>,
    pub facts: Vec<Fact>,
    /// These tell the user of ambiguities, and of what differs from the file.
    pub notes: Vec<String>,
    rows_read: u64,
    progress: &'a mut dyn FnMut(u64),
}

impl<'a> RowSink<'a> {
    pub fn new(
        path: &'a Path,
        store: &'a Store,
        access: &'a Access,
        table: TableName,
        settings: &Settings,
        rejects: RejectLog<'a>,
        progress: &'a mut dyn FnMut(u64),
    ) -> Self {
        // The readers that use a zone report an invalid one.
        let zone = settings.reading.time_zone().ok().flatten();
        Self {
            path,
            store,
            access,
            file_table: table.clone(),
            replaces: settings.replace,
            forces_events: settings.events,
            may_repeat: false,
            counts_from_start: false,
            table,
            declared_decimals: BTreeMap::new(),
            typed: TypedFields::new(zone),
            units: FileUnits::default(),
            long_integers: LongIntegers::new(),
            unique_times: UniqueTimes::new(true),
            ties: None,
            batch: restricted_batch(store, access),
            batch_columns: Vec::new(),
            batch_decimal_columns: Vec::new(),
            batch_cells: 0,
            batch_string_bytes: 0,
            destinations: BTreeMap::new(),
            import_log: None,
            survey: None,
            rejects,
            facts: Vec::new(),
            notes: Vec::new(),
            rows_read: 0,
            progress,
        }
    }

    /// Makes the sink pass its rows to a survey. The columns that its reader declares then go to a
    /// registry of their own, and not to the store's.
    pub fn surveying(self, survey: RowSurvey) -> Self {
        Self { survey: Some(survey), batch: Batch::new(Default::default()), ..self }
    }

    /// Returns an empty batch for [`Self::write_batch`].
    pub fn new_batch(&self) -> Batch {
        restricted_batch(self.store, self.access)
    }

    /// Prepares for reading the same file again, now that its times have turned out to be
    /// unordered. The batches that were written stay in the store, and will be written again.
    pub fn restart(&mut self) {
        drop(self.take_batch());
        self.unique_times = UniqueTimes::new(false);
        self.ties = None;
        self.rows_read = 0;
        self.destinations.values_mut().for_each(DestinationTable::restart);
        self.rejects.restart();
        self.typed.restart();
        self.units = FileUnits::default();
        self.facts.clear();
        self.notes.clear();
    }

    /// The name of the file's table, or the prefix for its tables if it has several.
    pub fn file_table(&self) -> String {
        self.file_table.name.to_string()
    }

    /// Directs the next rows to another table.
    pub fn select_table(&mut self, table: TableName) -> Result<(), RowsError> {
        self.flush()?;
        self.save_units();
        self.unique_times.forget_series();
        self.declared_decimals.clear();
        self.typed.forget_declarations();
        self.table = table;
        self.ties = None;
        Ok(())
    }

    /// Reports progress for a reader that writes its own batches.
    pub fn report_progress(&mut self, rows: u64) {
        (self.progress)(rows);
    }

    /// Writes the last batch and the import log, and returns the result.
    pub fn finish(mut self) -> Result<Imported, RowsError> {
        self.flush()?;
        self.rejects.flush()?;
        self.save_units();
        let destinations = std::mem::take(&mut self.destinations);
        for (name, destination) in &destinations {
            self.log_import(name, destination, &destination.placements)?;
        }

        let mut imported = Imported {
            rejected: self.rejects.count,
            rejections: std::mem::take(&mut self.rejects.listed),
            facts: std::mem::take(&mut self.facts),
            notes: std::mem::take(&mut self.notes),
            ..Imported::default()
        };
        imported.notes.extend(self.typed.notes());
        imported.notes.extend(self.long_integer_notes());
        if self.unique_times.moved > 0 {
            imported.notes.push(format!(
                "{} with the time of another one: each is 1 ns later than the one before it, as \
                 when this file was first imported. To keep the times, delete the table and \
                 import it again",
                count_with_noun(self.unique_times.moved, "row")
            ));
        }

        for (name, destination) in destinations {
            let after =
                self.store.tables().view_past_damage(&name, &destination.times, &mut |_| {})?;
            let totals = destination.totals(after.as_ref());
            imported.rows += totals.new;
            imported.known += totals.known;
            let title = self.title(&name);
            imported.notes.extend(destination.notes(&title, self.may_repeat));
            imported.tables.push(TableCount { name: title, rows: totals.new + totals.known });
        }
        Ok(imported)
    }

    /// The name by which the user knows a table.
    fn title(&self, table: &TableName) -> String {
        self.store.catalog().title(table)
    }

    fn file_error(&self, what: impl Display) -> RowsError {
        RowsError::file(self.path, what)
    }

    fn check_access(&self, table: &TableName) -> Result<(), RowsError> {
        self.access.check_write(&self.title(table)).map_err(|denied| self.file_error(denied))
    }

    /// Says how to import a file again in another way.
    fn reimport_hint(&self, title: &str) -> String {
        let dir = self.store.dir().display();
        format!(
            "To import all of it again, first run `tidewire delete -d {dir} --table {title} --all`"
        )
    }
}

/// Returns a batch that leaves alone the tables that the user may not write.
fn restricted_batch(store: &Store, access: &Access) -> Batch {
    if !access.limits_writes() {
        return store.batch();
    }
    let access = access.clone();
    let catalog = store.catalog();
    store.batch().restrict(move |table| access.check_write(&catalog.title(table)).is_ok())
}

/// Spells a value as a string, which a tag or a status has to be.
pub fn value_text<'v>(value: &Value<'v>) -> Cow<'v, str> {
    match value {
        Value::Text(text) => Cow::Borrowed(text),
        Value::Float(number) => number.to_string().into(),
        Value::Integer(number) => number.to_string().into(),
        Value::Unsigned(number) => number.to_string().into(),
        Value::Boolean(flag) => flag.to_string().into(),
    }
}

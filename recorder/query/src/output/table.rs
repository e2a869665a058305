//! The result of a query, and its text, CSV and JSON forms.
//!
//! ```
//! use std::str::FromStr;
//! use tidewire_query::{Engine, Format};
//!
//! let dir = tempfile::tempdir()?;
//! tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
//! let table = Engine::open(dir.path())?.sql_blocking("SELECT 1 AS one, 'a,b' AS two")?;
//! assert_eq!(table.to_csv(), "one,two\n1,\"a,b\"\n");
//! assert_eq!(table.to_json().to_string(), r#"[{"one":1,"two":"a,b"}]"#);
//! assert_eq!(Format::from_str("csv")?, Format::Csv);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fmt;
use std::io::{self, Write};
use std::str::FromStr;

use datafusion::arrow::array::{BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::ipc::reader::StreamReader;
use serde_json::Value;

use super::cell::{Cell, cell};
use super::csv::CsvWriter;
use super::json::JsonWriter;
use super::text;
use crate::error::{MissingData, QueryError};

/// A text format in which a [`Table`] can be written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Aligned columns for people.
    #[default]
    Table,
    /// A header line, quotes where needed (RFC 4180), and line ends of Unix.
    Csv,
    /// An array of objects; times as RFC 3339 text with nine fractional digits, in their own zone.
    Json,
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "table" | "text" => Ok(Self::Table),
            "csv" => Ok(Self::Csv),
            "json" => Ok(Self::Json),
            other => Err(format!("unknown format \"{other}\": use table, csv or json")),
        }
    }
}

/// The whole result of a query: rows with named columns, and notes about them.
#[derive(Clone, Debug)]
pub struct Table {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    names: Vec<String>,
    notes: Vec<String>,
    missing: MissingData,
}

impl Table {
    pub(crate) fn new(
        schema: SchemaRef,
        batches: Vec<RecordBatch>,
        names: Vec<String>,
        notes: Vec<String>,
    ) -> Self {
        Self { schema, batches, names, notes, missing: MissingData::default() }
    }

    /// The names of the columns, as they are shown.
    pub fn columns(&self) -> &[String] {
        &self.names
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Notes for the user, such as a name matched in another case.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The damaged parts that were skipped, each with file and offset.
    pub fn damaged(&self) -> &[String] {
        &self.missing.reports
    }

    pub(crate) fn missing_data(&self) -> &MissingData {
        &self.missing
    }

    /// Reads a result from an Arrow IPC stream.
    ///
    /// # Errors
    /// The stream is truncated or invalid.
    pub fn read(stream: impl io::Read, notes: Vec<String>) -> Result<Self, QueryError> {
        let broken = |error| QueryError::Plan(format!("the result cannot be read: {error}"));
        let mut stream = StreamReader::try_new(stream, None).map_err(broken)?;
        let schema = stream.schema();
        let names = schema.fields().iter().map(|field| field.name().clone()).collect();
        let batches = stream.by_ref().collect::<Result<_, _>>().map_err(broken)?;
        // A server reports damage by aborting the response after the last batch.
        io::copy(stream.get_mut(), &mut io::sink()).map_err(|error| broken(error.into()))?;
        Ok(Self::new(schema, batches, names, notes))
    }

    pub(crate) fn with_missing(self, missing: MissingData) -> Self {
        Self { missing, ..self }
    }

    /// The table, or an error that lists [`Table::damaged`] if that is not empty.
    pub fn whole(self) -> Result<Self, QueryError> {
        self.missing.require_none()?;
        Ok(self)
    }

    /// Keeps the rows for which `keep` is true. It gets the values of [`Table::rows`].
    pub fn only(mut self, keep: impl Fn(&[Value]) -> bool) -> Self {
        let mask: Vec<bool> = self.rows().map(|row| keep(&row)).collect();
        let mut rest = &mask[..];
        for batch in &mut self.batches {
            let (batch_mask, later) = rest.split_at(batch.num_rows());
            // The mask has the batch's length, so this cannot fail.
            if let Ok(kept) = filter_record_batch(batch, &BooleanArray::from(batch_mask.to_vec())) {
                *batch = kept;
            }
            rest = later;
        }
        self
    }

    /// The rows as Arrow batches. Their fields have the planner's names, which may differ from
    /// those of [`Table::columns`].
    pub fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Every row as JSON values in column order: integers, floats, text, RFC 3339 times.
    pub fn rows(&self) -> impl Iterator<Item = Vec<Value>> + '_ {
        self.cells().map(|row| row.iter().map(Cell::json).collect())
    }

    /// Works like [`Self::rows`], but decimals are the nearest floats and not strings.
    pub fn float_rows(&self) -> impl Iterator<Item = Vec<Value>> + '_ {
        let json = |cell: &Cell<'_>| match cell {
            Cell::Decimal(text) => text.parse::<f64>().map_or(Value::Null, Value::from),
            other => other.json(),
        };
        self.cells().map(move |row| row.iter().map(json).collect())
    }

    /// One value by row and column name.
    ///
    /// ```
    /// # let dir = tempfile::tempdir()?;
    /// # tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
    /// # let engine = tidewire_query::Engine::open(dir.path())?;
    /// let table = engine.sql_blocking("SELECT 6 * 7 AS answer")?;
    /// assert_eq!(table.value(0, "answer"), Some(serde_json::json!(42)));
    /// assert_eq!(table.value(1, "answer"), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn value(&self, row: usize, column: &str) -> Option<Value> {
        let index = self.names.iter().position(|name| name == column)?;
        let mut row_in_batch = row;
        for batch in &self.batches {
            if row_in_batch < batch.num_rows() {
                return Some(cell(batch, index, row_in_batch).json());
            }
            row_in_batch -= batch.num_rows();
        }
        None
    }

    /// Aligned text of at most `max_rows` rows, followed by the row count.
    pub fn to_text(&self, max_rows: Option<usize>) -> String {
        let mut out = Vec::new();
        // Writing to memory cannot fail, and every cell's text is UTF-8.
        let _ = text::render(self, max_rows, &mut out);
        String::from_utf8_lossy(&out).into_owned()
    }

    pub fn to_csv(&self) -> String {
        let mut out = Vec::new();
        // Writing to memory cannot fail, and every cell's text is UTF-8.
        let _ = self.write(Format::Csv, &mut out);
        String::from_utf8_lossy(&out).into_owned()
    }

    /// An array with an object for each row.
    pub fn to_json(&self) -> Value {
        let object = |row: Vec<Value>| Value::Object(self.names.iter().cloned().zip(row).collect());
        Value::Array(self.rows().map(object).collect())
    }

    /// Writes the table in `format`; text is not shortened.
    pub fn write(&self, format: Format, out: &mut dyn Write) -> io::Result<()> {
        match format {
            Format::Table => text::render(self, None, out),
            Format::Csv => {
                let mut writer = CsvWriter::new(out, &self.names)?;
                self.batches.iter().try_for_each(|batch| writer.write_batch(batch))
            }
            Format::Json => {
                let mut writer = JsonWriter::new(out, &self.names)?;
                self.batches.iter().try_for_each(|batch| writer.write_batch(batch))?;
                writer.finish().map(drop)
            }
        }
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = Vec<Cell<'_>>> {
        self.batches.iter().flat_map(|batch| {
            (0..batch.num_rows()).map(move |row| {
                (0..batch.num_columns()).map(|column| cell(batch, column, row)).collect()
            })
        })
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text(None))
    }
}

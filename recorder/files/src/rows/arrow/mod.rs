//! Imports Parquet and Arrow files, whose columns are typed.
//!
//! The first record batch decides which columns give the `time`, which are tags, and what type each
//! `field` gets. Every batch is then converted column by column to `plain` values, and handed to
//! the sink row by row.

mod decimal;
mod field;
pub mod lengths;
mod list;
mod open;
pub mod plain;
mod time;
mod time_search;

use std::path::Path;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use jiff::tz::TimeZone;
use tidewire_store::{Decimal, Value};

use super::error::ReadAbort;
use super::quality::{self, QualityCandidate, QualityFilter};
use super::sink::{FileColumn, RowSink};
use super::typed::WIDEST_DECIMAL;
use super::{Kind, RowsError, Settings, common};
use field::FieldConversion;
use open::BatchReader;
use plain::{NamedArray, PlainArray};
use time::RowTimes;

/// InfluxDB 3 marks a tag column with this metadata.
const INFLUX_ROLE_KEY: &str = "iox::column::type";
const INFLUX_TAG_ROLE: &str = "iox::column_type::tag";

pub fn read(
    path: &Path,
    kind: Kind,
    settings: &Settings,
    sink: &mut RowSink<'_>,
) -> Result<(), ReadAbort> {
    let mut batches = BatchReader::open(path, kind)?;
    let Some(first) = batches.next() else {
        return Err(RowsError::file(path, "it has no rows").into());
    };
    let first = first.map_err(|error| RowsError::unreadable(path, error))?;
    let mut import = ArrowImport::new(path, &batches.schema, &first, settings, sink)?;

    for batch in std::iter::once(Ok(first)).chain(batches) {
        match batch {
            Ok(batch) => import.add_batch(&batch, sink)?,
            Err(error) => {
                sink.rejects.add_unreadable_rest(import.rows + 1, error)?;
                break;
            }
        }
    }
    sink.notes.extend(import.qualities.notes(&import.columns));
    sink.notes.extend(import.times.notes());
    Ok(())
}

struct ArrowImport<'a> {
    path: &'a Path,
    /// These include the time columns, which never get a value.
    columns: Vec<FileColumn>,
    /// There is one for each column, and it is `None` for a time column.
    conversions: Vec<Option<FieldConversion>>,
    /// The decimal fields whose type has more digits than a table keeps.
    wide_decimals: Vec<usize>,
    times: RowTimes,
    /// The zone of timestamp fields that name none, unless it is UTC.
    zone: Option<TimeZone>,
    qualities: QualityFilter,
    rows: u64,
}

impl<'a> ArrowImport<'a> {
    /// Chooses the role and the type of each column, and declares them to the sink.
    fn new(
        path: &'a Path,
        schema: &Schema,
        first: &RecordBatch,
        settings: &Settings,
        sink: &mut RowSink<'_>,
    ) -> Result<Self, RowsError> {
        let unreadable = |error| RowsError::unreadable(path, error);
        let arrays = plain::flatten_structs(first).map_err(unreadable)?;
        common::check_named_columns(path, settings, &plain::names(&arrays))?;
        let mut times = time_search::find(path, &arrays, &settings.reading)?;
        sink.facts.extend_from_slice(&times.facts);

        let columns = choose_tags(&arrays, schema, &settings.tags);
        sink.check_tags(&columns)?;
        times.set_tags(&columns);
        let stored = (0..columns.len()).filter(|index| !times.columns().contains(index));
        sink.facts.push(common::tags_fact(stored.map(|index| &columns[index])));

        let wide_decimals = declare_decimals(&arrays, &columns, times.columns(), settings, sink);
        for (NamedArray { name, .. }, column) in arrays.iter().zip(&columns) {
            let field = schema.field_with_name(name).ok();
            if let Some(unit) = field.and_then(|field| field.metadata().get("unit")) {
                sink.declare_unit(column, unit)?;
            }
        }
        let conversions = choose_conversions(&arrays, &columns, times.columns(), sink);
        let candidates = quality_candidates(&arrays, &columns).map_err(unreadable)?;
        let qualities = QualityFilter::new(&candidates, &columns, sink);
        let zone = sink.typed.zone.clone();
        Ok(Self { path, columns, conversions, wide_decimals, times, zone, qualities, rows: 0 })
    }

    fn add_batch(&mut self, batch: &RecordBatch, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
        let unreadable = |error| RowsError::unreadable(self.path, error);
        let arrays = plain::flatten_structs(batch).map_err(unreadable)?;
        let times = self.times.read(&arrays).map_err(unreadable)?;
        let values = self.convert(&arrays).map_err(unreadable)?;

        let mut cells = Vec::new();
        for (row, time) in times.into_iter().enumerate() {
            self.rows += 1;
            if let Some(reason) = self.overlong_decimal(&values, row) {
                sink.rejects.add(self.rows, reason, "")?;
                continue;
            }
            match time {
                Ok(time) => {
                    cells.clear();
                    cells.extend(values.iter().map(|column| column.as_ref()?.get(row)));
                    self.qualities.add_row(sink, time, &self.columns, &cells)?;
                }
                Err(reason) => sink.rejects.add(self.rows, reason.to_string(), "")?,
            }
        }
        Ok(())
    }

    fn convert(&self, arrays: &[NamedArray]) -> Result<Vec<Option<PlainArray>>, ArrowError> {
        let mut values = Vec::new();
        for (source, conversion) in arrays.iter().zip(&self.conversions) {
            values.push(match conversion {
                Some(conversion) => Some(conversion.apply(&source.array, self.zone.as_ref())?),
                None => None,
            });
        }
        Ok(values)
    }

    /// Returns the reason to reject a row with a decimal that would have to be rounded.
    #[inline]
    fn overlong_decimal(&self, values: &[Option<PlainArray>], row: usize) -> Option<String> {
        for &index in &self.wide_decimals {
            if let Some(column) = &values[index]
                && let Some(Value::Text(text)) = column.get(row)
                && Decimal::parse(text).is_none()
            {
                return Some(format!(
                    "`{text}` in column `{}` has more than 38 digits: round it, or cast it to a \
                     string",
                    self.columns[index].name
                ));
            }
        }
        None
    }
}

/// Returns the columns of the table. What the file suggests as tags counts only without `--tag`.
fn choose_tags(arrays: &[NamedArray], schema: &Schema, requested: &[String]) -> Vec<FileColumn> {
    let mut columns = Vec::new();
    for (index, NamedArray { name, array }) in arrays.iter().enumerate() {
        let is_chosen = if requested.is_empty() {
            plain::is_string_dictionary(array.data_type()) || is_influx_tag(schema, name)
        } else {
            requested.contains(name)
        };
        let is_tag = is_chosen || name.eq_ignore_ascii_case("point");
        columns.push(FileColumn { name: common::column_name(name, index), is_tag });
    }
    columns
}

fn is_influx_tag(schema: &Schema, name: &str) -> bool {
    let Ok(field) = schema.field_with_name(name) else { return false };
    field.metadata().get(INFLUX_ROLE_KEY).is_some_and(|role| role == INFLUX_TAG_ROLE)
}

/// Declares the file's decimal fields and those of `--exact`. Returns the indices of the wide ones.
fn declare_decimals(
    arrays: &[NamedArray],
    columns: &[FileColumn],
    time_columns: &[usize],
    settings: &Settings,
    sink: &mut RowSink<'_>,
) -> Vec<usize> {
    let mut wide = Vec::new();
    for (index, NamedArray { name, array }) in arrays.iter().enumerate() {
        let column = &columns[index];
        if column.is_tag || time_columns.contains(&index) {
            continue;
        }
        if let Some(ty) = decimal::table_type(array.data_type()) {
            sink.declare_decimal(column, ty);
        } else if decimal::is_wide(array.data_type()) {
            sink.declare_decimal(column, WIDEST_DECIMAL);
            wide.push(index);
        } else if settings.exact.contains(name) {
            sink.declare_decimal(column, WIDEST_DECIMAL);
        }
    }
    wide
}

fn choose_conversions(
    arrays: &[NamedArray],
    columns: &[FileColumn],
    time_columns: &[usize],
    sink: &mut RowSink<'_>,
) -> Vec<Option<FieldConversion>> {
    let mut conversions = vec![None; arrays.len()];
    let mut imported_as_text: Vec<&str> = Vec::new();
    for (index, NamedArray { name, array }) in arrays.iter().enumerate() {
        if time_columns.contains(&index) {
            continue;
        }
        let conversion = FieldConversion::choose(&columns[index], array, sink);
        if conversion == FieldConversion::Plain && plain::table_type(array.data_type()).is_none() {
            imported_as_text.push(name);
        }
        conversions[index] = Some(conversion);
    }

    if !imported_as_text.is_empty() {
        sink.notes.push(format!(
            "columns of a type that a table does not have are imported as text: `{}`",
            imported_as_text.join("`, `")
        ));
    }
    conversions
}

/// Finds the columns that may mark another one's values as bad, and shows them their first cells.
fn quality_candidates(
    arrays: &[NamedArray],
    columns: &[FileColumn],
) -> Result<Vec<QualityCandidate>, ArrowError> {
    let mut candidates = quality::candidates(columns);
    for candidate in &mut candidates {
        let cells = plain::to_strings(&arrays[candidate.status_column].array)?;
        for cell in cells.iter().flatten() {
            candidate.observe(cell);
        }
    }
    Ok(candidates)
}

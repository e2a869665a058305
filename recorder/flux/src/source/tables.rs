//! Converts the result of an InfluxQL `SELECT` to Flux tables.
//!
//! InfluxQL returns each series with a time column and a column for each field. Flux has a table
//! for each field of each series, with the values in `_value`. Its *group key*, the constant
//! columns that identify it, has the time range, the tags, `_field` and `_measurement`.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::result::{QueryResult, Series};

use super::ReadSpec;
use super::fields::StoredField;
use super::mode::{ReadMode, Reducer, WindowBound};
use crate::table::{Cells, Column, ColumnKind, Table};
use crate::transform::Aggregator;

/// Describes the statement whose result is converted.
pub(super) struct TableBuilder<'a> {
    pub spec: &'a ReadSpec<'a>,
    pub measurement: &'a Arc<str>,
    pub mode: ReadMode,
}

/// The rows of one field of one series.
struct FieldRows {
    times: Vec<Value>,
    values: Vec<Value>,
}

impl TableBuilder<'_> {
    /// Converts a result whose columns are the time and then `fields`.
    pub fn build(&self, result: QueryResult, fields: &[StoredField]) -> Vec<Table> {
        let mut tables = Vec::with_capacity(result.series.len() * fields.len());
        for series in result.series {
            let tags = tag_columns(&series);
            for (column, field) in (1..).zip(fields) {
                let Some(rows) = self.field_rows(&series, column) else { continue };
                tables.push(self.table(self.series_key(&tags, field), rows));
            }
        }
        tables
    }

    /// Extracts one column of a series. Returns `None` if it has no values.
    fn field_rows(&self, series: &Series, column: usize) -> Option<FieldRows> {
        let keeps_empty = matches!(self.mode, ReadMode::Windows { create_empty: true, .. });
        let is_count = matches!(self.mode.reducer(), Some(Reducer::Aggregator(Aggregator::Count)));

        let rows = series.rows();
        let mut times = Vec::with_capacity(rows.len());
        let mut values = Vec::with_capacity(rows.len());
        let mut has_values = false;
        for row in rows {
            let Some(Value::Time(time)) = row.first() else { continue };
            let Some(value) = row.get(column) else { continue };
            // A count is 0 where there are no values.
            let is_empty = value.is_null() || (is_count && *value == Value::Integer(0));
            has_values |= !is_empty;
            if !is_empty || keeps_empty {
                times.push(Value::Time(self.flux_time(*time)));
                values.push(value.clone());
            }
        }
        has_values.then_some(FieldRows { times, values })
    }

    /// InfluxQL gives a window the time of its start. Flux uses either bound, clipped to the range.
    #[inline]
    fn flux_time(&self, time: i64) -> i64 {
        let ReadMode::Windows { grid, time: bound, .. } = self.mode else { return time };
        match bound {
            WindowBound::Start => time.max(self.spec.range.start),
            WindowBound::Stop => time.saturating_add(grid.every).min(self.spec.range.stop),
        }
    }

    /// Returns the group key without the time range, sorted by name.
    fn series_key(&self, tags: &[Column], field: &StoredField) -> Vec<Column> {
        let mut key = tags.to_vec();
        key.push(Column::key("_field", ColumnKind::Text, Value::Text(field.name.clone())));
        key.push(Column::key(
            "_measurement",
            ColumnKind::Text,
            Value::Text(self.measurement.clone()),
        ));
        if let Some(names) = self.spec.group_by {
            key.retain(|column| names.contains(&column.name));
        }
        key.sort_by(|a, b| a.name.cmp(&b.name));
        key
    }

    /// Assembles a table. The order of its columns is InfluxDB's, which depends on how InfluxDB
    /// would run the query.
    fn table(&self, series_key: Vec<Column>, rows: FieldRows) -> Table {
        let row_count = rows.values.len();
        let value = value_column(rows.values);
        let time = match self.mode {
            // An aggregate of the whole range has no time.
            ReadMode::Whole(Reducer::Aggregator(_)) => None,
            _ => Some(Column::new("_time", ColumnKind::Time, Cells::Varying(rows.times))),
        };

        let mut columns = vec![
            Column::key("_start", ColumnKind::Time, Value::Time(self.spec.range.start)),
            Column::key("_stop", ColumnKind::Time, Value::Time(self.spec.range.stop)),
        ];
        let comes_from_storage = self.mode.reducer().is_none_or(Reducer::runs_in_influxdb_storage);
        if !comes_from_storage {
            columns.extend(series_key);
            columns.push(value);
            columns.extend(time);
        } else if self.spec.group_by.is_some() {
            if let Some(time) = time {
                columns.insert(0, time);
            }
            columns.extend(series_key);
            columns.push(value);
        } else {
            columns.extend(time);
            columns.push(value);
            columns.extend(series_key);
        }
        Table { columns, row_count }
    }
}

fn tag_columns(series: &Series) -> Vec<Column> {
    let mut columns = Vec::new();
    for (name, value) in &series.tags {
        // InfluxQL shows a missing tag as empty. Flux's own columns hide tags of their names.
        if !value.is_empty() && !matches!(&**name, "_field" | "_measurement") {
            columns.push(Column::key(name, ColumnKind::Text, Value::from(&**value)));
        }
    }
    columns
}

/// Builds the column `_value`. Sums that overflow integers are floats, so the types can be mixed;
/// then all values become floats.
fn value_column(mut values: Vec<Value>) -> Column {
    let mut kinds = values.iter().filter_map(ColumnKind::of);
    if let Some(first) = kinds.next()
        && kinds.all(|kind| kind == first)
    {
        return Column::new("_value", first, Cells::Varying(values));
    }

    for value in &mut values {
        *value = value.as_f64().map_or(Value::Null, Value::Float);
    }
    Column::new("_value", ColumnKind::Double, Cells::Varying(values))
}

//! A database in memory, on which tests run InfluxQL without a real store.
//!
//! A [`Store`] keeps points in maps. Its [`View`] is a copy in columns, which implements the
//! executor's [`Source`], with one [`Memory`] table for each measurement.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_influxql::{
    Cells, Chunk, Column, Field, FieldType, Piece, Policy, Scan, Source, SourceError, Summary,
    Table, Take, TakePiece, Value,
};

use super::lines::Line;

type Tags = Vec<(String, String)>;

/// The fields of one series, by time.
type Points = BTreeMap<i64, BTreeMap<String, Value>>;

/// Points by policy and measurement, then by series.
#[derive(Clone, Default)]
pub struct Store {
    /// The retention policies besides `autogen`.
    pub policies: Vec<String>,
    points: BTreeMap<(String, String), BTreeMap<Tags, Points>>,
}

impl Store {
    /// Adds points. Those without a time get `now`.
    pub fn write(&mut self, policy: &str, lines: Vec<Line>, now: i64) {
        for line in lines {
            let key = (policy.to_owned(), line.measurement);
            let measurement = self.points.entry(key).or_default();
            // A point with a field of another type than before is refused.
            let conflicts = line.fields.iter().any(|(name, value)| {
                let mut known = measurement.values().flat_map(BTreeMap::values);
                known.any(|fields| fields.get(name).is_some_and(|old| kind(old) != kind(value)))
            });
            if !conflicts {
                let series = measurement.entry(line.tags).or_default();
                series.entry(line.time.unwrap_or(now)).or_default().extend(line.fields);
            }
        }
        self.points.retain(|_, series| !series.is_empty());
    }

    /// Deletes points of series, which are numbered as the view has them.
    pub fn delete(
        &mut self,
        policy: &str,
        measurement: &str,
        series: &[usize],
        times: &RangeInclusive<i64>,
    ) {
        let key = (policy.to_owned(), measurement.to_owned());
        let Some(all_series) = self.points.get_mut(&key) else { return };
        for (number, points) in all_series.values_mut().enumerate() {
            if series.contains(&number) {
                points.retain(|time, _| !times.contains(time));
            }
        }
        all_series.retain(|_, points| !points.is_empty());
        self.points.retain(|_, series| !series.is_empty());
    }

    /// Copies the points into tables that scan `rows_per_chunk` rows at a time.
    pub fn view(&self, rows_per_chunk: usize, summaries: bool) -> View {
        let tables = self
            .points
            .iter()
            .map(|(key, series)| (key.clone(), Memory::new(series, rows_per_chunk, summaries)));
        View { policies: self.policies.clone(), tables: tables.collect() }
    }
}

/// A snapshot of a [`Store`], with its tables by policy and measurement.
pub struct View {
    policies: Vec<String>,
    tables: BTreeMap<(String, String), Memory>,
}

impl Source for View {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        let others = self.policies.iter().map(|name| Policy {
            name: name.clone(),
            default: false,
            ..Policy::default()
        });
        Ok(std::iter::once(Policy::default()).chain(others).collect())
    }

    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        let policy = policy.unwrap_or("autogen");
        let names = self.tables.keys().filter(|(table_policy, _)| table_policy == policy);
        Ok(names.map(|(_, name)| name.clone()).collect())
    }

    fn table(
        &self,
        policy: Option<&str>,
        measurement: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        let key = (policy.unwrap_or("autogen").to_owned(), measurement.to_owned());
        Ok(self.tables.get(&key).map(|table| Box::new(table) as Box<dyn Table>))
    }
}

/// One measurement in columns.
pub struct Memory {
    tags: Vec<String>,
    fields: Vec<Field>,
    series: Vec<SeriesRows>,
    rows_per_chunk: usize,
    /// Whether the table offers the optional shortcuts `summary` and `series_with`.
    summaries: bool,
}

/// One series. Its tags and columns are in the order of the table's tags and fields.
struct SeriesRows {
    tags: Vec<String>,
    times: Vec<i64>,
    columns: Vec<Vec<Value>>,
}

impl SeriesRows {
    /// A missing tag becomes an empty string, and a missing value a null.
    fn new(own_tags: &Tags, points: &Points, tags: &[String], fields: &[Field]) -> Self {
        let tag_value = |tag: &String| {
            let found = own_tags.iter().find(|(name, _)| name == tag);
            found.map(|(_, value)| value.clone()).unwrap_or_default()
        };
        let column = |field: &Field| {
            points
                .values()
                .map(|row| row.get(&field.name).cloned().unwrap_or(Value::Null))
                .collect()
        };
        Self {
            tags: tags.iter().map(tag_value).collect(),
            times: points.keys().copied().collect(),
            columns: fields.iter().map(column).collect(),
        }
    }
}

impl Memory {
    fn new(all_series: &BTreeMap<Tags, Points>, rows_per_chunk: usize, summaries: bool) -> Self {
        let mut tags: Vec<String> =
            all_series.keys().flatten().map(|(name, _)| name.clone()).collect();
        tags.sort();
        tags.dedup();

        let mut fields = BTreeMap::new();
        for (name, value) in all_series.values().flat_map(BTreeMap::values).flatten() {
            fields.entry(name.clone()).or_insert_with(|| kind(value));
        }
        let fields: Vec<Field> =
            fields.into_iter().map(|(name, kind)| Field { name, kind }).collect();

        let series = all_series
            .iter()
            .map(|(own_tags, points)| SeriesRows::new(own_tags, points, &tags, &fields));
        Self { series: series.collect(), tags, fields, rows_per_chunk, summaries }
    }
}

impl Table for &Memory {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn series(&self) -> usize {
        self.series.len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.series[series].tags[tag]
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        let all_series = 0..self.series.len();
        self.summaries
            .then(|| all_series.filter(|series| self.tag(*series, tag) == value).collect())
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        for number in scan.series {
            let rows = &self.series[*number];
            let has_value = |row: &usize| {
                scan.fields.iter().any(|field| rows.columns[*field][*row] != Value::Null)
            };
            let selected: Vec<usize> = (0..rows.times.len())
                .filter(|row| scan.times.contains(&rows.times[*row]) && has_value(row))
                .collect();
            let mut chunks: Vec<&[usize]> = selected.chunks(self.rows_per_chunk).collect();
            if scan.newest_first {
                chunks.reverse();
            }

            let mut delivered = 0;
            for chunk in chunks {
                if scan.enough.is_some_and(|enough| delivered >= enough) {
                    break;
                }
                if self.deliver_chunk(scan, *number, chunk, take).is_break() {
                    break;
                }
                delivered += chunk.len();
            }
        }
        Ok(())
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.scan(scan, &mut |series, chunk| {
            let times = chunk.times[0]..=chunk.times[chunk.times.len() - 1];
            let summaries: Vec<Summary> =
                scan.fields.iter().map(|field| self.summarize(series, *field, &times)).collect();

            // The executor may decline the summaries, and then gets the rows.
            if together(&times) && take(series, Piece::Summaries(&summaries)).is_continue() {
                return ControlFlow::Continue(());
            }
            take(series, Piece::Rows(chunk))
        })
    }

    fn summary(&self, series: usize, field: usize, times: &RangeInclusive<i64>) -> Option<Summary> {
        self.summaries.then(|| self.summarize(series, field, times))
    }
}

impl Memory {
    fn summarize(&self, series: usize, field: usize, times: &RangeInclusive<i64>) -> Summary {
        let rows = &self.series[series];
        let rows = rows.times.iter().zip(&rows.columns[field]);
        let rows = rows.filter(|(time, value)| times.contains(*time) && **value != Value::Null);
        let rows: Vec<(i64, Value)> = rows.map(|(time, value)| (*time, value.clone())).collect();

        let sum = match self.fields[field].kind {
            FieldType::Float => Value::Float(rows.iter().map(|(_, value)| as_number(value)).sum()),
            FieldType::Integer => {
                Value::Integer(rows.iter().map(|(_, value)| as_number(value) as i64).sum())
            }
            _ => Value::Null,
        };

        let none = (0, Value::Null);
        // Among equal values, the earliest is the minimum or the maximum.
        let mut min = rows.first().unwrap_or(&none);
        let mut max = min;
        for row in &rows {
            if as_number(&row.1) < as_number(&min.1) {
                min = row;
            }
            if as_number(&row.1) > as_number(&max.1) {
                max = row;
            }
        }

        Summary {
            count: rows.len() as u64,
            sum,
            min: min.clone(),
            max: max.clone(),
            first: rows.first().unwrap_or(&none).clone(),
            last: rows.last().unwrap_or(&none).clone(),
            sketch: None,
        }
    }
    /// Hands the chosen rows of a series to the executor, as one chunk.
    fn deliver_chunk(
        &self,
        scan: &Scan<'_>,
        series: usize,
        chosen: &[usize],
        take: &mut Take<'_>,
    ) -> ControlFlow<()> {
        let rows = &self.series[series];
        let times: Vec<i64> = chosen.iter().map(|row| rows.times[*row]).collect();
        let buffers: Vec<_> = scan
            .fields
            .iter()
            .map(|field| ColumnBuffer::new(&rows.columns[*field], chosen))
            .collect();
        let kinds = scan.fields.iter().map(|field| self.fields[*field].kind);
        let columns: Vec<_> =
            buffers.iter().zip(kinds).map(|(buffer, kind)| buffer.column(kind)).collect();
        take(series, &Chunk { times: &times, columns: &columns })
    }
}

fn as_number(value: &Value) -> f64 {
    match value {
        Value::Boolean(value) => f64::from(*value),
        value => value.as_f64().unwrap_or(0.0),
    }
}

/// Owns the cells that a [`Column`] borrows. Only the vector of the field's type is used.
struct ColumnBuffer<'a> {
    valid: Vec<bool>,
    floats: Vec<f64>,
    integers: Vec<i64>,
    unsigned: Vec<u64>,
    booleans: Vec<bool>,
    texts: Vec<&'a str>,
}

impl<'a> ColumnBuffer<'a> {
    fn new(values: &'a [Value], chosen: &[usize]) -> Self {
        // Cells without a value hold junk, which shows in a result if the executor reads them.
        let len = chosen.len();
        let mut buffer = Self {
            valid: chosen.iter().map(|row| values[*row] != Value::Null).collect(),
            floats: vec![f64::NAN; len],
            integers: vec![-77; len],
            unsigned: vec![77; len],
            booleans: vec![true; len],
            texts: vec!["none"; len],
        };
        for (index, row) in chosen.iter().enumerate() {
            match &values[*row] {
                Value::Float(value) => buffer.floats[index] = *value,
                Value::Integer(value) => buffer.integers[index] = *value,
                Value::Unsigned(value) => buffer.unsigned[index] = *value,
                Value::Boolean(value) => buffer.booleans[index] = *value,
                Value::Text(value) => buffer.texts[index] = value,
                _ => {}
            }
        }
        buffer
    }

    fn column(&self, kind: FieldType) -> Column<'_> {
        let has_values = self.valid.contains(&true);
        let has_gaps = self.valid.contains(&false);
        let cells = match kind {
            _ if !has_values => Cells::Nothing,
            FieldType::Float => Cells::Float(&self.floats),
            FieldType::Integer => Cells::Integer(&self.integers),
            FieldType::Unsigned => Cells::Unsigned(&self.unsigned),
            FieldType::Boolean => Cells::Boolean(&self.booleans),
            FieldType::String => Cells::String(&self.texts),
        };
        Column { cells, valid: has_gaps.then_some(&self.valid) }
    }
}

pub fn kind(value: &Value) -> FieldType {
    match value {
        Value::Float(_) => FieldType::Float,
        Value::Integer(_) => FieldType::Integer,
        Value::Unsigned(_) => FieldType::Unsigned,
        Value::Boolean(_) => FieldType::Boolean,
        _ => FieldType::String,
    }
}

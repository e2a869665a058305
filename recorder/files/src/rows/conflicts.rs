//! Detects the values that an import would overwrite in an ordinary table.
//!
//! A row's *place* is its series and its time. A *conflict* is a row of the file whose place the
//! table has already, with another value in some field that both have.

use std::collections::{HashMap, HashSet};
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Cells, Decimal, DecimalType, Kind, Piece, Rows, TableView, Value, Want};
use tidewire_table::timestamp_text;

use super::sink::value_text;

/// A decimal with up to this many digits is the shortest one of its float.
pub const FLOAT_DIGITS: u8 = 15;

/// A message quotes only the beginning of a long string.
pub const MAX_QUOTED_CHARS: usize = 40;

/// The conflicts of a file so far.
#[derive(Debug, Default)]
pub struct ValueConflicts {
    pub rows: u64,
    /// This describes the first conflict for the user.
    pub first_difference: Option<String>,
}

/// How many rows of a batch a table has.
#[derive(Clone, Copy, Default)]
pub struct BatchOverlap {
    /// The table has a row at their place.
    pub known: u64,
    /// That row is also certain to have all their values.
    pub identical: u64,
}

impl ValueConflicts {
    /// Looks up the rows within `times` in the table's contents `before` the import, and adds their
    /// conflicts.
    pub fn compare(
        &mut self,
        rows: &Rows,
        before: &TableView,
        times: &RangeInclusive<i64>,
    ) -> BatchOverlap {
        let mut overlap = BatchOverlap::default();
        let mut series = shared_series(rows, before, times);
        if series.is_empty() {
            return overlap;
        }
        // In the order of the store's files, each block is opened once.
        before.all_series().sort(&mut series);

        // Among rows of one place, the last one wins.
        let rows_by_place: HashMap<(u32, i64), usize> =
            rows.places().enumerate().map(|(row, place)| (place, row)).collect();
        let batch = ComparableBatch::new(rows, before);
        let fields: Vec<usize> = batch.shared_columns.iter().map(|shared| shared.field).collect();
        let request = Want { times: times.clone(), ..Want::new(&series, &fields) };

        let mut compare_piece = |series: u32, piece: &Piece<'_>| {
            for (&time, stored_row) in piece.times.iter().zip(piece.rows.clone()) {
                let Some(&row) = rows_by_place.get(&(series, time)) else { continue };
                overlap.known += 1;
                match batch.compare_row(row, piece, stored_row) {
                    RowComparison::Identical => overlap.identical += 1,
                    RowComparison::Compatible => {}
                    RowComparison::Differs { field, stored, new } => {
                        self.add(&before.fields()[field].name, time, &stored, &new);
                    }
                }
            }
            ControlFlow::Continue(())
        };
        before.read_past_damage(&request, &mut compare_piece, &mut |_| {});
        overlap
    }

    fn add(&mut self, field: &str, time: i64, stored: &Value<'_>, new: &Value<'_>) {
        self.rows += 1;
        if self.first_difference.is_none() {
            let time = format_time(time);
            self.first_difference = Some(format!(
                "`{field}` at {time} was {}, and here it is {}",
                quote(stored),
                quote(new)
            ));
        }
    }
}

enum RowComparison<'a> {
    Identical,
    /// No value differs, but the new row may add something.
    Compatible,
    Differs {
        field: usize,
        stored: Value<'a>,
        new: Value<'a>,
    },
}

/// The indices of a column in the batch and of the same field in the table's view.
struct SharedColumn {
    column: usize,
    field: usize,
}

/// Shows the values of a batch as a view of the table would: decimals as floats, and timestamps as
/// strings.
struct ComparableBatch<'a> {
    rows: &'a Rows,
    shared_columns: Vec<SharedColumn>,
    /// These two have an element for each column of the batch.
    decimal_types: Vec<Option<DecimalType>>,
    timestamp_texts: Vec<Option<Cells>>,
}

impl<'a> ComparableBatch<'a> {
    fn new(rows: &'a Rows, table: &TableView) -> Self {
        let fields = table.fields();
        let mut batch = Self {
            rows,
            shared_columns: Vec::new(),
            decimal_types: Vec::new(),
            timestamp_texts: Vec::new(),
        };
        for (index, column) in rows.columns().enumerate() {
            if let Ok(field) = fields.binary_search_by(|field| (*field.name).cmp(column.field()))
                && are_comparable(fields[field].kind, column.field_kind())
            {
                batch.shared_columns.push(SharedColumn { column: index, field });
            }
            batch.decimal_types.push(column.decimal());
            batch.timestamp_texts.push(column.is_timestamp().then(|| timestamp_texts(rows, index)));
        }
        batch
    }

    /// The `piece` has the cells of the shared columns, in their order.
    fn compare_row<'v>(
        &'v self,
        row: usize,
        piece: &Piece<'v>,
        stored_row: usize,
    ) -> RowComparison<'v> {
        let mut equal_values = 0;
        for (shared, cells) in self.shared_columns.iter().zip(piece.cells) {
            let Some(stored) = cells.and_then(|cells| cells.get(stored_row)) else { continue };
            let Some(new) = self.value(shared.column, row) else { continue };
            if !is_same(&stored, &new) {
                return RowComparison::Differs { field: shared.field, stored, new };
            }
            equal_values += 1;
        }

        let columns = 0..self.decimal_types.len();
        let values = columns.filter(|column| self.rows.get(*column, row).is_some()).count();
        if equal_values == values && !self.has_long_decimal(row) {
            RowComparison::Identical
        } else {
            RowComparison::Compatible
        }
    }

    /// Long decimals may differ where their floats do not.
    fn has_long_decimal(&self, row: usize) -> bool {
        (0..self.decimal_types.len())
            .filter_map(|column| self.decimal(column, row))
            .any(|decimal| decimal.trimmed().digits() > FLOAT_DIGITS)
    }

    fn value(&self, column: usize, row: usize) -> Option<Value<'_>> {
        if let Some(texts) = &self.timestamp_texts[column] {
            return texts.get(row);
        }
        match self.decimal(column, row) {
            Some(decimal) => Some(Value::Float(decimal.to_f64())),
            None => self.rows.get(column, row),
        }
    }

    fn decimal(&self, column: usize, row: usize) -> Option<Decimal> {
        let ty = self.decimal_types[column]?;
        ty.read(self.rows.get(column, row)?)
    }
}

fn timestamp_texts(rows: &Rows, column: usize) -> Cells {
    let mut texts = Cells::new(Kind::Text);
    for row in 0..rows.places().len() {
        match rows.get(column, row) {
            Some(Value::Integer(time)) => texts.push(Value::Text(&timestamp_text(time))),
            _ => texts.fill_to(row + 1),
        }
    }
    texts
}

/// Returns those series of some rows that a table may have in a time range, ascending.
pub fn shared_series(rows: &Rows, table: &TableView, times: &RangeInclusive<i64>) -> Vec<u32> {
    let mut series = table.series_in(times);
    if !series.is_empty() {
        let in_batch: HashSet<u32> = rows.places().map(|(series, _)| series).collect();
        series.retain(|series| in_batch.contains(series));
    }
    series
}

/// A table reads numbers of all kinds as one field.
pub fn are_comparable(one: Kind, other: Kind) -> bool {
    one == other || (one.is_number() && other.is_number())
}

pub fn format_time(time: i64) -> String {
    match jiff::Timestamp::from_nanosecond(time.into()) {
        Ok(timestamp) => timestamp.to_string(),
        Err(_) => time.to_string(),
    }
}

/// Two integers are compared exactly. An integer beside a float is rounded, since its field may
/// have been converted to floats.
fn is_same(one: &Value<'_>, other: &Value<'_>) -> bool {
    if one == other {
        return true;
    }
    if let (Some(one), Some(other)) = (as_integer(one), as_integer(other)) {
        return one == other;
    }
    match (as_float(one), as_float(other)) {
        (Some(one), Some(other)) => one == other || (one.is_nan() && other.is_nan()),
        _ => false,
    }
}

fn as_integer(value: &Value<'_>) -> Option<i128> {
    match value {
        Value::Integer(number) => Some(i128::from(*number)),
        Value::Unsigned(number) => Some(i128::from(*number)),
        Value::Float(_) | Value::Boolean(_) | Value::Text(_) => None,
    }
}

fn as_float(value: &Value<'_>) -> Option<f64> {
    match value {
        Value::Float(number) => Some(*number),
        Value::Integer(number) => Some(*number as f64),
        Value::Unsigned(number) => Some(*number as f64),
        Value::Boolean(_) | Value::Text(_) => None,
    }
}

fn quote(value: &Value<'_>) -> String {
    match value {
        Value::Text(text) => {
            format!("`{}`", text.chars().take(MAX_QUOTED_CHARS).collect::<String>())
        }
        other => value_text(other).into_owned(),
    }
}

//! The aggregates of one window of one series, to and from a row of the rollup.
//!
//! A row has the number of raw rows, their times, and then the [`AGGREGATES`] of each field. Among
//! these, the *sketch* estimates percentiles, and the *trace* keeps enough of the readings to
//! compute totals, such as integrals, after the raw rows have expired.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::ops::Range;

use tidewire_influxql::{Cells, Chunk, Field, Sketch, Totals, Value};
use tidewire_store::rollups::ROWS;
use tidewire_trace::Trace;

use super::times::RowTimes;
use crate::sql::series::quality;

/// The aggregates that a rollup stores for each field, in columns such as `min_celsius`.
const AGGREGATES: [&str; 9] =
    ["count", "min", "max", "mean", "sum", "first", "last", "sketch", "trace"];

/// The column with the [`RowTimes`] of a window's rows.
const TIMES_COLUMN: &str = "_times";

/// The cells of one row of a rollup, in the order of [`columns`].
pub(super) type RollupRow = Vec<Value>;

// The positions of the cells in a row.
const ROW_COUNT_CELL: usize = 0;
const TIMES_CELL: usize = 1;
const FIRST_FIELD_CELL: usize = 2;

/// The window of some length that contains a time.
pub(super) fn window_at(time: i64, every: i64) -> Range<i64> {
    let start = time.div_euclid(every).saturating_mul(every);
    start..start.saturating_add(every)
}

/// The names of a rollup's columns, for a table with these fields.
pub(super) fn columns(fields: &[Field]) -> Vec<String> {
    let of_fields =
        fields.iter().flat_map(|field| AGGREGATES.map(|part| format!("{part}_{}", field.name)));
    [ROWS, TIMES_COLUMN].map(str::to_owned).into_iter().chain(of_fields).collect()
}

/// A field may have two companions, with the status of its sensor and with its rejected readings.
/// These are their positions among the fields.
#[derive(Clone, Copy)]
pub(super) struct QualityFields {
    status: Option<usize>,
    rejected: Option<usize>,
    /// The field of which this one is a companion.
    owner: Option<usize>,
}

impl QualityFields {
    pub(super) fn of_each(fields: &[Field]) -> Vec<Self> {
        let positions: HashMap<&str, usize> =
            fields.iter().map(|field| &*field.name).zip(0..).collect();
        let qualities = fields.iter().map(|field| Self {
            owner: quality::owner_of(&field.name, |name| positions.contains_key(name))
                .map(|name| positions[name]),
            status: positions.get(&*quality::status_field(&field.name)).copied(),
            rejected: positions.get(&*quality::rejected_field(&field.name)).copied(),
        });
        qualities.collect()
    }

    /// Whether the field's last value stops holding at a row that lacks the field. A reading ends
    /// with a failure, and a companion ends with its owner's next good value.
    fn ends_value(self, chunk: &Chunk<'_>, row: usize) -> bool {
        if let Some(owner) = self.owner {
            return chunk.columns[owner].has(row);
        }
        let Some(Value::Text(status)) = self.status.map(|field| chunk.columns[field].get(row))
        else {
            return false;
        };
        let has_rejected_reading = self.rejected.is_some_and(|field| chunk.columns[field].has(row));
        quality::is_failure(&status, has_rejected_reading)
    }
}

#[derive(Clone, Default)]
pub(super) struct WindowAggregates {
    /// The number of raw rows. It is also 0 if an earlier release did not count them.
    pub(super) rows: u64,
    /// The times of the raw rows. `None` if an earlier release did not store them.
    times: Option<RowTimes>,
    fields: Vec<Totals>,
    traces: Vec<Trace>,
}

/// Whether two cells are equal. The stored column may have been widened to floats.
pub(super) fn is_same(a: &Value, b: &Value) -> bool {
    a == b || Totals::order(a, b) == Some(Ordering::Equal)
}

/// Reads a stored sketch, which needs the minimum and the maximum of its window.
pub(super) fn sketch_of(text: &Value, min: &Value, max: &Value) -> Option<Sketch> {
    let Value::Text(text) = text else { return None };
    let mut sketch = Sketch::default();
    let is_valid = sketch.merge_text(text, min.as_f64()?, max.as_f64()?);
    is_valid.then_some(sketch)
}

/// Reads a stored count. NULL is 0.
pub(super) fn count_of(cell: &Value) -> u64 {
    cell.as_f64().unwrap_or_default() as u64
}

/// The cells of a field's [`AGGREGATES`] before the trace, and whether they are exact.
fn encode_totals(totals: Totals) -> ([Value; AGGREGATES.len() - 1], bool) {
    if totals.count == 0 {
        return (Default::default(), !totals.has_nan);
    }
    let (_, first) = totals.first;
    let (_, last) = totals.last;

    // The last value tells the field's type. A sum of integers stays one unless it overflows.
    let float_sum = totals.float + totals.whole as f64;
    let integer_sum = match last {
        Value::Integer(_) => i64::try_from(totals.whole).ok().map(Value::Integer),
        Value::Unsigned(_) => u64::try_from(totals.whole).ok().map(Value::Unsigned),
        _ => None,
    };
    let is_number = last.as_f64().is_some();
    let is_finite_float = matches!(last, Value::Float(_)) && float_sum.is_finite();
    let is_sum_exact = !is_number || integer_sum.is_some() || is_finite_float;

    let float_cell =
        |value: f64| if is_number && !value.is_nan() { Value::Float(value) } else { Value::Null };
    let mean = float_cell(float_sum / totals.count as f64);
    let sum = integer_sum.unwrap_or(float_cell(float_sum));
    // An incomplete sketch would give wrong percentiles.
    let sketch = if totals.sketch.count() == totals.count {
        Value::Text(totals.sketch.to_string().into())
    } else {
        Value::Null
    };

    let count = Value::Integer(totals.count as i64);
    let cells = [count, totals.min, totals.max, mean, sum, first, last, sketch];
    (cells, is_sum_exact && !totals.has_nan)
}

/// Reads a field's cells. Its first and last value get the times of the window's outermost rows.
fn decode_totals(cells: &[Value; AGGREGATES.len()], first_time: i64, last_time: i64) -> Totals {
    let [count, min, max, _mean, sum, first, last, sketch, _trace] = cells.clone();
    let mut totals = Totals::default();
    totals.sketch = sketch_of(&sketch, &min, &max).unwrap_or_default();
    totals.count = count_of(&count);
    totals.min = min;
    totals.max = max;
    totals.first = (first_time, first);
    totals.last = (last_time, last);
    match sum {
        Value::Integer(sum) => totals.whole = sum.into(),
        Value::Unsigned(sum) => totals.whole = sum.into(),
        sum => totals.float = sum.as_f64().unwrap_or_default(),
    }
    totals
}

impl WindowAggregates {
    pub(super) fn new(fields: usize, every: i64) -> Self {
        Self {
            times: Some(RowTimes::default()),
            fields: vec![Totals::default(); fields],
            traces: vec![Trace::new(every); fields],
            ..Self::default()
        }
    }

    /// Reads the rollup's row for the window of length `every` that begins at `start`.
    pub(super) fn from_row(start: i64, every: i64, row: &RollupRow) -> Self {
        let times = match &row[TIMES_CELL] {
            Value::Text(text) => RowTimes::parse(text),
            _ => None,
        };
        let (first_offset, last_offset) =
            times.as_ref().and_then(RowTimes::ends).unwrap_or_default();
        let first_time = start.saturating_add(first_offset);
        let last_time = start.saturating_add(last_offset);

        let (by_field, _) = row[FIRST_FIELD_CELL..].as_chunks();
        let fields = by_field.iter().map(|cells| decode_totals(cells, first_time, last_time));
        let traces = by_field
            .iter()
            .map(|[count, .., trace]| Trace::of_cell(trace, every, count_of(count) > 0));
        Self {
            rows: count_of(&row[ROW_COUNT_CELL]),
            times,
            fields: fields.collect(),
            traces: traces.collect(),
        }
    }

    /// Whether the window may already count a row at this many ns from its start.
    pub(super) fn may_have(&self, offset: i64) -> bool {
        self.times.as_ref().is_none_or(|times| times.contains(offset))
    }

    /// Appends rows. The window begins at `start`.
    pub(super) fn push(
        &mut self,
        start: i64,
        chunk: &Chunk<'_>,
        rows: Range<usize>,
        qualities: &[QualityFields],
    ) {
        self.rows += rows.len() as u64;
        if let Some(times) = &mut self.times {
            times.extend(start, &chunk.times[rows.clone()]);
        }
        for (totals, column) in self.fields.iter_mut().zip(chunk.columns) {
            totals.add(column, chunk.times, rows.clone());
        }

        for ((trace, column), quality) in self.traces.iter_mut().zip(chunk.columns).zip(qualities) {
            // Rows without the field matter only if another field can end its value.
            let can_be_ended = quality.status.is_some() || quality.owner.is_some();
            if matches!(column.cells, Cells::Nothing) && !can_be_ended {
                continue;
            }
            trace.extend(start, chunk.times, column, rows.clone(), &|row| {
                quality.ends_value(chunk, row)
            });
        }
    }

    /// Updates a window whose rows may have expired from the remaining rows: `known` at its own
    /// times, and `late` at others. The known rows replace it only if they are complete.
    pub(super) fn updated(mut self, known: Self, late: Self) -> Self {
        let is_complete = known.rows >= self.rows
            && self.fields.iter().zip(&known.fields).all(|(old, new)| new.count >= old.count);
        if is_complete {
            self = known;
        } else {
            // A field without any stored value cannot be counted twice.
            for (field, (totals, trace)) in known.fields.into_iter().zip(known.traces).enumerate() {
                if self.fields[field].count == 0 {
                    self.fields[field] = totals;
                    self.traces[field].merge(trace);
                }
            }
        }

        self.rows += late.rows;
        if let (Some(times), Some(late)) = (&mut self.times, &late.times) {
            times.merge(late);
        }
        for (totals, late) in self.fields.iter_mut().zip(late.fields) {
            totals.merge(late);
        }
        for (trace, late) in self.traces.iter_mut().zip(late.traces) {
            trace.merge(late);
        }
        self
    }

    /// Returns the window's row of the rollup, and whether that is exact: SQL and InfluxQL treat
    /// NaN, infinity and sums out of range differently.
    pub(super) fn finish(self) -> (RollupRow, bool) {
        let mut row = match self.times {
            Some(times) => {
                vec![Value::Integer(self.rows as i64), Value::Text(times.to_string().into())]
            }
            None => vec![Value::Null; FIRST_FIELD_CELL],
        };
        let mut is_exact = true;
        for (totals, trace) in self.fields.into_iter().zip(self.traces) {
            let (cells, is_field_exact) = encode_totals(totals);
            row.extend(cells);
            row.push(trace.into_cell());
            is_exact &= is_field_exact;
        }
        (row, is_exact)
    }
}

//! One window of one series: from its rows to a row of the rollup, and back.

use std::cmp::Ordering;

use tidewire_influxql::{Cells, Column, Field, Sketch, Value};
use tidewire_store::rollups::ROWS;

use super::KEPT;
use super::read::{sketch_of, value};
use super::times::Times;

/// The column with the [`Times`] of a window's rows.
const TIMES: &str = "_times";

/// Numbers that go into a sketch together.
const SKETCH_BATCH: usize = 4096;

/// The values of [`columns`].
pub(super) type Row = Vec<Value>;

/// The columns of the rollup of some fields.
pub(super) fn columns(fields: &[Field]) -> Vec<String> {
    let of_fields =
        fields.iter().flat_map(|field| KEPT.map(|part| format!("{part}_{}", field.name)));
    [ROWS, TIMES].map(str::to_owned).into_iter().chain(of_fields).collect()
}

#[derive(Clone, Default)]
pub(super) struct Window {
    /// 0 also if an earlier release did not count them.
    pub(super) rows: u64,
    /// `None` if an earlier release did not note them.
    times: Option<Times>,
    fields: Vec<Summary>,
    /// It has NaN, infinity or a sum out of range, which SQL and InfluxQL treat differently.
    pub(super) is_inexact: bool,
}

#[derive(Clone, Default)]
struct Summary {
    count: u64,
    float: f64,
    whole: i128,
    min: Value,
    max: Value,
    first: (i64, Value),
    last: (i64, Value),
    sketch: Sketch,
    unsketched: Vec<f64>,
}

fn order(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Integer(a), Value::Integer(b)) => Some(a.cmp(b)),
        (Value::Unsigned(a), Value::Unsigned(b)) => Some(a.cmp(b)),
        (Value::Boolean(a), Value::Boolean(b)) => Some(a.cmp(b)),
        _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
    }
}

/// Whether a stored cell is this one. Its column may have become floats since.
pub(super) fn is_same(a: &Value, b: &Value) -> bool {
    a == b || order(a, b) == Some(Ordering::Equal)
}

impl Summary {
    fn add_to_sum(&mut self, value: &Value) {
        match *value {
            Value::Float(value) => self.float += value,
            Value::Integer(value) => self.whole += i128::from(value),
            Value::Unsigned(value) => self.whole += i128::from(value),
            _ => {}
        }
    }

    fn reach(&mut self, min: &Value, max: &Value) {
        if self.min.is_null() || order(min, &self.min) == Some(Ordering::Less) {
            self.min = min.clone();
        }
        if self.max.is_null() || order(max, &self.max) == Some(Ordering::Greater) {
            self.max = max.clone();
        }
    }

    fn push(&mut self, time: i64, value: Value) {
        self.add_to_sum(&value);
        if !matches!(value, Value::Text(_)) {
            self.reach(&value, &value);
        }
        self.unsketched.extend(value.as_f64());
        if self.unsketched.len() == SKETCH_BATCH {
            self.sketch.extend(self.unsketched.drain(..));
        }
        if self.count == 0 {
            self.first = (time, value.clone());
        }
        (self.count, self.last) = (self.count + 1, (time, value));
    }

    fn merge(&mut self, other: Self) {
        if other.count == 0 {
            return;
        }
        self.reach(&other.min, &other.max);
        if self.count == 0 || other.first.0 < self.first.0 {
            self.first = other.first;
        }
        if self.count == 0 || other.last.0 > self.last.0 {
            self.last = other.last;
        }
        self.sketch.merge(&other.sketch);
        self.sketch.extend(other.unsketched);
        self.count += other.count;
        self.float += other.float;
        self.whole += other.whole;
    }

    /// In the order of [`KEPT`], and whether they are exact.
    fn cells(mut self) -> ([Value; KEPT.len()], bool) {
        if self.count == 0 {
            return (Default::default(), true);
        }
        self.sketch.extend(self.unsketched.drain(..));
        let total = self.float + self.whole as f64;
        let float = |value: f64| if value.is_nan() { Value::Null } else { Value::Float(value) };
        let is_number = self.last.1.as_f64().is_some();
        let whole = match self.last.1 {
            Value::Integer(_) => i64::try_from(self.whole).ok().map(Value::Integer),
            Value::Unsigned(_) => u64::try_from(self.whole).ok().map(Value::Unsigned),
            _ => None,
        };
        let is_exact = !is_number
            || whole.is_some()
            || matches!(self.last.1, Value::Float(_)) && total.is_finite();
        let (mean, sum) = match is_number {
            true => (float(total / self.count as f64), whole.unwrap_or(float(total))),
            false => Default::default(),
        };
        // One that lacks values would give wrong percentiles.
        let sketch = (self.sketch.count() == self.count)
            .then(|| Value::Text(self.sketch.to_string().into()));
        let count = Value::Integer(self.count as i64);
        (
            [
                count,
                self.min,
                self.max,
                mean,
                sum,
                self.first.1,
                self.last.1,
                sketch.unwrap_or_default(),
            ],
            is_exact,
        )
    }
}

impl Window {
    pub(super) fn new(fields: usize) -> Self {
        Self {
            times: Some(Times::default()),
            fields: vec![Summary::default(); fields],
            ..Self::default()
        }
    }

    /// What a row of the rollup says.
    pub(super) fn of(row: &Row) -> Self {
        let count = |value: &Value| value.as_f64().unwrap_or_default() as u64;
        let times = if let Value::Text(text) = &row[1] { Times::parse(text) } else { None };
        let (from, to) = times.as_ref().and_then(Times::ends).unwrap_or_default();
        let summary = |cells: &[Value; KEPT.len()]| {
            let [values, min, max, _, sum, first, last, sketch] = cells.clone();
            let sketch = sketch_of(&sketch, &min, &max).unwrap_or_default();
            let (count, first, last) = (count(&values), (from, first), (to, last));
            let mut summary =
                Summary { count, min, max, first, last, sketch, ..Summary::default() };
            summary.add_to_sum(&sum);
            summary
        };
        let fields = row[2..].as_chunks().0.iter().map(summary).collect();
        Self { rows: count(&row[0]), times, fields, is_inexact: false }
    }

    /// Whether a row at this time may be in it.
    pub(super) fn may_have(&self, time: i64) -> bool {
        self.times.as_ref().is_none_or(|times| times.contains(time))
    }

    /// Adds a row after all others. Its time is from the start of the window.
    pub(super) fn push(&mut self, time: i64, columns: &[Column<'_>], row: usize) {
        self.rows += 1;
        self.times.iter_mut().for_each(|times| times.push(time));
        for (summary, column) in self.fields.iter_mut().zip(columns) {
            if column.has(row) {
                summary.push(time, value(column, row));
            } else if matches!(column.cells, Cells::Float(_)) {
                self.is_inexact |= column.valid.is_none_or(|valid| valid[row]);
            }
        }
    }

    /// A window whose rows may have expired, with those that exist: `known` at its own times, and `late` at others. The known ones
    /// replace it only if they are all there.
    pub(super) fn updated(mut self, known: Self, late: Self) -> Self {
        let has_all = known.rows >= self.rows
            && self.fields.iter().zip(&known.fields).all(|(old, new)| new.count >= old.count);
        if has_all {
            self = known;
        } else {
            let fields = self.fields.iter_mut().zip(known.fields);
            fields.filter(|(old, _)| old.count == 0).for_each(|(old, new)| *old = new);
        }
        self.rows += late.rows;
        if let (Some(times), Some(late)) = (&mut self.times, &late.times) {
            times.merge(late);
        }
        self.fields.iter_mut().zip(late.fields).for_each(|(own, late)| own.merge(late));
        self
    }

    /// Its row of the rollup, and whether that represents it exactly.
    pub(super) fn finish(self) -> (Row, bool) {
        let times = self
            .times
            .map(|times| [Value::Integer(self.rows as i64), Value::Text(times.to_string().into())]);
        let (mut row, mut is_exact) = (times.unwrap_or_default().to_vec(), !self.is_inexact);
        for (cells, is) in self.fields.into_iter().map(Summary::cells) {
            row.extend(cells);
            is_exact &= is;
        }
        (row, is_exact)
    }
}

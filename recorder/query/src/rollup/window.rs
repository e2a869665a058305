//! The aggregates of one window of one series, to and from a row of the rollup.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::ops::Range;

use tidewire_influxql::{Cells, Chunk, Field, Totals, Value};
use tidewire_store::rollups::ROWS;
use tidewire_trace::Trace;

use super::series::sketch_of;
use super::times::Times;
use crate::sql::series::quality;

/// The aggregates that a rollup stores for each field, in columns such as `min_celsius`.
const AGGREGATES: [&str; 9] =
    ["count", "min", "max", "mean", "sum", "first", "last", "sketch", "trace"];

/// The column with the [`Times`] of a window's rows.
const TIMES_COLUMN: &str = "_times";

pub(super) type Row = Vec<Value>;

/// The window of some length that contains a time.
pub(super) fn window_at(time: i64, every: i64) -> Range<i64> {
    let start = time.div_euclid(every).saturating_mul(every);
    start..start.saturating_add(every)
}

pub(super) fn columns(fields: &[Field]) -> Vec<String> {
    let of_fields =
        fields.iter().flat_map(|field| AGGREGATES.map(|part| format!("{part}_{}", field.name)));
    [ROWS, TIMES_COLUMN].map(str::to_owned).into_iter().chain(of_fields).collect()
}

/// The positions of the fields that have the status and the rejected readings of another.
#[derive(Clone, Copy)]
pub(super) struct QualityFields {
    status: Option<usize>,
    rejected: Option<usize>,
    /// The field that it is itself such a companion of.
    owner: Option<usize>,
}

impl QualityFields {
    pub(super) fn of_each(fields: &[Field]) -> Vec<Self> {
        let positions: HashMap<&str, usize> = fields.iter().map(|it| &*it.name).zip(0..).collect();
        let all = fields.iter().map(|field| Self {
            owner: quality::owner_of(&field.name, |name| positions.contains_key(name))
                .map(|name| positions[name]),
            status: positions.get(&*quality::status_field(&field.name)).copied(),
            rejected: positions.get(&*quality::rejected_field(&field.name)).copied(),
        });
        all.collect()
    }

    /// Whether a row that lacks the field ends its value.
    fn ends_value(self, chunk: &Chunk<'_>, row: usize) -> bool {
        if let Some(owner) = self.owner {
            return chunk.columns[owner].has(row);
        }
        let Some(Value::Text(status)) = self.status.map(|at| chunk.columns[at].get(row)) else {
            return false;
        };
        quality::is_failure(&status, self.rejected.is_some_and(|at| chunk.columns[at].has(row)))
    }
}

#[derive(Clone, Default)]
pub(super) struct Window {
    /// 0 also if an earlier release did not count them.
    pub(super) rows: u64,
    /// `None` if an earlier release did not store them.
    times: Option<Times>,
    fields: Vec<Totals>,
    traces: Vec<Trace>,
}

/// Whether two cells are equal. The stored column may have been widened to floats.
pub(super) fn is_same(a: &Value, b: &Value) -> bool {
    a == b || Totals::order(a, b) == Some(Ordering::Equal)
}

/// The [`AGGREGATES`] before the trace, and whether they are exact.
fn cells(totals: Totals) -> ([Value; AGGREGATES.len() - 1], bool) {
    if totals.count == 0 {
        return (Default::default(), !totals.has_nan);
    }
    let total = totals.float + totals.whole as f64;
    let float = |value: f64| if value.is_nan() { Value::Null } else { Value::Float(value) };
    let is_number = totals.last.1.as_f64().is_some();
    let whole = match totals.last.1 {
        Value::Integer(_) => i64::try_from(totals.whole).ok().map(Value::Integer),
        Value::Unsigned(_) => u64::try_from(totals.whole).ok().map(Value::Unsigned),
        _ => None,
    };
    let is_exact = !is_number
        || whole.is_some()
        || matches!(totals.last.1, Value::Float(_)) && total.is_finite();
    let (mean, sum) = match is_number {
        true => (float(total / totals.count as f64), whole.unwrap_or(float(total))),
        false => Default::default(),
    };
    // An incomplete sketch would give wrong percentiles.
    let sketch = (totals.sketch.count() == totals.count)
        .then(|| Value::Text(totals.sketch.to_string().into()));
    let count = Value::Integer(totals.count as i64);
    (
        [
            count,
            totals.min,
            totals.max,
            mean,
            sum,
            totals.first.1,
            totals.last.1,
            sketch.unwrap_or_default(),
        ],
        is_exact && !totals.has_nan,
    )
}

impl Window {
    pub(super) fn new(fields: usize, every: i64) -> Self {
        Self {
            times: Some(Times::default()),
            fields: vec![Totals::default(); fields],
            traces: vec![Trace::new(every); fields],
            ..Self::default()
        }
    }

    /// Reads a row of the rollup.
    pub(super) fn of(start: i64, every: i64, row: &Row) -> Self {
        let count = |value: &Value| value.as_f64().unwrap_or_default() as u64;
        let times = if let Value::Text(text) = &row[1] { Times::parse(text) } else { None };
        let (from, to) = times.as_ref().and_then(Times::ends).unwrap_or_default();
        let summary = |cells: &[Value; AGGREGATES.len()]| {
            let [values, min, max, _, sum, first, last, sketch, _] = cells.clone();
            let mut totals = Totals::default();
            totals.sketch = sketch_of(&sketch, &min, &max).unwrap_or_default();
            (totals.count, totals.min, totals.max) = (count(&values), min, max);
            (totals.first, totals.last) =
                ((start.saturating_add(from), first), (start.saturating_add(to), last));
            match sum {
                Value::Integer(sum) => totals.whole = sum.into(),
                Value::Unsigned(sum) => totals.whole = sum.into(),
                sum => totals.float = sum.as_f64().unwrap_or_default(),
            }
            totals
        };
        let cells = row[2..].as_chunks().0;
        let fields = cells.iter().map(summary).collect();
        let traces =
            cells.iter().map(|[values, .., trace]| Trace::of_cell(trace, every, count(values) > 0));
        Self { rows: count(&row[0]), times, fields, traces: traces.collect() }
    }

    /// Whether a row at this time may be in it.
    pub(super) fn may_have(&self, time: i64) -> bool {
        self.times.as_ref().is_none_or(|times| times.contains(time))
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
            if matches!(column.cells, Cells::Nothing) && quality.status.or(quality.owner).is_none()
            {
                continue;
            }
            trace.extend(start, chunk.times, column, rows.clone(), &|row| {
                quality.ends_value(chunk, row)
            });
        }
    }

    /// Updates a window whose rows may have expired from the remaining rows: `known` at its own times, and `late` at others. The known
    /// rows replace it only if they are complete.
    pub(super) fn updated(mut self, known: Self, late: Self) -> Self {
        let has_all = known.rows >= self.rows
            && self.fields.iter().zip(&known.fields).all(|(old, new)| new.count >= old.count);
        if has_all {
            self = known;
        } else {
            for (at, (totals, trace)) in known.fields.into_iter().zip(known.traces).enumerate() {
                if self.fields[at].count == 0 {
                    self.fields[at] = totals;
                    self.traces[at].merge(trace);
                }
            }
        }
        self.rows += late.rows;
        if let (Some(times), Some(late)) = (&mut self.times, &late.times) {
            times.merge(late);
        }
        self.fields.iter_mut().zip(late.fields).for_each(|(own, late)| own.merge(late));
        self.traces.iter_mut().zip(late.traces).for_each(|(own, late)| own.merge(late));
        self
    }

    /// Its row of the rollup, and whether that is exact: SQL and InfluxQL treat NaN, infinity and sums out of range differently.
    pub(super) fn finish(self) -> (Row, bool) {
        let times = self
            .times
            .map(|times| [Value::Integer(self.rows as i64), Value::Text(times.to_string().into())]);
        let (mut row, mut is_exact) = (times.unwrap_or_default().to_vec(), true);
        for ((cells, is), trace) in self.fields.into_iter().map(cells).zip(self.traces) {
            row.extend(cells);
            row.push(trace.into_cell());
            is_exact &= is;
        }
        (row, is_exact)
    }
}

//! What a rollup keeps of one field in one window, so that totals outlive the rows.
//!
//! A trace has some of the readings, and a summary of each stretch between them. `thin` chooses the readings, and `text` is the stored
//! form. A query makes readings of it again, so expired rows pass through the same code as all others.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.

pub mod counter;
pub mod text;
mod thin;

use std::ops::Range;

use tidewire_influxql::{Column, Value};

/// Longer texts are messages or lists, and no states.
const MAX_TEXT_BYTES: usize = 128;

/// A trace is thinned whenever it has this many readings, which bounds its memory.
const MAX_KNOTS: usize = 4096;

#[derive(Clone, Debug)]
pub struct Trace {
    /// The length of its window in ns.
    every: i64,
    knots: Vec<Knot>,
    /// It was read from a rollup, and has not changed since.
    is_stored: bool,
    /// It lacks readings, and is therefore not stored.
    is_incomplete: bool,
}

/// A reading that a trace has.
#[derive(Clone, Debug)]
pub struct Knot {
    /// In ns from the start of the window.
    pub time: i64,
    /// NULL if the signal is unknown from here on.
    pub value: Value,
    /// The readings that were left out before the next knot. Both knots then have a value.
    pub stretch: Option<Box<Stretch>>,
}

#[derive(Clone, Debug, Default)]
pub struct Stretch {
    /// The longest time between two of its readings, in ns.
    pub longest_gap: i64,
    /// `None` if all of them had the same value.
    pub summary: Option<Summary>,
}

#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// For how many ns the value was unknown.
    pub unknown: i64,
    /// The means over the rest of the time, if each value holds and if it changes linearly.
    pub step_mean: f64,
    pub linear_mean: f64,
    /// The increase, if it is a counter.
    pub growth: f64,
    /// For how many ns it had each value. Empty if there were many.
    pub states: Vec<(Value, i64)>,
    /// Late readings have fallen into it, which it could not take in.
    pub is_estimate: bool,
}

impl Knot {
    fn summary(&self) -> Option<&Summary> {
        self.stretch.as_ref()?.summary.as_ref()
    }

    pub fn number(&self) -> f64 {
        self.value.as_f64().unwrap_or_default()
    }
}

impl Trace {
    pub fn new(every: i64) -> Self {
        Self { every, knots: Vec::new(), is_stored: false, is_incomplete: false }
    }

    /// Reads a cell of a rollup. An earlier release has stored none, even if the field `has_values`.
    pub fn of_cell(cell: &Value, every: i64, has_values: bool) -> Self {
        let knots = if let Value::Text(text) = cell { text::parse(text) } else { None };
        Self {
            every,
            is_stored: true,
            is_incomplete: has_values && knots.is_none(),
            knots: knots.unwrap_or_default(),
        }
    }

    pub fn into_cell(self) -> Value {
        if self.is_incomplete || self.knots.is_empty() {
            return Value::Null;
        }
        let knots =
            if self.is_stored { self.knots } else { thin::thin(self.knots, self.every, true) };
        Value::Text(text::format(&knots).into())
    }

    /// Appends rows of a window that begins at `start`. Of a row without a value, `ends_value` tells whether it makes the signal unknown.
    pub fn extend(
        &mut self,
        start: i64,
        times: &[i64],
        column: &Column<'_>,
        rows: Range<usize>,
        ends_value: &dyn Fn(usize) -> bool,
    ) {
        for row in rows {
            let reading = column.get(row);
            if !reading.is_null() || ends_value(row) {
                self.push(times[row] - start, reading);
            }
        }
    }

    /// Appends a reading, at a time from the start of the window. NULL makes the signal unknown.
    fn push(&mut self, time: i64, value: Value) {
        match &value {
            Value::Float(number) if number.is_nan() => return,
            Value::Null if self.knots.last().is_some_and(|last| last.value.is_null()) => return,
            Value::Float(number) => self.is_incomplete |= number.is_infinite(),
            Value::Text(text) => self.is_incomplete |= text.len() > MAX_TEXT_BYTES,
            _ => {}
        }
        if self.is_incomplete {
            return;
        }
        self.knots.push(Knot { time, value, stretch: None });
        if self.knots.len() >= MAX_KNOTS {
            self.knots = thin::thin(std::mem::take(&mut self.knots), self.every, false);
        }
    }

    /// Adds readings that came after the others had expired.
    pub fn merge(&mut self, late: Self) {
        self.is_incomplete |= late.is_incomplete;
        self.is_stored &= late.knots.is_empty();
        let own = self.knots.drain(..).map(|knot| (knot, false));
        let mut all: Vec<_> = own.chain(late.knots.into_iter().map(|knot| (knot, true))).collect();
        all.sort_by_key(|(knot, _)| knot.time);
        let mut last_is_late = false;
        for (knot, is_late) in all {
            match self.knots.last_mut() {
                Some(Knot { stretch: Some(stretch), value, .. }) if is_late != last_is_late => {
                    if stretch.summary.is_some() || knot.value != *value || knot.summary().is_some()
                    {
                        let mean = value.as_f64().unwrap_or_default();
                        let steady =
                            Summary { step_mean: mean, linear_mean: mean, ..Summary::default() };
                        stretch.summary.get_or_insert(steady).is_estimate = true;
                    }
                }
                Some(last) if last.value.is_null() && knot.value.is_null() => {}
                _ => {
                    self.knots.push(knot);
                    last_is_late = is_late;
                }
            }
        }
    }
}

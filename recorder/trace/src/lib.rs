//! What a rollup keeps of one field in one window, so that totals outlive the rows.
//!
//! A rollup reduces old rows to one row for each window of time. Totals such as an integral, the
//! time in a state or the increase of a counter need more than that row's aggregates, so it also
//! stores a [`Trace`]. A trace has some of the readings, called *knots*, and a summary of each
//! *stretch* of readings that were left out between two knots.
//!
//! `thin` chooses the knots, `summarise` condenses the stretches, and [`text`] is the stored form.
//! A query makes readings of a trace again, so expired rows pass through the same code as all
//! others.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.

pub mod counter;
mod summarise;
pub mod text;
mod thin;

use std::ops::Range;

use tidewire_influxql::{Column, Value};

use thin::{Progress, thin};

/// A longer text is a message or a list, not a state. A window that has one gets no trace.
const MAX_TEXT_BYTES: usize = 128;

/// A trace is thinned whenever it has this many readings, which bounds its memory.
const MAX_KNOTS: usize = 4096;

/// The course of one field of one series within one window.
#[derive(Clone, Debug)]
pub struct Trace {
    /// The length of the window.
    window_ns: i64,
    knots: Vec<Knot>,
    /// Whether the trace was read from a rollup and has not changed since, so that it needs no
    /// thinning.
    is_stored: bool,
    /// Whether the trace lacks readings. Such a trace is not stored.
    is_incomplete: bool,
}

/// A reading that a trace has.
#[derive(Clone, Debug)]
pub struct Knot {
    /// Nanoseconds from the start of the window.
    pub time: i64,
    /// NULL if the signal is unknown from here on.
    pub value: Value,
    /// The readings that were left out before the next knot. Both knots then have a value.
    pub stretch: Option<Box<Stretch>>,
}

/// The readings that were left out between two knots.
#[derive(Clone, Debug, Default)]
pub struct Stretch {
    /// The longest time between two of its readings, in ns.
    pub longest_gap: i64,
    /// This is `None` if all readings had the same value.
    pub summary: Option<Summary>,
}

/// What totals need to know of a stretch in which the value changed.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The time for which the value was unknown, in ns.
    pub unknown: i64,
    /// The mean over the time with a known value, if each value holds until the next reading.
    pub step_mean: f64,
    /// The same mean, if the value changes linearly between readings.
    pub linear_mean: f64,
    /// The increase, if the field is read as a counter.
    pub growth: f64,
    /// Each value, and for how many ns the field had it. This is empty if there were many values.
    pub states: Vec<(Value, i64)>,
    /// Whether late readings fell into the stretch that the summary could not take in.
    pub is_estimate: bool,
}

impl Knot {
    fn summary(&self) -> Option<&Summary> {
        self.stretch.as_ref()?.summary.as_ref()
    }

    /// Accounts for a knot that falls into this knot's stretch. The readings around it are gone, so
    /// the stretch becomes an estimate, unless both have the same constant value.
    fn absorb(&mut self, other: &Self) {
        let mean = self.number();
        let Some(stretch) = &mut self.stretch else { return };
        let are_constant = stretch.summary.is_none() && other.summary().is_none();
        if are_constant && other.value == self.value {
            return;
        }
        let constant = Summary { step_mean: mean, linear_mean: mean, ..Summary::default() };
        stretch.summary.get_or_insert(constant).is_estimate = true;
    }

    /// The value as a number, or 0 if it is none.
    pub fn number(&self) -> f64 {
        self.value.as_f64().unwrap_or_default()
    }
}

impl Trace {
    pub fn new(window_ns: i64) -> Self {
        Self { window_ns, knots: Vec::new(), is_stored: false, is_incomplete: false }
    }

    /// Reads a trace from a cell of a rollup. Earlier releases stored none: if it is missing
    /// although the field `has_values` in this window, the trace is incomplete.
    pub fn of_cell(cell: &Value, window_ns: i64, has_values: bool) -> Self {
        let knots = if let Value::Text(text) = cell { text::parse(text) } else { None };
        Self {
            window_ns,
            is_stored: true,
            is_incomplete: has_values && knots.is_none(),
            knots: knots.unwrap_or_default(),
        }
    }

    /// Returns the stored form, or NULL if the trace is empty or incomplete.
    pub fn into_cell(self) -> Value {
        if self.is_incomplete || self.knots.is_empty() {
            return Value::Null;
        }
        let knots = if self.is_stored {
            self.knots
        } else {
            thin(self.knots, self.window_ns, Progress::Finished)
        };
        Value::Text(text::format(&knots).into())
    }

    /// Appends rows of a window that begins at `start`. For a row without a value, `ends_value`
    /// tells whether the signal becomes unknown there; otherwise the row is skipped.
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
            // The stored form is JSON, which has no infinity.
            Value::Float(number) => self.is_incomplete |= number.is_infinite(),
            Value::Text(text) => self.is_incomplete |= text.len() > MAX_TEXT_BYTES,
            _ => {}
        }
        if self.is_incomplete {
            return;
        }

        self.knots.push(Knot { time, value, stretch: None });
        if self.knots.len() >= MAX_KNOTS {
            self.knots = thin(std::mem::take(&mut self.knots), self.window_ns, Progress::Growing);
        }
    }

    /// Adds readings that came after the others had expired.
    pub fn merge(&mut self, late: Self) {
        self.is_incomplete |= late.is_incomplete;
        self.is_stored &= late.knots.is_empty();

        let earlier_knots = self.knots.drain(..).map(|knot| (knot, false));
        let late_knots = late.knots.into_iter().map(|knot| (knot, true));
        let mut merged: Vec<_> = earlier_knots.chain(late_knots).collect();
        merged.sort_by_key(|(knot, _)| knot.time);

        let mut last_is_late = false;
        for (knot, is_late) in merged {
            match self.knots.last_mut() {
                // A stretch reaches to the next knot of its own trace, and cannot be split by a
                // knot of the other.
                Some(last) if last.stretch.is_some() && is_late != last_is_late => {
                    last.absorb(&knot)
                }
                // The signal is unknown already.
                Some(last) if last.value.is_null() && knot.value.is_null() => {}
                _ => {
                    self.knots.push(knot);
                    last_is_late = is_late;
                }
            }
        }
    }
}

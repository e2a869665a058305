//! The examples that a model of relations learns from.
//!
//! A *signal* is a standardised field. An *example* has the signals of one row, then those of the
//! row before it, and then a constant 1. The examples of all series of a *fleet*, one series for
//! each machine, are stacked in one matrix.

use std::ops::Range;

use super::limits::HEALTHY_SHARE;
use super::matrix::Matrix;
use super::reader::{Example, ExampleReader, MAX_STANDARD, example_width};
use super::signals::FleetSignals;
use super::{Fleet, KIND};
use crate::ModelError;

/// Fewer rows say nothing about the limits.
pub const MIN_ROWS: usize = 32;
/// A longer history is thinned out to about this many examples, in evenly spaced runs of rows.
const MAX_EXAMPLES: usize = 60_000;
const RUN_ROWS: usize = 500;

/// The examples of all series.
pub struct Examples {
    /// One example in each row.
    pub inputs: Matrix,
    /// The time of each example.
    pub times: Vec<i64>,
    /// For each example and field, whether the row had a value. If not, `inputs` holds an earlier
    /// one.
    is_present: Vec<bool>,
    /// The indices of each series' examples.
    pub ranges: Vec<Range<usize>>,
    /// The rate of the fastest series.
    pub rows_per_day: f64,
}

impl Examples {
    fn empty(fields: usize) -> Self {
        let inputs = Matrix::zeros(0, example_width(fields));
        Self {
            inputs,
            times: Vec::new(),
            is_present: Vec::new(),
            ranges: Vec::new(),
            rows_per_day: 0.0,
        }
    }

    /// Turns the rows of a fleet into examples. Fails if there are fewer than [`MIN_ROWS`].
    pub fn read(fleet: &Fleet, signals: &FleetSignals) -> Result<Self, ModelError> {
        let stride = fleet.values().map(Vec::len).sum::<usize>().div_ceil(MAX_EXAMPLES);
        let mut examples = Self::empty(signals.usual.len());
        for (series, rows) in fleet.values().enumerate() {
            let signals = signals.of_series(series);
            let start = examples.inputs.height();
            let mut reader = ExampleReader::new(signals.len());
            let series_examples = rows.iter().filter_map(|row| reader.read(signals, row));
            for (index, example) in series_examples.enumerate() {
                let run = index / RUN_ROWS;
                if run.is_multiple_of(stride) {
                    examples.push(example);
                }
            }
            examples.ranges.push(start..examples.inputs.height());
            examples.rows_per_day = examples.rows_per_day.max(reader.rows_per_day());
        }

        // The error counts windows, and an example is a window of two rows.
        let windows = examples.inputs.height();
        if windows < MIN_ROWS {
            return Err(ModelError::TooLittleData {
                kind: KIND,
                windows,
                length: 2,
                needed: MIN_ROWS,
            });
        }
        Ok(examples.without_glitches())
    }

    fn push(&mut self, example: Example) {
        self.inputs.values.extend(example.inputs);
        self.times.push(example.time);
        self.is_present.extend(example.actual.iter().map(|value| !value.is_nan()));
    }

    /// Leaves out the examples with a clipped signal, if they are rare. One value such as a
    /// logger's -9999 weighs as much as 900 others in a regression. Many such values are no
    /// glitches.
    fn without_glitches(self) -> Self {
        let is_clipped = |input: &f32| f64::from(input.abs()) >= MAX_STANDARD;
        let examples = self.inputs.values.chunks(self.inputs.width);
        let has_glitch: Vec<bool> = examples.map(|inputs| inputs.iter().any(is_clipped)).collect();
        let count = has_glitch.iter().filter(|has_glitch| **has_glitch).count();

        // A value is an input of two examples.
        let is_rare = count as f64 <= 2.0 * (1.0 - HEALTHY_SHARE) * has_glitch.len() as f64;
        if count > 0 && is_rare { self.without(&has_glitch) } else { self }
    }

    pub fn fields(&self) -> usize {
        self.inputs.width / 2
    }

    /// The standardised signal of a field in an example.
    pub fn value(&self, example: usize, field: usize) -> f64 {
        self.inputs.row(example)[field].into()
    }

    /// The distance between the two values of a field that has no others, such as a switch.
    pub fn flag_step(&self, field: usize) -> Option<f32> {
        let mut values = self.inputs.column(field);
        let first = values.next()?;
        let second = values.find(|value| *value != first)?;
        values.all(|value| value == first || value == second).then_some((second - first).abs())
    }

    /// The examples among `rows` in which the field was not missing.
    pub fn with_value(
        &self,
        field: usize,
        rows: Range<usize>,
    ) -> impl Iterator<Item = usize> + Clone + '_ {
        let fields = self.fields();
        rows.filter(move |row| self.is_present[row * fields + field])
    }

    /// For each series, the mean of each standardised signal.
    pub fn means(&self) -> Vec<Vec<f32>> {
        let fields = self.fields();
        let means_of = |rows: &Range<usize>| {
            (0..fields).map(|field| self.inputs.mean_of(field, rows.clone())).collect()
        };
        self.ranges.iter().map(means_of).collect()
    }

    /// The deviation of each standardised signal within a series.
    pub fn spreads(&self) -> Vec<f32> {
        let within_series = self.within_series();
        (0..self.fields()).map(|field| within_series.rms(field)).collect()
    }

    /// The inputs less the means of their series. That one machine is both warmer and faster than
    /// another is no relation of its fields.
    pub fn within_series(&self) -> Matrix {
        self.inputs.clone().centred(&self.ranges, 2 * self.fields())
    }

    /// The examples that are not marked.
    pub fn without(&self, is_marked: &[bool]) -> Self {
        let fields = self.fields();
        let mut kept = Self { rows_per_day: self.rows_per_day, ..Self::empty(fields) };
        for range in &self.ranges {
            let start = kept.inputs.height();
            for row in range.clone().filter(|row| !is_marked[*row]) {
                kept.inputs.values.extend(self.inputs.row(row));
                kept.times.push(self.times[row]);
                kept.is_present.extend(&self.is_present[row * fields..][..fields]);
            }
            kept.ranges.push(start..kept.inputs.height());
        }
        kept
    }
}

//! Turns the rows of a series into the examples that the predictors take, in training and
//! detection.
//!
//! A *signal* is what is predicted of a field, such as its value or its rate, standardised. An
//! *example* has the signals of a row, then those of the row before it, and a constant 1. The
//! readers are serialised as part of a detector's saved state.

use serde::{Deserialize, Serialize};
use tidewire_novelty::{Cadence, Counter, Interval, nearest_equal};

use super::TimedRow;
use super::lags::LagReader;
use super::signals::{Signal, Treatment};

/// The weight of a value in the recent level of a field that wanders.
const LEVEL_WEIGHT: f64 = 0.18;
/// Standardised signals are clipped to this, so that one wild value decides no fit.
pub const MAX_STANDARD: f64 = 30.0;
/// Larger values count as missing, since their squares would overflow.
const MAX_MAGNITUDE: f64 = 1e100;
const SECONDS_PER_DAY: f64 = 86_400.0;

/// One field of a row. Its signal is `value - level`, before standardisation.
pub struct FieldReading {
    /// The value of a field, or the rate of a counter.
    pub value: f64,
    /// What the lag predicts, plus the recent level of a field that wanders, or the expected value
    /// of an aligned direction.
    pub level: f64,
}

/// Follows one field through the rows of a series.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FieldReader {
    cadence: Cadence,
    counter: Counter,
    lag: LagReader,
    /// The moving average of a field that wanders or is a direction.
    level: Option<f64>,
    /// The last standardised signal, which holds while values are missing.
    held: Option<f32>,
}

impl FieldReader {
    pub fn new() -> Self {
        Self {
            cadence: Cadence::default(),
            counter: Counter::known(),
            lag: LagReader::default(),
            level: None,
            held: None,
        }
    }

    /// Takes the next row. `None` if the field is missing, or its rate or lag is unknown.
    pub fn read(
        &mut self,
        signal: &Signal,
        (time, row): &TimedRow,
        field: usize,
    ) -> Option<FieldReading> {
        let Some(lag) = &signal.lag else {
            let value = value_in(row, field)?;
            let interval = self.cadence.push(*time);
            return self.treat(signal, value, interval, row);
        };

        // The trails follow every row, also one that lacks this field.
        let interval = self.cadence.push(*time);
        let predicted = self.lag.push(lag, interval, row)?;
        let value = value_in(row, field)?;
        let remainder = self.treat(signal, value - predicted, interval, row)?;
        Some(FieldReading { value, level: predicted + remainder.level })
    }

    fn treat(
        &mut self,
        signal: &Signal,
        value: f64,
        interval: Interval,
        row: &[f64],
    ) -> Option<FieldReading> {
        if let Some(alignment) = signal.alignment
            && let Some(turn) = signal.treatment.turn()
        {
            let expected = value_in(row, alignment.field)? + alignment.angle;
            return Some(FieldReading { value, level: nearest_equal(expected, value, turn) });
        }

        match signal.treatment {
            Treatment::Value | Treatment::Constant => Some(FieldReading { value, level: 0.0 }),
            Treatment::Counter => {
                let rate = self.counter.push(value, interval.length)?;
                // The mean rate over a gap has nothing to do with the other fields of this row.
                let is_current = !interval.is_gap && !interval.is_zero;
                (self.counter.is_counter() && is_current)
                    .then_some(FieldReading { value: rate, level: 0.0 })
            }
            Treatment::Wanderer | Treatment::Degrees | Treatment::Radians => {
                let mut before = if interval.is_gap { value } else { self.level.unwrap_or(value) };
                if let Some(turn) = signal.treatment.turn() {
                    // Whole turns are taken out, so that passing north is no jump.
                    before = nearest_equal(before, value, turn);
                }
                let level = before + LEVEL_WEIGHT * (value - before);
                self.level = Some(level);
                Some(FieldReading { value, level })
            }
        }
    }

    /// Decides which signal stands in for a row that has `value`, but gave no reading.
    fn hold_without_reading(&mut self, signal: &Signal, value: f64) {
        let treatment = signal.treatment;
        if treatment == Treatment::Counter && value.is_finite() {
            // The counter's last rate may be far from the one that is unknown now.
            self.held = if self.counter.is_counter() { None } else { Some(0.0) };
        } else if treatment == Treatment::Constant || signal.lag.is_some() {
            self.held.get_or_insert(0.0);
        }
    }
}

pub fn value_in(row: &[f64], field: usize) -> Option<f64> {
    row.get(field).copied().filter(|value| value.abs() <= MAX_MAGNITUDE)
}

/// The number of columns of an example.
pub fn example_width(fields: usize) -> usize {
    2 * fields + 1
}

pub struct Example {
    pub time: i64,
    pub inputs: Vec<f32>,
    /// For each field its value or rate, or NaN if the row has none.
    pub actual: Vec<f64>,
    /// For each field the value that a standardised signal of 0 stands for.
    pub origins: Vec<f64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExampleReader {
    cadence: Cadence,
    fields: Vec<FieldReader>,
    /// The signals of the last row, unless a gap or a loss follows it.
    previous: Option<Vec<f32>>,
}

impl ExampleReader {
    pub fn new(fields: usize) -> Self {
        Self {
            cadence: Cadence::default(),
            fields: vec![FieldReader::new(); fields],
            previous: None,
        }
    }

    /// Until the rate is known, it is taken to be a row a second.
    pub fn rows_per_day(&self) -> f64 {
        SECONDS_PER_DAY * self.cadence.rate().unwrap_or(1.0)
    }

    /// Records that rows before the next one were lost.
    pub fn splice(&mut self) {
        self.previous = None;
        for field in &mut self.fields {
            field.counter.splice();
            field.lag.splice();
            field.level = None;
        }
    }

    /// Takes the next row. Returns `None` for a row that follows no other, and until each field has
    /// had a value.
    pub fn read(&mut self, signals: &[Signal], timed: &TimedRow) -> Option<Example> {
        let (time, row) = timed;
        if self.cadence.push(*time).is_gap {
            self.previous = None;
        }

        let mut actual = vec![f64::NAN; signals.len()];
        let mut origins = actual.clone();
        let fields = self.fields.iter_mut().zip(signals).zip(row);
        for (field, ((reader, signal), value)) in fields.enumerate() {
            let Some(reading) = reader.read(signal, timed, field) else {
                reader.hold_without_reading(signal, *value);
                continue;
            };
            actual[field] = reading.value;
            origins[field] = reading.level + signal.centre;
            let standard = (actual[field] - origins[field]) / signal.scale;
            reader.held = Some(standard.clamp(-MAX_STANDARD, MAX_STANDARD) as f32);
        }

        let current: Option<Vec<f32>> = self.fields.iter().map(|field| field.held).collect();
        let previous = std::mem::replace(&mut self.previous, current.clone());
        let inputs = [current?, previous?, vec![1.0]].concat();
        Some(Example { time: *time, inputs, actual, origins })
    }
}

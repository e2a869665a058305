//! Turns the rows of a series into examples: the standardised signals of a row, those of the row before it, and a 1.

use serde::{Deserialize, Serialize};
use tidewire_novelty::{Cadence, Counter, nearest_equal};

use super::TimedRow;
use super::signals::{Signal, Treatment};

/// The weight of a value in the recent level of a field that wanders.
const LEVEL_WEIGHT: f64 = 0.18;
/// Standardised signals are clipped to this, so that one wild value decides no fit.
pub const MAX_STANDARD: f64 = 30.0;
/// Larger values count as missing, since their squares would overflow.
const MAX_MAGNITUDE: f64 = 1e100;
const SECONDS_PER_DAY: f64 = 86_400.0;

pub struct Reading {
    /// The value of a field, or the rate of a counter.
    pub value: f64,
    /// What is subtracted from it.
    pub level: f64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FieldReader {
    cadence: Cadence,
    counter: Counter,
    level: Option<f64>,
    /// The last standardised signal, which holds while values are missing.
    held: Option<f32>,
}

impl FieldReader {
    pub fn new() -> Self {
        Self { cadence: Cadence::default(), counter: Counter::known(), level: None, held: None }
    }

    pub fn read(
        &mut self,
        signal: &Signal,
        (time, row): &TimedRow,
        field: usize,
    ) -> Option<Reading> {
        let value = value_in(row, field)?;
        let interval = self.cadence.push(*time);
        if let Some((alignment, turn)) = signal.alignment.zip(signal.treatment.turn()) {
            let expected = value_in(row, alignment.field)? + alignment.angle;
            return Some(Reading { value, level: nearest_equal(expected, value, turn) });
        }
        match signal.treatment {
            Treatment::Value | Treatment::Constant => Some(Reading { value, level: 0.0 }),
            Treatment::Counter => {
                let rate = self.counter.push(value, interval.length)?;
                // The mean rate over a gap has nothing to do with the other fields of this row.
                let is_current = !interval.is_gap && !interval.is_zero;
                (self.counter.is_counter() && is_current)
                    .then_some(Reading { value: rate, level: 0.0 })
            }
            Treatment::Wanderer | Treatment::Degrees | Treatment::Radians => {
                let before = if interval.is_gap { value } else { self.level.unwrap_or(value) };
                let turn = signal.treatment.turn();
                let before = turn.map_or(before, |turn| nearest_equal(before, value, turn));
                let level = before + LEVEL_WEIGHT * (value - before);
                self.level = Some(level);
                Some(Reading { value, level })
            }
        }
    }
}

fn value_in(row: &[f64], field: usize) -> Option<f64> {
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
            field.level = None;
        }
    }

    /// `None` for a row that follows no other, and until each field has had a value.
    pub fn read(&mut self, signals: &[Signal], timed: &TimedRow) -> Option<Example> {
        let (time, row) = timed;
        if self.cadence.push(*time).is_gap {
            self.previous = None;
        }
        let mut actual = vec![f64::NAN; signals.len()];
        let mut origins = actual.clone();
        for (at, ((field, signal), value)) in
            self.fields.iter_mut().zip(signals).zip(row).enumerate()
        {
            if let Some(reading) = field.read(signal, timed, at) {
                actual[at] = reading.value;
                origins[at] = reading.level + signal.centre;
                let standard = (actual[at] - origins[at]) / signal.scale;
                field.held = Some(standard.clamp(-MAX_STANDARD, MAX_STANDARD) as f32);
            } else if signal.treatment == Treatment::Counter && value.is_finite() {
                // Its last rate may be far from the one that is unknown now.
                field.held = if field.counter.is_counter() { None } else { Some(0.0) };
            } else if signal.treatment == Treatment::Constant {
                field.held.get_or_insert(0.0);
            }
        }
        let current: Option<Vec<f32>> = self.fields.iter().map(|field| field.held).collect();
        let previous = std::mem::replace(&mut self.previous, current.clone());
        let inputs = [current?, previous?, vec![1.0]].concat();
        Some(Example { time: *time, inputs, actual, origins })
    }
}

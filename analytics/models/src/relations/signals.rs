//! Turns the rows of a series into examples: the standardised signals of a row, those of the row before it, and a 1.

use std::f64::consts::TAU;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use tidewire_novelty::{Cadence, Counter};

use super::{Fleet, TimedRow};
use crate::numeric::{mean_std, quantile};

/// A field wanders if the means of the quarters of its history have this share of its variance.
const WANDER_SHARE: f64 = 0.3;
/// It has modes instead if it crosses this share of its range within two of so many parts of its history.
const STEP_SHARE: f64 = 0.7;
const STEP_PARTS: usize = 40;
/// The weight of a value in the recent level of a field that wanders.
const LEVEL_WEIGHT: f64 = 0.18;
/// A direction jumps by this share of a turn when it passes north. A field is taken for one if it does so this often.
const WRAP_SHARE: f64 = 0.9;
const MIN_WRAPS: usize = 2;
/// Sensors round a direction, so its range may exceed a turn a little.
const MAX_TURNS: f64 = 1.01;
const HALF_TURN: Range<f64> = 0.35..0.65;
const DEGREES_PER_TURN: f64 = 360.0;
/// Standardised signals are clipped to this, so that one wild value decides no fit.
pub const MAX_STANDARD: f64 = 30.0;
/// Larger values count as missing, since their squares would overflow.
const MAX_MAGNITUDE: f64 = 1e100;
const SECONDS_PER_DAY: f64 = 86_400.0;

/// What is predicted of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Treatment {
    Value,
    /// Its value, which has never changed.
    Constant,
    /// Its rate.
    Counter,
    /// Its distance from its recent level, since training has not seen how far that goes.
    Wanderer,
    /// The same for a direction in degrees, for which 359 is next to 0.
    Degrees,
    /// The same for a direction in radians.
    Radians,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Signal {
    pub treatment: Treatment,
    centre: f64,
    pub scale: f64,
}

impl Signal {
    pub fn fit(fleet: &Fleet, field: usize) -> Self {
        let mut treatment = Treatment::Value;
        let columns: Vec<Vec<f64>> =
            fleet.values().map(|rows| treated(rows, field, treatment)).collect();
        let is_common = |test: fn(&[f64]) -> bool| {
            2 * columns.iter().filter(|it| test(it)).count() >= columns.len()
        };
        if is_common(counts) {
            treatment = Treatment::Counter;
        } else if is_common(|values| goes_round(values, DEGREES_PER_TURN)) {
            treatment = Treatment::Degrees;
        } else if is_common(|values| goes_round(values, TAU)) {
            treatment = Treatment::Radians;
        } else if is_common(wanders) {
            treatment = Treatment::Wanderer;
        }

        let mut values: Vec<f64> =
            fleet.values().flat_map(|rows| treated(rows, field, treatment)).collect();
        clip_glitches(&mut values);
        let (centre, mut scale) = mean_std(&values);
        if scale <= 1e-9 * centre.abs() {
            scale = if centre == 0.0 { 1.0 } else { centre.abs() };
            if treatment == Treatment::Value {
                treatment = Treatment::Constant;
            }
        }
        Self { treatment, centre, scale }
    }
}

/// Pulls in values such as a logger's -9999, which would make all others look alike.
fn clip_glitches(values: &mut [f64]) {
    let low = quantile(values, 0.005);
    let high = quantile(values, 0.995);
    let margin = 3.0 * (high - low);
    if margin > 0.0 {
        values.iter_mut().for_each(|value| *value = value.clamp(low - margin, high + margin));
    }
}

/// The signal of one field, without the missing values.
fn treated(rows: &[TimedRow], field: usize, treatment: Treatment) -> Vec<f64> {
    let mut reader = FieldReader::new();
    let readings = rows.iter().filter_map(|(time, row)| reader.read(treatment, *time, row[field]));
    readings.map(|reading| reading.value - reading.level).collect()
}

fn counts(values: &[f64]) -> bool {
    let mut counter = Counter::default();
    for value in values {
        counter.push(*value, 1.0);
    }
    counter.is_counter()
}

/// Whether the values are directions, of which `turn` is the full circle.
fn goes_round(values: &[f64], turn: f64) -> bool {
    let lowest = quantile(values, 0.0);
    let turns: Vec<f64> = values.iter().map(|value| (value - lowest) / turn).collect();
    let steps: Vec<f64> = turns.windows(2).map(|pair| (pair[1] - pair[0]).abs()).collect();
    let wraps: Vec<f64> = steps.iter().copied().filter(|step| *step >= WRAP_SHARE).collect();
    if wraps.len() < MIN_WRAPS || turns.iter().any(|turns| *turns >= MAX_TURNS) {
        return false;
    }
    // Noise jumps as far now and then, but far more often by half of its range.
    let is_smooth = count_within(&steps, HALF_TURN) < wraps.len();
    // A valve that opens and closes does too, but rests in between. A direction takes steps like those over north everywhere.
    let step_over_north = (1.0 - quantile(&wraps, 0.5)).abs();
    let keeps_turning = count_within(&steps, step_over_north..HALF_TURN.start) > wraps.len();
    is_smooth && keeps_turning
}

fn count_within(values: &[f64], range: Range<f64>) -> usize {
    values.iter().filter(|value| range.contains(value)).count()
}

/// The direction that equals `direction`, and is within half a turn of `near`.
fn nearest_equal(direction: f64, near: f64, turn: f64) -> f64 {
    direction + turn * ((near - direction) / turn).round()
}

fn wanders(values: &[f64]) -> bool {
    if values.len() < STEP_PARTS {
        return false;
    }
    let (_, overall) = mean_std(values);
    let (_, between_quarters) = mean_std(&means_of_parts(values, 4));
    let parts = means_of_parts(values, STEP_PARTS);
    let range = quantile(&parts, 1.0) - quantile(&parts, 0.0);
    let has_step = parts.windows(3).any(|near| (near[2] - near[0]).abs() >= STEP_SHARE * range);
    between_quarters.powi(2) > WANDER_SHARE * overall.powi(2) && !has_step
}

fn means_of_parts(values: &[f64], parts: usize) -> Vec<f64> {
    values.chunks_exact(values.len() / parts).map(|part| mean_std(part).0).collect()
}

struct Reading {
    /// The value of a field, or the rate of a counter.
    value: f64,
    /// What is subtracted from it.
    level: f64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct FieldReader {
    cadence: Cadence,
    counter: Counter,
    level: Option<f64>,
    /// The last standardised signal, which holds while values are missing.
    held: Option<f32>,
}

impl FieldReader {
    fn new() -> Self {
        Self { cadence: Cadence::default(), counter: Counter::known(), level: None, held: None }
    }

    fn read(&mut self, treatment: Treatment, time: i64, value: f64) -> Option<Reading> {
        if value.is_nan() || value.abs() > MAX_MAGNITUDE {
            return None;
        }
        let interval = self.cadence.push(time);
        match treatment {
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
                let before = match treatment {
                    Treatment::Degrees => nearest_equal(before, value, DEGREES_PER_TURN),
                    Treatment::Radians => nearest_equal(before, value, TAU),
                    _ => before,
                };
                let level = before + LEVEL_WEIGHT * (value - before);
                self.level = Some(level);
                Some(Reading { value, level })
            }
        }
    }
}

/// The number of columns of an example.
pub fn example_width(fields: usize) -> usize {
    2 * fields + 1
}

pub struct Example {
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
    pub fn read(&mut self, signals: &[Signal], (time, row): &TimedRow) -> Option<Example> {
        if self.cadence.push(*time).is_gap {
            self.previous = None;
        }
        let mut actual = vec![f64::NAN; signals.len()];
        let mut origins = actual.clone();
        for (at, ((field, signal), value)) in
            self.fields.iter_mut().zip(signals).zip(row).enumerate()
        {
            if let Some(reading) = field.read(signal.treatment, *time, *value) {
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
        Some(Example { inputs: [current?, previous?, vec![1.0]].concat(), actual, origins })
    }
}

//! Decides what a model of relations predicts of each field, and how that is standardised.
//!
//! Not every field can be predicted as it is: a counter only grows, and a direction wraps around. A
//! field's [`Treatment`] says what is predicted in its place, and its [`Signal`] adds a centre and
//! a scale. The model file holds both.
//!
//! The training rows are a *fleet*, with one series for each machine. A machine's *size* shows in
//! the *span* of a signal, the range of nearly all its values.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use serde::{Deserialize, Serialize};
use tidewire_novelty::Counter;

use super::directions::{Alignment, are_directions};
use super::lags::{Lag, find_lags};
use super::reader::FieldReader;
use super::sizes::Span;
use super::{Fleet, TimedRow};
use crate::ModelError;
use crate::numeric::stats::mean;
use crate::numeric::{mean_std, quantile};

/// A field wanders if the means of the quarters of its history have this share of its variance.
const WANDER_SHARE: f64 = 0.3;
/// A field has operating modes, and does not wander, if it crosses this share of its range within
/// two of so many parts of its history.
const STEP_SHARE: f64 = 0.7;
const STEP_PARTS: usize = 40;
const DEGREES_PER_TURN: f64 = 360.0;
/// A deviation below this share of the mean is only rounding noise.
const MIN_RELATIVE_SCALE: f64 = 1e-9;

/// What is predicted of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Treatment {
    Value,
    /// The value, which has never changed.
    Constant,
    /// The rate at which the field grows.
    Counter,
    /// The distance from the field's recent level, since training has not seen how far that goes.
    Wanderer,
    /// The distance from the recent level of a direction in degrees, for which 359 is next to 0.
    Degrees,
    /// The distance from the recent level of a direction in radians.
    Radians,
}

impl Treatment {
    /// Chooses the first treatment that suits the field in at least half of the machines.
    fn fit(fleet: &Fleet, field: usize, lag: Option<Lag>) -> Self {
        let plain = Signal { lag, ..Signal::unscaled(Self::Value) };
        let columns: Vec<Vec<f64>> = fleet.values().map(|rows| plain.values(rows, field)).collect();
        let is_common = |test: fn(&[f64]) -> bool| {
            2 * columns.iter().filter(|column| test(column)).count() >= columns.len()
        };

        if is_common(is_counter) {
            Self::Counter
        } else if is_common(|values| are_directions(values, DEGREES_PER_TURN)) {
            Self::Degrees
        } else if is_common(|values| are_directions(values, TAU)) {
            Self::Radians
        } else if is_common(wanders) {
            Self::Wanderer
        } else {
            Self::Value
        }
    }

    /// The full circle, if the field is a direction.
    pub fn turn(self) -> Option<f64> {
        match self {
            Self::Degrees => Some(DEGREES_PER_TURN),
            Self::Radians => Some(TAU),
            _ => None,
        }
    }
}

/// How one field becomes a standardised value: `(treated value - centre) / scale`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Signal {
    pub treatment: Treatment,
    /// A direction that follows another is taken against that, and not against its own recent
    /// level.
    #[serde(default)]
    pub alignment: Option<Alignment>,
    /// What follows from the past of other fields is taken out first.
    #[serde(default)]
    pub lag: Option<Lag>,
    pub centre: f64,
    pub scale: f64,
    /// The span that a machine of the usual size has.
    #[serde(default)]
    span: Span,
}

impl Signal {
    fn unscaled(treatment: Treatment) -> Self {
        Self {
            treatment,
            alignment: None,
            lag: None,
            centre: 0.0,
            scale: 1.0,
            span: Span::default(),
        }
    }

    /// Fits the signal of the next field. `earlier` has the signals of all fields before it.
    fn fit(fleet: &Fleet, earlier: &[Self], lag: Option<Lag>) -> Self {
        let field = earlier.len();
        let mut signal = Self { lag, ..Self::unscaled(Treatment::fit(fleet, field, lag)) };
        if let Some(turn) = signal.treatment.turn() {
            let mut alike =
                (0..field).filter(|other| earlier[*other].treatment == signal.treatment);
            signal.alignment = alike.find_map(|other| Alignment::find(fleet, field, other, turn));
        } else {
            let spans = fleet.values().map(|rows| Span::of(signal.values(rows, field)));
            signal.span = Span::typical(&Vec::from_iter(spans));
        }
        signal
            .standardised_for(fleet.values().flat_map(|rows| signal.values(rows, field)).collect())
    }

    /// Sets the centre and the scale to the mean and the deviation of these values.
    fn standardised_for(mut self, mut values: Vec<f64>) -> Self {
        clip_glitches(&mut values);
        (self.centre, self.scale) = mean_std(&values);
        if let Some(lag) = self.lag {
            // The limits are never below a share of the scale, and that must be one of the field.
            self.scale = lag.deviation;
        } else if self.scale <= MIN_RELATIVE_SCALE * self.centre.abs() {
            self.scale = if self.centre == 0.0 { 1.0 } else { self.centre.abs() };
            if self.treatment == Treatment::Value {
                self.treatment = Treatment::Constant;
            }
        }
        self
    }

    /// Whether the signal is the distance of its field from that field's recent level.
    pub fn is_change(&self) -> bool {
        let has_level = self.treatment == Treatment::Wanderer || self.treatment.turn().is_some();
        has_level && self.alignment.is_none()
    }

    /// The treated values in some rows before they are standardised, without the missing ones.
    fn values(&self, rows: &[TimedRow], field: usize) -> Vec<f64> {
        let mut reader = FieldReader::new();
        let readings = rows.iter().filter_map(|row| reader.read(self, row, field));
        readings.map(|reading| reading.value - reading.level).collect()
    }

    /// The treated values as a machine of the usual size would have them.
    fn values_at_usual_size(&self, rows: &[TimedRow], field: usize) -> Vec<f64> {
        let mut values = self.values(rows, field);
        let span = Span::of(values.clone());
        if span.differs_from(self.span) && self.lag.is_none() {
            for value in &mut values {
                *value = span.map_to(self.span, *value);
            }
        }
        values
    }

    /// The signal for the machine of these rows. `None` if that has the usual size.
    fn resized(&self, rows: &[TimedRow], field: usize) -> Option<Self> {
        let span = Span::of(self.values(rows, field));
        (span.differs_from(self.span) && self.lag.is_none()).then(|| Self {
            centre: self.span.map_to(span, self.centre),
            scale: self.scale * span.width() / self.span.width(),
            span,
            ..*self
        })
    }
}

/// The signals of all machines.
pub struct FleetSignals {
    /// The signals of a machine of the usual size.
    pub usual: Vec<Signal>,
    /// The signals of the other machines, by the index of their series.
    pub resized: BTreeMap<usize, Vec<Signal>>,
}

impl FleetSignals {
    /// Takes all machines to have one size.
    pub fn fit(fleet: &Fleet, fields: usize) -> Result<Self, ModelError> {
        let mut usual = Vec::with_capacity(fields);
        for _ in 0..fields {
            usual.push(Signal::fit(fleet, &usual, None));
        }

        let mut plain = Vec::from_iter(0..fields);
        plain.retain(|field| {
            matches!(usual[*field].treatment, Treatment::Value | Treatment::Wanderer)
        });
        for (field, lag) in find_lags(fleet, fields, &plain)?.into_iter().enumerate() {
            // Any two trends fit each other, so a lag needs a field that goes up and down.
            if lag.is_some() && usual[field].treatment == Treatment::Value {
                usual[field] = Signal::fit(fleet, &usual[..field], lag);
            }
        }
        Ok(Self::of_one_size(usual))
    }

    pub fn of_one_size(usual: Vec<Signal>) -> Self {
        Self { usual, resized: BTreeMap::new() }
    }

    /// Gives each machine of another size signals of its own. `None` if there is no such machine.
    pub fn of_several_sizes(usual: Vec<Signal>, fleet: &Fleet) -> Option<Self> {
        let mut resized = BTreeMap::new();
        for (series, rows) in fleet.values().enumerate() {
            for (field, signal) in usual.iter().enumerate() {
                if let Some(resized_signal) = signal.resized(rows, field) {
                    let signals = resized.entry(series).or_insert_with(|| usual.clone());
                    signals[field] = resized_signal;
                }
            }
        }
        (!resized.is_empty()).then_some(Self { usual, resized })
    }

    /// The usual signals, scaled as if all machines had the usual size.
    pub fn at_usual_size(&self, fleet: &Fleet) -> Vec<Signal> {
        let signals = self.usual.iter().enumerate().map(|(field, signal)| {
            let values = fleet.values().flat_map(|rows| signal.values_at_usual_size(rows, field));
            signal.standardised_for(values.collect())
        });
        signals.collect()
    }

    pub fn of_series(&self, series: usize) -> &[Signal] {
        self.resized.get(&series).unwrap_or(&self.usual)
    }
}

/// Pulls in values such as a logger's -9999, which would make all others look alike.
fn clip_glitches(values: &mut [f64]) {
    let low = quantile(values, 0.005);
    let high = quantile(values, 0.995);
    let margin = 3.0 * (high - low);
    if margin > 0.0 {
        for value in values {
            *value = value.clamp(low - margin, high + margin);
        }
    }
}

fn is_counter(values: &[f64]) -> bool {
    let mut counter = Counter::default();
    for value in values {
        counter.push(*value, 1.0);
    }
    counter.is_counter()
}

/// Whether the level moves slowly throughout the history, and not in steps.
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
    values.chunks_exact(values.len() / parts).map(mean).collect()
}

/// Whether the signals are those of this many fields, and refer to no other.
pub fn are_valid_for(signals: &[Signal], fields: usize) -> bool {
    let mut alignments = signals.iter().flat_map(|signal| signal.alignment);
    let mut leaders = signals.iter().flat_map(|signal| signal.lag).flat_map(|lag| lag.leaders());
    signals.len() == fields
        && alignments.all(|alignment| alignment.field < fields)
        && leaders.all(|leader| leader < fields)
}

/// The full circle of each field that is a direction.
pub fn turns(signals: &[Signal]) -> Vec<Option<f64>> {
    signals.iter().map(|signal| signal.treatment.turn()).collect()
}

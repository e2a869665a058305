//! Finds the *outages*, that is the stops and faults, in a history that is said to be healthy.
//!
//! Months of a real machine always have some. If they were learned, the alarm limits would cover
//! them, and the model would miss the next. Training leaves them out in two rounds: the stops
//! before it fits a predictor, and then the faults that this predictor shows.
//!
//! An *example* holds the *signals* (standardised fields) of a row and of the row before it. A
//! *residual* is a signal minus its prediction.

use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

use super::examples::Examples;
use super::habits::MAX_STOPPED_SHARE;
use super::matrix::Matrix;
use super::signals::{FleetSignals, Treatment};
use super::stops::find_stops;
use crate::numeric::quantile;

/// In a shorter history a fault cannot be told from a load that was rare by chance.
const MIN_EXAMPLES: usize = 2000;
/// The usual size of a value is the one that this share of the rows stays below. So up to a tenth
/// of them may be faulty.
const USUAL_SHARE: f64 = 0.9;
/// A relation is close if its usual residual is at most this share of the field's usual deviation.
const MAX_CLOSE_RESIDUAL: f64 = 0.2;
/// Outages with a smaller share of a field's squared residuals hardly widen its limits, and may be
/// rare loads.
const MIN_SHARE_OF_SQUARES: f64 = 0.25;
/// An outage has residuals of this many times their usual size, and of this share of the field's
/// usual deviation.
const OUTAGE_RESIDUALS: f64 = 5.0;
const OUTAGE_DEVIATIONS: f64 = 0.25;
/// An outage includes the adjacent rows while their residuals have this share of that size, as a
/// stop goes on when the wind drops.
const FRINGE_SHARE: f64 = 0.4;
/// A load is rare if it is this many times the field's usual deviation from its mean.
const RARE_DEVIATIONS: f64 = 2.0;
/// This share of the predictions counts as their top.
const SATURATED_SHARE: f64 = 0.2;
/// Shorter deviations are rather the switches that a machine makes in its usual work.
const MIN_OUTAGE_ROWS: usize = 3;

/// Rows that training has not learned, because they break a close relation. Model files hold it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outages {
    /// The number of separate outages.
    pub periods: usize,
    pub rows: usize,
    /// The field that was farthest from its prediction.
    pub field: usize,
}

/// The examples of a history without its outages.
pub struct HealthyExamples {
    pub examples: Examples,
    pub outages: Option<Outages>,
    /// For each series, the times that were left out.
    pub left_out: Vec<Vec<RangeInclusive<i64>>>,
    /// Whether the history had [`MIN_EXAMPLES`]. Nothing is left out of a shorter one.
    is_long_enough: bool,
}

impl HealthyExamples {
    /// Leaves out the examples in which a field rests although another one asks for more.
    pub fn without_stops(examples: Examples, signals: &FleetSignals) -> Self {
        let count = examples.inputs.height();
        let left_out = vec![Vec::new(); examples.ranges.len()];
        let mut healthy =
            Self { examples, outages: None, left_out, is_long_enough: count >= MIN_EXAMPLES };
        if !healthy.is_long_enough {
            return healthy;
        }

        let mut is_outage = vec![false; count];
        let mut severities = vec![0.0; signals.usual.len()];
        for (field, signal) in signals.usual.iter().enumerate() {
            if !matches!(signal.treatment, Treatment::Value | Treatment::Counter) {
                continue;
            }
            for series in &healthy.examples.ranges {
                for stop in find_stops(&healthy.examples, series, field) {
                    severities[field] += stop.len() as f64;
                    mark_with_neighbours(&mut is_outage, stop);
                }
            }
        }
        healthy.leave_out(&is_outage, &severities, MAX_STOPPED_SHARE);
        healthy
    }

    /// Leaves out the examples that break a close relation, unless they are too few to widen the
    /// limits. Returns whether it did.
    pub fn leave_out_faults(&mut self, residuals: &Matrix) -> bool {
        if !self.is_long_enough {
            return false;
        }

        let signals = self.examples.within_series();
        let mut is_outage = vec![false; residuals.height()];
        let mut severities = Vec::with_capacity(residuals.width);
        for field in 0..residuals.width {
            severities.push(mark_outages(&signals, residuals, field, &mut is_outage));
        }
        self.leave_out(&is_outage, &severities, 1.0 - USUAL_SHARE)
    }

    /// Removes the marked examples, unless they are more than `max_share` of all. Returns whether
    /// it removed any. `severities` says how much each field has to do with them.
    fn leave_out(&mut self, is_outage: &[bool], severities: &[f64], max_share: f64) -> bool {
        let rows = is_outage.iter().filter(|is_outage| **is_outage).count();
        // Where many relations break in turn, the machine does more than the model can learn.
        if rows == 0 || rows as f64 > max_share * is_outage.len() as f64 {
            return false;
        }

        let field = (0..severities.len())
            .max_by(|a, b| severities[*a].total_cmp(&severities[*b]))
            .unwrap_or_default();
        let outages = self.outages.get_or_insert(Outages { periods: 0, rows: 0, field });
        outages.rows += rows;

        let times = &self.examples.times;
        for (left_out, series) in self.left_out.iter_mut().zip(&self.examples.ranges) {
            let marked: Vec<usize> = series.clone().filter(|row| is_outage[*row]).collect();
            for period in marked.chunk_by(|previous, next| previous + 1 == *next) {
                left_out.push(times[period[0]]..=times[period[period.len() - 1]]);
            }
            remove_nested(left_out);
        }
        outages.periods = self.left_out.iter().map(Vec::len).sum();

        self.examples = self.examples.without(is_outage);
        true
    }
}

/// Removes the periods that lie within another. A fault may surround a stop that was left out
/// before.
fn remove_nested(periods: &mut Vec<RangeInclusive<i64>>) {
    periods.sort_by_key(|period| *period.start());
    periods.dedup_by(|later, earlier| later.end() <= earlier.end());
}

/// Marks an outage and one example on each side. An outage begins within the row before, and the
/// example after it has its last row among the inputs.
fn mark_with_neighbours(is_outage: &mut [bool], outage: Range<usize>) {
    let last = outage.end.min(is_outage.len() - 1);
    is_outage[outage.start.saturating_sub(1)..=last].fill(true);
}

/// Marks the rows in which a field breaks a close relation, and returns the sum of their residuals
/// over the size that an outage has.
fn mark_outages(signals: &Matrix, residuals: &Matrix, field: usize, is_outage: &mut [bool]) -> f64 {
    let usual_deviation = quantile(&distances(signals, field), USUAL_SHARE);
    let mut errors = distances(residuals, field);
    forgive_rare_loads(signals, residuals, field, usual_deviation, &mut errors);
    forgive_saturation(signals, residuals, field, &mut errors);

    let usual_error = quantile(&errors, USUAL_SHARE);
    let is_close = usual_error < MAX_CLOSE_RESIDUAL * usual_deviation;
    let bound = f64::max(OUTAGE_RESIDUALS * usual_error, OUTAGE_DEVIATIONS * usual_deviation);
    if !is_close || share_of_squares_beyond(&errors, bound) < MIN_SHARE_OF_SQUARES {
        return 0.0;
    }

    let fringe = FRINGE_SHARE * bound;
    let mut severity = 0.0;
    let mut start = 0;
    for run in errors.chunk_by(|previous, next| (*previous > fringe) == (*next > fringe)) {
        let end = start + run.len();
        if run.iter().filter(|error| **error > bound).count() >= MIN_OUTAGE_ROWS {
            mark_with_neighbours(is_outage, start..end);
            severity += run.iter().sum::<f64>() / bound;
        }
        start = end;
    }
    severity
}

/// Clears the errors of rows in which both a value and its prediction are far out on the same side.
///
/// The machine then does what is asked of it, and only the curve is not known yet. In a stop one of
/// the two has a usual value.
fn forgive_rare_loads(
    signals: &Matrix,
    residuals: &Matrix,
    field: usize,
    usual_deviation: f64,
    errors: &mut [f64],
) {
    let rare = (RARE_DEVIATIONS * usual_deviation) as f32;
    let rows = signals.column(field).zip(residuals.column(field));
    for (error, (signal, residual)) in errors.iter_mut().zip(rows) {
        let predicted = signal - residual;
        if signal.min(predicted) > rare || signal.max(predicted) < -rare {
            *error = 0.0;
        }
    }
}

/// Clears the errors of rows in which the prediction is at its top and the value is above it.
///
/// The other fields have then reached their limit, as a turbine's power has in a storm.
fn forgive_saturation(signals: &Matrix, residuals: &Matrix, field: usize, errors: &mut [f64]) {
    let rows = signals.column(field).zip(residuals.column(field));
    let predictions = rows.clone().map(|(signal, residual)| f64::from(signal - residual));
    let top = quantile(&Vec::from_iter(predictions), 1.0 - SATURATED_SHARE);
    for (error, (signal, residual)) in errors.iter_mut().zip(rows) {
        if residual > 0.0 && f64::from(signal - residual) >= top {
            *error = 0.0;
        }
    }
}

/// The share of all squared errors that lies in lasting runs beyond a bound.
fn share_of_squares_beyond(errors: &[f64], bound: f64) -> f64 {
    let runs = errors.split(|error| *error <= bound).filter(|run| run.len() >= MIN_OUTAGE_ROWS);
    runs.map(sum_of_squares).sum::<f64>() / sum_of_squares(errors).max(f64::MIN_POSITIVE)
}

fn sum_of_squares(values: &[f64]) -> f64 {
    values.iter().map(|value| value * value).sum()
}

/// The distance of each value of a column from their median.
fn distances(matrix: &Matrix, column: usize) -> Vec<f64> {
    let values: Vec<f64> = matrix.column(column).map(f64::from).collect();
    let median = quantile(&values, 0.5);
    values.iter().map(|value| (value - median).abs()).collect()
}

//! Finds the fields that follow others with a lag, as a temperature follows a load.
//!
//! A *trail* is the exponential mean of a field over some *span* of rows. A [`Lag`] predicts a field
//! from a few trails of other fields, and the predictors then learn only what that leaves. A field
//! gets one only if that halves its errors on rows that it was not fitted to.

use serde::{Deserialize, Serialize};
use tidewire_novelty::{Interval, invert};

use super::matrix::Matrix;
use super::reader::value_in;
use super::{Fleet, TimedRow};
use crate::ModelError;
use crate::numeric::mean_std;

/// The spans that are tried. The first two are about what the predictors see themselves.
const SPANS: [f64; 12] = [1.0, 2.0, 3.0, 5.0, 8.0, 13.0, 21.0, 34.0, 55.0, 90.0, 150.0, 250.0];
const SHORT_SPANS: usize = 2;
/// A lag has so many trails, and competes with so many of the short spans.
const TRAILS: usize = 4;
const RIVAL_TRAILS: usize = 12;
/// A lag must leave at most these shares of its rival's squared errors, and of the field's variance.
const MAX_ERRORS_LEFT: f64 = 0.25;
const MAX_VARIANCE_LEFT: f64 = 0.1;
/// A further trail is taken only if it leaves less than this share of the squared errors.
const MAX_SHARE_LEFT: f64 = 0.95;
/// Errors below this share of the variance are not worth a lag.
const MIN_VARIANCE_LEFT: f64 = 1e-4;

/// The first rows of a series only fill the trails.
const FILL_ROWS: usize = 250;
/// The search needs the first number of examples after those, and takes at most the second.
const MIN_EXAMPLES: usize = 1000;
const MAX_EXAMPLES: usize = 8000;
/// The cost of the search grows with the square of the fields.
const MAX_FIELDS: usize = 64;
/// A lag predicts once its unknown start weighs less than this share of the field's deviation.
const SETTLED_SHARE: f64 = 0.005;
/// After a gap, the trails settle for this many times its length.
const GAP_SETTLING_FACTOR: f64 = 5.0;
/// Most losses are of a few rows, and a longer one shows as a gap too.
const SETTLING_ROWS_AFTER_LOSS: u32 = 5;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Trail {
    field: usize,
    span: f64,
    weight: f64,
}

/// How a field follows the past of others. Model files hold it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Lag {
    trails: [Trail; TRAILS],
    /// The rows that the trails need before they predict.
    settling_rows: u32,
    /// The deviation of the field itself.
    pub deviation: f64,
}

impl Lag {
    /// The fields that it follows, the strongest first.
    pub fn leaders(&self) -> Vec<usize> {
        let mut leaders = Vec::new();
        for trail in &self.trails {
            if !leaders.contains(&trail.field) {
                leaders.push(trail.field);
            }
        }
        leaders
    }
}

/// The trails of one lag in one series.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LagReader {
    /// The last value of each trail's field, and the trail itself.
    trails: Option<[(f64, f64); TRAILS]>,
    /// The rows until the trails predict again.
    unsettled_rows: u32,
}

impl LagReader {
    /// Records that an unknown number of rows was lost.
    pub fn splice(&mut self) {
        self.unsettled_rows = self.unsettled_rows.max(SETTLING_ROWS_AFTER_LOSS);
    }

    /// Takes a row, and returns the prediction, unless the trails are still settling.
    pub fn push(&mut self, lag: &Lag, interval: Interval, row: &[f64]) -> Option<f64> {
        let values = lag.trails.map(|trail| value_in(row, trail.field));
        if self.trails.is_none() && values.iter().all(Option::is_some) {
            self.trails = Some(values.map(|value| (value.unwrap_or(0.0), value.unwrap_or(0.0))));
            self.unsettled_rows = lag.settling_rows;
        }
        let trails = self.trails.as_mut()?;
        if interval.is_gap {
            // What the other fields did in the gap is not known.
            let doubtful_rows = (GAP_SETTLING_FACTOR * interval.length) as u32;
            self.unsettled_rows = self.unsettled_rows.max(doubtful_rows).min(lag.settling_rows);
        }

        let mut prediction = 0.0;
        for (((last, mean), trail), value) in trails.iter_mut().zip(&lag.trails).zip(values) {
            *last = value.unwrap_or(*last);
            let rows = if interval.is_gap { interval.length } else { 1.0 };
            *mean = *last + (*mean - *last) * (1.0 - trail.span.recip()).powf(rows);
            prediction += trail.weight * *mean;
        }
        self.unsettled_rows = self.unsettled_rows.saturating_sub(1);
        (self.unsettled_rows == 0).then_some(prediction)
    }
}

/// The lag of each field. Only the fields in `plain` take part, whose values are predicted as they
/// are.
pub fn find_lags(
    fleet: &Fleet,
    fields: usize,
    plain: &[usize],
) -> Result<Vec<Option<Lag>>, ModelError> {
    let mut lags = vec![None; fields];
    let examples: usize = fleet.values().map(|rows| rows.len().saturating_sub(FILL_ROWS)).sum();
    if examples < MIN_EXAMPLES || !(2..=MAX_FIELDS).contains(&plain.len()) {
        return Ok(lags);
    }

    let search = Search::new(fleet, plain, examples.div_ceil(MAX_EXAMPLES))?;
    for (target, field) in plain.iter().enumerate() {
        lags[*field] = search.lag_of(target);
    }
    Ok(lags)
}

/// The trails of all fields are *columns*: those of the first field by their span, and so on.
struct Search<'a> {
    plain: &'a [usize],
    deviations: Vec<f64>,
    /// The sums of products of the standardised columns, in the two halves of the history.
    halves: [Matrix; 2],
}

impl<'a> Search<'a> {
    fn new(fleet: &Fleet, plain: &'a [usize], stride: usize) -> Result<Self, ModelError> {
        let moments = plain.iter().map(|field| {
            let values = fleet.values().flatten().filter_map(|(_, row)| value_in(row, *field));
            mean_std(&Vec::from_iter(values))
        });
        let moments: Vec<(f64, f64)> = moments.collect();

        let width = plain.len() * SPANS.len();
        let mut halves = [Matrix::zeros(0, width), Matrix::zeros(0, width)];
        for rows in fleet.values() {
            let columns = trail_columns(rows, plain, &moments, stride);
            let height = columns.height();
            let centred = columns.centred(std::slice::from_ref(&(0..height)), width).values;
            let (first, second) = centred.split_at(height / 2 * width);
            halves[0].values.extend(first);
            halves[1].values.extend(second);
        }
        let deviations = moments.into_iter().map(|(_, deviation)| deviation).collect();
        Ok(Self { plain, deviations, halves: [halves[0].products()?, halves[1].products()?] })
    }

    /// The sum of the products of two columns in some halves.
    fn product(&self, halves: &[usize], one: usize, other: usize) -> f64 {
        halves.iter().map(|half| f64::from(self.halves[*half].row(one)[other])).sum()
    }

    fn weights(&self, halves: &[usize], target: usize, columns: &[usize]) -> Vec<f64> {
        let lines = columns.iter().map(|one| {
            // The sums have the precision of `f32`, and neighbouring spans are much alike.
            let ridge = |other| {
                if other == one { 1e-5 * self.product(halves, *one, *one) + 1e-9 } else { 0.0 }
            };
            Vec::from_iter(
                columns.iter().map(|other| self.product(halves, *one, *other) + ridge(other)),
            )
        });
        let with_target = || columns.iter().map(|column| self.product(halves, *column, target));
        let inverse = invert(lines.collect());
        inverse
            .iter()
            .map(|line| line.iter().zip(with_target()).map(|(a, b)| a * b).sum())
            .collect()
    }

    /// The sum of the squared errors in the `tested` halves, of a regression on the `fitted` ones.
    fn errors(&self, fitted: &[usize], tested: &[usize], target: usize, columns: &[usize]) -> f64 {
        let weights = self.weights(fitted, target, columns);
        let terms = || columns.iter().copied().zip(weights.iter().copied()).chain([(target, -1.0)]);
        let products = terms().flat_map(|(one, weight)| {
            terms().map(move |(other, factor)| weight * factor * self.product(tested, one, other))
        });
        products.sum()
    }

    /// The errors of each half, as the other one predicts it.
    fn unseen_errors(&self, target: usize, columns: &[usize]) -> f64 {
        self.errors(&[0], &[1], target, columns) + self.errors(&[1], &[0], target, columns)
    }

    /// Picks up to so many columns of the first `spans` spans, each time the one that helps most.
    fn choose(&self, target: usize, spans: usize, count: usize) -> Vec<usize> {
        let others = (0..self.plain.len()).filter(|field| field * SPANS.len() != target);
        let mut candidates: Vec<usize> = others
            .flat_map(|field| (0..spans).map(move |span| field * SPANS.len() + span))
            .collect();
        let mut chosen = Vec::new();
        let mut left = self.product(&[0, 1], target, target);
        while chosen.len() < count {
            let errors = candidates.iter().map(|candidate| {
                self.errors(&[0, 1], &[0, 1], target, &[&chosen[..], &[*candidate]].concat())
            });
            let best = errors.enumerate().min_by(|one, other| one.1.total_cmp(&other.1));
            let Some((best, errors)) = best.filter(|(_, errors)| *errors < MAX_SHARE_LEFT * left)
            else {
                break;
            };
            chosen.push(candidates.swap_remove(best));
            left = errors;
        }
        chosen
    }

    fn lag_of(&self, field: usize) -> Option<Lag> {
        let target = field * SPANS.len();
        let variance = self.product(&[0, 1], target, target);
        let columns = self.choose(target, SPANS.len(), TRAILS);
        let errors = self.unseen_errors(target, &columns).max(MIN_VARIANCE_LEFT * variance);
        if errors >= MAX_VARIANCE_LEFT * variance {
            return None;
        }
        let rival = self.choose(target, SHORT_SPANS, RIVAL_TRAILS);
        if errors > MAX_ERRORS_LEFT * self.errors(&[0, 1], &[0, 1], target, &rival) {
            return None;
        }

        let deviation = self.deviations[field];
        // A place that is not needed has a trail without weight.
        let unused =
            Trail { field: self.plain[columns.first()? / SPANS.len()], span: 1.0, weight: 0.0 };
        let mut lag = Lag { trails: [unused; TRAILS], settling_rows: 0, deviation };
        let weights = self.weights(&[0, 1], target, &columns);
        for ((trail, column), weight) in lag.trails.iter_mut().zip(columns).zip(weights) {
            let (source, span) = (column / SPANS.len(), SPANS[column % SPANS.len()]);
            let rows = span * (weight.abs() / SETTLED_SHARE).ln();
            lag.settling_rows = lag.settling_rows.max(rows as u32);
            let weight = weight * deviation / self.deviations[source];
            *trail = Trail { field: self.plain[source], span, weight };
        }
        Some(lag)
    }
}

/// The standardised trails of every `stride`th row. `moments` are the fields' means and deviations.
fn trail_columns(
    rows: &[TimedRow],
    plain: &[usize],
    moments: &[(f64, f64)],
    stride: usize,
) -> Matrix {
    let mut columns = Matrix::zeros(0, plain.len() * SPANS.len());
    let mut trails = vec![[0.0; SPANS.len()]; plain.len()];
    for (index, (_, row)) in rows.iter().enumerate() {
        for ((trails, field), (mean, deviation)) in trails.iter_mut().zip(plain).zip(moments) {
            // The shortest trail is the last value, which holds while it is missing.
            let value = value_in(row, *field).map_or(trails[0], |value| (value - mean) / deviation);
            for (trail, span) in trails.iter_mut().zip(SPANS) {
                *trail += (value - *trail) / span.min(index as f64 + 1.0);
            }
        }
        if index >= FILL_ROWS && index.is_multiple_of(stride) {
            columns.values.extend(trails.iter().flatten().map(|trail| *trail as f32));
        }
    }
    columns
}

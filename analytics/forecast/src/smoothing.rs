//! Forecasts of a level: a robust regression on exponential moving averages.
//!
//! [`Averages`] follows a series with averages from short to long. [`Smoothing`] learns how far the
//! series moves towards each of them within a *horizon*, a number of steps ahead. It learns from
//! *origins*: earlier positions, at which both the averages and the following values are known.
//!
//! A *shift* is a jump to another level. The long averages would pull the forecast back to the old
//! level, so a shift is detected and handled apart.

use crate::history::{count_known, median};
use crate::linalg::{cholesky_factor, cholesky_solve};

/// The time constants of the averages, in steps.
const SPANS: [f64; 5] = [4.0, 16.0, 64.0, 256.0, 1024.0];
const MEANS: usize = SPANS.len();

// These index `SPANS` and the arrays of `Averages`.
const SHORTEST: usize = 0;
const SHORT: usize = 1;
const MEDIUM: usize = 2;
const LONG: usize = 3;
const LONGEST: usize = 4;

/// The inputs of the regression: the averages, and the trend.
const INPUTS: usize = MEANS + 1;

/// The most origins that a regression is fitted to.
const MAX_ORIGINS: usize = 400;

/// The first known values only start the averages, and are no origins.
const WARM_UP_VALUES: usize = 4;

/// The default weights count as much as this many independent origins.
const PRIOR_ORIGINS: f64 = 10.0;

/// Rounds of reweighting, which approach the least absolute error.
const ROUNDS: usize = 2;

/// A value this many mean distances from the shortest average is an outlier.
const OUTLIER_SPREADS: f64 = 3.0;

/// A level has shifted after this many values in a row, each this many mean deviations away.
const SHIFT_VALUES: i32 = 8;
const SHIFT_DEVIATIONS: f64 = 6.0;

/// The last value of a series and its moving averages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Averages {
    last: f64,
    means: [f64; MEANS],
    /// The total weight of the values in each mean. It starts as their count, and levels off at the
    /// span.
    weights: [f64; MEANS],
    /// The mean age of the values in each mean, in steps.
    ages: [f64; MEANS],
    /// The mean distance of a value from the shortest average.
    spread: f64,
    /// The mean distance of a value from the longest average.
    deviation: f64,
    /// The number of values in a row far above the longest average; negative if they are below.
    far_streak: i32,
}

impl Averages {
    /// Takes the next value. A missing one only ages the others.
    pub fn push(&mut self, value: f64) {
        self.follow_shift(value);
        let clipped = self.clip(value);

        let averages = self.means.iter_mut().zip(&mut self.weights).zip(&mut self.ages);
        for (((mean, weight), age), span) in averages.zip(SPANS) {
            *weight *= 1.0 - 1.0 / span;
            *age += 1.0;
            if value.is_finite() {
                *weight += 1.0;
                *age -= *age / *weight;
                *mean += (clipped - *mean) / *weight;
            }
        }
        if value.is_finite() {
            self.last = value;
        }
    }

    /// Notices when the series moves to another level, which the long averages are slow to follow.
    fn follow_shift(&mut self, value: f64) {
        if !value.is_finite() || self.weights[SHORTEST] == 0.0 {
            return;
        }

        let distance = value - self.means[LONGEST];
        let limit = SHIFT_DEVIATIONS * self.deviation;
        let is_warmed_up = self.weights[MEDIUM] > SPANS[SHORT];
        let is_far = is_warmed_up && distance.abs() > limit;
        let side = if is_far { distance.signum() as i32 } else { 0 };
        self.far_streak = if side == self.far_streak.signum() {
            self.far_streak.saturating_add(side)
        } else {
            side
        };

        // The deviation is frozen during a shift, which would otherwise raise its own limit.
        if self.far_streak.abs() < SHIFT_VALUES {
            let counted = if is_far && limit > 0.0 { limit } else { distance.abs() };
            self.deviation += (counted - self.deviation) / self.weights[LONG].max(1.0);
        }
    }

    /// How much of a shift of the level remains at a horizon: it lasts as long as it has lasted.
    fn shift_share(&self, horizon: usize) -> f64 {
        (f64::from((self.far_streak.abs() - SHIFT_VALUES).max(0)) / horizon as f64).min(1.0)
    }

    /// Limits an outlier, so that it does not linger in the averages. A lasting change raises the
    /// limit within a few values.
    fn clip(&mut self, value: f64) -> f64 {
        if !value.is_finite() || self.weights[SHORTEST] == 0.0 {
            return value;
        }

        let limit = OUTLIER_SPREADS * self.spread;
        let distance = value - self.means[SHORTEST];
        let is_warmed_up = self.weights[SHORT] > SPANS[SHORTEST];
        let is_outlier = is_warmed_up && distance.abs() > limit;
        self.spread += (distance.abs() - self.spread) / self.weights[SHORT].max(1.0);
        if is_outlier { self.means[SHORTEST] + limit.copysign(distance) } else { value }
    }

    /// Each average's distance from the last value, and the trend's change over the horizon.
    fn inputs(&self, horizon: usize) -> [f64; INPUTS] {
        let slope =
            (self.means[SHORT] - self.means[LONG]) / (self.ages[LONG] - self.ages[SHORT]).max(1.0);
        let trend = slope * horizon as f64;
        std::array::from_fn(|input| self.means.get(input).map_or(trend, |mean| mean - self.last))
    }
}

/// The weights of the averages for the horizons 1, 2, 4 and so on. Those between are interpolated.
#[derive(Clone, Debug, Default)]
pub(crate) struct Smoothing {
    weights: Vec<[f64; INPUTS]>,
}

impl Smoothing {
    /// Fits to `values`, for horizons up to `steps`.
    pub fn fit(values: &[f64], steps: usize) -> Self {
        let known = count_known(values);
        // An odd stride meets all phases of the usual seasons.
        let stride = known.div_ceil(MAX_ORIGINS) | 1;
        let origins = pick_origins(values, known.min(WARM_UP_VALUES), stride);

        let powers = 0..=steps.next_power_of_two().ilog2();
        let weights = powers.map(|power| fit_horizon(values, &origins, stride, 1 << power));
        Self { weights: weights.collect() }
    }

    /// The predicted change over 2 to the `power` steps.
    fn change(&self, averages: &Averages, power: usize) -> f64 {
        match self.weights.get(power) {
            Some(weights) => weighted_sum(weights, &averages.inputs(1 << power)),
            None => 0.0,
        }
    }

    /// The value `horizon` steps after the last one.
    pub fn predict(&self, averages: &Averages, horizon: usize) -> f64 {
        let power = horizon.ilog2() as usize;
        let share = horizon as f64 / (1 << power) as f64 - 1.0;
        let usual =
            (1.0 - share) * self.change(averages, power) + share * self.change(averages, power + 1);

        // A shift holds the level at the shortest average, unless it goes on as a trend.
        let side = f64::from(averages.far_streak.signum());
        let shortfall = (side * (averages.means[SHORTEST] - averages.last - usual)).max(0.0);
        averages.last + usual + side * shortfall * averages.shift_share(horizon)
    }
}

/// The averages as they were after the value at `index`.
struct FitOrigin {
    index: usize,
    averages: Averages,
}

/// The inputs at an origin, and the change that followed within the horizon.
struct RegressionCase {
    inputs: [f64; INPUTS],
    change: f64,
}

impl RegressionCase {
    fn error(&self, weights: &[f64; INPUTS]) -> f64 {
        (self.change - weighted_sum(weights, &self.inputs)).abs()
    }
}

/// Takes every `stride`-th known value as an origin, after the first `skipped` ones.
fn pick_origins(values: &[f64], skipped: usize, stride: usize) -> Vec<FitOrigin> {
    let mut origins = Vec::new();
    let mut averages = Averages::default();
    let mut to_skip = skipped;
    for (index, value) in values.iter().enumerate() {
        averages.push(*value);
        if !value.is_finite() {
            continue;
        }
        if to_skip == 0 {
            origins.push(FitOrigin { index, averages });
            to_skip = stride;
        }
        to_skip -= 1;
    }
    origins
}

/// Fits the weights for one horizon, to origins that lie `stride` values apart.
fn fit_horizon(
    values: &[f64],
    origins: &[FitOrigin],
    stride: usize,
    horizon: usize,
) -> [f64; INPUTS] {
    let cases: Vec<RegressionCase> = origins
        .iter()
        .filter_map(|FitOrigin { index, averages }| {
            let change = values.get(index + horizon)? - averages.last;
            change.is_finite().then(|| RegressionCase { inputs: averages.inputs(horizon), change })
        })
        .collect();

    // Origins within one horizon are not independent.
    let overlap = (horizon as f64 / stride as f64).max(1.0);
    let prior = default_weights(horizon);
    regress(&cases, prior, PRIOR_ORIGINS * overlap).unwrap_or(prior)
}

/// Without evidence, an average over a few horizons is the best guess.
fn default_weights(horizon: usize) -> [f64; INPUTS] {
    let nearness = |span: f64| (-(span / (3 * horizon) as f64).ln().powi(2) / 4.0).exp();
    // The last value takes part as an average of span 1. The inputs are distances from it, so it
    // needs no weight of its own.
    let total = nearness(1.0) + SPANS.map(nearness).iter().sum::<f64>();
    std::array::from_fn(|input| SPANS.get(input).map_or(0.0, |span| nearness(*span) / total))
}

/// Huber regression, with a ridge penalty towards `prior` that is worth `strength` cases.
fn regress(cases: &[RegressionCase], prior: [f64; INPUTS], strength: f64) -> Option<[f64; INPUTS]> {
    let mut weights = prior;
    for _ in 0..ROUNDS {
        let errors = cases.iter().map(|case| case.error(&weights));
        let mean_error = errors.clone().sum::<f64>() / cases.len() as f64;
        let scale = median(errors).max(mean_error / 10.0);
        if scale.is_nan() || scale <= 0.0 {
            break;
        }

        // Build the normal equations. A case counts less the more its error exceeds `scale`.
        let mut gram = [0.0; INPUTS * INPUTS];
        let mut sums = prior.map(|weight| weight * strength);
        for case in cases {
            let inputs = case.inputs.map(|input| input / scale);
            let influence = scale / case.error(&weights).max(scale);
            for (row, row_input) in inputs.iter().enumerate() {
                sums[row] += influence * row_input * (case.change / scale);
                for (column, column_input) in inputs.iter().enumerate() {
                    gram[row * INPUTS + column] += influence * row_input * column_input;
                }
            }
        }
        for input in 0..INPUTS {
            gram[input * INPUTS + input] += strength;
        }

        cholesky_factor(&mut gram, INPUTS)?;
        cholesky_solve(&gram, &mut sums);
        weights = sums;
    }
    weights.iter().all(|weight| weight.is_finite()).then_some(weights)
}

fn weighted_sum(weights: &[f64; INPUTS], inputs: &[f64; INPUTS]) -> f64 {
    weights.iter().zip(inputs).map(|(weight, input)| weight * input).sum()
}

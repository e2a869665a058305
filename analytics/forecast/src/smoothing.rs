//! Forecasts of a level: a robust regression on exponential moving averages.

use crate::history::{count_known, median};
use crate::ridge::{factor, solve};

/// The time constants of the averages, in steps.
const SPANS: [f64; 5] = [4.0, 16.0, 64.0, 256.0, 1024.0];
const MEANS: usize = SPANS.len();

/// The inputs of the regression: the averages, and the trend.
const INPUTS: usize = MEANS + 1;

/// The most origins that a regression is fitted to.
const MAX_ORIGINS: usize = 400;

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
    /// The weight of the values in each mean.
    weights: [f64; MEANS],
    /// The mean age of the values in each mean, in steps.
    ages: [f64; MEANS],
    /// The mean distance of a value from the shortest average.
    spread: f64,
    /// The mean distance from the longest average, and the number of values in a row far above it;
    /// negative if below.
    deviation: f64,
    run: i32,
}

impl Averages {
    /// Takes the next value. A missing one only ages the others.
    pub fn push(&mut self, value: f64) {
        self.follow_shift(value);
        let clipped = self.clip(value);
        let all = self.means.iter_mut().zip(&mut self.weights).zip(&mut self.ages);
        for (((mean, weight), age), span) in all.zip(SPANS) {
            *weight *= 1.0 - 1.0 / span;
            *age += 1.0;
            if value.is_finite() {
                *weight += 1.0;
                *age -= *age / *weight;
                *mean += (clipped - *mean) / *weight;
            }
        }
        self.last = if value.is_finite() { value } else { self.last };
    }

    /// Notices when the series moves to another level, which the long averages are slow to follow.
    fn follow_shift(&mut self, value: f64) {
        if !value.is_finite() || self.weights[0] == 0.0 {
            return;
        }
        let (distance, limit) = (value - self.means[MEANS - 1], SHIFT_DEVIATIONS * self.deviation);
        let is_far = self.weights[2] > SPANS[1] && distance.abs() > limit;
        let side = if is_far { distance.signum() as i32 } else { 0 };
        self.run = if side == self.run.signum() { self.run.saturating_add(side) } else { side };
        if self.run.abs() < SHIFT_VALUES {
            let counted = if is_far && limit > 0.0 { limit } else { distance.abs() };
            self.deviation += (counted - self.deviation) / self.weights[3].max(1.0);
        }
    }

    /// How much of a shift of the level remains at a horizon: it lasts as long as it has lasted.
    fn shift_share(&self, horizon: usize) -> f64 {
        (f64::from((self.run.abs() - SHIFT_VALUES).max(0)) / horizon as f64).min(1.0)
    }

    /// Limits an outlier, so that it does not linger in the averages. A lasting change raises the
    /// limit within a few values.
    fn clip(&mut self, value: f64) -> f64 {
        if !value.is_finite() || self.weights[0] == 0.0 {
            return value;
        }
        let limit = OUTLIER_SPREADS * self.spread;
        let distance = value - self.means[0];
        let is_outlier = self.weights[1] > SPANS[0] && distance.abs() > limit;
        self.spread += (distance.abs() - self.spread) / self.weights[1].max(1.0);
        if is_outlier { self.means[0] + limit.copysign(distance) } else { value }
    }

    /// Each average's distance from the last value, and the trend's change over the horizon.
    fn inputs(&self, horizon: usize) -> [f64; INPUTS] {
        let slope = (self.means[1] - self.means[3]) / (self.ages[3] - self.ages[1]).max(1.0);
        let trend = slope * horizon as f64;
        std::array::from_fn(|at| self.means.get(at).map_or(trend, |mean| mean - self.last))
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
        let mut averages = Averages::default();
        let origins = values.iter().enumerate().filter_map(|(at, value)| {
            averages.push(*value);
            value.is_finite().then_some((at, averages))
        });
        let origins: Vec<(usize, Averages)> = origins.skip(known.min(4)).step_by(stride).collect();
        let horizons = (0..=steps.next_power_of_two().ilog2()).map(|power| 1 << power);
        let weights = horizons.map(|horizon: usize| {
            let cases = origins.iter().filter_map(|(at, averages)| {
                let change = values.get(at + horizon)? - averages.last;
                change.is_finite().then(|| (averages.inputs(horizon), change))
            });
            // Origins within one horizon are not independent.
            let overlap = (horizon as f64 / stride as f64).max(1.0);
            let prior = default_weights(horizon);
            regress(&cases.collect::<Vec<_>>(), prior, PRIOR_ORIGINS * overlap).unwrap_or(prior)
        });
        Self { weights: weights.collect() }
    }

    /// The value `horizon` steps after the last one.
    pub fn predict(&self, averages: &Averages, horizon: usize) -> f64 {
        let power = horizon.ilog2() as usize;
        let change = |power: usize| {
            self.weights.get(power).map_or(0.0, |it| dot(it, &averages.inputs(1 << power)))
        };
        let share = horizon as f64 / (1 << power) as f64 - 1.0;
        let usual = (1.0 - share) * change(power) + share * change(power + 1);
        // A shift holds the level at the shortest average, unless it goes on as a trend.
        let side = f64::from(averages.run.signum());
        let missing = (side * (averages.means[0] - averages.last - usual)).max(0.0);
        averages.last + usual + side * missing * averages.shift_share(horizon)
    }
}

/// Without evidence, an average over a few horizons is the best guess.
fn default_weights(horizon: usize) -> [f64; INPUTS] {
    let nearness = |span: f64| (-(span / (3 * horizon) as f64).ln().powi(2) / 4.0).exp();
    let total = nearness(1.0) + SPANS.map(nearness).iter().sum::<f64>();
    std::array::from_fn(|at| SPANS.get(at).map_or(0.0, |span| nearness(*span) / total))
}

/// Huber regression, with a ridge penalty towards `prior` that is worth `strength` cases.
fn regress(
    cases: &[([f64; INPUTS], f64)],
    prior: [f64; INPUTS],
    strength: f64,
) -> Option<[f64; INPUTS]> {
    let errors = |weights: [f64; INPUTS]| {
        cases.iter().map(move |(inputs, change)| (change - dot(&weights, inputs)).abs())
    };
    let mut weights = prior;
    for _ in 0..ROUNDS {
        let mean = errors(weights).sum::<f64>() / cases.len() as f64;
        let scale = median(errors(weights)).max(mean / 10.0);
        if scale.is_nan() || scale <= 0.0 {
            break;
        }
        let (mut square, mut sums) = ([0.0; INPUTS * INPUTS], prior.map(|it| it * strength));
        for ((inputs, change), error) in cases.iter().zip(errors(weights)) {
            let (inputs, weight) = (inputs.map(|input| input / scale), scale / error.max(scale));
            for (row, own) in inputs.iter().enumerate() {
                sums[row] += weight * own * (change / scale);
                for (column, other) in inputs.iter().enumerate() {
                    square[row * INPUTS + column] += weight * own * other;
                }
            }
        }
        (0..INPUTS).for_each(|at| square[at * INPUTS + at] += strength);
        factor(&mut square, INPUTS)?;
        solve(&square, &mut sums);
        weights = sums;
    }
    weights.iter().all(|weight| weight.is_finite()).then_some(weights)
}

fn dot(one: &[f64; INPUTS], other: &[f64; INPUTS]) -> f64 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

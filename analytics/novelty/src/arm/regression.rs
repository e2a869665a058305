//! The ridge regression of all efforts on the terms, and how far it can be trusted.
//!
//! A program that repeats five poses says little about a sixth. The *leverage* of a step measures
//! how unlike the learned steps it is, and the error to expect of it grows with that.

use serde::{Deserialize, Serialize};

use super::steps::Step;

/// This is added to the mean square of each term, so that the regression always has a solution.
const PENALTY: f64 = 2e-6;
/// At this leverage the square of the expected error has about doubled. A usual step has 1.
const DOUBLING_LEVERAGE: f64 = 2.0;
/// This would be a half if the terms were complete. Far from the learned steps, the missing ones
/// matter more.
const DOUBT_EXPONENT: f64 = 0.58;

/// A joint has shown its friction if it has moved in this share of the steps.
const MIN_MOVING_SHARE: f64 = 0.05;

/// The sums of products over some steps, from which a regression follows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sums {
    count: f64,
    /// Of two terms, as the lower triangle of a matrix.
    terms: Vec<Vec<f64>>,
    /// Of each effort with the terms, and with itself.
    efforts: Vec<Vec<f64>>,
    squares: Vec<f64>,
}

fn add_scaled(sums: &mut [f64], values: &[f64], factor: f64) {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum += factor * value;
    }
}

fn dot(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

impl Sums {
    pub fn new(terms: usize, joints: usize) -> Self {
        Self {
            count: 0.0,
            terms: (1..=terms).map(|length| vec![0.0; length]).collect(),
            efforts: vec![vec![0.0; terms]; joints],
            squares: vec![0.0; joints],
        }
    }

    /// Adds a step, whose terms have these values.
    pub fn add(&mut self, values: &[f64], step: &Step) {
        self.count += 1.0;
        for (line, value) in self.terms.iter_mut().zip(values) {
            add_scaled(line, values, *value);
        }
        for ((line, square), joint) in
            self.efforts.iter_mut().zip(&mut self.squares).zip(&step.joints)
        {
            add_scaled(line, values, joint.effort);
            *square += joint.effort * joint.effort;
        }
    }

    pub fn add_all(&mut self, other: &Self) {
        self.count += other.count;
        let lines = self.terms.iter_mut().chain(&mut self.efforts).chain([&mut self.squares]);
        for (line, other) in
            lines.zip(other.terms.iter().chain(&other.efforts).chain([&other.squares]))
        {
            add_scaled(line, other, 1.0);
        }
    }

    /// The root mean square of a joint's effort.
    pub fn usual_effort(&self, joint: usize) -> f64 {
        (self.squares[joint] / self.count.max(1.0)).sqrt()
    }

    /// The work of a joint divided by its way. Gravity and inertia give back what they take, so
    /// this is its friction.
    pub fn friction(&self, joint: usize) -> f64 {
        // These are the places of the two among the basic terms.
        let (direction, velocity) = (joint, self.squares.len() + joint);
        let has_moved = self.terms[direction][direction] >= MIN_MOVING_SHARE * self.count;
        let friction = (self.efforts[joint][velocity] / self.terms[velocity][direction]).abs();
        if has_moved && friction.is_finite() { friction } else { 0.0 }
    }

    pub fn solve(&self) -> Regression {
        let count = self.count.max(1.0);
        let whitening = inverse_factor(&self.terms, count);
        let weights = self.efforts.iter().map(|products| {
            let mut weights = vec![0.0; products.len()];
            for line in &whitening {
                add_scaled(&mut weights, line, dot(line, products) / count);
            }
            weights
        });
        Regression {
            weights: weights.collect(),
            whitening: whitening
                .iter()
                .map(|line| line.iter().map(|entry| *entry as f32).collect())
                .collect(),
        }
    }
}

/// The inverse of the Cholesky factor of the penalised mean products.
fn inverse_factor(products: &[Vec<f64>], count: f64) -> Vec<Vec<f64>> {
    let mut inverse: Vec<Vec<f64>> = Vec::with_capacity(products.len());
    for (term, sums) in products.iter().enumerate() {
        let factor_line: Vec<f64> = inverse.iter().map(|line| dot(line, sums) / count).collect();
        let square = sums[term] / count;
        // The relative part allows for rounding, where a term has large values.
        let remaining = (square - dot(&factor_line, &factor_line)).max(1e-12 * square);
        let diagonal = (remaining + PENALTY).sqrt();

        let mut line = vec![0.0; term + 1];
        for (earlier, entry) in inverse.iter().zip(factor_line) {
            add_scaled(&mut line, earlier, -entry / diagonal);
        }
        line[term] = diagonal.recip();
        inverse.push(line);
    }
    inverse
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Regression {
    /// For each effort, the weight of each term.
    weights: Vec<Vec<f64>>,
    /// This lower triangle turns the terms of the learned steps into uncorrelated values of size 1.
    whitening: Vec<Vec<f32>>,
}

impl Regression {
    /// The effort of a joint that these values of the terms predict.
    pub fn predict(&self, joint: usize, values: &[f64]) -> f64 {
        dot(&self.weights[joint], values)
    }

    /// Turns the values of the terms into ones that are uncorrelated in the learned steps.
    pub fn whiten(&self, values: &[f64]) -> impl Iterator<Item = f64> {
        self.whitening.iter().map(move |line| {
            line.iter().zip(values).map(|(entry, value)| f64::from(*entry) * value).sum::<f64>()
        })
    }

    /// How many times the least error is to be expected of a prediction from these values.
    pub fn doubt(&self, values: &[f64]) -> f64 {
        let whitened = self.whiten(values);
        let leverage = whitened.map(|value| value * value).sum::<f64>() / values.len() as f64;
        (1.0 + leverage / DOUBLING_LEVERAGE).powf(DOUBT_EXPONENT)
    }

    pub fn is_valid_for(&self, joints: usize) -> bool {
        self.weights.len() == joints
    }
}

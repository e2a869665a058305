//! A model of an arm's efforts with its limits, and its training on healthy steps.
//!
//! The basic terms suit an arm whose axes are parallel. For others, training *grows* further terms:
//! it multiplies the terms that it has by one more sine or cosine, and keeps the products that
//! match the remaining errors best. It needs no description of the arm.

use serde::{Deserialize, Serialize};

use super::limits::{JointError, JointLimits};
use super::regression::{Regression, Sums};
use super::steps::{MOVING, Step};
use super::terms::{Drive, Term, Wave, values_at};

/// Each of so many consecutive parts of the steps is predicted from the others.
const FOLDS: usize = 5;
/// Growth ends when a round leaves more than this share of the errors, or at so many more terms.
const MAX_ERROR_LEFT: f64 = 0.97;
const MAX_GROWN_TERMS: usize = 120;
/// A round adds so many terms for each effort.
const TERMS_PER_ROUND: usize = 2;
/// New terms are chosen on at most so many steps, and only for an arm of at most so many joints.
const MAX_SEARCHED_STEPS: usize = 1200;
const MAX_GROWING_JOINTS: usize = 14;
/// This share of a product counts as new at least, since less may be a rounding error.
const MIN_NEW_SHARE: f32 = 1e-3;

const LANES: usize = 16;

/// Predicts the efforts of an arm, and knows how large its errors get. Model files hold it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Dynamics {
    terms: Vec<Term>,
    regression: Regression,
    pub limits: Vec<JointLimits>,
}

/// What a model says of one step.
pub struct Prediction {
    pub efforts: Vec<f64>,
    pub doubt: f64,
}

impl Prediction {
    pub fn of(regression: &Regression, values: &[f64], joints: usize) -> Self {
        let efforts = (0..joints).map(|joint| regression.predict(joint, values)).collect();
        Self { efforts, doubt: regression.doubt(values) }
    }

    pub fn errors(&self, step: &Step) -> Vec<JointError> {
        let pairs = step.joints.iter().zip(&self.efforts);
        let errors = pairs.map(|(joint, expected)| JointError {
            error: ((joint.effort - expected) / self.doubt) as f32,
            direction: joint.directions[MOVING] as f32,
        });
        errors.collect()
    }
}

/// The limits of each joint, from its errors in some steps.
pub fn fit_limits<'a>(
    errors: impl Iterator<Item = &'a Vec<JointError>> + Clone,
    sums: &Sums,
    joints: usize,
) -> Vec<JointLimits> {
    let limits = (0..joints).map(|joint| {
        let errors: Vec<JointError> = errors.clone().map(|step| step[joint]).collect();
        JointLimits::fit(&errors, sums.friction(joint), sums.usual_effort(joint))
    });
    limits.collect()
}

/// A choice of terms, and how it predicts steps that it was not fitted to.
struct Attempt {
    terms: Vec<Term>,
    sums: Sums,
    unseen: Vec<Prediction>,
}

impl Attempt {
    fn new(terms: Vec<Term>, steps: &[Step]) -> Self {
        let joints = steps[0].joints.len();
        let values: Vec<Vec<f64>> = steps.iter().map(|step| values_at(&terms, step)).collect();
        let fold_steps = steps.len().div_ceil(FOLDS);
        let empty = Sums::new(terms.len(), joints);
        let mut folds = vec![empty.clone(); FOLDS];
        for (index, (values, step)) in values.iter().zip(steps).enumerate() {
            folds[index / fold_steps].add(values, step);
        }

        let mut sums = empty.clone();
        let mut unseen = Vec::with_capacity(steps.len());
        for (fold, held_back) in values.chunks(fold_steps).enumerate() {
            sums.add_all(&folds[fold]);
            let mut others = empty.clone();
            for (_, other) in folds.iter().enumerate().filter(|(other, _)| *other != fold) {
                others.add_all(other);
            }
            let regression = others.solve();
            unseen
                .extend(held_back.iter().map(|values| Prediction::of(&regression, values, joints)));
        }
        Self { terms, sums, unseen }
    }

    /// The mean absolute error of a joint's effort.
    fn error(&self, steps: &[Step], joint: usize) -> f64 {
        let pairs = steps.iter().zip(&self.unseen);
        let errors =
            pairs.map(|(step, unseen)| (step.joints[joint].effort - unseen.efforts[joint]).abs());
        errors.sum::<f64>() / steps.len() as f64
    }

    fn is_better_than(&self, other: &Self, steps: &[Step]) -> bool {
        let joints = steps[0].joints.len();
        let shares = (0..joints).map(|joint| self.error(steps, joint) / other.error(steps, joint));
        let shares: Vec<f64> = shares.filter(|share| share.is_finite()).collect();
        shares.iter().sum::<f64>() < MAX_ERROR_LEFT * shares.len() as f64
    }

    /// These terms, and the products that match the errors of each effort best.
    fn grown_terms(&self, steps: &[Step]) -> Vec<Term> {
        let joints = steps[0].joints.len();
        let mut sample: Vec<&Step> =
            steps.iter().step_by(steps.len().div_ceil(MAX_SEARCHED_STEPS)).collect();
        sample.truncate(sample.len() / LANES * LANES);
        let column = |value: &dyn Fn(&Step) -> f64| -> Vec<f32> {
            sample.iter().map(|step| value(step) as f32).collect()
        };

        let mut sums = Sums::new(self.terms.len(), joints);
        for step in &sample {
            sums.add(&values_at(&self.terms, step), step);
        }
        let regression = sums.solve();
        let mut errors = vec![Vec::new(); joints];
        let mut basis = vec![Vec::new(); self.terms.len()];
        for step in &sample {
            let values = values_at(&self.terms, step);
            for (column, value) in basis.iter_mut().zip(regression.whiten(&values)) {
                column.push((value / (sample.len() as f64).sqrt()) as f32);
            }
            for (joint, errors) in errors.iter_mut().enumerate() {
                errors
                    .push((step.joints[joint].effort - regression.predict(joint, &values)) as f32);
            }
        }
        let waves: Vec<(Wave, Vec<f32>)> = Wave::all(joints)
            .into_iter()
            .map(|wave| (wave, column(&|step| wave.at(step))))
            .collect();

        let mut matches: Vec<Vec<(f32, Term)>> = vec![Vec::new(); joints];
        for parent in self.parents(joints) {
            let parent_values = column(&|step| parent.at(step));
            for (wave, wave_values) in &waves {
                let product: Vec<f32> =
                    parent_values.iter().zip(wave_values).map(|(one, other)| one * other).collect();
                // Only the part of a product that the terms cannot form already is of use.
                let whole = dot(&product, &product);
                let known: f32 = basis.iter().map(|column| dot(&product, column).powi(2)).sum();
                let size = (whole - known).max(0.0) + MIN_NEW_SHARE * whole + f32::MIN_POSITIVE;
                for (matches, errors) in matches.iter_mut().zip(&errors) {
                    matches.push((dot(&product, errors).powi(2) / size, parent.times(*wave)));
                }
            }
        }

        let mut terms = self.terms.clone();
        for mut matches in matches {
            matches.sort_by(|one, other| other.0.total_cmp(&one.0));
            for _ in 0..TERMS_PER_ROUND {
                let best = matches.iter().find(|(_, term)| !terms.contains(term));
                terms.extend(best.map(|(_, term)| term.clone()));
            }
        }
        terms
    }

    /// The terms that may be multiplied by a wave.
    fn parents(&self, joints: usize) -> Vec<Term> {
        let mut parents: Vec<Term> =
            self.terms.iter().filter(|term| term.drive.has_lever()).cloned().collect();
        for one in 0..joints {
            parents.extend((one..joints).map(|other| Term::of(Drive::Velocities(one, other))));
        }
        parents
    }
}

/// Sums in lanes, which the compiler vectorises. The length must be a multiple of [`LANES`].
fn dot(one: &[f32], other: &[f32]) -> f32 {
    let mut lanes = [0.0; LANES];
    for (one, other) in one.as_chunks::<LANES>().0.iter().zip(other.as_chunks::<LANES>().0) {
        for ((sum, one), other) in lanes.iter_mut().zip(one).zip(other) {
            *sum += one * other;
        }
    }
    lanes.iter().sum()
}

impl Dynamics {
    /// Trains on healthy steps in time order, of which there must be some. Returns the model, and
    /// the share of each effort's variance that it explains.
    pub fn fit(steps: &[Step]) -> (Self, Vec<f32>) {
        let joints = steps[0].joints.len();
        let mut best = Attempt::new(Term::basic(joints), steps);
        let max_terms = best.terms.len() + MAX_GROWN_TERMS;
        while joints <= MAX_GROWING_JOINTS && best.terms.len() < max_terms {
            let grown = Attempt::new(best.grown_terms(steps), steps);
            if !grown.is_better_than(&best, steps) {
                break;
            }
            best = grown;
        }

        let errors: Vec<_> =
            steps.iter().zip(&best.unseen).map(|(step, unseen)| unseen.errors(step)).collect();
        let explained =
            (0..joints).map(|joint| explained_share(steps, &best.unseen, joint)).collect();
        let limits = fit_limits(errors.iter(), &best.sums, joints);
        (Self { regression: best.sums.solve(), terms: best.terms, limits }, explained)
    }

    pub fn predict(&self, step: &Step) -> Prediction {
        Prediction::of(&self.regression, &values_at(&self.terms, step), self.limits.len())
    }

    /// Whether all parts are for this many joints. Those of a damaged file may not be.
    pub fn is_valid_for(&self, joints: usize) -> bool {
        self.limits.len() == joints
            && self.regression.is_valid_for(joints)
            && self.terms.iter().all(|term| term.is_valid_for(joints))
    }
}

fn explained_share(steps: &[Step], unseen: &[Prediction], joint: usize) -> f32 {
    let efforts = || steps.iter().map(|step| step.joints[joint].effort);
    let mean = efforts().sum::<f64>() / steps.len() as f64;
    let variation: f64 = efforts().map(|effort| (effort - mean).powi(2)).sum();
    let errors =
        efforts().zip(unseen).map(|(effort, unseen)| (effort - unseen.efforts[joint]).powi(2));
    // `max` turns the NaN of a constant effort into 0.
    (1.0 - errors.sum::<f64>() / variation).max(0.0) as f32
}

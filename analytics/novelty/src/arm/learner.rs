//! Learns the efforts of an arm while it works, for a detector without a trained model.
//!
//! It has only the basic terms, and its limits come from its own errors so far. It follows what
//! changes slowly, so it finds a push or a new load, but no friction that grows for days.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::dynamics::{Prediction, fit_limits};
use super::limits::{JointError, JointLimits};
use super::regression::{Regression, Sums};
use super::steps::Step;
use super::terms::{Term, values_at};

/// The arm must have moved for so many steps before its errors count, and before they are judged.
const FIT_STEPS: u64 = 50;
pub const WARM_UP_STEPS: u64 = 200;
/// Steps are learned this late, so that the onset of a fault is not taken for normal.
const DELAY_STEPS: usize = 20;
/// The limits follow from the errors of at most so many steps.
const MAX_ERRORS: usize = 3000;
/// The model is fitted again once one in this many of the learned steps is new, or so many are.
const REFIT_DIVISOR: u64 = 20;
const MAX_UNFITTED_STEPS: u64 = 300;
/// An arm that has stood still for so many steps has nothing more to teach.
const MAX_STILL_STEPS: u64 = 100;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Learner {
    terms: Vec<Term>,
    sums: Sums,
    regression: Regression,
    /// The limits are empty during the warm-up.
    pub limits: Vec<JointLimits>,
    /// The steps that are not learned yet, each with its errors.
    waiting: VecDeque<(Step, Vec<JointError>)>,
    errors: VecDeque<Vec<JointError>>,
    steps: u64,
    moving_steps: u64,
    still_steps: u64,
    unfitted_steps: u64,
}

impl Learner {
    pub fn new(joints: usize) -> Self {
        let terms = Term::basic(joints);
        let sums = Sums::new(terms.len(), joints);
        Self {
            regression: sums.solve(),
            terms,
            sums,
            limits: Vec::new(),
            waiting: VecDeque::new(),
            errors: VecDeque::new(),
            steps: 0,
            moving_steps: 0,
            still_steps: 0,
            unfitted_steps: 0,
        }
    }

    pub fn predict(&self, step: &Step) -> Prediction {
        Prediction::of(&self.regression, &values_at(&self.terms, step), step.joints.len())
    }

    /// Drops the steps that led up to a fault.
    pub fn forget_recent(&mut self) {
        self.waiting.clear();
    }

    /// Takes a step that has raised no alarm.
    pub fn learn(&mut self, step: Step, errors: Vec<JointError>) {
        self.still_steps = if step.is_moving() { 0 } else { self.still_steps + 1 };
        if self.still_steps > MAX_STILL_STEPS {
            return;
        }
        self.waiting.push_front((step, errors));
        if self.waiting.len() > DELAY_STEPS
            && let Some((step, errors)) = self.waiting.pop_back()
        {
            self.absorb(&step, errors);
        }
    }

    fn absorb(&mut self, step: &Step, errors: Vec<JointError>) {
        self.sums.add(&values_at(&self.terms, step), step);
        self.steps += 1;
        self.moving_steps += u64::from(step.is_moving());
        if self.moving_steps > FIT_STEPS {
            if self.errors.len() == MAX_ERRORS {
                self.errors.pop_front();
            }
            self.errors.push_back(errors);
        }

        self.unfitted_steps += 1;
        if self.unfitted_steps
            >= (self.steps / REFIT_DIVISOR).clamp(DELAY_STEPS as u64 / 4, MAX_UNFITTED_STEPS)
        {
            self.unfitted_steps = 0;
            self.regression = self.sums.solve();
            if self.moving_steps >= WARM_UP_STEPS {
                self.limits = fit_limits(self.errors.iter(), &self.sums, step.joints.len());
            }
        }
    }
}

//! The statistics of a joint's errors, and how large they get while it is healthy.
//!
//! An *error* is an effort less its prediction, divided by the doubt of that prediction. Each
//! statistic shows one kind of fault, the [`Symptom`].

use serde::{Deserialize, Serialize};

use crate::quantile::quantile;

/// The steps over which the mean, the size and the drag of the errors are averaged.
const MEAN_STEPS: f64 = 10.0;
const SIZE_STEPS: f64 = 20.0;
const DRAG_STEPS: f64 = 40.0;

/// A limit follows from the highest value in each of so many parts of the history. The worst parts
/// are left out, since they may hold a collision.
const PARTS: usize = 10;
const HEALTHY_PARTS: f64 = 0.8;
/// A limit is this many times that value, and more if the history has not many times these steps.
const MARGIN: f64 = 2.2;
const FEW_STEPS: f64 = 500.0;

/// Friction changes with the temperature. For each statistic, this share of it is no fault.
const FRICTION_SHARES: Statistics = [0.25, 0.16, 0.16, 0.1];
/// Nor is this share of a joint's usual effort, however exact the model is.
const EFFORT_SHARE: f64 = 0.015;

/// Static friction holds a joint at many efforts. If the history has too few steps at rest to tell,
/// the errors count as this many times larger there.
const UNKNOWN_REST_STRETCH: f64 = 3.0;
const MIN_REST_STEPS: f64 = 30.0;

/// A push that lasts for more steps is a load.
const MAX_PUSH_STEPS: u32 = 15;

/// The share of the threshold below which an alarm of the slow statistics ends.
const DEADBAND: f64 = 0.6;

/// How an effort differs from its prediction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Symptom {
    /// It is far off in this step, as in a collision.
    Push,
    /// It is off to one side for a second, as with an added load.
    Load,
    /// It swings around the prediction.
    Scatter,
    /// It is off in the direction of the motion.
    Friction,
}

const SYMPTOMS: [Symptom; 4] = [Symptom::Push, Symptom::Load, Symptom::Scatter, Symptom::Friction];

/// A number for each of [`SYMPTOMS`].
type Statistics = [f64; SYMPTOMS.len()];

/// The error of one joint in one step.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct JointError {
    pub error: f32,
    /// The direction in which the joint moves, from -1 to 1.
    pub direction: f32,
}

/// The moving averages of a joint's errors.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Trend {
    mean: f64,
    square: f64,
    drag: f64,
    /// The steps in succession whose error has been that of a push.
    pushed_steps: u32,
    is_in_alarm: bool,
}

impl Trend {
    fn push(&mut self, error: f64, direction: f64) {
        self.mean += (error - self.mean) / MEAN_STEPS;
        self.square += (error * error - self.square) / SIZE_STEPS;
        // The drag holds while the joint rests, so that one worn gear is one incident.
        self.drag += (error * direction - self.drag * direction.abs()) / DRAG_STEPS;
    }

    fn statistics(&self, error: f64) -> Statistics {
        [error.abs(), self.mean.abs(), self.square.sqrt(), self.drag.abs()]
    }

    /// The mean error in the direction of the motion.
    pub fn drag(&self) -> f64 {
        self.drag
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct JointLimits {
    /// How many times larger the errors are at rest than in motion.
    rest_stretch: f64,
    highest: Statistics,
}

impl JointLimits {
    /// Fits to healthy errors in time order, of a joint with this friction and usual effort.
    pub fn fit(errors: &[JointError], friction: f64, usual_effort: f64) -> Self {
        let mut limits =
            Self { rest_stretch: rest_stretch(errors), highest: Statistics::default() };
        let mut trend = Trend::default();
        let mut peaks_by_part = Vec::new();
        for part in errors.chunks(errors.len().div_ceil(PARTS).max(1)) {
            let mut peaks = Statistics::default();
            for joint in part {
                let error = limits.in_motion(*joint);
                trend.push(error, joint.direction.into());
                for (peak, value) in peaks.iter_mut().zip(trend.statistics(error)) {
                    *peak = peak.max(value);
                }
            }
            peaks_by_part.push(peaks);
        }

        let margin = MARGIN * (1.0 + FEW_STEPS / errors.len().max(1) as f64);
        limits.highest = std::array::from_fn(|statistic| {
            let mut peaks: Vec<f64> = peaks_by_part.iter().map(|peaks| peaks[statistic]).collect();
            let harmless = (FRICTION_SHARES[statistic] * friction).max(EFFORT_SHARE * usual_effort);
            (margin * quantile(&mut peaks, HEALTHY_PARTS)).max(harmless)
        });
        limits
    }

    /// An error as large as it would be while the joint moves.
    fn in_motion(&self, joint: JointError) -> f64 {
        let rest = 1.0 - f64::from(joint.direction.abs());
        f64::from(joint.error) / (1.0 + rest * (self.rest_stretch - 1.0))
    }

    /// Scores the next error; the threshold is 1. `strictness` scales the limits.
    pub fn judge(&self, trend: &mut Trend, joint: JointError, strictness: f64) -> (f64, Symptom) {
        // A joint that has never had an effort does not measure one.
        if self.highest.contains(&0.0) {
            return (0.0, Symptom::Push);
        }
        let error = self.in_motion(joint);
        // A push would stay in the averages for seconds after it has ended.
        let push_limit = strictness * self.highest[0];
        trend.pushed_steps =
            if error.abs() < push_limit { 0 } else { trend.pushed_steps.saturating_add(1) };
        if !(1..=MAX_PUSH_STEPS).contains(&trend.pushed_steps) {
            trend.push(error.clamp(-push_limit, push_limit), joint.direction.into());
        }

        let statistics = trend.statistics(error);
        let [push, slow @ ..]: [(f64, Symptom); SYMPTOMS.len()] = std::array::from_fn(|index| {
            (statistics[index] / (strictness * self.highest[index]), SYMPTOMS[index])
        });
        let higher =
            |one: (f64, Symptom), other: (f64, Symptom)| if other.0 > one.0 { other } else { one };
        let (mut score, symptom) = slow.into_iter().fold((0.0, Symptom::Load), higher);
        trend.is_in_alarm = score >= if trend.is_in_alarm { DEADBAND } else { 1.0 };
        if trend.is_in_alarm {
            score = score.max(1.0);
        }
        higher((score, symptom), push)
    }
}

fn rest_stretch(errors: &[JointError]) -> f64 {
    let (at_rest, in_motion): (Vec<&JointError>, Vec<_>) =
        errors.iter().partition(|joint| joint.direction.abs() < 0.5);
    if (at_rest.len() as f64) < MIN_REST_STEPS {
        return UNKNOWN_REST_STRETCH;
    }
    // A high quantile, unlike a mean square, is not decided by one collision.
    let [at_rest, in_motion] = [at_rest, in_motion].map(|joints| {
        quantile(&mut Vec::from_iter(joints.iter().map(|joint| joint.error.abs().into())), 0.95)
    });
    if in_motion > 0.0 { (at_rest / in_motion).max(1.0) } else { 1.0 }
}

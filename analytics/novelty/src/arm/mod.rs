//! The view of a robot arm: it predicts each effort from the motion, and watches the error.
//!
//! An arm may move anywhere, so its positions, velocities and efforts have no usual level. But a
//! motion always takes the same efforts, unless something pushes, the load is heavier, or a gear
//! has more friction. `docs/decisions/0052-time-and-motion.md` has the reasons.
//!
//! | term | meaning | module |
//! |---|---|---|
//! | layout | which fields are which joint's | `layout` |
//! | step | the means of the rows between two ticks | `steps` |
//! | term | one part of an effort, such as an inertia | `terms` |
//! | doubt | how unlike the learned steps a step is | `regression` |
//! | error | an effort less its prediction, divided by the doubt | `limits` |

mod dynamics;
mod layout;
mod learner;
mod limits;
mod model;
mod moments;
mod regression;
mod slip;
mod steps;
mod terms;

use serde::{Deserialize, Serialize};

use crate::tick::{Beat, Ticker};
pub use layout::Layout;
use learner::Learner;
pub use limits::Symptom;
use limits::Trend;
use model::Method;
pub use model::{ArmModel, MIN_MOVING_SECONDS};
use moments::RecentMoments;
use slip::Slip;
use steps::{Step, StepReader, angle_unit};

/// A learner has cruder terms than a trained model, so its errors vary more with the pose.
const LEARNER_MARGIN: f64 = 1.4;

/// An alarm that a person accepts has changed the arm for good once it has lasted so many steps.
const ACCEPTED_STEPS: u64 = 30;

/// The rate is known after so many rows, and averaged over the second number.
const RATE_ROWS: u64 = 10;
const RATE_MEMORY: u64 = 100;

/// Many drivers fill the efforts with zeros. After so many ticks of those, the arm has none.
const MAX_TICKS_WITHOUT_EFFORT: u64 = 30;

/// What the view says of one effort in one step.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct EffortReading {
    pub field: usize,
    /// The middle of the step.
    pub time: i64,
    pub actual: f64,
    pub expected: f64,
    /// The threshold is 1.
    pub score: f64,
    pub symptom: Symptom,
    /// The recent mean of the difference, in the direction in which the joint moves.
    pub drag: f64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ArmView {
    layout: Layout,
    model: Option<ArmModel>,
    /// The share of the recent intervals between rows that were too long for the model.
    slow_share: f64,
    last_time: Option<i64>,
    rows: u64,
    /// It predicts the efforts while there is no model that suits the rows.
    learner: Option<Learner>,
    /// The ticks so far, unless one has had an effort.
    ticks_without_effort: Option<u64>,
    reader: StepReader,
    /// The largest angle that each joint has had, which tells degrees from radians.
    extents: Vec<f64>,
    trends: Vec<Trend>,
    slip: Slip,
    /// A model of moments takes rows at the pace of its training.
    ticker: Ticker,
    recent: RecentMoments,
    /// The steps that have been in alarm in succession.
    alarm_steps: u64,
    /// The score of each field. It holds until the next step.
    scores: Vec<f64>,
    /// These are empty unless the last row has completed a step.
    readings: Vec<EffortReading>,
}

impl ArmView {
    pub fn new(layout: Layout, model: Option<ArmModel>) -> Self {
        let joints = layout.joints.len();
        Self {
            model,
            slow_share: 0.0,
            last_time: None,
            rows: 0,
            learner: None,
            ticks_without_effort: Some(0),
            reader: StepReader::new(joints, 1.0),
            extents: vec![0.0; joints],
            trends: vec![Trend::default(); joints],
            slip: Slip::new(joints),
            ticker: Ticker::default(),
            recent: RecentMoments::default(),
            alarm_steps: 0,
            scores: vec![0.0; layout.moving_fields().max().map_or(0, |last| last + 1)],
            readings: Vec::new(),
            layout,
        }
    }

    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    pub fn has_model(&self) -> bool {
        self.model.is_some()
    }

    /// Whether the rows are too slow for the trained model, which is not used meanwhile.
    pub fn is_too_slow(&self) -> bool {
        self.slow_share > 0.5 && self.rows > RATE_ROWS
    }

    /// Whether it has nothing to judge by: no efforts, or neither positions nor a model that suits.
    pub fn is_idle(&self) -> bool {
        let has_no_efforts = self.ticks_without_effort > Some(MAX_TICKS_WITHOUT_EFFORT);
        has_no_efforts || (self.is_too_slow() && !self.layout.has_positions())
    }

    pub fn score(&self, field: usize) -> f64 {
        self.scores.get(field).copied().unwrap_or(0.0)
    }

    pub fn readings(&self) -> &[EffortReading] {
        &self.readings
    }

    /// Whether a field is the position or the effort of a joint that moves.
    pub fn should_change(&self, field: usize) -> bool {
        let mut joints = self.layout.joints.iter();
        let joint = joints.position(|joint| joint.position == Some(field) || joint.effort == field);
        joint.is_some_and(|joint| self.slip.is_moving(joint))
    }

    /// Records that rows before the next one were lost.
    pub fn splice(&mut self) {
        self.reader.splice();
        self.recent.splice();
    }

    /// Learns the arm anew if it has changed for good, as with a new tool.
    pub fn accept(&mut self) {
        self.recent.accept();
        if self.alarm_steps >= ACCEPTED_STEPS && self.layout.has_positions() {
            *self = Self::new(self.layout.clone(), None);
        }
    }

    /// Takes a row. `strictness` scales the thresholds.
    pub fn push(&mut self, beat: Beat, row: &[f64], strictness: f64) {
        self.readings.clear();
        self.follow_rate(beat.time);
        let has_effort = self.layout.has_effort(row);
        self.ticks_without_effort = self
            .ticks_without_effort
            .filter(|_| !has_effort)
            .map(|ticks| ticks + u64::from(beat.is_tick));
        self.choose_predictor(row);

        let step = self.reader.push(&self.layout, beat.time, beat.is_tick, row);
        // Until the rate is known, it is not known whether a model suits it.
        if self.rows <= RATE_ROWS || self.is_idle() {
            self.scores.fill(0.0);
        } else if let Some(step) = step {
            self.judge_step(step, strictness);
        }
        self.judge_moment(beat.time, row, strictness);
    }

    fn follow_rate(&mut self, time: i64) {
        let Some((last, model)) = self.last_time.replace(time).zip(self.model.as_ref()) else {
            self.rows += 1;
            return;
        };
        let is_slow = !model.suits(time.saturating_sub(last) as f64);
        self.slow_share +=
            (f64::from(is_slow) - self.slow_share) / self.rows.min(RATE_MEMORY) as f64;
        self.rows += 1;
    }

    /// Starts or ends the learner, and sets the unit of angles that it or the model needs.
    fn choose_predictor(&mut self, row: &[f64]) {
        self.layout.widen_extents(&mut self.extents, row);
        let method = self.model.as_ref().filter(|_| !self.is_too_slow()).map(|model| &model.method);
        let unit = match method {
            Some(Method::Dynamics { angle_unit, .. }) => *angle_unit,
            _ => angle_unit(&self.extents),
        };
        let needs_learner = method.is_none() && self.layout.has_positions();
        if unit != self.reader.angle_unit || needs_learner != self.learner.is_some() {
            let joints = self.layout.joints.len();
            self.learner = needs_learner.then(|| Learner::new(joints));
            self.reader = StepReader::new(joints, unit);
            self.slip = Slip::new(joints);
            self.trends.fill(Trend::default());
            self.scores.fill(0.0);
        }
    }

    fn judge_moment(&mut self, time: i64, row: &[f64], strictness: f64) {
        if let Some(model) = &self.model
            && let Method::Moments(moments) = &model.method
            && self.ticker.push(time, model.tick_period())
            && self.rows > RATE_ROWS
            && !self.is_too_slow()
        {
            self.scores.fill(0.0);
            for (field, score) in moments.score(&mut self.recent, row, strictness) {
                if let Some(slot) = self.scores.get_mut(field) {
                    *slot = score;
                }
            }
        }
    }

    fn judge_step(&mut self, step: Step, strictness: f64) {
        let plausibility = self.slip.push(&step);
        let (prediction, limits, margin) = match (&self.learner, &self.model) {
            (Some(learner), _) => (learner.predict(&step), &learner.limits, LEARNER_MARGIN),
            (None, Some(ArmModel { method: Method::Dynamics { dynamics, .. }, .. })) => {
                (dynamics.predict(&step), &dynamics.limits, 1.0)
            }
            _ => return,
        };

        self.scores.fill(0.0);
        for (fields, [slip, glitch]) in self.layout.joints.iter().zip(plausibility.scores) {
            self.scores[fields.velocity] = glitch / strictness;
            if let Some(position) = fields.position {
                self.scores[position] = slip / strictness;
            }
        }
        let errors = prediction.errors(&step);
        if step.is_unpowered() || errors.iter().any(|joint| !joint.error.is_finite()) {
            return;
        }

        for (joint, (limits, trend)) in limits.iter().zip(&mut self.trends).enumerate() {
            let (score, symptom) = limits.judge(trend, errors[joint], margin * strictness);
            let field = self.layout.joints[joint].effort;
            self.scores[field] = score;
            self.readings.push(EffortReading {
                field,
                time: step.time,
                actual: step.joints[joint].effort,
                expected: prediction.efforts[joint],
                score,
                symptom,
                drag: trend.drag() * prediction.doubt,
            });
        }

        let is_in_alarm = self.scores.iter().any(|score| *score >= 1.0);
        self.alarm_steps = if is_in_alarm { self.alarm_steps + 1 } else { 0 };
        match &mut self.learner {
            Some(learner) if is_in_alarm => learner.forget_recent(),
            Some(learner) if !plausibility.has_glitch => learner.learn(step, errors),
            _ => {}
        }
    }
}

//! What training learns of an arm. Model files hold it, so its JSON has to stay readable.

use serde::{Deserialize, Serialize};

use super::dynamics::Dynamics;
use super::layout::Layout;
use super::learner::WARM_UP_STEPS;
use super::moments::{Moments, turns_both_ways};
use super::slip::Slip;
use super::steps::{MAX_INTERVAL_NS, Step, StepReader, angle_unit};
use crate::quantile::quantile;
use crate::tick::{Pace, TICK_NS};

/// A longer history is thinned out to about this many steps, in evenly spaced runs.
const MAX_STEPS: usize = 12_000;
const RUN_STEPS: usize = 200;

/// Rows that are at most this far apart give nearly the same steps, whatever their rate.
const EXACT_INTERVAL_NS: f64 = 21e6;
/// Slower rows than that fit a model if their interval is within this factor of its own.
const RATE_TOLERANCE: f64 = 1.5;

/// The seconds of motion that a history needs, at ten or more rows a second.
pub const MIN_MOVING_SECONDS: u64 = WARM_UP_STEPS * TICK_NS as u64 / 1_000_000_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Method {
    Dynamics { dynamics: Dynamics, angle_unit: f64, explained: Vec<f32> },
    Moments(Moments),
}

/// A trained model of an arm.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArmModel {
    pub(super) method: Method,
    /// The usual time between the rows of training, in ns.
    interval: f64,
}

type TimedRow = (i64, Vec<f64>);

impl ArmModel {
    /// Learns the healthy rows of some arms of one type. Returns `None` if they have moved too
    /// little to learn from.
    pub fn fit(layout: &Layout, histories: &[&[TimedRow]]) -> Option<Self> {
        let pairs = histories.iter().flat_map(|rows| rows.windows(2));
        let intervals = pairs.map(|pair| pair[1].0.saturating_sub(pair[0].0) as f64);
        let interval = quantile(&mut Vec::from_iter(intervals), 0.5);

        let method = if layout.has_positions() && interval <= MAX_INTERVAL_NS as f64 {
            fit_dynamics(layout, histories)?
        } else {
            let ticks: Vec<&[f64]> = histories.iter().flat_map(|rows| ticks_of(rows)).collect();
            if ticks.len() < WARM_UP_STEPS as usize || !turns_both_ways(layout, &ticks) {
                return None;
            }
            Method::Moments(Moments::fit(layout, &ticks))
        };
        Some(Self { method, interval })
    }

    /// For each effort, the share of its variance that the motion explains. It is empty if the
    /// model compares moments instead.
    pub fn explained(&self) -> &[f32] {
        match &self.method {
            Method::Dynamics { explained, .. } => explained,
            Method::Moments(_) => &[],
        }
    }

    /// The time between the ticks that the model compares.
    pub(super) fn tick_period(&self) -> i64 {
        TICK_NS.max(self.interval as i64)
    }

    /// Whether the model can judge rows that are this far apart, in ns.
    pub(super) fn suits(&self, interval: f64) -> bool {
        let fine_enough = match self.method {
            Method::Dynamics { .. } => EXACT_INTERVAL_NS,
            Method::Moments(_) => RATE_TOLERANCE * TICK_NS as f64,
        };
        interval <= fine_enough.max(RATE_TOLERANCE * self.interval)
    }

    /// Whether all parts suit the layout, in rows of so many fields. Those of a damaged file may
    /// not.
    pub fn is_valid_for(&self, layout: &Layout, fields: usize) -> bool {
        let joints = layout.joints.len();
        match &self.method {
            Method::Dynamics { dynamics, explained, .. } => {
                dynamics.is_valid_for(joints) && explained.len() == joints
            }
            Method::Moments(moments) => moments.is_valid_for(fields),
        }
    }
}

fn ticks_of(rows: &[TimedRow]) -> impl Iterator<Item = &[f64]> {
    let mut pace = Pace::default();
    rows.iter().filter(move |(time, _)| pace.push(*time).is_tick).map(|(_, row)| &row[..])
}

fn fit_dynamics(layout: &Layout, histories: &[&[TimedRow]]) -> Option<Method> {
    let mut extents = vec![0.0; layout.joints.len()];
    for (_, row) in histories.iter().copied().flatten() {
        layout.widen_extents(&mut extents, row);
    }
    let angle_unit = angle_unit(&extents);

    let mut steps: Vec<Step> = Vec::new();
    for rows in histories {
        let mut pace = Pace::default();
        let mut reader = StepReader::new(extents.len(), angle_unit);
        for (time, row) in *rows {
            steps.extend(reader.push(layout, *time, pace.push(*time).is_tick, row));
        }
    }
    let mut slip = Slip::new(extents.len());
    steps.retain(|step| !slip.push(step).has_glitch && !step.is_unpowered());

    // Hours of standing still would leave no room for the moves.
    let runs: Vec<&[Step]> =
        steps.chunks(RUN_STEPS).filter(|run| run.iter().any(Step::is_moving)).collect();
    let stride = (runs.len() * RUN_STEPS).div_ceil(MAX_STEPS).max(1);
    let steps: Vec<Step> = runs.into_iter().step_by(stride).flatten().cloned().collect();
    if steps.iter().filter(|step| step.is_moving()).count() < WARM_UP_STEPS as usize {
        return None;
    }

    let (dynamics, explained) = Dynamics::fit(&steps);
    Some(Method::Dynamics { dynamics, angle_unit, explained })
}

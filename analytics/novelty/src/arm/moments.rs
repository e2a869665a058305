//! The model of an arm whose rows lack positions, or are too slow to show accelerations.
//!
//! Its efforts cannot be predicted, but a program repeats itself. A *moment* is the efforts and
//! velocities of three ticks in succession, and is compared with the most similar healthy ones.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::layout::Layout;
use crate::nearest::Nearest;
use crate::quantile::quantile;

const MOMENT_TICKS: usize = 3;
/// Each tick is compared with all that are kept, and these make the size of the model file.
const MAX_KEPT_VALUES: usize = 80_000;
/// Each of so many consecutive parts of the history is compared with the others.
const FOLDS: usize = 5;
/// The limit follows from at most so many moments, and is this quantile of their distances. A stop
/// looks so much like a usual halt that a higher limit would miss most.
const MAX_TRIED_MOMENTS: usize = 2000;
const HEALTHY_SHARE: f64 = 0.99;
/// A detector learns up to so many moments whose score is at least this.
const MAX_LEARNED: usize = 1000;
const MIN_LEARNED_SCORE: f64 = 0.5;

/// Model files hold it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Moments {
    /// The compared fields, and the reciprocal of the deviation of each.
    fields: Vec<usize>,
    factors: Vec<f64>,
    /// The scaled values of the healthy ticks, one tick after the other.
    known: Vec<f32>,
    limit: f64,
}

/// What a detector has seen of one arm since training.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecentMoments {
    /// The scaled values of the last ticks, oldest first.
    ticks: VecDeque<f32>,
    /// Moments that were unusual but no alarm, oldest first. With them the model follows an arm
    /// that warms up.
    learned: VecDeque<Vec<f32>>,
    /// The next moment is normal, since a person has said so.
    is_accepted: bool,
}

impl RecentMoments {
    /// Records that the next tick does not follow the last one.
    pub fn splice(&mut self) {
        self.ticks.clear();
    }

    pub fn accept(&mut self) {
        self.is_accepted = true;
    }
}

/// Whether the velocities are those of joints, which turn both ways, and not those of pumps.
pub fn turns_both_ways(layout: &Layout, ticks: &[&[f64]]) -> bool {
    let reversing = layout.joints.iter().filter(|joint| {
        let velocities = || ticks.iter().map(|row| row[joint.velocity]);
        let forward = velocities().fold(0.0, f64::max);
        let backward = -velocities().fold(0.0, f64::min);
        forward.min(backward) > 0.1 * forward.max(backward)
    });
    2 * reversing.count() > layout.joints.len()
}

impl Moments {
    /// Learns healthy ticks in time order.
    pub fn fit(layout: &Layout, ticks: &[&[f64]]) -> Self {
        let fields: Vec<usize> =
            layout.joints.iter().flat_map(|joint| [joint.effort, joint.velocity]).collect();
        let factors = fields.iter().map(|field| factor_of(ticks, *field)).collect();
        let mut model = Self { fields, factors, known: Vec::new(), limit: 0.0 };

        let kept = ticks.len().min(MAX_KEPT_VALUES / model.fields.len());
        let mut recent = RecentMoments::default();
        for row in &ticks[ticks.len() - kept..] {
            model.append(&mut recent, row);
            model.known.extend(recent.ticks.range(recent.ticks.len() - model.fields.len()..));
        }

        let fold_ticks = kept.div_ceil(FOLDS);
        let moments = model.moments().enumerate().step_by(kept.div_ceil(MAX_TRIED_MOMENTS));
        let distances = moments.map(|(tick, moment)| {
            let start = tick / fold_ticks * fold_ticks;
            let own_fold = start.saturating_sub(MOMENT_TICKS)..start + fold_ticks + MOMENT_TICKS;
            let others = model.moments().enumerate().filter(|(other, _)| !own_fold.contains(other));
            nearest_among(others, moment).distance()
        });
        let limit = quantile(&mut Vec::from_iter(distances), HEALTHY_SHARE);
        // A program without noise repeats itself exactly.
        model.limit = limit.max(1.0);
        model
    }

    fn moments(&self) -> impl Iterator<Item = &[f32]> {
        self.known.windows(MOMENT_TICKS * self.fields.len()).step_by(self.fields.len())
    }

    /// Adds a tick. A missing value repeats the one before it.
    fn append(&self, recent: &mut RecentMoments, row: &[f64]) {
        let width = self.fields.len();
        for (field, factor) in self.fields.iter().zip(&self.factors) {
            let value = (row.get(*field).unwrap_or(&f64::NAN) * factor).clamp(-1e6, 1e6) as f32;
            let before = recent.ticks.len().checked_sub(width).map_or(0.0, |at| recent.ticks[at]);
            recent.ticks.push_back(if value.is_nan() { before } else { value });
        }
        recent.ticks.drain(..recent.ticks.len().saturating_sub(MOMENT_TICKS * width));
    }

    /// Takes a tick, and returns each field's part of the score. The largest part is the score.
    pub fn score(
        &self,
        recent: &mut RecentMoments,
        row: &[f64],
        strictness: f64,
    ) -> Vec<(usize, f64)> {
        self.append(recent, row);
        let moment = Vec::from(recent.ticks.clone());
        let width = self.fields.len();
        let known = || self.moments().chain(recent.learned.iter().map(Vec::as_slice));
        let nearest = nearest_among(known().enumerate(), &moment);
        let like = nearest.indexes().and_then(|[like, ..]| known().nth(like));
        let Some(like) = like.filter(|like| like.len() == moment.len()) else { return Vec::new() };

        let mut offsets = vec![0.0f64; width];
        for (index, (value, known)) in moment.iter().zip(like).enumerate() {
            offsets[index % width] = offsets[index % width].hypot((value - known).into());
        }
        let score = nearest.distance() / (strictness * self.limit);
        if std::mem::take(&mut recent.is_accepted) || (MIN_LEARNED_SCORE..1.0).contains(&score) {
            if recent.learned.len() == MAX_LEARNED {
                recent.learned.pop_front();
            }
            recent.learned.push_back(moment);
        }

        let largest = offsets.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let parts = offsets.into_iter().map(|offset| offset / largest * score);
        self.fields.iter().copied().zip(parts).collect()
    }

    /// Whether all parts are for rows of this many fields. Those of a damaged file may not be.
    pub fn is_valid_for(&self, fields: usize) -> bool {
        !self.fields.is_empty()
            && self.fields.len() == self.factors.len()
            && self.fields.iter().all(|field| *field < fields)
    }
}

/// Searches the `known` moments, which come with their indexes.
fn nearest_among<'a>(known: impl Iterator<Item = (usize, &'a [f32])>, moment: &[f32]) -> Nearest {
    let mut nearest = Nearest::default();
    for (index, known) in known {
        let squares = known.iter().zip(moment).map(|(known, value)| (known - value).powi(2));
        nearest.offer(&[squares.sum::<f32>().into()], index);
    }
    nearest
}

/// The reciprocal of a field's deviation, or 0 if it has never changed.
fn factor_of(ticks: &[&[f64]], field: usize) -> f64 {
    let values = || ticks.iter().map(|row| row[field]).filter(|value| value.is_finite());
    let count = values().count() as f64;
    let mean = values().sum::<f64>() / count;
    let variance = values().map(|value| (value - mean).powi(2)).sum::<f64>() / count;
    if variance.is_normal() { variance.sqrt().recip() } else { 0.0 }
}

//! Predicts each field from the others: by a ridge regression, and a network that corrects it.
//!
//! An *example* has the *signals* (standardised fields) of a row, then those of the row before it,
//! and a 1. A *residual* is a signal minus its prediction. *Twins* are fields that measure nearly
//! the same, so that predicting each from the other would hide a fault of both.

use serde::{Deserialize, Serialize};

use super::correction::{Correction, ExampleSplit};
use super::examples::Examples;
use super::matrix::Matrix;
use super::network::MAX_GROUPS;
use super::reader::example_width;
use super::ridge::{self, OwnPast};
use super::twins::Twins;
use crate::{FitOptions, ModelError};

/// With fewer examples a network learns only their noise.
const MIN_NETWORK_EXAMPLES: usize = 1000;
/// Even unrelated fields conflict a little, which spreads them evenly over the network's groups.
const MIN_CONFLICT: f32 = 0.01;
/// An explanation names at most so many fields, if all others have less than this share of the
/// largest weight.
const MAX_LEADERS: usize = 3;
const LEADER_SHARE: f32 = 0.4;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Predictor {
    /// An example times this matrix gives the residuals of the regression.
    weights: Matrix,
    correction: Option<Correction>,
}

impl Predictor {
    /// Returns the predictor, and the residuals of the examples as large as they would be if it had
    /// not been fitted to them. `progress` gets the share that is done.
    pub fn fit(
        examples: &Examples,
        own_past: OwnPast,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<(Self, Matrix), ModelError> {
        let twins = match own_past {
            OwnPast::Hidden => Twins::find(examples)?,
            OwnPast::Seen => Twins::default(),
        };
        let within_series = examples.within_series();
        let weights = ridge::fit(&within_series, own_past, &twins)?;
        let mut predictor = Self { weights, correction: None };
        let mut unseen = ridge::cross_validate(&within_series, own_past, &twins)?;

        let inputs = &examples.inputs;
        let has_visible_inputs = predictor.fields() > 1 || own_past == OwnPast::Seen;
        if inputs.height() < MIN_NETWORK_EXAMPLES || !has_visible_inputs {
            return Ok((predictor, unseen));
        }

        let split = ExampleSplit::new(inputs.height());
        let targets = predictor.centred_residuals(examples)?;
        let groups = predictor.groups(&twins);
        predictor.correction =
            Correction::learn(inputs, targets, &split, groups, own_past, options, progress)?;
        predictor.replace_corrected_residuals(examples, &split, &mut unseen)?;
        Ok((predictor, unseen))
    }

    /// Overwrites the columns of `unseen` that the network corrects. The network is not
    /// cross-validated, so its residuals are scaled up to their size in the held-back examples.
    fn replace_corrected_residuals(
        &self,
        examples: &Examples,
        split: &ExampleSplit,
        unseen: &mut Matrix,
    ) -> Result<(), ModelError> {
        let Some(correction) = &self.correction else { return Ok(()) };
        let corrected = self.centred_residuals(examples)?;
        let held_back = corrected.select(split.held_back.iter().copied());
        for field in (0..corrected.width).filter(|field| correction.corrects(*field)) {
            let overfit = (held_back.rms(field) / corrected.rms(field)).max(1.0);
            for (row, residual) in corrected.column(field).enumerate() {
                unseen.row_mut(row)[field] = overfit * residual;
            }
        }
        Ok(())
    }

    /// The residuals less their mean within each series.
    fn centred_residuals(&self, examples: &Examples) -> Result<Matrix, ModelError> {
        Ok(self.residuals(&examples.inputs)?.centred(&examples.ranges, self.fields()))
    }

    /// For each example and field, the standardised signal less its prediction.
    pub fn residuals(&self, examples: &Matrix) -> Result<Matrix, ModelError> {
        let mut residuals = ridge::residuals(&self.weights, examples)?;
        if let Some(correction) = &self.correction {
            correction.apply(examples, &mut residuals)?;
        }
        Ok(residuals)
    }

    /// Whether the network has found relations that are not linear.
    pub fn has_curves(&self) -> bool {
        self.correction.is_some()
    }

    fn fields(&self) -> usize {
        self.weights.width
    }

    /// Whether all parts are for this many fields. Those of a damaged file may not be.
    pub fn is_valid_for(&self, fields: usize) -> bool {
        self.weights.has_size(example_width(fields), fields)
            && self.correction.as_ref().is_none_or(|correction| correction.is_valid_for(fields))
    }

    /// The few fields that a field mostly follows, the strongest first. It is empty if they are
    /// many.
    pub fn leaders(&self, field: usize) -> Vec<usize> {
        let mut others: Vec<usize> = (0..self.fields()).filter(|other| *other != field).collect();
        others.sort_by(|a, b| self.influence(*b, field).total_cmp(&self.influence(*a, field)));

        // A small largest weight means that the relation is the network's.
        let largest =
            others.first().map_or(0.0, |first| self.influence(*first, field)).max(LEADER_SHARE);
        others.retain(|other| self.influence(*other, field) >= LEADER_SHARE * largest);
        if others.len() > MAX_LEADERS { Vec::new() } else { others }
    }

    /// The weight of one field's last two values in the regression of another.
    fn influence(&self, source: usize, target: usize) -> f32 {
        let current = self.weights.row(source)[target];
        let previous = self.weights.row(self.fields() + source)[target];
        (current + previous).abs()
    }

    /// The group of each field. The network hides one group at a time, so fields that depend on
    /// each other go into different ones. Twins are hidden together.
    fn groups(&self, twins: &Twins) -> Vec<usize> {
        let mut groups: Vec<usize> = Vec::new();
        for field in 0..self.fields() {
            if let Some(first) = twins.first_of(field) {
                groups.push(groups[first]);
                continue;
            }

            let mut conflicts = [0.0f32; MAX_GROUPS];
            for (other, group) in groups.iter().enumerate() {
                conflicts[*group] +=
                    MIN_CONFLICT + self.influence(other, field) + self.influence(field, other);
            }
            let least = (0..MAX_GROUPS).min_by(|a, b| conflicts[*a].total_cmp(&conflicts[*b]));
            groups.push(least.unwrap_or(0));
        }
        groups
    }
}

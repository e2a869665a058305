//! The detector `flatline`, which finds stuck sensors.
//!
//! A *run* is a number of consecutive rows with the same value. Training sets a limit on the runs
//! of each field, and one on runs of whole rows. A window scores by the run that is longest for its
//! limit.

use serde::{Deserialize, Serialize};
use tidewire_stream::{SeriesProfile, Window};

use super::{Detector, Dimensions, Kind, Memory, Part, Progress, Score, TrainingSet, corrupt};
use crate::ModelError;
use crate::network::FitOptions;

/// Counts repeated values, since an autoencoder reconstructs a constant without error.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Flatline {
    /// For each field, rows without a change that are still normal; `None` for fields that stand
    /// still in normal operation.
    limits: Vec<Option<u32>>,
    /// The limit for rows that repeat in all fields, as from a feed that resends its last sample.
    row_limit: Option<u32>,
}

/// Fewer equal rows than this are never suspicious.
const MIN_RUN_ROWS: u32 = 24;
/// How much longer than the longest run of training a value may stand still, at least.
const LONGEST_RUN_FACTOR: f64 = 2.0;
/// Chance of a run of independent repeats that is long enough to be suspicious.
const RISK: f64 = 1e-9;

/// Rows without a change that are normal, from the longest run and from the share of repeats.
fn run_limit(longest: u32, share: f64, rows: u64) -> Option<u32> {
    // Half of a recording without a change: standing still is normal here.
    if u64::from(longest) * 2 > rows {
        return None;
    }

    // A run of n repeats has the chance `share` to the power n. This is the n that gives `RISK`.
    let by_chance = if share > 0.0 { RISK.ln() / share.min(0.999_999).ln() } else { 0.0 };
    let normal = (LONGEST_RUN_FACTOR * f64::from(longest)).max(by_chance).min(f64::from(u32::MAX));
    Some((normal.ceil() as u32).max(MIN_RUN_ROWS))
}

fn field_limit(profile: &SeriesProfile, field: usize) -> Option<u32> {
    let longest = profile.longest_run().get(field).copied().unwrap_or(1);
    let share = profile.repeat_shares().get(field).copied().unwrap_or(0.0);
    run_limit(longest, share, profile.rows())
}

fn whole_row_limit(profile: &SeriesProfile) -> Option<u32> {
    run_limit(profile.longest_row_run(), profile.row_repeat_share(), profile.rows())
}

/// A run divided by its limit, or 0 if it has none.
fn ratio(run: u32, limit: Option<u32>) -> f64 {
    limit.map_or(0.0, |limit| f64::from(run) / f64::from(limit))
}

/// The highest limit among the series; `None` if any has none.
fn highest_limit(limits: impl Iterator<Item = Option<u32>>) -> Option<u32> {
    limits.collect::<Option<Vec<u32>>>()?.into_iter().max()
}

impl Flatline {
    pub(crate) fn load(part: &Part, expected: Dimensions) -> Result<Self, ModelError> {
        let flatline =
            Self::deserialize(&part.params).map_err(|error| corrupt(part.kind, error))?;
        let dimensions = Dimensions { fields: Some(flatline.limits.len()), rows: None };
        dimensions.check(part.kind, expected)?;
        Ok(flatline)
    }

    fn score_window(&self, window: &Window) -> Option<Score> {
        // The whole row has stood still for as long as the field that changed last.
        let row_run = window.unchanged.iter().copied().min().unwrap_or(0);
        let row_ratio = ratio(row_run, self.row_limit);

        let mut contributions: Vec<f64> = window
            .unchanged
            .iter()
            .zip(&self.limits)
            .map(|(run, limit)| ratio(*run, *limit))
            .collect();
        let by_ratio = |a: &usize, b: &usize| contributions[*a].total_cmp(&contributions[*b]);
        let leading_field = (0..contributions.len()).max_by(by_ratio)?;

        let (value, threshold) = if row_ratio > contributions[leading_field] {
            for contribution in &mut contributions {
                *contribution = contribution.max(row_ratio);
            }
            (row_run, self.row_limit?)
        } else {
            (window.unchanged[leading_field], self.limits[leading_field]?)
        };
        Some(Score {
            kind: Kind::Flatline,
            value: f64::from(value),
            threshold: f64::from(threshold),
            contributions,
        })
    }
}

impl Detector for Flatline {
    fn kind(&self) -> Kind {
        Kind::Flatline
    }

    fn train(
        &mut self,
        set: &TrainingSet,
        _options: &FitOptions,
        _progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        let profiles = set.profiles.values();
        self.limits = (0..set.fields.len())
            .map(|field| highest_limit(profiles.clone().map(|profile| field_limit(profile, field))))
            .collect();
        self.row_limit = highest_limit(profiles.map(whole_row_limit));
        Ok(())
    }

    fn score(
        &self,
        windows: &[Window],
        _memory: &mut Memory,
    ) -> Result<Vec<Option<Score>>, ModelError> {
        Ok(windows.iter().map(|window| self.score_window(window)).collect())
    }

    fn save(&self) -> Result<Part, ModelError> {
        let params = serde_json::to_value(self).map_err(|error| corrupt(Kind::Flatline, error))?;
        Ok(Part { kind: Kind::Flatline, params, weights: Vec::new(), weight_count: 0 })
    }
}

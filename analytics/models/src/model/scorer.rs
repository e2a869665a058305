//! Applies a model to the windows of many series.
//!
//! The model is shared and does not change. The scorer holds what its detectors learn while they
//! run: the *baseline* of each series, which says what is normal for it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_stream::{SeriesKey, Window};

use super::Model;
use crate::detector::{Baseline, Memory};
use crate::{ModelError, Score};

/// Runs all detectors of a model, and keeps their state for every series.
#[derive(Debug)]
pub struct Scorer {
    model: Arc<Model>,
    /// One memory for each of the model's detectors, in their order.
    memories: Vec<Memory>,
}

/// The baselines of one series in each detector of a model.
#[derive(Debug, Serialize, Deserialize)]
pub struct Calibration(Vec<Option<Baseline>>);

impl Scorer {
    /// A scorer that has seen no series.
    pub fn new(model: Arc<Model>) -> Self {
        let memories = model.detectors.iter().map(|_| Memory::default()).collect();
        Self { model, memories }
    }

    pub fn model(&self) -> &Arc<Model> {
        &self.model
    }

    /// For each window (in time order within a series) the score that is highest relative to its
    /// threshold; `None` while all detectors calibrate.
    ///
    /// # Errors
    /// When a detector's computation fails.
    pub fn score(&mut self, windows: &[Window]) -> Result<Vec<Option<Score>>, ModelError> {
        let mut best: Vec<Option<Score>> = vec![None; windows.len()];
        if windows.is_empty() {
            return Ok(best);
        }
        for (detector, memory) in self.model.detectors.iter().zip(&mut self.memories) {
            for (best, score) in best.iter_mut().zip(detector.score(windows, memory)?) {
                let Some(score) = score else { continue };
                if best.as_ref().is_none_or(|best| score.ratio() > best.ratio()) {
                    *best = Some(score);
                }
            }
        }
        Ok(best)
    }

    /// Scores a silence of `idle` ns.
    pub fn silence(&self, series: &SeriesKey, idle: i64) -> Option<Score> {
        let scores =
            self.model.detectors.iter().filter_map(|detector| detector.silence(series, idle));
        scores.max_by(|a, b| a.ratio().total_cmp(&b.ratio()))
    }

    /// What has been learned about a series since training.
    pub fn calibration(&self, series: &SeriesKey) -> Calibration {
        Calibration(
            self.memories.iter().map(|memory| memory.series.get(series)?.baseline()).collect(),
        )
    }

    /// Continues a series with the calibration that a scorer of the same model gave. A baseline for
    /// another number of fields is ignored.
    pub fn restore(&mut self, series: &SeriesKey, calibration: Calibration) {
        for (memory, baseline) in self.memories.iter_mut().zip(calibration.0) {
            if let Some(baseline) = baseline
                && baseline.fields() == self.model.header.fields.len()
            {
                memory.series.insert(series.clone(), baseline.into());
            }
        }
    }

    /// Forgets what has been learned about a series since training.
    pub fn remove(&mut self, series: &SeriesKey) {
        for memory in &mut self.memories {
            memory.remove(series);
        }
    }
}

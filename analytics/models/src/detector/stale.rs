//! The detector `stale`, which finds dead feeds: a silence longer than any that is normal.
//!
//! A dead feed gives no windows, so this detector scores none. Its caller asks
//! [`Detector::silence`] instead, whose score and threshold are in seconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_stream::{SeriesKey, Window};

use super::{Detector, Kind, Memory, Part, Progress, Score, TrainingSet, corrupt};
use crate::ModelError;
use crate::network::FitOptions;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Stale {
    /// Longest normal silence of each trained series, ns.
    timeouts: BTreeMap<String, i64>,
    /// The timeout of any other series, in ns; 0 when there was no series to learn from.
    fallback: i64,
}

/// A silence is normal up to this many typical intervals between rows.
const TIMEOUT_PERIODS: i64 = 20;
/// A silence is also normal up to this many times the longest one of training.
const LONGEST_GAP_FACTOR: i64 = 3;
/// A busy host can cause a shorter silence than this.
const MIN_TIMEOUT_NS: i64 = 2_000_000_000;

impl Stale {
    pub(crate) fn load(part: &Part) -> Result<Self, ModelError> {
        serde_json::from_value(part.params.clone()).map_err(|error| corrupt(part.kind, error))
    }
}

impl Detector for Stale {
    fn kind(&self) -> Kind {
        Kind::Stale
    }

    fn train(
        &mut self,
        set: &TrainingSet,
        _options: &FitOptions,
        _progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        for (key, profile) in &set.profiles {
            let Some(period) = profile.period() else { continue };
            let by_period = period.saturating_mul(TIMEOUT_PERIODS);
            let by_longest_gap = profile.longest_gap().saturating_mul(LONGEST_GAP_FACTOR);
            let timeout = by_period.max(by_longest_gap).max(MIN_TIMEOUT_NS);
            self.timeouts.insert(key.name(), timeout);
        }
        self.fallback = self.timeouts.values().copied().max().unwrap_or(0);
        Ok(())
    }

    fn score(
        &self,
        windows: &[Window],
        _memory: &mut Memory,
    ) -> Result<Vec<Option<Score>>, ModelError> {
        Ok(vec![None; windows.len()])
    }

    fn silence(&self, series: &SeriesKey, idle: i64) -> Option<Score> {
        let timeout = self.timeouts.get(&series.name()).copied().unwrap_or(self.fallback);
        (timeout > 0).then(|| Score {
            kind: Kind::Stale,
            value: idle as f64 / 1e9,
            threshold: timeout as f64 / 1e9,
            contributions: Vec::new(),
        })
    }

    fn save(&self) -> Result<Part, ModelError> {
        let params = serde_json::to_value(self).map_err(|error| corrupt(Kind::Stale, error))?;
        Ok(Part { kind: Kind::Stale, params, weights: Vec::new(), weight_count: 0 })
    }
}

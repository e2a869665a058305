//! The detector `shock`, which finds sudden change, such as the crash of a price.
//!
//! A *move* is the change of a field over a *horizon* of 1, 2, 4 or more rows. The statistics of a
//! window, which a control chart watches, are its largest move for each field and horizon.

use std::collections::BTreeMap;

use serde_json::json;
use tidewire_stream::Window;

use super::charted::Statistic;
use super::{Dimensions, Kind, Progress, TrainingSet, corrupt, parameter};
use crate::chart::{Side, Watch};
use crate::network::FitOptions;
use crate::{ModelError, Normaliser};

/// Fields that are positive throughout training are compared by ratio (log returns), others by
/// difference. A window's largest move is taken relative to what is usual for its series, so that a
/// symbol whose price seldom ticks is judged as fairly as one that always does.
#[derive(Default)]
pub(crate) struct Shock {
    horizons: Vec<usize>,
    /// For each field, whether it is compared by ratio.
    logarithmic: Vec<bool>,
    /// For each series, the mean of its windows' largest moves, per field and horizon.
    usual: BTreeMap<String, Vec<f64>>,
    /// The same means over all series, for those that training has not seen.
    pooled: Vec<f64>,
}

/// The lower bound of usual moves, so that a field which never moved causes no division by zero.
const EPSILON: f64 = 1e-9;

impl Shock {
    /// The largest move of each field over each horizon.
    fn moves(&self, window: &Window, normaliser: &Normaliser) -> Vec<f64> {
        let mut moves = Vec::with_capacity(window.fields * self.horizons.len());
        for (field, &(_, scale)) in normaliser.fields[..window.fields].iter().enumerate() {
            let is_logarithmic = self.logarithmic.get(field).copied().unwrap_or(false);
            let level = |value: f64| {
                if is_logarithmic { value.max(f64::MIN_POSITIVE).ln() } else { value / scale }
            };
            let levels: Vec<f64> = window.field(field).map(level).collect();
            moves.extend(self.horizons.iter().map(|horizon| largest_move(&levels, *horizon)));
        }
        moves
    }

    /// Each largest move as a multiple of the usual one, on a logarithmic scale.
    fn relative_moves(&self, window: &Window, normaliser: &Normaliser) -> Vec<f64> {
        let usual = self.usual.get(&window.series.name()).unwrap_or(&self.pooled);
        let moves = self.moves(window, normaliser).into_iter().zip(usual);
        moves.map(|(largest, usual)| (largest / usual.max(EPSILON)).ln_1p()).collect()
    }
}

fn largest_move(levels: &[f64], horizon: usize) -> f64 {
    let later = levels.iter().skip(horizon);
    levels.iter().zip(later).map(|(from, to)| (to - from).abs()).fold(0.0, f64::max)
}

fn is_always_positive(set: &TrainingSet, field: usize) -> bool {
    set.profiles.values().all(|profile| profile.positive().get(field).copied().unwrap_or(false))
}

impl Statistic for Shock {
    const KIND: Kind = Kind::Shock;
    /// The chart does not smooth: each window is judged alone.
    const ALPHA: f64 = 1.0;

    fn watches(&self) -> Vec<Watch> {
        vec![Watch { side: Side::Upper, least: 0.15 }; self.horizons.len()]
    }

    fn dimensions(&self) -> Dimensions {
        Dimensions { fields: Some(self.logarithmic.len()), rows: None }
    }

    fn fit(
        &mut self,
        set: &TrainingSet,
        windows: &[(&Window, &Normaliser)],
        _options: &FitOptions,
        _progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        self.horizons = std::iter::successors(Some(1), |horizon| Some(horizon * 2))
            .take_while(|horizon| *horizon < set.length)
            .collect();
        self.logarithmic =
            (0..set.fields.len()).map(|field| is_always_positive(set, field)).collect();

        // `usual` first collects sums, and is then divided by each series' number of windows.
        let width = set.fields.len() * self.horizons.len();
        let mut counts: BTreeMap<String, f64> = BTreeMap::new();
        self.pooled = vec![0.0; width];
        for (window, normaliser) in windows {
            let name = window.series.name();
            *counts.entry(name.clone()).or_default() += 1.0;
            let moves = self.moves(window, normaliser);
            let sums = self.usual.entry(name).or_insert_with(|| vec![0.0; width]);
            for ((sum, pooled), largest) in sums.iter_mut().zip(&mut self.pooled).zip(moves) {
                *sum += largest;
                *pooled += largest / windows.len() as f64;
            }
        }
        for (name, sums) in &mut self.usual {
            let count = counts.get(name).copied().unwrap_or(1.0);
            for sum in sums {
                *sum /= count;
            }
        }
        Ok(())
    }

    fn measure(&self, windows: &[(&Window, &Normaliser)]) -> Result<Vec<Vec<f64>>, ModelError> {
        Ok(windows
            .iter()
            .map(|(window, normaliser)| self.relative_moves(window, normaliser))
            .collect())
    }

    fn params(&self) -> serde_json::Value {
        json!({
            "horizons": self.horizons,
            "logarithmic": self.logarithmic,
            "usual": self.usual,
            "pooled": self.pooled,
        })
    }

    fn weights(&self) -> Vec<f32> {
        Vec::new()
    }

    fn load(params: &serde_json::Value, _weights: &[f32]) -> Result<Self, ModelError> {
        let shock = Self {
            horizons: parameter(Self::KIND, params, "horizons")?,
            logarithmic: parameter(Self::KIND, params, "logarithmic")?,
            usual: parameter(Self::KIND, params, "usual")?,
            pooled: parameter(Self::KIND, params, "pooled")?,
        };
        let width = shock.logarithmic.len().saturating_mul(shock.horizons.len());
        if shock.usual.values().chain([&shock.pooled]).any(|moves| moves.len() != width) {
            return Err(corrupt(Self::KIND, "its usual moves are for other fields or horizons"));
        }
        Ok(shock)
    }
}

//! The detectors that score windows of rows, behind one trait.
//!
//! | kind | looks at | finds |
//! |---|---|---|
//! | `autoencoder` | what a small Burn network cannot rebuild of a window, its spread and its level | new shapes, impulses, wear |
//! | `pca` | the same with principal components | the same, as a baseline |
//! | `drift` | mean and trend of windows over a longer time | slow ramps |
//! | `shock` | changes over 1, 2, 4, ... rows (returns, where values are positive) | crashes, jumps |
//! | `flatline` | how long a value has not changed | stuck sensors |
//! | `stale` | how long nothing has come | dead feeds |
//!
//! A [`Model`](crate::Model) holds one of the first four kinds as its main detector and the rules
//! beside it.
//!
//! ```
//! use tidewire_models::Kind;
//!
//! assert_eq!("pca".parse::<Kind>()?, Kind::Pca);
//! assert!("oracle".parse::<Kind>().is_err());
//! # Ok::<(), String>(())
//! ```

mod charted;
mod dimensions;
mod drift;
mod flatline;
mod reconstruction;
mod series;
mod shock;
mod stale;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::str::FromStr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidewire_stream::{SeriesKey, SeriesProfile, Window};

use crate::network::FitOptions;
use crate::{ModelError, Normaliser};

pub(crate) use charted::Charted;
pub(crate) use dimensions::{Dimensions, is_oversized};
pub(crate) use drift::Drift;
pub(crate) use flatline::Flatline;
pub use reconstruction::Start;
pub(crate) use reconstruction::{Autoencoder, Pca};
pub(crate) use series::Baseline;
pub(crate) use shock::Shock;
pub(crate) use stale::Stale;

/// The kind of a detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Convolutional autoencoder.
    Autoencoder,
    /// Principal components of windows.
    Pca,
    /// Long-term statistic of mean and trend.
    Drift,
    /// Changes over several horizons.
    Shock,
    /// A value that stands still.
    Flatline,
    /// A feed that is silent.
    Stale,
}

impl Kind {
    pub const ALL: [Self; 6] =
        [Self::Autoencoder, Self::Pca, Self::Drift, Self::Shock, Self::Flatline, Self::Stale];

    /// The name in files and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Autoencoder => "autoencoder",
            Self::Pca => "pca",
            Self::Drift => "drift",
            Self::Shock => "shock",
            Self::Flatline => "flatline",
            Self::Stale => "stale",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|kind| kind.name() == text).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("no detector `{text}`; choose one of {names}")
        })
    }
}

/// How far training is. It is reported after each epoch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Progress {
    /// What is being trained.
    pub kind: Kind,
    /// Passes over the data so far, from 1.
    pub epoch: usize,
    /// Passes there will be.
    pub epochs: usize,
    /// Mean loss of this pass (mean squared error of normalised values).
    pub loss: f64,
}

/// Training data: windows of normal operation, and the profile of each series.
#[derive(Clone, Debug, Default)]
pub struct TrainingSet {
    /// Names of the fields, in the order of a row's values.
    pub fields: Vec<String>,
    /// Rows per window.
    pub length: usize,
    /// Windows in time order.
    pub windows: BTreeMap<SeriesKey, Vec<Window>>,
    /// Statistics over all rows.
    pub profiles: BTreeMap<SeriesKey, SeriesProfile>,
}

impl TrainingSet {
    /// Windows of all series.
    pub fn len(&self) -> usize {
        self.windows.values().map(Vec::len).sum()
    }

    /// There is no window at all.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A detector's score for a window or a silence.
#[derive(Clone, Debug, PartialEq)]
pub struct Score {
    /// The detector that gave it.
    pub kind: Kind,
    /// How unusual it is; the unit depends on the kind (mostly standard deviations of training).
    pub value: f64,
    /// Above this it is an anomaly; fixed in training.
    pub threshold: f64,
    /// Each field's contribution: its own score over its own threshold.
    pub contributions: Vec<f64>,
}

/// If no field exceeds its threshold, those with this share of the highest contribution lead.
const NEAR_HIGHEST_SHARE: f64 = 0.7;

impl Score {
    /// `value / threshold`: above 1 is an anomaly, comparable between detectors.
    pub fn ratio(&self) -> f64 {
        self.value / self.threshold
    }

    /// The fields that lead: those above their own threshold, else those near the highest one.
    pub fn leading(&self) -> Vec<usize> {
        let highest = self.contributions.iter().copied().fold(0.0, f64::max);
        let threshold = if highest >= 1.0 { 1.0 } else { NEAR_HIGHEST_SHARE * highest };
        (0..self.contributions.len())
            .filter(|field| self.contributions[*field] >= threshold)
            .collect()
    }
}

/// A detector's state for each series, kept between windows.
#[derive(Debug, Default)]
pub struct Memory {
    pub(crate) series: HashMap<SeriesKey, series::SeriesState>,
}

impl Memory {
    pub fn remove(&mut self, series: &SeriesKey) {
        self.series.remove(series);
    }
}

/// A detector's part of a model file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Part {
    pub kind: Kind,
    /// All that the detector has learned, except for its weights.
    pub params: serde_json::Value,
    /// The weights, which the file holds in binary after the header.
    #[serde(skip)]
    pub weights: Vec<f32>,
    /// The number of weights, which tells a reader where the next part's begin.
    pub weight_count: usize,
}

/// Learns normal operation, and scores windows against it.
pub trait Detector: Send + Sync {
    fn kind(&self) -> Kind;

    /// Learns from windows of normal operation.
    ///
    /// # Errors
    /// When there are too few windows or training fails.
    fn train(
        &mut self,
        set: &TrainingSet,
        options: &FitOptions,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError>;

    /// Scores windows of any series, each series' in time order. `None` while a series unseen in
    /// training is being calibrated, or where the detector does not apply.
    ///
    /// # Errors
    /// When the computation fails.
    fn score(
        &self,
        windows: &[Window],
        memory: &mut Memory,
    ) -> Result<Vec<Option<Score>>, ModelError>;

    /// Scores a silence of `idle` ns; most detectors return `None`.
    fn silence(&self, series: &SeriesKey, idle: i64) -> Option<Score> {
        let _ = (series, idle);
        None
    }

    /// Serialises it for a model file.
    ///
    /// # Errors
    /// When a parameter has no JSON form.
    fn save(&self) -> Result<Part, ModelError>;
}

/// Rebuilds a detector from its part of a model file.
///
/// # Errors
/// When the part is invalid.
pub fn load(part: &Part) -> Result<Box<dyn Detector>, ModelError> {
    load_for(part, Dimensions::default())
}

/// Rebuilds a detector, and refuses it unless it can score the `expected` windows.
pub(crate) fn load_for(part: &Part, expected: Dimensions) -> Result<Box<dyn Detector>, ModelError> {
    Ok(match part.kind {
        Kind::Autoencoder => Box::new(Charted::<Autoencoder>::load(part, expected)?),
        Kind::Pca => Box::new(Charted::<Pca>::load(part, expected)?),
        Kind::Drift => Box::new(Charted::<Drift>::load(part, expected)?),
        Kind::Shock => Box::new(Charted::<Shock>::load(part, expected)?),
        Kind::Flatline => Box::new(Flatline::load(part, expected)?),
        Kind::Stale => Box::new(Stale::load(part)?),
    })
}

/// An untrained detector.
pub fn new(kind: Kind) -> Box<dyn Detector> {
    match kind {
        Kind::Autoencoder => Box::new(Charted::<Autoencoder>::default()),
        Kind::Pca => Box::new(Charted::<Pca>::default()),
        Kind::Drift => Box::new(Charted::<Drift>::default()),
        Kind::Shock => Box::new(Charted::<Shock>::default()),
        Kind::Flatline => Box::new(Flatline::default()),
        Kind::Stale => Box::new(Stale::default()),
    }
}

/// Reads the member `name` of the parameters in a detector's part of a model file.
fn parameter<T: DeserializeOwned>(
    kind: Kind,
    params: &serde_json::Value,
    name: &str,
) -> Result<T, ModelError> {
    serde_json::from_value(params[name].clone())
        .map_err(|error| corrupt(kind, format!("{name}: {error}")))
}

pub(crate) fn corrupt(kind: Kind, what: impl fmt::Display) -> ModelError {
    ModelError::Corrupt { place: format!("the {kind} detector's part"), what: what.to_string() }
}

/// Window values normalised and turned to `[fields, length]`.
pub(crate) fn normalised(window: &Window, normaliser: &Normaliser) -> Vec<f64> {
    (0..window.fields)
        .flat_map(|field| window.field(field).map(move |value| normaliser.apply(field, value)))
        .collect()
}

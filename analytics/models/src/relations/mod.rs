//! The default model: it predicts each field from the others, and watches the residuals.
//!
//! It runs beside the *detector without training*, a [`Watch`], and hands that a score for each
//! value. `docs/decisions/0041-model-of-relations.md` has the reasons for the design.
//!
//! | term | meaning | module |
//! |---|---|---|
//! | fleet | the training rows, with one *series* for each machine | `fit` |
//! | signal | what is predicted of a field, such as a counter's rate, standardised | `signals` |
//! | lag | how a field follows the past of others, which its signal leaves out | `lags` |
//! | example | the signals of a row and of the row before it | `reader` |
//! | predictor | a ridge regression, and a network that learns what that leaves | `predictor` |
//! | residual | a signal minus its prediction | `residuals` |
//! | track | the residuals of one field by one of the two predictors | `residuals` |
//! | limits | how large the residuals of a track get in healthy rows | `limits` |
//! | experience | what the model keeps of one series | `experience` |
//!
//! ```
//! use tidewire_models::FitOptions;
//! use tidewire_models::relations::{Fleet, Relations};
//!
//! // The current follows the load, until the motor runs idle at row 900.
//! let row = |at: i64| {
//!     let load = (at * at % 101) as f64;
//!     (at * 1_000_000_000, vec![load, if at < 900 { load / 10.0 } else { 2.0 }])
//! };
//! let healthy = Fleet::from([("motor".to_owned(), (0..800).map(row).collect())]);
//! let model = Relations::fit(&healthy, None, &FitOptions::default(), &mut |_| {})?;
//! let found = model.scan("motor", &Vec::from_iter((800..910).map(row)), 0.3)?;
//! assert!(found.iter().any(|finding| finding.start == row(900).0));
//! # Ok::<(), tidewire_models::ModelError>(())
//! ```

mod calibration;
mod candidate;
mod correction;
mod directions;
mod examples;
mod experience;
mod fit;
mod habits;
mod lags;
mod limits;
mod matrix;
mod network;
mod noise;
mod outages;
mod predictor;
mod rare_loads;
mod rate;
mod reader;
mod residuals;
mod ridge;
mod signals;
mod sizes;
mod stops;
mod subject;
mod track;
mod trial;
mod twins;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_novelty::arm::ArmModel;
use tidewire_novelty::{FieldOptions, Finding, Tolerance, Watch};

use crate::{ModelError, Start};
pub use examples::MIN_ROWS;
use experience::Experience;
pub use fit::MAX_FIELDS;
use limits::Limits;
use noise::NoiseProfile;
pub use outages::Outages;
use predictor::Predictor;
use rare_loads::KnownLoads;
use rate::Intervals;
pub use residuals::{Deviation, Residuals};
use signals::{Signal, Treatment};
pub use subject::{Companion, Pose, Subject};
pub use trial::{FalseAlarms, Trial};

/// The name of this kind of model.
pub const KIND: &str = "relations";

/// A field follows the others if they explain this share of its variance.
const MIN_EXPLAINED: f32 = 0.25;
/// The deviation of a direction that may point anywhere, in turns: that of a uniform distribution.
const DIRECTION_SPREAD: f64 = 0.289;
/// A scan passes this many rows through the predictors at once.
const BATCH_ROWS: usize = 256;

/// The index of the predictor that does not see a field's own past, so a lasting fault stays
/// visible.
const LASTING: usize = 0;
/// The index of the predictor that sees a field's own past. It is the more exact, but follows a
/// lasting fault.
const SUDDEN: usize = 1;

/// Tracks are ordered by predictor, and then by field.
fn track_index(predictor: usize, field: usize, fields: usize) -> usize {
    predictor * fields + field
}

/// A time in ns, and a value for each field. NaN is a missing value.
pub type TimedRow = (i64, Vec<f64>);

/// The rows of each series in order of time, by the name of the series.
pub type Fleet = BTreeMap<String, Vec<TimedRow>>;

/// A trained model of how the fields of a machine depend on each other.
///
/// IMPORTANT: its JSON is part of the model file, and has to stay readable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Relations {
    /// The signal of each field, for a machine of the usual size.
    signals: Vec<Signal>,
    /// The deviation of each standardised signal within a series.
    spreads: Vec<f32>,
    /// The predictors [`LASTING`] and [`SUDDEN`].
    predictors: [Predictor; 2],
    /// The limits of each track.
    limits: Vec<Limits>,
    /// The noise profile of each track. Older files have none.
    #[serde(default)]
    noise: Vec<NoiseProfile>,
    /// The known loads of each track. Older files have none, nor the next three members.
    #[serde(default)]
    loads: Vec<KnownLoads>,
    #[serde(default)]
    intervals: Option<Intervals>,
    #[serde(default)]
    subject: Subject,
    /// This is `None` for an arm too if its history was too short.
    #[serde(default)]
    arm: Option<ArmModel>,
    /// How far the detector without training must raise its thresholds to pass the healthy rows.
    tolerance: Tolerance,
    series: BTreeMap<String, Experience>,
    /// How a base model compared with training from scratch, if there was one.
    start: Option<Start>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    outages: Option<Outages>,
}

impl Relations {
    /// Begins to watch a series whose first row has the time `first`, with `per_day` false alarms
    /// allowed.
    pub fn start(&self, series: &str, first: i64, per_day: f64) -> (Watch, Residuals) {
        let mut watch =
            Watch::new(self.signals.len(), FieldOptions::default()).with_alarms(per_day);
        self.subject.prepare(&mut watch, &self.signals);
        if let Some(layout) = &self.subject.arm {
            watch.expect_arm(layout, None);
        }
        if let Some(experience) = self.series.get(series) {
            experience.teach(&mut watch, first);
        }
        let mut residuals = self.take_over(series, &mut watch, per_day);
        if let Some((experience, intervals)) = self.series.get(series).zip(self.intervals) {
            residuals.prepare_lags(&experience.fresh_rows(first, intervals));
        }
        (watch, residuals)
    }

    /// Continues with the watch of another model, which keeps what it has learned.
    pub fn take_over(&self, series: &str, watch: &mut Watch, per_day: f64) -> Residuals {
        let experience = self.series.get(series);
        watch.tolerate(self.tolerance);
        self.subject.prepare(watch, &self.signals);
        if let Some(layout) = &self.subject.arm {
            watch.expect_arm(layout, self.arm.as_ref());
        }
        let predicted = (0..self.signals.len()).map(|field| self.explained(field).is_some());
        watch.expect_predictions(&Vec::from_iter(predicted));
        watch.expect_curves(self.predictors[LASTING].has_curves());
        for (field, bands) in experience.iter().flat_map(|experience| &experience.bands) {
            watch.set_bands(*field, bands.clone());
        }
        Residuals::new(self, experience, per_day, watch.strictness())
    }

    /// What the model finds in the rows of a series, together with the detector without training.
    ///
    /// # Errors
    /// The tensor library fails.
    pub fn scan(
        &self,
        series: &str,
        rows: &[TimedRow],
        per_day: f64,
    ) -> Result<Vec<Finding>, ModelError> {
        let mut found = Vec::new();
        let open = self.follow(series, rows, per_day, &mut |ended, _| found.extend(ended))?;
        found.extend(open);
        Ok(found)
    }

    /// Calls `on_row` after each row, with the findings that have ended. Returns those that are
    /// open at the end.
    ///
    /// # Errors
    /// The tensor library fails.
    pub fn follow(
        &self,
        series: &str,
        rows: &[TimedRow],
        per_day: f64,
        on_row: &mut dyn FnMut(Vec<Finding>, &Watch),
    ) -> Result<Vec<Finding>, ModelError> {
        let Some((first, _)) = rows.first() else { return Ok(Vec::new()) };
        let (mut watch, mut residuals) = self.start(series, *first, per_day);
        for batch in rows.chunks(BATCH_ROWS) {
            let deviations = residuals.push_all(self, batch)?;
            watch.expect_model(residuals.is_judging());
            let score = |row: usize, field: usize| deviations[row][field].score;
            watch.push_all_beside(batch, &score, |_, ended, watch| on_row(ended, watch));
        }
        Ok(watch.end())
    }

    /// The share of a field's variance that the other fields explain, if it follows them.
    pub fn explained(&self, field: usize) -> Option<f32> {
        let signal = &self.signals[field];
        // The signal of an aligned direction is only its angle to the other, which has already
        // taken out most of the field's variance.
        let spread = match signal.treatment.turn() {
            Some(turn) if signal.alignment.is_some() => {
                (DIRECTION_SPREAD * turn / signal.scale) as f32
            }
            _ if signal.lag.is_some() => 1.0,
            _ => self.spreads[field],
        };
        let share = 1.0 - (self.limits[field].unit() / spread).powi(2);
        let is_judged = signal.treatment != Treatment::Constant
            && self.subject.judges(field, self.signals.len());
        (is_judged && share >= MIN_EXPLAINED).then_some(share)
    }

    /// The few fields that a field mostly follows, the strongest first. It is empty if they are
    /// many.
    pub fn leaders(&self, field: usize) -> Vec<usize> {
        match self.signals[field] {
            Signal { alignment: Some(alignment), .. } => vec![alignment.field],
            Signal { lag: Some(lag), .. } => lag.leaders(),
            _ => self.predictors[LASTING].leaders(field),
        }
    }

    /// The other topics whose fields come last in a row.
    pub fn companions(&self) -> &[Companion] {
        &self.subject.companions
    }

    /// The number of fields that are those of the model's own topic.
    pub fn own_fields(&self) -> usize {
        self.subject.own_fields(self.signals.len())
    }

    /// Whether the model has taken some of its fields for the joints of an arm.
    pub fn is_of_arm(&self) -> bool {
        self.subject.arm.is_some()
    }

    /// The model of the arm, with the field of each of its efforts.
    pub fn arm(&self) -> Option<(&ArmModel, Vec<usize>)> {
        Some((self.arm.as_ref()?, self.subject.arm.as_ref()?.efforts().collect()))
    }

    /// Whether the rate of a field is predicted in place of its value.
    pub fn is_counter(&self, field: usize) -> bool {
        self.signals[field].treatment == Treatment::Counter
    }

    /// Whether only the changes of a field are predicted, since it drifts or is a direction.
    #[doc(hidden)]
    pub fn predicts_changes(&self, field: usize) -> bool {
        self.signals[field].is_change()
    }

    /// The series whose machines are much larger or smaller than the others, and are scaled to
    /// match.
    #[doc(hidden)]
    pub fn resized_series(&self) -> impl Iterator<Item = &str> {
        let resized = self.series.iter().filter(|(_, series)| series.signals.is_some());
        resized.map(|(name, _)| name.as_str())
    }

    /// Whether the model was trained on a series. It takes the first rows of another one for
    /// healthy.
    pub fn knows(&self, series: &str) -> bool {
        self.series.contains_key(series)
    }

    /// Whether the model knows the spectrum of a field.
    pub fn has_bands(&self, field: usize) -> bool {
        self.series.values().any(|series| series.bands.contains_key(&field))
    }

    /// The rows of its history that it has not learned, since they look like stops or faults.
    pub fn outages(&self) -> Option<Outages> {
        self.outages
    }

    /// How a base model compared with training from scratch, if there was one.
    pub(crate) fn comparison(&self) -> Option<Start> {
        self.start
    }

    /// Whether all parts of the model are for this many fields. Those of a damaged file may not be.
    pub(crate) fn is_valid_for(&self, fields: usize) -> bool {
        let tracks = self.predictors.len() * fields;
        fields > 0
            && signals::are_valid_for(&self.signals, fields)
            && self.spreads.len() == fields
            && self.outages.is_none_or(|outages| outages.field < fields)
            && self.limits.len() == tracks
            && (self.noise.is_empty() || self.noise.len() == tracks)
            && (self.loads.is_empty() || self.loads.len() == tracks)
            && self.subject.is_valid_for(fields)
            && self.arm.as_ref().is_none_or(|arm| {
                self.subject.arm.as_ref().is_some_and(|layout| arm.is_valid_for(layout, fields))
            })
            && self.predictors.iter().all(|predictor| predictor.is_valid_for(fields))
            && self.series.values().all(|series| series.is_valid_for(fields, tracks))
    }
}

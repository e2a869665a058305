//! A trained model, which scores how far a topic's rows are from those of its training.
//!
//! A [`Model`] is one of two things:
//!
//! - A *model of relations*, the default, predicts each field from the others. [`Relations`] does
//!   that work, and [`Model::of_relations`] adds a [`Header`] so that it can be saved.
//! - A *model of windows* looks at a fixed number of consecutive rows at a time. It has a main
//!   detector, and rule-based *companions* for what that one misses, such as a silent sensor.
//!   [`Model::train`] makes one, and a [`Scorer`] applies it:
//!
//! ```
//! use tidewire_models::{Kind, Model, ModelSpec, Scorer, TrainingSet};
//! use tidewire_stream::{Row, SeriesKey, SeriesProfile, WindowSpec, Windows};
//!
//! // Cut the rows of a sensor that swings a little into windows.
//! let window = WindowSpec { length: 16, hop: 4, lateness: 0, ..WindowSpec::default() };
//! let series = SeriesKey::new("level", "tank1", "");
//! let mut cutter = Windows::new(window.clone())?;
//! let mut profile = SeriesProfile::default();
//! let mut windows = Vec::new();
//! for i in 0..2_000_i64 {
//!     let value = (i as f64 * 0.4).sin() + 0.1 * (i as f64 * 1.7).sin();
//!     let row = Row { time: i * 1_000_000, sequence: i as u64, values: vec![value] };
//!     profile.observe(&row);
//!     let arrival = row.time;
//!     cutter.push(&series, row, arrival, &mut windows);
//! }
//!
//! // Train on them.
//! let set = TrainingSet {
//!     fields: vec!["value".into()],
//!     length: 16,
//!     windows: [(series.clone(), windows.clone())].into(),
//!     profiles: [(series, profile)].into(),
//! };
//! let spec = ModelSpec {
//!     id: "tank-level".into(),
//!     topic: "level".into(),
//!     type_name: "Level".into(),
//!     kind: Kind::Pca,
//!     window,
//! };
//! let model = Model::train(spec, &set, &Default::default(), &mut |_| {})?;
//!
//! // Saved and loaded again, the model finds nothing unusual in its own training data.
//! let bytes = model.to_bytes()?;
//! let model = Model::from_bytes(&bytes, "memory")?;
//! let mut scorer = Scorer::new(model.into());
//! assert!(scorer.score(&windows)?.iter().flatten().all(|score| score.ratio() < 1.0));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod file;
mod header;
mod scorer;

use tidewire_stream::{WindowSpec, fields_hash};

use crate::detector::{self, Detector, Part, Start};
use crate::network::FitOptions;
use crate::relations::{self, Relations};
use crate::{Kind, ModelError, Progress, TrainingSet};

pub use file::FORMAT;
pub use header::{Header, TrainingRange};
pub use scorer::{Calibration, Scorer};

/// What to train, and under which name.
#[derive(Clone, Debug, PartialEq)]
pub struct ModelSpec {
    /// The name of the model, which its anomalies carry.
    pub id: String,
    /// The topic that the model is for.
    pub topic: String,
    pub type_name: String,
    /// The main detector; its companions are added to it.
    pub kind: Kind,
    /// How rows are windowed.
    pub window: WindowSpec,
}

/// A trained model of windows or of relations, ready to score.
pub struct Model {
    header: Header,
    /// The detectors of windows, the main one first. A model of relations has none.
    detectors: Vec<Box<dyn Detector>>,
    /// This is `Some` in a model of relations only.
    relations: Option<Relations>,
}

impl Model {
    /// Trains a model of windows: the main detector and its companions.
    ///
    /// # Errors
    /// There is too little data, or the training fails.
    pub fn train(
        spec: ModelSpec,
        set: &TrainingSet,
        options: &FitOptions,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Self, ModelError> {
        let mut last_loss = None;
        let mut detectors = Vec::new();
        for kind in with_companions(spec.kind) {
            let mut detector = detector::new(kind);
            detector.train(set, options, &mut |epoch| {
                last_loss = Some(epoch.loss);
                progress(epoch);
            })?;
            detectors.push(detector);
        }

        let header = Header {
            schema: fields_hash(&spec.type_name, &set.fields),
            id: spec.id,
            kind: spec.kind,
            topic: spec.topic,
            type_name: spec.type_name,
            fields: set.fields.clone(),
            window: spec.window,
            training: TrainingRange::of_set(set, last_loss),
            parts: detectors.iter().map(|detector| detector.save()).collect::<Result<_, _>>()?,
        };
        Ok(Self { header, detectors, relations: None })
    }

    /// Makes a model of relations.
    ///
    /// `header.kind` means nothing in such a model: [`Kind`] has no variant for relations, and a
    /// new one would break programs that match on it. Use [`Self::kind_name`] instead.
    pub fn of_relations(header: Header, relations: Relations) -> Self {
        Self { header, detectors: Vec::new(), relations: Some(relations) }
    }

    /// Returns `None` for a model of windows.
    pub fn relations(&self) -> Option<&Relations> {
        self.relations.as_ref()
    }

    /// Returns the header as JSON, with [`Self::kind_name`] as its `kind`.
    pub fn describe(&self) -> serde_json::Value {
        let mut header = serde_json::json!(self.header);
        header["kind"] = self.kind_name().into();
        header
    }

    /// The kind as users see it: relations, or else the name of the main detector.
    pub fn kind_name(&self) -> &'static str {
        if self.relations.is_some() { relations::KIND } else { self.header.kind.name() }
    }

    /// The model's metadata.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the weights for a *warm start*, in which the training for a similar machine begins
    /// with this model's weights instead of random ones. See [`FitOptions::from`].
    ///
    /// # Errors
    /// This model is not an autoencoder, or its windows are not `length` rows of `fields` fields.
    pub fn weights_for(&self, fields: usize, length: usize) -> Result<Vec<f32>, ModelError> {
        let refusal = |what: String| ModelError::NoStart { id: self.header.id.clone(), what };
        let Some(part) = self.autoencoder_part() else {
            return Err(refusal(format!("it is a {}, not an autoencoder", self.kind_name())));
        };

        let trained_fields = self.header.fields.len();
        let trained_length = self.header.window.length;
        if trained_fields != fields || trained_length != length {
            return Err(refusal(format!(
                "it takes windows of {trained_length} rows of {trained_fields} fields, \
                 not of {length} of {fields}"
            )));
        }
        Ok(part.weights.clone())
    }

    /// How a warm start compared with a cold one, if this model's training tried both.
    pub fn start(&self) -> Option<Start> {
        if let Some(relations) = &self.relations {
            return relations.comparison();
        }
        // The autoencoder saves the comparison among its parameters.
        let part = self.autoencoder_part()?;
        serde_json::from_value(part.params["statistic"]["start"].clone()).ok()
    }

    /// The saved parameters and weights of the autoencoder, if the model has one.
    fn autoencoder_part(&self) -> Option<&Part> {
        self.header.parts.iter().find(|part| part.kind == Kind::Autoencoder)
    }

    /// The model's detectors, the main one first.
    pub fn detectors(&self) -> &[Box<dyn Detector>] {
        &self.detectors
    }

    /// Refuses a topic whose type or fields are not those of the training.
    ///
    /// # Errors
    /// [`ModelError::WrongType`], which names the type and fields of both model and topic.
    pub fn check_schema(&self, type_name: &str, fields: &[String]) -> Result<(), ModelError> {
        // The count is compared too: in a damaged file the hash may match although the detectors
        // take another number of fields.
        if fields.len() == self.header.fields.len()
            && fields_hash(type_name, fields) == self.header.schema
        {
            return Ok(());
        }
        Err(ModelError::WrongType {
            id: self.header.id.clone(),
            model_type: self.header.type_name.clone(),
            model_fields: self.header.fields.clone(),
            topic_type: type_name.into(),
            topic_fields: fields.to_vec(),
        })
    }
}

impl std::fmt::Debug for Model {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Model")
            .field("id", &self.header.id)
            .field("kind", &self.header.kind)
            .finish()
    }
}

/// The main detector, and the rule-based ones that cover its blind spots.
fn with_companions(kind: Kind) -> Vec<Kind> {
    match kind {
        Kind::Autoencoder | Kind::Pca => vec![kind, Kind::Drift, Kind::Flatline, Kind::Stale],
        Kind::Drift | Kind::Shock => vec![kind, Kind::Flatline, Kind::Stale],
        Kind::Flatline => vec![kind, Kind::Stale],
        Kind::Stale => vec![kind],
    }
}

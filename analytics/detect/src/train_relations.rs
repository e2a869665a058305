//! Trains a model of relations, which predicts each field from the others, from a recording.
//!
//! The *fleet* is the healthy rows of all series of a topic, by the series' names. A *base* is the
//! model of a similar machine that training starts from. A *trial* trains once more without some of
//! the rows, and tests on those.

use std::path::Path;

use tidewire_idl::TypeRegistry;
use tidewire_models::relations::{Fleet, KIND, MAX_FIELDS, Relations, TimedRow, Trial};
use tidewire_models::{Header, Kind, Model, ModelError, TrainingRange};
use tidewire_stream::{Extractor, WindowSpec, fields_hash};

use crate::fields::{growing_extractor, warn_left_out};
use crate::recording::Recording;
use crate::training_input::{read_healthy_rows, source_extractor};
use crate::{DetectError, TrainOptions, Trained};

/// A trained model of relations, and how it did in its trial.
#[derive(Debug)]
pub struct TrainedRelations {
    pub trained: Trained,
    /// `None` if there were too few rows to hold some back.
    pub trial: Option<Trial>,
}

/// Why a model of relations cannot be trained.
#[derive(Debug, thiserror::Error)]
pub enum TrainError {
    #[error(
        "{topic} has {fields} fields, and a model learns at most {MAX_FIELDS}: choose some with --field"
    )]
    TooManyFields { topic: String, fields: usize },
    #[error("{topic} has no value of {field} in the chosen range and points")]
    NoValue { topic: String, field: String },
    #[error(transparent)]
    Detect(#[from] DetectError),
    #[error(transparent)]
    Model(#[from] ModelError),
}

/// Trains on a topic or table, which is assumed to show normal operation. The kind and the windows
/// of the options do not apply. `progress` gets the share that is done.
///
/// # Errors
/// When the recording cannot be read, lacks the topic or its type, or holds too little of it.
pub fn learn_relations(
    dir: &Path,
    types: &TypeRegistry,
    options: &TrainOptions,
    progress: &mut dyn FnMut(f64),
) -> Result<TrainedRelations, TrainError> {
    let base = options.from.as_deref().map(Model::load).transpose()?;
    let mut recording = Recording::open(dir, types)?;
    let source = recording.find(&options.topic, None)?.clone();
    let topic = source.name();
    let wanted_fields = match &base {
        Some(base) if options.fields.is_empty() => &base.header().fields,
        _ => &options.fields,
    };
    let mut extractor =
        source_extractor(&mut recording, &source, wanted_fields, growing_extractor)?;

    let mut fleet = Fleet::new();
    let skipped =
        read_healthy_rows(&mut recording, source, &mut extractor, options, |key, row| {
            fleet.entry(key.name()).or_default().push((row.time, row.values));
        })?;
    warn_left_out(&topic, extractor.left_out());
    if fleet.is_empty() {
        return Err(DetectError::NothingToLearn { dir: dir.into(), topic, skipped }.into());
    }

    let fields = extractor.fields();
    if fields.len() > MAX_FIELDS {
        return Err(TrainError::TooManyFields { topic, fields: fields.len() });
    }
    // Rows from before a field first appeared are too short.
    for (_, row) in fleet.values_mut().flatten() {
        row.resize(fields.len(), f64::NAN);
    }
    keep_whole_series(&mut fleet, dir, &topic, fields)?;

    let base = base.as_ref().map(|base| relations_of(base, fields)).transpose()?;
    // The fit and the trial are each half of the progress.
    let relations = Relations::fit(&fleet, base, &options.fit, &mut |done| progress(done / 2.0))?;
    let trial = Trial::run(&fleet, base, &options.fit, &mut |done| progress(0.5 + done / 2.0))?;
    let model = Model::of_relations(header(options, topic, &extractor, &fleet), relations);
    Ok(TrainedRelations { trained: Trained { model, damaged: recording.damage.count() }, trial })
}

fn has_field(rows: &[TimedRow], field: usize) -> bool {
    rows.iter().any(|(_, row)| row[field].is_finite())
}

/// Leaves out the series that lack a field which others have.
fn keep_whole_series(
    fleet: &mut Fleet,
    dir: &Path,
    topic: &str,
    fields: &[String],
) -> Result<(), TrainError> {
    let present: Vec<usize> = (0..fields.len())
        .filter(|field| fleet.values().any(|rows| has_field(rows, *field)))
        .collect();
    if present.is_empty() {
        return Err(TrainError::NoValue { topic: topic.into(), field: fields.join(", ") });
    }

    let before = fleet.len();
    fleet.retain(|_, rows| present.iter().all(|field| has_field(rows, *field)));
    if fleet.is_empty() {
        return Err(DetectError::NoWholeRow {
            dir: dir.into(),
            table: topic.into(),
            fields: fields.to_vec(),
        }
        .into());
    }
    if fleet.len() < before {
        tracing::warn!(
            topic,
            "{} series lack a field, and are watched without their relations",
            before - fleet.len()
        );
    }
    Ok(())
}

/// The relations of a base model, if it has some and as many fields.
fn relations_of<'a>(base: &'a Model, fields: &[String]) -> Result<&'a Relations, ModelError> {
    let base_fields = &base.header().fields;
    let what = match base.relations() {
        Some(relations) if base_fields.len() == fields.len() => return Ok(relations),
        Some(_) => {
            format!("name as many fields as it has, in its order: {}", base_fields.join(", "))
        }
        None => format!("its kind is {}, not {KIND}", base.kind_name()),
    };
    Err(ModelError::NoStart { id: base.header().id.clone(), what })
}

fn header(options: &TrainOptions, topic: String, extractor: &Extractor, fleet: &Fleet) -> Header {
    let times = || fleet.values().flatten().map(|(time, _)| *time);
    let rows = times().count();
    Header {
        id: if options.id.is_empty() { format!("{topic}-{KIND}") } else { options.id.clone() },
        // `Kind` has no variant for relations, and such a model ignores this member.
        kind: Kind::Autoencoder,
        topic,
        type_name: extractor.type_name().into(),
        fields: extractor.fields().to_vec(),
        schema: fields_hash(extractor.type_name(), extractor.fields()),
        // The model looks at a row and the one before it.
        window: WindowSpec { length: 2, hop: 1, carry: true, ..WindowSpec::default() },
        training: TrainingRange {
            start: times().min().unwrap_or(0),
            end: times().max().unwrap_or(0),
            rows: rows as u64,
            windows: rows - fleet.len(),
            series: fleet.keys().cloned().collect(),
            loss: None,
        },
        parts: Vec::new(),
    }
}

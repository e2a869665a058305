//! Trains a model of relations, which predicts each field from the others, from a recording.
//!
//! The *fleet* is the healthy rows of all series of a topic, by the series' names. A *base* is the
//! model of a similar machine that training starts from. A *trial* trains once more without some of
//! the rows, and tests on those.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_idl::TypeRegistry;
use tidewire_models::relations::{
    Fleet, KIND, MAX_FIELDS, Pose, Relations, Subject, TimedRow, Trial,
};
use tidewire_models::{Header, Kind, Model, ModelError, TrainingRange};
use tidewire_stream::{SeriesKey, WindowSpec, fields_hash};

use crate::companion_values::joined_name;
use crate::fields::{growing_extractor, is_orientation, is_place, warn_left_out};
use crate::recording::Recording;
use crate::series_id::SeriesId;
use crate::train_companions;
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
    #[error(
        "no series of {topic} has the collection point and key of a machine on the first topic, so it \
         is not known which belong together: give both topics the same points or tags"
    )]
    UnmatchedMachines { topic: String },
    #[error("{topic} is named twice")]
    TopicTwice { topic: String },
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
    learn_relations_with(dir, types, options, &[], progress)
}

/// Works like [`learn_relations`], and predicts the topic from the `companions` too: other topics of
/// the same machines. A field of those is chosen as `TOPIC:FIELD`.
///
/// # Errors
/// It fails in the same cases, and when the series of a companion match no machine.
#[doc(hidden)]
pub fn learn_relations_with(
    dir: &Path,
    types: &TypeRegistry,
    options: &TrainOptions,
    companions: &[String],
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
    let (own_fields, companions) = divide_fields(&recording, &topic, wanted_fields, companions)?;
    let mut extractor = source_extractor(&mut recording, &source, &own_fields, growing_extractor)?;

    let mut machines: BTreeMap<SeriesId, Vec<TimedRow>> = BTreeMap::new();
    let skipped =
        read_healthy_rows(&mut recording, source, &mut extractor, options, |key, row| {
            let rows = machines.entry(SeriesId::new(&key.point, &key.group)).or_default();
            rows.push((row.time, row.values));
        })?;
    warn_left_out(&topic, extractor.left_out());
    if machines.is_empty() {
        return Err(DetectError::NothingToLearn { dir: dir.into(), topic, skipped }.into());
    }
    let mut fields = extractor.fields().to_vec();
    // Rows from before a field first appeared are too short.
    for (_, row) in machines.values_mut().flatten() {
        row.resize(fields.len(), f64::NAN);
    }

    let mut joined = Vec::new();
    for (name, wanted) in companions {
        let companion =
            train_companions::join(&mut recording, &name, &wanted, options, &mut machines)?;
        fields.extend(companion.fields.iter().map(|field| joined_name(&companion.topic, field)));
        joined.push(companion);
    }
    if fields.len() > MAX_FIELDS {
        return Err(TrainError::TooManyFields { topic, fields: fields.len() });
    }
    let mut fleet = Fleet::new();
    for (id, rows) in machines {
        fleet.insert(SeriesKey::new(&topic, &id.point, &id.group).name(), rows);
    }
    keep_whole_series(&mut fleet, dir, &topic, &fields)?;

    let base = base.as_ref().map(|base| relations_of(base, &fields)).transpose()?;
    let mut subject = Subject::new(extractor.fields(), joined);
    // A user who names the fields of a pose wants their relations, as with a commanded position.
    if options.fields.is_empty() {
        subject.set_pose(pose_among(&fields));
    }
    // The fit and the trial are each half of the progress.
    let relations =
        Relations::fit_subject(subject.clone(), &fleet, base, &options.fit, &mut |done| {
            progress(done / 2.0)
        })?;
    let trial = Trial::run_subject(&subject, &fleet, base, &options.fit, &mut |done| {
        progress(0.5 + done / 2.0)
    })?;
    let header = header(options, topic, extractor.type_name(), fields, &fleet);
    let model = Model::of_relations(header, relations);
    Ok(TrainedRelations { trained: Trained { model, damaged: recording.damage.count() }, trial })
}

fn pose_among(fields: &[String]) -> Pose {
    let select = |is_part: fn(&str) -> bool| {
        (0..fields.len()).filter(|field| is_part(&fields[*field])).collect()
    };
    Pose { place: select(is_place), orientation: select(is_orientation) }
}

/// A topic, and the fields that are chosen of it.
type ChosenFields = (String, Vec<String>);

/// Divides the wanted fields into those of the model's own `topic`, and those of each companion.
fn divide_fields(
    recording: &Recording<'_>,
    topic: &str,
    wanted: &[String],
    companions: &[String],
) -> Result<(Vec<String>, Vec<ChosenFields>), TrainError> {
    let mut own = wanted.to_vec();
    let mut chosen: Vec<ChosenFields> = Vec::new();
    for typed in companions {
        let name = recording.find(typed, None)?.name();
        if name == topic || chosen.iter().any(|(other, _)| *other == name) {
            return Err(TrainError::TopicTwice { topic: typed.clone() });
        }

        let prefixes = [joined_name(&name, ""), format!("{typed}:")];
        let mut fields = Vec::new();
        own.retain(|field| {
            let of_companion = prefixes.iter().find_map(|prefix| field.strip_prefix(prefix));
            fields.extend(of_companion.map(String::from));
            of_companion.is_none()
        });
        chosen.push((name, fields));
    }
    Ok((own, chosen))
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

fn header(
    options: &TrainOptions,
    topic: String,
    type_name: &str,
    fields: Vec<String>,
    fleet: &Fleet,
) -> Header {
    let times = || fleet.values().flatten().map(|(time, _)| *time);
    let rows = times().count();
    Header {
        id: if options.id.is_empty() { format!("{topic}-{KIND}") } else { options.id.clone() },
        // `Kind` has no variant for relations, and such a model ignores this member.
        kind: Kind::Autoencoder,
        topic,
        type_name: type_name.into(),
        schema: fields_hash(type_name, &fields),
        fields,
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

//! A *lane* runs one trained model on one topic, and reloads it when its file changes.
//!
//! There are two kinds of model, each with its own *runner*. A model of windows, such as an
//! autoencoder, scores stretches of rows. A model of relations scores row by row, beside the
//! detector that needs no training. Most methods of [`Lane`] pass the call on to its runner.
//!
//! A model of relations may read *companions*, further topics of the same machine. Each has a lane
//! of its own, whose rows the engine passes to the model's. The lanes of one model are its *parts*,
//! and part 0 is that of its own topic.

mod companion;
mod drift;
mod windowed;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use tidewire_idl::{Sample, TypeHandle};
use tidewire_models::Model;
use tidewire_models::relations::{Companion, Relations};
use tidewire_stream::{Extractor, StreamError};
use tidewire_types::event::Anomaly;

use crate::arrivals::{Arrivals, Delivery, InputState};
use crate::error::{DecodeError, EncodeError};
use crate::event::Detection;
use crate::incident::Evidence;
use crate::online::{CompanionRow, Near, OnlineDetector, WatchScope};
use crate::{DetectError, DetectOptions, DetectStats, ModelRef};
use companion::{CompanionReader, topic_beside};
use windowed::WindowDetector;

/// One model on one topic.
pub struct Lane {
    topic: String,
    ty: TypeHandle,
    options: DetectOptions,
    model: Arc<Model>,
    runner: ModelRunner,
    /// The runner for a reloaded model of the other kind. It takes over at the next tick, where the
    /// open events of the present one can be closed.
    successor: Option<ModelRunner>,
    /// The model's file, with its stamp and checksum when it was read.
    chosen: ModelRef,
    stamp: Option<FileStamp>,
    checksum: u32,
}

enum ModelRunner {
    Windows(Box<WindowDetector>),
    Relations(Box<OnlineDetector>),
    Companion(Box<CompanionReader>),
}

impl ModelRunner {
    fn new(
        topic: &str,
        ty: &TypeHandle,
        model: &Arc<Model>,
        options: &DetectOptions,
    ) -> Result<Self, DetectError> {
        let (own_fields, joined_fields) = model.header().fields.split_at(own_field_count(model));
        let mut extractor = Extractor::new(ty, Some(own_fields))?;
        model.check_schema(extractor.type_name(), &[extractor.fields(), joined_fields].concat())?;
        if model.relations().is_none() {
            let detector = WindowDetector::new(topic, model, extractor, options)?;
            return Ok(Self::Windows(detector.into()));
        }

        // The user is warned of the fields of a table that the model does not cover.
        extractor.list_other_fields();
        let mut detector = OnlineDetector::with_extractor(topic, ty.clone(), extractor, options);
        detector.set_model(model.clone());
        Ok(Self::Relations(detector.into()))
    }
}

fn own_field_count(model: &Model) -> usize {
    model.relations().map_or(model.header().fields.len(), Relations::own_fields)
}

fn companions_of(model: &Model) -> &[Companion] {
    model.relations().map_or(&[], Relations::companions)
}

/// Shows that a file has changed, without reading it.
#[derive(PartialEq)]
struct FileStamp {
    modified: SystemTime,
    length: u64,
}

impl FileStamp {
    fn of(file: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(file).ok()?;
        Some(Self { modified: metadata.modified().ok()?, length: metadata.len() })
    }
}

/// The CRC of a model file's bytes in reverse. Read forwards, all files that end with their own CRC
/// have the same CRC.
fn checksum(file: &Path) -> u32 {
    let mut bytes = std::fs::read(file).unwrap_or_default();
    bytes.reverse();
    crc32fast::hash(&bytes)
}

/// Reports a wrong type as such. Reading the model's fields from it would only say that one is
/// missing.
fn check_type(model: &Model, ty: &TypeHandle) -> Result<(), DetectError> {
    if ty.name == model.header().type_name {
        return Ok(());
    }
    let fields = match Extractor::new(ty, None) {
        Ok(extractor) => extractor.fields().to_vec(),
        // Line protocol rows carry their own field names.
        Err(StreamError::NoNumericField { .. }) => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    Ok(model.check_schema(&ty.name, &fields)?)
}

/// Looks up a type by the names of its topic and itself, in a recording or in the registry.
pub type FindType<'a> = dyn Fn(&str, &str) -> Option<TypeHandle> + 'a;

impl Lane {
    /// The number of lanes that a model needs.
    pub(crate) fn parts(chosen: &ModelRef) -> Result<usize, DetectError> {
        Ok(1 + companions_of(&Model::load(&chosen.file)?).len())
    }

    pub(crate) fn new(
        chosen: &ModelRef,
        part: usize,
        options: &DetectOptions,
        find: &FindType<'_>,
    ) -> Result<Self, DetectError> {
        // IMPORTANT: stamp before reading, so that a file replaced meanwhile is reloaded.
        let stamp = FileStamp::of(&chosen.file);
        let model = Arc::new(Model::load(&chosen.file)?);

        let header = model.header();
        let own_topic = chosen.topic.as_deref().unwrap_or(&header.topic);
        let companion = part.checked_sub(1).and_then(|index| companions_of(&model).get(index));
        let (topic, type_name) = match companion {
            Some(other) => (topic_beside(&header.topic, own_topic, &other.topic), &other.type_name),
            None => (own_topic.to_owned(), &header.type_name),
        };
        let ty = find(&topic, type_name).ok_or_else(|| DetectError::UnknownType {
            topic: topic.clone(),
            type_name: type_name.clone(),
        })?;

        let runner = match companion {
            Some(other) => {
                ModelRunner::Companion(CompanionReader::new(part - 1, other, &ty)?.into())
            }
            None => {
                check_type(&model, &ty)?;
                ModelRunner::new(&topic, &ty, &model, options)?
            }
        };
        Ok(Self {
            topic,
            runner,
            successor: None,
            ty,
            options: options.clone(),
            model: model.clone(),
            chosen: chosen.clone(),
            stamp,
            checksum: checksum(&chosen.file),
        })
    }

    /// Reloads the model if its file has changed. If the new one does not fit, the old one stays.
    pub(crate) fn refresh(&mut self, stats: &DetectStats) {
        let stamp = FileStamp::of(&self.chosen.file);
        if self.is_companion() || stamp.is_none() || stamp == self.stamp {
            return;
        }
        // A file that fails is not tried again until it changes once more.
        self.stamp = stamp;

        let file = self.chosen.file.clone();
        match self.reload(stats) {
            Ok(()) => {
                self.checksum = checksum(&file);
                let model = &self.model().header().id;
                tracing::info!(file = %file.display(), model, "model reloaded");
                stats.swapped.fetch_add(1, Relaxed);
            }
            Err(error) => {
                tracing::warn!(file = %file.display(), %error, "the file has changed, but the previous model stays in use")
            }
        }
    }

    /// Swaps in the model that the file has now. The series and their open events are kept if the
    /// same runner suits it.
    fn reload(&mut self, stats: &DetectStats) -> Result<(), DetectError> {
        let model = Arc::new(Model::load(&self.chosen.file)?);
        model.check_schema(&self.ty.name, &self.model.header().fields)?;

        self.successor = None;
        match (&mut self.runner, model.relations()) {
            (ModelRunner::Windows(detector), None) => detector.swap(model.clone(), stats)?,
            (ModelRunner::Relations(detector), Some(_)) => detector.set_model(model.clone()),
            _ => {
                self.successor =
                    Some(ModelRunner::new(&self.topic, &self.ty, &model, &self.options)?)
            }
        }
        self.model = model;
        Ok(())
    }

    pub(crate) fn is_companion(&self) -> bool {
        matches!(self.runner, ModelRunner::Companion(_))
    }

    /// The fields that it reads of its topic.
    pub(crate) fn fields(&self) -> &[String] {
        match &self.runner {
            ModelRunner::Companion(reader) => reader.extractor.fields(),
            _ => &self.model.header().fields[..own_field_count(&self.model)],
        }
    }

    /// The detector of a model of relations.
    pub(crate) fn online(&mut self) -> Option<&mut OnlineDetector> {
        match &mut self.runner {
            ModelRunner::Relations(detector) => Some(detector),
            _ => None,
        }
    }

    /// Whether both are lanes of one model.
    pub(crate) fn is_part_with(&self, other: &Self) -> bool {
        self.chosen == other.chosen
    }

    /// Lets the runner of a swapped model take over, if there is one.
    pub(crate) fn hand_over(
        &mut self,
        now: i64,
        scope: &mut WatchScope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        let Some(successor) = self.successor.take() else { return Ok(()) };
        self.finish(now, stats, out)?;
        match std::mem::replace(&mut self.runner, successor) {
            ModelRunner::Windows(mut detector) => detector.forget_drifts(stats),
            ModelRunner::Relations(detector) => detector.release(scope, stats),
            ModelRunner::Companion(_) => {}
        }
        Ok(())
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    pub fn ty(&self) -> &TypeHandle {
        &self.ty
    }

    pub fn model(&self) -> &Arc<Model> {
        &self.model
    }

    /// The values of an open or just closed event, beside the most similar earlier ones.
    pub(crate) fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        match &self.runner {
            ModelRunner::Windows(detector) => detector.near(anomaly),
            ModelRunner::Relations(detector) => detector.near(anomaly).cloned(),
            ModelRunner::Companion(_) => None,
        }
    }

    /// The highest event time of a sample, as it counts for a collection point.
    pub(crate) fn newest(&self, point: &str) -> i64 {
        match &self.runner {
            ModelRunner::Windows(detector) => detector.newest(),
            ModelRunner::Relations(detector) => detector.newest(point),
            // It reports nothing, so no incident has to wait for it.
            ModelRunner::Companion(_) => i64::MAX,
        }
    }

    /// What each field has contributed to an open or just closed event.
    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        match &self.runner {
            ModelRunner::Windows(detector) => detector.evidence(anomaly),
            ModelRunner::Relations(detector) => detector.evidence(anomaly),
            ModelRunner::Companion(_) => None,
        }
    }

    /// The arrivals of each series, with its collection point.
    pub(crate) fn arrivals(&mut self) -> Box<dyn Iterator<Item = (&str, &mut Arrivals)> + '_> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => Box::new(detector.arrivals()),
            ModelRunner::Relations(detector) => Box::new(detector.arrivals()),
            ModelRunner::Companion(_) => Box::new(std::iter::empty()),
        }
    }

    /// Takes a sample. That of a companion is returned, for the lane of its model.
    pub(crate) fn push(
        &mut self,
        sample: &Sample,
        delivery: Delivery,
        scope: &mut WatchScope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Option<CompanionRow> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => detector.push(sample, delivery, scope, stats, out),
            ModelRunner::Relations(detector) => detector.push(sample, delivery, scope, stats, out),
            ModelRunner::Companion(reader) => return reader.read(sample),
        }
        None
    }

    /// Scores the windows that wait. Rows wait for a full batch, or for a tick.
    pub(crate) fn score(
        &mut self,
        clock: &dyn Fn() -> i64,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => detector.score(clock, stats, out),
            ModelRunner::Relations(_) | ModelRunner::Companion(_) => Ok(()),
        }
    }

    /// Scores what has waited long enough, reports silent series, and closes calm events.
    pub(crate) fn tick(
        &mut self,
        now: i64,
        input: InputState,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => detector.tick(now, input, stats, out),
            ModelRunner::Relations(detector) => {
                detector.tick(now, input, out);
                detector.count_unfit(stats);
                Ok(())
            }
            ModelRunner::Companion(_) => Ok(()),
        }
    }

    /// The stream has ended: scores what is left and closes every event.
    pub(crate) fn finish(
        &mut self,
        now: i64,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => detector.finish(now, stats, out),
            ModelRunner::Relations(detector) => {
                detector.finish(now, out);
                Ok(())
            }
            ModelRunner::Companion(_) => Ok(()),
        }
    }

    /// Saved series fit only a lane with the same fingerprint.
    pub(crate) fn fingerprint(&self) -> String {
        let model = format!("model {} {:08x}", self.model.header().id, self.checksum);
        match &self.runner {
            ModelRunner::Windows(_) => model,
            ModelRunner::Relations(detector) => format!("{model} {}", detector.fingerprint()),
            ModelRunner::Companion(_) => format!("{model} companion"),
        }
    }

    /// Serialises what has been learned since training.
    pub(crate) fn save(&mut self, out: &mut Vec<Detection>) -> Result<Vec<u8>, EncodeError> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => detector.save(),
            ModelRunner::Relations(detector) => detector.save(out),
            ModelRunner::Companion(_) => Ok(Vec::new()),
        }
    }

    pub(crate) fn restore(
        &mut self,
        saved: &[u8],
        scope: &mut WatchScope,
    ) -> Result<(), DecodeError> {
        match &mut self.runner {
            ModelRunner::Windows(detector) => detector.restore(saved),
            ModelRunner::Relations(detector) => detector.restore(saved, scope),
            ModelRunner::Companion(_) => Ok(()),
        }
    }
}

//! Runs one trained model on one topic, and reloads it when its file changes.

mod windowed;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use tidewire_idl::{Sample, TypeHandle};
use tidewire_models::Model;
use tidewire_stream::{Extractor, StreamError};
use tidewire_types::event::Anomaly;

use crate::arrivals::{Arrivals, Delivery, InputState};
use crate::event::Detection;
use crate::incident::Evidence;
use crate::online::{Near, OnlineDetector, Scope};
use crate::{DetectError, DetectOptions, DetectStats, ModelRef};
use windowed::WindowDetector;

/// One model on one topic.
pub struct Lane {
    topic: String,
    ty: TypeHandle,
    options: DetectOptions,
    model: Arc<Model>,
    runner: Runner,
    /// It takes over at the next tick, which can close the events of the present one.
    successor: Option<Runner>,
    /// The model's file, with its stamp and checksum when it was read.
    file: PathBuf,
    stamp: Stamp,
    checksum: u32,
}

enum Runner {
    Windows(Box<WindowDetector>),
    /// A model of relations, beside the detector without training.
    Rows(Box<OnlineDetector>),
}

impl Runner {
    fn new(
        topic: &str,
        ty: &TypeHandle,
        model: &Arc<Model>,
        options: &DetectOptions,
    ) -> Result<Self, DetectError> {
        let mut extractor = Extractor::new(ty, Some(&model.header().fields))?;
        model.check_schema(extractor.type_name(), extractor.fields())?;
        if model.relations().is_none() {
            return Ok(Self::Windows(
                WindowDetector::new(topic, model, extractor, options)?.into(),
            ));
        }
        extractor.list_other_fields();
        let mut rows = OnlineDetector::reading(topic, ty.clone(), extractor, options);
        rows.set_model(model.clone());
        Ok(Self::Rows(rows.into()))
    }
}

/// A file's modification time and length.
type Stamp = Option<(SystemTime, u64)>;

fn stamp(file: &Path) -> Stamp {
    let known = std::fs::metadata(file).ok()?;
    Some((known.modified().ok()?, known.len()))
}

/// Of the bytes in reverse: all files that end with their own CRC have the same CRC.
fn checksum(file: &Path) -> u32 {
    let mut bytes = std::fs::read(file).unwrap_or_default();
    bytes.reverse();
    crc32fast::hash(&bytes)
}

/// Looks up a type, in a recording's own catalogue or in the registry.
pub type FindType<'a> = dyn Fn(&str, &str) -> Option<TypeHandle> + 'a;

impl Lane {
    pub(crate) fn new(
        chosen: &ModelRef,
        options: &DetectOptions,
        find: &FindType<'_>,
    ) -> Result<Self, DetectError> {
        // IMPORTANT: stamp before reading, so that a file replaced meanwhile is reloaded.
        let stamp = stamp(&chosen.file);
        let model = Arc::new(Model::load(&chosen.file)?);
        let header = model.header();
        let topic = chosen.topic.as_deref().unwrap_or(&header.topic);
        let ty = find(topic, &header.type_name).ok_or_else(|| DetectError::UnknownType {
            topic: topic.into(),
            type_name: header.type_name.clone(),
        })?;
        // Report a wrong type as such, before its missing fields.
        if ty.name != header.type_name {
            let fields = match Extractor::new(&ty, None) {
                Ok(all) => all.fields().to_vec(),
                // Line protocol rows carry their own field names.
                Err(StreamError::NoNumericField { .. }) => Vec::new(),
                Err(error) => return Err(error.into()),
            };
            model.check_schema(&ty.name, &fields)?;
        }
        Ok(Self {
            topic: topic.into(),
            runner: Runner::new(topic, &ty, &model, options)?,
            successor: None,
            ty,
            options: options.clone(),
            model: model.clone(),
            file: chosen.file.clone(),
            stamp,
            checksum: checksum(&chosen.file),
        })
    }

    /// Reloads the model if its file has changed. If the new one does not fit, the old one stays.
    pub(crate) fn refresh(&mut self, stats: &DetectStats) {
        let changed = stamp(&self.file);
        if changed.is_none() || changed == self.stamp {
            return;
        }
        self.stamp = changed;
        let file = self.file.clone();
        let new = Model::load(&file).and_then(|model| {
            model.check_schema(&self.ty.name, &self.model().header().fields)?;
            Ok(model)
        });
        match new.map_err(DetectError::from).and_then(|model| self.swap(model)) {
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

    /// Swaps in another model. The series and their open events are kept if the same runner suits it.
    fn swap(&mut self, model: Model) -> Result<(), DetectError> {
        let model = Arc::new(model);
        self.successor = None;
        match (&mut self.runner, model.relations()) {
            (Runner::Windows(windows), None) => windows.swap(model.clone())?,
            (Runner::Rows(rows), Some(_)) => rows.set_model(model.clone()),
            _ => self.successor = Some(Runner::new(&self.topic, &self.ty, &model, &self.options)?),
        }
        self.model = model;
        Ok(())
    }

    /// Lets the runner of a swapped model take over, if there is one.
    pub(crate) fn hand_over(
        &mut self,
        now: i64,
        scope: &mut Scope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        let Some(successor) = self.successor.take() else { return Ok(()) };
        self.finish(now, stats, out)?;
        if let Runner::Rows(rows) = std::mem::replace(&mut self.runner, successor) {
            rows.release(scope, stats);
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

    pub(crate) fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        match &self.runner {
            Runner::Windows(windows) => windows.near(anomaly),
            Runner::Rows(rows) => rows.near(anomaly).cloned(),
        }
    }

    pub(crate) fn newest(&self) -> i64 {
        match &self.runner {
            Runner::Windows(windows) => windows.newest(),
            Runner::Rows(rows) => rows.newest(),
        }
    }

    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        match &self.runner {
            Runner::Windows(windows) => windows.evidence(anomaly),
            Runner::Rows(rows) => rows.evidence(anomaly),
        }
    }

    /// The arrivals of each series, with its collection point.
    pub(crate) fn arrivals(&mut self) -> Box<dyn Iterator<Item = (&str, &mut Arrivals)> + '_> {
        match &mut self.runner {
            Runner::Windows(windows) => Box::new(windows.arrivals()),
            Runner::Rows(rows) => Box::new(rows.arrivals()),
        }
    }

    pub(crate) fn push(
        &mut self,
        sample: &Sample,
        delivery: Delivery,
        scope: &mut Scope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        match &mut self.runner {
            Runner::Windows(windows) => windows.push(sample, delivery, scope, stats, out),
            Runner::Rows(rows) => rows.push(sample, delivery, scope, stats, out),
        }
    }

    /// Scores the windows that wait. Rows wait for a full batch, or for a tick.
    pub(crate) fn score(
        &mut self,
        clock: &dyn Fn() -> i64,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        match &mut self.runner {
            Runner::Windows(windows) => windows.score(clock, stats, out),
            Runner::Rows(_) => Ok(()),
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
            Runner::Windows(windows) => windows.tick(now, input, stats, out),
            Runner::Rows(rows) => {
                rows.tick(now, input, out);
                rows.count_unfit(stats);
                Ok(())
            }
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
            Runner::Windows(windows) => windows.finish(now, stats, out),
            Runner::Rows(rows) => {
                rows.finish(now, out);
                Ok(())
            }
        }
    }

    /// Saved series fit only a lane with the same fingerprint.
    pub(crate) fn fingerprint(&self) -> String {
        let model = format!("model {} {:08x}", self.model.header().id, self.checksum);
        match &self.runner {
            Runner::Windows(_) => model,
            Runner::Rows(rows) => format!("{model} {}", rows.fingerprint()),
        }
    }

    /// What has been learned since training.
    pub(crate) fn save(&mut self, out: &mut Vec<Detection>) -> postcard::Result<Vec<u8>> {
        match &mut self.runner {
            Runner::Windows(windows) => windows.save(),
            Runner::Rows(rows) => rows.save(out),
        }
    }

    pub(crate) fn restore(&mut self, saved: &[u8], scope: &mut Scope) -> postcard::Result<()> {
        match &mut self.runner {
            Runner::Windows(windows) => windows.restore(saved),
            Runner::Rows(rows) => rows.restore(saved, scope),
        }
    }
}

//! Detection over a recording.
//!
//! A scan feeds the recorded samples, in time order, to the same [`Engine`] that runs live. The
//! newest source time stands in for the host's clock. A *source* is a recorded topic or table, and
//! a *lane* of the engine runs one model on one source.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::{Sample, TypeRegistry};
use tidewire_replay::{Selection, Source};

use crate::arrivals::InputState;
use crate::engine::Engine;
use crate::event::Detection;
use crate::incident::{Incidents, Notice};
use crate::online::{Near, OnlineDetector};
use crate::recording::Recording;
use crate::{DetectError, DetectOptions, DetectStats};

/// How often staleness is checked, in event time.
const STALENESS_CHECK_NS: i64 = 50_000_000;

/// Samples between two scoring passes: enough to score in batches.
const BATCH_SAMPLES: usize = 4096;

/// Runs the models over their topics and tables in a recording, between `start` and `end` (source
/// time, ns), and passes every detection to `found`, in order.
///
/// Damaged parts are skipped: a warning names each, and `stats` counts them.
///
/// # Errors
/// When the recording cannot be read, lacks a topic or table, or a model does not fit.
pub fn scan(
    dir: &Path,
    types: &TypeRegistry,
    options: &DetectOptions,
    (start, end): (Option<i64>, Option<i64>),
    stats: &Arc<DetectStats>,
    mut found: impl FnMut(Detection),
) -> Result<(), DetectError> {
    scan_explained(dir, types, options, (start, end), stats, |detection, _| found(detection))
}

/// Like [`scan`], and also passes the most anomalous subsequence of each detection.
///
/// # Errors
/// It fails in the same cases as [`scan`].
pub fn scan_explained(
    dir: &Path,
    types: &TypeRegistry,
    options: &DetectOptions,
    (start, end): (Option<i64>, Option<i64>),
    stats: &Arc<DetectStats>,
    mut found: impl FnMut(Detection, Option<&Near>),
) -> Result<(), DetectError> {
    let incidents = &mut Incidents::default();
    scan_incidents(dir, types, options, (start, end), stats, incidents, |notice| {
        if let Notice::Anomaly { detection, near, .. } = notice {
            found(detection, near.as_ref());
        }
    })
}

/// Like [`scan`], and adds the anomalies to `incidents`, whose notices go to `report`.
///
/// # Errors
/// It fails in the same cases as [`scan`].
pub fn scan_incidents(
    dir: &Path,
    types: &TypeRegistry,
    options: &DetectOptions,
    (start, end): (Option<i64>, Option<i64>),
    stats: &Arc<DetectStats>,
    incidents: &mut Incidents,
    mut report: impl FnMut(Notice),
) -> Result<(), DetectError> {
    let mut recording = Recording::open(dir, types)?;
    let mut engine = load_models(&recording, options, stats)?;
    let (sources, consumers) =
        connect_sources(&mut recording, &mut engine, options)?.into_iter().unzip();
    let selection = Selection { sources, points: None, start, end };

    let mut scan = RecordingScan {
        engine,
        consumers,
        detections: Vec::new(),
        now: i64::MIN,
        last_tick: i64::MIN,
        unscored_samples: 0,
    };
    for item in recording.samples(&selection)? {
        match item {
            Ok((source, sample)) => {
                scan.push(source, &sample, incidents)?;
                incidents.take_notices().for_each(&mut report);
            }
            Err(error) => recording.damage.report(&error),
        }
    }

    scan.finish(incidents)?;
    incidents.take_notices().for_each(report);
    stats.damaged.store(recording.damage.count(), Relaxed);
    Ok(())
}

fn load_models(
    recording: &Recording<'_>,
    options: &DetectOptions,
    stats: &Arc<DetectStats>,
) -> Result<Engine, DetectError> {
    let find_type = |topic: &str, type_name: &str| recording.type_of(topic, type_name);
    let engine = Engine::new(options, &find_type, stats.clone());
    if let Err(DetectError::UnknownType { topic, type_name }) = &engine {
        // If the type is unknown because the topic is missing, that is the error to report.
        recording.find(topic, Some(type_name))?;
    }
    engine
}

/// The parts of the engine that get the samples of one source, by their indexes.
enum SourceConsumer {
    Lanes(Vec<usize>),
    Untrained(usize),
}

/// Finds the source of each lane, and adds the sources that are watched without a model.
fn connect_sources(
    recording: &mut Recording<'_>,
    engine: &mut Engine,
    options: &DetectOptions,
) -> Result<Vec<(Source, SourceConsumer)>, DetectError> {
    let mut connections = Vec::new();
    for (index, lane) in engine.lanes().iter().enumerate() {
        let source = recording.find(lane.topic(), Some(&lane.ty().name))?.clone();
        if let Source::Table(table) = &source {
            // This fails if the table lacks one of the model's fields.
            recording.table_fields(table, lane.fields())?;
        }
        match connections.iter_mut().find(|(known, _)| *known == source) {
            Some((_, SourceConsumer::Lanes(lanes))) => lanes.push(index),
            _ => connections.push((source, SourceConsumer::Lanes(vec![index]))),
        }
    }

    let open = |name: &str, ty, fields: &[String]| OnlineDetector::new(name, ty, fields, options);
    for (source, detector) in recording.open_matching(&options.topics, &options.fields, open)? {
        connections.push((source, SourceConsumer::Untrained(engine.fresh().len())));
        engine.watch(detector);
    }
    Ok(connections)
}

/// Drives the engine by the times of the samples.
struct RecordingScan {
    engine: Engine,
    /// The consumer of each source.
    consumers: Vec<SourceConsumer>,
    /// Detections that are not in their incidents yet.
    detections: Vec<Detection>,
    /// The newest source time.
    now: i64,
    last_tick: i64,
    unscored_samples: usize,
}

impl RecordingScan {
    fn push(
        &mut self,
        source: usize,
        sample: &Sample,
        incidents: &mut Incidents,
    ) -> Result<(), DetectError> {
        self.now = self.now.max(sample.info.source_time);
        if self.now.saturating_sub(self.last_tick) >= STALENESS_CHECK_NS {
            self.tick()?;
            self.engine.report(&mut self.detections, incidents);
            self.engine.end_past_incidents(incidents, &|_| InputState::Complete);
            self.engine.learn_accepted(incidents);
        }

        match &self.consumers[source] {
            SourceConsumer::Lanes(lanes) => {
                for lane in lanes {
                    self.engine.push(*lane, sample, self.now, &mut self.detections);
                }
            }
            SourceConsumer::Untrained(index) => {
                self.engine.push_fresh(*index, sample, self.now, &mut self.detections);
            }
        }

        self.unscored_samples += 1;
        if self.unscored_samples >= BATCH_SAMPLES {
            self.engine.score(&|| self.now, &mut self.detections)?;
            self.unscored_samples = 0;
        }
        self.engine.report(&mut self.detections, incidents);
        Ok(())
    }

    /// Scores what waits, and looks for silent series. Every source counts as having a writer.
    fn tick(&mut self) -> Result<(), DetectError> {
        self.last_tick = self.now;
        self.unscored_samples = 0;
        self.engine.tick(self.now, &|_| true, &mut self.detections)
    }

    /// Closes all anomalies, and ends all incidents.
    fn finish(&mut self, incidents: &mut Incidents) -> Result<(), DetectError> {
        let has_had_samples = self.now > i64::MIN;
        if has_had_samples {
            self.tick()?;
            self.engine.finish(self.now, &mut self.detections)?;
        }
        self.engine.report(&mut self.detections, incidents);
        self.engine.end_past_incidents(incidents, &|_| InputState::Gone);
        Ok(())
    }
}

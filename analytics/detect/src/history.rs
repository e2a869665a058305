//! Detection over a recording.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::TypeRegistry;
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
/// As [`scan`].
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
/// As [`scan`].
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
    let find = |topic: &str, type_name: &str| recording.type_of(topic, type_name);
    let mut engine = match Engine::new(options, &find, stats.clone()) {
        // A missing topic has no type either.
        Err(DetectError::UnknownType { topic, type_name }) => {
            recording.find(&topic, Some(&type_name))?;
            return Err(DetectError::UnknownType { topic, type_name });
        }
        engine => engine?,
    };
    let mut sources: Vec<Source> = Vec::new();
    let mut lanes_of: Vec<Vec<usize>> = Vec::new();
    for (at, lane) in engine.lanes().iter().enumerate() {
        let header = lane.model().header();
        let source = recording.find(lane.topic(), Some(&header.type_name))?.clone();
        if let Source::Table(table) = &source {
            recording.fields(table, &header.fields)?;
        }
        match sources.iter().position(|known| *known == source) {
            Some(known) => lanes_of[known].push(at),
            None => {
                sources.push(source);
                lanes_of.push(vec![at]);
            }
        }
    }
    let trained = sources.len();
    let open = |name: &str, ty, fields: &[String]| OnlineDetector::new(name, ty, fields, options);
    for (source, fresh) in recording.chosen(&options.topics, &options.fields, open)? {
        engine.watch(fresh);
        sources.push(source);
    }
    let selection = Selection { sources, points: None, start, end };
    let mut out = Vec::new();
    let (mut now, mut ticked, mut gathered) = (i64::MIN, i64::MIN, 0);
    for item in recording.samples(&selection)? {
        let (source, sample) = match item {
            Ok(item) => item,
            Err(error) => {
                recording.damage.report(&error);
                continue;
            }
        };
        now = now.max(sample.info.source_time);
        if now.saturating_sub(ticked) >= STALENESS_CHECK_NS {
            engine.tick(now, &|_| true, &mut out)?;
            engine.report(&mut out, incidents);
            engine.advance(incidents, &|_| InputState::Complete);
            (ticked, gathered) = (now, 0);
        }
        match source.checked_sub(trained) {
            Some(fresh) => engine.push_fresh(fresh, &sample, now, &mut out),
            None => {
                lanes_of[source].iter().for_each(|lane| engine.push(*lane, &sample, now, &mut out))
            }
        }
        gathered += 1;
        if gathered >= BATCH_SAMPLES {
            engine.score(&|| now, &mut out)?;
            gathered = 0;
        }
        engine.report(&mut out, incidents);
        incidents.notices().for_each(&mut report);
    }
    if now > i64::MIN {
        engine.tick(now, &|_| true, &mut out)?;
        engine.finish(now, &mut out)?;
    }
    engine.report(&mut out, incidents);
    engine.advance(incidents, &|_| InputState::Gone);
    incidents.notices().for_each(report);
    stats.damaged.store(recording.damage.count(), Relaxed);
    Ok(())
}

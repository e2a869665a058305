//! The detector node: runs models on live topics, and publishes anomalies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tidewire_bus::latency::{Stage, Stopwatch};
use tidewire_bus::{Participant, RawReader, RawTopic, Writer, now_ns};
use tidewire_idl::{KeyReader, Sample, TypeRegistry};
use tidewire_qos::{History, Qos};
use tidewire_types::event::Anomaly;

use crate::discovery::Discovery;
use crate::engine::Engine;
use crate::event::Detection;
use crate::online::{Near, OnlineDetector};
use crate::{DetectError, DetectOptions, DetectStats};

/// How often staleness and the stop flag are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Ticks between two checks for changed model files.
const RELOAD_TICKS: u64 = 10;

/// Samples taken from one reader before the next reader is served.
const MAX_SAMPLES_PER_TURN: usize = 1024;

/// Runs until `stop` is set: takes the models' topics from the bus and publishes [`Anomaly`]
/// samples, two for each event (when it opens and, with its final range and peak, when it closes).
///
/// Reads best-effort, so that a slow detector never blocks a writer; `stats` counts lost samples.
///
/// # Errors
/// When a model cannot be loaded or does not fit its topic, or the bus refuses an endpoint.
pub fn run(
    participant: &Participant,
    types: &TypeRegistry,
    options: &DetectOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
) -> Result<(), DetectError> {
    run_explained(participant, types, options, stop, stats, |_, _| {})
}

/// Like [`run`], and passes each detection with its most anomalous subsequence to the callback
/// before publishing it.
///
/// # Errors
/// As [`run`].
pub fn run_explained(
    participant: &Participant,
    types: &TypeRegistry,
    options: &DetectOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    mut on_detection: impl FnMut(&Detection, Option<&Near>),
) -> Result<(), DetectError> {
    let mut engine = Engine::new(options, &|_, type_name| types.get(type_name), stats.clone())?;
    let profile = options.qos.as_deref().map(|spec| {
        tidewire_qos::load(spec)
            .map_err(|source| DetectError::Qos { spec: spec.to_owned(), source })
    });
    let profile = profile.transpose()?;
    let out = profile.as_ref().map_or_else(Qos::event, |p| p.writer_qos(&options.output));
    let writer = participant.writer::<Anomaly>(&options.output, &out)?;
    let history = History::KeepLast(options.depth);
    let mut readers: Vec<RawReader> = Vec::new();
    for lane in engine.lanes() {
        let keyed = KeyReader::new(lane.ty()).is_some();
        let topic = RawTopic::new(lane.topic(), lane.ty().name.clone(), keyed);
        let qos = match &profile {
            Some(profile) => profile.reader_qos(lane.topic()),
            None => Qos { history, ..Qos::sensor_data() },
        };
        readers.push(participant.raw_reader_of(&topic, lane.ty(), &qos)?);
        let model = &lane.model().header().id;
        tracing::info!(topic = lane.topic(), model, "detecting");
    }
    let mut search = Discovery::new(&options.topics, options.depth, types, profile.as_ref());
    let mut fresh: Vec<RawReader> = Vec::new();
    let mut samples: Vec<Sample> = Vec::with_capacity(MAX_SAMPLES_PER_TURN);
    let mut out: Vec<Detection> = Vec::new();
    let (mut next_tick, mut ticks) = (Instant::now() + POLL_INTERVAL, 0u64);
    let stopwatch = Stopwatch::new(Stage::Work, "");
    while !stop.load(Relaxed) {
        let (epoch, begun) = (participant.epoch(), now_ns());
        let mut taken = 0;
        for (lane, reader) in readers.iter().enumerate() {
            taken += reader.take_into(&mut samples, MAX_SAMPLES_PER_TURN);
            let now = now_ns();
            for sample in samples.drain(..) {
                engine.push(lane, &sample, now, &mut out);
            }
        }
        for (topic, reader) in fresh.iter().enumerate() {
            taken += reader.take_into(&mut samples, MAX_SAMPLES_PER_TURN);
            let now = now_ns();
            for sample in samples.drain(..) {
                engine.push_fresh(topic, &sample, now, &mut out);
            }
        }
        engine.score(&now_ns, &mut out)?;
        if let Some(stopwatch) = &stopwatch {
            stopwatch.note(now_ns() - begun, taken as u64);
        }
        if Instant::now() >= next_tick {
            next_tick = Instant::now() + POLL_INTERVAL;
            let all = readers.iter().chain(&fresh);
            let matched: Vec<bool> = all.map(|r| r.matched_writers() > 0).collect();
            engine.tick(now_ns(), &|lane| matched[lane], &mut out)?;
            ticks += 1;
            if ticks % RELOAD_TICKS == 0 {
                engine.refresh();
            }
            let open = |topic: &str, ty| OnlineDetector::new(topic, ty, &options.fields, options);
            for (topic, reader) in search.poll(participant, open)? {
                engine.watch(topic);
                fresh.push(reader);
            }
            let all = readers.iter().chain(&fresh);
            stats.lost.store(all.map(RawReader::lost).sum(), Relaxed);
        }
        out.iter().for_each(|found| on_detection(found, engine.near(&found.anomaly).as_ref()));
        publish(&writer, &mut out, stats);
        if taken == 0 {
            let wait = next_tick.saturating_duration_since(Instant::now()).min(POLL_INTERVAL);
            participant.wait_since(epoch, wait);
        }
    }
    engine.finish(now_ns(), &mut out)?;
    out.iter().for_each(|found| on_detection(found, engine.near(&found.anomaly).as_ref()));
    publish(&writer, &mut out, stats);
    Ok(())
}

/// A full writer must not block detection: samples that it refuses are only counted.
fn publish(writer: &Writer<Anomaly>, out: &mut Vec<Detection>, stats: &DetectStats) {
    for detection in out.drain(..) {
        tracing::info!(phase = ?detection.phase, anomaly = ?detection.anomaly, "anomaly");
        if let Err(error) = writer.write(&detection.anomaly) {
            stats.unpublished.fetch_add(1, Relaxed);
            tracing::warn!(%error, "anomaly not published");
        }
    }
}

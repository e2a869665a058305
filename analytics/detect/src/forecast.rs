//! Forecasts of live or recorded topics.

use std::collections::{HashSet, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tidewire_bus::{Participant, RawReader, now_ns};
use tidewire_forecast::{GridForecast, GridForecaster, Prediction, Pretrained, Zone};
use tidewire_idl::TypeRegistry;
use tidewire_qos::Qos;
use tidewire_replay::Selection;
use tidewire_types::event::Forecast;

use crate::discovery::Discovery;
use crate::forecast_series::{Forecasters, Key, Recent, Rows, Topic};
use crate::recording::Recording;
use crate::{DetectError, DetectStats};

/// How often the stop flag is checked and new topics are looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Samples taken from one reader before the next reader is served.
const MAX_SAMPLES_PER_TURN: usize = 1024;

/// Live, a pretrained model gets one part in this many of the time, and may be this far ahead of that.
const MODEL_TIME_DIVISOR: u32 = 4;
const MODEL_TIME_CREDIT: Duration = Duration::from_secs(2);

/// Live, the fields in one run of a pretrained model, and the backtests that it keeps current.
const MODEL_FIELDS_PER_TURN: usize = 16;
const LIVE_MODEL_BACKTESTS: usize = 2;

/// The steps of a series that [`recorded_series`] returns.
const MAX_SERIES_STEPS: usize = 100_000;

/// What to forecast.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ForecastNodeOptions {
    /// Topics, or patterns such as `*`.
    pub topics: Vec<String>,
    /// Only these fields; empty: every numeric one.
    pub fields: Vec<String>,
    /// The forecast horizon, in values.
    pub steps: usize,
    /// Faster samples are averaged into one value per this many ms.
    pub every_ms: i64,
    /// Topic that the forecasts go to.
    pub output: String,
    /// History depth of each reader; beyond it the oldest samples are dropped.
    pub depth: u32,
}

impl Default for ForecastNodeOptions {
    fn default() -> Self {
        let (topics, fields) = (Vec::new(), Vec::new());
        Self { topics, fields, steps: 24, every_ms: 1000, output: "forecast".into(), depth: 4096 }
    }
}

/// How to forecast. The default is UTC, without a model.
#[derive(Clone, Debug, Default)]
pub struct ForecastSetup {
    /// The time zone of the daily and weekly seasons.
    pub zone: Zone,
    /// A pretrained model that competes with the built-in methods.
    pub model: Option<Arc<dyn Pretrained>>,
}

/// A field of a recorded series on its time grid.
#[derive(Clone, Debug, PartialEq)]
pub struct GridSeries {
    pub topic: String,
    pub point: String,
    pub field: String,
    /// The interval between values.
    pub step_ns: i64,
    /// NaN in gaps.
    pub values: Vec<f64>,
}

/// A forecast as a sample, without topic and collection point.
pub fn forecast_sample(field: String, forecast: GridForecast) -> Forecast {
    let GridForecast { made_ns, step_ns, prediction, method, beside_last } = forecast;
    let Prediction { values, low, high } = prediction;
    let beside_last = beside_last.unwrap_or(f64::NAN);
    Forecast {
        field,
        made_ns,
        step_ns,
        values,
        low,
        high,
        method,
        beside_last,
        ..Forecast::default()
    }
}

/// The forecasts of those fields of a series that have had a value.
fn forecasts(topic: &mut Topic<Forecasters>, key: &Key) -> Vec<Forecast> {
    let names = topic.fields(key);
    let fields = topic.series.get_mut(key).into_iter().flat_map(|series| &mut series.rows.fields);
    let samples = names.into_iter().zip(fields).filter_map(|(name, field)| {
        let sample = forecast_sample(name, field.forecast()?);
        Some(Forecast { point: key.0.to_string(), topic: topic.name.to_string(), ..sample })
    });
    samples.collect()
}

/// A failure of the model costs only its share in the forecasts.
fn run_model(model: &dyn Pretrained, fields: &mut [&mut GridForecaster], backtests: usize) {
    if let Err(error) = GridForecaster::run_model(model, fields, backtests) {
        tracing::warn!(%error, model = model.name(), "forecasts are made without the model");
    }
}

/// Runs a pretrained model on live fields in turn, within its share of a core.
struct ModelQueue<'a> {
    model: &'a dyn Pretrained,
    /// The fields with values that the model has not seen: topic, series and field.
    waiting: VecDeque<(usize, Key, usize)>,
    queued: HashSet<(usize, Key, usize)>,
    /// The time at which the model's runs so far are paid for.
    paid: Instant,
}

impl<'a> ModelQueue<'a> {
    fn new(model: &'a dyn Pretrained) -> Self {
        Self { model, waiting: VecDeque::new(), queued: HashSet::new(), paid: Instant::now() }
    }

    fn add(&mut self, topic: usize, key: &Key, fields: usize) {
        let all = (0..fields).map(|field| (topic, key.clone(), field));
        self.waiting.extend(all.filter(|field| self.queued.insert(field.clone())));
    }

    fn run(&mut self, topics: &mut [(Topic<Forecasters>, RawReader)]) {
        while !self.waiting.is_empty() && self.paid < Instant::now() + MODEL_TIME_CREDIT {
            let begun = Instant::now();
            let count = self.waiting.len().min(MODEL_FIELDS_PER_TURN);
            let turn: HashSet<_> = self.waiting.drain(..count).collect();
            self.queued.retain(|field| !turn.contains(field));
            let mut fields = Vec::new();
            for (at, (topic, _)) in topics.iter_mut().enumerate() {
                for (key, series) in &mut topic.series {
                    let own = series.rows.fields.iter_mut().enumerate();
                    let own = own.filter(|(field, _)| turn.contains(&(at, key.clone(), *field)));
                    fields.extend(own.map(|(_, forecaster)| forecaster));
                }
            }
            run_model(self.model, &mut fields, LIVE_MODEL_BACKTESTS);
            self.paid = self.paid.max(begun) + begun.elapsed() * MODEL_TIME_DIVISOR;
        }
    }
}

/// [`forecast_with`] in UTC and without a model.
///
/// # Errors
/// As [`forecast_with`].
pub fn forecast(
    participant: &Participant,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    on_forecast: impl FnMut(&Forecast),
) -> Result<(), DetectError> {
    forecast_with(participant, types, options, &ForecastSetup::default(), stop, stats, on_forecast)
}

/// Forecasts live topics until `stop` is set. Each [`Forecast`] goes to the callback and the bus.
/// With a model, values of a series that arrive together get one forecast.
///
/// # Errors
/// A topic that was named cannot be read, or the bus refuses an endpoint.
pub fn forecast_with(
    participant: &Participant,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    setup: &ForecastSetup,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    mut on_forecast: impl FnMut(&Forecast),
) -> Result<(), DetectError> {
    let writer = participant.writer::<Forecast>(&options.output, &Qos::event())?;
    let mut publish = |topic: &mut Topic<Forecasters>, key: &Key| {
        for forecast in forecasts(topic, key) {
            on_forecast(&forecast);
            stats.opened.fetch_add(1, Relaxed);
            let forecast = Forecast { point: crate::point::published(&forecast.point), ..forecast };
            if let Err(error) = writer.write(&forecast) {
                stats.unpublished.fetch_add(1, Relaxed);
                tracing::warn!(%error, "forecast not published");
            }
        }
    };
    let mut search = Discovery::new(&options.topics, options.depth, types, None);
    let mut topics: Vec<(Topic<Forecasters>, RawReader)> = Vec::new();
    let mut queue = setup.model.as_deref().map(ModelQueue::new);
    let mut samples = Vec::with_capacity(MAX_SAMPLES_PER_TURN);
    let (mut last_discovery, mut watched): (Option<Instant>, usize) = (None, 0);
    while !stop.load(Relaxed) {
        if last_discovery.is_none_or(|at| at.elapsed() >= POLL_INTERVAL) {
            last_discovery = Some(Instant::now());
            topics.extend(search.poll(participant, |topic, ty| {
                let empty = Forecasters::new(options.steps, setup.zone.clone());
                Topic::new(topic, &ty, &options.fields, options.every_ms, empty)
            })?);
            stats.lost.store(topics.iter().map(|(_, reader)| reader.lost()).sum(), Relaxed);
        }
        let epoch = participant.epoch();
        let (mut taken, mut changed) = (0, Vec::new());
        for (at, (topic, reader)) in topics.iter_mut().enumerate() {
            taken += reader.take_into(&mut samples, MAX_SAMPLES_PER_TURN);
            let now = now_ns();
            for sample in samples.drain(..) {
                let Some(key) = topic.push(&sample, now, &mut watched, stats) else { continue };
                match &mut queue {
                    Some(queue) => {
                        queue.add(at, &key, topic.series[&key].rows.fields.len());
                        changed.push((at, key));
                    }
                    None => publish(topic, &key),
                }
            }
        }
        if let Some(queue) = &mut queue {
            queue.run(&mut topics);
        }
        changed.sort();
        changed.dedup();
        changed.iter().for_each(|(at, key)| publish(&mut topics[*at].0, key));
        if taken == 0 {
            participant.wait_since(epoch, POLL_INTERVAL);
        }
    }
    Ok(())
}

/// [`forecast_recorded_with`] in UTC and without a model.
///
/// # Errors
/// As [`forecast_recorded_with`].
pub fn forecast_recorded(
    dir: &Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    stats: &Arc<DetectStats>,
) -> Result<Vec<Forecast>, DetectError> {
    forecast_recorded_with(dir, types, options, &ForecastSetup::default(), stats)
}

/// Forecasts beyond the end of a recording's topics and tables, grouped by collection point.
///
/// # Errors
/// The recording cannot be read, or lacks a topic.
pub fn forecast_recorded_with(
    dir: &Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    setup: &ForecastSetup,
    stats: &Arc<DetectStats>,
) -> Result<Vec<Forecast>, DetectError> {
    forecast_recorded_between(dir, types, options, setup, (None, None), stats)
}

/// [`forecast_recorded_with`] from the samples from `start` until `end`, in ns since the Unix epoch.
///
/// # Errors
/// As [`forecast_recorded_with`].
pub fn forecast_recorded_between(
    dir: &Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    setup: &ForecastSetup,
    (start, end): (Option<i64>, Option<i64>),
    stats: &Arc<DetectStats>,
) -> Result<Vec<Forecast>, DetectError> {
    let empty = Forecasters::new(options.steps, setup.zone.clone());
    let part = Selection { sources: Vec::new(), points: None, start, end };
    let mut topics = read(dir, types, options, part, stats, &empty)?;
    let mut fields = Vec::new();
    for series in topics.iter_mut().flat_map(|topic| topic.series.values_mut()) {
        series.rows.check_grid();
        fields.extend(&mut series.rows.fields);
    }
    if let Some(model) = &setup.model {
        run_model(&**model, &mut fields, GridForecaster::MODEL_BACKTESTS);
    }
    let all = topics.iter_mut().flat_map(|topic| {
        let keys: Vec<Key> = topic.series.keys().cloned().collect();
        keys.into_iter().flat_map(|key| forecasts(topic, &key))
    });
    Ok(all.collect())
}

/// The series that [`forecast_recorded`] forecasts, up to their last 100,000 steps: from `start`
/// until `end`, and of the given collection points or else of all.
///
/// # Errors
/// The recording cannot be read, or lacks a topic.
pub fn recorded_series(
    dir: &Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    (start, end, points): (Option<i64>, Option<i64>, &[String]),
    stats: &Arc<DetectStats>,
) -> Result<Vec<GridSeries>, DetectError> {
    let points = (!points.is_empty()).then(|| points.to_vec());
    let part = Selection { sources: Vec::new(), points, start, end };
    let mut all = Vec::new();
    for topic in read(dir, types, options, part, stats, &Recent::new(MAX_SERIES_STEPS))? {
        for (key, series) in &topic.series {
            let Some(grid) = series.rows.grid() else { continue };
            all.extend(topic.fields(key).into_iter().enumerate().map(|(at, field)| GridSeries {
                topic: topic.name.to_string(),
                point: key.0.to_string(),
                field,
                step_ns: grid.step(),
                values: grid.resample(series.rows.column(at), MAX_SERIES_STEPS),
            }));
        }
    }
    Ok(all)
}

/// Reads a part of the chosen topics and tables. Each series starts as a copy of `empty`.
fn read<T: Rows>(
    dir: &Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    part: Selection,
    stats: &DetectStats,
    empty: &T,
) -> Result<Vec<Topic<T>>, DetectError> {
    let mut recording = Recording::open(dir, types)?;
    let found = recording.chosen(&options.topics, &options.fields, |name, ty, fields| {
        Topic::new(name, &ty, fields, options.every_ms, empty.clone())
    })?;
    let (sources, mut topics): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let selection = Selection { sources, ..part };
    let mut watched = 0;
    for item in recording.samples(&selection)? {
        match item {
            Ok((source, sample)) => {
                drop(topics[source].push(&sample, i64::MAX, &mut watched, stats))
            }
            Err(error) => recording.damage.report(&error),
        }
    }
    stats.damaged.store(recording.damage.count(), Relaxed);
    Ok(topics)
}

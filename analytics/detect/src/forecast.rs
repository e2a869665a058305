//! Forecasts of live or recorded topics.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tidewire_bus::{Participant, RawReader, now_ns};
use tidewire_forecast::{ForecastOptions, Forecaster};
use tidewire_idl::{InstanceState, Sample, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::Qos;
use tidewire_replay::{Selection, Timeline};
use tidewire_stream::Extractor;
use tidewire_types::event::Forecast;
use tidewire_types::line::Row;

use crate::discovery::Discovery;
use crate::online::MAX_CLOCK_SKEW_NS;
use crate::recording::Recording;
use crate::{DetectError, DetectStats};

/// How often the stop flag is checked and new topics are looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Samples taken from one reader before the next reader is served.
const MAX_SAMPLES_PER_TURN: usize = 1024;

/// Limits the forecast fields, summed over all series.
const MAX_FIELDS: usize = 2000;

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

/// The forecasters of one topic or table.
struct TopicForecaster {
    topic: Arc<str>,
    extractor: Extractor,
    options: ForecastOptions,
    every: i64,
    series: HashMap<(Arc<str>, Arc<str>), Series>,
}

struct Series {
    fields: Vec<Forecaster>,
    /// Sums and counts of the samples since the last value.
    sums: Vec<(f64, u32)>,
    /// The last sample's time, and that of the last value.
    last: i64,
    known: i64,
    /// The most recent intervals between values.
    steps: VecDeque<i64>,
}

impl TopicForecaster {
    fn new(
        topic: &str,
        ty: &TypeHandle,
        options: &ForecastNodeOptions,
    ) -> Result<Self, DetectError> {
        if ty.name == Row::TYPE_NAME && options.fields.is_empty() {
            return Err(DetectError::Lines { topic: topic.into() });
        }
        let fields = Some(&options.fields[..]).filter(|fields| !fields.is_empty());
        Ok(Self {
            topic: topic.into(),
            extractor: Extractor::new(ty, fields)?,
            options: ForecastOptions { steps: options.steps, ..ForecastOptions::default() },
            every: options.every_ms.max(1).saturating_mul(1_000_000),
            series: HashMap::new(),
        })
    }

    /// Takes a sample. Returns the key of its series if it completes a value.
    fn push(
        &mut self,
        sample: &Sample,
        now: i64,
        watched: &mut usize,
        stats: &DetectStats,
    ) -> Option<(Arc<str>, Arc<str>)> {
        stats.samples.fetch_add(1, Relaxed);
        if sample.info.state != InstanceState::Alive {
            return None;
        }
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return None;
        };
        let count = row.values.len();
        let key = (Arc::from(row.point.unwrap_or(&sample.info.point)), Arc::from(row.group));
        if !row.concerned {
            return None;
        }
        if !self.series.contains_key(&key) {
            if *watched >= MAX_FIELDS {
                return None;
            }
            *watched += count;
            if *watched >= MAX_FIELDS {
                tracing::warn!(
                    "there are more than {MAX_FIELDS} fields in all series: the others are not forecast"
                );
            }
        }
        let time = sample.info.source_time;
        let series = self.series.entry(key.clone()).or_insert_with(|| Series {
            fields: vec![Forecaster::new(self.options); count],
            sums: vec![(0.0, 0); count],
            last: time,
            known: time,
            steps: VecDeque::new(),
        });
        if time < series.last || time.saturating_sub(now) > MAX_CLOCK_SKEW_NS {
            stats.late.fetch_add(1, Relaxed);
            return None;
        }
        // Slow topics are not averaged.
        let is_slow = time - series.last >= self.every / 10 * 9;
        series.last = time;
        let is_over = time.div_euclid(self.every) != series.known.div_euclid(self.every);
        if !is_slow && is_over {
            series.close(time.div_euclid(self.every) * self.every);
        }
        for ((sum, count), value) in series.sums.iter_mut().zip(row.values) {
            if value.is_finite() {
                (*sum, *count) = (*sum + value, *count + 1);
            }
        }
        if is_slow {
            series.close(time);
        }
        (is_slow || is_over).then_some(key)
    }

    fn forecasts(&self, key: &(Arc<str>, Arc<str>)) -> Vec<Forecast> {
        let Some(series) = self.series.get(key).filter(|series| !series.steps.is_empty()) else {
            return Vec::new();
        };
        let (point, group) = key;
        let names = self.extractor.fields().iter();
        let next = names.zip(&series.fields).map(|(name, field)| {
            let next = field.forecast();
            let ends = |sign: f64| {
                next.values
                    .iter()
                    .zip(&next.widths)
                    .map(|(value, width)| value + sign * width)
                    .collect()
            };
            Forecast {
                point: point.to_string(),
                topic: self.topic.to_string(),
                field: if group.is_empty() { name.clone() } else { format!("{group}/{name}") },
                made_ns: series.known,
                step_ns: series.step(),
                low: ends(-1.0),
                high: ends(1.0),
                method: next.method.to_string(),
                beside_last: next.beside_last.unwrap_or(f64::NAN),
                values: next.values,
            }
        });
        next.collect()
    }
}

impl Series {
    /// Turns the accumulated samples into a value.
    fn close(&mut self, time: i64) {
        if self.sums.iter().all(|(_, count)| *count == 0) {
            return;
        }
        for (field, sum) in self.fields.iter_mut().zip(&mut self.sums) {
            let (sum, count) = std::mem::take(sum);
            field.push(sum / f64::from(count));
        }
        if time > self.known {
            self.steps.push_back(time - self.known);
        }
        if self.steps.len() > 15 {
            self.steps.pop_front();
        }
        self.known = time;
    }

    /// The typical interval between values in ns, ignoring pauses.
    fn step(&self) -> i64 {
        let mut steps: Vec<i64> = self.steps.iter().copied().collect();
        steps.sort_unstable();
        steps.get(steps.len() / 2).copied().unwrap_or_default()
    }
}

/// Forecasts live topics until `stop` is set. Each [`Forecast`] goes to the callback and the bus.
///
/// # Errors
/// A topic that was named cannot be read, or the bus refuses an endpoint.
pub fn forecast(
    participant: &Participant,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    mut on_forecast: impl FnMut(&Forecast),
) -> Result<(), DetectError> {
    let writer = participant.writer::<Forecast>(&options.output, &Qos::event())?;
    let mut search = Discovery::new(&options.topics, options.depth, types, None);
    let mut topics: Vec<(TopicForecaster, RawReader)> = Vec::new();
    let mut samples = Vec::with_capacity(MAX_SAMPLES_PER_TURN);
    let (mut last_discovery, mut watched): (Option<Instant>, usize) = (None, 0);
    while !stop.load(Relaxed) {
        if last_discovery.is_none_or(|at| at.elapsed() >= POLL_INTERVAL) {
            last_discovery = Some(Instant::now());
            topics.extend(
                search.poll(participant, |topic, ty| TopicForecaster::new(topic, &ty, options))?,
            );
            stats.lost.store(topics.iter().map(|(_, reader)| reader.lost()).sum(), Relaxed);
        }
        let epoch = participant.epoch();
        let mut taken = 0;
        for (topic, reader) in &mut topics {
            taken += reader.take_into(&mut samples, MAX_SAMPLES_PER_TURN);
            let now = now_ns();
            for sample in samples.drain(..) {
                let Some(key) = topic.push(&sample, now, &mut watched, stats) else { continue };
                for forecast in topic.forecasts(&key) {
                    on_forecast(&forecast);
                    stats.opened.fetch_add(1, Relaxed);
                    if let Err(error) = writer.write(&forecast) {
                        stats.unpublished.fetch_add(1, Relaxed);
                        tracing::warn!(%error, "forecast not published");
                    }
                }
            }
        }
        if taken == 0 {
            participant.wait_since(epoch, POLL_INTERVAL);
        }
    }
    Ok(())
}

/// Forecasts beyond the end of a recording's topics and tables, grouped by collection point.
///
/// # Errors
/// The recording cannot be read, or lacks a topic.
pub fn forecast_recorded(
    dir: &std::path::Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    stats: &Arc<DetectStats>,
) -> Result<Vec<Forecast>, DetectError> {
    let mut recording = Recording::open(dir, types)?;
    let found = recording.chosen(&options.topics, &options.fields, |name, ty, fields| {
        TopicForecaster::new(
            name,
            &ty,
            &ForecastNodeOptions { fields: fields.to_vec(), ..options.clone() },
        )
    })?;
    let (sources, mut topics): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let selection = Selection { sources, points: None, start: None, end: None };
    let mut watched = 0;
    for item in Timeline::new(&recording.reader, &selection)? {
        match item {
            Ok((source, sample)) => {
                drop(topics[source].push(&sample, i64::MAX, &mut watched, stats))
            }
            Err(error) => recording.damage.report(&error),
        }
    }
    stats.damaged.store(recording.damage.count(), Relaxed);
    let all = topics.iter().flat_map(|topic| {
        let mut keys: Vec<_> = topic.series.keys().collect();
        keys.sort();
        keys.into_iter().flat_map(|key| topic.forecasts(key))
    });
    Ok(all.collect())
}

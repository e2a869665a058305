//! Forecasts of topics. This file has the options and the live node, and `recorded` does the same
//! for a recording.
//!
//! Samples are averaged into rows, and each field of each series has a forecaster. Every new row
//! gives a new forecast. A pretrained model may compete with the built-in methods.

mod model_queue;
pub(crate) mod recorded;
pub(crate) mod rows;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tidewire_bus::{Participant, RawReader, Writer, now_ns};
use tidewire_forecast::{GridForecast, GridForecaster, Prediction, Pretrained, Zone};
use tidewire_idl::{Sample, TypeRegistry};
use tidewire_qos::Qos;
use tidewire_types::event::Forecast;

use crate::discovery::Discovery;
use crate::forecast_series::TopicSeries;
use crate::series_id::SeriesId;
use crate::{DetectError, DetectStats, point};
use model_queue::ModelQueue;
use rows::Forecasters;

/// How often the stop flag is checked and new topics are looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Samples taken from one reader before the next reader is served.
const MAX_SAMPLES_PER_TURN: usize = 1024;

/// What to forecast.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ForecastNodeOptions {
    /// Topics, or patterns such as `*`.
    pub topics: Vec<String>,
    /// The fields to forecast. If this is empty, all numeric ones are forecast.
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
        Self {
            topics: Vec::new(),
            fields: Vec::new(),
            steps: 24,
            every_ms: 1000,
            output: "forecast".into(),
            depth: 4096,
        }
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
fn forecasts(topic: &mut TopicSeries<Forecasters>, id: &SeriesId) -> Vec<Forecast> {
    let names = topic.fields(id);
    let Some(series) = topic.series.get_mut(id) else { return Vec::new() };

    let mut samples = Vec::new();
    for (name, forecaster) in names.into_iter().zip(&mut series.rows.fields) {
        let Some(forecast) = forecaster.forecast() else { continue };
        samples.push(Forecast {
            point: id.point.to_string(),
            topic: topic.name.to_string(),
            ..forecast_sample(name, forecast)
        });
    }
    samples
}

/// Runs a pretrained model on some fields. If it fails, the built-in methods still forecast them.
fn run_model(model: &dyn Pretrained, fields: &mut [&mut GridForecaster], backtests: usize) {
    if let Err(error) = GridForecaster::run_model(model, fields, backtests) {
        tracing::warn!(%error, model = model.name(), "forecasts are made without the model");
    }
}

/// Runs [`forecast_with`] in UTC and without a model.
///
/// # Errors
/// It fails in the same cases as [`forecast_with`].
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
    on_forecast: impl FnMut(&Forecast),
) -> Result<(), DetectError> {
    let writer = participant.writer::<Forecast>(&options.output, &Qos::event())?;
    let mut discovery = Discovery::new(&options.topics, options.depth, types, None);
    let open_topic = |name: &str, ty| {
        let empty = Forecasters::new(options.steps, setup.zone.clone());
        TopicSeries::new(name, &ty, &options.fields, options.every_ms, empty)
    };
    let mut node = ForecastNode {
        inputs: Vec::new(),
        model_queue: setup.model.as_deref().map(ModelQueue::new),
        total_fields: 0,
        samples: Vec::with_capacity(MAX_SAMPLES_PER_TURN),
        output: ForecastOutput { writer, on_forecast },
        stats,
    };

    let mut last_discovery: Option<Instant> = None;
    while !stop.load(Relaxed) {
        if last_discovery.is_none_or(|time| time.elapsed() >= POLL_INTERVAL) {
            last_discovery = Some(Instant::now());
            for (topic, reader) in discovery.poll(participant, open_topic)? {
                node.inputs.push(LiveTopic { topic, reader });
            }
            stats.lost.store(node.inputs.iter().map(|input| input.reader.lost()).sum(), Relaxed);
        }

        // The epoch is read first, so that a sample that arrives meanwhile ends the wait.
        let epoch = participant.epoch();
        let taken = node.process_samples();
        if taken == 0 {
            participant.wait_since(epoch, POLL_INTERVAL);
        }
    }
    Ok(())
}

struct LiveTopic {
    topic: TopicSeries<Forecasters>,
    reader: RawReader,
}

struct ForecastNode<'a, F> {
    inputs: Vec<LiveTopic>,
    /// This is set if there is a pretrained model.
    model_queue: Option<ModelQueue<'a>>,
    /// The number of fields in all series, which is limited.
    total_fields: usize,
    /// A reused buffer for the samples of one reader.
    samples: Vec<Sample>,
    output: ForecastOutput<F>,
    stats: &'a DetectStats,
}

impl<F: FnMut(&Forecast)> ForecastNode<'_, F> {
    /// Takes some samples of each topic, and publishes the forecasts. Returns the number of
    /// samples.
    fn process_samples(&mut self) -> usize {
        let mut taken = 0;
        let mut awaiting_model = BTreeSet::new();
        for (input, LiveTopic { topic, reader }) in self.inputs.iter_mut().enumerate() {
            taken += reader.take_into(&mut self.samples, MAX_SAMPLES_PER_TURN);
            let now = now_ns();
            for sample in self.samples.drain(..) {
                let Some(id) = topic.push(&sample, now, &mut self.total_fields, self.stats) else {
                    continue;
                };
                match &mut self.model_queue {
                    Some(queue) => {
                        queue.add(input, &id, topic.series[&id].rows.fields.len());
                        awaiting_model.insert((input, id));
                    }
                    None => self.output.publish(forecasts(topic, &id), self.stats),
                }
            }
        }

        if let Some(queue) = &mut self.model_queue {
            queue.run(&mut self.inputs);
        }
        for (input, id) in awaiting_model {
            self.output.publish(forecasts(&mut self.inputs[input].topic, &id), self.stats);
        }
        taken
    }
}

struct ForecastOutput<F> {
    writer: Writer<Forecast>,
    on_forecast: F,
}

impl<F: FnMut(&Forecast)> ForecastOutput<F> {
    fn publish(&mut self, forecasts: Vec<Forecast>, stats: &DetectStats) {
        for forecast in forecasts {
            (self.on_forecast)(&forecast);
            // A forecast node counts its forecasts where a detector counts its anomalies.
            stats.opened.fetch_add(1, Relaxed);

            let forecast = Forecast { point: point::published(&forecast.point), ..forecast };
            if let Err(error) = self.writer.write(&forecast) {
                stats.unpublished.fetch_add(1, Relaxed);
                tracing::warn!(%error, "forecast not published");
            }
        }
    }
}

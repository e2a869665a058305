//! Forecasts what follows the end of a recording.
//!
//! The recorded samples go through the same averaging and the same forecasters as live ones, but
//! each field is forecast only once, at the end. A series' *grid* is the evenly spaced times that
//! fit its rows.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_forecast::GridForecaster;
use tidewire_idl::TypeRegistry;
use tidewire_replay::Selection;
use tidewire_types::event::Forecast;

use super::rows::{Forecasters, RowBuffer, RowConsumer};
use super::{ForecastNodeOptions, ForecastSetup, forecasts, run_model};
use crate::forecast_series::TopicSeries;
use crate::recording::Recording;
use crate::series_id::SeriesId;
use crate::{DetectError, DetectStats};

/// The steps of a series that [`recorded_series`] returns.
const MAX_SERIES_STEPS: usize = 100_000;

/// A field of a recorded series on its time grid.
#[derive(Clone, Debug, PartialEq)]
pub struct GridSeries {
    pub topic: String,
    pub point: String,
    pub field: String,
    /// The interval between values.
    pub step_ns: i64,
    /// One value for each step, which is NaN in a gap.
    pub values: Vec<f64>,
}

/// Runs [`forecast_recorded_with`] in UTC and without a model.
///
/// # Errors
/// It fails in the same cases as [`forecast_recorded_with`].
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

/// Runs [`forecast_recorded_with`] on the samples from `start` until `end`, in ns since the Unix
/// epoch.
///
/// # Errors
/// It fails in the same cases as [`forecast_recorded_with`].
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
    let mut topics = read_topics(dir, types, options, part, stats, &empty)?;

    let mut fields = Vec::new();
    for series in topics.iter_mut().flat_map(|topic| topic.series.values_mut()) {
        series.rows.check_grid();
        fields.extend(&mut series.rows.fields);
    }
    if let Some(model) = &setup.model {
        run_model(&**model, &mut fields, GridForecaster::MODEL_BACKTESTS);
    }

    let mut samples = Vec::new();
    for topic in &mut topics {
        let ids: Vec<SeriesId> = topic.series.keys().cloned().collect();
        for id in ids {
            samples.extend(forecasts(topic, &id));
        }
    }
    Ok(samples)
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

    let mut on_grid = Vec::new();
    for topic in read_topics(dir, types, options, part, stats, &RowBuffer::new(MAX_SERIES_STEPS))? {
        for (id, series) in &topic.series {
            let Some(grid) = series.rows.grid() else { continue };
            on_grid.extend(topic.fields(id).into_iter().enumerate().map(|(index, field)| {
                GridSeries {
                    topic: topic.name.to_string(),
                    point: id.point.to_string(),
                    field,
                    step_ns: grid.step(),
                    values: grid.resample(series.rows.column(index), MAX_SERIES_STEPS),
                }
            }));
        }
    }
    Ok(on_grid)
}

/// Reads the chosen topics and tables, within the times and collection points of `part`. Each
/// series starts as a copy of `empty`.
fn read_topics<T: RowConsumer>(
    dir: &Path,
    types: &TypeRegistry,
    options: &ForecastNodeOptions,
    part: Selection,
    stats: &DetectStats,
    empty: &T,
) -> Result<Vec<TopicSeries<T>>, DetectError> {
    let mut recording = Recording::open(dir, types)?;
    let found = recording.open_matching(&options.topics, &options.fields, |name, ty, fields| {
        TopicSeries::new(name, &ty, fields, options.every_ms, empty.clone())
    })?;
    let (sources, mut topics): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let selection = Selection { sources, ..part };

    let mut total_fields = 0;
    for item in recording.samples(&selection)? {
        match item {
            Ok((source, sample)) => {
                // A recording has no clock that a sample could be ahead of.
                topics[source].push(&sample, i64::MAX, &mut total_fields, stats);
            }
            Err(error) => recording.damage.report(&error),
        }
    }
    stats.damaged.store(recording.damage.count(), Relaxed);
    Ok(topics)
}

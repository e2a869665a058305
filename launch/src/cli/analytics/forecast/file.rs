//! `tidewire forecast data.csv`: forecasts each field of a CSV file.
//!
//! Each field gets a [`GridForecaster`], which puts its rows on a regular *grid* of times. While it
//! is fed the rows it *backtests* several methods: it forecasts rows that it has not seen yet, and
//! measures the error. A small neural network and a pretrained model can take part in that.

use std::path::Path;

use tidewire_detect::forecast_sample;
use tidewire_edge::base::output::count;
use tidewire_edge::base::{Progress, output};
use tidewire_forecast::{Earned, ForecastOptions, Grid, GridForecaster, forward_fill};
use tidewire_models::network::Mixer;
use tidewire_types::event::Forecast;

use super::{Args, show};
use crate::cli::analytics::chart::{self, Chart, Page, terminal};
use crate::cli::analytics::input;
use crate::cli::analytics::series::{self, SeriesTable};

/// A chart shows this many past rows for each step ahead, and at least [`MIN_CHART_ROWS`].
const CHART_ROWS_PER_STEP: usize = 6;
const MIN_CHART_ROWS: usize = 100;
const CHART_HEIGHT: usize = 10;

/// The fields that a pretrained model gets together.
const FIELDS_PER_BATCH: usize = 16;

/// The most rows of a field that the network is trained on.
const MAX_TRAINING_ROWS: usize = 20_000;

pub fn run(file: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    input::refuse_overwriting(file, args.html.as_deref())?;
    let mut table = series::read(file, &args.file_options, &args.params.fields, &[])?;
    let (fields, forecasts): (Vec<usize>, Vec<Forecast>) =
        forecast_table(&mut table, args, json)?.into_iter().unzip();
    let charts =
        || fields.iter().zip(&forecasts).map(|(field, forecast)| chart(&table, *field, forecast));

    if let Some(path) = &args.html {
        let page = Page {
            title: format!("Forecast for {}", file.display()),
            notes: table.notes.clone(),
            charts: charts()
                .zip(&forecasts)
                .map(|(chart, forecast)| (chart, caption(forecast)))
                .collect(),
            headers: show::HEADERS.map(|header| header.trim_start_matches('>').to_owned()).to_vec(),
            rows: forecasts.iter().map(show::row).collect(),
        };
        page.save(path)?;
    }
    if json {
        return show::print_json(&forecasts);
    }

    for note in &table.notes {
        output::note(note);
    }
    if args.plot {
        for chart in charts() {
            output::say(&terminal(&chart, chart::width(), CHART_HEIGHT));
        }
    }
    show::print(&forecasts);
    if let Some(path) = &args.html {
        output::note(&format!("open {} in a browser", path.display()));
    }
    Ok(())
}

/// Forecasts each field that still has values at the end of the table.
fn forecast_table(
    table: &mut SeriesTable,
    args: &Args,
    quiet: bool,
) -> anyhow::Result<Vec<(usize, Forecast)>> {
    let steps = args.params.steps as usize;
    let mut progress = Progress::new(quiet);
    let model = args.setup()?.model;
    let network = if args.network { train_network(table, steps, &mut progress)? } else { None };

    let fields: Vec<usize> = (0..table.field_count()).collect();
    let mut forecasts = Vec::new();
    for batch in fields.chunks(FIELDS_PER_BATCH) {
        let mut forecasters = Vec::new();
        for &field in batch {
            progress.show(|| {
                format!("field {} of {}", count(field as u64 + 1), count(fields.len() as u64))
            });
            if let Some(forecaster) = backtest(table, field, args, network.as_ref()) {
                forecasters.push((field, forecaster));
            }
        }
        if let Some(model) = &model {
            let mut batch: Vec<_> =
                forecasters.iter_mut().map(|(_, forecaster)| forecaster).collect();
            GridForecaster::run_model(&**model, &mut batch, GridForecaster::MODEL_BACKTESTS)
                .map_err(|error| anyhow::anyhow!("cannot run {}: {error}", model.name()))?;
        }
        for (field, mut forecaster) in forecasters {
            if let Some(forecast) = forecaster.forecast() {
                forecasts.push((field, forecast_sample(table.field_name(field), forecast)));
            }
        }
    }
    progress.clear();
    Ok(forecasts)
}

/// The forecaster of a field, after all of its rows. `None` if the field has ended.
fn backtest(
    table: &mut SeriesTable,
    field: usize,
    args: &Args,
    network: Option<&Mixer>,
) -> Option<GridForecaster> {
    let steps = args.params.steps as usize;
    let rows = table.series(field);
    let missing = rows.iter().rev().take_while(|(_, value)| !value.is_finite()).count();
    if missing > steps.min(rows.len() - 1) {
        table.notes.push(format!(
            "{} is skipped: its last {} have no value",
            table.field_name(field),
            output::number(missing as u64, "row")
        ));
        return None;
    }

    let options = ForecastOptions { steps, ..ForecastOptions::default() };
    let mut forecaster = GridForecaster::new(options, grid(&rows), table.zone(field));
    for (index, (time, value)) in rows.iter().enumerate() {
        // The network competes only on rows that it was not trained on.
        if index == training_rows(rows.len())
            && let Some(predictor) = network.and_then(|network| network.of(&training_values(&rows)))
        {
            forecaster.try_too(predictor);
        }
        forecaster.push(*time, *value);
        // Trading is judged on all backtests, a forecast only on the recent ones.
        if args.cost.is_some() {
            forecaster.update();
        }
    }
    forecaster.update();
    if let Some(cost) = args.cost {
        table.notes.push(trading_note(&table.field_name(field), cost, forecaster.earned(cost)));
    }
    Some(forecaster)
}

/// What trading on the backtests would have earned, at `cost` per trade.
fn trading_note(field: &str, cost: f64, earned: Earned) -> String {
    let Earned { forecasts, trades, paid, sum, chance } = earned;
    format!(
        "{field}: of {forecasts} forecasts {trades} promised more than {cost}; {paid} of them \
         paid, and all together earned {sum:.4}. Chance accounts for ± {chance:.4}; repeating \
         the last value earns 0"
    )
}

fn grid(rows: &[(i64, f64)]) -> Grid {
    Grid::fit(&rows.iter().map(|(time, _)| *time).collect::<Vec<_>>())
}

/// The network trains on the first 70 % of the rows. The others are for the backtest.
fn training_rows(rows: usize) -> usize {
    rows / 10 * 7
}

/// The training set of a field, on its grid and without gaps.
fn training_values(rows: &[(i64, f64)]) -> Vec<f64> {
    let training = rows[..training_rows(rows.len())].iter().copied();
    forward_fill(&grid(rows).resample(training, MAX_TRAINING_ROWS))
}

/// A network for all fields together, from the first rows of the file.
fn train_network(
    table: &mut SeriesTable,
    steps: usize,
    progress: &mut Progress,
) -> anyhow::Result<Option<Mixer>> {
    let series: Vec<Vec<f64>> =
        (0..table.field_count()).map(|field| training_values(&table.series(field))).collect();
    let network = Mixer::train(&series, steps, 1, &mut |state| {
        progress.show(|| {
            format!(
                "training the network: epoch {} of {}, loss {:.4}",
                state.epoch, state.epochs, state.loss
            )
        });
    })?;
    if network.is_none() {
        table.notes.push("too few rows to train a network".into());
    }
    Ok(network)
}

/// The last values and their forecast.
fn chart(table: &SeriesTable, field: usize, forecast: &Forecast) -> Chart {
    let shown = (CHART_ROWS_PER_STEP * forecast.values.len()).max(MIN_CHART_ROWS);
    let points = table.series(field);
    let points = points[points.len().saturating_sub(shown)..].to_vec();
    Chart {
        title: forecast.field.clone(),
        points,
        predictions: show::predictions(forecast),
        ..Chart::default()
    }
}

fn caption(forecast: &Forecast) -> String {
    let error = match forecast.beside_last {
        error if error.is_finite() => {
            format!("; recent mean error {error:.2} relative to repeating the last value")
        }
        _ => String::new(),
    };
    format!("by {}{error}", forecast.method)
}

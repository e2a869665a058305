//! `tidewire forecast`: forecasts of a CSV file, a recording or live topics.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use serde_json::{Value as Json, json};
use tidewire_detect::{DetectStats, ForecastNodeOptions, ForecastSetup, forecast_sample};
use tidewire_forecast::{Earned, ForecastOptions, Grid, GridForecaster, forward_fill};
use tidewire_models::network::Mixer;
use tidewire_types::event::Forecast;

use super::chart::{Chart, Page, Prediction, page, terminal};
use super::series::{self, Table};
use crate::base::output::{self, count};
use crate::base::time::Range;
use crate::base::{Bus, Counts, NodeSpec, Progress, Stop, Usage, error};
use crate::cli::analytics::machines::MachineColumns;
use crate::cli::foreground::{self, TimeLimit};
use crate::cli::recording::import_cache;
use crate::kinds::csv::CsvFormat;
use crate::kinds::forecast;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire forecast data.csv --plot\n  tidewire forecast data.csv --field load --steps 48\n  \
                  tidewire forecast --live temperature --every 1m\n  tidewire forecast -d recordings/run1 --topic cpu --zone Europe/Berlin\n  \
                  tidewire forecast data.csv --model chronos-bolt-tiny\n\n\
                  Daily and weekly seasons follow --zone, or else the UTC offsets in a CSV file.\n\
                  The band is a 90 % prediction interval. ERROR is the recent mean error, relative to that of\n\
                  repeating the last value: 1 is no better than that."
)]
pub struct Args {
    /// A CSV file
    #[arg(value_name = "FILE", conflicts_with = "topics")]
    pub file: Option<PathBuf>,
    #[command(flatten)]
    pub params: forecast::Params,
    /// Forecast from this recording instead of live topics
    #[arg(short, long, value_name = "DIR", conflicts_with_all = ["file", "topics"])]
    pub dir: Option<PathBuf>,
    /// Recording: only this topic or table (repeatable)
    #[arg(long, value_name = "TOPIC", requires = "dir")]
    pub topic: Vec<String>,
    #[command(flatten)]
    pub range: Range,
    /// CSV file: also try a small neural network, which takes some seconds to train
    #[arg(long)]
    pub network: bool,
    /// CSV file of prices: backtest trading on the forecasts, with this cost per trade
    #[arg(long, value_name = "COST", value_parser = cost)]
    pub cost: Option<f64>,
    /// Plot the last values and the forecast
    #[arg(long)]
    pub plot: bool,
    /// CSV file: write an HTML report with charts
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    #[command(flatten)]
    pub limit: TimeLimit,
    #[command(flatten)]
    pub machines: MachineColumns,
    #[command(flatten)]
    pub reading: CsvFormat,
    #[command(flatten)]
    pub bus: Bus,
}

fn cost(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|cost: &f64| cost.is_finite() && *cost >= 0.0);
    number.ok_or_else(|| "write a number in the unit of the prices, such as 0.0002".to_owned())
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.range.needs(args.dir.as_deref())?;
    match (&args.file, &args.dir) {
        (Some(file), _) if import_cache::is_other(file) => of_recording(file, args, json),
        (Some(file), _) => of_file(file, args, json),
        (None, Some(dir)) => of_recording(dir, args, json),
        (None, None) if args.params.topics.is_empty() => {
            Err(Usage("name an input: a CSV file, --live TOPIC, or -d RECORDING".into()).into())
        }
        (None, None) => live(args, json),
    }
}

impl Args {
    fn options(&self) -> ForecastNodeOptions {
        let mut topics = [&self.params.topics[..], &self.topic].concat();
        if topics.is_empty() {
            topics.push("*".into());
        }
        ForecastNodeOptions {
            topics,
            fields: self.params.fields.clone(),
            steps: self.params.steps as usize,
            every_ms: self.params.every_ms,
            output: self.params.output.clone(),
            ..ForecastNodeOptions::default()
        }
    }

    fn setup(&self) -> anyhow::Result<ForecastSetup> {
        forecast::Setup { zone: self.reading.zone.clone(), model: self.params.model.clone() }.open()
    }
}

fn of_file(file: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    series::keep_apart(file, args.html.as_deref())?;
    let mut table = series::read(file, &args.reading, &args.machines, &args.params.fields, &[])?;
    let (fields, all): (Vec<usize>, Vec<Forecast>) =
        forecast_table(&mut table, args, json)?.into_iter().unzip();
    let charts = || fields.iter().zip(&all).map(|(field, next)| chart(&table, *field, next));
    if let Some(path) = &args.html {
        let about = Page {
            title: format!("Forecast for {}", file.display()),
            notes: table.notes.clone(),
            charts: charts().zip(&all).map(|(chart, next)| (chart, about(next))).collect(),
            table: (
                HEADERS.map(|it| it.trim_start_matches('>').to_owned()).to_vec(),
                all.iter().map(row).collect(),
            ),
        };
        std::fs::write(path, page(&about))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    if json {
        return output::json(&all.iter().map(object).collect::<Vec<_>>());
    }
    table.notes.iter().for_each(|note| output::note(note));
    if args.plot {
        charts().for_each(|chart| output::say(&terminal(&chart, super::chart::width(), 10)));
    }
    show(&all);
    if let Some(path) = &args.html {
        output::note(&format!("open {} in a browser", path.display()));
    }
    Ok(())
}

/// Forecasts each field that still has values at the end of the table.
fn forecast_table(
    table: &mut Table,
    args: &Args,
    quiet: bool,
) -> anyhow::Result<Vec<(usize, Forecast)>> {
    let (steps, mut progress) = (args.params.steps as usize, Progress::new(quiet));
    let model = args.setup()?.model;
    let network = if args.network { train(table, steps, &mut progress)? } else { None };
    let all: Vec<usize> = (0..table.fields()).collect();
    let mut found = Vec::new();
    for batch in all.chunks(FIELDS_PER_BATCH) {
        let mut forecasters = Vec::new();
        for &field in batch {
            progress.show(|| {
                format!("field {} of {}", count(field as u64 + 1), count(all.len() as u64))
            });
            let forecaster = backtest(table, field, args, network.as_ref());
            forecasters.extend(forecaster.map(|forecaster| (field, forecaster)));
        }
        if let Some(model) = &model {
            let mut all: Vec<_> = forecasters.iter_mut().map(|(_, own)| own).collect();
            GridForecaster::run_model(&**model, &mut all, GridForecaster::MODEL_BACKTESTS)
                .map_err(|error| anyhow::anyhow!("cannot run {}: {error}", model.name()))?;
        }
        found.extend(forecasters.into_iter().filter_map(|(field, mut forecaster)| {
            Some((field, forecast_sample(table.name(field), forecaster.forecast()?)))
        }));
    }
    progress.clear();
    Ok(found)
}

/// The forecaster of a field, after all of its rows. `None` if the field has ended.
fn backtest(
    table: &mut Table,
    field: usize,
    args: &Args,
    network: Option<&Mixer>,
) -> Option<GridForecaster> {
    let (steps, rows) = (args.params.steps as usize, table.column(field));
    let missing = rows.iter().rev().take_while(|(_, value)| !value.is_finite()).count();
    if missing > steps.min(rows.len() - 1) {
        table.notes.push(format!(
            "{} is skipped: its last {} have no value",
            table.name(field),
            output::number(missing as u64, "row")
        ));
        return None;
    }
    let options = ForecastOptions { steps, ..ForecastOptions::default() };
    let mut forecaster = GridForecaster::new(options, grid(&rows), table.zone(field));
    for (at, (time, value)) in rows.iter().enumerate() {
        if at == training_rows(rows.len())
            && let Some(predictor) = network.and_then(|it| it.of(&training_values(&rows)))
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
        let Earned { forecasts, trades, paid, sum, chance } = forecaster.earned(cost);
        table.notes.push(format!(
            "{}: of {forecasts} forecasts {trades} promised more than {cost}; {paid} of them paid, and all together earned \
             {sum:.4}. Chance accounts for ± {chance:.4}; repeating the last value earns 0",
            table.name(field)
        ));
    }
    Some(forecaster)
}

fn grid(rows: &[(i64, f64)]) -> Grid {
    Grid::fit(&rows.iter().map(|(time, _)| *time).collect::<Vec<_>>())
}

/// The fields that a pretrained model gets together.
const FIELDS_PER_BATCH: usize = 16;

/// The most rows of a field that the network is trained on.
const MAX_TRAINING_ROWS: usize = 20_000;

/// The size of the training set. The remaining rows are for the backtest.
fn training_rows(rows: usize) -> usize {
    rows / 10 * 7
}

/// The training set of a field, on its grid and without gaps.
fn training_values(rows: &[(i64, f64)]) -> Vec<f64> {
    let training = rows[..training_rows(rows.len())].iter().copied();
    forward_fill(&grid(rows).resample(training, MAX_TRAINING_ROWS))
}

/// A network for all fields together, from the first rows of the file.
fn train(
    table: &mut Table,
    steps: usize,
    progress: &mut Progress,
) -> anyhow::Result<Option<Mixer>> {
    let series: Vec<Vec<f64>> =
        (0..table.fields()).map(|field| training_values(&table.column(field))).collect();
    let network = Mixer::train(&series, steps, 1, &mut |it| {
        progress.show(|| {
            format!(
                "training the network: epoch {} of {}, loss {:.4}",
                it.epoch, it.epochs, it.loss
            )
        });
    })?;
    if network.is_none() {
        table.notes.push("too few rows to train a network".into());
    }
    Ok(network)
}

/// The last values and their forecast.
fn chart(table: &Table, field: usize, next: &Forecast) -> Chart {
    let shown = (6 * next.values.len()).max(100);
    let points = table.column(field);
    let points = points[points.len().saturating_sub(shown)..].to_vec();
    Chart { title: next.field.clone(), points, predictions: predictions(next), ..Chart::default() }
}

fn predictions(next: &Forecast) -> Vec<Prediction> {
    let end = |ends: &[f64], at: usize| ends.get(at).copied().unwrap_or(f64::NAN);
    let values = next.values.iter().enumerate();
    values
        .map(|(at, value)| Prediction {
            time: time_of(next, at),
            value: *value,
            low: end(&next.low, at),
            high: end(&next.high, at),
        })
        .collect()
}

fn time_of(next: &Forecast, at: usize) -> i64 {
    next.made_ns.saturating_add(next.step_ns.saturating_mul(at as i64 + 1))
}

const HEADERS: [&str; 8] =
    ["FIELD", "FROM", ">NEXT", ">MIDPOINT", ">LAST", "UNTIL", "METHOD", ">ERROR"];

fn row(next: &Forecast) -> Vec<String> {
    let digits = digits(next);
    let value = |at: usize| {
        let value = next.values.get(at).copied().unwrap_or(f64::NAN);
        match next.high.get(at).zip(next.low.get(at)) {
            Some((high, low)) => format!("{value:.digits$} ± {:.digits$}", (high - low) / 2.0),
            None => format!("{value:.digits$}"),
        }
    };
    let last = next.values.len().saturating_sub(1);
    let name =
        [&*next.topic, &*next.point, &*next.field].into_iter().filter(|part| !part.is_empty());
    vec![
        name.collect::<Vec<_>>().join(" "),
        output::time(time_of(next, 0)),
        value(0),
        value(last / 2),
        value(last),
        output::time(time_of(next, last)),
        next.method.clone(),
        if next.beside_last.is_finite() {
            format!("{:.2}", next.beside_last)
        } else {
            "unknown".into()
        },
    ]
}

/// The decimals needed to distinguish the values and their intervals.
fn digits(next: &Forecast) -> usize {
    let finite = || next.values.iter().copied().filter(|value| value.is_finite());
    let spread = finite().fold(f64::MIN, f64::max) - finite().fold(f64::MAX, f64::min);
    let widths = next.high.iter().zip(&next.values).map(|(high, value)| high - value);
    let least = widths.chain([spread]).filter(|size| *size > 0.0).fold(f64::INFINITY, f64::min);
    // Without a spread, five significant digits suffice.
    let scale = match least.is_finite() {
        true => least,
        false => finite().fold(1.0, |_, value| value.abs().max(1e-9)) / 1e3,
    };
    (1.0 - scale.log10().floor()).clamp(0.0, 9.0) as usize
}

fn about(next: &Forecast) -> String {
    let error = match next.beside_last {
        error if error.is_finite() => {
            format!("; recent mean error {error:.2} relative to repeating the last value")
        }
        _ => String::new(),
    };
    format!("by {}{error}", next.method)
}

/// Prints a line per field, and every value if there is only one field.
fn show(all: &[Forecast]) {
    output::print(&output::table(&HEADERS, all.iter().map(row)));
    if let [next] = all {
        let digits = digits(next);
        let number = |value: f64| format!("{value:.digits$}");
        let rows = predictions(next).into_iter().map(|it| {
            let end = |end: f64| if end.is_finite() { number(end) } else { String::new() };
            vec![output::time(it.time), number(it.value), end(it.low), end(it.high)]
        });
        output::say("");
        output::print(&output::table(&["TIME", ">VALUE", ">LOW", ">HIGH"], rows));
    }
    if all.iter().any(|next| next.low.is_empty()) {
        output::note("some fields have no prediction interval: too little history");
    }
}

fn object(next: &Forecast) -> Json {
    let mut object = json!({
        "field": next.field, "made_ns": next.made_ns, "step_ns": next.step_ns, "values": next.values,
        "low": next.low, "high": next.high, "method": next.method,
        "beside_last": next.beside_last.is_finite().then_some(next.beside_last),
    });
    if !next.topic.is_empty() {
        object["topic"] = json!(next.topic);
        object["point"] = json!(next.point);
    }
    object
}

fn of_recording(dir: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    let (times, options, setup) = (args.range.times()?, args.options(), args.setup()?);
    let dir = &args.machines.recording(dir, json)?;
    let stats = Arc::new(DetectStats::default());
    let types = args.bus.registry()?;
    let all =
        tidewire_detect::forecast_recorded_between(dir, &types, &options, &setup, times, &stats)
            .with_context(|| format!("cannot scan {}", dir.display()))?;
    if all.is_empty() {
        let more = if times == (None, None) { "record for longer" } else { "widen the time range" };
        anyhow::bail!(
            "{} has too little data for a forecast: {more}, or use a shorter --every",
            dir.display()
        );
    }
    match json {
        true => output::json(&all.iter().map(object).collect::<Vec<_>>())?,
        false => show(&all),
    }
    error::left_out(stats.snapshot().damaged, dir)
}

fn live(args: &Args, json: bool) -> anyhow::Result<()> {
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    args.machines.refuse()?;
    let mut params = json!(args.options());
    (params["zone"], params["model"]) = (json!(args.reading.zone), json!(args.params.model));
    let spec = NodeSpec::of(&args.bus, "forecast", forecast::KIND.name, params);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let (sender, received) = std::sync::mpsc::channel();
    let node = || {
        let sender = sender;
        forecast::run(&spec, &stop, &counts, |next| {
            let _ = sender.send(next.clone());
        })
    };
    let (topics, domain) = (args.params.topics.join(", "), args.bus.domain);
    let activity = args.limit.of(format!("forecasting {topics} in domain {domain}"));
    let mut latest: Vec<Forecast> = Vec::new();
    let mut screen = crate::base::screen::Screen::new();
    let outcome = foreground::run_with(node, &stop, &counts, &activity, |elapsed, report| {
        let mut is_new = false;
        for next in received.try_iter() {
            is_new = true;
            if json {
                output::say(&object(&next).to_string());
                continue;
            }
            let same = |it: &Forecast| {
                (&it.topic, &it.point, &it.field) == (&next.topic, &next.point, &next.field)
            };
            match latest.iter_mut().find(|it| same(it)) {
                Some(old) => *old = next,
                None => latest.push(next),
            }
        }
        if is_new && !json && screen.live() {
            screen.put(&output::table(&HEADERS, latest.iter().map(row)));
        }
        if latest.is_empty() || !screen.live() {
            progress.show(|| {
                let written: u64 = report.topics.values().map(|topic| topic.written).sum();
                format!(
                    "{:.0} s  {} written  {}",
                    elapsed.as_secs_f64(),
                    output::number(written, "forecast"),
                    report.note
                )
            });
        }
    });
    progress.clear();
    outcome?;
    if !json && !screen.live() {
        show(&latest);
    }
    Ok(())
}

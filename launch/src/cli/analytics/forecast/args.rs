//! The options of `tidewire forecast`. Those that a launch file shares are in [`forecast::Params`].

use std::path::PathBuf;

use tidewire_detect::{ForecastNodeOptions, ForecastSetup};
use tidewire_edge::base::time::TimeRange;
use tidewire_edge::base::{Bus, Usage};
use tidewire_edge::cli::foreground::TimeLimit;

use crate::cli::recording::file_options::FileOptions;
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
    pub range: TimeRange,
    /// CSV file: also try a small neural network, which takes some seconds to train
    #[arg(long)]
    pub network: bool,
    /// CSV file of prices: backtest trading on the forecasts, with this cost per trade
    #[arg(long, value_name = "COST", value_parser = parse_cost)]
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
    pub file_options: FileOptions,
    #[command(flatten)]
    pub bus: Bus,
}

fn parse_cost(text: &str) -> Result<f64, Usage> {
    match text.parse::<f64>() {
        Ok(cost) if cost.is_finite() && cost >= 0.0 => Ok(cost),
        _ => Err(Usage("write a number in the unit of the prices, such as 0.0002".to_owned())),
    }
}

impl Args {
    pub(super) fn options(&self) -> ForecastNodeOptions {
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

    /// The zone of the seasons, which is empty unless it is given.
    pub(super) fn zone(&self) -> String {
        self.file_options.reading.zone.clone().unwrap_or_default()
    }

    /// Resolves the time zone, and loads the pretrained model if one is named.
    pub(super) fn setup(&self) -> anyhow::Result<ForecastSetup> {
        forecast::Setup { zone: self.zone(), model: self.params.model.clone() }.open()
    }
}

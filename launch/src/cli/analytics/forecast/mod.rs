//! `tidewire forecast`: forecasts the series of a CSV file, a recording or live topics.
//!
//! This file chooses by the input, and handles recordings itself. That includes files of other
//! formats than CSV, which are imported into the cache.

mod args;
mod file;
mod live;
mod show;

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use tidewire_detect::DetectStats;
use tidewire_edge::base::{Usage, error};

pub use self::args::Args;
use super::machines;
use crate::cli::recording::import_cache;

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.range.needs(args.dir.as_deref())?;
    match (&args.file, &args.dir) {
        (Some(file), _) if import_cache::is_non_csv_file(file) => {
            forecast_recording(file, args, json)
        }
        (Some(file), _) => file::run(file, args, json),
        (None, Some(dir)) => forecast_recording(dir, args, json),
        (None, None) if args.params.topics.is_empty() => {
            Err(Usage("name an input: a CSV file, --live TOPIC, or -d RECORDING".into()).into())
        }
        (None, None) => live::run(args, json),
    }
}

fn forecast_recording(dir: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    let times = args.range.times()?;
    let options = args.options();
    let setup = args.setup()?;
    let dir = &machines::recording(dir, &args.file_options, &[], json)?;
    let stats = Arc::new(DetectStats::default());
    let types = args.bus.registry()?;
    let forecasts =
        tidewire_detect::forecast_recorded_between(dir, &types, &options, &setup, times, &stats)
            .with_context(|| format!("cannot scan {}", dir.display()))?;

    if forecasts.is_empty() {
        let remedy =
            if times == (None, None) { "record for longer" } else { "widen the time range" };
        anyhow::bail!(
            "{} has too little data for a forecast: {remedy}, or use a shorter --every",
            dir.display()
        );
    }
    if json {
        show::print_json(&forecasts)?;
    } else {
        show::print(&forecasts);
    }
    error::left_out(stats.snapshot().damaged, dir)
}

//! `tidewire detect`: detects anomalies on live topics, in a recording or in a file.
//!
//! This file finds out which input is meant. A CSV file without a model is scanned directly. Any
//! other file is imported into the cache, and scanned as a recording.

mod args;
mod charts;
mod file;
mod live;
mod recording;
mod results;

use std::path::Path;

use tidewire_edge::base::{error, output};

pub use self::args::Args;
use super::input::is_table;
use crate::cli::recording::import_cache;

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let params = &args.params;
    if let Some(dir) = params.models.iter().find(|path| path.is_dir()) {
        anyhow::bail!("{0} is a folder: for a recording write -d {0}", dir.display());
    }

    // The positional arguments are called `models`, but one of them may be the file to scan.
    let (tables, models): (Vec<_>, Vec<_>) = params.models.iter().partition(|path| is_table(path));
    let has_only_models = !models.is_empty() && params.topics.is_empty() && args.topic.is_empty();
    if has_only_models && !params.fields.is_empty() {
        output::note("--field does not apply to a model, which watches the fields of its training");
    }
    if let [table] = tables[..]
        && params.dir.is_none()
        && params.topics.is_empty()
    {
        return scan_file(args, table, !models.is_empty(), json);
    }

    anyhow::ensure!(tables.is_empty(), "one CSV file at a time, without --live and -d");
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    // `params.topics` are those of `--live`. Beside them, `-d` only supplies missed samples.
    match &args.params.dir {
        Some(dir) if args.params.topics.is_empty() && !args.catch_up => {
            recording::run(args, dir, json)
        }
        None if args.params.models.is_empty() && args.params.topics.is_empty() => {
            let message = "name an input: a CSV file, --live TOPIC, -d RECORDING, or a model";
            Err(error::Usage(message.into()).into())
        }
        _ => live::run(args, json),
    }
}

fn scan_file(args: &Args, table: &Path, has_models: bool, json: bool) -> anyhow::Result<()> {
    if !has_models && !import_cache::is_non_csv_file(table) {
        return file::run(table, args, json);
    }
    anyhow::ensure!(
        !args.plot && args.html.is_none(),
        "--plot and --html are for CSV files, without a model"
    );
    recording::run(args, table, json)
}

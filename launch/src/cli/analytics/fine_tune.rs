//! `tidewire train --base NAME|DIR`: fine-tunes a pretrained forecaster on a recording.
//!
//! A forecaster is a folder, called a *checkpoint*. The fine-tuned one is kept only if it beats its
//! base on held-out rows.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use serde_json::json;
use tidewire_detect::{DetectStats, ForecastNodeOptions, GridSeries};
use tidewire_edge::base::{Progress, Remedy, Usage, error, output, stdio};
use tidewire_models::bolt::{self, Checkpoint, FineTuned, MIN_STEPS, Stage, TuneOptions};

use super::train::Args;

pub fn run(args: &Args, base_path: &Path, json: bool) -> anyhow::Result<()> {
    if let Some(option) = args.detector_option() {
        let message =
            format!("{option} is for anomaly models: leave it out to fine-tune a forecaster");
        return Err(Usage(message).into());
    }
    let base = Checkpoint::open(base_path)?;
    let has_model = check_output(&args.output)?;

    let failed = || format!("cannot train on {}", args.dir.display());
    let stats = Arc::new(DetectStats::default());
    let recording = args.recording(json).with_context(failed)?;
    let topic = args.topic_in(&recording)?;
    let series = read_series(args, &recording, &topic, &stats).with_context(failed)?;
    let values: Vec<&[f64]> = series.iter().map(|series| series.values.as_slice()).collect();

    let tuned = fine_tune(args, &base, &values, json).with_context(failed)?;

    // The folder is usable afterwards, and a model in it is replaced only by a fine-tuned one.
    let bytes = match &tuned.checkpoint {
        Some(improved) => improved.save(&args.output)?,
        None if has_model => 0,
        None => base.save(&args.output)?,
    };

    let dir = args.output.display().to_string();
    if json {
        let model = Checkpoint::open(&args.output)?.describe();
        output::json(&json!({
            "file": dir,
            "bytes": bytes,
            "model": model,
            "kept": tuned.checkpoint.is_some(),
            "fine_tuning": tuned.report,
        }))?;
    } else {
        print_result(&tuned, &dir, &topic, bytes, has_model);
    }
    error::left_out(stats.snapshot().damaged, &args.dir)
}

/// Fails unless a forecaster may be written to `dir`, and returns whether that has one already.
fn check_output(dir: &Path) -> anyhow::Result<bool> {
    if stdio::is_output(dir) {
        let message = "--output cannot be `-`, because a forecaster is a folder: give a path";
        return Err(Usage(message.into()).into());
    }
    Checkpoint::is_in(dir)
        .remedy("give -o a new folder, or that of a fine-tuned model")
        .with_context(|| format!("cannot write a model to {}", dir.display()))
}

fn fine_tune(
    args: &Args,
    base: &Checkpoint,
    series: &[&[f64]],
    json: bool,
) -> anyhow::Result<FineTuned> {
    let mut options = TuneOptions { seed: args.seed, ..TuneOptions::default() };
    if args.epochs > 0 {
        options.epochs = args.epochs;
    }
    let mut progress = Progress::new(json);
    let tuned = bolt::fine_tune(base, series, options, &mut |stage| {
        progress.show(|| match stage {
            Stage::Encoding { done, windows } => format!("encoding window {done} of {windows}"),
            Stage::Training { epoch, epochs, loss } => {
                format!("pass {epoch} of {epochs}, loss {loss:.5}")
            }
        });
    });
    progress.clear();
    Ok(tuned?)
}

fn print_result(tuned: &FineTuned, dir: &str, topic: &str, bytes: u64, had_model: bool) {
    let report = &tuned.report;
    let base = &report.from;
    let result = if tuned.checkpoint.is_some() {
        format!(
            "{dir}: {base} fine-tuned on {} series of {topic}, {}",
            report.series,
            output::bytes(bytes)
        )
    } else if had_model {
        format!("{dir}: left as it was, since fine-tuning did not improve {base}")
    } else {
        format!("{dir}: a copy of {base}, since fine-tuning did not improve it")
    };
    output::say(&result);
    output::say(&format!(
        "quantile loss on held-out rows: {:.4} fine-tuned, {:.4} before",
        report.loss, report.loss_before
    ));

    let skipped = report.skipped_series;
    if skipped > 0 {
        output::note(&format!(
            "note: {skipped} series skipped: constant, or under {MIN_STEPS} steps"
        ));
    }
}

/// The chosen series, on the time grid that `forecast -d` uses.
fn read_series(
    args: &Args,
    dir: &Path,
    topic: &str,
    stats: &Arc<DetectStats>,
) -> anyhow::Result<Vec<GridSeries>> {
    let mut options = ForecastNodeOptions {
        topics: vec![topic.to_owned()],
        fields: args.field.clone(),
        ..ForecastNodeOptions::default()
    };
    options.every_ms = args.every_ms.unwrap_or(options.every_ms);
    let (start, end) = args.times()?;
    let selection = (start, end, &args.point[..]);
    let types = tidewire_edge::base::bus::registry(&args.types)?;
    let series = tidewire_detect::recorded_series(dir, &types, &options, selection, stats)?;
    anyhow::ensure!(
        !series.is_empty(),
        "{topic} has no rows there: check --point, --from and --to"
    );
    Ok(series)
}

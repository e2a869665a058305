//! `tidewire train --base NAME|DIR`: fine-tunes a pretrained forecaster on a recording.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use serde_json::json;
use tidewire_detect::{DetectStats, ForecastNodeOptions, GridSeries};
use tidewire_models::bolt::{self, Checkpoint, FineTuned, MIN_STEPS, Stage, TuneOptions};

use super::train::Args;
use crate::base::{Progress, Remedy, Usage, error, output, stdio};

pub fn run(args: &Args, from: &Path, json: bool) -> anyhow::Result<()> {
    if let Some(option) = args.detector_option() {
        let what =
            format!("{option} is for anomaly models: leave it out to fine-tune a forecaster");
        return Err(Usage(what).into());
    }
    let start = Checkpoint::open(from)?;
    if stdio::is_output(&args.output) {
        return Err(Usage(
            "--output cannot be `-`, because a forecaster is a folder: give a path".into(),
        )
        .into());
    }
    let has_model = Checkpoint::is_in(&args.output)
        .remedy("give -o a new folder, or that of a fine-tuned model")
        .with_context(|| format!("cannot write a model to {}", args.output.display()))?;
    let failed = || format!("cannot train on {}", args.dir.display());
    let stats = Arc::new(DetectStats::default());
    let recording = args.machines.recording(&args.dir, json).with_context(failed)?;
    let topic = args.topic_in(&recording)?;
    let series = read(args, &recording, &topic, &stats).with_context(failed)?;
    let values: Vec<&[f64]> = series.iter().map(|it| it.values.as_slice()).collect();

    let mut options = TuneOptions { seed: args.seed, ..TuneOptions::default() };
    if args.epochs > 0 {
        options.epochs = args.epochs;
    }
    let mut line = Progress::new(json);
    let tuned = bolt::fine_tune(&start, &values, options, &mut |stage| {
        line.show(|| match stage {
            Stage::Encoding { done, windows } => format!("encoding window {done} of {windows}"),
            Stage::Training { epoch, epochs, loss } => {
                format!("pass {epoch} of {epochs}, loss {loss:.5}")
            }
        });
    });
    line.clear();
    let FineTuned { checkpoint, report } = tuned.with_context(failed)?;

    // The folder is usable afterwards, and a model in it is replaced only by a fine-tuned one.
    let written = checkpoint.as_ref().or((!has_model).then_some(&start));
    let bytes = written.map(|it| it.save(&args.output)).transpose()?.unwrap_or(0);
    let (dir, kept) = (args.output.display().to_string(), checkpoint.is_some());
    if json {
        let model = Checkpoint::open(&args.output)?.describe();
        let result = json!({ "file": dir, "bytes": bytes, "model": model, "kept": kept, "fine_tuning": report });
        output::json(&result)?;
    } else {
        let from = &report.from;
        let used = report.series;
        output::say(&match (kept, has_model) {
            (true, _) => {
                format!(
                    "{dir}: {from} fine-tuned on {used} series of {topic}, {}",
                    output::bytes(bytes)
                )
            }
            (false, true) => {
                format!("{dir}: left as it was, since fine-tuning did not improve {from}")
            }
            (false, false) => {
                format!("{dir}: a copy of {from}, since fine-tuning did not improve it")
            }
        });
        let (loss, before) = (report.loss, report.loss_before);
        output::say(&format!(
            "quantile loss on held-out rows: {loss:.4} fine-tuned, {before:.4} before"
        ));
        if let skipped @ 1.. = report.skipped_series {
            output::note(&format!(
                "note: {skipped} series skipped: constant, or under {MIN_STEPS} steps"
            ));
        }
    }
    error::left_out(stats.snapshot().damaged, &args.dir)
}

/// The chosen series, on the time grid that `forecast -d` uses.
fn read(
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
    let part = (start, end, &args.point[..]);
    let types = crate::base::bus::registry(&args.types)?;
    let series = tidewire_detect::recorded_series(dir, &types, &options, part, stats)?;
    anyhow::ensure!(
        !series.is_empty(),
        "{topic} has no rows there: check --point, --from and --to"
    );
    Ok(series)
}

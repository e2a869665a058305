//! `tidewire train`: a model of normal operation from a recording, or a fine-tuned forecaster.

use std::path::PathBuf;

use anyhow::Context;
use serde_json::json;
use tidewire_detect::{TrainOptions, Trained};
use tidewire_models::bolt::Checkpoint;

use crate::base::time::{instant, millis};
use crate::base::{Progress, Usage, error, output};
use crate::cli::recording::import_cache;

const DEFAULT_KIND: &str = "autoencoder";

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire train -d run1 --topic vibration -o vibration.twm\n  \
                  tidewire train -d run1 --topic cpu --field usage_idle -o cpu.twm\n  \
                  tidewire train -d run1 --topic current --kind pca --exclude-faults truth -o current.twm\n  \
                  tidewire train -d run1 --topic current --from chronos-bolt-tiny -o current-model\n\n\
                  The recording is assumed to show normal operation; --exclude-faults removes known faults."
)]
pub struct Args {
    /// Folder of the recording, or a file that can be imported
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Topic or table to learn
    #[arg(short, long)]
    pub topic: String,
    /// Model file to write; a folder for a forecaster
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// Main detector: autoencoder, pca, drift or shock; rules for stuck and silent sensors are added
    #[arg(long, default_value = DEFAULT_KIND)]
    pub kind: String,
    /// Name that anomalies carry [default: <TOPIC>-<KIND>]
    #[arg(long)]
    pub id: Option<String>,
    /// Field to train on [default: every numeric one] (repeatable)
    #[arg(long, value_name = "FIELD")]
    pub field: Vec<String>,
    /// Only this collection point (repeatable)
    #[arg(long, value_name = "POINT")]
    pub point: Vec<String>,
    /// Start of the range (RFC 3339)
    #[arg(long, value_name = "TIME")]
    pub start: Option<String>,
    /// End of the range (RFC 3339), not included
    #[arg(long, value_name = "TIME")]
    pub end: Option<String>,
    /// Rows per window; 0: derived from the rate
    #[arg(long, default_value_t = 0)]
    pub window: usize,
    /// Rows from window to window; 0: derived from the window
    #[arg(long, default_value_t = 0)]
    pub hop: usize,
    /// Average this many rows into one
    #[arg(long, default_value_t = 0)]
    pub decimate: usize,
    /// Topic with the injected faults, to exclude them
    #[arg(long, value_name = "TOPIC")]
    pub exclude_faults: Option<String>,
    /// Fine-tune this model of a similar machine, if that beats training from scratch; or this pretrained forecaster (a name
    /// or a folder), if that improves it
    #[arg(long, value_name = "MODEL")]
    pub from: Option<PathBuf>,
    /// For a forecaster: average the rows over intervals of this length, as `forecast` does [default: 1s]
    #[arg(long = "every", value_name = "TIME", value_parser = millis)]
    pub every_ms: Option<i64>,
    /// Passes over the windows, 0: about 1,500 steps in all, or 12 passes for a forecaster
    #[arg(long, default_value_t = 0)]
    pub epochs: usize,
    /// Seed of weights and shuffling
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Folder with IDL of types the recording does not describe (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,
}

impl Args {
    /// The first option given that applies to anomaly models only.
    pub(super) fn detector_option(&self) -> Option<&'static str> {
        let options = [
            ("--kind", self.kind != DEFAULT_KIND),
            ("--id", self.id.is_some()),
            ("--window", self.window > 0),
            ("--hop", self.hop > 0),
            ("--decimate", self.decimate > 0),
            ("--exclude-faults", self.exclude_faults.is_some()),
        ];
        options.into_iter().find_map(|(option, is_given)| is_given.then_some(option))
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(from) = args.from.as_deref().filter(|from| Checkpoint::is_meant_by(from)) {
        return super::fine_tune::run(args, from, json);
    }
    if args.every_ms.is_some() {
        let what = "--every is for fine-tuning a forecaster with --from: for an anomaly model use --decimate";
        return Err(Usage(what.into()).into());
    }
    let mut options = TrainOptions {
        topic: args.topic.clone(),
        id: args.id.clone().unwrap_or_default(),
        fields: args.field.clone(),
        points: args.point.clone(),
        start: args.start.as_deref().map(instant).transpose()?,
        end: args.end.as_deref().map(instant).transpose()?,
        kind: args.kind.parse().map_err(Usage)?,
        window: args.window,
        hop: args.hop,
        decimate: args.decimate,
        exclude_faults: args.exclude_faults.clone(),
        from: args.from.clone(),
        ..TrainOptions::default()
    };
    options.fit.epochs = args.epochs;
    options.fit.seed = args.seed;
    let types = crate::base::bus::registry(&args.types)?;
    let dir = import_cache::folder(&args.dir, json)?;
    let mut line = Progress::new(json);
    let trained = tidewire_detect::learn(&dir, &types, &options, &mut |p| {
        line.show(|| format!("{}: pass {} of {}, loss {:.5}", p.kind, p.epoch, p.epochs, p.loss));
    });
    line.clear();
    let Trained { model, damaged } =
        trained.with_context(|| format!("cannot train on {}", args.dir.display()))?;
    model.save(&args.output)?;
    let bytes = std::fs::metadata(&args.output).map_or(0, |m| m.len());
    let header = model.header();
    if json {
        output::json(&json!({ "file": args.output, "bytes": bytes, "model": header }))?;
        return error::left_out(damaged, &args.dir);
    }
    output::say(&format!(
        "{}: {} on {} ({}), {}",
        args.output.display(),
        header.id,
        header.topic,
        header.fields.join(", "),
        output::bytes(bytes)
    ));
    if let Some(start) = model.start() {
        let (error, own) = (start.error, start.own_error);
        output::say(&match start.from_other {
            true => format!(
                "fine-tuned from the other model: error {error:.4} on held-out rows, {own:.4} from scratch"
            ),
            false => format!(
                "trained from scratch: error {own:.4} on held-out rows, {error:.4} with the other model"
            ),
        });
    }
    error::left_out(damaged, &args.dir)
}

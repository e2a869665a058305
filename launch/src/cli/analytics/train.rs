//! `tidewire train`: learns a model of normal operation from a recording, for `tidewire detect`.
//!
//! A model of *relations* predicts each field of a row from the others. The models of *windows*
//! judge several successive rows at once. If `--base` names a pretrained forecaster, the command
//! fine-tunes that instead, in [`super::fine_tune`].

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_detect::{TrainOptions, Trained, TrainedRelations};
use tidewire_edge::base::time::{TimeRange, instant, millis};
use tidewire_edge::base::{Progress, Usage, error, output, stdio};
use tidewire_idl::TypeRegistry;
use tidewire_models::bolt::Checkpoint;
use tidewire_models::relations::Trial;
use tidewire_models::{Kind, Model, relations};

use super::training_report::TrainingReport;
use crate::cli::analytics::machines::{self, table_of_file};
use crate::cli::paths::is_same_file;
use crate::cli::recording::file_options::FileOptions;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire train -d run1 --topic vibration -o vibration.twm\n  \
                  tidewire train -d run1 --topic cpu --field usage_idle -o cpu.twm\n  \
                  tidewire train -d run1 --topic /odom --topic /cmd_vel -o base.twm\n  \
                  tidewire train -d run1 --topic current --kind pca --exclude-faults truth -o current.twm\n  \
                  tidewire train -d run1 --topic current --base chronos-bolt-tiny -o current-model\n\n\
                  The recording is assumed to show normal operation; --exclude-faults removes known faults."
)]
pub struct Args {
    /// Folder of the recording, or a file that can be imported
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Topic or table to learn; further ones of the same machine help to predict it (repeatable) [default: the only table of a file]
    #[arg(short, long)]
    topic: Vec<String>,
    /// Model file to write; a folder for a forecaster
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// relations predicts each field from the others; autoencoder, pca, drift and shock judge windows of rows [default: relations;
    /// autoencoder with --window, --hop, --decimate or such a --base]
    #[arg(long)]
    pub kind: Option<String>,
    /// Name that anomalies carry [default: <TOPIC>-<KIND>]
    #[arg(long)]
    pub id: Option<String>,
    /// Field to train on [default: every measurement] (repeatable)
    #[arg(long, value_name = "FIELD")]
    pub field: Vec<String>,
    /// Only this collection point (repeatable)
    #[arg(long, value_name = "POINT")]
    pub point: Vec<String>,
    /// Begin at this time: 2026-11-22T10:00:00Z, 2026-11-22, or 10m for 10 minutes ago
    #[arg(long, value_name = "TIME", value_parser = time_or_model)]
    from: Option<TimeOrModel>,
    #[arg(long = "start", hide = true, value_name = "TIME", value_parser = instant)]
    old_from: Option<i64>,
    /// End before this time
    #[arg(long, alias = "end", value_name = "TIME", value_parser = instant)]
    to: Option<i64>,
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
    base: Option<PathBuf>,
    /// For a forecaster: average the rows over intervals of this length, as `forecast` does [default: 1s]
    #[arg(long = "every", value_name = "TIME", value_parser = millis)]
    pub every_ms: Option<i64>,
    /// Passes of training; 0 chooses them from the kind of model and the amount of data
    #[arg(long, default_value_t = 0)]
    pub epochs: usize,
    /// Seed of weights and shuffling
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Folder with IDL of types the recording does not describe (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,
    #[command(flatten)]
    file_options: FileOptions,
}

/// `--from MODEL` is the older spelling of `--base MODEL`.
#[derive(Clone, Debug)]
enum TimeOrModel {
    Time(i64),
    Model(PathBuf),
}

/// A model that exists wins over a time. What is neither, but looks like the path or name of a
/// model, counts as a model, so that the error says that this is missing.
fn time_or_model(text: &str) -> Result<TimeOrModel, Usage> {
    let path = Path::new(text);
    let is_model = path.is_file() || Checkpoint::is_in(path).unwrap_or(false);
    let is_path = text.contains('/') || text.ends_with(".twm") || Checkpoint::is_meant_by(path);
    match instant(text) {
        Ok(time) if !is_model => Ok(TimeOrModel::Time(time)),
        Err(error) if !is_model && !is_path => Err(error),
        _ => Ok(TimeOrModel::Model(path.to_owned())),
    }
}

impl Args {
    /// The folder of the recording to train on.
    pub(super) fn recording(&self, json: bool) -> anyhow::Result<PathBuf> {
        if !self.dir.is_file() {
            self.file_options.require_unset()?;
        }
        machines::recording(&self.dir, &self.file_options, &[], json)
    }

    /// The inclusive start and the exclusive end.
    pub(super) fn times(&self) -> Result<(Option<i64>, Option<i64>), Usage> {
        let from = match (&self.from, self.old_from) {
            (Some(TimeOrModel::Time(_)), Some(_)) => return Err(Usage::twice("--from", "--start")),
            (Some(TimeOrModel::Time(from)), None) => Some(*from),
            (_, start) => start,
        };
        TimeRange { from, to: self.to }.times()
    }

    fn check_output(&self) -> Result<(), Usage> {
        stdio::refuse_terminal(&self.output, "a model")?;
        if is_same_file(&self.output, &self.dir) {
            let message = "has the data to train on: give -o another name, such as model.twm";
            return Err(Usage(format!("{} {message}", self.output.display())));
        }
        Ok(())
    }

    /// The topic or table to learn. `recording` is the folder that has the rows of `--dir`.
    pub(super) fn topic_in(&self, recording: &Path) -> Result<String, Usage> {
        let topic = self.topic.first().cloned().or_else(|| table_of_file(&self.dir, recording));
        topic.ok_or_else(|| Usage("name the topic or table to learn with --topic".into()))
    }

    /// The model to fine-tune.
    fn base(&self) -> Result<Option<&Path>, Usage> {
        match (&self.from, &self.base) {
            (Some(TimeOrModel::Model(_)), Some(_)) => Err(Usage::twice("--base", "--from MODEL")),
            (Some(TimeOrModel::Model(base)), None) => Ok(Some(base)),
            (_, base) => Ok(base.as_deref()),
        }
    }

    /// The kind of a model of windows, or `None` for a model of relations.
    fn window_kind(&self, base: Option<&Path>) -> anyhow::Result<Option<Kind>> {
        let has_windows = self.window > 0 || self.hop > 0 || self.decimate > 0;
        match self.kind.as_deref() {
            Some(relations::KIND) if has_windows => {
                let message = "a model of relations takes rows as they are: leave out --window, \
                     --hop and --decimate";
                Err(Usage(message.into()).into())
            }
            Some(relations::KIND) => Ok(None),
            Some(kind) => {
                // The error ends with a list of the kinds, which lacks that of relations.
                let kind =
                    kind.parse().map_err(|error| Usage(format!("{error}, {}", relations::KIND)))?;
                Ok(Some(kind))
            }
            None => {
                let base = base.map(Model::load).transpose()?;
                let is_of_windows =
                    has_windows || base.is_some_and(|base| base.relations().is_none());
                Ok(is_of_windows.then_some(Kind::Autoencoder))
            }
        }
    }

    /// The first option given that applies to anomaly models only.
    pub(super) fn detector_option(&self) -> Option<&'static str> {
        let options = [
            ("--kind", self.kind.as_ref().is_some_and(|kind| kind != Kind::Autoencoder.name())),
            ("--id", self.id.is_some()),
            ("a second --topic", self.topic.len() > 1),
            ("--window", self.window > 0),
            ("--hop", self.hop > 0),
            ("--decimate", self.decimate > 0),
            ("--exclude-faults", self.exclude_faults.is_some()),
        ];
        options.into_iter().find_map(|(option, is_given)| is_given.then_some(option))
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let base = args.base()?;
    let (start, end) = args.times()?;
    if let Some(base) = base.filter(|base| Checkpoint::is_meant_by(base)) {
        return super::fine_tune::run(args, base, json);
    }
    args.check_output()?;
    if args.every_ms.is_some() {
        let message = "--every is for fine-tuning a forecaster with --base: for an anomaly model \
             use --decimate";
        return Err(Usage(message.into()).into());
    }

    let window_kind = args.window_kind(base)?;
    let companions = args.topic.get(1..).unwrap_or_default();
    if window_kind.is_some() && !companions.is_empty() {
        let message = "only a model of relations reads several topics: give one --topic, or leave out \
             --kind, --window, --hop and --decimate";
        return Err(Usage(message.into()).into());
    }
    let types = tidewire_edge::base::bus::registry(&args.types)?;
    let dir = args.recording(json)?;
    let mut options = TrainOptions {
        topic: args.topic_in(&dir)?,
        id: args.id.clone().unwrap_or_default(),
        fields: args.field.clone(),
        points: args.point.clone(),
        start,
        end,
        window: args.window,
        hop: args.hop,
        decimate: args.decimate,
        exclude_faults: args.exclude_faults.clone(),
        from: base.map(Path::to_owned),
        ..TrainOptions::default()
    };
    options.fit.epochs = args.epochs;
    options.fit.seed = args.seed;

    let (Trained { model, damaged }, trial) =
        train(&dir, &types, options, companions, window_kind, json)
            .with_context(|| format!("cannot train on {}", args.dir.display()))?;
    let bytes = save(&model, &args.output)?;
    let report = TrainingReport::of(&model, trial);
    if json {
        output::json(&json!({
            "file": args.output,
            "bytes": bytes,
            "model": model.describe(),
            "report": report,
        }))?;
    } else {
        print_result(&model, report.as_ref(), &args.output, bytes);
    }
    error::left_out(damaged, &args.dir)
}

/// Trains a model of `window_kind`, or else of relations. Only that has a trial on held-back rows.
fn train(
    dir: &Path,
    types: &TypeRegistry,
    options: TrainOptions,
    companions: &[String],
    window_kind: Option<Kind>,
    json: bool,
) -> anyhow::Result<(Trained, Option<Trial>)> {
    let mut progress = Progress::new(json);
    let outcome = if let Some(kind) = window_kind {
        let options = TrainOptions { kind, ..options };
        let trained = tidewire_detect::learn(dir, types, &options, &mut |pass| {
            progress.show(|| {
                format!(
                    "{}: pass {} of {}, loss {:.5}",
                    pass.kind, pass.epoch, pass.epochs, pass.loss
                )
            });
        });
        trained.map(|trained| (trained, None)).map_err(Into::into)
    } else {
        progress.show(|| format!("reading {}", options.topic));
        let trained =
            tidewire_detect::learn_relations_with(dir, types, &options, companions, &mut |done| {
                progress.show(|| format!("training: {:.0} %", 100.0 * done));
            });
        trained.map(|TrainedRelations { trained, trial }| (trained, trial))
    };
    progress.clear();
    Ok(outcome?)
}

/// Writes a model, and returns its size.
fn save(model: &Model, file: &Path) -> anyhow::Result<u64> {
    // `Model::save` renames a file into place, which must not happen to standard output.
    if stdio::is_output(file) {
        let content = model.to_bytes()?;
        std::fs::write(file, &content)?;
        return Ok(content.len() as u64);
    }
    model.save(file)?;
    Ok(std::fs::metadata(file).map_or(0, |metadata| metadata.len()))
}

fn print_result(model: &Model, report: Option<&TrainingReport<'_>>, file: &Path, bytes: u64) {
    let header = model.header();
    output::say(&format!(
        "{}: {} on {} ({}), {}",
        file.display(),
        header.id,
        header.topic,
        header.fields.join(", "),
        output::bytes(bytes)
    ));
    if let Some(report) = report {
        report.print();
    }
    print_comparison_with_base(model);
}

/// With `--base`, says whether training started from that model or from scratch, and both errors.
fn print_comparison_with_base(model: &Model) {
    let Some(start) = model.start() else { return };
    let with_base = start.error;
    let from_scratch = start.own_error;
    if !start.from_other {
        output::say(&format!(
            "trained from scratch: error {from_scratch:.4} on held-out rows, {with_base:.4} with \
             the other model"
        ));
        if model.relations().is_some() {
            output::note(
                "--base was dropped, since its relations show no clear gain on this machine",
            );
        }
        return;
    }

    let verb =
        if model.relations().is_some() { "kept the relations of" } else { "fine-tuned from" };
    output::say(&format!(
        "{verb} the other model: error {with_base:.4} on held-out rows, {from_scratch:.4} from \
         scratch"
    ));
    if with_base > from_scratch {
        output::say(
            "the other model is less exact here, but knows conditions that a short history lacks",
        );
    }
}

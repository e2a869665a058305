//! `tidewire model`: inspects models, downloads pretrained ones, and swaps files under running
//! detectors.
//!
//! A *detector* model is a `.twm` file, which running detectors reload when it changes. A swap
//! keeps the old one beside it, as `NAME.previous`. A *forecaster* is a folder, called a
//! checkpoint.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Subcommand;
use serde_json::json;
use tidewire_edge::base::{Progress, Usage, output};
use tidewire_models::Model;
use tidewire_models::bolt::{Bolt, Cache, Checkpoint, Description, Hub, Name};

use super::training_report::TrainingReport;

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  tidewire model show vibration.twm\n  \
                  tidewire model swap vibration.twm new.twm\n  tidewire model back vibration.twm\n  \
                  tidewire model pull chronos-bolt-tiny\n\n\
                  A running detector switches to the new file between two samples.")]
pub enum Command {
    /// Show the inputs of models, and what they were trained on
    Show {
        /// Model files, or names or folders of pretrained forecasters
        #[arg(required = true, value_name = "MODEL")]
        models: Vec<PathBuf>,
    },
    /// Download a pretrained forecaster from huggingface.co into the user's cache
    #[command(after_help = "Example:\n  tidewire model pull chronos-bolt-tiny\n\n\
                      HF_ENDPOINT names a mirror, and HF_TOKEN gives access to a private model.")]
    Pull {
        /// chronos-bolt-tiny, -mini, -small or -base, or OWNER/NAME of another Chronos-Bolt model
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Replace a model that is in use; the old one is kept
    Swap {
        /// The file that detectors use
        #[arg(value_name = "MODEL")]
        model: PathBuf,
        /// The new one
        #[arg(value_name = "NEW")]
        new: PathBuf,
    },
    /// Roll back to the previous model
    Back {
        /// The file that detectors use
        #[arg(value_name = "MODEL")]
        model: PathBuf,
    },
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Show { models } => show(models, json),
        Command::Pull { name } => pull(name, json),
        Command::Swap { model, .. } | Command::Back { model } if model.is_dir() => {
            let reason = "is a folder, and only .twm files are swapped: restart a forecaster to \
                 change its model";
            Err(Usage(format!("{} {reason}", model.display())).into())
        }
        Command::Swap { model, new } => swap(model, new, json),
        Command::Back { model } => roll_back(model, json),
    }
}

/// Replaces `model` with `new`, which must be for the same topic, type and fields.
fn swap(model: &Path, new: &Path, json: bool) -> anyhow::Result<()> {
    let old = Model::load(model)?;
    let replacement = Model::load(new)?;
    let header = replacement.header();
    old.check_schema(&header.type_name, &header.fields)
        .with_context(|| format!("{} cannot replace {}", new.display(), model.display()))?;
    anyhow::ensure!(
        old.header().topic == header.topic,
        "{} is for topic {}, and {} for {}",
        new.display(),
        header.topic,
        model.display(),
        old.header().topic
    );

    old.save(&previous_path(model))?;
    replacement.save(model)?;
    print_active(model, &replacement, json)
}

/// Exchanges a model with the previous one, so that a second rollback undoes the first.
fn roll_back(model: &Path, json: bool) -> anyhow::Result<()> {
    let previous = previous_path(model);
    let old = Model::load(&previous)
        .with_context(|| format!("{} has no previous model", model.display()))?;

    // Renaming also works for a model that cannot be read.
    let rename = |from: &Path, to: &Path| {
        std::fs::rename(from, to)
            .and_then(|()| tidewire_log::output::sync_name(to))
            .map_err(|error| anyhow::anyhow!("cannot move {}: {error}", model.display()))
    };
    let aside = model.with_extension("twm.aside");
    rename(model, &aside)?;
    rename(&previous, model)?;
    rename(&aside, &previous)?;
    print_active(model, &old, json)
}

fn pull(given: &str, json: bool) -> anyhow::Result<()> {
    let name = Name::parse(given).map_err(|error| Usage(error.to_string()))?;
    let mut progress = Progress::new(json);
    let pulled = Hub::from_env().pull(&name, &Cache::of_user(), &mut |done, total| {
        progress.show(|| format!("{name}: {} of {}", output::bytes(done), output::bytes(total)));
    });
    progress.clear();
    let pulled = pulled?;

    if json {
        return output::json(&json!({
            "name": name.to_string(),
            "dir": pulled.dir.to_string_lossy(),
            "bytes": pulled.bytes,
            "sha256": pulled.sha256,
            "downloaded": pulled.downloaded,
        }));
    }
    let state = if pulled.downloaded { "downloaded to" } else { "up to date in" };
    let size = output::bytes(pulled.bytes);
    let dir = pulled.dir.display();
    output::say(&format!("{name} ({size}): {state} {dir}"));
    output::note(&format!("use it with `tidewire forecast --model {given}`"));
    Ok(())
}

/// The path of the previous model.
fn previous_path(model: &Path) -> PathBuf {
    let mut name = model.as_os_str().to_owned();
    name.push(".previous");
    name.into()
}

fn print_active(file: &Path, model: &Model, json: bool) -> anyhow::Result<()> {
    if json {
        return output::json(&json!({ "file": file, "model": model.describe() }));
    }
    output::say(&format!("{} is {} now", file.display(), model.header().id));
    output::note("running detectors load it within a second");
    Ok(())
}

fn show(files: &[PathBuf], json: bool) -> anyhow::Result<()> {
    let mut detectors = Vec::new();
    let mut forecasters = Vec::new();
    let mut objects = Vec::new();
    for file in files {
        if Checkpoint::is_meant_by(file) {
            let checkpoint = Checkpoint::open(file)?;
            // Building the network checks every tensor.
            Bolt::new(&checkpoint)?;
            let dir = checkpoint.dir().display().to_string();
            let description = checkpoint.describe();
            objects.push(json!({ "file": dir, "model": description }));
            forecasters.push((dir, description));
        } else {
            let model = Model::load(file)?;
            objects.push(json!({ "file": file.to_string_lossy(), "model": model.describe() }));
            detectors.push((file.as_path(), model));
        }
    }
    if json {
        return output::json(&objects);
    }

    let mut tables = Vec::new();
    if !detectors.is_empty() {
        tables.push(detector_table(&detectors));
    }
    if !forecasters.is_empty() {
        tables.push(forecaster_table(&forecasters));
    }
    output::print(&tables.join("\n"));
    if let [(_, model)] = &detectors[..]
        && let Some(report) = TrainingReport::of(model, None)
    {
        report.print_learned();
    }
    Ok(())
}

fn forecaster_table(models: &[(String, Description)]) -> String {
    let rows = models.iter().map(|(dir, description)| {
        let from = description.fine_tuned.as_ref().and_then(|report| report["from"].as_str());
        let [parameters, context, horizon] =
            [description.parameters, description.context, description.horizon]
                .map(|size| output::count(size as u64));
        let from = from.unwrap_or("-").into();
        vec![dir.clone(), description.id.clone(), parameters, context, horizon, from]
    });
    let headers = ["FOLDER", "MODEL", ">PARAMETERS", ">CONTEXT", ">HORIZON", "FINE-TUNED FROM"];
    output::table(&headers, rows)
}

fn detector_table(models: &[(&Path, Model)]) -> String {
    let rows = models.iter().map(|(file, model)| {
        let header = model.header();
        let training = &header.training;
        vec![
            file.display().to_string(),
            header.id.clone(),
            header.topic.clone(),
            header.fields.join(", "),
            output::time(training.start),
            output::time(training.end),
            output::count(training.rows),
            abbreviated(&training.series),
        ]
    });
    let headers = ["FILE", "MODEL", "TOPIC", "FIELDS", "TRAINED FROM", "TO", ">ROWS", "POINTS"];
    output::table(&headers, rows)
}

/// The first of many names, and how many more there are.
fn abbreviated(names: &[String]) -> String {
    const MAX_NAMES: usize = 3;
    if names.len() <= MAX_NAMES {
        return names.join(", ");
    }
    format!("{} and {} more", names[..MAX_NAMES].join(", "), names.len() - MAX_NAMES)
}

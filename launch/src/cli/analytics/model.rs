//! `tidewire model`: inspects model files, and swaps them under running detectors.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Subcommand;
use serde_json::json;
use tidewire_models::Model;

use crate::base::output;

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  tidewire model show vibration.twm\n  \
                  tidewire model swap vibration.twm new.twm\n  tidewire model back vibration.twm\n\n\
                  A running detector switches to the new file between two samples.")]
pub enum Command {
    /// Show the inputs of models, and what they were trained on
    Show {
        /// Model files
        #[arg(required = true, value_name = "MODEL")]
        models: Vec<PathBuf>,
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
        Command::Swap { model, new } => {
            let (old, next) = (Model::load(model)?, Model::load(new)?);
            let header = next.header();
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
            old.save(&previous(model))?;
            next.save(model)?;
            print_active(model, &next, json)
        }
        Command::Back { model } => {
            let before = previous(model);
            let old = Model::load(&before)
                .with_context(|| format!("{} has no previous model", model.display()))?;
            // Renaming also works for a model that cannot be read.
            let (aside, failed) = (model.with_extension("twm.aside"), |error| {
                format!("cannot move {}: {error}", model.display())
            });
            std::fs::rename(model, &aside).map_err(failed).map_err(anyhow::Error::msg)?;
            std::fs::rename(&before, model).map_err(failed).map_err(anyhow::Error::msg)?;
            std::fs::rename(&aside, &before).map_err(failed).map_err(anyhow::Error::msg)?;
            print_active(model, &old, json)
        }
    }
}

/// The path of the previous model.
fn previous(model: &Path) -> PathBuf {
    let mut name = model.as_os_str().to_owned();
    name.push(".previous");
    name.into()
}

fn print_active(file: &Path, model: &Model, json: bool) -> anyhow::Result<()> {
    if json {
        return output::json(&json!({ "file": file, "model": model.header() }));
    }
    output::say(&format!("{} is {} now", file.display(), model.header().id));
    output::note("running detectors load it within a second");
    Ok(())
}

fn show(files: &[PathBuf], json: bool) -> anyhow::Result<()> {
    let models = files.iter().map(|file| Model::load(file)).collect::<Result<Vec<_>, _>>()?;
    if json {
        let all = files.iter().zip(&models);
        let all = all.map(|(file, model)| json!({ "file": file, "model": model.header() }));
        return output::json(&all.collect::<Vec<_>>());
    }
    let rows = files.iter().zip(&models).map(|(file, model)| {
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
            some(&training.series),
        ]
    });
    let headers = ["FILE", "MODEL", "TOPIC", "FIELDS", "TRAINED FROM", "TO", ">ROWS", "POINTS"];
    output::print(&output::table(&headers, rows));
    Ok(())
}

/// The first of many names, and how many others there are.
fn some(names: &[String]) -> String {
    const MAX_NAMES: usize = 3;
    match names.len().checked_sub(MAX_NAMES + 1) {
        Some(more) => format!("{} and {} others", names[..MAX_NAMES].join(", "), more + 1),
        None => names.join(", "),
    }
}

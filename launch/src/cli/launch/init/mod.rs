//! `tidewire init`: writes a launch file to start from.
//!
//! The argument is the name of an embedded template, `fleet` for a pair of them, or a file with a
//! table. For a table, [`csv`] generates a launch file that plays it.

mod companions;
mod csv;
mod extract;
mod fleet;
mod plant;

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde_json::json;
use tidewire_edge::base::output::{plain, shell_word};
use tidewire_edge::base::{Remedy, Usage, output, stdio};

use crate::cli::recording::import_cache;
use crate::kinds::csv::CsvFormat;

/// The name and the text of each template.
const TEMPLATES: [(&str, &str); 2] =
    [("robot", include_str!("robot.yaml")), (plant::NAME, plant::TEMPLATE)];

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire init robot\n  tidewire init plant -o line1.yaml\n  \
                  tidewire init fleet\n  tidewire init data.csv")]
pub struct Args {
    /// `robot` (ROS 2), `plant`, `fleet` (robots and their office), or a table to play: a CSV file, or a workbook or ZIP with one
    #[arg(value_name = "robot|plant|fleet|FILE")]
    pub source: PathBuf,
    /// The launch file to write [default: robot.yaml, plant.yaml, or named after the CSV file]; `fleet` adds -robot and -office to the name
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Replace the launch file if it exists
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub csv_format: CsvFormat,
}

/// Writes the launch file, and prints the command that runs it.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let is_printed = args.output.as_deref().is_some_and(stdio::is_output);
    if is_printed {
        refuse_printing_two_files(&args.source)?;
    }
    // A table in a file of this name is still played.
    if args.source.as_os_str() == fleet::NAME && !args.source.is_file() {
        return fleet::run(args, json);
    }

    let template = TEMPLATES.iter().find(|(name, _)| args.source.as_os_str() == *name);
    let name = template.map_or_else(|| csv::stem(&args.source), |(name, _)| (*name).to_owned());
    let file = args.output.clone().unwrap_or_else(|| format!("{name}.yaml").into());
    let (text, up_options) = match template {
        Some((_, text)) => {
            refuse_csv_options(args, &name)?;
            ((*text).to_owned(), "--for 0")
        }
        None => (launch_file_for_table(args, &file)?, "--for 0 --keep-dashboard"),
    };
    let is_plant = args.source.as_os_str() == plant::NAME;
    if is_printed {
        let text = if is_plant { plant::without_alerts() } else { text };
        // Standard output exists already, so it has to be opened as a file that is replaced.
        return write(&file, &text, true);
    }
    let mut alerts_file = None;
    if is_plant {
        alerts_file = Some(plant::write_with_alerts(&file, args.force)?);
    } else {
        write(&file, &text, args.force)?;
    }

    let shown = file.display().to_string();
    let next = up_command(&file, up_options);
    if json {
        return output::json(&json!({ "file": shown, "next": next }));
    }
    output::say(&format!("wrote {}. Run it, and open the link that it prints:", plain(&shown)));
    output::say(&format!("  {}", plain(&next)));
    if let Some(alerts_file) = alerts_file {
        output::say(&format!("Its alert rules are in {}.", plain(&alerts_file.to_string_lossy())));
        output::say("For your own machines, add: sim:=false 'broker:=mqtt://HOST/TOPIC/#'");
    }
    Ok(())
}

fn refuse_printing_two_files(source: &Path) -> Result<(), Usage> {
    if source.as_os_str() == fleet::NAME || import_cache::is_non_csv_file(source) {
        let source = source.display();
        return Err(Usage(format!(
            "--output cannot be `-`, because `init {source}` writes two files: give a path"
        )));
    }
    Ok(())
}

/// The text of a launch file that plays the user's table, which is first saved as CSV if need be.
fn launch_file_for_table(args: &Args, launch_file: &Path) -> anyhow::Result<String> {
    check_source(&args.source, launch_file)?;
    let (csv_file, csv_options) = if import_cache::is_non_csv_file(&args.source) {
        extract::table(args, launch_file)?
    } else {
        (args.source.clone(), csv::given_options(&args.csv_format)?)
    };
    csv::launch_file(&csv_file, csv_options, launch_file)
}

/// The command line that runs a launch file, for the user to copy.
fn up_command(file: &Path, options: &str) -> String {
    let shown = file.display().to_string();
    // A name that begins with a dash would be read as an option.
    let word = if shown.starts_with('-') { format!("./{shown}") } else { shown };
    format!("tidewire up {} {options}", shell_word(&word))
}

fn refuse_csv_options(args: &Args, template: &str) -> anyhow::Result<()> {
    if let Some(key) = csv::given_options(&args.csv_format)?.keys().next() {
        let option = key.replace('_', "-");
        let message = format!("--{option} is for a CSV file: leave it out of `init {template}`");
        return Err(Usage(message).into());
    }
    Ok(())
}

/// Fails unless `source` is a file, and another one than `launch_file`.
fn check_source(source: &Path, launch_file: &Path) -> anyhow::Result<()> {
    let word = shell_word(&source.to_string_lossy());
    if source.is_dir() {
        return Err(anyhow!("{} is a folder", source.display())).remedy(format!(
            "name a CSV file, or play a recording with `tidewire replay -d {word}`"
        ));
    }
    if !source.is_file() {
        let names = TEMPLATES.map(|(name, _)| name).into_iter().chain([fleet::NAME]);
        let remedy = match tidewire_idl::nearest(&source.to_string_lossy(), names) {
            Some(name) => format!("did you mean `tidewire init {name}`?"),
            None => "write `robot`, `plant`, `fleet`, or the path of a CSV file".to_owned(),
        };
        return Err(anyhow!("there is no file {}", source.display())).remedy(remedy);
    }
    if launch_file.canonicalize().ok() == Some(source.canonicalize()?) {
        return Err(anyhow!("{} is the CSV file itself", launch_file.display()))
            .remedy("name another launch file with -o FILE");
    }
    Ok(())
}

fn refuse_existing(file: &Path) -> anyhow::Result<()> {
    if file.symlink_metadata().is_ok() { exists_already(file) } else { Ok(()) }
}

/// Always fails, with the error for a file that only `--force` may replace.
fn exists_already(file: &Path) -> anyhow::Result<()> {
    Err(anyhow!("{} exists already", file.display()))
        .remedy("name another file with -o FILE, or replace it with --force")
}

fn write(file: &Path, text: &str, replace: bool) -> anyhow::Result<()> {
    let created = if replace { File::create(file) } else { File::create_new(file) };
    if created.as_ref().is_err_and(|error| error.kind() == ErrorKind::AlreadyExists) {
        return exists_already(file);
    }
    created
        .and_then(|mut created| created.write_all(text.as_bytes()))
        .and_then(|()| tidewire_log::output::sync(file))
        .with_context(|| format!("cannot write {}", file.display()))
        .remedy("name a file in a folder that you may write to with -o FILE")
}

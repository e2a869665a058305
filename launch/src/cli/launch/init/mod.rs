//! `tidewire init`: writes a launch file to start from.

mod csv;
mod extract;
mod fleet;

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde_json::json;

use crate::base::output::{self, plain, shell_word};
use crate::base::{Remedy, Usage, stdio};
use crate::cli::recording::import_cache;
use crate::kinds::csv::CsvFormat;

const TEMPLATES: [(&str, &str); 2] =
    [("robot", include_str!("robot.yaml")), ("plant", include_str!("plant.yaml"))];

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
    if is_printed
        && (args.source.as_os_str() == fleet::NAME || import_cache::is_other(&args.source))
    {
        let source = args.source.display();
        let what = format!(
            "--output cannot be `-`, because `init {source}` writes two files: give a path"
        );
        return Err(Usage(what).into());
    }
    // A table in a file of this name is still played.
    if args.source.as_os_str() == fleet::NAME && !args.source.is_file() {
        return fleet::run(args, json);
    }
    let template = TEMPLATES.iter().find(|(name, _)| args.source.as_os_str() == *name);
    let name = template.map_or_else(|| csv::stem(&args.source), |(name, _)| (*name).to_owned());
    let file = args.output.clone().unwrap_or_else(|| format!("{name}.yaml").into());
    let (text, options) = match template {
        Some((_, text)) => {
            refuse_csv_options(args, &name)?;
            ((*text).to_owned(), "--for 0")
        }
        None => {
            check_source(&args.source, &file)?;
            let (source, given) = match import_cache::is_other(&args.source) {
                true => extract::table(args, &file)?,
                false => (args.source.clone(), csv::given(&args.csv_format)?),
            };
            (csv::launch_file(&source, given, &file)?, "--for 0 --keep-dashboard")
        }
    };
    if is_printed {
        return write(&file, &text, true);
    }
    write(&file, &text, args.force)?;
    let shown = file.display().to_string();
    let next = up_command(&file, options);
    if json {
        return output::json(&json!({ "file": shown, "next": next }));
    }
    output::say(&format!("wrote {}. Run it, and open the link that it prints:", plain(&shown)));
    output::say(&format!("  {}", plain(&next)));
    Ok(())
}

fn up_command(file: &Path, options: &str) -> String {
    let shown = file.display().to_string();
    let word = if shown.starts_with('-') { format!("./{shown}") } else { shown };
    format!("tidewire up {} {options}", shell_word(&word))
}

fn refuse_csv_options(args: &Args, template: &str) -> anyhow::Result<()> {
    if let Some(key) = csv::given(&args.csv_format)?.keys().next() {
        let option = key.replace('_', "-");
        let what = format!("--{option} is for a CSV file: leave it out of `init {template}`");
        return Err(Usage(what).into());
    }
    Ok(())
}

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
        .with_context(|| format!("cannot write {}", file.display()))
        .remedy("name a file in a folder that you may write to with -o FILE")
}

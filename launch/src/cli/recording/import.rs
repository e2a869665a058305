//! `tidewire import`: adds MCAP files, ROS 2 bags and files of tables to a recording.
//!
//! A recording has one writer. If `tidewire serve` or `record` has it open, that process imports
//! the files; otherwise this one does. A file has several *parts* if it is an archive or a
//! workbook, and each part succeeds or fails by itself.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_edge::base::output::count;
use tidewire_edge::base::{AlreadyReported, Progress, error, output, shards};
use tidewire_files::rows::{Rejects, Settings};
use tidewire_files::{Access, FileImport, Import, Job, Report, TempSpace};
use tidewire_store::{Store, StoreOptions};
use tidewire_tiers::TIERS;

use super::file_options::FileOptions;
use super::{import_report, influxdb, interrupt};
use crate::cli::paths::is_same_file;
use crate::kinds::shared::import::{
    FileOutcome, ImportOptions, PartOutcome, RunningWriter, error_of,
};
use crate::kinds::shared::rules::RowRules;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire import drive.mcap -d run1\n  tidewire import rosbag2_2026_03_01 -d run1\n  \
                  tidewire import tank.csv weather.parquet -d run1\n  \
                  tidewire import pumps.csv -d run1 --table pump --tag site --zone Europe/Berlin\n  \
                  tidewire import may.zip -d run1 --table trades --events --exact price\n  \
                  tidewire import plant.xlsx -d run1 --sheet Boiler\n  \
                  tidewire import influxdb://localhost:8086 -d run1\n\n\
                  Data that the recording already has from a file is skipped, so an interrupted import resumes.\n\
                  An error in one file does not affect the others. The recording may be in use by `serve` or `record`."
)]
pub struct Args {
    /// MCAP files, ROS 2 bags (`.db3` or their folders), and tables: CSV, Excel, Parquet, Arrow, JSON lines, line protocol, MDF 4, Rerun's `.rrd`; also in gzip, zstd or ZIP; `-`: standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Folder of the recording, created if missing
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Collection point of messages that name none [default: the name of the file or folder]
    #[arg(long, value_name = "POINT")]
    pub point: Option<String>,
    /// Folder or file with your types (`.idl`, `.msg`, `.srv`, `.action`), for files that do not define them (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,
    /// Table that rows go to [default: the file's name]
    #[arg(long, value_name = "NAME")]
    pub table: Option<String>,
    /// Make an event table, which keeps rows of equal series and time [default: if the file has such rows]
    #[arg(long)]
    pub events: bool,
    /// Overwrite the values that the recording has for the same rows
    #[arg(long)]
    pub replace: bool,
    /// Write the rows that are rejected to this CSV file, with their lines and the reasons
    #[arg(long, value_name = "FILE")]
    pub rejected: Option<PathBuf>,
    /// Validate rows and messages, and correct rows, with the rules in this file
    #[arg(long, value_name = "FILE")]
    pub rules: Option<PathBuf>,
    #[command(flatten)]
    pub file_options: FileOptions,
    #[command(flatten)]
    pub influxdb: influxdb::Args,
}

impl Args {
    fn options(&self) -> ImportOptions {
        ImportOptions {
            point: self.point.clone(),
            types: self.types.clone(),
            table: self.table.clone(),
            events: self.events,
            database: self.influxdb.db.clone(),
            replace: self.replace,
            ..self.file_options.for_import()
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let Args { files, dir, .. } = args;
    if files.iter().any(|file| influxdb::is_url(file)) {
        return influxdb::run(args, json);
    }
    if let Some(missing) = files.iter().find(|file| !file.exists()) {
        anyhow::bail!("there is no {}", missing.display());
    }
    shards::refuse_share(
        dir,
        "send the rows to one of its recorders, with `tidewire write` or POST /ingest",
    )?;

    let options = args.options();
    let message_settings = options.for_messages()?;
    let mut rejects = create_rejects(args)?;
    let rules = RowRules::load(args.rules.as_ref())?;
    let mut progress = Progress::new(json);
    let mut summary = ImportSummary { args, json, entries: Vec::new(), is_complete: true };

    if let Some(mut writer) = RunningWriter::find(dir, &options, args.rules.as_ref())? {
        summary.import_each(|file| {
            let outcome =
                writer.import(file, rejects.as_mut(), &mut show_count(file, &mut progress));
            progress.clear();
            outcome.with_context(|| format!("cannot import {}", file.display()))
        })?;
        return summary.finish(writer.rule_failures);
    }

    let store = Store::open_tiered(dir, StoreOptions::default(), TIERS);
    let store = store.with_context(|| format!("cannot import into {}", dir.display()))?;
    rules.guard(&store);
    let row_settings = options.for_rows();
    summary.import_each(|file| {
        Ok(import_file(
            file,
            &store,
            &row_settings,
            &message_settings,
            rejects.as_mut(),
            &mut progress,
        )
        .into())
    })?;
    store.close()?;
    summary.finish(rules.failures())
}

/// Creates the file of `--rejected`, unless that would overwrite one of the files to import.
fn create_rejects(args: &Args) -> anyhow::Result<Option<Rejects>> {
    let Some(path) = &args.rejected else { return Ok(None) };
    if args.files.iter().any(|file| is_same_file(file, path)) {
        anyhow::bail!("--rejected would overwrite {}: give another file", path.display());
    }
    Ok(Some(Rejects::create(path)?))
}

/// Reports the files of one command, whichever process imports them.
struct ImportSummary<'a> {
    args: &'a Args,
    json: bool,
    /// The output of `--json`.
    entries: Vec<serde_json::Value>,
    /// No file has failed, and no row was rejected.
    is_complete: bool,
}

impl ImportSummary<'_> {
    /// Passes each file to `import`, and reports its outcome. A fatal error leaves the rest unread.
    fn import_each(
        &mut self,
        mut import: impl FnMut(&Path) -> anyhow::Result<FileOutcome>,
    ) -> anyhow::Result<()> {
        interrupt::on_interrupt(
            "the data so far is recorded: the same command resumes from there",
        )?;
        let files = &self.args.files;
        for (index, file) in files.iter().enumerate() {
            let added = import(file).and_then(|outcome| self.add_file(outcome));
            added.map_err(|error| with_unread_files(error, &files[index + 1..]))?;
        }
        Ok(())
    }

    fn add_file(&mut self, FileOutcome { parts, skipped }: FileOutcome) -> anyhow::Result<()> {
        let first = self.entries.len();
        for (name, outcome) in parts {
            self.add_part(&name, outcome)?;
        }
        // In JSON, what was skipped in a file goes into the entry of its first part.
        match self.entries.get_mut(first) {
            Some(entry) if self.json && !skipped.is_empty() => entry["skipped"] = skipped.into(),
            _ => skipped.iter().for_each(|note| output::note(note)),
        }
        Ok(())
    }

    fn add_part(&mut self, name: &str, outcome: PartOutcome) -> anyhow::Result<()> {
        let mut entry = match outcome {
            PartOutcome::Failed { causes, is_fatal } => {
                let error = error_of(causes).context(format!("cannot import {name}"));
                if is_fatal {
                    return Err(error);
                }
                error::report(&error);
                self.is_complete = false;
                json!({"error": format!("{error:#}")})
            }
            PartOutcome::Messages(imported) => {
                if !self.json {
                    import_report::print_messages(&imported, name);
                }
                import_report::messages_json(&imported)
            }
            PartOutcome::Rows { imported, facts } => {
                if !self.json {
                    import_report::print_rows(
                        &imported,
                        &facts,
                        name,
                        self.args.rejected.as_deref(),
                    );
                }
                self.is_complete &= imported.rejected == 0;
                import_report::rows_json(&imported, &facts)
            }
        };
        entry["file"] = name.into();
        self.entries.push(entry);
        Ok(())
    }

    fn finish(self, rule_failures: u64) -> anyhow::Result<()> {
        let dir = &self.args.dir;
        tidewire_edge::cli::recording::notices::report_failure_count(rule_failures, dir);
        if self.json {
            output::json(&self.entries)?;
        } else if self.entries.iter().any(|entry| entry.get("error").is_none()) {
            output::note(&format!("next: tidewire info -d {}", dir.display()));
        }
        if self.is_complete { Ok(()) } else { Err(AlreadyReported.into()) }
    }
}

/// Adds the files that were not read to an error of the recording.
fn with_unread_files(error: anyhow::Error, unread: &[PathBuf]) -> anyhow::Error {
    let unread: Vec<String> = unread.iter().map(|file| file.display().to_string()).collect();
    if unread.is_empty() {
        return error;
    }
    error.context(format!("stopped, and these files were not read: {}", unread.join(", ")))
}

/// Imports one file of any format.
pub fn import_file(
    file: &Path,
    store: &Store,
    rows: &Settings,
    messages: &Import,
    rejects: Option<&mut Rejects>,
    progress: &mut Progress,
) -> Report<FileImport> {
    let access = &Access::default();
    let space = &TempSpace::new(tidewire_query::spill_directory());
    let job = Job { store, rows, messages, access, space };
    let report = tidewire_files::import_all(file, &job, rejects, &mut show_count(file, progress));
    progress.clear();
    report
}

/// Shows how many rows or messages of a file have been read.
fn show_count(file: &Path, progress: &mut Progress) -> impl FnMut(&str, u64) {
    move |unit: &str, read| progress.show(|| format!("{}: {} {unit}", file.display(), count(read)))
}

//! `tidewire import`: messages of MCAP files and ROS 2 bags, and tables, into a recording.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_files::rows::{self, Rejects, Settings};
use tidewire_files::{Access, FileImport, Import, Imported, Job, LeftOut, Report, TempSpace};
use tidewire_store::{Store, StoreOptions};

use super::{influxdb, interrupt};
use crate::base::output::{self, count};
use crate::base::{AlreadyReported, Progress, error, shards};
use crate::kinds::csv::CsvFormat;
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
    /// Column that identifies a series, such as a site or a machine (repeatable)
    #[arg(long, value_name = "COLUMN")]
    pub tag: Vec<String>,
    /// Make an event table, which keeps rows of equal series and time [default: if the file has such rows]
    #[arg(long)]
    pub events: bool,
    /// Column to store as an exact decimal, such as a price (repeatable)
    #[arg(long, value_name = "COLUMN")]
    pub exact: Vec<String>,
    /// Sheet of a workbook [default: all visible ones]
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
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
    pub reading: CsvFormat,
    #[command(flatten)]
    pub influxdb: influxdb::Args,
}

impl Args {
    fn options(&self) -> ImportOptions {
        ImportOptions {
            point: self.point.clone(),
            types: self.types.clone(),
            table: self.table.clone(),
            tags: self.tag.clone(),
            events: self.events,
            exact: self.exact.clone(),
            sheet: self.sheet.clone(),
            database: self.influxdb.db.clone(),
            replace: self.replace,
            reading: self.reading.clone(),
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
    let messages = options.for_messages()?;
    let mut rejects = match &args.rejected {
        Some(path) if files.iter().any(|file| is_same(file, path)) => {
            anyhow::bail!("--rejected would overwrite {}: give another file", path.display())
        }
        path => path.as_deref().map(Rejects::create).transpose()?,
    };
    let rules = RowRules::load(args.rules.as_ref())?;
    let mut progress = Progress::new(json);
    let mut summary = Summary { args, json, entries: Vec::new(), is_whole: true };

    if let Some(mut writer) = RunningWriter::find(dir, &options, args.rules.as_ref())? {
        summary.import_each(|file| {
            let outcome = writer.import(file, rejects.as_mut(), &mut counter(file, &mut progress));
            progress.clear();
            outcome.with_context(|| format!("cannot import {}", file.display()))
        })?;
        return summary.finish(writer.rule_failures);
    }
    let store = Store::open(dir, StoreOptions::default());
    let store = store.with_context(|| format!("cannot import into {}", dir.display()))?;
    rules.guard(&store);
    let rows = options.for_rows();
    summary.import_each(|file| {
        Ok(take(file, &store, &rows, &messages, rejects.as_mut(), &mut progress).into())
    })?;
    store.close()?;
    summary.finish(rules.failures())
}

/// Reports the files of one command, whichever process imports them.
struct Summary<'a> {
    args: &'a Args,
    json: bool,
    /// The output of `--json`.
    entries: Vec<serde_json::Value>,
    /// No file has failed, and no row was rejected.
    is_whole: bool,
}

impl Summary<'_> {
    fn import_each(
        &mut self,
        mut import: impl FnMut(&Path) -> anyhow::Result<FileOutcome>,
    ) -> anyhow::Result<()> {
        interrupt::on_interrupt(
            "the data so far is recorded: the same command resumes from there",
        )?;
        let files = &self.args.files;
        for (at, file) in files.iter().enumerate() {
            let added = import(file).and_then(|outcome| self.add_file(outcome));
            added.map_err(|error| stopped(error, &files[at + 1..]))?;
        }
        Ok(())
    }

    fn add_file(&mut self, FileOutcome { parts, skipped }: FileOutcome) -> anyhow::Result<()> {
        let first = self.entries.len();
        for (name, outcome) in parts {
            self.add_part(&name, outcome)?;
        }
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
                self.is_whole = false;
                json!({"error": format!("{error:#}")})
            }
            PartOutcome::Messages(imported) => {
                if !self.json {
                    say(&imported, name);
                }
                object(&imported)
            }
            PartOutcome::Rows { imported, facts } => {
                if !self.json {
                    say_rows(&imported, &facts, name, self.args.rejected.as_deref());
                }
                self.is_whole &= imported.rejected == 0;
                object_of_rows(&imported, &facts)
            }
        };
        entry["file"] = name.into();
        self.entries.push(entry);
        Ok(())
    }

    fn finish(self, rule_failures: u64) -> anyhow::Result<()> {
        let dir = &self.args.dir;
        crate::cli::server::rules::report_failure_count(rule_failures, dir);
        if self.json {
            output::json(&self.entries)?;
        } else if self.entries.iter().any(|entry| entry.get("error").is_none()) {
            output::note(&format!("next: tidewire info -d {}", dir.display()));
        }
        if self.is_whole { Ok(()) } else { Err(AlreadyReported.into()) }
    }
}

/// Adds the files that were not read to an error of the recording.
fn stopped(error: anyhow::Error, rest: &[PathBuf]) -> anyhow::Error {
    let rest: Vec<String> = rest.iter().map(|file| file.display().to_string()).collect();
    match rest.is_empty() {
        true => error,
        false => {
            error.context(format!("stopped, and these files were not read: {}", rest.join(", ")))
        }
    }
}

/// Imports one file of any format.
pub fn take(
    file: &Path,
    store: &Store,
    rows: &Settings,
    messages: &Import,
    rejects: Option<&mut Rejects>,
    progress: &mut Progress,
) -> Report<FileImport> {
    let (access, space) = (&Access::default(), &TempSpace::new(tidewire_query::spill_directory()));
    let job = Job { store, rows, messages, access, space };
    let report = tidewire_files::import_all(file, &job, rejects, &mut counter(file, progress));
    progress.clear();
    report
}

/// Shows how many rows or messages of a file have been read.
fn counter(file: &Path, progress: &mut Progress) -> impl FnMut(&str, u64) {
    move |unit: &str, read| progress.show(|| format!("{}: {} {unit}", file.display(), count(read)))
}

fn is_same(one: &Path, other: &Path) -> bool {
    let place = |path: &Path| path.canonicalize().ok();
    place(one).is_some() && place(one) == place(other)
}

fn say(taken: &Imported, file: &str) {
    let rows = taken
        .topics
        .iter()
        .map(|topic| vec![topic.name.clone(), topic.type_name.clone(), count(topic.messages)]);
    if !taken.topics.is_empty() {
        output::print(&output::table(&["TOPIC", "TYPE", ">MESSAGES"], rows));
    }
    output::say(&format!(
        "{}: {}{}",
        output::plain(file),
        output::number(taken.messages, "message"),
        known(taken.known)
    ));
    for topic in &taken.topics {
        if let Some(why) = &topic.opaque {
            output::note(&format!("{}: its fields are not known: {why}", topic.name));
        }
    }
    print_left_out(&taken.left_out);
}

fn say_rows(
    taken: &rows::Imported,
    facts: &[(String, String)],
    file: &str,
    rejected: Option<&Path>,
) {
    if !taken.tables.is_empty() {
        let rows = taken.tables.iter().map(|table| vec![table.name.clone(), count(table.rows)]);
        output::print(&output::table(&["TABLE", ">ROWS"], rows));
    }
    output::say(&format!(
        "{}: {}{}",
        output::plain(file),
        output::number(taken.rows, "row"),
        known(taken.known)
    ));
    for (name, fact) in facts {
        output::say(&format!("  {name}: {}", output::plain(fact)));
    }
    taken
        .notes
        .iter()
        .chain(&taken.rejected_notes(output::number))
        .for_each(|note| output::note(note));
    match rejected {
        _ if taken.rejected == 0 => {}
        Some(path) => output::note(&format!("all of them are in {}", path.display())),
        None => output::note("`--rejected FILE` writes all of them to a file"),
    }
}

fn known(known: u64) -> String {
    match known {
        0 => String::new(),
        known => format!(", {} already imported", count(known)),
    }
}

pub fn print_left_out(left_out: &[LeftOut]) {
    left_out.iter().for_each(|left| output::note(&left.note(output::number)));
}

/// The same as JSON.
pub fn left(left_out: &[LeftOut]) -> Vec<serde_json::Value> {
    let left = |it: &LeftOut| json!({"topic": it.topic, "messages": it.messages, "why": it.why});
    left_out.iter().map(left).collect()
}

fn object(taken: &Imported) -> serde_json::Value {
    let topics = taken.topics.iter().map(|topic| {
        json!({"topic": topic.name, "type": topic.type_name, "messages": topic.messages, "opaque": topic.opaque})
    });
    json!({
        "messages": taken.messages, "known": taken.known,
        "topics": topics.collect::<Vec<_>>(), "left_out": left(&taken.left_out),
    })
}

fn object_of_rows(taken: &rows::Imported, facts: &[(String, String)]) -> serde_json::Value {
    let tables = taken.tables.iter().map(|table| json!({"table": table.name, "rows": table.rows}));
    let rejections =
        taken.rejections.iter().map(|it| json!({"line": it.line, "reason": it.reason}));
    let facts = facts.iter().map(|(name, fact)| (name.clone(), json!(fact)));
    json!({
        "rows": taken.rows, "known": taken.known, "tables": tables.collect::<Vec<_>>(),
        "rejected": taken.rejected, "rejections": rejections.collect::<Vec<_>>(),
        "reading": facts.collect::<serde_json::Map<_, _>>(), "notes": taken.notes,
    })
}

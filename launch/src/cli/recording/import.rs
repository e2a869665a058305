//! `tidewire import`: messages of MCAP files and ROS 2 bags, and tables, into a recording.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_files::rows::{self, Rejects, RowsError};
use tidewire_files::{Access, FileImport, FilesError, Import, Imported, LeftOut};
use tidewire_store::{Store, StoreOptions};

use super::interrupt;
use crate::base::output::{self, count};
use crate::base::{AlreadyReported, Progress, bus, error, shards};
use crate::kinds::csv::CsvFormat;
use crate::kinds::shared::rules::RowRules;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire import drive.mcap -d run1\n  tidewire import rosbag2_2026_03_01 -d run1\n  \
                  tidewire import tank.csv weather.parquet -d run1\n  \
                  tidewire import pumps.csv -d run1 --table pump --tag site --zone Europe/Berlin\n\n\
                  Data that the recording already has from a file is skipped, so an interrupted import resumes.\n\
                  An error in one file does not affect the others."
)]
pub struct Args {
    /// MCAP files, ROS 2 bags (`.db3` or their folders), and tables: CSV, Parquet, Arrow, JSON lines, line protocol, MDF 4, Rerun's `.rrd`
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
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let Args { files, dir, point, types, .. } = args;
    if let Some(missing) = files.iter().find(|file| !file.exists()) {
        anyhow::bail!("there is no {}", missing.display());
    }
    shards::refuse_share(
        dir,
        "send the rows to one of its recorders, with `tidewire write` or POST /ingest",
    )?;
    let how = Import { point: point.clone(), types: Some(bus::registry(types)?) };
    let options = rows::Options {
        table: args.table.clone(),
        tags: args.tag.clone(),
        replace: args.replace,
        reading: args.reading.options(),
    };
    let mut rejects = match &args.rejected {
        Some(path) if files.iter().any(|file| is_same(file, path)) => {
            anyhow::bail!("--rejected would overwrite {}: give another file", path.display())
        }
        path => path.as_deref().map(Rejects::create).transpose()?,
    };
    let rules = RowRules::load(args.rules.as_ref())?;
    let store = Store::open(dir, StoreOptions::default());
    let store = store.with_context(|| format!("cannot import into {}", dir.display()))?;
    rules.guard(&store);
    interrupt::on_interrupt("the data so far is recorded: the same command resumes from there")?;
    let (mut progress, mut all) = (Progress::new(json), Vec::new());
    for (at, file) in files.iter().enumerate() {
        let name = file.display();
        let taken = take(file, &store, &options, &how, rejects.as_mut(), &mut progress);
        progress.clear();
        let taken = taken.with_context(|| format!("cannot import {name}"));
        let taken = match taken {
            Err(error) if files.len() == 1 => return Err(error),
            Err(error) if is_of_recording(&error) => {
                let rest = files[at + 1..].iter().map(|file| format!("{}", file.display()));
                let rest = rest.collect::<Vec<_>>().join(", ");
                return Err(match rest.is_empty() {
                    true => error,
                    false => {
                        error.context(format!("stopped, and these files were not read: {rest}"))
                    }
                });
            }
            Err(error) => {
                error::report(&error);
                Err(format!("{error:#}"))
            }
            Ok(taken) => Ok(taken),
        };
        match &taken {
            _ if json => {}
            Err(_) => {}
            Ok(FileImport::Messages(taken)) => say(taken, &name.to_string()),
            Ok(FileImport::Rows(taken)) => {
                say_rows(taken, &name.to_string(), args.rejected.as_deref())
            }
        }
        all.push((file, taken));
    }
    store.close()?;
    crate::cli::server::rules::report_failures(&rules.details(), dir);
    let is_whole = all.iter().all(|(_, taken)| match taken {
        Ok(FileImport::Rows(taken)) => taken.rejected == 0,
        Ok(FileImport::Messages(_)) => true,
        Err(_) => false,
    });
    if json {
        let all = all.iter().map(|(file, taken)| match taken {
            Ok(FileImport::Messages(taken)) => object(&file.display().to_string(), taken),
            Ok(FileImport::Rows(taken)) => object_of_rows(&file.display().to_string(), taken),
            Err(error) => json!({"file": file, "error": error}),
        });
        output::json(&all.collect::<Vec<_>>())?;
    } else {
        output::note(&format!("next: tidewire info -d {}", dir.display()));
    }
    if is_whole { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// Whether the error comes from the recording, so that the next file would fail, too.
fn is_of_recording(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(RowsError::Store(_)))
        || matches!(error.downcast_ref(), Some(FilesError::Store(_)))
}

/// Imports one file of any format.
pub fn take(
    file: &Path,
    store: &Store,
    options: &rows::Options,
    how: &Import,
    rejects: Option<&mut Rejects>,
    progress: &mut Progress,
) -> anyhow::Result<FileImport> {
    let name = file.display();
    let mut show = |what: &str, read| progress.show(|| format!("{name}: {} {what}", count(read)));
    tidewire_files::import_file(file, store, (options, how), &Access::default(), rejects, &mut show)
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

fn say_rows(taken: &rows::Imported, file: &str, rejected: Option<&Path>) {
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
    for (name, fact) in &taken.facts {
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

fn object(file: &str, taken: &Imported) -> serde_json::Value {
    let topics = taken.topics.iter().map(|topic| {
        json!({"topic": topic.name, "type": topic.type_name, "messages": topic.messages, "opaque": topic.opaque})
    });
    json!({
        "file": file, "messages": taken.messages, "known": taken.known,
        "topics": topics.collect::<Vec<_>>(), "left_out": left(&taken.left_out),
    })
}

fn object_of_rows(file: &str, taken: &rows::Imported) -> serde_json::Value {
    let tables = taken.tables.iter().map(|table| json!({"table": table.name, "rows": table.rows}));
    let rejections =
        taken.rejections.iter().map(|it| json!({"line": it.line, "reason": it.reason}));
    let facts = taken.facts.iter().map(|(name, fact)| ((*name).to_owned(), json!(fact)));
    json!({
        "file": file, "rows": taken.rows, "known": taken.known, "tables": tables.collect::<Vec<_>>(),
        "rejected": taken.rejected, "rejections": rejections.collect::<Vec<_>>(),
        "reading": facts.collect::<serde_json::Map<_, _>>(), "notes": taken.notes,
    })
}

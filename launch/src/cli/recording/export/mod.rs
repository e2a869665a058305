//! `tidewire export`: writes topics and tables of a recording in other formats.

mod encode;
mod lines;
mod patterns;
mod rows;

use std::path::PathBuf;

use anyhow::Context;
use parking_lot::Mutex;
use serde_json::json;
use tidewire_files::Export;
use tidewire_qos::names::matches;
use tidewire_store::StoreReader;
use tidewire_viewer::Recorded;

use super::import::{left, print_left_out};
use super::import_cache;
use super::period::Period;
use crate::base::output::{self, count};
use crate::base::{Progress, Usage, stdio};
use encode::Format;

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire export -d run1 -o run1.mcap\n  \
                  tidewire export -d run1 -o arm.mcap --topic imu --topic '/arm/*'\n  \
                  tidewire export -d run1 -o incident --bag --from 2026-11-22T10:00:00Z --to 2026-11-22T10:05:00Z\n  \
                  tidewire export -d run1 -o tank.parquet --table tank\n  \
                  tidewire export -d run1 -o - --table tank --format jsonl\n  \
                  tidewire export -d run1 -o all --format parquet\n  \
                  tidewire export -d run1 -o high.csv --sql 'SELECT time, level FROM tank WHERE level > 4'\n\n\
                  Foxglove, Lichtblick, Rerun and `ros2 bag` open MCAP files; pandas, DuckDB and Excel the others.")]
pub struct Args {
    /// Folder of the recording, or a file that can be imported
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The file to write. Its extension selects the format: .mcap, .rrd, .parquet, .arrow, .csv, .json, .jsonl or .lp; `-`: standard output
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// Only this topic or table, or those that match a pattern such as '/arm/*' (repeatable)
    #[arg(long, visible_alias = "table", value_name = "TOPIC")]
    pub topic: Vec<String>,
    /// Write the result of this SQL query
    #[arg(long, value_name = "STATEMENT", conflicts_with_all = ["topic", "from", "to", "order"])]
    pub sql: Option<String>,
    /// Write each topic and table to a file of its own, in the folder that --output names; with `-o -`, the format of the one table
    #[arg(long, value_enum)]
    pub format: Option<Format>,
    /// Write a ROS 2 bag: --output names a new folder for an MCAP file and metadata.yaml
    #[arg(long, conflicts_with_all = ["sql", "format"])]
    pub bag: bool,
    #[command(flatten)]
    pub period: Period,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let is_printed = stdio::is_output(&args.output);
    if args.format.is_some() && args.sql.is_some() && !is_printed {
        let what = "--format cannot be used with --sql, except with `-o -`: the file's extension selects the format";
        return Err(Usage(what.into()).into());
    }
    if args.bag && is_printed {
        let what =
            "--output cannot be `-`, because a bag is a folder: give a path, or leave out --bag";
        return Err(Usage(what.into()).into());
    }
    let args = &Args { dir: import_cache::folder(&args.dir, json)?, ..args.clone() };
    match (args.format, Format::of(&args.output)) {
        _ if is_printed => to_standard_output(args, json),
        _ if args.bag => messages(args, json),
        (Some(format), _) => rows::all(args, format, json),
        (None, Some(format)) => rows::one(args, format, json),
        (None, None) if args.sql.is_some() => anyhow::bail!(
            "{}: for a query result, use a name that ends in .parquet, .arrow, .csv, .json or .jsonl",
            args.output.display()
        ),
        (None, None)
            if args.output.extension().is_some_and(|it| it.eq_ignore_ascii_case("rrd")) =>
        {
            curves(args, json)
        }
        (None, None) => {
            let ending = args.output.extension().unwrap_or_default();
            anyhow::ensure!(
                ending.is_empty() || ending.eq_ignore_ascii_case("mcap"),
                "{}: its ending does not say what to write: take .mcap for topics, .rrd for Rerun, and .parquet, .arrow, .csv, .json, .jsonl or .lp for tables",
                args.output.display()
            );
            messages(args, json)
        }
    }
}

/// There is no extension to select the format. Without `--format`, topics are written as MCAP and all else as CSV.
fn to_standard_output(args: &Args, json: bool) -> anyhow::Result<()> {
    if args.format.is_none() && args.sql.is_none() {
        let topics = StoreReader::open(&args.dir)?.topics();
        if topics.iter().any(|topic| is_selected(args, &topic.meta.name)) {
            stdio::refuse_terminal(&args.output, "MCAP (`--format csv` writes text)")?;
            return messages(args, json);
        }
    }
    let format = args.format.unwrap_or(Format::Csv);
    if matches!(format, Format::Parquet | Format::Arrow) {
        stdio::refuse_terminal(&args.output, format.ending())?;
    }
    rows::one(args, format, json)
}

/// Writes a Rerun file: numbers as curves, and ROS 2 messages as images and shapes.
fn curves(args: &Args, json: bool) -> anyhow::Result<()> {
    let (reader, file, (from, to)) = (open(args)?, &args.output, args.period.range.times()?);
    let chosen = rows::chosen(&tidewire_query::Engine::open(&args.dir)?, &args.topic)?;
    let name = crate::kinds::shared::rerun::name(&args.dir);
    let progress = Mutex::new(Progress::new(json));
    let all = Recorded {
        sees: &|title| chosen.iter().any(|source| source.name() == title),
        times: from.unwrap_or(i64::MIN)..=to.map_or(i64::MAX, |to| to - 1),
        max_hz: 0.0,
        goes_on: &|points| {
            progress.lock().show(|| format!("{} points", count(points as u64)));
            true
        },
        ..Recorded::all(&name)
    };
    let unknown = all.save(&reader, file);
    progress.lock().clear();
    let unknown = unknown.with_context(|| format!("cannot export {}", args.dir.display()))?;
    if json {
        return output::json(&json!({"file": file, "left_out": unknown}));
    }
    let what = chosen.iter().map(|source| source.name()).collect::<Vec<_>>().join(", ");
    let how = if reader.topics().iter().any(|it| it.meta.is_ros()) {
        ", or as images and shapes"
    } else {
        ""
    };
    output::say(&format!(
        "{}: the numbers of {}, as curves{how}",
        file.display(),
        output::plain(&what)
    ));
    output::note(
        "numbers are rounded to doubles, and strings and long sequences that Rerun cannot show are left out: MCAP and Parquet files have all",
    );
    if unknown > 0 {
        output::note(&format!(
            "{} of unknown type or encoding left out",
            output::number(unknown, "sample")
        ));
    }
    Ok(())
}

/// Opens the recording with the time order that the options select.
fn open(args: &Args) -> anyhow::Result<StoreReader> {
    crate::base::shards::warn_if_share(&args.dir);
    let mut reader = StoreReader::open(&args.dir)?;
    let usual = || reader.usual_order(|topic| is_selected(args, topic));
    reader.set_order(args.period.order().unwrap_or_else(usual));
    Ok(reader)
}

fn is_selected(args: &Args, topic: &str) -> bool {
    args.topic.is_empty() || args.topic.iter().any(|name| matches(name, topic))
}

fn warn_of_missing_schemas(args: &Args, reader: &StoreReader) {
    for topic in reader.topics().iter().filter(|it| it.alive > 0).map(|it| &it.meta) {
        let is_written = is_selected(args, &topic.name) && (topic.is_ros() || !args.bag);
        if is_written && topic.descriptor.is_none() {
            tracing::warn!(
                "topic \"{}\" has no schema, since its type {} was unknown when it was recorded: readers need their own \
                 definition of it, or choose the other topics with --topic",
                topic.name,
                topic.type_name
            );
        }
    }
}

fn messages(args: &Args, json: bool) -> anyhow::Result<()> {
    let (Args { dir, output: file, topic, .. }, (start, end)) = (args, args.period.range.times()?);
    let reader = open(args)?;
    let recorded = reader.topics();
    let names: Vec<&str> = recorded.iter().map(|topic| &*topic.meta.name).collect();
    let what = Export { topics: patterns::expand(topic, &names)?, start, end };
    let export = if args.bag { tidewire_files::export_bag } else { tidewire_files::export };
    let mut progress = Progress::new(json);
    let written = export(&reader, file, &what, &mut |written| {
        progress.show(|| format!("{} messages", count(written)));
    });
    progress.clear();
    let written = written.with_context(|| format!("cannot export {}", dir.display()))?;
    warn_of_missing_schemas(args, &reader);
    let tables = if topic.is_empty() { reader.tables().catalog().tables.len() as u64 } else { 0 };
    if json {
        return output::json(&json!({
            "file": file, "messages": written.messages, "left_out": left(&written.left_out),
        }));
    }
    output::say(&format!("{}: {}", file.display(), output::number(written.messages, "message")));
    print_left_out(&written.left_out);
    if written.messages == 0 && (start.is_some() || end.is_some()) {
        output::note(
            "nothing was recorded then; topics of ROS 2 go by their time of reception, unless --order says otherwise",
        );
    }
    if tables > 0 {
        output::note(&format!(
            "{} left out: an MCAP file has topics only; `--format parquet -o DIR` writes tables, too",
            output::number(tables, "table")
        ));
    }
    Ok(())
}

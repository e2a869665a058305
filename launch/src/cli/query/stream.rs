//! `tidewire stream`: runs a continuous SQL query, and prints its rows as they come.
//!
//! The query always follows a growing recording. Without `-d`, the command records the live topics
//! into a temporary folder, on a second thread, and follows that.

use std::path::Path;
use std::sync::mpsc::Sender;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_edge::base::output::{YELLOW, paint};
use tidewire_edge::base::{Activity, Bus, Counts, NodeSpec, Report, Stop, output, time};
use tidewire_edge::cli::foreground;
use tidewire_edge::cli::foreground::TimeLimit;
use tidewire_edge::kinds;
use tidewire_edge::kinds::params::Declared;
use tidewire_standing::Row;

use super::sql::show::value_text;
use crate::cli::analytics::input;
use crate::kinds::stream;

/// The prefix of the folders of temporary recordings.
const TEMP_PREFIX: &str = "tidewire-stream-";

/// Old samples are of no use, so a temporary recording keeps them only this long, or as long as
/// the query accepts late ones.
const MIN_RETENTION_S: u64 = 3600;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire stream -d plant \"SELECT date_bin(INTERVAL '1 minute', time) AS time,\n    \
                  point, avg(celsius) AS mean FROM temperature GROUP BY 1, 2\"\n  \
                  tidewire stream \"SELECT time, point, celsius FROM temperature WHERE celsius > 90\" --domain 42\n  \
                  tidewire stream \"…\" -d plant --output per_minute\n\n\
                  A row is emitted once its window is complete, and again if a late sample changes it.\n\
                  The final rows are those that the same SQL returns over the whole recording."
)]
pub struct Args {
    #[command(flatten)]
    pub params: stream::Params,
    #[arg(long = "since", hide = true, value_name = "TIME", value_parser = time::duration, conflicts_with = "since_ns")]
    old_since_ns: Option<Duration>,
    #[command(flatten)]
    pub limit: TimeLimit,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    match &args.params.dir {
        Some(dir) => follow_recording(args, dir, json),
        None => follow_live_topics(args, json),
    }
}

fn follow_recording(args: &Args, dir: &Path, json: bool) -> anyhow::Result<()> {
    input::refuse_file_as_recording(dir)?;
    let stop = Stop::at_keyboard()?;
    let activity = args.limit.of(format!("waiting for rows from {}", dir.display()));
    run_query(&query_spec(args, dir)?, &stop, &activity, json)
}

fn follow_live_topics(args: &Args, json: bool) -> anyhow::Result<()> {
    let stop = Stop::at_keyboard()?;
    remove_stale_recordings();
    let scratch = tempfile::Builder::new().prefix(TEMP_PREFIX).tempdir()?;
    let dir = scratch.path().join("recording");
    let activity = args.limit.of(format!("waiting for rows from domain {}", args.bus.domain));
    let query_spec = query_spec(args, &dir)?;
    let recorder_spec = recorder_spec(args, &dir);

    // Whichever of the two nodes ends first stops the other.
    std::thread::scope(|scope| {
        let recorder = scope.spawn(|| {
            let outcome = kinds::run(&recorder_spec, &stop, &Counts::default());
            stop.set();
            outcome
        });
        let queried = run_query(&query_spec, &stop, &activity, json);
        let recorded = recorder.join();
        queried?;
        recorded.map_err(|_| anyhow::anyhow!("the recorder panicked"))?
    })
}

fn query_spec(args: &Args, dir: &Path) -> anyhow::Result<NodeSpec> {
    let params = stream::Params {
        dir: Some(dir.to_owned()),
        // A temporary recording starts in the middle of the query's first window.
        begins: args.params.dir.is_none(),
        since_ns: args.params.since_ns.or(args.old_since_ns.map(tidewire_standing::ago)),
        ..args.params.clone()
    };
    Ok(NodeSpec::of(&args.bus, "stream", stream::KIND.name, params.to_params()?))
}

fn recorder_spec(args: &Args, dir: &Path) -> NodeSpec {
    let retention_s = (args.params.late_ms.unwrap_or_default() / 1000).max(MIN_RETENTION_S);
    let params = json!({ "dir": dir, "keep": [format!("{retention_s}s")], "drain_ms": 0 });
    NodeSpec::of(&args.bus, "stream-recorder", kinds::record::KIND.name, params)
}

/// Prints the rows of the query until it ends, and then sets `stop`.
fn run_query(spec: &NodeSpec, stop: &Stop, activity: &Activity, json: bool) -> anyhow::Result<()> {
    let counts = Counts::default();
    let node = |sender: Sender<Row>| {
        stream::run(spec, stop, &counts, |row| {
            let _ = sender.send(row.clone());
        })
    };
    let print = |row: Row| if json { print_json(&row) } else { print_text(&row) };
    let status = |report: &Report| report.note.clone();
    let outcome = foreground::run_printing(node, stop, &counts, activity, json, print, status);
    stop.set();
    outcome
}

/// Removes the temporary recordings of killed processes, which no process has open.
fn remove_stale_recordings() {
    let Ok(entries) = std::fs::read_dir(tempfile::env::temp_dir()) else { return };
    for entry in entries.flatten() {
        let is_ours = entry.file_name().to_str().is_some_and(|name| name.starts_with(TEMP_PREFIX));
        let recording = entry.path().join("recording");
        if is_ours && recording.join("lock").exists() {
            // Another user's folder cannot be removed.
            let _ = tidewire_store::replication::while_closed(&recording, || {
                std::fs::remove_dir_all(entry.path())
            });
        }
    }
}

fn print_json(row: &Row) {
    let columns: serde_json::Map<String, Value> = row
        .keys
        .iter()
        .chain(&row.values)
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    output::say(&json!({ "time_ns": row.time, "again": row.again, "row": columns }).to_string());
}

fn print_text(row: &Row) {
    let columns = row.keys.iter().chain(&row.values).filter(|(_, value)| !value.is_null());
    let cells: Vec<String> =
        columns.map(|(name, value)| format!("{name}={}", value_text(value))).collect();
    let line = format!("{}  {}", output::time(row.time), cells.join("  "));
    let line = output::plain(&line);
    // A row comes again if a late sample has changed it.
    if row.again {
        output::event(&format!("{line}  {}", paint(YELLOW, "changed")));
    } else {
        output::event(&line);
    }
}

//! `tidewire stream`: a continuous SQL query.

use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_standing::Row;

use crate::base::output::{self, paint};
use crate::base::{Bus, Counts, NodeSpec, Report, Stop, time};
use crate::cli::analytics::series;
use crate::cli::foreground::{self, TimeLimit};
use crate::kinds::params::Declared;
use crate::kinds::{self, stream};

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
    args.params.dir.as_deref().map(series::is_folder).transpose()?;
    let stop = Stop::at_keyboard()?;
    let scratch = match args.params.dir {
        Some(_) => None,
        None => {
            remove_stale_recordings();
            Some(tempfile::Builder::new().prefix(TEMP_PREFIX).tempdir()?)
        }
    };
    let dir = match (&args.params.dir, &scratch) {
        (Some(dir), _) => dir.clone(),
        (None, Some(scratch)) => scratch.path().join("recording"),
        (None, None) => PathBuf::new(),
    };
    let params = stream::Params {
        dir: Some(dir.clone()),
        begins: scratch.is_some(),
        since_ns: args.params.since_ns.or(args.old_since_ns.map(tidewire_standing::ago)),
        ..args.params.clone()
    };
    let activity = args.limit.of(match scratch {
        Some(_) => format!("waiting for rows from domain {}", args.bus.domain),
        None => format!("waiting for rows from {}", dir.display()),
    });
    let spec = NodeSpec::of(&args.bus, "stream", stream::KIND.name, params.to_params()?);
    let counts = Counts::default();
    std::thread::scope(|scope| {
        let recorder = scratch.as_ref().map(|_| {
            // Old samples are of no use here.
            let keep = (args.params.late_ms.unwrap_or_default() / 1000).max(3600);
            let params = json!({ "dir": dir, "keep": [format!("{keep}s")], "drain_ms": 0 });
            let spec = NodeSpec::of(&args.bus, "stream-recorder", kinds::record::KIND.name, params);
            let stop = &stop;
            scope.spawn(move || {
                let outcome = kinds::run(&spec, stop, &Counts::default());
                stop.set();
                outcome
            })
        });
        let work = |sender: Sender<Row>| {
            stream::run(&spec, &stop, &counts, |row| {
                let _ = sender.send(row.clone());
            })
        };
        let (print, status) = (|row: Row| say(&row, json), |report: &Report| report.note.clone());
        let outcome =
            foreground::run_printing(work, &stop, &counts, &activity, json, print, status);
        stop.set();
        let recorded = recorder.map(|recorder| recorder.join());
        outcome?;
        match recorded {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) => anyhow::bail!("the recorder panicked"),
            None => Ok(()),
        }
    })
}

/// The prefix of the folders of temporary recordings.
const TEMP_PREFIX: &str = "tidewire-stream-";

/// Removes the temporary recordings of killed processes, which no process has open.
fn remove_stale_recordings() {
    let Ok(entries) = std::fs::read_dir(std::env::temp_dir()) else { return };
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

fn say(row: &Row, json: bool) {
    let Row { time, again, keys, values } = row;
    if json {
        let all = keys.iter().chain(values).map(|(name, value)| (name.clone(), value.clone()));
        let all: serde_json::Map<String, Value> = all.collect();
        return output::say(&json!({ "time_ns": time, "again": again, "row": all }).to_string());
    }
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let cells = keys.iter().chain(values).filter(|(_, value)| !value.is_null());
    let cells: Vec<String> = cells.map(|(name, value)| format!("{name}={}", text(value))).collect();
    let line = format!("{}  {}", output::time(*time), cells.join("  "));
    let line = output::plain(&line);
    output::event(&if *again {
        format!("{line}  {}", paint("33", "changed"))
    } else {
        line.into_owned()
    });
}

//! `tidewire stream`: SQL whose answer goes on.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_standing::Row;

use crate::base::bus::Bus;
use crate::base::output::{self, paint};
use crate::base::progress::Progress;
use crate::cli::analytics::series;
use crate::base::time;
use crate::base::node::{Counts, Stop};
use crate::kinds::{self, stream};
use crate::base::spec::NodeSpec;

/// `tidewire stream`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire stream \"SELECT date_bin(INTERVAL '1 minute', time) AS time, point, avg(celsius) AS mean \
                  FROM temperature GROUP BY 1, 2\" -d plant\n  \
                  tidewire stream \"SELECT time, point, celsius FROM temperature WHERE celsius > 90\" --domain 42\n  \
                  tidewire stream \"…\" -d plant --output per_minute\n\n\
                  A row is told once its window is complete, and again if a sample comes late.\n\
                  In the end they are the rows that the same SQL gives over the whole recording."
)]
pub struct Args {
    /// The statement: its rows need a time
    #[arg(value_name = "SQL")]
    pub sql: String,
    /// A recording that is being written; without it the domain is recorded in a temporary folder
    #[arg(short, long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Publish the rows on this topic, which a recorder keeps as a table
    #[arg(long, value_name = "TOPIC")]
    pub output: Option<String>,
    /// How late a sample may come, and still change a row
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "1m")]
    pub late: Duration,
    /// Begin so long ago, not where the recording begins
    #[arg(long, value_name = "TIME", value_parser = time::duration)]
    pub since: Option<Duration>,
    /// Stop after this time, e.g. 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
    #[command(flatten)]
    pub bus: Bus,
}

/// Answers.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.dir.as_deref().map(series::is_folder).transpose()?;
    let stop = Stop::at_keyboard()?;
    let scratch = match args.dir {
        Some(_) => None,
        None => {
            remove_dead();
            Some(tempfile::Builder::new().prefix(SCRATCH).tempdir()?)
        }
    };
    let dir = match (&args.dir, &scratch) {
        (Some(dir), _) => dir.clone(),
        (None, Some(scratch)) => scratch.path().join("recording"),
        (None, None) => PathBuf::new(),
    };
    let params = json!({
        "sql": args.sql, "dir": dir, "output": args.output,
        "late_ms": args.late.as_millis() as u64,
        "begins": scratch.is_some(),
        "since_ns": args.since.map(tidewire_standing::ago),
    });
    let spec = NodeSpec::of(&args.bus, "stream", "stream", params);
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let (tell, told) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        let recorder = scratch.as_ref().map(|_| {
            // Old samples are of no use here.
            let keep = args.late.max(Duration::from_secs(3600)).as_secs();
            let params = json!({ "dir": dir, "keep": [format!("{keep}s")], "drain_ms": 0 });
            let spec = NodeSpec::of(&args.bus, "stream-recorder", "record", params);
            let stop = &stop;
            scope.spawn(move || {
                let outcome = kinds::run(&spec, stop, &Counts::default());
                stop.set();
                outcome
            })
        });
        let work = || {
            let tell = tell;
            stream::run(&spec, &stop, &counts, |row| {
                let _ = tell.send(row.clone());
            })
        };
        let show = |progress: &mut Progress| {
            for row in told.try_iter() {
                progress.clear();
                say(&row, json);
            }
        };
        let outcome = kinds::watched(work, &stop, &counts, args.for_, |elapsed, report| {
            show(&mut progress);
            progress.show(|| format!("{:.0} s  {}", elapsed.as_secs_f64(), report.note));
        });
        progress.clear();
        show(&mut progress);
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

/// How folders of temporary recordings begin.
const SCRATCH: &str = "tidewire-stream-";

/// Removes what is left of processes that were killed: nobody has such a recording open.
fn remove_dead() {
    let Ok(entries) = std::fs::read_dir(std::env::temp_dir()) else { return };
    for entry in entries.flatten() {
        let is_ours = entry.file_name().to_str().is_some_and(|name| name.starts_with(SCRATCH));
        let recording = entry.path().join("recording");
        if is_ours && recording.join("lock").exists() {
            // Somebody else's stays.
            let _ = tidewire_store::agree::while_closed(&recording, || {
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
    output::say(&if *again {
        format!("{line}  {}", paint("33", "changed"))
    } else {
        line.into_owned()
    });
}

//! `tidewire serve`: runs the time-series database server, with its dashboard.
//!
//! The command runs the node kind `serve` in the foreground, on a recording or on a cached copy of
//! a file. What it prints comes from `details`, the free-form JSON in the node's report.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::anyhow;
use clap::builder::ArgPredicate;
use serde_json::{Value, json};
use tidewire_edge::base::{Counts, NodeSpec, Progress, Remedy, Report, Stop, Usage, output};
use tidewire_edge::cli::bus::ingress::print_subscriptions;
use tidewire_edge::cli::foreground;
use tidewire_edge::cli::foreground::TimeLimit;
use tidewire_edge::cli::recording::notices::{
    self, print_address, print_listening, report_cluster,
};
use tidewire_edge::kinds::params::{Declared, usage};

use super::serve_file::ServedFile;
use crate::cli::recording::file_options::FileOptionsSharingZone;
use crate::cli::recording::import_cache;
use crate::kinds::serve;
use crate::kinds::shared::cluster;
use crate::kinds::shared::policy::StoragePolicy;

/// The node's parameters always have a folder, so `-d` gets this value beside a file. No path
/// contains a NUL.
const NO_DIR: &str = "\0";

#[derive(Debug, clap::Args)]
#[command(
    mut_arg("dir", optional_beside_file),
    after_help = "Examples:\n  tidewire serve tank.csv\n  tidewire serve -d plant\n  tidewire serve -d plant --http 127.0.0.1:9000 --keep 30d --keep 'cpu*=7d' --max-size 100GB\n  \
                  tidewire serve -d plant --mqtt 'mqtt://localhost/plant/#'\n  \
                  tidewire serve -d n1 --cluster 127.0.0.1:9000\n  \
                  tidewire serve -d n2 --join 127.0.0.1:9000\n  \
                  tidewire serve -d b1 --join 127.0.0.1:9000 --group b\n\n\
                  It accepts JSON, CSV, Protobuf and line protocol, and runs SQL and InfluxQL queries. Clients of InfluxDB,\n\
                  Prometheus and Arrow Flight SQL work with it. An acknowledged row is on disk.\n\
                  An existing recording is continued. TIDEWIRE_CLUSTER_SECRET holds the shared secret of a cluster."
)]
pub struct Args {
    /// A file to open in the dashboard instead of a recording: CSV, Parquet, MCAP or any other that `import` takes; `-`: standard input
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    #[command(flatten)]
    pub file_options: FileOptionsSharingZone,
    #[command(flatten)]
    pub params: serve::Params,
    #[command(flatten)]
    pub limit: TimeLimit,
}

/// Makes `-d` optional if a file is given.
fn optional_beside_file(dir: clap::Arg) -> clap::Arg {
    dir.required(false).required_unless_present("file").default_value_if(
        "file",
        ArgPredicate::IsPresent,
        NO_DIR,
    )
}

impl Args {
    /// The file or the recording to serve.
    fn source(&self) -> anyhow::Result<&Path> {
        let dir = self.params.dir.as_os_str();
        let Some(file) = &self.file else { return Ok(&self.params.dir) };
        let word = output::shell_word(&file.to_string_lossy());
        // What is typed takes precedence over the environment.
        if dir != NO_DIR && std::env::var_os("TIDEWIRE_DATA_DIR").as_deref() != Some(dir) {
            let message = format!(
                "give a file or -d, not both; `tidewire import {word} -d DIR` adds the file to a \
                 recording"
            );
            return Err(Usage(message).into());
        }
        // A mistyped name must not become a new, empty recording.
        if !import_cache::needs_import(file) && !file.join("tidewire.json").exists() {
            return Err(anyhow!("there is no file or recording {}", file.display())).remedy(
                format!("check the name, or start a new recording with `tidewire serve -d {word}`"),
            );
        }
        Ok(file)
    }
}

/// Serves until the time is up or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    StoragePolicy::check_options(&args.params.retention)?;
    cluster::check_options(&args.params.replication)?;
    let source = args.source()?;
    let mut params = args.params.clone();
    let FileOptionsSharingZone(mut file_options) = args.file_options.clone();
    // `--zone` is that of a file's times, or else that of MQTT messages.
    let file = if import_cache::needs_import(source) {
        params.mqtt.zone = None;
        Some(ServedFile::open(source, &file_options, &params, json)?)
    } else {
        file_options.reading.zone = None;
        file_options.require_unset()?;
        None
    };
    let dir = file.as_ref().map_or(source, |file| &file.copy.folder);
    params.dir = dir.to_owned();
    params.subscription().map_err(usage)?;
    let spec = NodeSpec {
        name: "serve".into(),
        kind: serve::KIND.name.into(),
        params: params.to_params()?,
        ..NodeSpec::default()
    };

    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let activity = args.limit.of(format!("serving {} and its dashboard", source.display()));
    let mut has_announced = false;
    let mut refusal = Value::Null;
    let mut cluster_state = Value::Null;
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        let details = &report.details;
        if !has_announced {
            has_announced = true;
            print_start(details, dir, file.as_ref(), json);
        }
        report_refusal(details, &mut refusal, &mut progress);
        report_cluster(details, &mut cluster_state, &mut progress);
        progress.show(|| progress_line(elapsed, report));
    });
    progress.clear();
    outcome?;

    let report = counts.get();
    if json {
        output::say(&summary_json(args, dir, &report).to_string());
    } else {
        print_summary(dir, &report);
    }
    Ok(())
}

fn print_start(details: &Value, dir: &Path, file: Option<&ServedFile>, json: bool) {
    if json {
        output::say(&json!({ "dir": dir, "http": details["http"] }).to_string());
    } else if let Some(file) = file {
        print_listening(details);
        file.print_link(details["url"].as_str().unwrap_or_default());
    } else {
        print_address(details);
    }
    print_subscriptions(details);
}

/// Says when the server begins or ceases to refuse writes. `known` is the reason that was last
/// said.
fn report_refusal(details: &Value, known: &mut Value, progress: &mut Progress) {
    if details["refusing"] != *known {
        *known = details["refusing"].clone();
        progress.clear();
        output::note(&format!("note: {}", known.as_str().unwrap_or("writes are accepted again")));
    }
}

fn progress_line(elapsed: Duration, report: &Report) -> String {
    let details = &report.details;
    format!(
        "{:.0} s  {}, {:.0}/s, {} on disk{}",
        elapsed.as_secs_f64(),
        contents(details),
        details["rows_per_s"].as_f64().unwrap_or(0.0),
        output::bytes(report.bytes_on_disk),
        if details["refusing"].is_null() { "" } else { ", writes are refused" }
    )
}

fn summary_json(args: &Args, dir: &Path, report: &Report) -> Value {
    let mut summary = json!({
        "dir": dir,
        "http": report.details["http"],
        "topics": report.details["topics"],
        "tables": report.details["tables"],
        "rows": report.details["rows"],
        "bytes_on_disk": report.bytes_on_disk,
    });
    if args.params.rules.is_some() {
        summary["rules"] = report.details["rules"].clone();
    }
    for key in ["endpoints", "mqtt"] {
        if let Some(counts) = report.details.get(key) {
            summary[key] = counts.clone();
        }
    }
    summary
}

fn print_summary(dir: &Path, report: &Report) {
    output::say(&format!(
        "{}, {} in {}",
        contents(&report.details),
        output::bytes(report.bytes_on_disk),
        dir.display()
    ));
    for note in report.details["mqtt_notes"].as_array().into_iter().flatten() {
        output::note(note.as_str().unwrap_or_default());
    }
    notices::report_failures(&report.details["rules"], dir);
}

/// What a recording has: `2 topics and 5 rows in 1 table`.
fn contents(details: &Value) -> String {
    let topics = details["topics"].as_u64().unwrap_or(0);
    let tables = details["tables"].as_u64().unwrap_or(0);
    let rows = output::number(details["rows"].as_u64().unwrap_or(0), "row");
    let rows_in_tables = format!("{rows} in {}", output::number(tables, "table"));
    match (topics, tables) {
        (0, _) => rows_in_tables,
        (_, 0) => output::number(topics, "topic"),
        _ => format!("{} and {rows_in_tables}", output::number(topics, "topic")),
    }
}

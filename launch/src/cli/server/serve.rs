//! `tidewire serve`: a recording that programs write and ask over HTTP.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};

use crate::kinds::shared::http::{Access, Http};
use crate::base::{output, time};
use crate::base::progress::Progress;
use crate::cli::recording::retention::Retention;
use super::rules;
use crate::kinds::shared::cluster::Place;
use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::spec::NodeSpec;

/// `tidewire serve`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire serve -d plant\n  tidewire serve -d plant --http 127.0.0.1:9000 --keep 30d --keep 'cpu*=7d' --max-size 100GB\n  \
                  tidewire serve -d n1 --cluster 127.0.0.1:9000\n  \
                  tidewire serve -d n2 --join 127.0.0.1:9000\n\n\
                  It takes JSON, CSV, Protobuf and line protocol, and answers SQL and InfluxQL. Programs made for InfluxDB,\n\
                  Prometheus and Arrow Flight SQL work with it. A row that was answered for is on disk.\n\
                  An existing recording is continued. TIDEWIRE_CLUSTER_SECRET holds what all recorders of a cluster know."
)]
pub struct Args {
    /// Folder of the recording, made if it is not there
    #[arg(short, long, value_name = "DIR", env = "TIDEWIRE_DATA_DIR")]
    pub dir: PathBuf,
    /// Where to listen; port 0 takes a free one [default: 127.0.0.1:8080, or the next free port from 8081 on beside --join]
    #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_BIND_ADDRESS")]
    pub http: Option<Http>,
    /// Check rows and put them right by the rules in this file, before they are recorded
    #[arg(long, value_name = "FILE")]
    pub rules: Option<PathBuf>,
    /// Stop after this time, e.g. 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
    #[command(flatten)]
    pub access: Access,
    #[command(flatten)]
    pub retention: Retention,
    #[command(flatten)]
    pub meeting: Meeting,
}

/// Recorders that keep the same rows.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "In a cluster")]
pub struct Meeting {
    /// Keep the same rows as other recorders, which reach this one here [default: a free port beside --join]
    #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_RAFT_ADDRESS")]
    pub cluster: Option<Place>,
    /// A recorder of the cluster to join; without it a new cluster begins
    #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_JOIN_ADDRESS", value_delimiter = ',')]
    pub join: Vec<Place>,
    /// Log kept for recorders that come back; one that missed more gets all files anew
    #[arg(long, value_name = "SIZE", default_value = "256MiB")]
    pub keep_log: String,
    /// Encrypt all traffic with other recorders, with a key derived from TIDEWIRE_CLUSTER_SECRET
    #[arg(long)]
    pub cluster_tls: bool,
}

/// Serves until the time is up or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.retention.check()?;
    let spec = NodeSpec {
        name: "serve".into(),
        kind: "serve".into(),
        params: args.access.beside(json!({
            "dir": args.dir,
            "http": args.http.map(|Http(http)| http),
            "rules": args.rules,
            "keep": args.retention.keep,
            "max_size": args.retention.max_size,
            "min_free": args.retention.min_free,
            "rollup": args.retention.rollup,
            "tier": args.retention.tier,
            "cluster": args.meeting.cluster,
            "join": args.meeting.join,
            "keep_log": args.meeting.keep_log,
            "cluster_tls": args.meeting.cluster_tls,
        }))?,
        ..NodeSpec::default()
    };
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let mut listening = false;
    let (mut told, mut cluster) = (Value::Null, Value::Null);
    let outcome = kinds::run_with(&spec, &stop, &counts, args.for_, |elapsed, report| {
        let details = &report.details;
        if !std::mem::replace(&mut listening, true) {
            if json {
                output::say(&json!({ "dir": args.dir, "http": details["http"] }).to_string());
            } else {
                welcome(details);
            }
        }
        if details["refusing"] != told {
            told = details["refusing"].clone();
            progress.clear();
            output::note(&format!("note: {}", told.as_str().unwrap_or("rows are taken again")));
        }
        meet(details, &mut cluster, &mut progress);
        progress.show(|| {
            format!(
                "{:.0} s  {}, {:.0}/s, {} on disk{}",
                elapsed.as_secs_f64(),
                output::number(details["rows"].as_u64().unwrap_or(0), "row"),
                details["rows_per_s"].as_f64().unwrap_or(0.0),
                output::bytes(report.bytes_on_disk),
                if told.is_null() { "" } else { ", new ones are refused" },
            )
        });
    });
    progress.clear();
    outcome?;
    let report = counts.get();
    let (tables, rows) = (&report.details["tables"], &report.details["rows"]);
    if json {
        let mut end = json!({
            "dir": args.dir,
            "http": report.details["http"],
            "tables": tables,
            "rows": rows,
            "bytes_on_disk": report.bytes_on_disk,
        });
        if args.rules.is_some() {
            end["rules"] = report.details["rules"].clone();
        }
        output::say(&end.to_string());
        return Ok(());
    }
    output::say(&format!(
        "{} in {}, {} in {}",
        output::number(rows.as_u64().unwrap_or(0), "row"),
        output::number(tables.as_u64().unwrap_or(0), "table"),
        output::bytes(report.bytes_on_disk),
        args.dir.display()
    ));
    rules::told(&report.details["rules"], &args.dir);
    Ok(())
}

/// Says who is in the cluster, if there is one, whenever that has changed.
pub fn meet(details: &Value, known: &mut Value, progress: &mut Progress) {
    if details["cluster"] != *known {
        *known = details["cluster"].clone();
        progress.clear();
        output::note(&format!("cluster: {}", known.as_str().unwrap_or_default()));
    }
}

/// Says where a door is, and a command to try.
pub fn welcome(details: &Value) {
    let Some(url) = details["url"].as_str() else { return };
    let http = details["http"].as_str().and_then(|http| http.parse::<SocketAddr>().ok());
    match http.filter(|all| all.ip().is_unspecified()) {
        Some(all) => output::note(&format!(
            "listening on {url}, and at each address of this machine ({all})"
        )),
        None => output::note(&format!("listening on {url}")),
    }
    if let Some(hint) = details["hint"].as_str() {
        output::note(hint);
    }
    output::note("try:");
    for (path, what) in [
        ("ingest", r#"{"measurement": "cpu", "value": 0.75, "tags": {"host": "server1"}}"#),
        ("query", r#"{"query": "SELECT mean(value) FROM cpu WHERE time > now() - 1h"}"#),
    ] {
        output::note(&format!(
            "  curl -H 'Content-Type: application/json' -d '{what}' {url}/{path}"
        ));
    }
}

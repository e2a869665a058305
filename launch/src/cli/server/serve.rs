//! `tidewire serve`: the time-series database server.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::rules;
use crate::base::{Counts, NodeSpec, Progress, Stop, Usage, output};
use crate::cli::bus::ingress::print_subscriptions;
use crate::cli::foreground::{self, TimeLimit};
use crate::kinds::params::Declared;
use crate::kinds::serve;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire serve -d plant\n  tidewire serve -d plant --http 127.0.0.1:9000 --keep 30d --keep 'cpu*=7d' --max-size 100GB\n  \
                  tidewire serve -d plant --mqtt 'mqtt://localhost/plant/#'\n  \
                  tidewire serve -d n1 --cluster 127.0.0.1:9000\n  \
                  tidewire serve -d n2 --join 127.0.0.1:9000\n  \
                  tidewire serve -d b1 --join 127.0.0.1:9000 --group b\n\n\
                  It accepts JSON, CSV, Protobuf and line protocol, and runs SQL and InfluxQL queries. Clients of InfluxDB,\n\
                  Prometheus and Arrow Flight SQL work with it. An acknowledged row is on disk.\n\
                  An existing recording is continued. TIDEWIRE_CLUSTER_SECRET holds the shared secret of a cluster."
)]
pub struct Args {
    #[command(flatten)]
    pub params: serve::Params,
    #[command(flatten)]
    pub limit: TimeLimit,
}

/// Serves until the time is up or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.params.retention.check_options()?;
    args.params.replication.check_options()?;
    args.params.subscription().map_err(Usage)?;
    let spec = NodeSpec {
        name: "serve".into(),
        kind: serve::KIND.name.into(),
        params: args.params.to_params()?,
        ..NodeSpec::default()
    };
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let activity =
        args.limit.of(format!("serving {} and its dashboard", args.params.dir.display()));
    let mut listening = false;
    let (mut refusal, mut cluster) = (Value::Null, Value::Null);
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        let details = &report.details;
        if !std::mem::replace(&mut listening, true) {
            if json {
                output::say(
                    &json!({ "dir": args.params.dir, "http": details["http"] }).to_string(),
                );
            } else {
                print_address(details);
            }
            print_subscriptions(details);
        }
        if details["refusing"] != refusal {
            refusal = details["refusing"].clone();
            progress.clear();
            output::note(&format!(
                "note: {}",
                refusal.as_str().unwrap_or("writes are accepted again")
            ));
        }
        report_cluster(details, &mut cluster, &mut progress);
        progress.show(|| {
            format!(
                "{:.0} s  {}, {:.0}/s, {} on disk{}",
                elapsed.as_secs_f64(),
                output::number(details["rows"].as_u64().unwrap_or(0), "row"),
                details["rows_per_s"].as_f64().unwrap_or(0.0),
                output::bytes(report.bytes_on_disk),
                if refusal.is_null() { "" } else { ", writes are refused" },
            )
        });
    });
    progress.clear();
    outcome?;
    let report = counts.get();
    let (tables, rows) = (&report.details["tables"], &report.details["rows"]);
    if json {
        let mut end = json!({
            "dir": args.params.dir,
            "http": report.details["http"],
            "tables": tables,
            "rows": rows,
            "bytes_on_disk": report.bytes_on_disk,
        });
        if args.params.rules.is_some() {
            end["rules"] = report.details["rules"].clone();
        }
        for key in ["endpoints", "mqtt"] {
            if let Some(counts) = report.details.get(key) {
                end[key] = counts.clone();
            }
        }
        output::say(&end.to_string());
        return Ok(());
    }
    output::say(&format!(
        "{} in {}, {} in {}",
        output::number(rows.as_u64().unwrap_or(0), "row"),
        output::number(tables.as_u64().unwrap_or(0), "table"),
        output::bytes(report.bytes_on_disk),
        args.params.dir.display()
    ));
    for note in report.details["mqtt_notes"].as_array().into_iter().flatten() {
        output::note(note.as_str().unwrap_or_default());
    }
    rules::report_failures(&report.details["rules"], &args.params.dir);
    Ok(())
}

/// Prints the cluster's size and leader whenever they change.
pub fn report_cluster(details: &Value, known: &mut Value, progress: &mut Progress) {
    if details["cluster"] != *known {
        *known = details["cluster"].clone();
        progress.clear();
        output::note(&format!("cluster: {}", known.as_str().unwrap_or_default()));
    }
}

/// Prints the address of the HTTP server, and commands to try.
pub fn print_address(details: &Value) {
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
            "  curl {url}/{path} -H 'Content-Type: application/json' \\\n    -d '{what}'"
        ));
    }
}

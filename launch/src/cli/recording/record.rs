//! `tidewire record`: topics of a domain into a folder.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_capture::{RateLimit, TopicFilter};

use crate::kinds::shared::http::{Access, Http};
use crate::base::bus::Bus;
use crate::base::error::Usage;
use crate::base::{output, time};
use crate::base::progress::Progress;
use super::retention::Retention;
use crate::cli::bus::ros::Names;
use crate::cli::server::serve::{Meeting, meet, welcome};
use super::snapshot::{self, Snapshots};
use crate::cli::server::rules;
use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::spec::NodeSpec;

/// Nobody has told the sources to stop: samples under way are still taken for so long.
const DRAIN_MS: u64 = 250;

/// `tidewire record`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire record -o run1 --for 10s\n  tidewire record 'plant/*' truth -o run1 --domain 42\n  \
                  tidewire record vibration -o run1 --filter \"vibration:=x > 3 OR x < -3\"\n  \
                  tidewire record -o incidents --snapshot-duration 30s --snapshot-on alert\n  \
                  tidewire record -o n1 --cluster 127.0.0.1:9000\n  \
                  tidewire record -o n2 --join 127.0.0.1:9000\n\n\
                  Every sample counted as recorded is on disk. Topics that appear later are recorded, too. An existing\n\
                  recording is continued."
)]
pub struct Args {
    /// Topic names or patterns (`*`, `?`, `[ab]`) [default: all but rq/* and rr/*]
    pub topics: Vec<String>,
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR")]
    pub output: PathBuf,
    /// Topic names or patterns not to record
    #[arg(long, value_name = "TOPIC")]
    pub exclude: Vec<String>,
    /// Record only samples of a topic for which the expression is true; may be given again
    #[arg(long, value_name = "TOPIC:=EXPR")]
    pub filter: Vec<String>,
    /// Record at most so many samples a second of each writer and instance of a topic; may be given again
    #[arg(long, value_name = "TOPIC:=HZ")]
    pub max_hz: Vec<String>,
    /// Record the time of ROS 2's /clock as reception time, and begin with its first message
    #[arg(long, conflicts_with_all = ["snapshot_duration", "max_cache_size", "snapshot_on"])]
    pub use_sim_time: bool,
    /// Be the durability service: serve late readers of TRANSIENT and PERSISTENT topics
    #[arg(long)]
    pub durable: bool,
    /// With --durable: samples to serve of each instance where neither the writers nor --qos say
    #[arg(long, value_name = "N", requires = "durable", value_parser = clap::value_parser!(u32).range(1..))]
    pub durable_depth: Option<u32>,
    /// Also write and ask the recording over HTTP, as `tidewire serve` does, e.g. at 127.0.0.1:8080
    #[arg(long, value_name = "ADDRESS")]
    pub http: Option<Http>,
    /// Check rows and put them right by the rules in this file, before they are recorded
    #[arg(long, value_name = "FILE")]
    pub rules: Option<PathBuf>,
    /// Stop after this time, e.g. 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub access: Access,
    #[command(flatten)]
    pub retention: Retention,
    #[command(flatten)]
    pub snapshots: Snapshots,
    #[command(flatten)]
    pub meeting: Meeting,
    #[command(flatten)]
    pub bus: Bus,
}

/// Records until the time is up or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    for filter in &args.filter {
        let wrong = filter.parse::<TopicFilter>().err();
        if let Some(wrong) = wrong {
            let wrong = wrong.strip_prefix("error: ").unwrap_or(&wrong);
            return Err(Usage(format!("--filter: {wrong}")).into());
        }
    }
    for limit in &args.max_hz {
        limit.parse::<RateLimit>().map_err(|wrong| Usage(format!("--max-hz: {wrong}")))?;
    }
    args.retention.check()?;
    args.snapshots.check()?;
    if args.access.boards.is_some() && args.http.is_none() {
        let text = "--boards needs a page to show them on: add --http 127.0.0.1:8080";
        return Err(Usage(text.to_owned()).into());
    }
    let on_bus = |topics: &[String]| -> Vec<String> {
        topics.iter().map(|topic| args.names.on_bus(topic)).collect()
    };
    let of_topic = |text: &String| match text.split_once(":=") {
        Some((topic, rest)) => format!("{}:={rest}", args.names.on_bus(topic.trim())),
        None => text.clone(),
    };
    let spec = NodeSpec::of(
        &args.bus,
        "record",
        "record",
        args.access.beside(json!({
            "dir": args.output,
            "topics": on_bus(&args.topics),
            "exclude": on_bus(&args.exclude),
            "filters": args.filter.iter().map(of_topic).collect::<Vec<_>>(),
            "max_hz": args.max_hz.iter().map(of_topic).collect::<Vec<_>>(),
            "use_sim_time": args.use_sim_time,
            "drain_ms": DRAIN_MS,
            "durable": args.durable,
            "durable_depth": args.durable_depth,
            "snapshot_duration": args.snapshots.snapshot_duration,
            "max_cache_size": args.snapshots.max_cache_size,
            "snapshot_on": on_bus(&args.snapshots.snapshot_on),
            "http": args.http.map(|Http(address)| address),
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
    );
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let mut told = String::new();
    let mut listening = args.http.is_none();
    let mut cluster = Value::Null;
    let mut snapshots = snapshot::Told::default();
    let outcome = kinds::run_with(&spec, &stop, &counts, args.for_, |elapsed, report| {
        if !std::mem::replace(&mut listening, true) {
            welcome(&report.details);
        }
        meet(&report.details, &mut cluster, &mut progress);
        if !report.note.is_empty() && report.note != told {
            told.clone_from(&report.note);
            if !json {
                progress.clear();
                output::note(&format!("note: {told}"));
            }
        }
        if let Some(text) = snapshots.news(&report.details, &args.output)
            && !json
        {
            progress.clear();
            output::note(&text);
        }
        progress.show(|| {
            if let Some(held) = snapshot::held(&report.details) {
                return format!("{:.0} s  {held}", elapsed.as_secs_f64());
            }
            if args.use_sim_time && report.topics.is_empty() {
                return format!("{:.0} s  waiting for /clock", elapsed.as_secs_f64());
            }
            let recorded: u64 = report.topics.values().map(|t| t.recorded).sum();
            format!(
                "{:.0} s  {} samples on disk, {}, of {} topics",
                elapsed.as_secs_f64(),
                output::count(recorded),
                output::bytes(report.bytes_on_disk),
                report.topics.len(),
            )
        });
    });
    progress.clear();
    let report = counts.get();
    if outcome.is_err() && report.topics.is_empty() {
        return outcome;
    }
    for (flag, texts) in [("--filter", &args.filter), ("--max-hz", &args.max_hz)] {
        for (topic, _) in texts.iter().filter_map(|text| text.split_once(":=")) {
            let pattern = args.names.on_bus(topic.trim());
            if !report.topics.keys().any(|name| tidewire_qos::names::matches(&pattern, name)) {
                output::note(&format!(
                    "note: {flag} had no effect: no recorded topic is `{topic}`"
                ));
            }
        }
    }
    if json {
        output::json(&report)?;
        return outcome;
    }
    if report.topics.is_empty() {
        let what = if args.use_sim_time { "message on /clock" } else { "topic with a writer" };
        output::say(&format!("no {what} appeared in domain {}: nothing recorded", args.bus.domain));
        return Ok(());
    }
    let filtered = !args.filter.is_empty() || !args.max_hz.is_empty();
    let refused = report.topics.values().any(|t| t.refused > 0);
    let rows = report.topics.iter().map(|(name, t)| {
        let mut row = vec![
            name.clone(),
            output::count(t.received),
            output::count(t.recorded),
            output::count(t.lost),
            output::bytes(t.bytes),
        ];
        if filtered {
            row.push(output::count(t.filtered));
        }
        if refused {
            row.push(output::count(t.refused));
        }
        row
    });
    let mut head = vec!["TOPIC", ">RECEIVED", ">RECORDED", ">LOST", ">PAYLOAD"];
    if filtered {
        head.push(">KEPT BACK");
    }
    if refused {
        head.push(">REFUSED");
    }
    output::print(&output::table(&head, rows));
    output::say(&format!("{} in {}", output::bytes(report.bytes_on_disk), args.output.display()));
    rules::told(&report.details["rules"], &args.output);
    if let Some(held) = snapshot::held(&report.details) {
        output::say(&format!("not written: {held}"));
    }
    outcome
}

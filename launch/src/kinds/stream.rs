//! The `stream` kind: runs a continuous SQL query with `tidewire_standing`.
//!
//! The query follows a recording that another node writes, and emits the rows of each time window.
//! A row is emitted again if a late sample changes it. The node joins the bus only to publish the
//! rows.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tidewire_edge::base::{Counts, NodeSpec, Report, Stop, TopicReport, output, time};
use tidewire_edge::kinds::kind::{
    KindHooks, NodeKind, NodeRole, Placement, ResourceProfile, StopPhase, UrgentThread,
};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Class, TopicHint};
use tidewire_standing::{Options, Row, Stats};

pub static KIND: NodeKind = NodeKind {
    name: "stream",
    summary: "Runs a continuous SQL query",
    command: Some("stream"),
    params: Params::keys,
    takes_types: false,
    check,
    run: |spec, stop, counts| run(spec, stop, counts, |_| {}),
    stop_phase: StopPhase::Detector,
    resources: ResourceProfile::new(Class::Compute, UrgentThread::Main),
    placement: Placement::WithRecorder,
    reads: &[],
    writes: &[TopicHint::Param("output")],
    hooks: KindHooks {
        defaults: |launch, params| launch.default_dir(params),
        role: NodeRole::WritesWindows,
        ..KindHooks::NONE
    },
};

params::declare! {
    /// Parameters of a `stream` node.
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Params {
        /// The statement; its rows need a time
        #[arg(value_name = "SQL")]
        pub sql: String => required(Text),
        /// A recording that is being written; without it the domain is recorded in a temporary folder
        #[arg(short, long, value_name = "DIR")]
        pub dir: Option<PathBuf> => optional(Path)
            .help("Recording to query [default: the site's]"),
        /// Publish the rows on this topic, which a recorder stores as a table
        #[arg(long, value_name = "TOPIC")]
        pub output: Option<String> => required(Text),
        /// Allowed lateness: how late a sample may still change a row
        #[arg(long = "late", value_name = "TIME", value_parser = lateness, default_value = "1m")]
        pub late_ms: Option<u64> => optional(Int).help("Allowed lateness of samples, ms [default: 60000]"),
        /// Begin at this time, not at the start of the recording: 2026-11-22T10:00:00Z, or 10m for 10 minutes ago
        #[arg(long = "from", value_name = "TIME", value_parser = time::instant)]
        pub since_ns: Option<i64> => optional(Int).help("Only windows from this Unix time on, ns"),
        /// The recording starts in the middle of the first window
        #[arg(skip)]
        #[serde(default)]
        pub begins: bool,
    }
}

/// Parses the value of `--late` into milliseconds.
fn lateness(text: &str) -> Result<u64, time::InvalidDuration> {
    time::millis(text).map(i64::unsigned_abs)
}

const DEFAULT_LATENESS: Duration = Duration::from_secs(60);

fn check(params: &Value) -> anyhow::Result<()> {
    let params: Params = params::from_json(params)?;
    tidewire_query::check_sql(&params.sql)?;
    Ok(())
}

/// Runs the query until stopped, and passes each row to `emit`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    emit: impl FnMut(&Row),
) -> anyhow::Result<()> {
    let params: Params = params::parse(spec)?;
    let Some(dir) = params.dir.filter(|dir| !dir.as_os_str().is_empty()) else {
        anyhow::bail!(
            "it needs a recording: add a node of kind `record` to its site, or name one with `dir`"
        );
    };
    let output = params.output.map(|topic| spec.topic(&topic));
    let participant = if output.is_some() { Some(spec.join()?) } else { None };

    let stats = Arc::new(Stats::default());
    let too_late = Arc::new(AtomicU64::default());
    counts.provide({
        let stats = stats.clone();
        let too_late = too_late.clone();
        let output = output.clone();
        move || report(&stats, too_late.load(Relaxed), output.as_deref())
    });

    let options = Options {
        sql: params.sql,
        dir,
        output,
        late: params.late_ms.map_or(DEFAULT_LATENESS, Duration::from_millis),
        begins: params.begins,
        since: params.since_ns,
    };
    let participant = participant.as_ref();
    tidewire_standing::run_counting(&options, participant, stop.flag(), &stats, &too_late, emit)?;
    Ok(())
}

fn report(stats: &Stats, too_late: u64, topic: Option<&str>) -> Report {
    let rows = stats.rows.load(Relaxed);
    let refused = stats.refused.load(Relaxed);
    let count =
        TopicReport { written: rows.saturating_sub(refused), refused, ..TopicReport::default() };

    let mut notes = Vec::new();
    if !stats.ready.load(Relaxed) {
        let waits = stats.waits.lock().map(|waits| waits.clone()).unwrap_or_default();
        notes.push(format!("waiting: {waits}"));
    }
    match stats.until.load(Relaxed) {
        // No window is complete yet.
        i64::MIN => {}
        until => notes.push(format!("complete until {}", output::time(until))),
    }
    let changed_rows = stats.again.load(Relaxed);
    if changed_rows > 0 {
        notes.push(format!("{} changed by late samples", output::number(changed_rows, "row")));
    }
    if too_late > 0 {
        notes.push(format!("{} too late and left out", output::number(too_late, "input row")));
    }

    Report {
        ready: true,
        topics: topic.map(|topic| (topic.to_owned(), count)).into_iter().collect(),
        note: notes.join(", "),
        ..Report::default()
    }
}

//! SQL whose answer goes on, as a node.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde::Deserialize;
use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};
use tidewire_standing::{Options, Row, Stats};

use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::{bus, output};
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// Parameters of a `stream` node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Params {
    /// The statement.
    pub sql: String,
    /// Topic for the rows.
    #[serde(default)]
    pub output: Option<String>,
    /// Folder of the recording; under `tidewire up` that of the site when left out.
    #[serde(default)]
    pub dir: PathBuf,
    /// How late a sample may come, ms.
    #[serde(default)]
    pub late_ms: Option<u64>,
    /// The recording begins in the middle of what is to be told.
    #[serde(default)]
    pub begins: bool,
    /// Only windows from this time on, ns since the Unix epoch.
    #[serde(default)]
    pub since_ns: Option<i64>,
}

/// How late a sample may come, unless told.
pub const LATE: Duration = Duration::from_secs(60);

/// What a launch file may say of it.
pub fn schema() -> KindSchema {
    let optional = ParamSpec::optional;
    KindSchema {
        name: "stream",
        help: "answers SQL as time goes on",
        params: vec![
            ParamSpec::required("sql", ParamType::String, "the statement"),
            ParamSpec::required("output", ParamType::String, "topic and table for the rows"),
            optional("dir", ParamType::Path, "folder of the recording; the site's own if left out"),
            optional("late_ms", ParamType::Int, "how late a sample may come"),
            optional("since_ns", ParamType::Int, "only windows from this time on"),
        ],
        reads: vec![],
        writes: vec![TopicHint::Param("output")],
    }
}

/// The statement has to be one.
pub fn check(params: &serde_json::Value) -> Result<(), String> {
    let sql = params["sql"].as_str().unwrap_or_default();
    tidewire_query::check_sql(sql).map(drop).map_err(|error| error.to_string())
}

/// Answers until stopped.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    tell: impl FnMut(&Row),
) -> anyhow::Result<()> {
    let params: Params = kinds::params(spec)?;
    if params.dir.as_os_str().is_empty() {
        anyhow::bail!(
            "it needs a recording: add a node of kind `record` to its site, or name one with `dir`"
        );
    }
    let output = params.output.map(|topic| spec.remap.get(&topic).cloned().unwrap_or(topic));
    let join = |_: &String| bus::join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref());
    let participant = output.as_ref().map(join).transpose()?;
    let stats = Arc::new(Stats::default());
    counts.provide({
        let (stats, output) = (stats.clone(), output.clone());
        move || report(&stats, output.as_deref())
    });
    let options = Options {
        sql: params.sql,
        dir: params.dir,
        output,
        late: params.late_ms.map_or(LATE, Duration::from_millis),
        begins: params.begins,
        since: params.since_ns,
    };
    tidewire_standing::run(&options, participant.as_ref(), stop.flag(), &stats, tell)?;
    Ok(())
}

fn report(stats: &Stats, topic: Option<&str>) -> Report {
    let rows = stats.rows.load(Relaxed);
    let refused = stats.refused.load(Relaxed);
    let count =
        TopicReport { written: rows - refused.min(rows), refused, ..TopicReport::default() };
    let mut notes = Vec::new();
    if !stats.ready.load(Relaxed) {
        let waits = stats.waits.lock().map(|waits| waits.clone()).unwrap_or_default();
        notes.push(format!("waiting: {waits}"));
    }
    match stats.until.load(Relaxed) {
        i64::MIN => {}
        until => notes.push(format!("complete until {}", output::time(until))),
    }
    let again = stats.again.load(Relaxed);
    if again > 0 {
        notes.push(format!("{} changed by late samples", output::number(again, "row")));
    }
    Report {
        ready: true,
        topics: topic.map(|topic| (topic.to_owned(), count)).into_iter().collect(),
        note: notes.join(", "),
        ..Report::default()
    }
}

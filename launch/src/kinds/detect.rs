//! The `detect` kind: detects anomalies on live topics with `tidewire_detect`.
//!
//! A detector runs trained `models`, each of which names its topic, and watches `topics` without a
//! model. It publishes anomalies, and the incidents that group them. [`Params`] only declares the
//! options and keys; [`parse`] reads their values.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use tidewire_bus::{Participant, TopicInfo, now_ns};
use tidewire_detect::incident::{self, Notice};
use tidewire_detect::options::FALSE_ALARMS;
use tidewire_detect::{
    DetectOptions, DetectStats, LiveOptions, LiveSnapshot, StateDir, StatsSnapshot,
};
use tidewire_edge::base::late_network::{self, Attempt};
use tidewire_edge::base::{Counts, NodeSpec, Remedy, Report, Stop, TopicReport, bus, output};
use tidewire_edge::kinds::kind::{
    KindHooks, LaunchContext, NodeKind, NodeRole, ParamMap, Placement, ResourceProfile, StopPhase,
};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::TopicHint;
use tidewire_idl::nearest;
use tidewire_qos::names::ros_topic;

pub static KIND: NodeKind = NodeKind {
    name: "detect",
    summary: "Detects anomalies on live topics; needs `models` or `topics`",
    command: Some("detect"),
    params: Params::keys,
    takes_types: true,
    check,
    run: |spec, stop, counts| run(spec, stop, counts, |_| {}),
    stop_phase: StopPhase::Detector,
    resources: ResourceProfile::ANALYSIS,
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::ParamOr("output", "anomaly"), TopicHint::Named(incident::TOPIC)],
    hooks: KindHooks { defaults, role: NodeRole::WritesAnomalies, ..KindHooks::NONE },
};

params::declare! {
    /// Parameters of a `detect` node.
    pub struct Params {
        /// Model files from `tidewire train`, or one CSV file to scan without a model
        #[arg(value_name = "MODEL")]
        pub models: Vec<PathBuf> => optional(List(&InputFile))
            .help("Model files from `tidewire train`"),
        /// Live topic or pattern to watch without a model (repeatable)
        #[arg(long = "live", value_name = "TOPIC")]
        pub topics: Vec<String> => optional(List(&Text)),
        /// Without a model: only this field (repeatable)
        #[arg(long = "field", value_name = "FIELD")]
        pub fields: Vec<String> => optional(List(&Text)),
        /// Target false alarms per day and collection point
        #[arg(long = "sensitivity", value_name = "N", value_parser = parse_false_alarms, default_value_t = FALSE_ALARMS)]
        pub false_alarms: f64 => optional(Float),
        /// Only this collection point (repeatable)
        #[arg(long = "point", value_name = "POINT")]
        pub points: Vec<String> => optional(List(&Text)),
        /// Topic for the anomalies
        #[arg(long, default_value = "anomaly")]
        pub output: String => optional(Text),
        /// Recording to scan; with --live or --catch-up, to read missed samples and rows of HTTP from
        #[arg(short, long, value_name = "DIR")]
        pub dir: Option<PathBuf> => optional(Path)
            .help("Recording to read missed samples from [default: the site's]"),
        /// Folder that keeps incidents, their verdicts and what a live detector has learned
        #[arg(long, value_name = "DIR")]
        pub state: Option<PathBuf> => optional(Path)
            .help("Folder that keeps incidents, their verdicts and what was learned [default: in the run's folder]"),
        /// Publish anomalies on /diagnostics too; use ROS 2 names, and its variables for domain, discovery, security and types
        #[arg(long)]
        pub ros: bool => optional(Bool)
            .help("Also publish anomalies as ROS 2 diagnostics, and use ROS 2 names of topics and nodes"),
        /// History depth of the readers [default: 4096]
        #[arg(skip)]
        pub depth: Option<u32> => optional(Int),
        /// Hysteresis: {open_after, open_at, close_below, close_after, cool_down_ms, min_duration_ms}
        #[arg(skip)]
        pub events: Option<Value> => optional(Any),
    }
}

/// From this lag on, the status line says that the detector is behind.
const NOTED_LAG_NS: u64 = 1_000_000_000;

fn defaults(launch: &LaunchContext, params: &mut ParamMap) {
    launch.default_state(params, "state");
    launch.default_dir(params);
}

/// The detector's options, and the parameters that only the node has.
struct DetectorSettings {
    options: DetectOptions,
    dir: Option<PathBuf>,
    state: Option<PathBuf>,
    is_ros: bool,
}

/// Takes out the node's own keys, and reads the rest as the detector's options.
fn parse(params: &Value) -> serde_json::Result<DetectorSettings> {
    let mut params = if params.is_null() { ParamMap::new() } else { params::from_json(params)? };
    let mut take = |key| params.remove(key).unwrap_or_default();
    let dir = params::from_json(&take("dir"))?;
    let state = params::from_json(&take("state"))?;
    let ros: Option<bool> = params::from_json(&take("ros"))?;
    let options = params::from_json(&params.into())?;
    Ok(DetectorSettings { options, dir, state, is_ros: ros.unwrap_or(false) })
}

/// Lets `battery` mean `/battery` too, as in ROS 2. It still means a topic that is no ROS 2 topic.
fn add_ros_names(topics: &mut Vec<String>) {
    let is_relative =
        |topic: &&String| !topic.starts_with(['/', '*']) && ros_topic(topic).is_none();
    let absolute: Vec<String> =
        topics.iter().filter(is_relative).map(|topic| format!("/{topic}")).collect();
    topics.extend(absolute);
}

fn check(params: &Value) -> anyhow::Result<()> {
    let options = parse(params)?.options;
    if options.models.is_empty() && options.topics.is_empty() {
        bail!("it needs `models`, or `topics` to watch without any");
    }
    Ok(())
}

fn parse_false_alarms(text: &str) -> Result<f64, &'static str> {
    match text.parse() {
        Ok(per_day) if (0.001..=10_000.0).contains(&per_day) => Ok(per_day),
        _ => Err("write a number of false alarms a day, such as 1 or 0.1, from 0.001 to 10000"),
    }
}

/// Detects until stopped, and passes each anomaly and incident to `emit`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    mut emit: impl FnMut(&Notice),
) -> anyhow::Result<()> {
    late_network::run(stop, counts, |attempt| run_once(spec, attempt, counts, &mut emit))
}

fn run_once(
    spec: &NodeSpec,
    attempt: &Attempt,
    counts: &Counts,
    emit: impl FnMut(&Notice),
) -> anyhow::Result<()> {
    let DetectorSettings { mut options, dir, state, is_ros } =
        params::validated(spec, parse(&spec.params))?;
    options.qos = spec.qos.clone().or(options.qos);
    for topic in options.topics.iter_mut().chain([&mut options.output]) {
        *topic = spec.topic(topic);
    }
    if is_ros {
        add_ros_names(&mut options.topics);
    }
    for model in &options.models {
        check_model(&model.file)
            .remedy("train one with `tidewire train -d RECORDING --topic TOPIC -o FILE`")?;
    }

    let incidents = spec.topic(incident::TOPIC);
    let mut live = LiveOptions::default()
        .with_recording(dir)
        .with_incident_topic(incidents.clone())
        .with_ros(is_ros);
    if let Some(state) = state {
        live = live.with_state(StateDir::lock(&state)?)?;
    }

    let types = bus::registry(&spec.types)?;
    let join = || bus::join(spec.domain, &spec.name, &spec.network, options.qos.as_deref());
    let participant = attempt.participant(join)?;
    let stats = Arc::new(DetectStats::default());
    counts.provide({
        let participant = participant.clone();
        let stats = stats.clone();
        let options = options.clone();
        move || report(&participant, &stats, &options, &incidents)
    });

    tidewire_detect::run_with(
        &participant,
        &types,
        &options,
        live,
        attempt.stop.flag(),
        &stats,
        emit,
    )?;
    Ok(())
}

/// A missing model is the likeliest error, so it is reported before anything starts.
fn check_model(file: &Path) -> anyhow::Result<()> {
    let found =
        std::fs::metadata(file).with_context(|| format!("no model at {}", file.display()))?;
    ensure!(found.is_file(), "{} is not a file", file.display());
    Ok(())
}

fn report(
    participant: &Participant,
    stats: &DetectStats,
    options: &DetectOptions,
    incidents: &str,
) -> Report {
    let totals = stats.snapshot();
    let live = stats.live(now_ns());
    let discovered = participant.topics();

    // Each model has one input. Any further input is a topic that is watched without a model.
    let models = options.models.len() as u64;
    let mut notes = Vec::new();
    if live.inputs <= models && !options.topics.is_empty() {
        notes.push(waiting_note(&options.topics, &discovered));
    }
    notes.extend(counter_notes(&totals, &live));

    let reads = discovered.iter().filter(|topic| topic.readers.iter().any(|reader| reader.own));
    Report {
        ready: live.inputs >= models,
        topics: written_topics(&options.output, incidents, &totals, &live),
        lag_ms: live.lag_ns as f64 / 1e6,
        note: notes.join(", "),
        details: json!({
            "reads": reads.map(|topic| &topic.name).collect::<Vec<_>>(),
            "anomalies": totals.opened.saturating_sub(live.withheld),
            "lost": totals.lost,
            "recovered": live.recovered,
            "withheld": live.withheld,
            "max_lag_ms": live.max_lag_ns as f64 / 1e6,
        }),
        ..Report::default()
    }
}

/// Says that no wanted topic has a writer, and suggests a similar name that has one.
fn waiting_note(wanted: &[String], discovered: &[TopicInfo]) -> String {
    let written =
        discovered.iter().filter(|topic| !topic.writers.is_empty()).map(|topic| &*topic.name);
    let suggestion = match wanted.iter().find_map(|topic| nearest(topic, written.clone())) {
        Some(near) if wanted.iter().all(|topic| topic != near) => format!("; did you mean {near}?"),
        _ => String::new(),
    };
    format!("waiting for a writer of {}{suggestion}", wanted.join(", "))
}

/// One part of the status line for each counter that needs attention.
fn counter_notes(totals: &StatsSnapshot, live: &LiveSnapshot) -> Vec<String> {
    let mut notes = Vec::new();
    if live.lag_ns >= NOTED_LAG_NS {
        notes.push(format!("{:.1} s behind", live.lag_ns as f64 / 1e9));
    } else if live.max_lag_ns >= NOTED_LAG_NS {
        notes.push(format!("was up to {:.1} s behind", live.max_lag_ns as f64 / 1e9));
    }
    if live.recovered > 0 {
        notes.push(format!("{} read from the recording", output::number(live.recovered, "sample")));
    }
    if totals.lost > 0 {
        notes.push(format!("{} samples lost on the way", totals.lost));
    }
    if totals.late > 0 {
        notes.push(format!("{} late", totals.late));
    }
    if totals.swapped > 0 {
        notes.push(format!("{} swapped", output::number(totals.swapped, "model")));
    }
    if totals.unfit > 0 {
        notes.push(format!("{} series drifted from the training data: retrain", totals.unfit));
    }
    if totals.undecodable > 0 {
        notes.push(format!("{} not of the model's type", totals.undecodable));
    }
    if live.unwatched > 0 {
        notes.push(format!("{} of series beyond the limit of fields", live.unwatched));
    }
    if live.withheld > 0 {
        notes.push(format!("{} withheld as normal", live.withheld));
    }
    if live.unsaved > 0 {
        notes.push(format!("{} of the state failed", output::number(live.unsaved, "write")));
    }
    notes
}

fn written_topics(
    anomalies: &str,
    incidents: &str,
    totals: &StatsSnapshot,
    live: &LiveSnapshot,
) -> BTreeMap<String, TopicReport> {
    let count = |written, refused| TopicReport { written, refused, ..TopicReport::default() };
    let mut topics = BTreeMap::new();
    topics.insert(anomalies.to_owned(), count(live.published, totals.unpublished));
    topics.insert(incidents.to_owned(), count(live.incidents, live.unpublished_incidents));
    // The topic of explanations exists only once there is one.
    if live.explanations + live.unpublished_explanations > 0 {
        let explanations = count(live.explanations, live.unpublished_explanations);
        topics.insert(incident::explanation_topic(incidents), explanations);
    }
    topics
}

//! The `detect` kind: anomaly detection on live topics.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tidewire_bus::{Participant, now_ns};
use tidewire_detect::incident::{self, Notice};
use tidewire_detect::options::FALSE_ALARMS;
use tidewire_detect::{DetectOptions, DetectStats, LiveOptions, StateDir};
use tidewire_graph::TopicHint;
use tidewire_idl::nearest;
use tidewire_qos::names::ros_topic;

use super::kind::{Hooks, Kind, Launch, ParamMap, Phase, Placement, Profile, Role};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Remedy, Report, Stop, TopicReport, bus, output};

pub static KIND: Kind = Kind {
    name: "detect",
    summary: "Detects anomalies on live topics; needs `models` or `topics`",
    command: Some("detect"),
    params: Params::keys,
    takes_types: true,
    check,
    run: |spec, stop, counts| run(spec, stop, counts, |_| {}),
    stop_phase: Phase::Detector,
    resources: Profile::ANALYSIS,
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::ParamOr("output", "anomaly"), TopicHint::Named(incident::TOPIC)],
    hooks: Hooks { defaults, role: Role::WritesAnomalies, ..Hooks::NONE },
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
        #[arg(long = "sensitivity", value_name = "N", value_parser = alarms, default_value_t = FALSE_ALARMS)]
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

/// From this lag on the node's note says that it is behind, ns.
const NOTED_LAG_NS: u64 = 1_000_000_000;

fn defaults(launch: &Launch, params: &mut ParamMap) {
    let state = format!("{}.state", launch.node.participant_name().replace('/', "-"));
    params.entry("state").or_insert(launch.output.join(state).display().to_string().into());
    launch.default_dir(params);
}

/// The detector's options, and the parameters that only the node has.
struct Settings {
    options: DetectOptions,
    dir: Option<PathBuf>,
    state: Option<PathBuf>,
    is_ros: bool,
}

fn parse(params: &Value) -> Result<Settings, String> {
    let mut params = if params.is_null() { ParamMap::new() } else { params::check(params)? };
    let mut folder = |key| params::check(&params.remove(key).unwrap_or_default());
    let (dir, state) = (folder("dir")?, folder("state")?);
    let ros: Option<bool> = params::check(&params.remove("ros").unwrap_or_default())?;
    let is_ros = ros.unwrap_or(false);
    Ok(Settings { options: params::check(&params.into())?, dir, state, is_ros })
}

/// Lets `battery` mean `/battery` too, as in ROS 2. It still means a topic that is no ROS 2 topic.
fn add_ros_names(topics: &mut Vec<String>) {
    let is_relative =
        |topic: &&String| !topic.starts_with(['/', '*']) && ros_topic(topic).is_none();
    let absolute: Vec<String> =
        topics.iter().filter(is_relative).map(|topic| format!("/{topic}")).collect();
    topics.extend(absolute);
}

fn check(params: &Value) -> Result<(), String> {
    let DetectOptions { models, topics, .. } = parse(params)?.options;
    match models.is_empty() && topics.is_empty() {
        true => Err("it needs `models`, or `topics` to watch without any".into()),
        false => Ok(()),
    }
}

/// Parses a number of false alarms per day.
fn alarms(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|alarms| (0.001..=10_000.0).contains(alarms));
    number.ok_or_else(|| {
        "write a number of false alarms a day, such as 1 or 0.1, from 0.001 to 10000".to_owned()
    })
}

/// Detects until stopped, and passes each anomaly and incident to `emit`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    emit: impl FnMut(&Notice),
) -> anyhow::Result<()> {
    let Settings { mut options, dir, state, is_ros } =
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
    let participant = bus::join(spec.domain, &spec.name, &spec.network, options.qos.as_deref())?;
    let stats = Arc::new(DetectStats::default());
    counts.provide({
        let (participant, stats) = (participant.clone(), stats.clone());
        let options = options.clone();
        move || report(&participant, &stats, &options, &incidents)
    });
    tidewire_detect::run_with(&participant, &types, &options, live, stop.flag(), &stats, emit)?;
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
    let (s, live) = (stats.snapshot(), stats.live(now_ns()));
    let (models, topics) = (options.models.len() as u64, &options.topics);
    let (own, mut notes) = (participant.topics(), Vec::new());
    let reads = own.iter().filter(|topic| topic.readers.iter().any(|reader| reader.own));
    if live.inputs <= models && !topics.is_empty() {
        let written = own.iter().filter(|topic| !topic.writers.is_empty()).map(|it| &*it.name);
        let near = topics.iter().find_map(|topic| nearest(topic, written.clone()));
        let near = near.filter(|near| topics.iter().all(|topic| topic != near));
        let near = near.map(|near| format!("; did you mean {near}?")).unwrap_or_default();
        notes.push(format!("waiting for a writer of {}{near}", topics.join(", ")));
    }
    if live.lag_ns >= NOTED_LAG_NS {
        notes.push(format!("{:.1} s behind", live.lag_ns as f64 / 1e9));
    } else if live.max_lag_ns >= NOTED_LAG_NS {
        notes.push(format!("was up to {:.1} s behind", live.max_lag_ns as f64 / 1e9));
    }
    if live.recovered > 0 {
        notes.push(format!("{} read from the recording", output::number(live.recovered, "sample")));
    }
    if s.lost > 0 {
        notes.push(format!("{} samples lost on the way", s.lost));
    }
    if s.late > 0 {
        notes.push(format!("{} late", s.late));
    }
    if s.swapped > 0 {
        notes.push(format!("{} swapped", output::number(s.swapped, "model")));
    }
    if s.unfit > 0 {
        notes.push(format!("{} series drifted from the training data: retrain", s.unfit));
    }
    if s.undecodable > 0 {
        notes.push(format!("{} not of the model's type", s.undecodable));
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
    let count = |written, refused| TopicReport { written, refused, ..TopicReport::default() };
    let mut outputs = vec![
        (options.output.clone(), count(live.published, s.unpublished)),
        (incidents.to_owned(), count(live.incidents, live.unpublished_incidents)),
    ];
    // The topic of explanations exists only once there is one.
    if live.explanations + live.unpublished_explanations > 0 {
        let explanations = count(live.explanations, live.unpublished_explanations);
        outputs.push((incident::explanation_topic(incidents), explanations));
    }
    Report {
        ready: live.inputs >= models,
        topics: outputs.into_iter().collect(),
        lag_ms: live.lag_ns as f64 / 1e6,
        note: notes.join(", "),
        details: json!({
            "reads": reads.map(|topic| &topic.name).collect::<Vec<_>>(),
            "anomalies": s.opened.saturating_sub(live.withheld),
            "lost": s.lost,
            "recovered": live.recovered,
            "withheld": live.withheld,
            "max_lag_ms": live.max_lag_ns as f64 / 1e6,
        }),
        ..Report::default()
    }
}

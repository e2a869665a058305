//! The `detect` kind: anomaly detection on live topics.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use serde_json::Value;
use tidewire_bus::Participant;
use tidewire_detect::options::FALSE_ALARMS;
use tidewire_detect::{DetectOptions, DetectStats, Detection, Near};
use tidewire_graph::TopicHint;
use tidewire_idl::nearest;

use super::kind::{Hooks, Kind, Phase, Placement, Profile, Role};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Remedy, Report, Stop, TopicReport, bus, output};

pub static KIND: Kind = Kind {
    name: "detect",
    summary: "Detects anomalies on live topics; needs `models` or `topics`",
    command: Some("detect"),
    params: Params::keys,
    takes_types: true,
    check,
    run: |spec, stop, counts| run(spec, stop, counts, |_, _| {}),
    stop_phase: Phase::Detector,
    resources: Profile::ANALYSIS,
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::ParamOr("output", "anomaly")],
    hooks: Hooks { role: Role::WritesAnomalies, ..Hooks::NONE },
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
        /// Without a model: target false alarms per day and collection point
        #[arg(long = "sensitivity", value_name = "N", value_parser = alarms, default_value_t = FALSE_ALARMS)]
        pub false_alarms: f64 => optional(Float),
        /// Only this collection point (repeatable)
        #[arg(long = "point", value_name = "POINT")]
        pub points: Vec<String> => optional(List(&Text)),
        /// Topic for the anomalies
        #[arg(long, default_value = "anomaly")]
        pub output: String => optional(Text),
        /// History depth of the readers [default: 4096]
        #[arg(skip)]
        pub depth: Option<u32> => optional(Int),
        /// Hysteresis: {open_after, open_at, close_below, close_after, cool_down_ms, min_duration_ms}
        #[arg(skip)]
        pub events: Option<Value> => optional(Any),
    }
}

fn check(params: &Value) -> Result<(), String> {
    let DetectOptions { models, topics, .. } = params::check(params)?;
    match models.is_empty() && topics.is_empty() {
        true => Err("it needs `models`, or `topics` to watch without any".into()),
        false => Ok(()),
    }
}

/// Parses a number of false alarms per day.
fn alarms(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|alarms| (0.001..=10_000.0).contains(alarms));
    number.ok_or_else(|| "write a number of false alarms a day, such as 1 or 0.1".to_owned())
}

/// Detects until stopped, and passes each detection to `emit`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    emit: impl FnMut(&Detection, Option<&Near>),
) -> anyhow::Result<()> {
    let mut options: DetectOptions = params::parse(spec)?;
    options.qos = spec.qos.clone().or(options.qos);
    for topic in options.topics.iter_mut().chain([&mut options.output]) {
        *topic = spec.topic(topic);
    }
    for model in &options.models {
        check_model(&model.file)
            .remedy("train one with `tidewire train -d RECORDING --topic TOPIC -o FILE`")?;
    }
    let types = bus::registry(&spec.types)?;
    let participant = bus::join(spec.domain, &spec.name, &spec.network, options.qos.as_deref())?;
    let stats = Arc::new(DetectStats::default());
    counts.provide({
        let (participant, stats) = (participant.clone(), stats.clone());
        let (output, models) = (options.output.clone(), options.models.len());
        let topics = options.topics.clone();
        move || report(&participant, &stats, &output, models, &topics)
    });
    tidewire_detect::run_explained(&participant, &types, &options, stop.flag(), &stats, emit)?;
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
    output: &str,
    models: usize,
    topics: &[String],
) -> Report {
    let s = stats.snapshot();
    // It writes each event when it opens and when it closes.
    let written = (s.opened + s.closed).saturating_sub(s.unpublished);
    let count = TopicReport { written, refused: s.unpublished, ..TopicReport::default() };
    let own = participant.topics();
    let readers = own.iter().flat_map(|t| &t.readers).filter(|r| r.own).count();
    let mut notes = Vec::new();
    if readers <= models && !topics.is_empty() {
        let written = own.iter().filter(|topic| !topic.writers.is_empty()).map(|it| &*it.name);
        let near = topics.iter().find_map(|topic| nearest(topic, written.clone()));
        let near = near.filter(|near| topics.iter().all(|topic| topic != near));
        let near = near.map(|near| format!("; did you mean {near}?")).unwrap_or_default();
        notes.push(format!("waiting for a writer of {}{near}", topics.join(", ")));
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
    Report {
        ready: readers >= models,
        topics: [(output.to_owned(), count)].into(),
        note: notes.join(", "),
        ..Report::default()
    }
}

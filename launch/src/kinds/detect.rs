//! The anomaly detector as a node.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, bail};
use tidewire_bus::Participant;
use tidewire_detect::{DetectOptions, DetectStats, Detection, Near};
use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};
use tidewire_idl::nearest;

use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::error::Remedy;
use crate::base::{bus, output};
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// Parameters of a `detect` node.
pub type Params = DetectOptions;

/// What a launch file may say of a detector.
pub fn schema() -> KindSchema {
    let optional = ParamSpec::optional;
    let files = ParamType::List(&ParamType::InputFile);
    let strings = ParamType::List(&ParamType::String);
    KindSchema {
        name: "detect",
        help: "runs anomaly models on live topics",
        params: vec![
            optional("models", files, "files made by `tidewire train`"),
            optional("topics", strings, "topics to watch without a model, or patterns"),
            optional("fields", strings, "of those topics only these fields"),
            optional("false_alarms", ParamType::Float, "about how many a day, for each point"),
            optional("points", ParamType::List(&ParamType::String), "only these collection points"),
            optional("output", ParamType::String, "topic the anomalies go to"),
            optional("depth", ParamType::Int, "samples a reader holds before it drops the oldest"),
            optional("events", ParamType::Any, "when scores become events"),
            optional("types", files, "folders with IDL of the topics' types"),
        ],
        reads: vec![],
        writes: vec![TopicHint::ParamOr("output", "anomaly")],
    }
}

/// There has to be something to look at.
pub fn has_work(params: &serde_json::Value) -> Result<(), String> {
    let is_empty = |name: &str| params[name].as_array().is_none_or(Vec::is_empty);
    match is_empty("models") && is_empty("topics") {
        true => Err("it needs `models`, or `topics` to watch without any".into()),
        false => Ok(()),
    }
}

/// Detects until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    run_telling(spec, stop, counts, |_, _| {})
}

/// The same, and tells what is found.
pub fn run_telling(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    tell: impl FnMut(&Detection, Option<&Near>),
) -> anyhow::Result<()> {
    let mut options: Params = kinds::params(spec)?;
    options.qos = spec.qos.clone().or(options.qos);
    if let Some(name) = spec.remap.get(&options.output) {
        options.output.clone_from(name);
    }
    for topic in &mut options.topics {
        if let Some(name) = spec.remap.get(topic) {
            topic.clone_from(name);
        }
    }
    for model in &options.models {
        there(&model.file)?;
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
    tidewire_detect::run_telling(&participant, &types, &options, stop.flag(), &stats, tell)?;
    Ok(())
}

/// A model that is missing is the likeliest mistake: said before anything starts.
fn there(file: &PathBuf) -> anyhow::Result<()> {
    let checked = if file.is_file() { Ok(()) } else { check(file) };
    checked.remedy("train one with `tidewire train -d RECORDING --topic TOPIC -o FILE`")
}

fn check(file: &PathBuf) -> anyhow::Result<()> {
    std::fs::metadata(file).with_context(|| format!("no model at {}", file.display()))?;
    bail!("{} is no file", file.display())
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
        notes.push(format!("{} series no longer like the training: train anew", s.unfit));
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

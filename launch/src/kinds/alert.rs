//! Alert rules as a node.

use std::path::PathBuf;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::json;
use tidewire_alert::{Alert, AlertStats, Options, Rules, Status};
use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};

use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::{bus, output};
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// Parameters of an `alert` node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Params {
    /// The file of rules.
    pub rules: PathBuf,
    /// Folder of the recording that queries are about; under `tidewire up` that of the site when left out.
    #[serde(default)]
    pub dir: Option<PathBuf>,
    /// Topic the alerts go to; under `tidewire up` `alert` when left out.
    #[serde(default)]
    pub output: Option<String>,
    /// File that keeps alerts over a restart; under `tidewire up` it is chosen when left out.
    #[serde(default)]
    pub state: Option<PathBuf>,
}

/// The topic that alerts go to.
pub const OUTPUT: &str = "alert";

/// What a launch file may say of it.
pub fn schema() -> KindSchema {
    let optional = ParamSpec::optional;
    KindSchema {
        name: "alert",
        help: "evaluates alert rules over recordings and anomalies",
        params: vec![
            ParamSpec::required("rules", ParamType::InputFile, "the file of rules"),
            optional(
                "dir",
                ParamType::Path,
                "folder of the recording that queries are about; the site's own if left out",
            ),
            optional("output", ParamType::String, "topic the alerts go to"),
            optional(
                "state",
                ParamType::Path,
                "file that keeps alerts over a restart; chosen by `tidewire up` if left out",
            ),
        ],
        reads: vec![],
        writes: vec![TopicHint::ParamOr("output", OUTPUT)],
    }
}

/// Evaluates rules until stopped; its log has a line for each change.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    watch(spec, stop, counts, |alert| output::say(&line(alert)))
}

/// The same, with another ear for what changes.
pub fn watch(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    tell: impl FnMut(&Alert),
) -> anyhow::Result<()> {
    let params: Params = kinds::params(spec)?;
    let rules = Rules::load(&params.rules)?;
    let named = |topic: String| spec.remap.get(&topic).cloned().unwrap_or(topic);
    let output = params.output.map(named);
    let on_bus = output.is_some() || rules.read_the_bus();
    let join = || bus::join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref());
    let participant = on_bus.then(join).transpose()?;
    let stats = Arc::new(AlertStats::default());
    counts.provide({
        let (stats, output) = (stats.clone(), output.clone());
        move || report(&stats.snapshot(), output.as_deref())
    });
    let options = Options {
        dir: params.dir,
        output,
        state: params.state,
        qos: spec.qos.clone(),
        ..Options::new(rules)
    };
    tidewire_alert::run(&options, participant.as_ref(), stop.flag(), &stats, tell)?;
    Ok(())
}

/// A change on one line: when, what, and for people.
pub fn line(alert: &Alert) -> String {
    let time = output::time(alert.ends.unwrap_or(alert.starts));
    let colour = if alert.fires() { "31" } else { "32" };
    let state = output::paint(colour, &format!("{:<8}", alert.state()));
    format!("{time}  {state}  {}  {}", output::plain(alert.rule()), output::plain(alert.text()))
}

fn report(status: &Status, output: Option<&str>) -> Report {
    let Status { written, refused, .. } = *status;
    let count = TopicReport { written, refused, ..TopicReport::default() };
    Report {
        ready: status.ready,
        topics: output.map(|topic| (topic.to_owned(), count)).into_iter().collect(),
        note: note(status),
        details: json!({
            "rules": status.rules,
            "pending": status.pending,
            "firing": status.firing,
            "failing": status.failing,
            "receivers": status.receivers,
        }),
        ..Report::default()
    }
}

fn note(status: &Status) -> String {
    let mut notes = vec![format!("{} firing, {} pending", status.firing, status.pending)];
    notes.extend(status.failing.iter().map(|(rule, why)| format!("{rule}: {why}")));
    for receiver in &status.receivers {
        if let Some(trouble) = &receiver.trouble {
            notes.push(format!("{}: {trouble} ({} waiting)", receiver.to, receiver.waiting));
        }
        if receiver.dropped > 0 {
            notes.push(format!("{}: {} dropped", receiver.to, output::count(receiver.dropped)));
        }
    }
    notes.join("; ")
}

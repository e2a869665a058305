//! The `alert` kind: evaluates a file of alert rules with `tidewire_alert`.
//!
//! A rule queries a recording or reads anomalies from the bus. Each change of an alert is printed,
//! sent to the receivers that the file names, and published if there is an `output` topic.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_alert::{Alert, AlertStats, Options, Rules, RulesError, Status};
use tidewire_edge::base::late_network::{self, Attempt};
use tidewire_edge::base::{Counts, NodeSpec, Report, Stop, TopicReport, output};
use tidewire_edge::kinds::kind::{
    KindHooks, LaunchContext, NodeKind, ParamMap, Placement, ResourceProfile, StopPhase,
};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Problem, TopicHint};

pub static KIND: NodeKind = NodeKind {
    name: "alert",
    summary: "Evaluates alert rules over a recording and anomalies",
    command: Some("alert"),
    params: Params::keys,
    takes_types: false,
    check: params::check_as::<Params>,
    run: |spec, stop, counts| run(spec, stop, counts, |alert| output::say(&line(alert))),
    stop_phase: StopPhase::Detector,
    resources: ResourceProfile::ANALYSIS,
    placement: Placement::WithRecorder,
    reads: &[],
    writes: &[TopicHint::ParamOr("output", DEFAULT_OUTPUT)],
    hooks: KindHooks { defaults, check_files, ..KindHooks::NONE },
};

params::declare! {
    /// Parameters of an `alert` node.
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Params {
        /// File of alert rules
        #[arg(value_name = "RULES")]
        pub rules: PathBuf => required(InputFile),
        /// Recording to query; it may be written meanwhile
        #[arg(short, long, value_name = "DIR")]
        pub dir: Option<PathBuf> => optional(Path)
            .help("Recording to query [default: the site's]"),
        /// Topic for the alerts; without it they are not published
        #[arg(long, value_name = "TOPIC")]
        pub output: Option<String> => optional(Text).help("Topic for the alerts [default: alert]"),
        /// File that keeps alerts across restarts, so that receivers are not notified again
        #[arg(long, value_name = "FILE")]
        pub state: Option<PathBuf> => optional(Path)
            .help("File that keeps alerts across restarts [default: in the run's folder]"),
    }
}

const DEFAULT_OUTPUT: &str = "alert";

const NO_RULES_REMEDY: &str =
    "add `alerts:` with a rule; a file with only `send:` is for a server's --alerts";

/// Unlike a server, this node cannot get rules later, so its file must have some.
pub fn load_rules(file: &Path) -> anyhow::Result<Rules> {
    let rules = Rules::load(file)?;
    anyhow::ensure!(
        rules.names().next().is_some(),
        "{} has no alerts: {NO_RULES_REMEDY}",
        file.display()
    );
    Ok(rules)
}

fn defaults(launch: &LaunchContext, params: &mut ParamMap) {
    params.entry("output").or_insert(DEFAULT_OUTPUT.into());
    launch.default_state(params, "alerts.json");
    launch.default_dir(params);
}

/// Checks the file of rules for `tidewire check`. An error in a rule points into that file; other
/// problems point at the node.
fn check_files(launch: &LaunchContext, params: &ParamMap) -> Vec<Problem> {
    let Some(file) = params.get("rules").and_then(Value::as_str) else { return Vec::new() };
    let has_recording = params.contains_key("dir") || launch.recording.is_some();
    match Rules::load(file) {
        Ok(rules) if rules.needs_recording() && !has_recording => {
            let what = format!(
                "the rules of `{}` query a recording, and its site has none",
                launch.node.name
            );
            let remedy = "add a node of kind record or serve, or name a folder: `params: {dir: …}`";
            vec![launch.problem(what, remedy)]
        }
        Ok(rules) if rules.names().next().is_none() => {
            vec![launch.problem(format!("{file} has no alerts"), NO_RULES_REMEDY)]
        }
        Ok(_) => Vec::new(),
        Err(RulesError::Invalid { problems }) => problems,
        Err(error @ RulesError::Read { .. }) => {
            vec![launch.problem(error.to_string(), "paths are relative to the launch file")]
        }
    }
}

/// Evaluates the rules until stopped, and passes each change of an alert to `emit`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    mut emit: impl FnMut(&Alert),
) -> anyhow::Result<()> {
    late_network::run(stop, counts, |attempt| run_once(spec, attempt, counts, &mut emit))
}

fn run_once(
    spec: &NodeSpec,
    attempt: &Attempt,
    counts: &Counts,
    emit: impl FnMut(&Alert),
) -> anyhow::Result<()> {
    let params: Params = params::parse(spec)?;
    let rules = load_rules(&params.rules)?;
    let output = params.output.map(|topic| spec.topic(&topic));
    let on_bus = output.is_some() || rules.needs_bus();
    let participant = if on_bus { Some(attempt.participant(|| spec.join())?) } else { None };

    let stats = Arc::new(AlertStats::default());
    counts.provide({
        let stats = stats.clone();
        let output = output.clone();
        move || report(&stats.snapshot(), output.as_deref())
    });

    let options = Options {
        dir: params.dir,
        output,
        state: params.state,
        qos: spec.qos.clone(),
        ..Options::new(rules)
    };
    tidewire_alert::run(&options, participant.as_ref(), attempt.stop.flag(), &stats, emit)?;
    Ok(())
}

/// A change of an alert as one line of text.
pub fn line(alert: &Alert) -> String {
    let time = output::time(alert.ends.unwrap_or(alert.starts));
    let colour = if alert.fires() { output::RED } else { output::GREEN };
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

/// The status line: the alerts, the rules that cannot be evaluated, and the receivers that have
/// trouble.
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

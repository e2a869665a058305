//! `tidewire detect` on live topics: runs the node kind `detect`, and prints what it finds.
//!
//! The node sends a [`Notice`] for each anomaly, and for each change of an *incident*: a group of
//! anomalies that are close in time.

use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::mpsc::Sender;

use serde_json::json;
use tidewire_detect::incident::{Incident, Notice, Verdict};
use tidewire_detect::{Near, Phase};
use tidewire_edge::base::output::{YELLOW, count, paint};
use tidewire_edge::base::{Counts, NodeSpec, Report, Stop, output};
use tidewire_edge::cli::foreground;
use tidewire_edge::kinds::params::Declared;

use super::{Args, results};
use crate::cli::analytics::chart::{last_value, sparklines};
use crate::cli::analytics::incident::show;
use crate::cli::analytics::input;
use crate::kinds::detect;

/// What the command prints of the notices.
#[derive(Clone, Copy, PartialEq)]
enum NoticeOutput {
    IncidentsAsText,
    IncidentsAsJson,
    AnomaliesAsJson,
    /// With `--json` and models alone, only the node's final report is printed.
    FinalReport,
}

impl NoticeOutput {
    fn choose(args: &Args, json: bool) -> Self {
        if !json {
            Self::IncidentsAsText
        } else if args.incidents {
            Self::IncidentsAsJson
        } else if args.params.topics.is_empty() {
            Self::FinalReport
        } else {
            Self::AnomaliesAsJson
        }
    }

    fn print(self, notice: Notice, announced: &mut HashSet<String>, stop: &Stop) {
        match (self, notice) {
            (Self::IncidentsAsText, Notice::Incident(incident)) => {
                print_incident(&incident, announced, stop)
            }
            (Self::IncidentsAsJson, Notice::Incident(incident)) => {
                output::say(&results::incident_json(&incident).to_string())
            }
            (Self::AnomaliesAsJson, Notice::Anomaly { detection, near, incident }) => {
                let mut object =
                    results::anomaly_json(&detection.anomaly, near.as_ref(), &incident);
                object["phase"] =
                    json!(if detection.phase == Phase::Opened { "begins" } else { "ends" });
                output::say(&object.to_string());
            }
            _ => {}
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.file_options.require_only_csv_format()?;
    if let Some(dir) = &args.params.dir {
        input::refuse_file_as_recording(dir)?;
        if !dir.exists() {
            output::note(&format!(
                "{} does not exist yet: until it does, missed samples are lost",
                dir.display()
            ));
        }
    }

    let spec = NodeSpec::of(&args.bus, "detect", detect::KIND.name, args.params.to_params()?);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mode = NoticeOutput::choose(args, json);
    let node = |sender: Sender<Notice>| {
        // The receiver outlives the node.
        detect::run(&spec, &stop, &counts, |notice| drop(sender.send(notice.clone())))
    };
    let announced = RefCell::default();
    let print = |notice| mode.print(notice, &mut announced.borrow_mut(), &stop);
    let status = |report: &Report| {
        let written = report.topics.get(&args.params.output).map_or(0, |topic| topic.written);
        format!("{} anomaly samples written  {}", count(written), report.note)
    };
    let watched = match &args.params.topics[..] {
        [] => "the topics of its models".to_owned(),
        topics => topics.join(", "),
    };
    let activity = args.limit.of(format!("watching {watched} in domain {}", args.bus.domain));
    foreground::run_printing(node, &stop, &counts, &activity, json, print, status)?;

    let report = counts.get();
    if mode == NoticeOutput::FinalReport {
        return output::json(&report);
    }
    if !report.note.is_empty() {
        output::note(&report.note);
    }
    Ok(())
}

/// Prints an incident when it begins and when it ends. `announced` has the ids of the ongoing ones.
fn print_incident(incident: &Incident, announced: &mut HashSet<String>, stop: &Stop) {
    if !incident.ongoing {
        let was_announced = announced.remove(&incident.id);
        if was_announced {
            print_end(incident, stop);
        }
    } else if incident.verdict != Verdict::Normal {
        let is_new = announced.insert(incident.id.clone());
        if is_new {
            print_start(incident);
        }
    }
}

/// Prints the incident, and sparklines of its values and of the most similar earlier ones.
fn print_start(incident: &Incident) {
    let Incident { id, point, kind, start_ns, .. } = incident;
    let line = format!("{}  {id} {point}  {kind}, {}", output::time(*start_ns), details(incident));
    output::event(&paint(YELLOW, &output::plain(&line)));
    if let Some(Near { field, like }) = &incident.near {
        let (now, then) = sparklines(&like.now, &like.then);
        output::say(&format!(
            "  {now}  {} to {}\n  {then}  to {}: nearest match, at {}",
            output::plain(field),
            last_value(&like.now),
            last_value(&like.then),
            output::time(like.time)
        ));
    }
}

fn print_end(incident: &Incident, stop: &Stop) {
    let Incident { id, point, kind, start_ns, end_ns, .. } = incident;
    let time = output::time(*end_ns);
    let duration = show::format_duration(end_ns.saturating_sub(*start_ns));
    // A detector that stops closes its incidents, whether their faults have ended or not.
    let ending =
        if stop.is_set() { "was open when the detector stopped, after" } else { "is over after" };
    let line = format!("{time}  {id} {point}  {kind} {ending} {duration}, {}", details(incident));
    output::event(&output::plain(&line));
}

fn details(incident: &Incident) -> String {
    let sample = incident.to_sample();
    let mut text = format!("score {:.1}: {}", incident.score, show::leading_fields(&sample));
    if let Some(first) = show::first_field(&sample) {
        text += &format!("; first {first}");
    }
    if let Some(similar) = &incident.similar {
        text += &format!("; like {}", similar.id);
    }
    if let Some(explanation) = incident.explanations().first() {
        text += &format!("; {}", explanation.text);
    }
    text
}

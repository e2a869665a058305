//! `tidewire detect` on live topics.

use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::mpsc::Sender;

use serde_json::json;
use tidewire_detect::incident::{Incident, Notice, Verdict};
use tidewire_detect::{Near, Phase};

use super::{Args, results};
use crate::base::output::{self, count, paint};
use crate::base::{Counts, NodeSpec, Report, Stop};
use crate::cli::analytics::chart::{short, sparks};
use crate::cli::analytics::incident::show;
use crate::cli::analytics::series;
use crate::cli::foreground;
use crate::kinds::detect;
use crate::kinds::params::Declared;

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    args.machines.refuse()?;
    if let Some(dir) = &args.params.dir {
        series::is_folder(dir)?;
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
    let only_counts = json && !args.incidents && args.params.topics.is_empty();
    let node = |sender: Sender<Notice>| {
        // The receiver outlives the node.
        detect::run(&spec, &stop, &counts, |notice| drop(sender.send(notice.clone())))
    };
    let announced = RefCell::default();
    let print = |notice| match notice {
        Notice::Anomaly { detection, near, incident }
            if json && !args.incidents && !only_counts =>
        {
            let mut object = results::anomaly(&detection.anomaly, near.as_ref(), &incident);
            object["phase"] =
                json!(if detection.phase == Phase::Opened { "begins" } else { "ends" });
            output::say(&object.to_string());
        }
        Notice::Incident(incident) if json && args.incidents => {
            output::say(
                &show::explained_object(&incident.to_sample(), &incident.explanations())
                    .to_string(),
            );
        }
        Notice::Incident(incident) if !json => say(&incident, &mut announced.borrow_mut()),
        _ => {}
    };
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
    let note = counts.get().note;
    if !only_counts && !note.is_empty() {
        output::note(&note);
    }
    if only_counts {
        output::json(&counts.get())?;
    }
    Ok(())
}

/// Prints an incident when it begins and when it ends. `announced` has the ids of the ongoing ones.
fn say(incident: &Incident, announced: &mut HashSet<String>) {
    let Incident { id, point, kind, start_ns, end_ns, score, .. } = incident;
    let sample = incident.to_sample();
    let mut about = format!("score {score:.1}: {}", show::fields(&sample));
    about.extend(show::first(&sample).map(|first| format!("; first {first}")));
    about.extend(incident.similar.as_ref().map(|similar| format!("; like {}", similar.id)));
    about.extend(incident.explanations().first().map(|it| format!("; {}", it.text)));
    if !incident.ongoing {
        if announced.remove(id) {
            let (time, lasted) = (output::time(*end_ns), end_ns.saturating_sub(*start_ns));
            let lasted = show::format_duration(lasted);
            output::event(&output::plain(&format!(
                "{time}  {id} {point}  {kind} is over after {lasted}, {about}"
            )));
        }
        return;
    }
    if incident.verdict == Verdict::Normal || !announced.insert(id.clone()) {
        return;
    }
    let line = format!("{}  {id} {point}  {kind}, {about}", output::time(*start_ns));
    output::event(&paint("33", &output::plain(&line)));
    if let Some(Near { field, like }) = &incident.near {
        let (now, then) = sparks(&like.now, &like.then);
        let last = |values: &[f64]| values.last().map(|value| short(*value)).unwrap_or_default();
        output::say(&format!(
            "  {now}  {} to {}\n  {then}  to {}: nearest match, at {}",
            output::plain(field),
            last(&like.now),
            last(&like.then),
            output::time(like.time)
        ));
    }
}

//! `tidewire detect -d`: anomaly detection in a recording.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use tidewire_detect::incident::Notice;
use tidewire_detect::{DetectOptions, DetectStats, ModelRef, Phase};
use tidewire_models::Model;

use super::{Args, results};
use crate::base::error;
use crate::base::output::{self, count};
use crate::cli::analytics::machines::table_of_file;
use crate::cli::analytics::series::is_table;

pub fn run(args: &Args, input: &Path, json: bool) -> anyhow::Result<()> {
    let times = args.range.times()?;
    let files: Vec<_> = args.params.models.iter().filter(|path| !is_table(path)).collect();
    // The scan reports a model that cannot be loaded.
    let loaded: Vec<Model> = files.iter().filter_map(|file| Model::load(file).ok()).collect();
    let dir = &args.machines.recording_for(&loaded, input, json)?;
    let table = table_of_file(input, dir);
    let models: Vec<_> = files
        .into_iter()
        .map(|file| ModelRef { file: file.clone(), topic: table.clone() })
        .collect();
    let without_model = models.is_empty();
    let options = DetectOptions {
        topics: match (&models[..], &args.topic[..]) {
            ([], []) => vec!["*".into()],
            (_, topics) => topics.to_vec(),
        },
        models,
        fields: args.params.fields.clone(),
        false_alarms: args.params.false_alarms,
        points: args.params.points.clone(),
        output: args.params.output.clone(),
        ..DetectOptions::default()
    };
    let types = args.bus.registry()?;
    let stats = Arc::new(DetectStats::default());
    let (mut anomalies, mut incidents) = (Vec::new(), BTreeMap::new());
    let collect = |notice| match notice {
        Notice::Anomaly { detection, near, incident } if detection.phase == Phase::Closed => {
            anomalies.push((detection.anomaly, near, incident));
        }
        Notice::Anomaly { .. } => {}
        Notice::Incident(incident) => drop(incidents.insert(incident.id.clone(), incident)),
    };
    results::with_state(args, |known| {
        tidewire_detect::scan_incidents(dir, &types, &options, times, &stats, known, collect)
            .with_context(|| format!("cannot scan {}", dir.display()))
    })?;
    anomalies.sort_by_key(|(it, ..)| it.start_ns);
    let mut incidents: Vec<_> = incidents.into_values().collect();
    incidents.sort_by_key(|it| it.start_ns);
    let s = stats.snapshot();
    if s.samples > 0 && s.windows == 0 && !options.points.is_empty() {
        anyhow::bail!("there is nothing to score of {}: check --point", options.points.join(", "));
    }
    if !json {
        let scanned = format!("{} samples, {} windows", count(s.samples), count(s.windows));
        results::print(&incidents, args.all || !without_model, &scanned);
    } else if args.incidents {
        results::print_json(&incidents)?;
    } else {
        let all = anomalies.iter().map(|(it, near, id)| results::anomaly(it, near.as_ref(), id));
        output::json(&all.collect::<Vec<_>>())?;
    }
    error::left_out(s.damaged, dir)
}

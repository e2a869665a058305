//! `tidewire detect -d`: scans a recording, or an imported file, with or without models.
//!
//! The scan sends the notices that a live detector would: on single anomalies, and on *incidents*,
//! which group anomalies that are close in time. They are collected, and printed by start time.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use tidewire_detect::incident::{Incident, Notice};
use tidewire_detect::{DetectOptions, DetectStats, ModelRef, Near, Phase};
use tidewire_edge::base::output::count;
use tidewire_edge::base::{error, output};
use tidewire_models::Model;
use tidewire_types::event::Anomaly;

use super::{Args, results};
use crate::cli::analytics::input::is_table;
use crate::cli::analytics::machines::{self, table_of_file};

pub fn run(args: &Args, input: &Path, json: bool) -> anyhow::Result<()> {
    let times = args.range.times()?;
    let model_files: Vec<_> = args.params.models.iter().filter(|path| !is_table(path)).collect();
    // The scan reports a model that cannot be loaded.
    let loaded: Vec<Model> = model_files.iter().filter_map(|file| Model::load(file).ok()).collect();
    let dir = &machines::recording(input, &args.file_options, &loaded, json)?;
    let table = table_of_file(input, dir);
    let models: Vec<_> = model_files
        .into_iter()
        .map(|file| ModelRef { file: file.clone(), topic: table.clone() })
        .collect();
    let options = detect_options(args, models);

    let types = args.bus.registry()?;
    let stats = Arc::new(DetectStats::default());
    let mut found = ScanResults::default();
    let collect = |notice| found.add(notice);
    results::with_state(args, |known| {
        tidewire_detect::scan_incidents(dir, &types, &options, times, &stats, known, collect)
            .with_context(|| format!("cannot scan {}", dir.display()))
    })?;

    let totals = stats.snapshot();
    if totals.samples > 0 && totals.windows == 0 && !options.points.is_empty() {
        anyhow::bail!("there is nothing to score of {}: check --point", options.points.join(", "));
    }
    if !json {
        let scanned =
            format!("{} samples, {} windows", count(totals.samples), count(totals.windows));
        let shows_all = args.all || !options.models.is_empty();
        results::print(&found.into_incidents(), shows_all, &scanned);
    } else if args.incidents {
        results::print_json(&found.into_incidents())?;
    } else {
        output::json(&found.into_anomalies_json())?;
    }
    error::left_out(totals.damaged, dir)
}

fn detect_options(args: &Args, models: Vec<ModelRef>) -> DetectOptions {
    // These topics are scanned without a model. If nothing is named, all are.
    let topics = if models.is_empty() && args.topic.is_empty() {
        vec!["*".into()]
    } else {
        args.topic.clone()
    };
    DetectOptions {
        topics,
        models,
        fields: args.params.fields.clone(),
        false_alarms: args.params.false_alarms,
        points: args.params.points.clone(),
        output: args.params.output.clone(),
        ..DetectOptions::default()
    }
}

#[derive(Default)]
struct ScanResults {
    anomalies: Vec<EndedAnomaly>,
    /// The latest state of each incident, by its id.
    incidents: BTreeMap<String, Incident>,
}

struct EndedAnomaly {
    anomaly: Anomaly,
    /// The most similar earlier values.
    near: Option<Near>,
    incident_id: String,
}

impl ScanResults {
    fn add(&mut self, notice: Notice) {
        match notice {
            Notice::Anomaly { detection, near, incident } if detection.phase == Phase::Closed => {
                self.anomalies.push(EndedAnomaly {
                    anomaly: detection.anomaly,
                    near,
                    incident_id: incident,
                });
            }
            Notice::Anomaly { .. } => {}
            Notice::Incident(incident) => {
                self.incidents.insert(incident.id.clone(), incident);
            }
        }
    }

    fn into_incidents(self) -> Vec<Incident> {
        let mut incidents: Vec<_> = self.incidents.into_values().collect();
        incidents.sort_by_key(|incident| incident.start_ns);
        incidents
    }

    fn into_anomalies_json(mut self) -> Vec<serde_json::Value> {
        self.anomalies.sort_by_key(|ended| ended.anomaly.start_ns);
        self.anomalies
            .iter()
            .map(|ended| {
                results::anomaly_json(&ended.anomaly, ended.near.as_ref(), &ended.incident_id)
            })
            .collect()
    }
}

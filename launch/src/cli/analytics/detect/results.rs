//! What the scans of `tidewire detect` have in common: the folder of `--state`, and their output.
//!
//! An *incident* groups anomalies that are close in time. Its *verdict* is a user's review; one
//! that is like an incident marked as normal is withheld. A [`Likeness`] has the values of an
//! anomaly (`now`), and the most similar earlier ones (`then`).

use serde_json::{Value, json};
use tidewire_detect::incident::{Incident, Incidents, Verdict, kind_of};
use tidewire_detect::{Near, StateDir};
use tidewire_edge::base::output;
use tidewire_edge::base::output::{DIM, number, paint};
use tidewire_novelty::Likeness;
use tidewire_types::event::Anomaly;

use super::Args;
use crate::cli::analytics::chart::{last_value, sparklines};
use crate::cli::analytics::incident::show;

/// Without `--all`, only this many results with the highest scores are shown.
pub const MAX_SHOWN: usize = 20;

/// Either side of a broken relation between two fields may be at fault, so two are explained.
const EXPLAINED_FIELDS: usize = 2;

/// A sparkline shows only the last values, which are the most informative.
const SPARKLINE_VALUES: usize = 12;

/// Runs a scan with the incidents and verdicts of `--state`, and saves its incidents there.
pub fn with_state<T>(
    args: &Args,
    scan: impl FnOnce(&mut Incidents) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let Some(dir) = &args.params.state else { return scan(&mut Incidents::default()) };
    let state = StateDir::lock(dir)?;
    let mut incidents = state.incidents()?;
    let result = scan(&mut incidents)?;
    state.save_incidents(&incidents.history().cloned().collect::<Vec<_>>())?;
    Ok(result)
}

pub fn anomaly_json(anomaly: &Anomaly, near: Option<&Near>, incident: &str) -> Value {
    let mut object = json!({
        "point": anomaly.point,
        "topic": anomaly.topic,
        "start_ns": anomaly.start_ns,
        "end_ns": anomaly.end_ns,
        "score": anomaly.score,
        "threshold": anomaly.threshold,
        "fields": anomaly.fields,
        "model": anomaly.model,
        "kind": kind_of(&anomaly.model),
        "incident": incident,
    });
    if let Some(near) = near {
        object["like"] = likeness_json(&near.field, &near.like);
    }
    object
}

/// The values of a field, and the most similar earlier ones, as JSON.
pub fn likeness_json(field: &str, like: &Likeness) -> Value {
    json!({"field": field, "now": like.now, "then": like.then, "end_ns": like.time})
}

pub fn incident_json(incident: &Incident) -> Value {
    show::to_json_explained(&incident.to_sample(), &incident.explanations())
}

pub fn print_json(incidents: &[Incident]) -> anyhow::Result<()> {
    output::json(&incidents.iter().map(incident_json).collect::<Vec<_>>())
}

/// Prints the incidents that are not normal, or those with the highest scores, and then a summary
/// that begins with `scanned`.
pub fn print(incidents: &[Incident], shows_all: bool, scanned: &str) {
    let (normal, mut shown): (Vec<_>, Vec<_>) =
        incidents.iter().partition(|incident| incident.verdict == Verdict::Normal);
    let found = shown.len();
    if !shows_all {
        shown.sort_by(|one, other| other.score.total_cmp(&one.score));
        shown.truncate(MAX_SHOWN);
    }
    shown.sort_by_key(|incident| incident.start_ns);
    if !shown.is_empty() {
        let samples: Vec<_> = shown.iter().map(|incident| incident.to_sample()).collect();
        output::print(&format!(
            "{}{}{}",
            show::table(&samples),
            explanation_table(&shown),
            nearest_match_table(&shown)
        ));
    }

    let mut summary = format!("{scanned}: {} found", number(found as u64, "incident"));
    if !normal.is_empty() {
        summary += &format!(", and {} withheld as normal", normal.len());
    }
    output::say(&paint(DIM, &summary));
    if shown.len() < found {
        output::note(&format!("showing the {MAX_SHOWN} highest scores: --all shows all"));
    }
}

/// A table with what the leading fields of each incident did.
fn explanation_table(incidents: &[&Incident]) -> String {
    let leading = incidents
        .iter()
        .flat_map(|incident| incident.explanations().into_iter().take(EXPLAINED_FIELDS));
    let rows: Vec<_> = leading.map(|explanation| vec![explanation.id, explanation.text]).collect();
    if rows.is_empty() {
        return String::new();
    }
    format!("\n{}", output::table(&["ID", "AT ITS WORST"], rows))
}

/// A table that compares each incident's values with the most similar earlier ones.
fn nearest_match_table(incidents: &[&Incident]) -> String {
    let rows: Vec<_> = incidents.iter().copied().filter_map(nearest_match_row).collect();
    if rows.is_empty() {
        return String::new();
    }
    let headers =
        ["ID", "FIELD", "VALUES", ">LAST", "NEAREST MATCH", ">ITS LAST", "WORST AT", "MATCH TIME"];
    format!("\n{}", output::table(&headers, rows))
}

fn nearest_match_row(incident: &Incident) -> Option<Vec<String>> {
    let Near { field, like } = incident.near.as_ref()?;
    let (now, then) = sparklines(tail(&like.now), tail(&like.then));
    Some(vec![
        incident.id.clone(),
        field.clone(),
        now,
        last_value(&like.now),
        then,
        last_value(&like.then),
        output::time(incident.peak_ns),
        output::time(like.time),
    ])
}

fn tail(values: &[f64]) -> &[f64] {
    &values[values.len().saturating_sub(SPARKLINE_VALUES)..]
}

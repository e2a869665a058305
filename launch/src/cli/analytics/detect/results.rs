//! What the scans of files and recordings have in common: their state, and how they print.

use serde_json::{Value, json};
use tidewire_detect::incident::{Incident, Incidents, Verdict, kind_of};
use tidewire_detect::{Near, StateDir};
use tidewire_novelty::Likeness;
use tidewire_types::event::Anomaly;

use super::Args;
use crate::base::output::{self, number, paint};
use crate::cli::analytics::chart::{short, sparks};
use crate::cli::analytics::incident::show;

pub const MAX_SHOWN: usize = 20;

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

pub fn anomaly(a: &Anomaly, near: Option<&Near>, incident: &str) -> Value {
    let mut object = json!({
        "point": a.point, "topic": a.topic, "start_ns": a.start_ns, "end_ns": a.end_ns,
        "score": a.score, "threshold": a.threshold, "fields": a.fields, "model": a.model,
        "kind": kind_of(&a.model), "incident": incident,
    });
    if let Some(near) = near {
        object["like"] = like(&near.field, &near.like);
    }
    object
}

/// The values of a field, and the most similar earlier ones, as JSON.
pub fn like(field: &str, like: &Likeness) -> Value {
    json!({"field": field, "now": like.now, "then": like.then, "end_ns": like.time})
}

pub fn print_json(incidents: &[Incident]) -> anyhow::Result<()> {
    output::json(
        &incidents
            .iter()
            .map(|it| show::explained_object(&it.to_sample(), &it.explanations()))
            .collect::<Vec<_>>(),
    )
}

/// Prints the incidents that are not normal, or those with the highest scores, and then a summary
/// that begins with `scanned`.
pub fn print(incidents: &[Incident], all: bool, scanned: &str) {
    let (normal, mut shown): (Vec<_>, Vec<_>) =
        incidents.iter().partition(|it| it.verdict == Verdict::Normal);
    let found = shown.len();
    if !all {
        shown.sort_by(|one, other| other.score.total_cmp(&one.score));
        shown.truncate(MAX_SHOWN);
    }
    shown.sort_by_key(|it| it.start_ns);
    if !shown.is_empty() {
        let samples: Vec<_> = shown.iter().map(|it| it.to_sample()).collect();
        output::print(&format!("{}{}{}", show::table(&samples), explained(&shown), beside(&shown)));
    }
    let mut summary = format!("{scanned}: {} found", number(found as u64, "incident"));
    if !normal.is_empty() {
        summary += &format!(", and {} withheld as normal", normal.len());
    }
    output::say(&paint("2", &summary));
    if shown.len() < found {
        output::note(&format!("showing the {MAX_SHOWN} highest scores: --all shows all"));
    }
}

/// A table with what the leading fields of each incident did. Either side of a broken relation may be at fault, so it has two.
fn explained(incidents: &[&Incident]) -> String {
    let leading = incidents.iter().flat_map(|it| it.explanations().into_iter().take(2));
    let rows: Vec<_> = leading.map(|it| vec![it.id, it.text]).collect();
    if rows.is_empty() {
        return String::new();
    }
    format!("\n{}", output::table(&["ID", "AT ITS WORST"], rows))
}

/// A table that compares each incident's values with the most similar earlier ones.
fn beside(incidents: &[&Incident]) -> String {
    /// The last values are the most informative.
    const SPARKLINE_VALUES: usize = 12;
    let end = |values: &[f64]| values[values.len().saturating_sub(SPARKLINE_VALUES)..].to_vec();
    let rows = incidents.iter().filter_map(|it| {
        let Near { field, like } = it.near.as_ref()?;
        let (now, then) = (end(&like.now), end(&like.then));
        let last = |values: &[f64]| values.last().map(|value| short(*value)).unwrap_or_default();
        let (drawn, before) = sparks(&now, &then);
        let (is, was) = (last(&now), last(&then));
        let (peak, matched) = (output::time(it.peak_ns), output::time(like.time));
        Some(vec![it.id.clone(), field.clone(), drawn, is, before, was, peak, matched])
    });
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() {
        return String::new();
    }
    let headers =
        ["ID", "FIELD", "VALUES", ">LAST", "NEAREST MATCH", ">ITS LAST", "WORST AT", "MATCH TIME"];
    format!("\n{}", output::table(&headers, rows))
}

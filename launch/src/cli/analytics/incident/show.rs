//! Renders incidents, which are groups of anomalies close in time, as text and as JSON.
//!
//! The fields of an incident come in the order of their *shares* in it. `similar` is the id of an
//! earlier incident like it, and the *verdict* is a user's review.

use serde_json::{Value, json};
use tidewire_edge::base::output;
use tidewire_types::event::{Incident, IncidentExplanation, IncidentField, Verdict};

/// A line of text names at most this many fields.
const MAX_SHOWN_FIELDS: usize = 4;

const HEADERS: [&str; 11] = [
    "ID", "START", ">LASTS", "POINT", "WHAT", ">SCORE", "FIELDS", "FIRST", "LIKE", "VERDICT",
    "NOTE",
];

fn verdict_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Unreviewed => "unreviewed",
        Verdict::Acknowledged => "acknowledged",
        Verdict::Normal => "normal",
    }
}

pub fn to_json(incident: &Incident) -> Value {
    let fields = incident.fields.iter().map(|IncidentField { topic, name, share, start_ns }| {
        json!({"topic": topic, "name": name, "share": share, "start_ns": start_ns})
    });
    let has_similar = !incident.similar.is_empty();
    json!({
        "id": incident.id,
        "point": incident.point,
        "ongoing": incident.ongoing,
        "kind": incident.kind,
        "start_ns": incident.start_ns,
        "end_ns": incident.end_ns,
        "score": incident.score,
        "fields": fields.collect::<Vec<_>>(),
        "first": incident.first,
        "similar": has_similar.then_some(&incident.similar),
        "similarity": has_similar.then_some(incident.similarity),
        "verdict": verdict_name(incident.verdict),
        "note": incident.note,
    })
}

/// An incident with the explanations of what its fields did, if there are any.
pub fn to_json_explained(incident: &Incident, explanations: &[IncidentExplanation]) -> Value {
    let mut object = to_json(incident);
    if !explanations.is_empty() {
        object["explanations"] = explanations.iter().map(explanation_json).collect();
    }
    object
}

fn explanation_json(explanation: &IncidentExplanation) -> Value {
    let IncidentExplanation { topic, field, text, times_ns, expected, .. } = explanation;
    json!({
        "topic": topic,
        "field": field,
        "text": text,
        "times_ns": times_ns,
        "expected": expected,
    })
}

/// A duration in the largest unit of which it has at least two.
pub fn format_duration(ns: i64) -> String {
    let seconds = ns as f64 / 1e9;
    for (unit_seconds, unit) in [(86_400.0, "days"), (3600.0, "h"), (60.0, "min")] {
        if seconds >= 2.0 * unit_seconds {
            return format!("{:.1} {unit}", seconds / unit_seconds);
        }
    }
    format!("{seconds:.1} s")
}

fn name(field: &IncidentField) -> String {
    match field.topic.as_str() {
        "" => field.name.clone(),
        topic => format!("{topic}.{}", field.name),
    }
}

/// The leading fields, with their shares if there are several.
pub fn leading_fields(incident: &Incident) -> String {
    if let [field] = &incident.fields[..] {
        return name(field);
    }
    let shown = incident.fields.iter().take(MAX_SHOWN_FIELDS);
    let mut shown: Vec<_> =
        shown.map(|field| format!("{} {:.0}%", name(field), 100.0 * field.share)).collect();
    if incident.fields.len() > MAX_SHOWN_FIELDS {
        shown.push("…".into());
    }
    shown.join(", ")
}

/// The field that moved first, if another moved later.
pub fn first_field(incident: &Incident) -> Option<&str> {
    let starts_differ =
        incident.fields.iter().any(|field| field.start_ns != incident.fields[0].start_ns);
    starts_differ.then_some(&incident.first)
}

/// A table without the columns that would be empty.
pub fn table(incidents: &[Incident]) -> String {
    let rows: Vec<_> = incidents.iter().map(row).collect();
    let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
    let columns: Vec<usize> = (0..HEADERS.len()).filter(is_used).collect();
    let headers: Vec<&str> = columns.iter().map(|column| HEADERS[*column]).collect();
    output::table(
        &headers,
        rows.iter().map(|row| columns.iter().map(|column| row[*column].clone()).collect()),
    )
}

fn row(incident: &Incident) -> [String; HEADERS.len()] {
    let duration = if incident.ongoing {
        "ongoing".into()
    } else {
        format_duration(incident.end_ns.saturating_sub(incident.start_ns))
    };
    let verdict = match incident.verdict {
        Verdict::Unreviewed => "",
        reviewed => verdict_name(reviewed),
    };
    [
        incident.id.clone(),
        output::time(incident.start_ns),
        duration,
        incident.point.clone(),
        incident.kind.clone(),
        format!("{:.1}", incident.score),
        leading_fields(incident),
        first_field(incident).unwrap_or_default().into(),
        incident.similar.clone(),
        verdict.into(),
        incident.note.clone(),
    ]
}

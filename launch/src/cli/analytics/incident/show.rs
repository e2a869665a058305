//! Incidents as text and as JSON.

use serde_json::{Value, json};
use tidewire_types::event::{Incident, IncidentExplanation, IncidentField, Verdict};

use crate::base::output;

/// Fields that a line of text names.
const MAX_SHOWN_FIELDS: usize = 4;

pub fn verdict(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Unreviewed => "unreviewed",
        Verdict::Acknowledged => "acknowledged",
        Verdict::Normal => "normal",
    }
}

pub fn object(it: &Incident) -> Value {
    let fields = it.fields.iter().map(|IncidentField { topic, name, share, start_ns }| {
        json!({"topic": topic, "name": name, "share": share, "start_ns": start_ns})
    });
    let has_similar = !it.similar.is_empty();
    json!({
        "id": it.id, "point": it.point, "ongoing": it.ongoing, "kind": it.kind,
        "start_ns": it.start_ns, "end_ns": it.end_ns, "score": it.score,
        "fields": fields.collect::<Vec<_>>(), "first": it.first,
        "similar": has_similar.then_some(&it.similar),
        "similarity": has_similar.then_some(it.similarity),
        "verdict": verdict(it.verdict), "note": it.note,
    })
}

/// The same, with what its fields did.
pub fn explained_object(incident: &Incident, explanations: &[IncidentExplanation]) -> Value {
    let mut object = object(incident);
    let all = explanations.iter().map(|it| {
 json!({"topic": it.topic, "field": it.field, "text": it.text, "times_ns": it.times_ns, "expected": it.expected})
 });
    if !explanations.is_empty() {
        object["explanations"] = all.collect();
    }
    object
}

pub fn format_duration(ns: i64) -> String {
    let seconds = ns as f64 / 1e9;
    let units = [(86_400.0, "days"), (3600.0, "h"), (60.0, "min")];
    let unit = units.iter().find(|(unit, _)| seconds >= 2.0 * unit);
    unit.map_or_else(
        || format!("{seconds:.1} s"),
        |(unit, name)| format!("{:.1} {name}", seconds / unit),
    )
}

fn name(field: &IncidentField) -> String {
    match field.topic.as_str() {
        "" => field.name.clone(),
        topic => format!("{topic}.{}", field.name),
    }
}

/// The leading fields, with their shares if there are several.
pub fn fields(it: &Incident) -> String {
    if let [field] = &it.fields[..] {
        return name(field);
    }
    let shown = it.fields.iter().take(MAX_SHOWN_FIELDS);
    let mut shown: Vec<_> =
        shown.map(|it| format!("{} {:.0}%", name(it), 100.0 * it.share)).collect();
    if it.fields.len() > MAX_SHOWN_FIELDS {
        shown.push("…".into());
    }
    shown.join(", ")
}

/// The field that moved first, if another moved later.
pub fn first(it: &Incident) -> Option<&str> {
    let differ = it.fields.iter().any(|field| field.start_ns != it.fields[0].start_ns);
    differ.then_some(&it.first)
}

/// A table without the columns that would be empty.
pub fn table(incidents: &[Incident]) -> String {
    const HEADERS: [&str; 11] = [
        "ID", "START", ">LASTS", "POINT", "WHAT", ">SCORE", "FIELDS", "FIRST", "LIKE", "VERDICT",
        "NOTE",
    ];
    let row = |it: &Incident| {
        let lasts = format_duration(it.end_ns.saturating_sub(it.start_ns));
        [
            it.id.clone(),
            output::time(it.start_ns),
            if it.ongoing { "ongoing".into() } else { lasts },
            it.point.clone(),
            it.kind.clone(),
            format!("{:.1}", it.score),
            fields(it),
            first(it).unwrap_or_default().into(),
            it.similar.clone(),
            if it.verdict == Verdict::Unreviewed { "" } else { verdict(it.verdict) }.into(),
            it.note.clone(),
        ]
    };
    let rows: Vec<_> = incidents.iter().map(row).collect();
    let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
    let columns: Vec<usize> = (0..HEADERS.len()).filter(is_used).collect();
    let headers: Vec<&str> = columns.iter().map(|at| HEADERS[*at]).collect();
    output::table(
        &headers,
        rows.iter().map(|row| columns.iter().map(|at| row[*at].clone()).collect()),
    )
}

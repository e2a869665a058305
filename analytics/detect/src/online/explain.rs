//! Puts what a model and the spectrum have found into words, such as "effort is 45.2 N*m below what
//! velocity and position predict".
//!
//! Each anomalous row offers sentences to the evidence of its anomaly, which keeps the best one for
//! each field. A *deviation* compares a value with the prediction of a model of relations. A *tone*
//! is new power at some frequency.

use tidewire_models::relations::{Deviation, Relations};
use tidewire_novelty::Tone;
use tidewire_novelty::arm::{EffortReading, Symptom};

use super::context::SeriesContext;
use crate::incident::{Evidence, Insight};

/// A number with the few digits that a person reads.
pub fn short_number(value: f64) -> String {
    let size = value.abs();
    if value == 0.0 {
        "0".into()
    } else if !(1e-3..1e7).contains(&size) {
        format!("{value:.2e}")
    } else if size >= 1000.0 {
        format!("{value:.0}")
    } else if size >= 10.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.3}")
    }
}

/// Offers a sentence for each field that has a tone.
pub(super) fn tones(context: &SeriesContext<'_>, tones: &[Option<Tone>], evidence: &mut Evidence) {
    for (field, tone) in tones.iter().enumerate() {
        let Some(Tone { hertz, factor, score }) = tone else { continue };
        let name = context.field_name(field);
        if let Some(explanation) = evidence.explanation_mut(&name) {
            explanation.offer(Insight::Tone, *score, || {
                let power = format!("{factor:.0} times the power known there");
                format!("{name} has a new tone at {hertz:.0} Hz, with {power}")
            });
        }
    }
}

/// Records what the motion of an arm predicts of each effort, and offers a sentence for those that
/// are too far from it.
pub(super) fn efforts(
    context: &SeriesContext<'_>,
    readings: &[EffortReading],
    evidence: &mut Evidence,
) {
    for reading in readings {
        let name = context.field_name(reading.field);
        let Some(explanation) = evidence.explanation_mut(&name) else { continue };
        explanation.add_expected(reading.time, reading.expected);
        if reading.score >= 1.0 {
            explanation
                .offer(Insight::Relation, reading.score, || effort_sentence(context, reading));
        }
    }
}

fn effort_sentence(context: &SeriesContext<'_>, reading: &EffortReading) -> String {
    let name = context.field_name(reading.field);
    if reading.symptom == Symptom::Friction {
        let amount = amount_of(context, reading.field, reading.drag.abs());
        let change = if reading.drag < 0.0 { "less" } else { "more" };
        return format!("{name} shows {amount} {change} friction than the joint had");
    }
    let difference = reading.actual - reading.expected;
    let amount = amount_of(context, reading.field, difference.abs());
    let side = if difference < 0.0 { "below" } else { "above" };
    format!("{name} is {amount} {side} what the motion of the joints predicts")
}

/// A number with the unit of a field, if that has one.
fn amount_of(context: &SeriesContext<'_>, field: usize, value: f64) -> String {
    let number = short_number(value);
    match context.extractor.and_then(|extractor| extractor.unit(&context.fields[field])) {
        Some(unit) => format!("{number} {unit}"),
        None => number,
    }
}

/// Records what the model expected of each field in one row, and offers a sentence for those that
/// are too far from it.
pub(super) fn deviations(
    context: &SeriesContext<'_>,
    time: i64,
    row: &[Deviation],
    evidence: &mut Evidence,
) {
    let Some(model) = context.relations() else { return };
    for (field, deviation) in row.iter().enumerate() {
        if !deviation.expected.is_finite() {
            continue;
        }
        let Some(explanation) = evidence.explanation_mut(&context.field_name(field)) else {
            continue;
        };

        // The chart of a counter shows its total, and not the rate that is predicted.
        if !model.is_counter(field) {
            explanation.add_expected(time, deviation.expected);
        }
        if deviation.score >= 1.0 {
            let insight = if deviation.is_sudden { Insight::Jump } else { Insight::Relation };
            // A change shows at both ends of a fault, and the first tells what happened. With equal
            // ranks, the first sentence stays.
            let rank = if model.predicts_changes(field) { 1.0 } else { deviation.score };
            explanation.offer(insight, rank, || sentence(context, model, field, deviation));
        }
    }
}

fn sentence(
    context: &SeriesContext<'_>,
    model: &Relations,
    field: usize,
    deviation: &Deviation,
) -> String {
    let mut subject = context.field_name(field).into_owned();
    if model.is_counter(field) {
        subject = format!("the increase of {subject} per row");
    }

    let difference = deviation.actual - deviation.expected;
    let amount = amount_of(context, field, deviation.scatter.unwrap_or(difference.abs()));

    let reference = if deviation.is_sudden {
        "what the row before predicts".to_owned()
    } else {
        reference(context, model, field)
    };

    match deviation.scatter {
        Some(_) => format!("{subject} swings by {amount} around {reference}"),
        None if model.predicts_changes(field) => {
            let verb = if difference < 0.0 { "fallen" } else { "risen" };
            format!("{subject} has {verb} by {amount} against {reference}")
        }
        None if difference < 0.0 => format!("{subject} is {amount} below {reference}"),
        None => format!("{subject} is {amount} above {reference}"),
    }
}

/// Names what the model predicts a field from.
fn reference(context: &SeriesContext<'_>, model: &Relations, field: usize) -> String {
    if model.explained(field).is_none() {
        return "its usual level".to_owned();
    }
    let leaders: Vec<&str> =
        model.leaders(field).into_iter().map(|leader| &*context.fields[leader]).collect();
    match &leaders[..] {
        [] => "what the other fields predict".to_owned(),
        [only] => format!("what {only} predicts"),
        [first @ .., last] => format!("what {} and {last} predict", first.join(", ")),
    }
}

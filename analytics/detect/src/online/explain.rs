//! Puts what a model and the spectrum have found into words.

use tidewire_models::relations::{Deviation, Relations};
use tidewire_novelty::Tone;

use super::series::Context;
use crate::incident::{Evidence, Insight};

/// A number with the few digits that a person reads.
pub fn short_number(value: f64) -> String {
    let size = value.abs();
    match size {
        _ if value == 0.0 => "0".into(),
        _ if !(1e-3..1e7).contains(&size) => format!("{value:.2e}"),
        _ if size >= 1000.0 => format!("{value:.0}"),
        _ if size >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.3}"),
    }
}

pub(super) fn tones(context: &Context<'_>, tones: &[Option<Tone>], evidence: &mut Evidence) {
    for (field, tone) in tones.iter().enumerate() {
        let Some(Tone { hertz, factor, score }) = tone else { continue };
        let name = context.name(field);
        if let Some(explanation) = evidence.explanation(&name) {
            explanation.offer(Insight::Tone, *score, || {
                let power = format!("{factor:.0} times the power known there");
                format!("{name} has a new tone at {hertz:.0} Hz, with {power}")
            });
        }
    }
}

/// Takes the deviation of each field in the row of this time.
pub(super) fn deviations(
    context: &Context<'_>,
    time: i64,
    row: &[Deviation],
    evidence: &mut Evidence,
) {
    let Some(model) = context.relations() else { return };
    for (field, deviation) in row.iter().enumerate().filter(|(_, it)| it.expected.is_finite()) {
        let Some(explanation) = evidence.explanation(&context.name(field)) else { continue };
        // The chart of a counter shows its total, and not the rate that is predicted.
        if !model.is_counter(field) {
            explanation.expect(time, deviation.expected);
        }
        if deviation.score >= 1.0 {
            let insight = if deviation.is_sudden { Insight::Jump } else { Insight::Relation };
            // A change shows at both ends of a fault, and the first tells what happened.
            let rank = if model.predicts_changes(field) { 1.0 } else { deviation.score };
            explanation.offer(insight, rank, || sentence(context, model, field, deviation));
        }
    }
}

fn sentence(
    context: &Context<'_>,
    model: &Relations,
    field: usize,
    deviation: &Deviation,
) -> String {
    let mut subject = context.name(field).into_owned();
    if model.is_counter(field) {
        subject = format!("the increase of {subject} per row");
    }
    let difference = deviation.actual - deviation.expected;
    let mut amount = short_number(deviation.scatter.unwrap_or(difference.abs()));
    if let Some(unit) = context.extractor.and_then(|it| it.unit(&context.fields[field])) {
        amount = format!("{amount} {unit}");
    }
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

/// What a field is expected from.
fn reference(context: &Context<'_>, model: &Relations, field: usize) -> String {
    if model.explained(field).is_none() {
        return "its usual level".to_owned();
    }
    let leaders: Vec<&str> =
        model.leaders(field).into_iter().map(|at| &*context.fields[at]).collect();
    match &leaders[..] {
        [] => "what the other fields predict".to_owned(),
        [only] => format!("what {only} predicts"),
        [first @ .., last] => format!("what {} and {last} predict", first.join(", ")),
    }
}

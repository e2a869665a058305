//! Trains a model of relations on healthy rows.

use std::collections::BTreeMap;

use tidewire_novelty::Tolerance;

use super::candidate::Candidate;
use super::experience::Experience;
use super::signals::{FleetSignals, turns};
use super::{Fleet, Relations, TimedRow};
use crate::{FitOptions, ModelError, Start};

/// The cost of the regressions grows with the cube of the fields.
pub const MAX_FIELDS: usize = 500;
/// This bounds the kept rows of all series, and so the file and the time that a detector takes to start.
const MAX_KEPT_VALUES: usize = 200_000;
/// The detector without training takes some seconds for so many values.
const MAX_WATCHED_VALUES: usize = 300_000;
/// A base model knows conditions that a short history lacks, so it is kept unless its errors are this many times as large.
const MAX_BASE_ERROR: f64 = 1.5;
/// Machines count as being of several sizes if that leaves at most this share of the errors. Other spans may be owed to their loads.
const MAX_RESIZED_ERROR: f64 = 0.9;

/// Trains from scratch, for one size of machine or for several.
fn learn(
    fleet: &Fleet,
    fields: usize,
    options: &FitOptions,
    progress: &mut dyn FnMut(f64),
) -> Result<Candidate, ModelError> {
    let signals = FleetSignals::fit(fleet, fields);
    let Some(resized) = FleetSignals::of_several_sizes(signals.at_usual_size(fleet), fleet) else {
        return Candidate::from_scratch(fleet, signals, options, progress);
    };
    let one = Candidate::from_scratch(fleet, signals, options, &mut |done| progress(done / 2.0))?;
    let several =
        Candidate::from_scratch(fleet, resized, options, &mut |done| progress(0.5 + done / 2.0))?;
    Ok(choose_sizes(one, several))
}

/// Fits a base model to machines of its own size, or of others.
fn transfer(fleet: &Fleet, base: &Relations) -> Result<Candidate, ModelError> {
    let one = Candidate::from_base(fleet, FleetSignals::of_one_size(base.signals.clone()), base)?;
    // A short history has a narrow span, so a smaller machine is the better fit even if it is wrong.
    if one.is_as_exact_as(base) {
        return Ok(one);
    }
    match FleetSignals::of_several_sizes(base.signals.clone(), fleet) {
        Some(resized) => Ok(choose_sizes(one, Candidate::from_base(fleet, resized, base)?)),
        None => Ok(one),
    }
}

fn choose_sizes(one: Candidate, several: Candidate) -> Candidate {
    if several.error() <= MAX_RESIZED_ERROR * one.error() { several } else { one }
}

impl Relations {
    /// Learns healthy rows, which all have the same fields. A `base` model of such machines has them too. `progress` gets the share
    /// that is done.
    ///
    /// # Errors
    /// There are too few rows, or the tensor library fails.
    pub fn fit(
        fleet: &Fleet,
        base: Option<&Self>,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Self, ModelError> {
        let longest = fleet.values().max_by_key(|rows| rows.len()).map_or(&[][..], Vec::as_slice);
        let fields = longest.first().map_or(0, |(_, row)| row.len());
        let mut chosen = learn(fleet, fields, options, progress)?;
        let mut start = None;
        if let Some(base) = base {
            let transferred = transfer(fleet, base)?;
            let error = transferred.error();
            let own_error = chosen.error();
            let from_other = error <= MAX_BASE_ERROR * own_error;
            if from_other {
                chosen = transferred;
            }
            start = Some(Start { from_other, error, own_error });
        }

        let Candidate { mut signals, spreads, predictors, limits, noise, machines, history } =
            chosen;
        let kept_rows = MAX_KEPT_VALUES / (fields * fleet.len());
        let mut series = BTreeMap::new();
        for (at, ((name, rows), machine)) in fleet.iter().zip(machines).enumerate() {
            if machine.is_known {
                let mut experience = Experience::of(rows, machine, kept_rows);
                experience.signals = signals.resized.remove(&at);
                experience.forget(&history.left_out[at]);
                series.insert(name.clone(), experience);
            }
        }
        let watched = last_rows(longest, MAX_WATCHED_VALUES / fields);
        let mut tolerance = Tolerance::with_directions(watched, &turns(&signals.usual));
        if let Some(base) = base {
            // A short history has not shown what the fleet has taught the other detector to put up with.
            tolerance.events = tolerance.events.max(base.tolerance.events);
            tolerance.states = tolerance.states.max(base.tolerance.states);
        }
        Ok(Self {
            signals: signals.usual,
            spreads,
            predictors,
            limits,
            noise,
            tolerance,
            series,
            start,
            outages: history.outages,
        })
    }
}

pub fn last_rows(rows: &[TimedRow], count: usize) -> &[TimedRow] {
    &rows[rows.len().saturating_sub(count)..]
}

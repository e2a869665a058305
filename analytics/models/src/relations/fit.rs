//! Trains a model of relations on healthy rows.
//!
//! The rows come as a *fleet*, with one series for each machine. Training compares up to four
//! [`Candidate`]s by their prediction errors: from scratch or from a *base* model of similar
//! machines, and each either for machines of one size or with each machine scaled to its own size.
//! The best becomes the model, together with what the *detector without training*, which runs
//! beside it, should know of the fleet.

use std::collections::BTreeMap;

use tidewire_novelty::Tolerance;

use super::candidate::Candidate;
use super::experience::Experience;
use super::signals::{FleetSignals, Signal, turns};
use super::{Fleet, Relations, TimedRow};
use crate::{FitOptions, ModelError, Start};

/// The cost of the regressions grows with the cube of the fields.
pub const MAX_FIELDS: usize = 500;
/// This bounds the kept rows of all series, and so the file and the time that a detector takes to
/// start.
const MAX_KEPT_VALUES: usize = 200_000;
/// The tolerance is fitted to at most this many values, for which the detector without training
/// takes some seconds.
const MAX_WATCHED_VALUES: usize = 300_000;
/// A base model knows conditions that a short history lacks, so it is kept unless its errors are
/// this many times as large.
const MAX_BASE_ERROR: f64 = 1.5;
/// Machines count as being of several sizes if that leaves at most this share of the errors.
/// Otherwise the ranges of their values may differ only because their loads did.
const MAX_RESIZED_ERROR: f64 = 0.9;

/// Trains from scratch, for one size of machine or for several.
fn train_from_scratch(
    fleet: &Fleet,
    fields: usize,
    options: &FitOptions,
    progress: &mut dyn FnMut(f64),
) -> Result<Candidate, ModelError> {
    let signals = FleetSignals::fit(fleet, fields);
    let Some(resized) = FleetSignals::of_several_sizes(signals.at_usual_size(fleet), fleet) else {
        return Candidate::from_scratch(fleet, signals, options, progress);
    };

    let one_size =
        Candidate::from_scratch(fleet, signals, options, &mut |done| progress(done / 2.0))?;
    let several_sizes =
        Candidate::from_scratch(fleet, resized, options, &mut |done| progress(0.5 + done / 2.0))?;
    Ok(choose_sizes(one_size, several_sizes))
}

/// Fits a base model to machines of its own size, or of others.
fn transfer(fleet: &Fleet, base: &Relations) -> Result<Candidate, ModelError> {
    let one_size =
        Candidate::from_base(fleet, FleetSignals::of_one_size(base.signals.clone()), base)?;
    // A short history has a narrow span, so a smaller machine is the better fit even if it is
    // wrong.
    if one_size.is_as_exact_as(base) {
        return Ok(one_size);
    }
    match FleetSignals::of_several_sizes(base.signals.clone(), fleet) {
        Some(resized) => Ok(choose_sizes(one_size, Candidate::from_base(fleet, resized, base)?)),
        None => Ok(one_size),
    }
}

fn choose_sizes(one_size: Candidate, several_sizes: Candidate) -> Candidate {
    if several_sizes.error() <= MAX_RESIZED_ERROR * one_size.error() {
        several_sizes
    } else {
        one_size
    }
}

impl Relations {
    /// Learns healthy rows, which all have the same fields. A `base` model of such machines has
    /// them too. `progress` gets the share that is done.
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

        let mut chosen = train_from_scratch(fleet, fields, options, progress)?;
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
        for (index, ((name, rows), machine)) in fleet.iter().zip(machines).enumerate() {
            if machine.is_known {
                let mut experience = Experience::new(rows, machine, kept_rows);
                experience.signals = signals.resized.remove(&index);
                experience.forget(&history.left_out[index]);
                series.insert(name.clone(), experience);
            }
        }

        let watched = last_rows(longest, MAX_WATCHED_VALUES / fields);
        let tolerance = fit_tolerance(watched, &signals.usual, base);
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

/// How far the detector without training must raise its thresholds to pass these healthy rows.
fn fit_tolerance(rows: &[TimedRow], signals: &[Signal], base: Option<&Relations>) -> Tolerance {
    let mut tolerance = Tolerance::with_directions(rows, &turns(signals));
    if let Some(base) = base {
        // A short history has not shown all the healthy behaviour that the base model has seen.
        tolerance.events = tolerance.events.max(base.tolerance.events);
        tolerance.states = tolerance.states.max(base.tolerance.states);
    }
    tolerance
}

pub fn last_rows(rows: &[TimedRow], count: usize) -> &[TimedRow] {
    &rows[rows.len().saturating_sub(count)..]
}

//! Trains a model of relations on healthy rows.
//!
//! The rows come as a *fleet*, with one series for each machine. Training compares up to four
//! [`Candidate`]s by their prediction errors: from scratch or from a *base* model of similar
//! machines, and each either for machines of one size or with each machine scaled to its own size.
//! The best becomes the model, together with what the *detector without training*, which runs
//! beside it, should know of the fleet.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tidewire_novelty::{TICK_NS, Tolerance};

use super::candidate::Candidate;
use super::experience::Experience;
use super::rate::{Intervals, thinned, training_interval};
use super::signals::{FleetSignals, Treatment};
use super::{Fleet, LASTING, Relations, Subject, TimedRow};
use crate::{FitOptions, ModelError, Start};

/// The cost of the regressions grows with the cube of the fields.
pub const MAX_FIELDS: usize = 500;
/// This bounds the kept rows of all series, and so the file and the time that a detector takes to
/// start.
const MAX_KEPT_VALUES: usize = 200_000;
/// The tolerance is fitted to at most this many values, for which the detector without training
/// takes some seconds.
const MAX_WATCHED_VALUES: usize = 300_000;
/// A base model is kept if it leaves at most this share of the errors of training from scratch.
const MAX_BASE_ERROR: f64 = 0.95;
/// A short history has a narrow range of loads, in which its own model seems better than it is. The
/// share is higher by this over the number of its rows, up to the second number.
const FLATTERING_ROWS: f64 = 250.0;
const MAX_FLATTERY: f64 = 0.55;
/// It must leave at most this share if it would miss a lasting fault in some field.
const MAX_BLIND_BASE_ERROR: f64 = 0.5;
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
    let signals = FleetSignals::fit(fleet, fields)?;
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

/// Decides between a base model as it was `transferred`, and the machine's `own` one.
///
/// A base has only its relations to offer, so the fields that follow others in it are compared.
/// Where a field is predicted by its changes, a lasting fault does not show.
fn compare(base: &Relations, transferred: &Candidate, own: &Candidate) -> Start {
    let fields = 0..base.signals.len();
    let is_own_blind = |field: &usize| own.signals.usual[*field].is_change();
    let is_base_blind = |field: &usize| base.predicts_changes(*field);
    let followers = fields.clone().filter(|field| base.explained(*field).is_some());
    let compared: Vec<usize> =
        followers.clone().filter(|field| is_own_blind(field) == is_base_blind(field)).collect();
    let sees_more = followers.clone().any(|field| is_own_blind(&field) && !is_base_blind(&field));
    let wanders_in_base = |field: usize| base.signals[field].treatment == Treatment::Wanderer;
    let sees_less = fields.clone().any(|field| wanders_in_base(field) && !is_own_blind(&field));

    let shown = if compared.is_empty() { Vec::from_iter(fields) } else { compared.clone() };
    let error = transferred.error_of(LASTING, &shown);
    let own_error = own.error_of(LASTING, &shown);
    let flattery = (FLATTERING_ROWS / own.history.examples.times.len() as f64).min(MAX_FLATTERY);
    let max_share = if sees_less { MAX_BLIND_BASE_ERROR } else { MAX_BASE_ERROR + flattery };
    let from_other = if compared.is_empty() { sees_more } else { error <= max_share * own_error };
    Start { from_other, error, own_error }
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
        Self::fit_subject(Subject::default(), fleet, base, options, progress)
    }

    /// Works like [`Self::fit`] where more is known of the fields.
    ///
    /// # Errors
    /// There are too few rows, or the tensor library fails.
    pub fn fit_subject(
        mut subject: Subject,
        fleet: &Fleet,
        base: Option<&Self>,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Self, ModelError> {
        let arm = subject.fit_arm(fleet);
        if let Some(base) = base {
            // The predictors of a base need all the fields that they were trained with.
            subject.set_pose(base.subject.pose.clone());
        }
        let mut all_rows = Cow::Borrowed(fleet);
        if subject.hidden_fields().next().is_some() {
            all_rows.to_mut().values_mut().flatten().for_each(|row| subject.hide(row));
        }
        // The relations of a base hold at its own rate.
        let base_interval =
            base.and_then(|base| base.intervals).map(|trained| trained.longest as i64);
        let interval = base_interval.unwrap_or_else(|| training_interval(fleet)).min(TICK_NS);
        let thinned_rows =
            all_rows.iter().map(|(name, rows)| (name.clone(), thinned(rows, interval)));
        let fleet: &Fleet = &thinned_rows.collect();

        let longest =
            all_rows.values().max_by_key(|rows| rows.len()).map_or(&[][..], Vec::as_slice);
        let fields = longest.first().map_or(0, |(_, row)| row.len());

        let mut chosen = train_from_scratch(fleet, fields, options, progress)?;
        let mut start = None;
        if let Some(base) = base {
            let transferred = transfer(fleet, base)?;
            let comparison = compare(base, &transferred, &chosen);
            if comparison.from_other {
                chosen = transferred;
            }
            start = Some(comparison);
        }

        let Candidate { mut signals, spreads, predictors, limits, noise, loads, machines, history } =
            chosen;
        let kept_rows = MAX_KEPT_VALUES / (fields * fleet.len());
        let mut series = BTreeMap::new();
        for (index, ((name, rows), machine)) in all_rows.iter().zip(machines).enumerate() {
            if machine.is_known {
                let mut experience = Experience::new(rows, machine, kept_rows);
                experience.signals = signals.resized.remove(&index);
                experience.forget(&history.left_out[index]);
                series.insert(name.clone(), experience);
            }
        }

        let watched = last_rows(longest, MAX_WATCHED_VALUES / fields);
        // A base model's own tolerance would hide faults that this machine shows without any model.
        let tolerance = Tolerance::with(watched, |watch| subject.prepare(watch, &signals.usual));
        Ok(Self {
            signals: signals.usual,
            spreads,
            predictors,
            limits,
            noise,
            loads,
            intervals: Intervals::of(fleet),
            subject,
            arm,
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

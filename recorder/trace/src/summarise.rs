//! Condenses the readings that a trace leaves out, so that totals over the window stay the same.
//!
//! The readings that are kept are *knots*. Those between two of them become a *stretch*, which
//! hangs on the first knot. If its value changes, a stretch has a *summary*: its means, its time in
//! each state, and its growth as a counter.

use tidewire_influxql::Value;

use crate::counter::CounterStep;
use crate::{Knot, Stretch, Summary};

/// Returns the knots at the ascending indices `kept`, which include the first and the last. With
/// `has_states`, summaries record the time in each value.
pub(crate) fn condense(knots: &[Knot], kept: &[usize], has_states: bool) -> Vec<Knot> {
    let growths = growths(knots);
    let mut thinned = Vec::with_capacity(kept.len());
    for &[from, to] in kept.array_windows() {
        let mut knot = knots[from].clone();
        if to > from + 1 {
            let growth = growths[from..to].iter().sum();
            knot.stretch = Some(Box::new(summarise(&knots[from..=to], growth, has_states)));
        }
        thinned.push(knot);
    }
    thinned.extend(knots.last().cloned());

    restore_growth(&mut thinned, kept, &growths);
    thinned
}

/// The indices of the knots whose value is known.
pub(crate) fn with_values(knots: &[Knot]) -> impl DoubleEndedIterator<Item = usize> {
    (0..knots.len()).filter(|index| !knots[*index].value.is_null())
}

/// The longest time without a reading between two adjacent knots.
pub(crate) fn longest_gap([from, to]: &[Knot; 2]) -> i64 {
    match &from.stretch {
        Some(stretch) => stretch.longest_gap,
        None => to.time - from.time,
    }
}

/// For each knot, returns how much a counter has grown until the next one with a value, as a query
/// will find it.
fn growths(knots: &[Knot]) -> Vec<f64> {
    let mut growths = vec![0.0; knots.len()];
    let known: Vec<usize> = with_values(knots).collect();
    // A step is judged by the readings around it, and a summary hides those. So each run of knots
    // up to a summary is judged on its own.
    for run in known.split_inclusive(|index| knots[*index].summary().is_some()) {
        let reading = |index_in_run: usize| {
            let knot = &knots[*run.get(index_in_run)?];
            Some((knot.time, knot.number()))
        };
        for (index_in_run, &index) in run.iter().enumerate() {
            growths[index] = match CounterStep::at(index_in_run, reading) {
                Some(step) => step.growth(None),
                None => knots[index].summary().map_or(0.0, |summary| summary.growth),
            };
        }
    }
    growths
}

/// A step next to a summary has lost a neighbour, and may be judged differently now. The nearest
/// summary makes up for the difference.
fn restore_growth(thinned: &mut [Knot], kept: &[usize], true_growths: &[f64]) {
    for (index, growth) in growths(thinned).into_iter().enumerate() {
        let missing = true_growths[kept[index]] - growth;
        if thinned[index].stretch.is_some() || missing == 0.0 {
            continue;
        }
        if let Some(summary) = nearest_summary(thinned, index) {
            summary.growth += missing;
        }
    }
}

fn nearest_summary(knots: &mut [Knot], index: usize) -> Option<&mut Summary> {
    let summarised = (0..knots.len()).filter(|other| knots[*other].summary().is_some());
    let nearest = summarised.min_by_key(|other| other.abs_diff(index))?;
    knots[nearest].stretch.as_mut()?.summary.as_mut()
}

/// Returns the stretch from the first of these knots to the last.
fn summarise(knots: &[Knot], growth: f64, has_states: bool) -> Stretch {
    let mut longest_gap = knots.array_windows().map(longest_gap).max().unwrap_or_default();
    let is_constant = |[from, to]: &[Knot; 2]| from.value == to.value && from.summary().is_none();
    if knots.array_windows().all(is_constant) {
        return Stretch { longest_gap, summary: None };
    }

    // For a counter, a gap goes on while its value is unknown.
    for [before, knot, after] in knots.array_windows() {
        if knot.value.is_null() {
            longest_gap = longest_gap.max(after.time - before.time);
        }
    }

    let mut sums = StretchSums { has_states, ..StretchSums::default() };
    for [from, to] in knots.array_windows() {
        sums.add(from, to);
    }
    let length = knots[knots.len() - 1].time - knots[0].time;
    let divisor = sums.known_ns.max(1) as f64;
    let summary = Summary {
        unknown: length - sums.known_ns,
        step_mean: sums.step_area / divisor,
        linear_mean: sums.linear_area / divisor,
        growth,
        states: sums.states,
        is_estimate: sums.is_estimate,
    };
    Stretch { longest_gap, summary: Some(summary) }
}

#[derive(Default)]
struct StretchSums {
    has_states: bool,
    /// The time for which the value was known.
    known_ns: i64,
    /// The integral over time, if each value holds until the next.
    step_area: f64,
    /// The integral over time, if the value changes linearly.
    linear_area: f64,
    /// Each value, and for how many ns it held.
    states: Vec<(Value, i64)>,
    is_estimate: bool,
}

impl StretchSums {
    /// Adds the time between two adjacent knots.
    fn add(&mut self, from: &Knot, to: &Knot) {
        let length = to.time - from.time;
        if let Some(summary) = from.summary() {
            self.add_areas(length - summary.unknown, summary.step_mean, summary.linear_mean);
            for (value, lasted) in &summary.states {
                self.add_state(value, *lasted);
            }
            self.is_estimate |= summary.is_estimate;
        } else if !from.value.is_null() {
            let value = from.number();
            // Without a next number to change towards, the value holds.
            let next_value = to.value.as_f64().unwrap_or(value);
            self.add_areas(length, value, value.midpoint(next_value));
            self.add_state(&from.value, length);
        }
    }

    fn add_areas(&mut self, length: i64, step_mean: f64, linear_mean: f64) {
        self.known_ns += length;
        self.step_area += step_mean * length as f64;
        self.linear_area += linear_mean * length as f64;
    }

    fn add_state(&mut self, value: &Value, length: i64) {
        if !self.has_states {
            return;
        }
        match self.states.iter_mut().find(|(state, _)| state == value) {
            Some((_, total)) => *total += length,
            None => self.states.push((value.clone(), length)),
        }
    }
}

//! Chooses the readings that a trace keeps, and summarises the others.
//!
//! It keeps the ends of the window, and what is rare in it: changes, outages, times of bad quality and the falls of a counter.

use std::cmp::Reverse;

use tidewire_influxql::Value;

use super::{Knot, Stretch, Summary};
use crate::counter::{CounterStep, NEIGHBOURS, is_jitter};

const MINUTE_NS: i64 = 60_000_000_000;

/// A signal with at most this many changes in a window keeps them, whatever its values are.
const FEW_CHANGES: usize = 8;

/// An outage is more than this many times as long as the usual time between readings.
const OUTAGE_FACTOR: i64 = 2;

/// A signal that falls in more than one of this many steps is no counter.
const STEPS_PER_FALL: usize = 4;

/// How much a trace may keep. It grows with the window, so that a rollup stays small for the time that it covers.
struct Budget {
    states: usize,
    state_changes: usize,
    /// This holds for outages, times of bad quality and falls, each.
    incidents: usize,
}

impl Budget {
    fn of(every: i64) -> Self {
        let minutes = (every / MINUTE_NS) as usize;
        Self {
            states: minutes.clamp(4, 32),
            state_changes: (2 * minutes).clamp(FEW_CHANGES, 512),
            incidents: (minutes / 8).clamp(1, 8),
        }
    }
}

/// Unless it `is_finished`, more readings will follow. There must be at least one.
pub(super) fn thin(knots: Vec<Knot>, every: i64, is_finished: bool) -> Vec<Knot> {
    let budget = Budget::of(every);
    let has_states = has_few_values(&knots, budget.states);
    let mut choice = Choice { knots: &knots, is_kept: vec![false; knots.len()] };
    choice.keep_ends(is_finished);
    choice.keep_changes(if has_states { budget.state_changes } else { FEW_CHANGES });
    choice.keep_outages(budget.incidents);
    choice.keep_falls(budget.incidents);
    choice.keep_unknown(budget.incidents);

    let kept: Vec<usize> = (0..knots.len()).filter(|at| choice.is_kept[*at]).collect();
    let growths = growths(&knots);
    let mut thinned = Vec::with_capacity(kept.len());
    for pair in kept.windows(2) {
        let (from, to) = (pair[0], pair[1]);
        let mut knot = knots[from].clone();
        if to > from + 1 {
            let growth = growths[from..to].iter().sum();
            knot.stretch = Some(Box::new(summarise(&knots[from..=to], growth, has_states)));
        }
        thinned.push(knot);
    }
    thinned.extend(knots.last().cloned());
    restore_growth(&mut thinned, &kept, &growths);
    thinned
}

fn has_few_values(knots: &[Knot], max: usize) -> bool {
    let mut seen: Vec<&Value> = Vec::new();
    for knot in knots.iter().filter(|knot| !knot.value.is_null()) {
        let states = knot.summary().map(|summary| &summary.states);
        for value in states.into_iter().flatten().map(|(value, _)| value).chain([&knot.value]) {
            if !seen.contains(&value) {
                seen.push(value);
            }
        }
        if seen.len() > max || states.is_some_and(Vec::is_empty) {
            return false;
        }
    }
    true
}

/// A step has the index of the knot at which it begins.
struct Choice<'a> {
    knots: &'a [Knot],
    is_kept: Vec<bool>,
}

impl Choice<'_> {
    fn steps(&self, test: impl Fn(&Knot, &Knot) -> bool) -> impl Iterator<Item = usize> {
        (0..self.knots.len() - 1).filter(move |at| test(&self.knots[*at], &self.knots[at + 1]))
    }

    /// Keeps the steps that pass a test, with `margin` knots on each side, unless they are more than `max`.
    fn keep_if_rare(&mut self, max: usize, margin: usize, test: impl Fn(&Knot, &Knot) -> bool) {
        let steps: Vec<usize> = self.steps(test).take(max + 1).collect();
        if steps.len() <= max {
            steps
                .into_iter()
                .for_each(|step| self.keep(step.saturating_sub(margin), step + 1 + margin));
        }
    }

    fn keep(&mut self, first: usize, last: usize) {
        self.is_kept[first..=last.min(self.knots.len() - 1)].fill(true);
    }

    /// Whether a counter has dropped out at a border shows only together with the next window.
    fn keep_ends(&mut self, is_finished: bool) {
        let last = self.knots.len() - 1;
        let falls = self.steps(|from, to| to.number() < from.number()).count();
        let may_count = !is_finished || falls * STEPS_PER_FALL <= last;
        self.keep(0, 0);
        self.keep(last, last);
        let known = (0..=last).filter(|at| !self.knots[*at].value.is_null());
        let head: Vec<usize> = known.clone().take(NEIGHBOURS).collect();
        let tail: Vec<usize> = known.rev().take(NEIGHBOURS).collect();
        for end in [head, tail] {
            let [outer, inner] = end[..] else { continue };
            let one = self.knots[outer].number();
            let other = self.knots[inner].number();
            if may_count || !is_jitter(one.max(other), one.min(other)) {
                self.keep(outer.min(inner), outer.max(inner));
            }
        }
    }

    fn keep_changes(&mut self, max: usize) {
        if self.knots.iter().all(|knot| knot.summary().is_none()) {
            let changes = self.steps(|from, to| from.value != to.value).take(max + 1).count();
            if changes <= max {
                // The changes say all that the ends could.
                let last = self.knots.len() - 1;
                self.is_kept[last.min(1)..last].fill(false);
                self.keep_if_rare(max, 0, |from, to| from.value != to.value);
            }
        }
    }

    fn keep_outages(&mut self, max: usize) {
        let mut gaps: Vec<i64> = self.knots.windows(2).map(longest_gap).collect();
        if gaps.is_empty() {
            return;
        }
        let middle = (gaps.len() - 1) / 2;
        let limit = gaps.select_nth_unstable(middle).1.saturating_mul(OUTAGE_FACTOR);
        let mut outages: Vec<usize> =
            self.steps(|from, to| from.stretch.is_none() && to.time - from.time > limit).collect();
        outages.sort_by_key(|at| Reverse(longest_gap(&self.knots[*at..])));
        outages.into_iter().take(max).for_each(|step| self.keep(step, step + 1));
    }

    fn keep_falls(&mut self, max: usize) {
        self.keep_if_rare(max, NEIGHBOURS - 1, |from, to| {
            let is_fall = to.number() < from.number() && !is_jitter(from.number(), to.number());
            is_fall && from.stretch.is_none() && !to.value.is_null()
        });
    }

    /// IMPORTANT: this comes last, since it makes sure that no stretch ends at a knot without a value.
    fn keep_unknown(&mut self, max: usize) {
        self.keep_if_rare(max, 0, |_, to| to.value.is_null());
        for (at, knot) in self.knots.iter().enumerate() {
            if self.is_kept[at] && knot.value.is_null() {
                self.keep(at.saturating_sub(1), at + 1);
            }
        }
    }
}

/// The longest time without a reading between the first two of these knots.
fn longest_gap(knots: &[Knot]) -> i64 {
    knots[0].stretch.as_ref().map_or(knots[1].time - knots[0].time, |it| it.longest_gap)
}

/// For each knot, how much a counter has grown until the next one with a value, as a sweep will find it.
fn growths(knots: &[Knot]) -> Vec<f64> {
    let mut growths = vec![0.0; knots.len()];
    let known: Vec<usize> = (0..knots.len()).filter(|at| !knots[*at].value.is_null()).collect();
    for run in known.split_inclusive(|at| knots[*at].summary().is_some()) {
        let reading =
            |index: usize| run.get(index).map(|at| (knots[*at].time, knots[*at].number()));
        for (index, at) in run.iter().enumerate() {
            growths[*at] = match CounterStep::at(index, reading) {
                Some(step) => step.growth(None),
                None => knots[*at].summary().map_or(0.0, |summary| summary.growth),
            };
        }
    }
    growths
}

/// A step next to a summary has lost a neighbour, and may be judged differently now. The summary makes up for that.
fn restore_growth(thinned: &mut [Knot], kept: &[usize], true_growths: &[f64]) {
    for (at, growth) in growths(thinned).into_iter().enumerate() {
        let missing = true_growths[kept[at]] - growth;
        if thinned[at].stretch.is_some() || missing == 0.0 {
            continue;
        }
        let summaries = thinned.iter_mut().enumerate().filter_map(|(other, knot)| {
            Some((other.abs_diff(at), knot.stretch.as_mut()?.summary.as_mut()?))
        });
        if let Some((_, nearest)) = summaries.min_by_key(|(distance, _)| *distance) {
            nearest.growth += missing;
        }
    }
}

/// The stretch from the first of these knots to the last.
fn summarise(knots: &[Knot], growth: f64, has_states: bool) -> Stretch {
    let mut longest_gap = knots.windows(2).map(longest_gap).max().unwrap_or_default();
    if knots.windows(2).all(|pair| pair[0].value == pair[1].value && pair[0].summary().is_none()) {
        return Stretch { longest_gap, summary: None };
    }
    // For a counter, a gap goes on while its value is unknown.
    for around in knots.windows(3).filter(|around| around[1].value.is_null()) {
        longest_gap = longest_gap.max(around[2].time - around[0].time);
    }
    let mut sums = StretchSums { has_states, ..StretchSums::default() };
    knots.windows(2).for_each(|pair| sums.add(&pair[0], &pair[1]));
    let known = sums.known.max(1) as f64;
    let summary = Summary {
        unknown: knots[knots.len() - 1].time - knots[0].time - sums.known,
        step_mean: sums.step_area / known,
        linear_mean: sums.linear_area / known,
        growth,
        states: sums.states,
        is_estimate: sums.is_estimate,
    };
    Stretch { longest_gap, summary: Some(summary) }
}

#[derive(Default)]
struct StretchSums {
    has_states: bool,
    known: i64,
    step_area: f64,
    linear_area: f64,
    states: Vec<(Value, i64)>,
    is_estimate: bool,
}

impl StretchSums {
    fn add(&mut self, from: &Knot, to: &Knot) {
        let length = to.time - from.time;
        if let Some(summary) = from.summary() {
            self.add_areas(length - summary.unknown, summary.step_mean, summary.linear_mean);
            summary.states.iter().for_each(|(value, length)| self.add_state(value, *length));
            self.is_estimate |= summary.is_estimate;
        } else if !from.value.is_null() {
            let value = from.number();
            self.add_areas(length, value, value.midpoint(to.value.as_f64().unwrap_or(value)));
            self.add_state(&from.value, length);
        }
    }

    fn add_areas(&mut self, length: i64, step_mean: f64, linear_mean: f64) {
        self.known += length;
        self.step_area += step_mean * length as f64;
        self.linear_area += linear_mean * length as f64;
    }

    fn add_state(&mut self, value: &Value, length: i64) {
        match self.states.iter_mut().find(|(known, _)| known == value) {
            Some((_, total)) => *total += length,
            None if self.has_states => self.states.push((value.clone(), length)),
            None => {}
        }
    }
}

//! Chooses the readings that a trace keeps, which are its *knots*.
//!
//! It keeps the ends of the window, and what is rare in it: changes, outages, times in which the
//! value is unknown (NULL), and the falls of a counter. The readings between two knots become a
//! *stretch*, which `summarise` condenses. A trace may be thinned repeatedly, so the input can have
//! stretches already.
//!
//! A *step* leads from one knot to the next, and has the index of the first.

use std::cmp::Reverse;

use tidewire_influxql::Value;

use crate::Knot;
use crate::counter::{NEIGHBOURS, is_jitter};
use crate::summarise::{condense, longest_gap, with_values};

const MINUTE_NS: i64 = 60_000_000_000;

/// A signal with at most this many changes in a window keeps them, whatever its values are.
const FEW_CHANGES: usize = 8;

/// An outage is more than this many times as long as the median time between readings.
const OUTAGE_FACTOR: i64 = 2;

/// A signal that falls in more than one of this many steps is no counter.
const STEPS_PER_FALL: usize = 4;

/// Whether more readings will follow in the window.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Progress {
    Growing,
    Finished,
}

/// How much a trace may keep. It grows with the window, so that a rollup stays small for the time
/// that it covers.
struct TraceBudget {
    /// With at most this many different values, these count as *states*, and the time in each is
    /// recorded.
    states: usize,
    /// How many changes between states are kept.
    state_changes: usize,
    /// How many outages are kept, and likewise unknown times and falls.
    incidents: usize,
}

impl TraceBudget {
    fn for_window(window_ns: i64) -> Self {
        let minutes = (window_ns / MINUTE_NS) as usize;
        Self {
            states: minutes.clamp(4, 32),
            state_changes: (2 * minutes).clamp(FEW_CHANGES, 512),
            incidents: (minutes / 8).clamp(1, 8),
        }
    }
}

/// Thins the knots of a window. There must be at least one.
pub(crate) fn thin(knots: Vec<Knot>, window_ns: i64, progress: Progress) -> Vec<Knot> {
    let budget = TraceBudget::for_window(window_ns);
    let has_states = has_few_values(&knots, budget.states);

    let mut choice = KnotChoice { knots: &knots, is_kept: vec![false; knots.len()] };
    choice.keep_ends(progress);
    choice.keep_changes(if has_states { budget.state_changes } else { FEW_CHANGES });
    choice.keep_outages(budget.incidents);
    choice.keep_falls(budget.incidents);
    choice.keep_unknown(budget.incidents);

    let kept: Vec<usize> = (0..knots.len()).filter(|index| choice.is_kept[*index]).collect();
    condense(&knots, &kept, has_states)
}

/// Whether the signal has at most `max` different values, including those within stretches.
fn has_few_values(knots: &[Knot], max: usize) -> bool {
    let mut seen: Vec<&Value> = Vec::new();
    for knot in knots.iter().filter(|knot| !knot.value.is_null()) {
        let states = match knot.summary() {
            // An earlier thinning has found too many values.
            Some(summary) if summary.states.is_empty() => return false,
            Some(summary) => summary.states.as_slice(),
            None => &[],
        };
        for value in states.iter().map(|(value, _)| value).chain([&knot.value]) {
            if !seen.contains(&value) {
                seen.push(value);
            }
        }
        if seen.len() > max {
            return false;
        }
    }
    true
}

struct KnotChoice<'a> {
    knots: &'a [Knot],
    is_kept: Vec<bool>,
}

impl KnotChoice<'_> {
    fn steps_where(&self, test: impl Fn(&Knot, &Knot) -> bool) -> impl Iterator<Item = usize> {
        let steps = 0..self.knots.len() - 1;
        steps.filter(move |step| test(&self.knots[*step], &self.knots[step + 1]))
    }

    /// Returns the steps that pass a test, unless there are more than `max`.
    fn rare_steps(&self, max: usize, test: impl Fn(&Knot, &Knot) -> bool) -> Option<Vec<usize>> {
        let steps: Vec<usize> = self.steps_where(test).take(max + 1).collect();
        (steps.len() <= max).then_some(steps)
    }

    /// Keeps both knots of each step, and `margin` more on each side.
    fn keep_steps(&mut self, steps: &[usize], margin: usize) {
        for step in steps {
            self.keep(step.saturating_sub(margin), step + 1 + margin);
        }
    }

    fn keep(&mut self, first: usize, last: usize) {
        self.is_kept[first..=last.min(self.knots.len() - 1)].fill(true);
    }

    /// Keeps the first and the last knot. For a possible counter it keeps two values at each end,
    /// since a dropout at a border shows only together with the adjacent window.
    fn keep_ends(&mut self, progress: Progress) {
        let last = self.knots.len() - 1;
        self.keep(0, 0);
        self.keep(last, last);

        let falls = self.steps_where(|from, to| to.number() < from.number()).count();
        let may_be_counter = progress == Progress::Growing || falls * STEPS_PER_FALL <= last;
        let first_values: Vec<usize> = with_values(self.knots).take(NEIGHBOURS).collect();
        let last_values: Vec<usize> = with_values(self.knots).rev().take(NEIGHBOURS).collect();
        for end in [first_values, last_values] {
            let [outer, inner] = end[..] else { continue };
            let outer_value = self.knots[outer].number();
            let inner_value = self.knots[inner].number();
            let is_jump = !is_jitter(outer_value.max(inner_value), outer_value.min(inner_value));
            if may_be_counter || is_jump {
                self.keep(outer.min(inner), outer.max(inner));
            }
        }
    }

    /// Keeps all changes of the value, if there are at most `max` and no summary hides any.
    fn keep_changes(&mut self, max: usize) {
        if self.knots.iter().any(|knot| knot.summary().is_some()) {
            return;
        }
        let Some(changes) = self.rare_steps(max, |from, to| from.value != to.value) else { return };

        // The changes describe the signal completely, so the inner knots that `keep_ends` has
        // chosen are not needed.
        let last = self.knots.len() - 1;
        if last > 0 {
            self.is_kept[1..last].fill(false);
        }
        self.keep_steps(&changes, 0);
    }

    /// Keeps the `max` longest outages.
    fn keep_outages(&mut self, max: usize) {
        let mut gaps: Vec<i64> = self.knots.array_windows().map(longest_gap).collect();
        if gaps.is_empty() {
            return;
        }
        let middle = (gaps.len() - 1) / 2;
        let (_, median, _) = gaps.select_nth_unstable(middle);
        let limit = median.saturating_mul(OUTAGE_FACTOR);

        let is_outage =
            |from: &Knot, to: &Knot| from.stretch.is_none() && to.time - from.time > limit;
        let mut outages: Vec<usize> = self.steps_where(is_outage).collect();
        outages.sort_by_key(|step| Reverse(self.knots[step + 1].time - self.knots[*step].time));
        outages.truncate(max);
        self.keep_steps(&outages, 0);
    }

    /// Keeps rare falls, with the neighbours that tell a counter's reset from a dropout or a
    /// rollover.
    fn keep_falls(&mut self, max: usize) {
        let falls = self.rare_steps(max, |from, to| {
            let is_fall = to.number() < from.number() && !is_jitter(from.number(), to.number());
            is_fall && from.stretch.is_none() && !to.value.is_null()
        });
        if let Some(falls) = falls {
            self.keep_steps(&falls, NEIGHBOURS - 1);
        }
    }

    /// Keeps rare knots without a value, and both neighbours of any such knot that is kept.
    ///
    /// IMPORTANT: this comes last, since it makes sure that no stretch ends at a knot without a
    /// value.
    fn keep_unknown(&mut self, max: usize) {
        if let Some(steps) = self.rare_steps(max, |_, to| to.value.is_null()) {
            self.keep_steps(&steps, 0);
        }
        for (index, knot) in self.knots.iter().enumerate() {
            if self.is_kept[index] && knot.value.is_null() {
                self.keep(index.saturating_sub(1), index + 1);
            }
        }
    }
}

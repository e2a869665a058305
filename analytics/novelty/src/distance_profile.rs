//! Finds where a field's history is most like its newest values. This is the detector's hot loop.
//!
//! A *window* is a run of consecutive values. A *distance profile* has the squared distance from
//! the newest window to each earlier one: entry `i` is for the window that ends `i + 1` values
//! earlier. When a value arrives, each entry gains one squared difference and loses one, so an
//! update costs the same for any length of window.
//!
//! Throughout, `past` is the history before the new value, newest first. Entry `i` therefore
//! compares the new value with `past[i]`.
//!
//! The hot functions are `inline(always)`, so that they are compiled with the CPU features of their
//! caller.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::nearest::{BoundTest, Nearest};

/// Lengths of the two windows that are compared with earlier ones.
pub const SHORT_WINDOW: usize = 8;
pub const LONG_WINDOW: usize = 24;

/// All work on this many entries is done at once, while they are in the cache.
const BLOCK_LEN: usize = 128;

/// The nearest neighbours of a new value, as indexes into `past`.
pub struct Neighbours {
    /// The values that are most like it.
    pub single: Nearest,
    /// The values that followed the windows most like the short window before it. They predict it.
    pub successors: Nearest,
    /// The ends of the windows most like the short and the long one that end with it.
    pub short: Nearest,
    pub long: Nearest,
}

/// The profiles of both windows, and the nearest neighbours that the last update found in them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DistanceProfiles {
    short: Vec<f64>,
    long: Vec<f64>,
    short_nearest: Nearest,
    long_nearest: Nearest,
}

impl DistanceProfiles {
    /// Creates profiles that reach `memory` values back.
    pub fn new(memory: usize) -> Self {
        Self {
            short: vec![0.0; memory],
            long: vec![0.0; memory],
            short_nearest: Nearest::default(),
            long_nearest: Nearest::default(),
        }
    }

    /// Moves both windows on to `value`, which has had `rows` values before it.
    #[inline(always)]
    pub fn advance(&mut self, value: f64, past: &[f64], rows: usize) -> Neighbours {
        let entries = rows.min(self.short.len());
        let short_step = WindowStep::new(SHORT_WINDOW, past, rows, entries);
        let long_step = WindowStep::new(LONG_WINDOW, past, rows, entries);

        // The profile still describes the previous window. For a prediction, its neighbours may
        // also overlap it.
        let mut successors = self.short_nearest;
        successors.offer(&self.short[..(SHORT_WINDOW - 1).min(short_step.full_entries)], 0);

        // The previous neighbours are usually still the nearest, which prunes most entries.
        let mut short = short_step.begin_search(&self.short_nearest, &self.short, past, value);
        let mut long = long_step.begin_search(&self.long_nearest, &self.long, past, value);
        let mut single = match successors.indexes() {
            Some(indexes) => {
                Nearest::bounded_by(indexes.map(|index| (past[index] - value).powi(2)))
            }
            None => Nearest::default(),
        };

        let mut squares = [0.0; BLOCK_LEN];
        for start in (0..entries).step_by(BLOCK_LEN) {
            let block = start..entries.min(start + BLOCK_LEN);
            let squares = &mut squares[..block.len()];

            // Away from both ends of the history, all windows are full and none overlaps the
            // newest.
            let is_interior = start >= LONG_WINDOW && start + BLOCK_LEN <= long_step.full_entries;
            if is_interior {
                let short_sums = &mut self.short[block.clone()];
                let long_sums = &mut self.long[block];
                let edges = WindowEdges {
                    entering: value,
                    leaving_short: short_step.leaving,
                    leaving_long: long_step.leaving,
                };
                let tests = BlockTests {
                    single: BoundTest::new(single.bound()),
                    short: BoundTest::new(short.bound()),
                    long: BoundTest::new(long.bound()),
                };
                let tests =
                    slide_both(squares, short_sums, long_sums, &past[start..], edges, tests);
                if tests.single.any_below() {
                    single.offer_promising(squares, start);
                }
                if tests.short.any_below() {
                    short.offer_promising(short_sums, start);
                }
                if tests.long.any_below() {
                    long.offer_promising(long_sums, start);
                }
            } else {
                for (square, old) in squares.iter_mut().zip(&past[block.clone()]) {
                    *square = (old - value) * (old - value);
                }
                single.offer(squares, start);
                short_step.slide(&mut self.short, squares, past, &block);
                long_step.slide(&mut self.long, squares, past, &block);
                short.offer_within(&self.short, &block, &short_step.candidates);
                long.offer_within(&self.long, &block, &long_step.candidates);
            }
        }

        self.short_nearest = short;
        self.long_nearest = long;
        Neighbours { single, successors, short, long }
    }

    /// Computes the profiles from scratch. Unlike `past`, `history` begins with the newest value.
    pub fn recompute(&mut self, history: &[f64]) {
        for (window, sums) in [(SHORT_WINDOW, &mut self.short), (LONG_WINDOW, &mut self.long)] {
            let newest = &history[..window.min(history.len())];
            for (index, sum) in sums.iter_mut().enumerate() {
                let Some(earlier) = history.get(index + 1..index + 1 + window) else { break };
                *sum = newest.iter().zip(earlier).map(|(one, other)| (one - other).powi(2)).sum();
            }
        }
    }
}

/// What it takes to move the profile of one window on by one value.
struct WindowStep {
    length: usize,
    /// The value that drops out of the newest window.
    leaving: f64,
    /// This many entries already sum over a whole window. The others reach back to the first value
    /// of the field, and only gain.
    full_entries: usize,
    /// The entries that may be neighbours: whole windows that do not overlap the newest one.
    candidates: Range<usize>,
}

impl WindowStep {
    #[inline(always)]
    fn new(length: usize, past: &[f64], rows: usize, entries: usize) -> Self {
        Self {
            length,
            leaving: past.get(length - 1).copied().unwrap_or_default(),
            full_entries: entries.min(rows.saturating_sub(length)),
            candidates: length - 1..entries.min((rows + 1).saturating_sub(length)),
        }
    }

    /// Starts a search that is bounded by the distances of the `previous` neighbours after this
    /// step.
    #[inline(always)]
    fn begin_search(&self, previous: &Nearest, sums: &[f64], past: &[f64], value: f64) -> Nearest {
        let Some(indexes) = previous.indexes() else { return Nearest::default() };
        if indexes.iter().any(|index| *index >= self.candidates.end) {
            return Nearest::default();
        }
        Nearest::bounded_by(indexes.map(|index| {
            let is_full = index < self.full_entries;
            let lost = if is_full { self.leaving - past[index + self.length] } else { 0.0 };
            sums[index] + (past[index] - value).powi(2) - lost.powi(2)
        }))
    }

    /// Updates a block of the profile `sums`. `squares` has what each entry of the block gains.
    #[inline(always)]
    fn slide(&self, sums: &mut [f64], squares: &[f64], past: &[f64], block: &Range<usize>) {
        let full_len = self.full_entries.clamp(block.start, block.end) - block.start;
        let (full, growing) = sums[block.clone()].split_at_mut(full_len);

        let leaving_earlier = past.get(block.start + self.length..).unwrap_or_default();
        for ((sum, square), old) in full.iter_mut().zip(squares).zip(leaving_earlier) {
            *sum += square - (self.leaving - old) * (self.leaving - old);
        }
        for (sum, square) in growing.iter_mut().zip(&squares[full_len..]) {
            *sum += square;
        }
    }
}

/// The value that enters both of the newest windows, and those that leave them.
#[derive(Clone, Copy)]
struct WindowEdges {
    entering: f64,
    leaving_short: f64,
    leaving_long: f64,
}

/// For each of the three searches, whether a block holds a nearer neighbour.
struct BlockTests {
    single: BoundTest,
    short: BoundTest,
    long: BoundTest,
}

/// Fills `squares`, updates both profiles and tests the results, in one pass over a whole block of
/// full windows. All slices begin at the block.
#[inline(always)]
fn slide_both(
    squares: &mut [f64],
    short: &mut [f64],
    long: &mut [f64],
    past: &[f64],
    edges: WindowEdges,
    mut tests: BlockTests,
) -> BlockTests {
    // With constant lengths, the loop needs no bounds checks.
    let squares = &mut squares[..BLOCK_LEN];
    let short = &mut short[..BLOCK_LEN];
    let long = &mut long[..BLOCK_LEN];
    let past = &past[..BLOCK_LEN + LONG_WINDOW];

    for index in 0..BLOCK_LEN {
        let square = (past[index] - edges.entering).powi(2);
        squares[index] = square;
        short[index] += square - (edges.leaving_short - past[index + SHORT_WINDOW]).powi(2);
        long[index] += square - (edges.leaving_long - past[index + LONG_WINDOW]).powi(2);
        tests.single.add(square);
        tests.short.add(short[index]);
        tests.long.add(long[index]);
    }
    tests
}

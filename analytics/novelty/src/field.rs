//! Online novelty scores for one field, from nearest-neighbour distances as in a matrix profile.

use serde::{Deserialize, Serialize};

use std::ops::Range;

use crate::baseline::Baseline;

/// Lengths of the two subsequences that are compared with earlier ones.
const SHORT_WINDOW: usize = 8;
pub const LONG_WINDOW: usize = 24;

/// The k of the k-nearest-neighbour search.
const NEIGHBOURS: usize = 3;

/// Distances that a [`Baseline`] averages over.
const BASELINE_MEMORY: u32 = 5000;

/// Running sums are recomputed after this many values, so that rounding errors do not add up.
const RECOMPUTE_INTERVAL: u64 = 1000;

/// Values that are added between two moves of the history.
const SPARE_VALUES: usize = 256;

/// Settings of a [`Field`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct FieldOptions {
    /// Values of history that are searched. The cost per value grows with it.
    pub memory: usize,
    /// The score at which a value becomes an event.
    pub threshold: f64,
    /// Values after an event during which no other is raised.
    pub quiet: u64,
    /// Values of warm-up before the first event.
    pub start: u64,
}

impl Default for FieldOptions {
    fn default() -> Self {
        Self { memory: 4000, threshold: 1.1, quiet: 100, start: 150 }
    }
}

/// Detects novelty in one series of numbers.
///
/// Each value is compared with the history in four ways: the value alone, the value given the last
/// eight, and the last 8 and 24 as subsequences. It is an event if several of these distances are
/// far above their baseline.
///
/// ```
/// use tidewire_novelty::{Field, FieldOptions};
///
/// let mut field = Field::new(FieldOptions::default());
/// let wave = |at: i32| f64::from(at % 25) + if at == 700 { 90.0 } else { 0.0 };
/// let events: Vec<i32> = (0..1000).filter(|at| field.push(wave(*at)).is_event).collect();
/// assert_eq!(events, [700]);
/// ```
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Field {
    options: FieldOptions,
    /// The values, the newest first, from `from` on.
    past: Vec<f64>,
    from: usize,
    /// Values so far.
    rows: u64,
    centre: f64,
    spread: f64,
    /// The distance profiles: for each lag, the squared distance to the subsequence there.
    short: Vec<f64>,
    long: Vec<f64>,
    /// The nearest neighbours of the short and of the long subsequence.
    short_nearest: Nearest,
    long_nearest: Nearest,
    baselines: [Baseline; 4],
    last: Option<u64>,
    /// The row after the last splice.
    spliced: u64,
    /// The smallest step between two values.
    resolution: f64,
    /// The baselines have been learned anew.
    has_relearned: bool,
}

/// The result for one value.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Judgement {
    /// Its novelty score; 0 is normal.
    pub score: f64,
    /// Whether an event begins with it.
    pub is_event: bool,
    /// The lag of the nearest neighbour of the last 24 values, if there is one.
    pub like: Option<usize>,
}

impl Field {
    /// Creates a detector without history.
    pub fn new(options: FieldOptions) -> Self {
        let memory = options.memory.max(LONG_WINDOW);
        let capacity = memory + LONG_WINDOW + SPARE_VALUES;
        Self {
            options: FieldOptions { memory, ..options },
            past: vec![0.0; capacity],
            from: capacity,
            rows: 0,
            centre: 0.0,
            spread: 0.0,
            short: vec![0.0; memory],
            long: vec![0.0; memory],
            short_nearest: Nearest::default(),
            long_nearest: Nearest::default(),
            baselines: Default::default(),
            last: None,
            spliced: 0,
            resolution: f64::MAX,
            has_relearned: false,
        }
    }

    /// The score at which a value becomes an event.
    pub fn threshold(&self) -> f64 {
        self.options.threshold
    }

    pub fn set_threshold(&mut self, threshold: f64) {
        self.options.threshold = threshold;
    }

    /// Records that the next value does not continue the last one. Subsequences that span the
    /// splice do not raise the score.
    pub(crate) fn splice(&mut self) {
        self.spliced = self.rows;
    }

    /// Forgets the usual distances, and keeps the history.
    pub(crate) fn relearn(&mut self) {
        (self.baselines, self.has_relearned) = (Default::default(), true);
    }

    /// The subsequence of 24 values that ends `ago` values before the last one, oldest first.
    pub fn stretch(&self, ago: usize) -> Vec<f64> {
        let known = (self.rows as usize).min(self.past.len() - self.from);
        let end = known.min(ago + LONG_WINDOW);
        self.past[self.from + ago.min(end)..self.from + end].iter().rev().copied().collect()
    }

    /// Scores a value and adds it to the history. A missing (NaN) or infinite one is skipped.
    pub fn push(&mut self, value: f64) -> Judgement {
        if !value.is_finite() {
            return Judgement::default();
        }
        #[cfg(target_arch = "x86_64")]
        if std::arch::is_x86_feature_detected!("avx2") {
            // SAFETY: the CPU has the features that the function is compiled for.
            return unsafe { self.score_simd(value) };
        }
        self.score_next(value)
    }

    /// The same with SIMD, four values at a time.
    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx2")]
    fn score_simd(&mut self, value: f64) -> Judgement {
        self.score_next(value)
    }

    #[inline(always)]
    fn score_next(&mut self, value: f64) -> Judgement {
        let FieldOptions { memory, threshold, quiet, start } = self.options;
        if self.from == 0 {
            let kept = memory + LONG_WINDOW;
            self.from = self.past.len() - kept;
            self.past.copy_within(..kept, self.from);
        }
        let known = (self.rows as usize).min(memory);
        let value = self.clip(value);
        let rows = self.rows as usize;
        let past = &self.past[self.from..];
        // The lags at which the newest value enters a window, and the oldest leaves it once the
        // window is full. Compared windows do not overlap.
        let full = |window: usize| known.min(rows.saturating_sub(window));
        let apart = |window: usize| window - 1..known.min((rows + 1).saturating_sub(window));
        let oldest = |window: usize| past.get(window - 1).copied().unwrap_or_default();
        let (short, long) =
            ((full(SHORT_WINDOW), oldest(SHORT_WINDOW)), (full(LONG_WINDOW), oldest(LONG_WINDOW)));
        // The previous row's neighbours are usually still the nearest, which prunes most lags.
        let mut alike = self.short_nearest;
        alike.offer(&self.short[..(SHORT_WINDOW - 1).min(short.0)], 0);
        let next = |of: &Nearest, sums: &[f64], window: usize, (full, oldest): (usize, f64)| {
            let end = apart(window).end;
            let sum = |at: usize| {
                let leaving = if at < full { oldest - past[at + window] } else { 0.0 };
                sums[at] + (past[at] - value).powi(2) - leaving.powi(2)
            };
            let places = of.places();
            Nearest::within(
                places
                    .filter(|places| places.iter().all(|at| *at < end))
                    .map(|places| places.map(sum)),
            )
        };
        let mut short_nearest = next(&self.short_nearest, &self.short, SHORT_WINDOW, short);
        let mut long_nearest = next(&self.long_nearest, &self.long, LONG_WINDOW, long);
        let mut single = Nearest::within(
            alike.places().map(|places| places.map(|at| (past[at] - value).powi(2))),
        );
        let mut squares = [0.0; BLOCK_LAGS];
        // Do all work on a block of lags while it is in the cache.
        for start in (0..known).step_by(BLOCK_LAGS) {
            let block = start..known.min(start + BLOCK_LAGS);
            let squares = &mut squares[..block.len()];
            if start >= LONG_WINDOW && start + BLOCK_LAGS <= long.0 {
                let values = [value, short.1, long.1];
                let (short, long) = (&mut self.short[block.clone()], &mut self.long[block]);
                let bounds = [single.bound(), short_nearest.bound(), long_nearest.bound()];
                let is_near = slide_both(squares, short, long, &past[start..], values, bounds);
                if is_near[0] {
                    single.take(squares, start);
                }
                if is_near[1] {
                    short_nearest.take(short, start);
                }
                if is_near[2] {
                    long_nearest.take(long, start);
                }
                continue;
            }
            for (square, old) in squares.iter_mut().zip(&past[block.clone()]) {
                *square = (old - value) * (old - value);
            }
            single.offer(squares, start);
            slide(&mut self.short, squares, past, &block, SHORT_WINDOW, short);
            slide(&mut self.long, squares, past, &block, LONG_WINDOW, long);
            short_nearest.offer_within(&self.short, &block, &apart(SHORT_WINDOW));
            long_nearest.offer_within(&self.long, &block, &apart(LONG_WINDOW));
        }
        (self.short_nearest, self.long_nearest) = (short_nearest, long_nearest);
        let mut distances =
            [single.distance(), 0.0, short_nearest.distance(), long_nearest.distance()];
        let is_repetition = long_nearest.places().is_some() && distances[3] < 1e-6 * self.spread;
        // Predict this value from what followed the nearest neighbours of the values before it.
        // An exact repetition needs none, and its neighbours are arbitrary.
        if let Some(places) = alike.places().filter(|_| !is_repetition) {
            let followed = places.map(|at| past[at]);
            distances[1] = (value - middle(followed, 4.0 * self.spread)).abs();
        }
        if let Some(last) = past.first().filter(|last| **last != value) {
            self.resolution = self.resolution.min((value - last).abs());
        }
        self.from -= 1;
        self.past[self.from] = value;
        self.rows += 1;
        if self.rows.is_multiple_of(RECOMPUTE_INTERVAL) {
            self.refresh();
        }
        self.judge(distances, threshold, quiet, start)
    }

    /// Clips a value to a numerically safe range.
    fn clip(&mut self, value: f64) -> f64 {
        let mut value = value;
        if self.rows >= 50 && self.spread > 0.0 {
            let most = 1e4 * self.spread;
            value = value.clamp(self.centre - most, self.centre + most);
        }
        let weight = 1.0 / (self.rows + 1).min(u64::from(BASELINE_MEMORY)) as f64;
        self.centre += (value - self.centre) * weight;
        self.spread += ((value - self.centre).abs() - self.spread) * weight;
        value
    }

    fn judge(&mut self, distances: [f64; 4], threshold: f64, quiet: u64, start: u64) -> Judgement {
        // A short baseline may not have seen the last digit flicker.
        let flicker = if self.has_relearned { self.resolution / 2.0 } else { 0.0 };
        let floor = 1e-6 * self.spread + 1e-12 * self.centre.abs() + 1e-15 + flicker;
        let row = self.rows - 1;
        // The earlier values that each distance depends on.
        let spans = [0, SHORT_WINDOW, SHORT_WINDOW, LONG_WINDOW];
        let (mut all, mut unbroken, mut count) = (0.0, 0.0, 0.0);
        for ((baseline, distance), span) in self.baselines.iter_mut().zip(distances).zip(spans) {
            let score = baseline.score(distance, floor);
            all += score;
            if row - self.spliced >= span as u64 {
                (unbroken, count) = (unbroken + score, count + 1.0);
            }
            if row >= (span + NEIGHBOURS) as u64 {
                baseline.learn(distance, BASELINE_MEMORY);
            }
        }
        let score = f64::min(all / 4.0, unbroken / count);
        let is_quiet = self.last.is_some_and(|last| row - last <= quiet);
        let is_event = row >= start && score > threshold && !is_quiet;
        if is_event {
            self.last = Some(row);
        }
        Judgement { score, is_event, like: self.long_nearest.places().map(|places| places[0] + 1) }
    }

    fn refresh(&mut self) {
        let known = (self.rows as usize).min(self.options.memory + LONG_WINDOW);
        let past = &self.past[self.from..self.from + known];
        for (window, sums) in [(SHORT_WINDOW, &mut self.short), (LONG_WINDOW, &mut self.long)] {
            let newest = &past[..window.min(known)];
            for (back, sum) in sums.iter_mut().enumerate() {
                let Some(earlier) = past.get(back + 1..back + 1 + window) else { break };
                let squares = newest.iter().zip(earlier).map(|(one, other)| (one - other).powi(2));
                *sum = squares.sum();
            }
        }
    }
}

/// The mean of three values; of the two that are closer to each other if all are far apart.
fn middle(mut values: [f64; NEIGHBOURS], far: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    let [low, middle, high] = values;
    match (high - low <= far, middle - low < high - middle) {
        (true, _) => (low + middle + high) / 3.0,
        (false, true) => f64::midpoint(low, middle),
        (false, false) => f64::midpoint(middle, high),
    }
}

/// Lags that are processed together.
const BLOCK_LAGS: usize = 128;

/// Slides the window sums of a block of lags: adds the newest squares and subtracts those that
/// leave. `full` gives the lag below which the window is full, and the value that leaves.
#[inline(always)]
fn slide(
    sums: &mut [f64],
    squares: &[f64],
    past: &[f64],
    block: &Range<usize>,
    window: usize,
    (full, oldest): (usize, f64),
) {
    let (whole, rest) =
        sums[block.clone()].split_at_mut(full.clamp(block.start, block.end) - block.start);
    let leaving = past.get(block.start + window..).unwrap_or_default();
    for ((sum, square), old) in whole.iter_mut().zip(squares).zip(leaving) {
        *sum += square - (oldest - old) * (oldest - old);
    }
    for (sum, square) in rest.iter_mut().zip(&squares[whole.len()..]) {
        *sum += square;
    }
}

/// Slides both windows over a whole block in one pass, where they are full. Takes the new value
/// and those that leave the windows. Returns whether any square, short sum or long sum is below
/// its bound.
#[inline(always)]
fn slide_both(
    squares: &mut [f64],
    short: &mut [f64],
    long: &mut [f64],
    past: &[f64],
    [value, short_oldest, long_oldest]: [f64; 3],
    bounds: [f64; 3],
) -> [bool; 3] {
    let (short, long) = (&mut short[..BLOCK_LAGS], &mut long[..BLOCK_LAGS]);
    let (squares, past) = (&mut squares[..BLOCK_LAGS], &past[..BLOCK_LAGS + LONG_WINDOW]);
    // As in `any_below`.
    let mut signs = [0; 3];
    for at in 0..BLOCK_LAGS {
        let square = (past[at] - value).powi(2);
        squares[at] = square;
        short[at] += square - (short_oldest - past[at + SHORT_WINDOW]).powi(2);
        long[at] += square - (long_oldest - past[at + LONG_WINDOW]).powi(2);
        signs[0] |= (square - bounds[0]).to_bits();
        signs[1] |= (short[at] - bounds[1]).to_bits();
        signs[2] |= (long[at] - bounds[2]).to_bits();
    }
    [signs[0] >> 63 == 1, signs[1] >> 63 == 1, signs[2] >> 63 == 1]
}

/// The smallest distances so far, with their lags.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Nearest([(f64, usize); NEIGHBOURS]);

impl Default for Nearest {
    fn default() -> Self {
        Self::within(None)
    }
}

impl Nearest {
    /// Starts with an upper bound: enough distances are no larger than the known ones.
    fn within(known: Option<[f64; NEIGHBOURS]>) -> Self {
        let most = known.map_or(f64::INFINITY, |known| known.into_iter().fold(0.0, f64::max));
        // The margin allows for sums that were added in another order.
        Self([((most * (1.0 + 1e-6)).next_up(), usize::MAX); NEIGHBOURS])
    }

    /// The distance that a new neighbour must be below.
    #[inline(always)]
    fn bound(&self) -> f64 {
        self.0[NEIGHBOURS - 1].0
    }

    /// Offers the distances from lag `start` on.
    #[inline(always)]
    fn offer(&mut self, values: &[f64], start: usize) {
        // Most blocks hold no near neighbour.
        if any_below(values, self.bound()) {
            self.take(values, start);
        }
    }

    #[inline(always)]
    fn take(&mut self, values: &[f64], start: usize) {
        let (parts, rest) = values.as_chunks::<16>();
        for (part, values) in parts.iter().enumerate() {
            if any_below(values, self.bound()) {
                self.insert(values, start + 16 * part);
            }
        }
        self.insert(rest, start + values.len() - rest.len());
    }

    #[inline(always)]
    fn insert(&mut self, values: &[f64], start: usize) {
        for (at, value) in values.iter().enumerate() {
            if *value < self.bound() {
                let mut place = NEIGHBOURS - 1;
                while place > 0 && *value < self.0[place - 1].0 {
                    self.0[place] = self.0[place - 1];
                    place -= 1;
                }
                self.0[place] = (*value, start + at);
            }
        }
    }

    /// Offers the distances of a block that lie within a range.
    #[inline(always)]
    fn offer_within(&mut self, values: &[f64], block: &Range<usize>, range: &Range<usize>) {
        let (start, end) = (block.start.max(range.start), block.end.min(range.end));
        if start < end {
            self.offer(&values[start..end], start);
        }
    }

    /// The neighbours' lags, if there are enough.
    fn places(&self) -> Option<[usize; NEIGHBOURS]> {
        let places = self.0.map(|(_, at)| at);
        (places[NEIGHBOURS - 1] != usize::MAX).then_some(places)
    }

    /// The neighbours' distance, if there are enough.
    fn distance(&self) -> f64 {
        let mean = self.0.iter().map(|(square, _)| square).sum::<f64>() / NEIGHBOURS as f64;
        if self.places().is_some() { mean.max(0.0).sqrt() } else { 0.0 }
    }
}

/// Whether a value is below a bound. It collects sign bits, since the compiler vectorises that.
#[inline(always)]
fn any_below(values: &[f64], bound: f64) -> bool {
    // A plain loop: a closure may become a function of its own, compiled without SIMD.
    let mut signs = 0;
    for value in values {
        signs |= (value - bound).to_bits();
    }
    signs >> 63 == 1
}

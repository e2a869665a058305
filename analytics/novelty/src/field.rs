//! Online novelty scores for one field, from nearest-neighbour distances as in a matrix profile.
//!
//! For each value, [`Field`] searches its history for the most similar values and runs of values
//! (*windows*). That gives four [`Distances`]. A [`Baseline`] for each says how unusual it is, and
//! the score is the mean of the four. The search itself is in `distance_profile`.

use serde::{Deserialize, Serialize};

use crate::baseline::Baseline;
pub use crate::distance_profile::LONG_WINDOW;
use crate::distance_profile::{DistanceProfiles, Neighbours, SHORT_WINDOW};
use crate::nearest::NEIGHBOURS;

/// Distances that a [`Baseline`] averages over.
const BASELINE_MEMORY: u32 = 5000;

/// Running sums are recomputed after this many values, so that rounding errors do not add up.
const RECOMPUTE_INTERVAL: u64 = 1000;

/// Values that are added between two moves of the history.
const SPARE_VALUES: usize = 256;

/// Values are clipped to this many spreads around the centre, so that one wild value cannot ruin
/// the precision of the running sums. Clipping waits until the spread is known.
const CLIP_SPREADS: f64 = 1e4;
const MIN_ROWS_TO_CLIP: u64 = 50;

/// Three predictions that are more than this many spreads apart include an outlier.
const OUTLIER_SPREADS: f64 = 4.0;

/// Distances of these sizes are rounding errors: relative to the spread, relative to the centre,
/// and for a field that is always zero.
const SPREAD_EPSILON: f64 = 1e-6;
const CENTRE_EPSILON: f64 = 1e-12;
const ABSOLUTE_EPSILON: f64 = 1e-15;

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
    /// The history is `buffer[head..]`, newest first. It grows towards the front.
    buffer: Vec<f64>,
    head: usize,
    /// Values so far.
    rows: u64,
    /// The moving mean of the values, and their mean absolute deviation from it.
    centre: f64,
    spread: f64,
    profiles: DistanceProfiles,
    /// One baseline for each of the [`Distances`], in their order.
    baselines: [Baseline; Distances::COUNT],
    last_event_row: Option<u64>,
    /// The row after the last [splice](Self::splice).
    unbroken_since: u64,
    /// The smallest step between two values.
    resolution: f64,
    /// The baselines have been learned anew.
    has_relearned: bool,
}

/// The result for one value.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Judgement {
    /// The novelty score; 0 is normal.
    pub score: f64,
    /// Whether an event begins with it.
    pub is_event: bool,
    /// The lag of the nearest neighbour of the last 24 values, if there is one.
    pub like: Option<usize>,
}

/// How far a value is from the history, in four ways.
struct Distances {
    /// The distance from the value to the nearest earlier values.
    single: f64,
    /// The distance from the value to what followed the windows that were most like the one before
    /// it.
    prediction: f64,
    /// The distance from the short and the long window that end with the value to the nearest
    /// earlier ones.
    short: f64,
    long: f64,
}

impl Distances {
    const COUNT: usize = 4;

    /// Each distance with its span: the number of earlier values that it depends on.
    fn with_spans(&self) -> [(f64, usize); Self::COUNT] {
        [
            (self.single, 0),
            (self.prediction, SHORT_WINDOW),
            (self.short, SHORT_WINDOW),
            (self.long, LONG_WINDOW),
        ]
    }
}

impl Field {
    /// Creates a detector without history.
    pub fn new(options: FieldOptions) -> Self {
        let memory = options.memory.max(LONG_WINDOW);
        let capacity = memory + LONG_WINDOW + SPARE_VALUES;
        Self {
            options: FieldOptions { memory, ..options },
            buffer: vec![0.0; capacity],
            head: capacity,
            rows: 0,
            centre: 0.0,
            spread: 0.0,
            profiles: DistanceProfiles::new(memory),
            baselines: Default::default(),
            last_event_row: None,
            unbroken_since: 0,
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

    /// Records that the next value does not continue the last one. Windows that span the
    /// splice do not raise the score.
    pub(crate) fn splice(&mut self) {
        self.unbroken_since = self.rows;
    }

    /// Forgets the usual distances, and keeps the history.
    pub(crate) fn relearn(&mut self) {
        self.baselines = Default::default();
        self.has_relearned = true;
    }

    /// The subsequence of 24 values that ends `ago` values before the last one, oldest first.
    pub fn stretch(&self, ago: usize) -> Vec<f64> {
        let history = self.history();
        let end = history.len().min(ago + LONG_WINDOW);
        history[ago.min(end)..end].iter().rev().copied().collect()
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

    /// Compiles [`Self::score_next`], and all that it inlines, to work on four numbers at a time.
    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx2")]
    fn score_simd(&mut self, value: f64) -> Judgement {
        self.score_next(value)
    }

    #[inline(always)]
    fn score_next(&mut self, value: f64) -> Judgement {
        self.make_room();
        let value = self.clip(value);
        self.learn_range(value);

        let neighbours =
            self.profiles.advance(value, &self.buffer[self.head..], self.rows as usize);
        let distances = Distances {
            single: neighbours.single.distance(),
            prediction: self.prediction_error(value, &neighbours),
            short: neighbours.short.distance(),
            long: neighbours.long.distance(),
        };

        let row = self.rows;
        self.append(value);
        let score = self.score_and_learn(&distances, row);
        let is_event = self.begins_event(score, row);
        if is_event {
            self.last_event_row = Some(row);
        }

        // The indexes are those from before this value was appended.
        let like = neighbours.long.indexes().map(|[nearest, ..]| nearest + 1);
        Judgement { score, is_event, like }
    }

    /// The values that are kept, newest first.
    fn history(&self) -> &[f64] {
        &self.buffer[self.head..]
    }

    /// The values that a search reads: its oldest window ends `memory` values back.
    fn needed_history(&self) -> usize {
        self.options.memory + LONG_WINDOW
    }

    /// If the buffer is full, moves the part of the history that is still needed to its back.
    fn make_room(&mut self) {
        if self.head == 0 {
            let kept = self.needed_history();
            self.head = self.buffer.len() - kept;
            self.buffer.copy_within(..kept, self.head);
        }
    }

    fn clip(&self, value: f64) -> f64 {
        if self.rows >= MIN_ROWS_TO_CLIP && self.spread > 0.0 {
            let reach = CLIP_SPREADS * self.spread;
            return value.clamp(self.centre - reach, self.centre + reach);
        }
        value
    }

    fn learn_range(&mut self, value: f64) {
        let weight = 1.0 / (self.rows + 1).min(u64::from(BASELINE_MEMORY)) as f64;
        self.centre += (value - self.centre) * weight;
        self.spread += ((value - self.centre).abs() - self.spread) * weight;
    }

    /// How far a value is from what the history predicts. Call this before the value is appended.
    fn prediction_error(&self, value: f64, neighbours: &Neighbours) -> f64 {
        let Some(indexes) = neighbours.successors.indexes() else { return 0.0 };
        // An exact repetition needs no prediction, and its neighbours are arbitrary.
        let is_repetition = neighbours.long.indexes().is_some()
            && neighbours.long.distance() < SPREAD_EPSILON * self.spread;
        if is_repetition {
            return 0.0;
        }

        let predictions = indexes.map(|index| self.history()[index]);
        (value - robust_mean(predictions, OUTLIER_SPREADS * self.spread)).abs()
    }

    fn append(&mut self, value: f64) {
        if let Some(&previous) = self.history().first()
            && previous != value
        {
            self.resolution = self.resolution.min((value - previous).abs());
        }
        self.head -= 1;
        self.buffer[self.head] = value;
        self.rows += 1;

        if self.rows.is_multiple_of(RECOMPUTE_INTERVAL) {
            let length = (self.rows as usize).min(self.needed_history());
            self.profiles.recompute(&self.buffer[self.head..self.head + length]);
        }
    }

    /// Scores each distance against its baseline, which then learns it. Returns the mean score.
    fn score_and_learn(&mut self, distances: &Distances, row: u64) -> f64 {
        let floor = self.noise_floor();
        let mut sum = 0.0;
        let mut unbroken_sum = 0.0;
        let mut unbroken_count = 0.0;
        for (baseline, (distance, span)) in self.baselines.iter_mut().zip(distances.with_spans()) {
            let score = baseline.score(distance, floor);
            sum += score;
            if row - self.unbroken_since >= span as u64 {
                unbroken_sum += score;
                unbroken_count += 1.0;
            }
            if row >= (span + NEIGHBOURS) as u64 {
                baseline.learn(distance, BASELINE_MEMORY);
            }
        }

        // Distances that span a splice may lower the score, but never raise it. The single value
        // spans none, so the count is at least 1.
        f64::min(sum / Distances::COUNT as f64, unbroken_sum / unbroken_count)
    }

    /// Differences between distances mean nothing below this.
    fn noise_floor(&self) -> f64 {
        // A short baseline may not have seen the last digit flicker.
        let flicker = if self.has_relearned { self.resolution / 2.0 } else { 0.0 };
        SPREAD_EPSILON * self.spread
            + CENTRE_EPSILON * self.centre.abs()
            + ABSOLUTE_EPSILON
            + flicker
    }

    fn begins_event(&self, score: f64, row: u64) -> bool {
        let is_quiet = self.last_event_row.is_some_and(|last| row - last <= self.options.quiet);
        row >= self.options.start && score > self.options.threshold && !is_quiet
    }
}

/// The mean of three values, or of the closer two if all three span more than `max_range`.
fn robust_mean(mut values: [f64; NEIGHBOURS], max_range: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    let [low, middle, high] = values;
    if high - low <= max_range {
        (low + middle + high) / 3.0
    } else if middle - low < high - middle {
        f64::midpoint(low, middle)
    } else {
        f64::midpoint(middle, high)
    }
}

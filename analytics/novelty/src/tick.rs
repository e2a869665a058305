//! Gives the detector one pace, however fast the rows of a series come.
//!
//! The views count their windows, warm-ups and delays in values. So that these mean the same times
//! at 10, 100 and 1,000 rows a second, they take a *fast* series ten times a second. The rows that
//! they take are its *ticks*. In a slower series every row is a tick.

use serde::{Deserialize, Serialize};

/// The time between two ticks of a fast series.
pub const TICK_NS: i64 = 100_000_000;

/// A row is a tick if it comes early by less than this share of its interval, so that jitter does
/// not skip one.
const EARLY_SHARE: f64 = 0.4;

/// A row between ticks adds this to the evidence that a series is fast, and a tick takes 1 away.
const EARLY_ROW_WEIGHT: u32 = 3;
const FAST_EVIDENCE: u32 = 24;

/// Times that are at most this far apart are the numbers of rows, and no nanoseconds.
pub const MAX_ROW_NUMBER_STEP: i64 = 1000;

/// A field oscillates if its path within a tick is this many times its range.
const OSCILLATING_PATHS: f64 = 2.5;

/// Chooses rows that are about one period apart.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Ticker {
    last_tick: Option<i64>,
    last_row: i64,
}

impl Ticker {
    /// Takes the time of a row, and returns whether it is the next tick.
    pub fn push(&mut self, time: i64, period: i64) -> bool {
        let interval = time.saturating_sub(self.last_row) as f64;
        self.last_row = time;
        let is_tick = self.last_tick.is_none_or(|last| {
            let elapsed = time.saturating_sub(last) as f64;
            elapsed < 0.0 || elapsed + EARLY_SHARE * interval >= period as f64
        });
        if is_tick {
            self.last_tick = Some(time);
        }
        is_tick
    }
}

/// The place of a row in the pace of its series.
#[derive(Clone, Copy, Debug)]
pub struct Beat {
    pub time: i64,
    pub is_tick: bool,
    pub is_fast: bool,
    /// The row replaces the one that was drawn at random from this tick so far.
    pub is_drawn: bool,
    /// The ticks so far.
    pub ticks: u64,
}

/// Finds out whether a series is fast, and which of its rows are ticks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Pace {
    ticker: Ticker,
    /// A series stays fast once this has reached [`FAST_EVIDENCE`].
    evidence: u32,
    rows: u64,
    rows_in_tick: u64,
    ticks: u64,
}

impl Pace {
    pub fn push(&mut self, time: i64) -> Beat {
        let step = time.saturating_sub(self.ticker.last_row);
        let is_due = self.ticker.push(time, TICK_NS);
        if self.evidence < FAST_EVIDENCE {
            let is_row_number = (1..=MAX_ROW_NUMBER_STEP).contains(&step);
            self.evidence = if is_due || is_row_number {
                self.evidence.saturating_sub(1)
            } else {
                self.evidence + EARLY_ROW_WEIGHT
            };
        }

        let is_fast = self.evidence >= FAST_EVIDENCE;
        let is_tick = is_due || !is_fast;
        self.rows += 1;
        self.rows_in_tick += 1;
        // As in reservoir sampling, the nth row of a tick is drawn with a chance of 1 in n.
        let is_drawn = scramble(self.rows).is_multiple_of(self.rows_in_tick);
        if is_tick {
            self.rows_in_tick = 0;
            self.ticks += 1;
        }
        Beat { time, is_tick, is_fast, is_drawn, ticks: self.ticks }
    }
}

/// A hash stands in for chance, so that a repeated scan finds the same.
fn scramble(number: u64) -> u64 {
    let mixed = number.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    (mixed ^ (mixed >> 31)).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 24
}

/// Chooses one of a field's values for each tick.
///
/// A mean would have less noise the more rows there are, and would be no value of a flag. So it is
/// the last value. But that would turn a hum of nearly 50 Hz into a slow drift, so a field that
/// oscillates gives a value drawn at random.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct TickValue(Option<ValuesSinceTick>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct ValuesSinceTick {
    last: f64,
    drawn: f64,
    lowest: f64,
    highest: f64,
    path: f64,
}

impl TickValue {
    /// Returns the value of a tick, which is NaN if none of its rows had one.
    pub fn push(&mut self, beat: Beat, value: f64) -> Option<f64> {
        if value.is_finite() {
            let first = ValuesSinceTick {
                last: value,
                drawn: value,
                lowest: value,
                highest: value,
                path: 0.0,
            };
            let values = self.0.get_or_insert(first);
            values.path += (value - values.last).abs();
            values.last = value;
            values.lowest = values.lowest.min(value);
            values.highest = values.highest.max(value);
            if beat.is_drawn {
                values.drawn = value;
            }
        }
        if !beat.is_tick {
            return None;
        }

        let Some(values) = self.0.take() else { return Some(f64::NAN) };
        let oscillates = values.path > OSCILLATING_PATHS * (values.highest - values.lowest);
        Some(if oscillates { values.drawn } else { values.last })
    }
}

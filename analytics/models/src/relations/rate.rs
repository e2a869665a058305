//! Gives a model its rows at the rate at which it was trained.
//!
//! A prediction uses the rows before, and its limits count rows, so both hold for one rate only.
//! Faster rows are thinned out to that rate. For slower rows the model says that it is of no use.

use serde::{Deserialize, Serialize};
use tidewire_novelty::{Cadence, TICK_NS, Ticker};

use super::{Fleet, TimedRow};

/// Training takes ten rows a second, like the detector without training. From a short history it
/// takes more, so as to have this many.
const WANTED_ROWS: i64 = 4000;
/// Rows are thinned out if they are this many times too fast.
const MAX_SPEED_UP: f64 = 1.5;
/// A model is not used on rows that are this many times too slow.
const MAX_SLOW_DOWN: f64 = 2.0;

/// The range of the usual time between the rows of training, in ns. Model files hold it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Intervals {
    shortest: f64,
    pub longest: f64,
}

impl Intervals {
    /// Returns `None` if the rows are too few, or all have one time.
    pub fn of(fleet: &Fleet) -> Option<Self> {
        let mut range: Option<Self> = None;
        for rows in fleet.values() {
            let mut cadence = Cadence::default();
            for (time, _) in rows {
                cadence.push(*time);
                let Some(interval) = cadence.rate().map(|rate| 1e9 / rate) else { continue };
                let range = range.get_or_insert(Self { shortest: interval, longest: interval });
                range.shortest = range.shortest.min(interval);
                range.longest = range.longest.max(interval);
            }
        }
        range
    }
}

/// The time between the rows that training takes from a fleet, unless they are slower anyway.
pub fn training_interval(fleet: &Fleet) -> i64 {
    let pairs = fleet.values().flat_map(|rows| rows.windows(2));
    // A pause in a fast series adds no rows.
    let intervals = pairs.map(|pair| pair[1].0.saturating_sub(pair[0].0).clamp(0, TICK_NS));
    (intervals.sum::<i64>() / WANTED_ROWS).min(TICK_NS)
}

/// Thins out rows to about one in `interval` ns.
pub fn thinned(rows: &[TimedRow], interval: i64) -> Vec<TimedRow> {
    let mut thinner = Thinner::default();
    rows.iter().filter_map(|row| thinner.push(row, interval as f64)).collect()
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Thinner {
    cadence: Cadence,
    last_time: Option<i64>,
    /// The usual time between the rows that come in. At first it is that between the last two.
    interval: Option<f64>,
    /// The last interval. One early pause inflates the usual one for a while.
    last_interval: f64,
    ticker: Ticker,
    /// The last value of each field in the rows that were skipped.
    skipped: Vec<f64>,
}

impl Thinner {
    /// Whether the rows are too slow for a model.
    pub fn is_too_slow(&self, trained: Intervals) -> bool {
        self.last_interval > MAX_SPEED_UP * trained.longest
            && self.interval.is_some_and(|interval| interval > MAX_SLOW_DOWN * trained.longest)
    }

    /// Whether enough rows have come to know their rate.
    pub fn knows_rate(&self) -> bool {
        self.cadence.rate().is_some()
    }

    /// Takes a row, and returns the one that a model gets now.
    pub fn push_for(&mut self, row: &TimedRow, trained: Option<Intervals>) -> Option<TimedRow> {
        self.push(row, trained.map_or(0.0, |trained| trained.shortest))
    }

    fn push(&mut self, (time, row): &TimedRow, wanted: f64) -> Option<TimedRow> {
        self.cadence.push(*time);
        let last = self.last_time.replace(*time).map(|last| time.saturating_sub(last) as f64);
        self.interval = self.cadence.rate().map(|rate| 1e9 / rate).or(last);
        self.last_interval = last.unwrap_or(0.0);

        self.skipped.resize(row.len(), f64::NAN);
        for (skipped, value) in self.skipped.iter_mut().zip(row).filter(|(_, new)| !new.is_nan()) {
            *skipped = *value;
        }
        let is_due = self.ticker.push(*time, wanted as i64);
        let is_too_fast = self.interval.is_some_and(|interval| MAX_SPEED_UP * interval < wanted);
        (is_due || !is_too_fast).then(|| (*time, std::mem::take(&mut self.skipped)))
    }
}

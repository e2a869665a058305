//! The levels beyond which a series is not forecast.
//!
//! A series that has never been negative is taken to stay so. And one that has stopped several times
//! at exactly its highest or lowest value, as a battery does at 100 %, is taken to stop there again.

/// So many equal values in a row are a stop.
const STOP_VALUES: u32 = 5;

/// An extreme is a limit after so many stops. Fewer may be those of a series that rises in steps.
const MIN_STOPS: u32 = 3;

/// The highest value of a series, and how often it has stopped there.
#[derive(Clone, Copy, Debug)]
struct Extreme {
    level: f64,
    /// The length of the current run of values at that level.
    run: u32,
    stops: u32,
}

impl Extreme {
    const UNKNOWN: Self = Self { level: f64::NEG_INFINITY, run: 0, stops: 0 };

    fn push(&mut self, value: f64) {
        if value > self.level {
            *self = Self { level: value, ..Self::UNKNOWN };
        }
        self.run = if value == self.level { self.run.saturating_add(1) } else { 0 };
        self.stops += u32::from(self.run == STOP_VALUES);
    }

    fn limit(self) -> f64 {
        if self.stops >= MIN_STOPS { self.level } else { f64::INFINITY }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    highest: Extreme,
    /// That of the negated values.
    lowest: Extreme,
}

impl Limits {
    pub const UNKNOWN: Self = Self { highest: Extreme::UNKNOWN, lowest: Extreme::UNKNOWN };

    /// Takes a finite value.
    pub fn push(&mut self, value: f64) {
        self.highest.push(value);
        self.lowest.push(-value);
    }

    pub fn floor(&self) -> f64 {
        let has_been_negative = self.lowest.level > 0.0;
        let stop = -self.lowest.limit();
        if has_been_negative || stop > 0.0 { stop } else { 0.0 }
    }

    pub fn ceiling(&self) -> f64 {
        self.highest.limit()
    }
}

//! Tells a client that its timestamps look like another precision than the one they were read in.

use std::ops::Range;

use tidewire_points::Format;
use tidewire_store::Batch;
use tidewire_store::store::now_ns;

const YEAR: i64 = 365 * 86_400 * 1_000_000_000;

/// The units in nanoseconds, with their values of `precision` and their names.
const UNITS: [(i64, &str, &str); 4] = [
    (1, "ns", "nanoseconds"),
    (1_000, "us", "microseconds"),
    (1_000_000, "ms", "milliseconds"),
    (1_000_000_000, "s", "seconds"),
];

/// Finds points that fall in 1970, but would be recent in a larger unit. The opposite mistake overflows, and is refused.
#[derive(Debug, Default)]
pub struct PrecisionCheck {
    /// The unit of the request in nanoseconds; 0 if it is inferred for each point.
    unit: i64,
    is_line_protocol: bool,
    recent: Range<i64>,
    /// The first such timestamp as it was sent, and the index of its likely unit.
    first: Option<(i64, usize)>,
}

impl PrecisionCheck {
    /// `precision` is the unit of line protocol.
    pub fn new(format: &Format, precision: i64) -> Self {
        let unit = match format {
            Format::Lines => precision,
            Format::Protobuf => 1,
            Format::Prometheus => 1_000_000,
            _ => 0,
        };
        // A wider range would catch more times that count from the start of a simulation.
        let recent = now_ns() - 20 * YEAR..now_ns() + YEAR;
        Self { unit, is_line_protocol: *format == Format::Lines, recent, first: None }
    }

    pub fn look_at_batch(&mut self, batch: &Batch) {
        for rows in batch.tables() {
            rows.places().for_each(|(_, time)| self.look_at(time));
        }
    }

    pub fn look_at(&mut self, time: i64) {
        if !(1..YEAR).contains(&time) || self.unit == 0 || self.first.is_some() {
            return;
        }
        let count = time / self.unit;
        let is_recent =
            |unit: i64| unit > self.unit && self.recent.contains(&count.saturating_mul(unit));
        self.first =
            UNITS.iter().position(|(unit, ..)| is_recent(*unit)).map(|likely| (count, likely));
    }

    pub fn warning(&self) -> Option<String> {
        let (count, likely) = self.first?;
        let (_, precision, likely) = UNITS[likely];
        let (.., used) = UNITS.iter().find(|(unit, ..)| *unit == self.unit)?;
        let mut text = format!(
            "the timestamp {count} falls in 1970 at a precision of {used}, and looks like {likely}: send {used}"
        );
        if self.is_line_protocol {
            text += &format!(", or set precision={precision}");
        }
        Some(text)
    }
}

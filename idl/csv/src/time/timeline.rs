//! Summarises the times of all rows under one possible format, so that formats can be compared.

use super::spread::Spread;

#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    /// The range of the times, and their outliers.
    pub spread: Spread,
    /// The first line whose time is before that of the previous row.
    pub first_unordered_line: Option<u64>,
    previous: Option<i128>,
}

impl Timeline {
    /// How far a time is after that of the previous row.
    pub fn step_to(&self, time: i128) -> Option<i128> {
        self.previous.map(|previous| time - previous)
    }

    pub fn add(&mut self, line: u64, time: i128) {
        if self.previous.is_some_and(|previous| time < previous) {
            self.first_unordered_line.get_or_insert(line);
        }
        self.previous = Some(time);
        self.spread.add(line, time);
    }
}

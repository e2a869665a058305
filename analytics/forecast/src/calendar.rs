//! The values of the last weeks by local time, for the daily and the weekly season.

use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::grid::{DAY, Grid, MINUTE, RunningMean, SECOND};
use crate::history::History;

/// Days that are kept.
const KEPT_DAYS: usize = 29;

/// The time zone whose days and weeks a series follows. The default is UTC.
#[derive(Clone, Debug)]
pub struct Zone(Rules);

#[derive(Clone, Debug)]
enum Rules {
    Named(TimeZone),
    Offsets(Arc<[(i64, i32)]>),
}

impl Default for Zone {
    fn default() -> Self {
        TimeZone::UTC.into()
    }
}

impl From<TimeZone> for Zone {
    fn from(zone: TimeZone) -> Self {
        Self(Rules::Named(zone))
    }
}

impl Zone {
    /// A zone that is known only by its UTC offsets: each a time in ns, and the offset in seconds
    /// from then on. The earliest also applies before its time.
    pub fn of_offsets(mut offsets: Vec<(i64, i32)>) -> Self {
        offsets.sort_unstable();
        offsets.dedup_by_key(|(_, offset)| *offset);
        Self(Rules::Offsets(offsets.into()))
    }

    fn local(&self, time: i64) -> i64 {
        let offset = match &self.0 {
            Rules::Named(zone) => Timestamp::from_second(time.div_euclid(SECOND))
                .map_or(0, |time| zone.to_offset(time).seconds()),
            Rules::Offsets(offsets) => {
                let later = offsets.partition_point(|(from, _)| *from <= time);
                offsets.get(later.saturating_sub(1)).map_or(0, |(_, offset)| *offset)
            }
        };
        time.saturating_add(i64::from(offset) * SECOND)
    }
}

/// Mean values in slots of local time. A slot lasts a step of the grid, and at least a minute.
#[derive(Clone, Debug)]
pub(crate) struct Calendar {
    zone: Zone,
    /// The time of the series' position 0, and the interval between positions.
    start: i64,
    step: i64,
    /// The local time at which slot 0 begins, and the length of a slot.
    slot_start: i64,
    slot_length: i64,
    pub slots_per_day: usize,
    /// The value of each slot.
    pub slots: History,
    /// The mean in the last slot.
    mean: RunningMean,
}

impl Calendar {
    /// The calendar of a series that begins at `start`. `None` if the grid has no times of day.
    pub fn new(grid: &Grid, start: i64, zone: Zone) -> Option<Self> {
        let step = grid.step();
        if grid.tick.is_some() || step > DAY {
            return None;
        }
        let slots_per_day = DAY / step.max(MINUTE);
        // Grid times lie in the middle of their slots, so a shift by summer time moves few.
        let phase = zone.local(grid.origin).rem_euclid(step) - (step - 1) / 2;
        let midnight = (start.div_euclid(DAY) - 2).saturating_mul(DAY);
        Some(Self {
            zone,
            start,
            step,
            slot_start: midnight.saturating_add(phase),
            slot_length: DAY / slots_per_day,
            slots_per_day: slots_per_day as usize,
            slots: History::default(),
            mean: RunningMean::default(),
        })
    }

    /// How many positions a day has.
    pub fn day(&self) -> usize {
        (DAY / self.step) as usize
    }

    /// The slot of a position, which may be in the future.
    pub fn slot(&self, position: usize) -> usize {
        let position = i64::try_from(position).unwrap_or(i64::MAX);
        let time = self.start.saturating_add(self.step.saturating_mul(position));
        (self.zone.local(time).saturating_sub(self.slot_start).max(0) / self.slot_length) as usize
    }

    /// Takes a value. The hour that repeats when summer time ends keeps its first values.
    pub fn add(&mut self, position: usize, value: f64) {
        let (slot, end) = (self.slot(position), self.slots.end());
        if slot >= end {
            self.slots.skip(slot - end, KEPT_DAYS * self.slots_per_day);
            self.mean = RunningMean::default();
            self.slots.push(self.mean.add(value));
        } else if slot + 1 == end {
            self.slots.replace_last(self.mean.add(value));
        }
    }

    /// Frees the slots that forecasts from this position on do not need.
    pub fn forget(&mut self, position: usize) {
        self.slots.forget(self.slot(position).saturating_sub(KEPT_DAYS * self.slots_per_day));
    }
}

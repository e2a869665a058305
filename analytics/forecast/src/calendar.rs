//! The values of the last weeks by local time, for the daily and the weekly season.
//!
//! A series counts its values by *position*, in equal steps of absolute time. Summer time shifts
//! the working day against those steps, so the [`Calendar`] keeps the values a second time, in
//! *slots* of local time. Times and lengths are in nanoseconds.

use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::grid::{DAY, Grid, MINUTE, RunningMean, SECOND};
use crate::history::History;

/// The weekly season is fitted to four weeks. The calendar keeps one day more.
const KEPT_DAYS: usize = 29;

/// The time zone whose days and weeks a series follows. The default is UTC.
#[derive(Clone, Debug)]
pub struct Zone(ZoneRules);

#[derive(Clone, Debug)]
enum ZoneRules {
    Named(TimeZone),
    /// Each pair is a time and the UTC offset in seconds from then on, in time order.
    Offsets(Arc<[(i64, i32)]>),
}

impl Default for Zone {
    fn default() -> Self {
        TimeZone::UTC.into()
    }
}

impl From<TimeZone> for Zone {
    fn from(zone: TimeZone) -> Self {
        Self(ZoneRules::Named(zone))
    }
}

impl Zone {
    /// A zone that is known only by its UTC offsets: each a time in ns, and the offset in seconds
    /// from then on. The earliest also applies before its time.
    pub fn of_offsets(mut offsets: Vec<(i64, i32)>) -> Self {
        offsets.sort_unstable();
        offsets.dedup_by_key(|(_, offset)| *offset);
        Self(ZoneRules::Offsets(offsets.into()))
    }

    /// Adds the UTC offset that applies at `time`.
    fn local_time(&self, time: i64) -> i64 {
        let offset = match &self.0 {
            ZoneRules::Named(zone) => Timestamp::from_second(time.div_euclid(SECOND))
                .map_or(0, |time| zone.to_offset(time).seconds()),
            ZoneRules::Offsets(offsets) => {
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
    last_slot_mean: RunningMean,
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
        let phase = zone.local_time(grid.origin).rem_euclid(step) - (step - 1) / 2;
        // Two days of margin put slot 0 before the first value, whatever the zone's offset.
        let midnight = (start.div_euclid(DAY) - 2).saturating_mul(DAY);
        Some(Self {
            zone,
            start,
            step,
            slot_start: midnight.saturating_add(phase),
            slot_length: DAY / slots_per_day,
            slots_per_day: slots_per_day as usize,
            slots: History::default(),
            last_slot_mean: RunningMean::default(),
        })
    }

    /// How many positions a day has.
    pub fn steps_per_day(&self) -> usize {
        (DAY / self.step) as usize
    }

    /// The slot of a position, which may be in the future.
    pub fn slot(&self, position: usize) -> usize {
        let position = i64::try_from(position).unwrap_or(i64::MAX);
        let time = self.start.saturating_add(self.step.saturating_mul(position));
        (self.zone.local_time(time).saturating_sub(self.slot_start).max(0) / self.slot_length)
            as usize
    }

    /// Takes a value. The hour that repeats when summer time ends keeps its first values.
    pub fn add(&mut self, position: usize, value: f64) {
        let slot = self.slot(position);
        let end = self.slots.end();
        if slot >= end {
            self.slots.skip(slot - end, KEPT_DAYS * self.slots_per_day);
            self.last_slot_mean = RunningMean::default();
            self.slots.push(self.last_slot_mean.add(value));
        } else if slot + 1 == end {
            self.slots.replace_last(self.last_slot_mean.add(value));
        }
    }

    /// Frees the slots that forecasts from this position on do not need.
    pub fn forget(&mut self, position: usize) {
        self.slots.forget(self.slot(position).saturating_sub(KEPT_DAYS * self.slots_per_day));
    }
}

//! Tells the stops that are part of a machine's work, its *habits*, from its outages.
//!
//! Training leaves outages out, but has to learn habits such as nights off. A series and each of
//! its stops are given as ranges of indices into the training examples, which have one entry per
//! row.

use std::ops::Range;

use super::examples::Examples;
use crate::numeric::quantile;

/// A machine that stands still for more of its time does so on purpose.
pub const MAX_STOPPED_SHARE: f64 = 0.35;
/// A machine that stops more often than once in this many rows does so on purpose.
const MIN_ROWS_PER_STOP: usize = 100;
/// Stops are regular if most of their intervals are within this share of the median.
const SCHEDULE_TOLERANCE: f64 = 0.05;
/// It takes this many stops, days or weeks to recognise a schedule.
const MIN_SCHEDULED_STOPS: usize = 3;
/// Shifts repeat each day or each week.
const CALENDAR_HOURS: [usize; 2] = [24, 168];
const HOUR_NS: i64 = 3_600_000_000_000;
/// Stops follow the calendar if this share of their rows is in hours in which the machine stands
/// still for this share of the time.
const CALENDAR_SHARE: f64 = 0.7;

pub fn row_count(periods: &[Range<usize>]) -> usize {
    periods.iter().map(Range::len).sum()
}

/// Whether the stops of a series are part of the machine's work.
pub fn is_habit(examples: &Examples, series: &Range<usize>, stops: &[Range<usize>]) -> bool {
    let rows = series.len();
    let is_long = row_count(stops) as f64 > MAX_STOPPED_SHARE * rows as f64;
    let is_frequent = stops.len() * MIN_ROWS_PER_STOP > rows;
    let is_on_calendar =
        CALENDAR_HOURS.iter().any(|hours| has_fixed_hours(&examples.times, series, stops, *hours));
    is_long || is_frequent || is_on_calendar || is_regular(stops)
}

/// Whether the stops begin at even intervals.
fn is_regular(stops: &[Range<usize>]) -> bool {
    let intervals: Vec<f64> =
        stops.windows(2).map(|pair| (pair[1].start - pair[0].start) as f64).collect();
    let usual = quantile(&intervals, 0.5);
    let on_time =
        intervals.iter().filter(|interval| (*interval - usual).abs() <= SCHEDULE_TOLERANCE * usual);
    stops.len() >= MIN_SCHEDULED_STOPS && 2 * on_time.count() > intervals.len()
}

/// Whether the stops come at the same hours of a cycle of so many hours.
fn has_fixed_hours(
    times: &[i64],
    series: &Range<usize>,
    stops: &[Range<usize>],
    hours: usize,
) -> bool {
    let [first, .., last] = times[series.clone()] else { return false };
    if last.saturating_sub(first) / HOUR_NS < (MIN_SCHEDULED_STOPS * hours) as i64 {
        return false;
    }

    let total = count_by_hour(series.clone().map(|row| times[row]), hours);
    let stopped = count_by_hour(stops.iter().cloned().flatten().map(|row| times[row]), hours);
    let idle_hours = (0..hours).filter(|hour| stopped[*hour] >= CALENDAR_SHARE * total[*hour]);
    let stopped_in_idle_hours: f64 = idle_hours.map(|hour| stopped[hour]).sum();
    stopped_in_idle_hours >= CALENDAR_SHARE * row_count(stops) as f64
}

fn count_by_hour(times: impl Iterator<Item = i64>, hours: usize) -> Vec<f64> {
    let mut counts = vec![0.0; hours];
    for time in times {
        counts[time.div_euclid(HOUR_NS).rem_euclid(hours as i64) as usize] += 1.0;
    }
    counts
}

//! Tells intervals such as `08:00-09:00` from times with an offset west of UTC, which are spelled
//! alike. If the first rows have intervals, the time of each row is the start of its interval.

use super::columns::TimeColumns;
use crate::layout::Layout;

// These are in minutes.
const HOUR: u16 = 60;
const DAY: u16 = 24 * HOUR;

/// The two halves of `08:00-09:00`, in minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ClockInterval {
    start: u16,
    end: u16,
}

impl ClockInterval {
    /// Reads the end of a row's time. A time with seconds or behind ISO 8601's `T` is no interval.
    fn parse(text: &str) -> Option<Self> {
        let (start, end) = text.rsplit(' ').next()?.split_once('-')?;
        Some(Self { start: minutes(start)?, end: minutes(end)? })
    }

    /// Whether the end could be the offset of a zone. Newfoundland, Venezuela and the Marquesas
    /// account for the half hours.
    fn may_have_offset(self) -> bool {
        matches!((self.end / HOUR, self.end % HOUR), (0..=12, 0) | (2..=4 | 9, 30))
    }

    fn length(self) -> u16 {
        (self.end + DAY - self.start) % DAY
    }

    /// An interval that passes midnight may be as long as a night shift.
    fn is_plausible(self) -> bool {
        self.start < self.end || (1..=12 * HOUR).contains(&self.length())
    }

    /// Whether `next` has another end, which an offset rarely has, and either follows this
    /// interval or is just as long.
    fn is_continued_by(self, next: Self) -> bool {
        let is_before = self.start + self.length() <= next.start;
        self.end != next.end && (is_before || self.length() == next.length())
    }
}

/// The minutes since midnight of `08:00`, up to `24:00`.
fn minutes(clock: &str) -> Option<u16> {
    let (hour, minute) = clock.split_once(':')?;
    let hour = u16::from(hour.parse::<u8>().ok()?);
    let minute = u16::from(minute.parse::<u8>().ok()?);
    let minutes = hour * HOUR + minute;
    (minute < HOUR && minutes <= DAY).then_some(minutes)
}

/// A row's time without the end of its interval, if it has one.
pub(super) fn start(text: &str) -> Option<&str> {
    ClockInterval::parse(text)?;
    text.rsplit_once('-').map(|(start, _)| start)
}

/// Takes the starts as the rows' times if the first rows have intervals. If they leave that open,
/// the likelier reading is taken and added to `notes`.
pub(crate) fn settle(
    layout: &Layout,
    columns: TimeColumns,
    notes: &mut Vec<String>,
) -> TimeColumns {
    let texts = columns.texts(layout);
    let Some(example) = texts.iter().find(|text| ClockInterval::parse(text).is_some()) else {
        return columns;
    };
    // A `+` can only be an offset, and then so is a `-`.
    if texts.iter().any(|text| text.contains('+')) {
        return columns;
    }

    let mut distinct: Vec<_> = texts.iter().filter_map(|text| ClockInterval::parse(text)).collect();
    distinct.sort_unstable();
    distinct.dedup();
    if cannot_be_offsets(&distinct) {
        return TimeColumns::IntervalStart(Box::new(columns));
    }
    if !distinct.iter().all(|interval| interval.is_plausible()) {
        return columns;
    }

    // An offset is rare in a column without the date, and rarer still within an hour of every time.
    if columns.indices().len() > 1 && distinct.iter().all(|interval| interval.length() <= HOUR) {
        notes.push(format!(
            "`{example}` is read as an interval, and its start as the time; a pattern such as \
             `--time-format '%Y-%m-%d %H:%M%:z'` reads its end as an offset from UTC"
        ));
        return TimeColumns::IntervalStart(Box::new(columns));
    }
    notes.push(format!(
        "`{example}` is read as a time with an offset from UTC; if it is an interval, a pattern \
         such as `--time-format '%Y-%m-%d %H:%M-*'` takes its start"
    ));
    columns
}

/// Whether sorted, distinct intervals cannot be times with offsets.
fn cannot_be_offsets(intervals: &[ClockInterval]) -> bool {
    // One mistyped offset among many must not turn the others into intervals.
    let without_zone = intervals.iter().filter(|interval| !interval.may_have_offset()).count();
    if without_zone * 4 >= intervals.len() {
        return true;
    }
    intervals.len() > 1
        && intervals.iter().all(|interval| interval.is_plausible())
        && intervals.windows(2).all(|pair| pair[0].is_continued_by(pair[1]))
}

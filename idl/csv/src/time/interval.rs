//! Tells intervals such as `08:00-09:00` from times with an offset west of UTC, which are spelled alike.

use super::columns::TimeColumns;
use crate::layout::Layout;

const HOUR: u16 = 60;
const DAY: u16 = 24 * HOUR;

/// The two halves of `08:00-09:00`, in minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Interval {
    start: u16,
    end: u16,
}

impl Interval {
    /// Reads the end of a row's time. A time with seconds or behind ISO 8601's `T` is no interval.
    fn parse(text: &str) -> Option<Self> {
        let (start, end) = text.rsplit(' ').next()?.split_once('-')?;
        Some(Self { start: minutes(start)?, end: minutes(end)? })
    }

    /// Whether a zone lies this far west. Newfoundland, Venezuela and the Marquesas account for the half hours.
    fn may_have_offset(self) -> bool {
        matches!((self.end / HOUR, self.end % HOUR), (0..=12, 0) | (2..=4 | 9, 30))
    }

    fn length(self) -> u16 {
        (self.end + DAY - self.start) % DAY
    }

    /// One that passes midnight may be as long as a night shift.
    fn is_plausible(self) -> bool {
        self.start < self.end || (1..=12 * HOUR).contains(&self.length())
    }
}

fn minutes(clock: &str) -> Option<u16> {
    let (hour, minute) = clock.split_once(':')?;
    let hour = u16::from(hour.parse::<u8>().ok()?);
    let minute = u16::from(minute.parse::<u8>().ok()?);
    let minutes = hour * HOUR + minute;
    (minute < HOUR && minutes <= DAY).then_some(minutes)
}

/// A row's time without the end of its interval, if it has one.
pub(super) fn start(text: &str) -> Option<&str> {
    Interval::parse(text)?;
    Some(text.rsplit_once('-')?.0)
}

/// Takes the starts as the rows' times if the first rows have intervals, and notes if they leave that open.
pub(crate) fn settle(layout: &Layout, place: TimeColumns, notes: &mut Vec<String>) -> TimeColumns {
    let texts = place.texts(layout);
    let Some(example) = texts.iter().find(|text| Interval::parse(text).is_some()) else {
        return place;
    };
    if texts.iter().any(|text| text.contains('+')) {
        return place;
    }
    let mut distinct: Vec<_> = texts.iter().filter_map(|text| Interval::parse(text)).collect();
    distinct.sort_unstable();
    distinct.dedup();
    if are_certain(&distinct) {
        return TimeColumns::IntervalStart(Box::new(place));
    }
    if !distinct.iter().all(|it| it.is_plausible()) {
        return place;
    }
    // An offset is rare in a column without the date, and rarer still within an hour of every time.
    if place.columns().len() > 1 && distinct.iter().all(|it| it.length() <= HOUR) {
        notes.push(format!(
            "`{example}` is read as an interval, and its start as the time; a pattern such as \
             `--time-format '%Y-%m-%d %H:%M%:z'` reads its end as an offset from UTC"
        ));
        return TimeColumns::IntervalStart(Box::new(place));
    }
    notes.push(format!(
        "`{example}` is read as a time with an offset from UTC; if it is an interval, a pattern such as \
         `--time-format '%Y-%m-%d %H:%M-*'` takes its start"
    ));
    place
}

/// Whether sorted, distinct intervals cannot be times with offsets.
fn are_certain(all: &[Interval]) -> bool {
    // One mistyped offset among many must not turn the others into intervals.
    let without_zone = all.iter().filter(|it| !it.may_have_offset()).count();
    if without_zone * 4 >= all.len() {
        return true;
    }
    let is_regular = |pair: &[Interval]| {
        let is_before = pair[0].start + pair[0].length() <= pair[1].start;
        pair[0].end != pair[1].end && (is_before || pair[0].length() == pair[1].length())
    };
    all.len() > 1 && all.iter().all(|it| it.is_plausible()) && all.windows(2).all(is_regular)
}

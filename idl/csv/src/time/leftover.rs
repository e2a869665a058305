//! Looks for parts of the time among the columns that were not chosen for it. Each is added, reported or refused.

use jiff::civil::Time;

use super::calendar::Part;
use super::columns::{self, TimeColumns};
use super::sample::{self, Content};
use super::{names, parse, parts, zones};
use crate::layout::Layout;
use crate::options::normal;

/// So many rows must be ordered by a column alone before it counts as a part of their time. A latency is called `ms`, too.
const MIN_ORDERED_TIES: usize = 3;

/// Whether the name of a column suggests a part or the zone of a time.
pub fn may_complete_time(name: &str) -> bool {
    names::is_time_of_day(name)
        || parts::part(name).is_some()
        || names::is_period(name)
        || is_meridiem_name(name)
        || zones::is_label(name)
        || zones::mention(name).is_some()
}

fn is_meridiem_name(name: &str) -> bool {
    matches!(normal(name).as_str(), "ampm" | "meridiem" | "meridian")
}

/// Adds the smaller parts that the rows prove to be such, and notes the others.
pub(super) fn complete(
    layout: &Layout,
    mut place: TimeColumns,
    notes: &mut Vec<String>,
) -> TimeColumns {
    while let Some(at) = next_part(layout, &place) {
        let name = layout.label(at);
        let is_noted =
            notes.iter().any(|note| note.starts_with(&format!("column `{name}` is read as")));
        if is_noted {
            break;
        }
        let finer = columns::of(layout, &[place.columns(), vec![at]].concat(), false);
        let Some(finer) = finer.filter(|finer| is_readable(layout, finer)) else {
            notes.push(format!("column `{name}` is read as a value, not as part of the time"));
            break;
        };
        if !orders_ties(layout, &place, at) {
            notes.push(finer.note_on_value(layout, at));
            break;
        }
        notes.push(place.note_on_part(layout, at));
        place = finer;
    }
    note_periods(layout, &place, notes);
    let meridiem = others(layout, &place).find(|at| is_meridiem_name(&layout.names[*at]));
    let with_meridiem = meridiem.map(|at| TimeColumns::Meridiem(Box::new(place.clone()), at));
    // Beside times of 24 hours it says nothing new.
    with_meridiem.filter(|it| is_readable(layout, it)).unwrap_or(place)
}

/// Notes columns that number the periods of a day or an hour. No file says how long they are, or when the first begins.
fn note_periods(layout: &Layout, place: &TimeColumns, notes: &mut Vec<String>) {
    let is_numbered = |cell: &str| cell.contains(|c: char| c.is_ascii_digit());
    for at in others(layout, place).filter(|at| names::is_period(&layout.names[*at])) {
        let name = layout.label(at);
        let is_noted = notes.iter().any(|note| note.starts_with(&format!("column `{name}` ")));
        if is_noted || !layout.cells(at).any(is_numbered) {
            continue;
        }
        let is_missed = match missing_part(layout, place) {
            Some(Part::Hour) => true,
            Some(Part::Minute) => orders_ties(layout, place, at),
            _ => false,
        };
        if is_missed {
            notes.push(format!(
                "column `{name}` is read as a value, not as part of the time; if it counts periods of a day, add a \
                 column `Time` with their starts, or keep them apart with `--tag '{name}'`"
            ));
        }
    }
}

/// Why the file is refused, if its rows would lose a time of day that cannot be read.
pub(super) fn unread_clock(layout: &Layout, place: &TimeColumns) -> Option<String> {
    let clock = others(layout, place).find(|at| names::is_time_of_day(&layout.names[*at]))?;
    let cell = layout.cells(clock).next()?;
    let is_unread = sample::content(layout, clock) == Content::Other
        && cell.contains(|c: char| c.is_ascii_digit());
    if !is_unread || missing_part(layout, place) != Some(Part::Hour) {
        return None;
    }
    let both = TimeColumns::Joined([place.columns(), vec![clock]].concat());
    Some(format!(
        "`{cell}` in column `{}` cannot be read as a time of day; pass {} with a pattern in `--time-format`, or {} \
         for the date alone",
        layout.label(clock),
        both.option(layout),
        place.option(layout)
    ))
}

fn others(layout: &Layout, place: &TimeColumns) -> impl Iterator<Item = usize> + use<> {
    let taken = place.columns();
    (0..layout.names.len()).filter(move |at| !taken.contains(at))
}

/// The largest part that the first rows' times lack. Any fraction of a second counts as nanoseconds.
fn missing_part(layout: &Layout, place: &TimeColumns) -> Option<Part> {
    let texts = place.texts(layout);
    let times: Vec<Time> =
        texts.iter().filter_map(|it| Some(parse::read(it)?.time.unwrap_or_default())).collect();
    if times.is_empty() {
        let are_seconds = texts.iter().all(|it| it.parse::<u32>().is_ok());
        return are_seconds.then_some(Part::Subsecond(1));
    }
    if times.iter().any(|it| it.subsec_nanosecond() != 0) {
        None
    } else if times.iter().any(|it| it.second() != 0) {
        Some(Part::Subsecond(1))
    } else if times.iter().any(|it| it.minute() != 0) {
        Some(Part::Second)
    } else if times.iter().any(|it| it.hour() != 0) {
        Some(Part::Minute)
    } else {
        Some(Part::Hour)
    }
}

/// The rank of a part of a day, from the largest.
fn rank(part: Part) -> Option<u8> {
    match part {
        Part::Hour | Part::Hhmm | Part::Hhmmss => Some(0),
        Part::Minute => Some(1),
        Part::Second => Some(2),
        Part::Subsecond(_) => Some(3),
        _ => None,
    }
}

/// The column that is named after the largest of the parts that the times lack.
fn next_part(layout: &Layout, place: &TimeColumns) -> Option<usize> {
    let has_max = layout.names.iter().any(|name| normal(name).starts_with("max"));
    let mut candidates = Vec::new();
    for at in others(layout, place) {
        let name = &layout.names[at];
        let Some(rank) = parts::part(name).and_then(rank) else { continue };
        let is_minimum = has_max && normal(name) == "min";
        let is_small = |cell: &str| cell.len() <= 9 && sample::count(cell).is_some();
        if !is_minimum && layout.cells(at).next().is_some_and(is_small) {
            candidates.push((rank, at));
        }
    }
    if candidates.is_empty() {
        return None;
    }
    let missing = rank(missing_part(layout, place)?)?;
    candidates.into_iter().filter(|(rank, _)| *rank >= missing).min().map(|(_, at)| at)
}

fn is_readable(layout: &Layout, place: &TimeColumns) -> bool {
    let is_count = matches!(place, TimeColumns::Parts(..));
    is_count
        || place.texts(layout).iter().all(|text| text.is_empty() || parse::read(text).is_some())
}

/// Whether a column rises wherever successive rows share their time.
fn orders_ties(layout: &Layout, place: &TimeColumns, at: usize) -> bool {
    let texts = place.texts(layout);
    let count = |row: usize| layout.rows[row].get(at)?.parse::<u32>().ok();
    let mut ties = (1..texts.len()).filter(|row| texts[row - 1] == texts[*row]);
    ties.clone().count() >= MIN_ORDERED_TIES && ties.all(|row| count(row - 1) < count(row))
}

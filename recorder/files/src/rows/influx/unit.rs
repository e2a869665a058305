//! Finds the unit of timestamps that are plain numbers, which line protocol does not name.
//!
//! A unit is given as its nanoseconds. A number is *plausible* in a unit if it then lies between
//! 1973 and 20 years from now, which holds for at most one unit.

use std::collections::BTreeSet;

use tidewire_csv::CsvError;
use tidewire_csv::epoch::{is_plausible, unit_of};
use tidewire_line::{NANOSECONDS, lines, parse};
use tidewire_points::json::time::unit as by_size;
use tidewire_store::Batch;

use super::EXPORT_HEADER;
use crate::rows::count_unit::CountUnit;

const OWN_UNITS_NOTE: &str =
    "the times have several units, and each is read in its own: `--time-format` overrides this";

/// A time is implausible in the guessed unit, and plausible in another.
#[derive(Debug, thiserror::Error)]
#[error(
    "the time {count} is in {actual}, and those before it are in {guessed}: split the file there, \
     or read all in one unit with `--time-format`"
)]
pub struct UnitChanged {
    count: i64,
    actual: &'static str,
    guessed: &'static str,
}

/// Returns the unit that `--time-format` names, if the option is given.
pub fn requested(option: &str) -> Result<Option<i64>, CsvError> {
    if option.is_empty() {
        return Ok(None);
    }
    let unit = CountUnit::from_symbol(option).ok_or_else(|| CsvError::Option {
        option: "time_format",
        value: option.to_owned(),
        remedy: "these times are numbers: give s, ms, us or ns".to_owned(),
    })?;
    Ok(Some(unit.nanos))
}

pub fn name(unit: i64) -> Option<&'static str> {
    CountUnit::from_nanos(unit).map(|unit| unit.name)
}

/// Returns the unit in which a timestamp is plausible, or else the one that its size suggests.
pub fn likeliest(count: i64) -> i64 {
    unit_of(count).unwrap_or_else(|| by_size(count as f64))
}

/// Whether a file of line protocol begins with a comment that implies nanoseconds.
pub fn declares_nanoseconds(head: &[u8]) -> bool {
    [NANOSECONDS, EXPORT_HEADER].iter().any(|mark| head.starts_with(mark.as_bytes()))
}

/// Guesses the unit from the first whole lines of a file. Returns `None` if each time has its own.
pub fn guess(head: &[u8], notes: &mut Vec<String>) -> Option<i64> {
    let mut units = BTreeSet::new();
    let mut are_plausible = true;
    // 0 is the same in any unit.
    for count in lines(head).filter_map(timestamp).filter(|count| *count != 0) {
        units.insert(likeliest(count));
        are_plausible &= unit_of(count).is_some();
    }

    // The largest numbers decide, and they have the smallest unit.
    let unit = units.first().copied().unwrap_or(1);
    if units.len() <= 1 {
        return Some(unit);
    }
    if are_plausible {
        notes.push(OWN_UNITS_NOTE.to_owned());
        return None;
    }
    notes.push(format!(
        "some times are much smaller than others, and all are read as {}: `--time-format` \
         overrides this",
        name(unit).unwrap_or_default()
    ));
    Some(unit)
}

fn timestamp(line: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(line).ok()?;
    let Ok(Some(point)) = parse(text) else { return None };
    point.timestamp
}

/// Checks the earliest and the latest times of a batch that was read in a guessed unit. Returns a
/// note if they are doubtful.
pub fn check_guess(batch: &Batch, unit: i64, now: i64) -> Result<Option<String>, UnitChanged> {
    let guessed = name(unit).unwrap_or_default();
    let extremes = batch.extents().flat_map(|(_, _, times)| [*times.start(), *times.end()]);
    let mut note = None;
    for time in extremes.filter(|time| !is_plausible(*time)) {
        let count = time / unit;
        if let Some(actual) = unit_of(count).and_then(name) {
            return Err(UnitChanged { count, actual, guessed });
        }
        if time > now {
            note = Some(format!(
                "read as {guessed}, some times are decades in the future: `--time-format` \
                 overrides the unit"
            ));
        }
    }
    Ok(note)
}

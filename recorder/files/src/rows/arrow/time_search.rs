//! Chooses the columns that give the rows of a Parquet or Arrow file their times.
//!
//! A *typed* column, of timestamps or dates, is read directly where that is enough. Everything else
//! is formatted as text and left to the detection of `tidewire-csv`: strings, plain numbers, local
//! times, and times whose *parts* (date, time of day, zone) are in several columns.

use std::path::Path;

use arrow::array::new_null_array;
use arrow::datatypes::DataType;
use tidewire_csv::{Options, epoch, may_complete_time};

use super::plain::NamedArray;
use super::time::{DAY_NS, RowTimes, counts, nanos_per_count};
use crate::rows::count_unit::CountUnit;
use crate::rows::{RowsError, common};

/// If several columns hold times, these names are preferred, in this order.
const TIME_COLUMN_NAMES: [&str; 6] = ["time", "timestamp", "_time", "datetime", "ts", "date"];

/// Times before the end of 1972 may be in another unit.
const SUSPECT_BEFORE_NS: i64 = 3 * 365 * DAY_NS;

/// Finds the time among the columns of the first batch.
pub fn find(path: &Path, arrays: &[NamedArray], options: &Options) -> Result<RowTimes, RowsError> {
    let Some(index) = best_typed_column(arrays, &options.time) else {
        return RowTimes::parsed(path, arrays, options);
    };
    let column = &arrays[index];

    // An untyped column may be more plausible: a count of nanoseconds beside an expiry date.
    let is_certain = !options.time.is_empty() || (is_timestamp(column) && has_usual_name(column));
    if !is_certain
        && let Ok(parsed) = RowTimes::parsed(path, arrays, options)
        && let [other] = parsed.columns()
        && !is_typed(&arrays[*other])
    {
        return Ok(parsed);
    }

    let mut notes = Vec::new();
    if options.time_format.is_empty() && may_have_other_parts(arrays, index) {
        let combined = RowTimes::parsed(path, &blank_unrelated(arrays, index), options)?;
        if combined.columns().contains(&index) {
            if combined.columns().len() > 1 || combined.is_local() {
                return Ok(combined);
            }
            // No part was added. The user should still learn of a column that might have been one.
            notes = combined.choice_notes;
            notes.retain(|note| is_about_omitted_part(note));
        }
    }

    // Local times of a zone are parsed like text.
    if !options.zone.is_empty() && !has_zone(column) {
        let mut options = options.clone();
        if options.time.is_empty() {
            options.time.push(column.name.clone());
        }
        return RowTimes::parsed(path, arrays, &options);
    }
    read_directly(path, arrays, index, options, notes)
}

/// Whether a note names a column that was left out of the time. `tidewire-csv` gives its notes only
/// as text.
fn is_about_omitted_part(note: &str) -> bool {
    note.contains("is read as a value")
}

fn best_typed_column(arrays: &[NamedArray], requested: &[String]) -> Option<usize> {
    match requested {
        [] => {
            let by_name = TIME_COLUMN_NAMES.iter().find_map(|name| {
                arrays
                    .iter()
                    .position(|column| is_typed(column) && column.name.eq_ignore_ascii_case(name))
            });
            // A date alone is the time of a row only if there is nothing better.
            by_name
                .or_else(|| arrays.iter().position(is_timestamp))
                .or_else(|| arrays.iter().position(is_typed))
        }
        [name] => {
            let index = arrays.iter().position(|column| column.name == *name)?;
            is_typed(&arrays[index]).then_some(index)
        }
        _ => None,
    }
}

/// Takes the typed column at `index`, and adds what is doubtful about it to the `notes`.
fn read_directly(
    path: &Path,
    arrays: &[NamedArray],
    index: usize,
    options: &Options,
    mut notes: Vec<String>,
) -> Result<RowTimes, RowsError> {
    let column = &arrays[index];
    if options.time.is_empty() {
        notes.extend(other_times_note(arrays, index));
    }

    let counts = counts(&column.array).map_err(|error| RowsError::file(path, error))?;
    let unit = match CountUnit::from_symbol(&options.time_format) {
        Some(requested) => requested.nanos,
        None => {
            let declared = nanos_per_count(column.array.data_type()).unwrap_or(1);
            let largest = arrow::compute::max(&counts).unwrap_or_default();
            notes.extend(suspect_unit_note(&column.name, largest, declared));
            declared
        }
    };

    let zone = if has_zone(column) {
        "as the file says"
    } else {
        notes.push(common::ASSUMED_UTC.to_owned());
        "UTC"
    };
    let facts = vec![("time", format!("`{}`", column.name)), ("zone", zone.to_owned())];
    Ok(RowTimes::counted(index, unit, facts, notes))
}

fn other_times_note(arrays: &[NamedArray], chosen: usize) -> Option<String> {
    let others =
        arrays.iter().enumerate().filter(|(index, column)| *index != chosen && is_typed(column));
    let names: Vec<String> = others.map(|(_, column)| format!("`{}`", column.name)).collect();
    if names.is_empty() {
        return None;
    }
    Some(format!(
        "there are times in {}, too: `--time` takes the rows' times from another column",
        names.join(", ")
    ))
}

fn suspect_unit_note(name: &str, largest_count: i64, unit: i64) -> Option<String> {
    let last_time = largest_count.checked_mul(unit)?;
    if !(1..SUSPECT_BEFORE_NS).contains(&last_time) {
        return None;
    }
    let remedy = match epoch::unit_of(largest_count).and_then(CountUnit::from_nanos) {
        Some(better) => {
            format!("; `--time-format {}` reads them as times of this century", better.symbol)
        }
        None => String::new(),
    };
    Some(format!("the times of `{name}` lie in 1970 to 1972, as the file says{remedy}"))
}

/// Whether a column of dates or local times may have its time of day or its zone elsewhere.
fn may_have_other_parts(arrays: &[NamedArray], chosen: usize) -> bool {
    if has_zone(&arrays[chosen]) {
        return false;
    }
    arrays.iter().enumerate().any(|(index, column)| {
        let is_plain_time = index == chosen && has_usual_name(column);
        !is_plain_time && may_be_part(column)
    })
}

/// Empties the columns that have nothing to do with the `chosen` time, so that they cannot make the
/// file ambiguous.
fn blank_unrelated(arrays: &[NamedArray], chosen: usize) -> Vec<NamedArray> {
    let mut arrays = arrays.to_vec();
    for (index, column) in arrays.iter_mut().enumerate() {
        if index != chosen && !may_be_part(column) {
            column.array = new_null_array(&DataType::Utf8, column.array.len());
        }
    }
    arrays
}

fn may_be_part(column: &NamedArray) -> bool {
    matches!(column.array.data_type(), DataType::Time32(_) | DataType::Time64(_))
        || may_complete_time(&column.name)
}

fn is_typed(column: &NamedArray) -> bool {
    nanos_per_count(column.array.data_type()).is_some()
}

fn is_timestamp(column: &NamedArray) -> bool {
    matches!(column.array.data_type(), DataType::Timestamp(..))
}

fn has_zone(column: &NamedArray) -> bool {
    matches!(column.array.data_type(), DataType::Timestamp(_, Some(_)))
}

fn has_usual_name(column: &NamedArray) -> bool {
    TIME_COLUMN_NAMES.iter().any(|name| column.name.eq_ignore_ascii_case(name))
}

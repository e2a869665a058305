//! Reads the time of each row of a record batch, from the columns that `time_search` has chosen.
//!
//! Arrow stores timestamps and dates as *counts* of some unit since 1970, which only need scaling.
//! Other columns are formatted as text, and parsed like the cells of a CSV file.

use std::path::Path;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use tidewire_csv::epoch::Spread;
use tidewire_csv::{Options, Reading};

use super::plain::{self, NamedArray, to_strings};
use crate::rows::sink::{Fact, FileColumn};
use crate::rows::{RowsError, common};

/// The format of parsed times is detected from so many rows.
const DETECTION_ROWS: usize = 1000;

const SECOND_NS: i64 = 1_000_000_000;
pub const DAY_NS: i64 = 86_400 * SECOND_NS;

pub struct RowTimes {
    source: TimeSource,
    /// These name the time columns and the zone for the report.
    pub facts: Vec<Fact>,
    /// What was in doubt when the columns were chosen.
    pub choice_notes: Vec<String>,
}

enum TimeSource {
    /// The column counts `unit` nanoseconds. `spread` watches for implausible times.
    Counted { column: usize, unit: i64, spread: Box<Spread> },
    /// The columns are parsed as in CSV. `tags` name the series of a row.
    Parsed { reading: Box<Reading>, columns: Vec<usize>, tags: Vec<usize> },
}

#[derive(Debug, thiserror::Error)]
pub enum RowTimeError {
    #[error("no time in this row")]
    Missing,
    #[error("its time is outside the years 1677 to 2262")]
    OutOfRange,
    /// This has the message of the CSV parser.
    #[error("{0}")]
    Unparsable(String),
}

/// Nanoseconds since the Unix epoch, or why the row is rejected.
type RowTime = Result<i64, RowTimeError>;

impl RowTimes {
    pub fn counted(column: usize, unit: i64, facts: Vec<Fact>, choice_notes: Vec<String>) -> Self {
        let source = TimeSource::Counted { column, unit, spread: Box::default() };
        Self { source, facts, choice_notes }
    }

    /// Lets the CSV detection find the time columns and their format.
    pub fn parsed(
        path: &Path,
        arrays: &[NamedArray],
        options: &Options,
    ) -> Result<Self, RowsError> {
        let rows = first_rows_as_text(arrays).map_err(|error| RowsError::file(path, error))?;
        let reading = Box::new(Reading::of_cells(path, &plain::names(arrays), rows, options)?);
        Ok(Self {
            facts: common::time_facts(reading.facts()).cloned().collect(),
            choice_notes: common::time_guesses(&reading).collect(),
            source: TimeSource::Parsed { columns: reading.time_cells(), tags: Vec::new(), reading },
        })
    }

    /// The indices of the time columns.
    pub fn columns(&self) -> &[usize] {
        match &self.source {
            TimeSource::Counted { column, .. } => std::slice::from_ref(column),
            TimeSource::Parsed { columns, .. } => columns,
        }
    }

    pub fn is_local(&self) -> bool {
        common::has_local_zone(&self.facts)
    }

    /// Names the columns that make a row's series. A local time that comes twice when summer time
    /// ends is resolved within its series.
    pub fn set_tags(&mut self, columns: &[FileColumn]) {
        if self.is_local()
            && let TimeSource::Parsed { reading, tags, .. } = &mut self.source
        {
            for index in (0..columns.len()).filter(|index| columns[*index].is_tag) {
                tags.push(index);
                reading.take_cell_as_tag(index);
            }
        }
    }

    /// Returns what was in doubt, in the choice of the columns and in the rows so far.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = self.choice_notes.clone();
        match &self.source {
            TimeSource::Counted { spread, .. } => notes.extend(spread.note()),
            TimeSource::Parsed { reading, .. } => notes.extend(reading.notes()),
        }
        notes
    }

    pub fn read(&mut self, arrays: &[NamedArray]) -> Result<Vec<RowTime>, ArrowError> {
        match &mut self.source {
            TimeSource::Counted { column, unit, spread } => {
                let counts = counts(&arrays[*column].array)?;
                let mut times = Vec::with_capacity(counts.len());
                for count in &counts {
                    let time = scale_count(count, *unit);
                    if let Ok(time) = time {
                        spread.take(time);
                    }
                    times.push(time);
                }
                Ok(times)
            }
            TimeSource::Parsed { reading, columns, tags } => {
                let needed = columns.iter().chain(&*tags).copied().chain(reading.zone_cell());
                parse_times(reading, arrays, needed)
            }
        }
    }
}

#[inline]
fn scale_count(count: Option<i64>, unit: i64) -> RowTime {
    let Some(count) = count else { return Err(RowTimeError::Missing) };
    count.checked_mul(unit).ok_or(RowTimeError::OutOfRange)
}

/// Only the `needed` columns are formatted. The parser finds the others empty.
fn parse_times(
    reading: &mut Reading,
    arrays: &[NamedArray],
    needed: impl Iterator<Item = usize>,
) -> Result<Vec<RowTime>, ArrowError> {
    let mut texts: Vec<Option<StringArray>> = vec![None; arrays.len()];
    for index in needed {
        texts[index] = Some(to_strings(&arrays[index].array)?);
    }

    let row_count = texts.iter().flatten().next().map_or(0, Array::len);
    let mut times = Vec::with_capacity(row_count);
    for row in 0..row_count {
        let time = reading.time(|index| cell(texts.get(index)?.as_ref()?, row));
        times.push(time.map_err(|error| RowTimeError::Unparsable(error.what)));
    }
    Ok(times)
}

fn first_rows_as_text(arrays: &[NamedArray]) -> Result<Vec<Vec<String>>, ArrowError> {
    let row_count = arrays.first().map_or(0, |column| column.array.len().min(DETECTION_ROWS));
    let mut rows = vec![Vec::new(); row_count];
    for column in arrays {
        let texts = to_strings(&column.array.slice(0, row_count))?;
        for (row, text) in rows.iter_mut().zip(&texts) {
            row.push(text.unwrap_or_default().to_owned());
        }
    }
    Ok(rows)
}

fn cell(column: &StringArray, row: usize) -> Option<&str> {
    column.is_valid(row).then(|| column.value(row))
}

/// Returns the unit of a timestamp or date type, or `None` for any other type.
pub fn nanos_per_count(ty: &DataType) -> Option<i64> {
    Some(match ty {
        DataType::Timestamp(TimeUnit::Second, _) => SECOND_NS,
        DataType::Timestamp(TimeUnit::Millisecond, _) | DataType::Date64 => 1_000_000,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 1_000,
        DataType::Timestamp(TimeUnit::Nanosecond, _) => 1,
        DataType::Date32 => DAY_NS,
        _ => return None,
    })
}

/// Returns the nanoseconds of a timestamp column, or `None` if some time lies beyond what they can
/// count.
pub fn nanoseconds(array: &ArrayRef) -> Result<Option<Int64Array>, ArrowError> {
    let Some(unit) = nanos_per_count(array.data_type()) else { return Ok(None) };
    let counts = counts(array)?;
    // An overflow shows as a further null.
    let times: Int64Array = counts.unary_opt(|count| count.checked_mul(unit));
    Ok((times.null_count() == counts.null_count()).then_some(times))
}

pub fn counts(array: &ArrayRef) -> Result<Int64Array, ArrowError> {
    let array = match array.data_type() {
        DataType::Date32 => cast(array, &DataType::Int32)?,
        _ => array.clone(),
    };
    Ok(cast(&array, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

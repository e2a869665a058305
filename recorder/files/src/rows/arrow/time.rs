//! The time of rows: a timestamp column, or one that is parsed as text.

use std::path::Path;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringArray, new_null_array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use tidewire_csv::epoch::{self, Spread};
use tidewire_csv::{Options, Reading, may_complete_time};

use super::plain::shown;
use crate::rows::RowsError;
use crate::rows::error::Abort;
use crate::rows::sink::Column;

const DETECTION_ROWS: usize = 1000;

/// Preferred if several columns hold times.
const TIME_COLUMN_NAMES: [&str; 6] = ["time", "timestamp", "_time", "datetime", "ts", "date"];

const SECOND: i64 = 1_000_000_000;

/// Times before the end of 1972 may be in another unit.
const SUSPECT_BEFORE_NS: i64 = 3 * 365 * 86_400 * SECOND;

/// How the time of a row is read.
pub struct Times {
    source: TimeSource,
    facts: Vec<(&'static str, String)>,
    notes: Vec<String>,
}

enum TimeSource {
    /// Counts of `unit` nanoseconds since the Unix epoch.
    Counted { column: usize, unit: i64, spread: Box<Spread> },
    /// Parsed as in CSV. `tags` name the series of a row.
    Read { reading: Box<Reading>, columns: Vec<usize>, tags: Vec<usize> },
}

/// Nanoseconds since the Unix epoch, or why there is no time.
type Instant = Result<i64, String>;

impl Times {
    /// Finds the time among the columns of a batch.
    pub fn find(path: &Path, all: &[(String, ArrayRef)], options: &Options) -> Result<Self, Abort> {
        let candidates =
            || all.iter().enumerate().filter(|(_, (_, array))| unit(array.data_type()).is_some());
        let named =
            |wanted: &str| candidates().find(|(_, (name, _))| name.eq_ignore_ascii_case(wanted));
        let found = match &options.time[..] {
            [] => TIME_COLUMN_NAMES.iter().find_map(|name| named(name)).or_else(|| {
                // A date alone is the time of a row only if there is nothing better.
                candidates()
                    .find(|(_, (_, array))| matches!(array.data_type(), DataType::Timestamp(..)))
                    .or_else(|| candidates().next())
            }),
            [one] => all
                .iter()
                .enumerate()
                .find(|(_, (name, _))| name == one)
                .filter(|(_, (_, array))| unit(array.data_type()).is_some()),
            _ => None,
        };
        // A column without a type of time may be more plausible: a count of nanoseconds beside an expiry date.
        let is_certain = |name: &str, ty: &DataType| {
            matches!(ty, DataType::Timestamp(..))
                && TIME_COLUMN_NAMES.iter().any(|known| name.eq_ignore_ascii_case(known))
        };
        if options.time.is_empty()
            && found.is_some_and(|(_, (name, array))| !is_certain(name, array.data_type()))
            && let Ok(other) = Self::read_as_text(path, all, options, None)
            && let [column] = other.columns()
            && unit(all[*column].1.data_type()).is_none()
        {
            return Ok(other);
        }
        let mut notes = Vec::new();
        if let Some((column, _)) = found
            && options.time_format.is_empty()
            && may_be_partial(all, column)
        {
            let whole = Self::read_as_text(path, &parts_only(all, column), options, None)?;
            if whole.columns().contains(&column) {
                if whole.columns().len() > 1 || whole.is_local() {
                    return Ok(whole);
                }
                notes.extend(
                    whole.notes.into_iter().filter(|note| note.contains("is read as a value")),
                );
            }
        }
        // Local times of a zone are parsed like text.
        let is_local = |array: &ArrayRef| {
            !options.zone.is_empty()
                && !matches!(array.data_type(), DataType::Timestamp(_, Some(_)))
        };
        let Some((column, (name, array))) = found.filter(|(_, (_, array))| !is_local(array)) else {
            return Self::read_as_text(path, all, options, found.map(|(_, (name, _))| name));
        };
        let own = unit(array.data_type()).unwrap_or(1);
        let progress = match &*options.time_format {
            "s" => Some(SECOND),
            "ms" => Some(1_000_000),
            "us" => Some(1_000),
            "ns" => Some(1),
            _ => None,
        };
        let unit = progress.unwrap_or(own);
        if options.time.is_empty() && candidates().count() > 1 {
            let others = candidates()
                .filter(|(at, _)| *at != column)
                .map(|(_, (name, _))| format!("`{name}`"));
            notes.push(format!(
                "there are times in {}, too: `--time` takes the rows' times from another column",
                others.collect::<Vec<_>>().join(", ")
            ));
        }
        let counts = counts(array).map_err(|error| RowsError::file(path, error.to_string()))?;
        let largest = arrow::compute::max(&counts).unwrap_or_default();
        if progress.is_none()
            && largest > 0
            && largest.checked_mul(unit).is_some_and(|last| last < SUSPECT_BEFORE_NS)
        {
            // The unit in which the same counts are times of this century.
            let better = [("s", SECOND), ("ms", 1_000_000), ("us", 1_000)];
            let better =
                better.into_iter().find(|(_, unit)| epoch::unit_of(largest) == Some(*unit));
            let remedy = better.map_or(String::new(), |(name, _)| {
                format!("; `--time-format {name}` reads them as times of this century")
            });
            notes.push(format!(
                "the times of `{name}` lie in 1970 to 1972, as the file says{remedy}"
            ));
        }
        let zone = match array.data_type() {
            DataType::Timestamp(_, Some(_)) => "as the file says",
            _ => {
                notes
                    .push("times without a zone are read as UTC; `--zone` sets another".to_owned());
                "UTC"
            }
        };
        let facts = vec![("time", format!("`{name}`")), ("zone", zone.to_owned())];
        Ok(Self {
            source: TimeSource::Counted { column, unit, spread: Box::default() },
            facts,
            notes,
        })
    }

    fn read_as_text(
        path: &Path,
        all: &[(String, ArrayRef)],
        options: &Options,
        named: Option<&String>,
    ) -> Result<Self, Abort> {
        let names: Vec<String> = all.iter().map(|(name, _)| name.clone()).collect();
        let invalid = |error: ArrowError| RowsError::file(path, error.to_string());
        let texts =
            all.iter().map(|(_, array)| shown(&array.slice(0, array.len().min(DETECTION_ROWS))));
        let texts = texts.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
        let cell = |column: &StringArray, row: usize| {
            if column.is_valid(row) { column.value(row).to_owned() } else { String::new() }
        };
        let rows = texts.first().map_or(0, |column| column.len());
        let rows =
            (0..rows).map(|row| texts.iter().map(|column| cell(column, row)).collect()).collect();
        let time = named.map(|name| vec![name.clone()]).filter(|_| options.time.is_empty());
        let options =
            Options { time: time.unwrap_or_else(|| options.time.clone()), ..options.clone() };
        let reading = Reading::of_cells(path, &names, rows, &options)?;
        let facts = reading
            .facts()
            .iter()
            .filter(|(name, _)| matches!(*name, "time" | "zone"))
            .cloned()
            .collect();
        let notes =
            reading.guesses().iter().filter(|note| note.contains("time")).cloned().collect();
        let columns = reading.time_cells();
        Ok(Self {
            source: TimeSource::Read { reading: Box::new(reading), columns, tags: Vec::new() },
            facts,
            notes,
        })
    }

    /// The indices of the time columns.
    pub fn columns(&self) -> &[usize] {
        match &self.source {
            TimeSource::Counted { column, .. } => std::slice::from_ref(column),
            TimeSource::Read { columns, .. } => columns,
        }
    }

    /// How it was found.
    pub fn facts(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.facts.iter().cloned()
    }

    fn is_local(&self) -> bool {
        self.facts.iter().any(|(name, zone)| *name == "zone" && zone != "UTC")
    }

    /// Names the columns that make a row's series: local times are placed for each series.
    pub fn set_tags(&mut self, all: &[Column]) {
        if self.is_local()
            && let TimeSource::Read { reading, tags, .. } = &mut self.source
        {
            tags.extend((0..all.len()).filter(|at| all[*at].is_tag));
            tags.iter().for_each(|at| reading.take_cell_as_tag(*at));
        }
    }

    /// What was in doubt, in the choice of the column and in the rows so far.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        self.notes.iter().cloned().chain(match &self.source {
            TimeSource::Counted { spread, .. } => spread.note().into_iter().collect(),
            TimeSource::Read { reading, .. } => reading.notes(),
        })
    }

    pub fn read(&mut self, all: &[(String, ArrayRef)]) -> Result<Vec<Instant>, ArrowError> {
        let none = || "no time in this row".to_owned();
        match &mut self.source {
            TimeSource::Counted { column, unit, spread } => {
                let counts = counts(&all[*column].1)?;
                let time = |count: Option<i64>| {
                    let far = || "its time is outside the years 1677 to 2262".to_owned();
                    let time = count.ok_or_else(none)?.checked_mul(*unit).ok_or_else(far)?;
                    spread.take(time);
                    Ok(time)
                };
                Ok(counts.iter().map(time).collect())
            }
            TimeSource::Read { reading, columns, tags } => {
                let zone = reading.zone_cell();
                let texts = columns
                    .iter()
                    .chain(&*tags)
                    .chain(&zone)
                    .map(|at| Ok((*at, shown(&all[*at].1)?)));
                let texts = texts.collect::<Result<Vec<(usize, StringArray)>, ArrowError>>()?;
                let rows = texts.first().map_or(0, |(_, column)| column.len());
                let time = |row: usize| {
                    let cell = |at: usize| {
                        let column = texts
                            .iter()
                            .find(|(place, _)| *place == at)
                            .map(|(_, column)| column)?;
                        column.is_valid(row).then(|| column.value(row))
                    };
                    reading.time(cell).map_err(|misfit| misfit.what)
                };
                Ok((0..rows).map(time).collect())
            }
        }
    }
}

/// Whether a column of dates or local times may have its time of day or its zone elsewhere.
fn may_be_partial(all: &[(String, ArrayRef)], column: usize) -> bool {
    if matches!(all[column].1.data_type(), DataType::Timestamp(_, Some(_))) {
        return false;
    }
    all.iter().enumerate().any(|(at, (name, array))| {
        let is_plain_time =
            at == column && TIME_COLUMN_NAMES.iter().any(|it| name.eq_ignore_ascii_case(it));
        !is_plain_time && may_be_part(name, array)
    })
}

fn may_be_part(name: &str, array: &ArrayRef) -> bool {
    matches!(array.data_type(), DataType::Time32(_) | DataType::Time64(_))
        || may_complete_time(name)
}

/// Empties the columns that have nothing to do with the time in `column`, so that they cannot make the file ambiguous.
fn parts_only(all: &[(String, ArrayRef)], column: usize) -> Vec<(String, ArrayRef)> {
    let mut parts = all.to_vec();
    for (at, (name, array)) in parts.iter_mut().enumerate() {
        if at != column && !may_be_part(name, array) {
            *array = new_null_array(&DataType::Utf8, array.len());
        }
    }
    parts
}

/// The unit of a time column, in nanoseconds.
fn unit(ty: &DataType) -> Option<i64> {
    Some(match ty {
        DataType::Timestamp(TimeUnit::Second, _) => SECOND,
        DataType::Timestamp(TimeUnit::Millisecond, _) | DataType::Date64 => 1_000_000,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 1_000,
        DataType::Timestamp(TimeUnit::Nanosecond, _) => 1,
        DataType::Date32 => 86_400 * SECOND,
        _ => return None,
    })
}

/// The nanoseconds of a timestamp column. `None` if some time lies beyond what they can count.
pub fn nanoseconds(array: &ArrayRef) -> Result<Option<Int64Array>, ArrowError> {
    let Some(unit) = unit(array.data_type()) else { return Ok(None) };
    let counts = counts(array)?;
    let times: Int64Array = counts.unary_opt(|count| count.checked_mul(unit));
    Ok((times.null_count() == counts.null_count()).then_some(times))
}

fn counts(array: &ArrayRef) -> Result<Int64Array, ArrowError> {
    let array = match array.data_type() {
        DataType::Date32 => cast(array, &DataType::Int32)?,
        _ => array.clone(),
    };
    Ok(cast(&array, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

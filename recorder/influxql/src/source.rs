//! What the caller provides: databases as tables of columns.
//!
//! A [`Source`] is one consistent view of one database, a [`Table`] one measurement of it. A
//! statement requests only what it needs: some series, some fields, a time range.
//!
//! A *series* has the rows with one combination of tag values. A table delivers them in [`Chunk`]s.
//! Where it knows the statistics of many rows without reading them, it may deliver a [`Summary`] in
//! their place. Rows have *expired* if retention has deleted them, so that only the summaries of a
//! rollup are left.

use std::ops::{ControlFlow, Range, RangeInclusive};

use jiff::tz::TimeZone;

use crate::calendar::{Buckets, Length};
use crate::sketch::Sketch;
use crate::value::{FieldType, Value};

/// The error of any method of a source or table. Its message goes into the result.
pub type SourceError = Box<dyn std::error::Error + Send + Sync>;

/// One consistent view of one database.
pub trait Source: Sync {
    /// The retention policies. Measurements of one name in two policies are two measurements.
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        Ok(vec![Policy::default()])
    }

    /// The names of a policy's measurements, ascending; of the default policy if none is given.
    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError>;

    /// One measurement, if it exists.
    fn table(
        &self,
        policy: Option<&str>,
        measurement: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError>;
}

/// One measurement: series with tags, and rows with a time and fields.
pub trait Table: Sync {
    /// The names of the tags, ascending.
    fn tags(&self) -> &[String];

    /// The fields, ascending by name.
    fn fields(&self) -> &[Field];

    /// Announces that the statement reads only this time range. The executor calls it before any
    /// method about series. A table that has to read to know its series can do so now, and leave
    /// out those without rows in the range.
    fn prepare(&self, _times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        Ok(())
    }

    /// How many series there are. They are numbered from 0.
    fn series(&self) -> usize;

    /// The series that may have rows in the range given to [`Table::prepare`], ascending.
    fn alive(&self) -> Vec<usize> {
        (0..self.series()).collect()
    }

    /// A series' value of a tag, the latter by its index in [`Table::tags`]. Empty if it has none.
    fn tag(&self, series: usize, tag: usize) -> &str;

    /// The series that have this value of a tag, ascending, if the table has an index. Some may
    /// have no rows. Without an index, every series of [`Table::alive`] is checked.
    fn series_with(&self, _tag: usize, _value: &str) -> Option<Vec<usize>> {
        None
    }

    /// Reads rows of some series, one series after the other in any order, and passes them on in
    /// chunks. `Break` skips the rest of the current series only.
    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError>;

    /// Announces a [`Table::scan`] for functions that need every row, so that the table can warn if
    /// the result will miss expired rows.
    fn miss(&self, _scan: &Scan<'_>) -> Result<(), SourceError> {
        Ok(())
    }

    /// Scans for functions that can use summaries. A summary may replace rows if `together` says
    /// that their time range lies in one window. Where rows have expired, it may replace any.
    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        _together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.scan(scan, &mut |series, chunk| take(series, Piece::Rows(chunk)))
    }

    /// [`Table::scan_summed`] with the windows as a value, which a table can send to another
    /// process.
    fn scan_windows(
        &self,
        scan: &Scan<'_>,
        windows: &Windows,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        match windows {
            Windows::None => self.scan_summed(scan, &|_| false, take),
            Windows::One | Windows::Extremes => self.scan_summed(scan, &|_| true, take),
            Windows::Every { length, offset, zone } => {
                let buckets = Buckets::new(Length::Nanoseconds(*length), *offset, zone.clone());
                let is_in_one_window = |times: &RangeInclusive<i64>| {
                    let (_, window_end) = buckets.around(*times.start());
                    *times.end() < window_end
                };
                self.scan_summed(scan, &is_in_one_window, take)
            }
        }
    }

    /// The summary of a field in a range, without reading its rows. `None` if there is none, or a
    /// scan is as fast.
    fn summary(
        &self,
        _series: usize,
        _field: usize,
        _times: &RangeInclusive<i64>,
    ) -> Option<Summary> {
        None
    }
}

/// The time windows within which a summary may replace rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Windows {
    /// Rows are needed wherever they exist.
    None,
    /// One window covers all time.
    One,
    /// One window covers all time, and the consumer requests the rows of each summary that may have
    /// the minimum or the maximum. With any other windows it requests none.
    Extremes,
    /// The windows of `GROUP BY time(length, offset)`, in nanoseconds.
    Every { length: i64, offset: i64, zone: Option<TimeZone> },
}

/// Receives the number of a series and some of its rows.
pub type Take<'a> = dyn FnMut(usize, &Chunk<'_>) -> ControlFlow<()> + 'a;

/// Receives the number of a series and a piece of it. After rows, `Break` means the same as for
/// [`Take`]; after a summary it requests the rows that the summary stands for.
pub type TakePiece<'a> = dyn FnMut(usize, Piece<'_>) -> ControlFlow<()> + 'a;

/// Some rows of one series, or their summaries.
#[derive(Clone, Copy, Debug)]
pub enum Piece<'a> {
    Rows(&'a Chunk<'a>),
    /// One summary for each of [`Scan::fields`]. [`Summary::first`] and [`Summary::last`] are used
    /// only with [`Windows::None`]. The time of a value may be earlier than that of its row.
    Summaries(&'a [Summary]),
}

/// The name and the type of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Unique in its table. A tag may have the same name.
    pub name: String,
    pub kind: FieldType,
}

impl Field {
    pub fn new(name: impl Into<String>, kind: FieldType) -> Self {
        Self { name: name.into(), kind }
    }
}

/// What a statement wants to read of a table.
#[derive(Clone, Debug)]
pub struct Scan<'a> {
    /// Numbers of series, ascending.
    pub series: &'a [usize],
    /// Indices into [`Table::fields`]. [`Chunk::columns`] has the same order.
    pub fields: &'a [usize],
    /// In nanoseconds since the Unix epoch.
    pub times: RangeInclusive<i64>,
    /// The latest chunk of a series comes first. The rows of a chunk are ascending all the same.
    pub newest_first: bool,
    /// A hint: this many rows of each series are enough, counting those with a value in some field.
    /// More are allowed.
    pub enough: Option<usize>,
    /// Whether summaries need a [`Summary::sketch`].
    pub sketches: bool,
}

/// Rows of one series: columns of the same length. Rows without any value are allowed.
#[derive(Clone, Copy, Debug)]
pub struct Chunk<'a> {
    /// Nanoseconds since the Unix epoch, ascending. Only events share a time, and are then in order
    /// of arrival.
    pub times: &'a [i64],
    /// One for each of [`Scan::fields`].
    pub columns: &'a [Column<'a>],
}

/// The values of one field in a chunk.
#[derive(Clone, Copy, Debug)]
pub struct Column<'a> {
    /// The values, in the field's type.
    pub cells: Cells<'a>,
    /// Which rows have a value. `None`: all of them.
    pub valid: Option<&'a [bool]>,
}

/// The values of a column, one for each row. Those of rows without a value are arbitrary.
#[derive(Clone, Copy, Debug)]
pub enum Cells<'a> {
    /// No row has a value.
    Nothing,
    /// Floats. NaN counts as null.
    Float(&'a [f64]),
    Integer(&'a [i64]),
    Unsigned(&'a [u64]),
    String(&'a [&'a str]),
    Boolean(&'a [bool]),
}

/// Statistics of a field of a series in a time range, as [`Table::summary`] returns them.
#[derive(Clone, Debug, PartialEq)]
pub struct Summary {
    /// The number of values. If it is 0, the rest is meaningless.
    pub count: u64,
    /// Their sum; [`Value::Null`] if they are not numbers.
    pub sum: Value,
    /// The minimum and its time; the earliest of equal ones.
    pub min: (i64, Value),
    /// The maximum and its time; the earliest of equal ones.
    pub max: (i64, Value),
    /// The first one and its time.
    pub first: (i64, Value),
    /// The last one and its time.
    pub last: (i64, Value),
    /// The quantile sketch, if [`Scan::sketches`] requests it.
    pub sketch: Option<Sketch>,
}

/// A retention policy, for `SHOW RETENTION POLICIES`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub name: String,
    /// The retention period in nanoseconds; 0 is unlimited.
    pub duration: i64,
    /// How much time one shard holds, in nanoseconds.
    pub shard_duration: i64,
    /// Whether measurements without a policy are in this one.
    pub default: bool,
    /// Whether it holds rollups of other policies. Their fields are listed only if it is named.
    pub rollup: bool,
}

impl Default for Policy {
    /// InfluxDB's own: `autogen`, which keeps everything.
    fn default() -> Self {
        let week = 7 * 24 * 3600 * 1_000_000_000;
        Self {
            name: "autogen".into(),
            duration: 0,
            shard_duration: week,
            default: true,
            rollup: false,
        }
    }
}

impl Column<'_> {
    /// Whether a row has a value.
    pub fn has(&self, row: usize) -> bool {
        self.valid.is_none_or(|valid| valid[row])
            && match self.cells {
                Cells::Nothing => false,
                Cells::Float(cells) => !cells[row].is_nan(),
                _ => true,
            }
    }

    /// How many rows of a range have a value.
    pub(crate) fn count(&self, range: Range<usize>) -> usize {
        match (self.cells, self.valid) {
            (Cells::Nothing, _) => 0,
            (Cells::Float(cells), None) if !contains_nan(&cells[range.clone()]) => range.len(),
            (Cells::Float(cells), None) => {
                cells[range].iter().filter(|cell| !cell.is_nan()).count()
            }
            (Cells::Float(cells), Some(valid)) => {
                let cells = cells[range.clone()].iter().zip(&valid[range]);
                cells.map(|(cell, valid)| usize::from(*valid && !cell.is_nan())).sum()
            }
            (_, None) => range.len(),
            (_, Some(valid)) => valid[range].iter().map(|valid| usize::from(*valid)).sum(),
        }
    }

    /// The value of a row, or null if it has none.
    #[doc(hidden)]
    pub fn get(&self, row: usize) -> Value {
        if !self.has(row) {
            return Value::Null;
        }
        match self.cells {
            Cells::Nothing => Value::Null,
            Cells::Float(cells) => Value::Float(cells[row]),
            Cells::Integer(cells) => Value::Integer(cells[row]),
            Cells::Unsigned(cells) => Value::Unsigned(cells[row]),
            Cells::String(cells) => Value::Text(cells[row].into()),
            Cells::Boolean(cells) => Value::Boolean(cells[row]),
        }
    }
}

#[inline]
fn contains_nan(cells: &[f64]) -> bool {
    // Without the early exit of `any`, the loop is vectorised.
    cells.iter().fold(false, |has_nan, cell| has_nan | cell.is_nan())
}

//! The messages in which a worker sends the rows and summaries of series to an InfluxQL query.
//!
//! InfluxQL's own types borrow their data, so each has an owned twin here, with conversions both
//! ways. A *page* has the next *pieces* of one series, and a piece is either some rows or the
//! summaries that replace them. The order of fields and variants is part of the protocol.

use std::ops::{ControlFlow, Range};

use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tidewire_influxql::{
    Cells, Chunk, Column, FieldType, Piece, Scan, Sketch, SourceError, Summary, TakePiece, Value,
    Windows,
};

/// A [`Scan`] without its series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PageRequest {
    pub fields: Vec<usize>,
    pub times: (i64, i64),
    pub newest_first: bool,
    /// A page has at most this many rows of a series. `usize::MAX` means no limit.
    pub rows: usize,
    pub sketches: bool,
    /// `None` if summaries cannot replace rows.
    pub windows: Option<PageWindows>,
}

/// [`Windows`], with the name of the time zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PageWindows {
    None,
    One,
    Extremes,
    Every { length: i64, offset: i64, zone: Option<String> },
}

/// The next pieces of one series, in the order of the scan.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SeriesPage {
    pub pieces: Vec<PagePiece>,
    /// The time range that remains to be read.
    pub rest: Option<(i64, i64)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PagePiece {
    /// The times of at least one row, and a column for each field.
    Rows(Vec<i64>, Vec<PageColumn>),
    Summaries(Vec<PageSummary>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PageColumn {
    cells: PageCells,
    valid: Option<Vec<bool>>,
}

#[derive(Debug, Serialize, Deserialize)]
enum PageCells {
    Nothing,
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Unsigned(Vec<u64>),
    String(Vec<String>),
    Boolean(Vec<bool>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PageSummary {
    count: u64,
    sum: PageValue,
    /// The minimum, the maximum, the first and the last value, with their times.
    points: [(i64, PageValue); 4],
    /// The sketch for percentiles as text, with its minimum and maximum.
    sketch: Option<(String, f64, f64)>,
}

#[derive(Debug, Serialize, Deserialize)]
enum PageValue {
    Null,
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    Text(String),
}

impl PageRequest {
    pub fn scan<'a>(&'a self, series: &'a [usize]) -> Scan<'a> {
        Scan {
            series,
            fields: &self.fields,
            times: self.times.0..=self.times.1,
            newest_first: self.newest_first,
            enough: (self.rows != usize::MAX).then_some(self.rows),
            sketches: self.sketches,
        }
    }
}

impl SeriesPage {
    pub(super) fn bytes(&self) -> usize {
        self.pieces.iter().map(PagePiece::bytes).sum()
    }
}

impl PageWindows {
    pub fn of(windows: &Windows) -> Self {
        match windows {
            Windows::None => Self::None,
            Windows::One => Self::One,
            Windows::Extremes => Self::Extremes,
            Windows::Every { length, offset, zone } => {
                let zone = match zone.as_ref().map(TimeZone::iana_name) {
                    None => None,
                    Some(Some(name)) => Some(name.to_owned()),
                    // A zone without a name cannot be sent. Rows are right for any windows.
                    Some(None) => return Self::None,
                };
                Self::Every { length: *length, offset: *offset, zone }
            }
        }
    }

    pub fn windows(&self) -> Result<Windows, SourceError> {
        Ok(match self {
            Self::None => Windows::None,
            Self::One => Windows::One,
            Self::Extremes => Windows::Extremes,
            Self::Every { length, offset, zone } => {
                let zone = zone.as_deref().map(TimeZone::get).transpose()?;
                Windows::Every { length: *length, offset: *offset, zone }
            }
        })
    }
}

/// A group's rollup may have integers in a field that another group has widened to floats. So
/// values are converted to `kinds`.
impl PagePiece {
    pub fn of_rows(chunk: &Chunk<'_>, rows: Range<usize>, kinds: &[FieldType]) -> Self {
        let columns = chunk.columns.iter().zip(kinds);
        let columns =
            columns.map(|(column, kind)| PageColumn::new(column, rows.clone(), *kind)).collect();
        Self::Rows(chunk.times[rows].to_vec(), columns)
    }

    pub fn of_summaries(summaries: &[Summary], kinds: &[FieldType]) -> Self {
        let summaries = summaries.iter().zip(kinds);
        Self::Summaries(summaries.map(|(summary, kind)| PageSummary::new(summary, *kind)).collect())
    }

    /// The piece's approximate size in memory.
    pub fn bytes(&self) -> usize {
        let text_bytes = |column: &PageColumn| match &column.cells {
            PageCells::String(texts) => texts.iter().map(String::len).sum(),
            _ => 0,
        };
        match self {
            Self::Rows(times, columns) => {
                let cells = times.len() * (1 + columns.len());
                cells * size_of::<i64>() + columns.iter().map(text_bytes).sum::<usize>()
            }
            Self::Summaries(summaries) => size_of_val(&summaries[..]),
        }
    }

    /// The times of the piece's rows. Summaries count as one row, at the time of a minimum.
    pub(super) fn times(&self) -> &[i64] {
        match self {
            Self::Rows(times, _) => times,
            Self::Summaries(summaries) => {
                let Some(first) = summaries.first() else { return &[i64::MIN] };
                let [(time_of_min, _), ..] = &first.points;
                std::slice::from_ref(time_of_min)
            }
        }
    }

    /// Passes on some of [`Self::times`]. `Break` means that the consumer is done with the series.
    pub(super) fn emit(
        &self,
        series: usize,
        rows: Range<usize>,
        take: &mut TakePiece<'_>,
    ) -> ControlFlow<()> {
        match self {
            Self::Rows(times, columns) => {
                let texts: Vec<Vec<&str>> =
                    columns.iter().map(|column| column.texts(rows.clone())).collect();
                let columns = columns
                    .iter()
                    .zip(&texts)
                    .map(|(column, texts)| column.slice(rows.clone(), texts));
                let columns: Vec<Column<'_>> = columns.collect();
                take(series, Piece::Rows(&Chunk { times: &times[rows], columns: &columns }))
            }
            Self::Summaries(summaries) => {
                let summaries: Vec<Summary> = summaries.iter().map(PageSummary::summary).collect();
                // A request for the rows is ignored. The worker has sent them wherever the consumer
                // can need them: see `Windows::Extremes`.
                let _ = take(series, Piece::Summaries(&summaries));
                ControlFlow::Continue(())
            }
        }
    }
}

impl PageColumn {
    fn new(column: &Column<'_>, rows: Range<usize>, kind: FieldType) -> Self {
        let valid = column.valid.map(|valid| valid[rows.clone()].to_vec());
        let cells = match (column.cells, kind) {
            (Cells::Nothing, _) => PageCells::Nothing,
            (Cells::Integer(values), FieldType::Float) => {
                PageCells::Float(values[rows].iter().map(|value| *value as f64).collect())
            }
            (Cells::Unsigned(values), FieldType::Float) => {
                PageCells::Float(values[rows].iter().map(|value| *value as f64).collect())
            }
            (Cells::Float(values), _) => PageCells::Float(values[rows].to_vec()),
            (Cells::Integer(values), _) => PageCells::Integer(values[rows].to_vec()),
            (Cells::Unsigned(values), _) => PageCells::Unsigned(values[rows].to_vec()),
            (Cells::Boolean(values), _) => PageCells::Boolean(values[rows].to_vec()),
            (Cells::String(values), _) => {
                PageCells::String(values[rows].iter().map(|text| (*text).to_owned()).collect())
            }
        };

        Self { cells, valid }
    }

    fn texts(&self, rows: Range<usize>) -> Vec<&str> {
        match &self.cells {
            PageCells::String(texts) => texts[rows].iter().map(String::as_str).collect(),
            _ => Vec::new(),
        }
    }

    fn slice<'a>(&'a self, rows: Range<usize>, texts: &'a [&'a str]) -> Column<'a> {
        let valid = self.valid.as_ref().map(|valid| &valid[rows.clone()]);
        let cells = match &self.cells {
            PageCells::Nothing => Cells::Nothing,
            PageCells::Float(values) => Cells::Float(&values[rows]),
            PageCells::Integer(values) => Cells::Integer(&values[rows]),
            PageCells::Unsigned(values) => Cells::Unsigned(&values[rows]),
            PageCells::Boolean(values) => Cells::Boolean(&values[rows]),
            PageCells::String(_) => Cells::String(texts),
        };
        Column { cells, valid }
    }
}

impl PageSummary {
    fn new(summary: &Summary, kind: FieldType) -> Self {
        let points = [&summary.min, &summary.max, &summary.first, &summary.last];
        let sketch = summary.sketch.as_ref().map(|sketch| {
            let (min, max) = sketch.ends().unwrap_or_default();
            (sketch.to_string(), min, max)
        });
        Self {
            count: summary.count,
            sum: PageValue::of(&summary.sum, kind),
            points: points.map(|(time, value)| (*time, PageValue::of(value, kind))),
            sketch,
        }
    }

    fn summary(&self) -> Summary {
        let [min, max, first, last] =
            self.points.each_ref().map(|(time, value)| (*time, value.to_value()));
        let sketch = self.sketch.as_ref().and_then(|(text, min, max)| {
            let mut sketch = Sketch::default();
            sketch.merge_text(text, *min, *max).then_some(sketch)
        });
        Summary { count: self.count, sum: self.sum.to_value(), min, max, first, last, sketch }
    }
}

impl PageValue {
    fn of(value: &Value, kind: FieldType) -> Self {
        if kind == FieldType::Float
            && let Some(number) = value.as_f64()
        {
            return Self::Float(number);
        }
        match value {
            Value::Null => Self::Null,
            Value::Float(value) => Self::Float(*value),
            Value::Integer(value) | Value::Time(value) => Self::Integer(*value),
            Value::Unsigned(value) => Self::Unsigned(*value),
            Value::Boolean(value) => Self::Boolean(*value),
            Value::Text(value) => Self::Text(value.to_string()),
        }
    }

    fn to_value(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Float(value) => Value::Float(*value),
            Self::Integer(value) => Value::Integer(*value),
            Self::Unsigned(value) => Value::Unsigned(*value),
            Self::Boolean(value) => Value::Boolean(*value),
            Self::Text(value) => value.as_str().into(),
        }
    }
}

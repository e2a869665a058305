//! Rows and summaries of series as values that can be sent.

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
    /// A page has at most this many rows of a series.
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
    /// At least one row.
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
    /// As text, with its minimum and maximum.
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
            Windows::Every { length, offset, zone } => match zone.as_ref().map(TimeZone::iana_name)
            {
                // Rows are right for any windows.
                Some(None) => Self::None,
                zone => {
                    let zone = zone.flatten().map(str::to_owned);
                    Self::Every { length: *length, offset: *offset, zone }
                }
            },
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

/// A group's rollup may have integers in a field that another group has widened to floats. So values are converted to `kinds`.
impl PagePiece {
    pub fn of_rows(chunk: &Chunk<'_>, rows: Range<usize>, kinds: &[FieldType]) -> Self {
        let column = |(column, kind): (&Column<'_>, &FieldType)| {
            let rows = rows.clone();
            let valid = column.valid.map(|valid| valid[rows.clone()].to_vec());
            let cells = match (column.cells, kind) {
                (Cells::Nothing, _) => PageCells::Nothing,
                (Cells::Integer(it), FieldType::Float) => {
                    PageCells::Float(it[rows].iter().map(|it| *it as f64).collect())
                }
                (Cells::Unsigned(it), FieldType::Float) => {
                    PageCells::Float(it[rows].iter().map(|it| *it as f64).collect())
                }
                (Cells::Float(it), _) => PageCells::Float(it[rows].to_vec()),
                (Cells::Integer(it), _) => PageCells::Integer(it[rows].to_vec()),
                (Cells::Unsigned(it), _) => PageCells::Unsigned(it[rows].to_vec()),
                (Cells::Boolean(it), _) => PageCells::Boolean(it[rows].to_vec()),
                (Cells::String(it), _) => {
                    PageCells::String(it[rows].iter().map(|it| (*it).to_owned()).collect())
                }
            };
            PageColumn { cells, valid }
        };
        let columns = chunk.columns.iter().zip(kinds).map(column).collect();
        Self::Rows(chunk.times[rows].to_vec(), columns)
    }

    pub fn of_summaries(summaries: &[Summary], kinds: &[FieldType]) -> Self {
        let summary = |(it, kind): (&Summary, &FieldType)| PageSummary {
            count: it.count,
            sum: PageValue::of(&it.sum, *kind),
            points: [&it.min, &it.max, &it.first, &it.last]
                .map(|(time, value)| (*time, PageValue::of(value, *kind))),
            sketch: it.sketch.as_ref().map(|sketch| {
                let (min, max) = sketch.ends().unwrap_or_default();
                (sketch.to_string(), min, max)
            }),
        };
        Self::Summaries(summaries.iter().zip(kinds).map(summary).collect())
    }

    /// Its approximate size.
    pub fn bytes(&self) -> usize {
        let texts = |column: &PageColumn| match &column.cells {
            PageCells::String(texts) => texts.iter().map(String::len).sum(),
            _ => 0,
        };
        match self {
            Self::Rows(times, columns) => {
                8 * times.len() * (1 + columns.len()) + columns.iter().map(texts).sum::<usize>()
            }
            Self::Summaries(all) => size_of_val(&all[..]),
        }
    }

    /// The times of its rows. Summaries count as one row.
    pub(super) fn times(&self) -> &[i64] {
        match self {
            Self::Rows(times, _) => times,
            Self::Summaries(all) => {
                std::slice::from_ref(all.first().map_or(&i64::MIN, |it| &it.points[0].0))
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
                    columns.iter().map(|it| it.texts(rows.clone())).collect();
                let columns =
                    columns.iter().zip(&texts).map(|(it, texts)| it.slice(rows.clone(), texts));
                let columns: Vec<Column<'_>> = columns.collect();
                take(series, Piece::Rows(&Chunk { times: &times[rows], columns: &columns }))
            }
            Self::Summaries(all) => {
                let all: Vec<Summary> = all.iter().map(PageSummary::summary).collect();
                // The worker has sent the rows wherever the consumer can need them: see `Windows::Extremes`.
                let _ = take(series, Piece::Summaries(&all));
                ControlFlow::Continue(())
            }
        }
    }
}

impl PageColumn {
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
            PageCells::Float(it) => Cells::Float(&it[rows]),
            PageCells::Integer(it) => Cells::Integer(&it[rows]),
            PageCells::Unsigned(it) => Cells::Unsigned(&it[rows]),
            PageCells::Boolean(it) => Cells::Boolean(&it[rows]),
            PageCells::String(_) => Cells::String(texts),
        };
        Column { cells, valid }
    }
}

impl PageSummary {
    fn summary(&self) -> Summary {
        let [min, max, first, last] = self.points.each_ref().map(|(time, it)| (*time, it.value()));
        let sketch = self.sketch.as_ref().and_then(|(text, min, max)| {
            let mut sketch = Sketch::default();
            sketch.merge_text(text, *min, *max).then_some(sketch)
        });
        Summary { count: self.count, sum: self.sum.value(), min, max, first, last, sketch }
    }
}

impl PageValue {
    fn of(value: &Value, kind: FieldType) -> Self {
        match (value, value.as_f64().filter(|_| kind == FieldType::Float)) {
            (_, Some(it)) | (&Value::Float(it), _) => Self::Float(it),
            (Value::Integer(it) | Value::Time(it), _) => Self::Integer(*it),
            (Value::Unsigned(it), _) => Self::Unsigned(*it),
            (Value::Boolean(it), _) => Self::Boolean(*it),
            (Value::Text(it), _) => Self::Text(it.to_string()),
            (Value::Null, _) => Self::Null,
        }
    }

    fn value(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Float(it) => Value::Float(*it),
            Self::Integer(it) => Value::Integer(*it),
            Self::Unsigned(it) => Value::Unsigned(*it),
            Self::Boolean(it) => Value::Boolean(*it),
            Self::Text(it) => it.as_str().into(),
        }
    }
}

//! Reads the table of one rollup by series, and turns its rows into InfluxQL summaries.
//!
//! A row stands for one window of one series. For a field `x` of the raw rows it has the columns
//! `count_x`, `sum_x` and so on, which are the *parts* of that field's summary.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range};

use tidewire_influxql::{
    Cells, Chunk, Column, Field, Piece, Scan, SourceError, Summary, Table, TakePiece, Value,
};
use tidewire_store::rollups::Coverage;

use super::window::{count_of, sketch_of, window_at};

/// The prefixes of the parts. The last three are needed only for expired rows.
const PARTS: [&str; 7] = ["count", "sum", "min", "max", "first", "last", "sketch"];

/// The index of each of a field's [`PARTS`] among the rollup's fields, if it is there.
type PartColumns = [Option<usize>; PARTS.len()];

/// How many of the leading [`PARTS`] are read.
#[derive(Clone, Copy)]
pub(super) enum SummaryDetail {
    Basic = 4,
    WithFirstAndLast = 6,
    WithSketch = 7,
}

pub(super) struct RollupReader {
    pub(super) coverage: Coverage,
    pub(super) table: Box<dyn Table + Send>,
    /// The parts of each field of the raw rows.
    parts: Vec<PartColumns>,
}

/// One row of a rollup.
pub(super) struct StoredWindow {
    /// The times of its raw rows: a window, or a part of one within which the owners of the rows
    /// changed.
    pub(super) times: Range<i64>,
    /// The time at which it counts in a scan.
    pub(super) counts_at: i64,
    /// A summary for each field of the scan.
    pub(super) summaries: Vec<Summary>,
}

impl RollupReader {
    pub(super) fn new(
        coverage: Coverage,
        table: Box<dyn Table + Send>,
        raw_fields: &[Field],
    ) -> Self {
        let parts = find_parts(raw_fields, table.fields());
        Self { coverage, table, parts }
    }

    /// Reads the rows of a series within some whole windows, for the fields of a scan.
    pub(super) fn windows(
        &self,
        series: usize,
        scan: &Scan<'_>,
        windows: &Range<i64>,
        detail: SummaryDetail,
    ) -> Result<Vec<StoredWindow>, SourceError> {
        let last_time = *scan.times.end();
        let mut parts: Vec<PartColumns> =
            scan.fields.iter().map(|field| self.parts[*field]).collect();
        for parts in &mut parts {
            parts[detail as usize..].fill(None);
        }
        let rollup_fields: Vec<usize> = parts.iter().flatten().flatten().copied().collect();
        let series = [series];
        let scan = Scan {
            series: &series,
            fields: &rollup_fields,
            times: windows.start..=windows.end - 1,
            newest_first: false,
            enough: None,
            sketches: false,
        };

        let mut found: Vec<StoredWindow> = Vec::new();
        self.table.scan(&scan, &mut |_, chunk| {
            for (row, time) in chunk.times.iter().enumerate() {
                // A window counts as a whole if it begins in the scan, even if a part of it begins
                // later.
                let counts_at = last_time.min(*time);
                let mut cells = chunk.columns.iter().map(|column| column.get(row));
                let summaries =
                    parts.iter().map(|parts| read_summary(parts, &mut cells, counts_at)).collect();

                // If a window is stored in several rows, each ends where the next one begins.
                if let Some(previous) = found.last_mut() {
                    previous.times.end = previous.times.end.min(*time);
                }
                found.push(StoredWindow {
                    times: *time..window_at(*time, self.coverage.every).end,
                    counts_at,
                    summaries,
                });
            }
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }
}

/// Makes the summary of one field. It takes one of `cells` for each part that was read.
fn read_summary(
    parts: &PartColumns,
    cells: &mut impl Iterator<Item = Value>,
    time: i64,
) -> Summary {
    let [count, sum, min, max, first, last, sketch] = parts.map(|part| match part {
        Some(_) => cells.next().unwrap_or(Value::Null),
        None => Value::Null,
    });
    Summary {
        count: count_of(&count),
        sum,
        sketch: sketch_of(&sketch, &min, &max),
        min: (time, min),
        max: (time, max),
        first: (time, first),
        last: (time, last),
    }
}

/// For each field of the raw rows, the indices of its parts among the fields of a rollup.
fn find_parts(raw_fields: &[Field], rollup_fields: &[Field]) -> Vec<PartColumns> {
    let positions: HashMap<&str, usize> =
        rollup_fields.iter().enumerate().map(|(index, field)| (&*field.name, index)).collect();
    let parts_of = |field: &Field| {
        PARTS.map(|part| positions.get(format!("{part}_{}", field.name).as_str()).copied())
    };
    raw_fields.iter().map(parts_of).collect()
}

/// Pairs each of some series with its values of the tags `names`. A tag that it lacks is empty.
pub(super) fn tagged<'t>(
    table: &'t dyn Table,
    series: Vec<usize>,
    names: &[String],
) -> impl Iterator<Item = (Vec<String>, usize)> + 't {
    let position = |name| table.tags().iter().position(|tag| tag == name);
    let positions: Vec<Option<usize>> = names.iter().map(position).collect();
    series.into_iter().map(move |series| {
        let tag =
            |position: &Option<usize>| position.map_or("", |tag| table.tag(series, tag)).to_owned();
        (positions.iter().map(tag).collect(), series)
    })
}

/// Passes on two rows in place of a window's expired ones: its minimum and its maximum. The scan
/// goes on whatever the consumer answers.
pub(super) fn emit_extremes(
    series: usize,
    time: i64,
    summaries: &[Summary],
    take: &mut TakePiece<'_>,
) {
    let extremes: Vec<_> = summaries.iter().map(MinAndMax::of).collect();
    let columns: Vec<_> = extremes.iter().map(MinAndMax::column).collect();
    let _ = take(series, Piece::Rows(&Chunk { times: &[time, time + 1], columns: &columns }));
}

/// Owns the two cells that a [`Column`] borrows.
enum MinAndMax {
    Float([f64; 2]),
    Integer([i64; 2]),
    Unsigned([u64; 2]),
    Nothing,
}

impl MinAndMax {
    fn of(Summary { min: (_, min), max: (_, max), .. }: &Summary) -> Self {
        match (min, max) {
            (Value::Float(min), Value::Float(max)) => Self::Float([*min, *max]),
            (Value::Integer(min), Value::Integer(max)) => Self::Integer([*min, *max]),
            (Value::Unsigned(min), Value::Unsigned(max)) => Self::Unsigned([*min, *max]),
            _ => Self::Nothing,
        }
    }

    fn column(&self) -> Column<'_> {
        let cells = match self {
            Self::Float(pair) => Cells::Float(pair),
            Self::Integer(pair) => Cells::Integer(pair),
            Self::Unsigned(pair) => Cells::Unsigned(pair),
            Self::Nothing => Cells::Nothing,
        };
        Column { cells, valid: None }
    }
}

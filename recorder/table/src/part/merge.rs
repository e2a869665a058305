//! Compaction: merges the *layers* of a table, which are files and in-memory runs, in bounded
//! memory.
//!
//! The series are read in the order of a file, in groups that fit into memory. A series that is too
//! long on its own is read in windows of time. Each group or window becomes one run, or several if
//! one would be *sparse*, which means mostly NULLs.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_memory::Share;

use super::{PartTable, PartWriter};
use crate::cells::Cells;
use crate::error::TableError;
use crate::registry::Table;
use crate::run::sparse::{MAX_CELLS_PER_VALUE, MAX_DENSE_COLUMNS, is_sparse};
use crate::run::{Run, Span, push_span};
use crate::view::{Layer, Piece, ReadRequest, TableView};

/// About this many rows are in memory at a time.
const MAX_RUN_ROWS: u64 = 1 << 19;
/// Wide rows reach this limit first.
const RUN_MEMORY: Share = Share::one_in(32).at_most(256 << 20);
/// A run of up to so many cells is not divided for being sparse: its receiver has work for each
/// column of each run.
const MAX_SPARSE_RUN_CELLS: usize = 1 << 20;
/// A NULL takes a placeholder and a flag.
const BYTES_PER_NULL: usize = 9;

/// The rows that a merge leaves out: those of some series within a time range.
#[derive(Clone, Debug)]
pub struct Without<'a> {
    /// The series numbers, ascending.
    pub series: &'a [u32],
    pub times: RangeInclusive<i64>,
}

/// Merges the layers of a table, oldest first, within a time range into `writer`. `after_run` is
/// called regularly, so that the caller can drain the writer; `Break` ends the merge.
pub fn merge(
    writer: &mut PartWriter,
    table: &Arc<Table>,
    layers: Vec<Layer>,
    times: &RangeInclusive<i64>,
    without: Option<&Without<'_>>,
    after_run: &mut dyn FnMut(&mut PartWriter) -> ControlFlow<()>,
) -> Result<(), TableError> {
    merge_runs(table, layers, times, without, &mut |run| {
        writer.write(table, &run);
        after_run(writer)
    })
}

/// Yields the rows of [`merge`] run by run, in the order of [`Series::sort`] and then by time.
/// `Break` ends the merge.
///
/// [`Series::sort`]: crate::Series::sort
pub fn merge_runs(
    table: &Arc<Table>,
    layers: Vec<Layer>,
    times: &RangeInclusive<i64>,
    without: Option<&Without<'_>>,
    take: &mut dyn FnMut(Run) -> ControlFlow<()>,
) -> Result<(), TableError> {
    let extents = series_extents(&layers);
    let max_bytes = RUN_MEMORY.bytes() as u64;
    let max_rows = MAX_RUN_ROWS.min(max_bytes / widest_row_bytes(&layers)?).max(1);
    let mut file_order: Vec<u32> = extents.keys().copied().collect();
    table.series.read().sort(&mut file_order);
    let view = TableView::columns(table.clone(), layers);
    let fields: Vec<usize> = (0..view.fields().len()).collect();

    let mut remaining = &file_order[..];
    while !remaining.is_empty() {
        let (mut series, extent) = next_group(remaining, &extents, max_rows);
        remaining = &remaining[series.len()..];
        // A run lists its series by number, so reading them in that order saves sorting it. The
        // series of a wide table may fill several runs, and must keep the order of the file.
        if fields.len() <= MAX_DENSE_COLUMNS {
            series.sort_unstable();
        }

        let first = extent.first_time.max(*times.start());
        let last = extent.last_time.min(*times.end());
        if first > last {
            continue;
        }
        let window_count = extent.rows.div_ceil(max_rows).max(1);
        for window in time_windows(first, last, window_count) {
            let request = ReadRequest { times: window, ..ReadRequest::new(&series, &fields) };
            let flow = read_runs(&view, &request, &mut |run| match without {
                Some(Without { series, times }) => take(run.without(series, times)),
                None => take(run),
            })?;
            if flow.is_break() {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The approximate row count and time range of one or more series.
#[derive(Clone, Copy)]
struct SeriesExtent {
    rows: u64,
    first_time: i64,
    last_time: i64,
}

impl SeriesExtent {
    const EMPTY: Self = Self { rows: 0, first_time: i64::MAX, last_time: i64::MIN };

    fn include(&mut self, other: Self) {
        self.rows += other.rows;
        self.first_time = self.first_time.min(other.first_time);
        self.last_time = self.last_time.max(other.last_time);
    }
}

/// The leading series that have at most `max_rows` together, but at least one, and their extent.
fn next_group(
    series: &[u32],
    extents: &HashMap<u32, SeriesExtent>,
    max_rows: u64,
) -> (Vec<u32>, SeriesExtent) {
    let mut total = SeriesExtent::EMPTY;
    let mut count = 0;
    for number in series {
        let extent = extents[number];
        if count > 0 && total.rows + extent.rows > max_rows {
            break;
        }
        total.include(extent);
        count += 1;
    }
    (series[..count].to_vec(), total)
}

/// Divides `first..=last` into `count` windows of about equal duration.
fn time_windows(first: i64, last: i64, count: u64) -> impl Iterator<Item = RangeInclusive<i64>> {
    // The duration may not fit into 64 bits.
    let duration = i128::from(last) - i128::from(first) + 1;
    let start_of = move |window: u64| {
        (i128::from(first) + duration * i128::from(window) / i128::from(count)) as i64
    };
    (0..count).map(move |window| {
        let end = if window + 1 == count { last } else { start_of(window + 1) - 1 };
        start_of(window)..=end
    })
}

/// Estimates the bytes of the widest rows from a sample of each layer.
fn widest_row_bytes(layers: &[Layer]) -> Result<u64, TableError> {
    // Every row has at least its time.
    let mut widest = size_of::<i64>() as u64;
    for layer in layers {
        let (bytes, rows) = match layer {
            Layer::Run(run) => (run.bytes() as u64, run.len() as u64),
            Layer::Part(part) if part.blocks() == 0 => continue,
            Layer::Part(part) => {
                let block = part.blocks() / 2;
                (block_bytes(part, block)? as u64, part.block_len(block))
            }
        };
        widest = widest.max(bytes / rows.max(1));
    }
    Ok(widest)
}

/// Estimates the memory that the rows of a block take as runs.
fn block_bytes(part: &PartTable, block: usize) -> Result<usize, TableError> {
    let rows = part.block_len(block) as usize;
    let mut bytes = 0;
    let mut values = 0;
    let mut nulls = 0;
    for column in part.columns() {
        let Some(cells) = part.values(block, *column)? else { continue };
        bytes += cells.stored().bytes();
        values += cells.stored().len();
        nulls += rows.saturating_sub(cells.stored().len());
    }
    // Rows with more NULLs than this are cut into short runs that leave most of them out.
    let max_nulls = MAX_CELLS_PER_VALUE * (values + rows);
    Ok(bytes + BYTES_PER_NULL * nulls.min(max_nulls))
}

/// Estimates the extent of each series, without reading any block.
fn series_extents(layers: &[Layer]) -> HashMap<u32, SeriesExtent> {
    let mut extents = HashMap::new();
    for layer in layers {
        match layer {
            Layer::Run(run) => {
                for span in &run.spans {
                    let rows = span.rows();
                    let extent = SeriesExtent {
                        rows: rows.len() as u64,
                        first_time: run.times[rows.start],
                        last_time: run.times[rows.end - 1],
                    };
                    extents.entry(span.series).or_insert(SeriesExtent::EMPTY).include(extent);
                }
            }
            Layer::Part(part) => {
                for block in 0..part.blocks() {
                    // The directory knows only whole blocks, so each series gets an equal share.
                    let series = part.block_series(block);
                    let rows = part.block_len(block).div_ceil(series.len() as u64);
                    let (first_time, last_time) = part.block_times(block);
                    let extent = SeriesExtent { rows, first_time, last_time };
                    for number in series {
                        extents.entry(*number).or_insert(SeriesExtent::EMPTY).include(extent);
                    }
                }
            }
        }
    }
    extents
}

/// Reads rows into one run, or into several if it would be mostly NULLs.
fn read_runs(
    view: &TableView,
    request: &ReadRequest<'_>,
    take: &mut dyn FnMut(Run) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, TableError> {
    let mut builder = RunBuilder::new(view);
    let mut flow = ControlFlow::Continue(());
    view.read(request, &mut |series, piece| {
        // `Break` only makes the view skip to the next series, so it is repeated for each.
        flow?;
        if !builder.try_add(series, piece) {
            flow = take(builder.take());
            // An empty builder accepts any piece.
            builder.try_add(series, piece);
        }
        flow
    })?;
    Ok(if flow.is_break() { flow } else { take(builder.take()) })
}

/// Copies pieces of a view whose fields are the table's columns into a run.
struct RunBuilder {
    /// The spans and times so far. The columns are moved in at the end.
    run: Run,
    /// The number and the cells of each field of the view.
    columns: Vec<(u32, Cells)>,
    /// The indices of the columns that have cells.
    used_columns: Vec<usize>,
    /// How many cells are not NULL. They are counted only if the table is wide enough to be sparse.
    value_count: usize,
}

impl RunBuilder {
    fn new(view: &TableView) -> Self {
        let columns = view.fields().iter().map(|field| (field.columns[0], Cells::new(field.kind)));
        Self {
            run: Run::default(),
            columns: columns.collect(),
            used_columns: Vec::new(),
            value_count: 0,
        }
    }

    /// Adds a piece, unless the run has rows and would become large and sparse.
    fn try_add(&mut self, series: u32, piece: &Piece<'_>) -> bool {
        if self.columns.len() > MAX_DENSE_COLUMNS && !self.count_and_admit(piece) {
            return false;
        }

        let start = self.run.len() as u32;
        self.run.times.extend_from_slice(piece.times);
        let end = self.run.len() as u32;
        push_span(&mut self.run.spans, Span { series, start, end });

        for (index, cells) in piece.cells.iter().enumerate() {
            let Some(cells) = cells else { continue };
            let (_, collected) = &mut self.columns[index];
            if collected.is_empty() {
                self.used_columns.push(index);
            }
            collected.fill_to(start as usize);
            collected.extend(cells, piece.rows.clone());
        }
        true
    }

    /// Counts the values of a piece, and returns whether it may be added.
    fn count_and_admit(&mut self, piece: &Piece<'_>) -> bool {
        let rows = self.run.len() + piece.times.len();
        let mut columns = self.used_columns.len();
        let mut values = self.value_count;
        for ((_, collected), cells) in self.columns.iter().zip(piece.cells) {
            let Some(cells) = cells else { continue };
            columns += usize::from(collected.is_empty());
            values += cells.value_count(piece.rows.clone());
        }
        self.value_count = values;
        self.run.is_empty()
            || rows * columns <= MAX_SPARSE_RUN_CELLS
            || !is_sparse(rows, columns, values)
    }

    /// Returns the rows so far, and continues without any.
    fn take(&mut self) -> Run {
        let mut run = std::mem::take(&mut self.run);
        for index in self.used_columns.drain(..) {
            let (number, collected) = &mut self.columns[index];
            let mut cells = std::mem::replace(collected, Cells::new(collected.kind()));
            cells.fill_to(run.len());
            run.columns.push((*number, cells));
        }
        run.columns.sort_unstable_by_key(|(number, _)| *number);
        self.value_count = 0;
        run.ordered()
    }
}

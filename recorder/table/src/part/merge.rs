//! Compaction: merges files and runs into one file, in bounded memory.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use super::{PartTable, PartWriter};
use crate::cells::Cells;
use crate::error::TableError;
use crate::registry::Table;
use crate::run::sparse::{MAX_CELLS_PER_VALUE, MAX_DENSE_COLUMNS, is_sparse};
use crate::run::{Run, Span};
use crate::view::{Layer, Piece, TableView, Want};

/// Approximate limits of the rows in memory at a time.
const MAX_RUN_ROWS: u64 = 1 << 19;
const MAX_RUN_BYTES: u64 = 256 << 20;
/// A run of up to so many cells is not divided for being sparse: its receiver has work for each column of each run.
const MAX_SPARSE_RUN_CELLS: usize = 1 << 20;
/// A NULL takes a placeholder and a flag.
const BYTES_PER_NULL: usize = 9;

/// Rows to omit.
#[derive(Clone, Debug)]
pub struct Without<'a> {
    pub series: &'a [u32],
    pub times: RangeInclusive<i64>,
}

/// Merges the layers of a table, oldest first, within a time range into `writer`. `each` is called regularly, so that the caller can
/// drain the writer; `Break` ends the merge.
pub fn merge(
    writer: &mut PartWriter,
    table: &Arc<Table>,
    layers: Vec<Layer>,
    times: &RangeInclusive<i64>,
    without: Option<&Without<'_>>,
    each: &mut dyn FnMut(&mut PartWriter) -> ControlFlow<()>,
) -> Result<(), TableError> {
    merge_runs(table, layers, times, without, &mut |run| {
        writer.write(table, &run);
        each(writer)
    })
}

/// Yields the rows of [`merge`] run by run, in the order of [`Series::sort`] and then by time. `Break` ends the merge.
///
/// [`Series::sort`]: crate::Series::sort
pub fn merge_runs(
    table: &Arc<Table>,
    layers: Vec<Layer>,
    times: &RangeInclusive<i64>,
    without: Option<&Without<'_>>,
    take: &mut dyn FnMut(Run) -> ControlFlow<()>,
) -> Result<(), TableError> {
    let weights = weights(&layers);
    let max_rows = MAX_RUN_ROWS.min(MAX_RUN_BYTES / row_bytes(&layers)?).max(1);
    let mut order: Vec<u32> = weights.keys().copied().collect();
    table.series.read().sort(&mut order);
    let view = TableView::columns(table.clone(), layers);
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    let mut from = 0;
    while from < order.len() {
        let (mut to, mut rows) = (from, 0);
        while to < order.len() && (to == from || rows + weights[&order[to]].0 <= max_rows) {
            rows += weights[&order[to]].0;
            to += 1;
        }
        let mut series = order[from..to].to_vec();
        // A run lists its series by number, which saves sorting it. Those of a wide table may fill several runs, and keep their order.
        if fields.len() <= MAX_DENSE_COLUMNS {
            series.sort_unstable();
        }
        let bounds = series.iter().map(|series| (weights[series].1, weights[series].2));
        let (first, last) = bounds.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or_default();
        let (first, last) = (first.max(*times.start()), last.min(*times.end()));
        if first > last {
            from = to;
            continue;
        }
        // A long series is split into time slices.
        let slices = rows.div_ceil(max_rows).max(1);
        for slice in 0..slices {
            let at = |slice| {
                let length = i128::from(last) - i128::from(first) + 1;
                (i128::from(first) + length * i128::from(slice) / i128::from(slices)) as i64
            };
            let end = if slice + 1 == slices { last } else { at(slice + 1) - 1 };
            let want = Want { times: at(slice)..=end, ..Want::new(&series, &fields) };
            let flow = read(&view, &want, &mut |run| match without {
                Some(Without { series, times }) => take(run.without(series, times)),
                None => take(run),
            })?;
            if flow.is_break() {
                return Ok(());
            }
        }
        from = to;
    }
    Ok(())
}

/// Estimates the bytes of the widest rows from a sample of each layer.
fn row_bytes(layers: &[Layer]) -> Result<u64, TableError> {
    let mut widest = 8;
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
    Ok(bytes + BYTES_PER_NULL * nulls.min(MAX_CELLS_PER_VALUE * (values + rows)))
}

/// The approximate row count, first time and last time of each series.
fn weights(layers: &[Layer]) -> HashMap<u32, (u64, i64, i64)> {
    let mut weights: HashMap<u32, (u64, i64, i64)> = HashMap::new();
    let mut add = |series, rows, first: i64, last: i64| {
        let weight = weights.entry(series).or_insert((0, first, last));
        *weight = (weight.0 + rows, weight.1.min(first), weight.2.max(last));
    };
    for layer in layers {
        match layer {
            Layer::Run(run) => {
                for span in &run.spans {
                    let rows = span.rows();
                    add(
                        span.series,
                        rows.len() as u64,
                        run.times[rows.start],
                        run.times[rows.end - 1],
                    );
                }
            }
            Layer::Part(part) => {
                for block in 0..part.blocks() {
                    let series = part.block_series(block);
                    let rows = part.block_len(block).div_ceil(series.len() as u64);
                    let (first, last) = part.block_times(block);
                    series.iter().for_each(|series| add(*series, rows, first, last));
                }
            }
        }
    }
    weights
}

/// Reads rows into one run, or into several if it would be mostly NULLs.
fn read(
    view: &TableView,
    want: &Want<'_>,
    take: &mut dyn FnMut(Run) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, TableError> {
    let mut builder = RunBuilder::new(view);
    let mut flow = ControlFlow::Continue(());
    view.read(want, &mut |series, piece| {
        flow?;
        if !builder.try_add(series, piece) {
            flow = take(builder.take());
            builder.try_add(series, piece);
        }
        flow
    })?;
    Ok(if flow.is_break() { flow } else { take(builder.take()) })
}

/// Copies pieces of a view whose fields are the table's columns into a run.
struct RunBuilder {
    run: Run,
    /// The number and the cells of each field of the view.
    columns: Vec<(u32, Cells)>,
    /// The indices of the columns that have cells.
    used: Vec<usize>,
    value_count: usize,
}

impl RunBuilder {
    fn new(view: &TableView) -> Self {
        let columns = view.fields().iter().map(|field| (field.columns[0], Cells::new(field.kind)));
        Self { run: Run::default(), columns: columns.collect(), used: Vec::new(), value_count: 0 }
    }

    /// Adds a piece, unless the run has rows and would become large and sparse.
    fn try_add(&mut self, series: u32, piece: &Piece<'_>) -> bool {
        if self.columns.len() > MAX_DENSE_COLUMNS && !self.count_if_dense(piece) {
            return false;
        }
        let start = self.run.len() as u32;
        self.run.times.extend_from_slice(piece.times);
        let end = self.run.len() as u32;
        match self.run.spans.last_mut() {
            Some(span) if span.series == series => span.end = end,
            _ => self.run.spans.push(Span { series, start, end }),
        }
        for (index, cells) in piece.cells.iter().enumerate() {
            let Some(cells) = cells else { continue };
            let own = &mut self.columns[index].1;
            if own.is_empty() {
                self.used.push(index);
            }
            own.fill_to(start as usize);
            own.extend(cells, piece.rows.clone());
        }
        true
    }

    /// Counts the values of a piece, and returns whether it may be added.
    fn count_if_dense(&mut self, piece: &Piece<'_>) -> bool {
        let rows = self.run.len() + piece.times.len();
        let mut columns = self.used.len();
        let mut values = self.value_count;
        for ((_, own), cells) in self.columns.iter().zip(piece.cells) {
            let Some(cells) = cells else { continue };
            columns += usize::from(own.is_empty());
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
        for index in self.used.drain(..) {
            let (number, own) = &mut self.columns[index];
            let mut cells = std::mem::replace(own, Cells::new(own.kind()));
            cells.fill_to(run.len());
            run.columns.push((*number, cells));
        }
        run.columns.sort_unstable_by_key(|(number, _)| *number);
        self.value_count = 0;
        run.ordered()
    }
}

//! Compaction: merges files and runs into one file, in bounded memory.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use super::PartWriter;
use crate::cells::Cells;
use crate::error::TableError;
use crate::registry::Table;
use crate::run::{Run, Span};
use crate::view::{Layer, Piece, TableView, Want};

/// Approximate limits of the rows in memory at a time.
const MAX_RUN_ROWS: u64 = 1 << 19;
const MAX_RUN_BYTES: u64 = 256 << 20;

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
        series.sort_unstable();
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
            let mut run = read(&view, &want)?;
            if let Some(Without { series, times }) = without {
                run = run.without(series, times);
            }
            if take(run).is_break() {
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
                let mut bytes = 0;
                for column in part.columns() {
                    bytes += part.cells(block, *column)?.map_or(0, |cells| cells.bytes() as u64);
                }
                (bytes, part.block_len(block))
            }
        };
        widest = widest.max(bytes / rows.max(1));
    }
    Ok(widest)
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

fn read(view: &TableView, want: &Want<'_>) -> Result<Run, TableError> {
    let mut run = Run::default();
    let columns = view.fields().iter().map(|field| (field.columns[0], Cells::new(field.kind)));
    run.columns = columns.collect();
    view.read(want, &mut |series, piece| {
        add(&mut run, series, piece);
        ControlFlow::Continue(())
    })?;
    let rows = run.len();
    run.columns.retain(|(_, cells)| !cells.is_empty());
    run.columns.iter_mut().for_each(|(_, cells)| cells.fill_to(rows));
    run.columns.sort_unstable_by_key(|(number, _)| *number);
    Ok(run)
}

fn add(run: &mut Run, series: u32, piece: &Piece<'_>) {
    let start = run.times.len() as u32;
    run.times.extend_from_slice(piece.times);
    let end = run.times.len() as u32;
    match run.spans.last_mut() {
        Some(span) if span.series == series => span.end = end,
        _ => run.spans.push(Span { series, start, end }),
    }
    for ((_, own), cells) in run.columns.iter_mut().zip(piece.cells) {
        if let Some(cells) = cells {
            own.fill_to(start as usize);
            own.extend(cells, piece.rows.clone());
        }
    }
}

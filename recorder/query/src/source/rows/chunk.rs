//! Converts pieces of a row table to InfluxQL's chunks and summaries.

use std::ops::{ControlFlow, Range};

use tidewire_influxql as influxql;
use tidewire_influxql::{Chunk, Column, Summary, TakePiece};
use tidewire_store::{Cells, Piece, Value, Values};
use tidewire_table::part::ColumnStats;

/// Integers up to this are exact as floats.
const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

pub(super) fn emit(series: usize, piece: &Piece<'_>, take: &mut TakePiece<'_>) -> ControlFlow<()> {
    if let Some(known) = piece.known {
        let summaries = known.iter().map(|known| summary(piece.times[0], known));
        return match summaries.collect::<Option<Vec<_>>>() {
            Some(summaries) => take(series, influxql::Piece::Summaries(&summaries)),
            None => ControlFlow::Break(()),
        };
    }
    let rows = &piece.rows;
    let texts: Vec<Vec<&str>> = piece.cells.iter().map(|cells| texts(*cells, rows)).collect();
    let columns: Vec<Column<'_>> = piece
        .cells
        .iter()
        .enumerate()
        .map(|(at, cells)| {
            let Some(cells) = cells else {
                return Column { cells: influxql::Cells::Nothing, valid: None };
            };
            let valid = cells.valid.as_ref().map(|valid| &valid[rows.clone()]);
            Column { cells: slice(cells, rows, &texts[at]), valid }
        })
        .collect();
    take(series, influxql::Piece::Rows(&Chunk { times: piece.times, columns: &columns }))
}

fn slice<'a>(cells: &'a Cells, rows: &Range<usize>, texts: &'a [&'a str]) -> influxql::Cells<'a> {
    match &cells.values {
        Values::Float(values) => influxql::Cells::Float(&values[rows.clone()]),
        Values::Integer(values) => influxql::Cells::Integer(&values[rows.clone()]),
        Values::Unsigned(values) => influxql::Cells::Unsigned(&values[rows.clone()]),
        Values::Boolean(values) => influxql::Cells::Boolean(&values[rows.clone()]),
        Values::Text(_) => influxql::Cells::String(texts),
    }
}

fn texts<'a>(cells: Option<&'a Cells>, rows: &Range<usize>) -> Vec<&'a str> {
    match cells.map(|cells| &cells.values) {
        Some(Values::Text(texts)) => rows.clone().map(|row| texts.get(row)).collect(),
        _ => Vec::new(),
    }
}

/// A block's statistics of a column, if they are exact.
fn summary(time: i64, known: &ColumnStats<'_>) -> Option<Summary> {
    let value = |value: Option<Value<'_>>| match value {
        Some(Value::Float(value)) => influxql::Value::Float(value),
        Some(Value::Integer(value)) => influxql::Value::Integer(value),
        Some(Value::Unsigned(value)) => influxql::Value::Unsigned(value),
        _ => influxql::Value::Null,
    };
    let (least, most) = (value(known.least), value(known.most));
    let ends = [&least, &most].map(|value| value.as_f64().unwrap_or(0.0).abs());
    let is_exact = ends[0].max(ends[1]) * known.count as f64 <= MAX_EXACT_INTEGER;
    let sum = match least {
        influxql::Value::Float(_) if known.sum.is_finite() => influxql::Value::Float(known.sum),
        influxql::Value::Integer(_) if is_exact => influxql::Value::Integer(known.sum as i64),
        influxql::Value::Unsigned(_) if is_exact => influxql::Value::Unsigned(known.sum as u64),
        _ if known.count == 0 => influxql::Value::Null,
        _ => return None,
    };
    let none = || (time, influxql::Value::Null);
    let (min, max) = ((time, least), (time, most));
    Some(Summary { count: known.count, sum, min, max, first: none(), last: none(), sketch: None })
}

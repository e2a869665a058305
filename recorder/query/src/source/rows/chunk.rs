//! Converts pieces of a row table to InfluxQL's chunks and summaries.
//!
//! A *piece* is what the store delivers of one series: some rows, or the statistics of a block in
//! their place. Rows become a [`Chunk`] that borrows the cells, and statistics become a
//! [`Summary`].

use std::ops::{ControlFlow, Range};

use tidewire_influxql as influxql;
use tidewire_influxql::{Chunk, Column, Summary, TakePiece};
use tidewire_store::{Cells, Piece, Value, Values};
use tidewire_table::part::ColumnStats;

use crate::source::summary::MAX_EXACT_INTEGER;

/// Passes a piece to `take`. After statistics, `Break` asks the store for their rows. After rows,
/// it ends the series.
pub(super) fn emit(series: usize, piece: &Piece<'_>, take: &mut TakePiece<'_>) -> ControlFlow<()> {
    if let Some(stats) = piece.known {
        let summaries = stats.iter().map(|stats| summary(piece.times[0], stats));
        return match summaries.collect::<Option<Vec<_>>>() {
            Some(summaries) => take(series, influxql::Piece::Summaries(&summaries)),
            None => ControlFlow::Break(()),
        };
    }

    // A chunk borrows slices of `&str`, which the store does not have.
    let rows = &piece.rows;
    let texts: Vec<Vec<&str>> = piece.cells.iter().map(|cells| texts(*cells, rows)).collect();
    let columns: Vec<Column<'_>> =
        piece.cells.iter().zip(&texts).map(|(cells, texts)| column(*cells, rows, texts)).collect();
    take(series, influxql::Piece::Rows(&Chunk { times: piece.times, columns: &columns }))
}

fn column<'a>(cells: Option<&'a Cells>, rows: &Range<usize>, texts: &'a [&'a str]) -> Column<'a> {
    let Some(cells) = cells else {
        return Column { cells: influxql::Cells::Nothing, valid: None };
    };
    let valid = cells.valid.as_ref().map(|valid| &valid[rows.clone()]);
    Column { cells: slice(cells, rows, texts), valid }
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

/// Converts the statistics of a column in a block that begins at `time`, if they are exact.
fn summary(time: i64, stats: &ColumnStats<'_>) -> Option<Summary> {
    let min = number(stats.least);
    let max = number(stats.most);

    // The store adds up integers as floats, which is exact only while the sum is small.
    let magnitude = |value: &influxql::Value| value.as_f64().unwrap_or(0.0).abs();
    let is_exact = magnitude(&min).max(magnitude(&max)) * stats.count as f64 <= MAX_EXACT_INTEGER;
    let sum = match min {
        influxql::Value::Float(_) if stats.sum.is_finite() => influxql::Value::Float(stats.sum),
        influxql::Value::Integer(_) if is_exact => influxql::Value::Integer(stats.sum as i64),
        influxql::Value::Unsigned(_) if is_exact => influxql::Value::Unsigned(stats.sum as u64),
        _ if stats.count == 0 => influxql::Value::Null,
        _ => return None,
    };

    Some(Summary {
        count: stats.count,
        sum,
        min: (time, min),
        max: (time, max),
        first: (time, influxql::Value::Null),
        last: (time, influxql::Value::Null),
        sketch: None,
    })
}

fn number(value: Option<Value<'_>>) -> influxql::Value {
    match value {
        Some(Value::Float(value)) => influxql::Value::Float(value),
        Some(Value::Integer(value)) => influxql::Value::Integer(value),
        Some(Value::Unsigned(value)) => influxql::Value::Unsigned(value),
        _ => influxql::Value::Null,
    }
}

//! The encoding of a batch, as the journal stores it.
//!
//! A batch is self-contained: it names its tables, tags and columns, since their numbers are valid
//! only within one process. It is a sequence of [streams](crate::stream). The first has the number
//! of runs, and each run has:
//!
//! 1. its numbers of rows, series, tags and columns
//! 2. the name of its table
//! 3. the tag names, and for each tag its value in every series
//! 4. the row count of each series, and the times of all rows
//! 5. the column names, and the cells of each column

use std::sync::Arc;

use crate::cells::{Cells, Kind, Values};
use crate::registry::{Registry, Table};
use crate::run::{Run, Span};
use crate::schema::Column;
use crate::series::Series;
use crate::stream::{
    DecodeError, Streams, TIME_UNITS, put_flags, put_integer, put_quick, put_quick_floats,
    put_quick_texts, put_table_name, signed_bits,
};

/// The most bytes that one byte of a batch may decode to. It bounds what a damaged count allocates.
const MAX_EXPANSION: usize = 1 << 10;
/// Even a small batch may decode to this much, because constant columns encode to almost nothing.
const MIN_DECODE_LIMIT: usize = 1 << 30;

/// This bit is set beside a column's kind if validity flags precede its values.
const HAS_NULLS: i64 = 1 << 8;

/// A column of numbers takes so many bytes for its kind and its headers, and usually at least one
/// more for each row.
const COLUMN_HEADER_BYTES: usize = 44;

const BAD_COUNT: DecodeError = "a batch has a wrong count";
const BAD_SPANS: DecodeError = "the series of a batch do not fit its rows";

/// Writes the rows of some tables.
pub fn put(out: &mut Vec<u8>, runs: &[(Arc<Table>, Run)]) {
    put_integer(out, runs.len() as i64);
    for (table, run) in runs {
        put_run(out, table, run);
    }
}

fn put_run(out: &mut Vec<u8>, table: &Table, run: &Run) {
    let series = table.series.read();
    let schema = table.schema.read();
    let tag_names: Vec<&str> = series.tags().map(|tag| &**tag).collect();
    let used_tags: Vec<usize> = (0..tag_names.len())
        .filter(|tag| tag_values(&series, run, *tag).any(|value| !value.is_empty()))
        .collect();

    let counts = [run.len(), run.spans.len(), used_tags.len(), run.columns.len()];
    put_quick(out, &counts.map(|count| count as i64), &[]);
    put_table_name(out, &table.name);

    put_quick_texts(out, used_tags.iter().map(|tag| tag_names[*tag]));
    for tag in used_tags {
        put_quick_texts(out, tag_values(&series, run, tag));
    }

    let series_lens: Vec<i64> =
        run.spans.iter().map(|span| i64::from(span.end - span.start)).collect();
    put_quick(out, &series_lens, &[]);
    put_quick(out, &run.times, &TIME_UNITS);

    let columns = run.columns.iter().map(|(number, _)| &schema.columns()[*number as usize]);
    put_quick_texts(out, columns.map(|column| &*column.name));
    out.reserve(run.columns.len() * (COLUMN_HEADER_BYTES + run.len()));
    for (_, cells) in &run.columns {
        put_cells(out, cells);
    }
}

/// The value of a tag in each series of a run. It is empty where the series lacks the tag.
fn tag_values<'a>(series: &'a Series, run: &Run, tag: usize) -> impl Iterator<Item = &'a str> {
    run.spans.iter().map(move |span| series.value(span.series, tag))
}

fn put_cells(out: &mut Vec<u8>, cells: &Cells) {
    let null_flag = if cells.valid.is_some() { HAS_NULLS } else { 0 };
    put_integer(out, cells.kind() as i64 | null_flag);
    if let Some(valid) = &cells.valid {
        put_flags(out, valid);
    }
    match &cells.values {
        Values::Float(values) => put_quick_floats(out, values),
        Values::Integer(values) => put_quick(out, values, &[]),
        Values::Unsigned(values) => put_quick(out, &signed_bits(values), &[]),
        Values::Boolean(values) => put_flags(out, values),
        Values::Text(texts) => put_quick_texts(out, (0..texts.len()).map(|row| texts.get(row))),
    }
}

/// Reads what [`put`] wrote, and adds its tables, columns and series to the registry.
pub fn get(bytes: &[u8], registry: &Registry) -> Result<Vec<(Arc<Table>, Run)>, DecodeError> {
    let max_text_bytes = bytes.len().saturating_mul(MAX_EXPANSION);
    let mut streams = Streams::within(bytes, max_text_bytes.max(MIN_DECODE_LIMIT));
    let run_count = checked_count(streams.integers(1)?[0])?;
    let mut runs = Vec::new();
    for _ in 0..run_count {
        runs.push(get_run(&mut streams, registry, max_text_bytes)?);
    }
    if !streams.is_empty() {
        return Err("a batch has more bytes than its tables");
    }
    Ok(runs)
}

fn get_run(
    streams: &mut Streams<'_>,
    registry: &Registry,
    max_text_bytes: usize,
) -> Result<(Arc<Table>, Run), DecodeError> {
    let counts = streams.integers(4)?;
    let row_count = checked_count(counts[0])?;
    let series_count = checked_count(counts[1])?;
    let tag_count = checked_count(counts[2])?;
    let column_count = checked_count(counts[3])?;
    // Series, tags and columns are told apart by text, so each takes about a byte of it at least.
    if series_count.max(tag_count).max(column_count) > max_text_bytes {
        return Err(BAD_COUNT);
    }
    let table = registry.table(&streams.table_name()?);

    let tag_names = &streams.string_list(tag_count)?;
    let mut values_by_tag = Vec::new();
    for _ in 0..tag_count {
        values_by_tag.push(streams.string_list(series_count)?);
    }
    let series_lens = streams.integers(series_count)?;

    let tag_sets = (0..series_count).map(|series| {
        let tags = values_by_tag.iter().enumerate();
        tags.map(move |(tag, values)| (tag_names.get(tag), values.get(series)))
    });
    let spans = checked_spans(table.number_all(tag_sets), series_lens, row_count)?;
    // Equal times take no bytes, so they are read only once the series confirm their count.
    let times = streams.integers(row_count)?;

    let column_names = streams.string_list(column_count)?;
    let mut columns = Vec::new();
    for index in 0..column_count {
        let cells = get_cells(streams, row_count)?;
        let column = Column { name: column_names.get(index).into(), kind: cells.kind() };
        columns.push((table.column(&column), cells));
    }

    // A run is sorted by the numbers of its series and columns, and the process that wrote the
    // batch had other ones.
    columns.sort_unstable_by_key(|(number, _)| *number);
    Ok((table, Run { spans, times, columns }.ordered()))
}

/// Divides the rows among the series. Each series must have a row, and no row may be left over.
fn checked_spans(
    series_numbers: Vec<u32>,
    series_lens: Vec<i64>,
    row_count: usize,
) -> Result<Vec<Span>, DecodeError> {
    let mut spans = Vec::with_capacity(series_lens.len());
    let mut end: usize = 0;
    for (series, len) in series_numbers.into_iter().zip(series_lens) {
        let start = end;
        let len = checked_count(len).map_err(|_| BAD_SPANS)?;
        end = start.checked_add(len).ok_or(BAD_SPANS)?;
        spans.push(Span { series, start: start as u32, end: end as u32 });
    }
    if end != row_count || spans.iter().any(|span| span.start == span.end) {
        return Err(BAD_SPANS);
    }
    Ok(spans)
}

fn checked_count(number: i64) -> Result<usize, DecodeError> {
    u32::try_from(number).map(|number| number as usize).map_err(|_| BAD_COUNT)
}

fn get_cells(streams: &mut Streams<'_>, rows: usize) -> Result<Cells, DecodeError> {
    let kind_and_flag = streams.integers(1)?[0];
    let kind = Kind::from_u8(kind_and_flag as u8).ok_or("a column has an unknown kind")?;
    let valid = if kind_and_flag & HAS_NULLS != 0 { Some(streams.flags(rows)?) } else { None };
    let values = match kind {
        Kind::Float => Values::Float(streams.floats(rows)?),
        Kind::Integer => Values::Integer(streams.integers(rows)?),
        Kind::Unsigned => Values::Unsigned(streams.unsigned(rows)?),
        Kind::Boolean => Values::Boolean(streams.flags(rows)?),
        Kind::Text => Values::Text(streams.string_list(rows)?),
    };
    Ok(Cells { values, valid })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Batch;
    use crate::cells::Value;
    use crate::name::TableName;

    fn batch() -> Vec<(Arc<Table>, Run)> {
        let mut batch = Batch::new(Arc::default());
        for i in 0..200i64 {
            let name = format!("t{}", i % 2);
            let rows = batch.rows(&TableName::of("db", "week", name));
            let host = format!("h{}", i % 7);
            let series =
                rows.series([("host", host.as_str()), ("zone", if i % 3 == 0 { "é" } else { "" })]);
            let values = [
                ("f", Value::Float(i as f64 / 8.0)),
                ("i", Value::Integer(i * i)),
                ("u", Value::Unsigned(u64::MAX - i as u64)),
                ("b", Value::Boolean(i % 5 == 0)),
                ("s", Value::Text(&host)),
            ];
            for (at, (name, value)) in values.into_iter().enumerate() {
                if i as usize % 6 != at {
                    let column = rows.column(name, value.kind());
                    rows.set(column, value);
                }
            }
            rows.end(series, 1_700_000_000_000_000_000 + i % 50 * 1_000_000_000);
        }
        batch.into_runs()
    }

    #[test]
    fn a_batch_comes_back_into_another_program() {
        let runs = batch();
        let mut bytes = Vec::new();
        put(&mut bytes, &runs);
        let registry = Registry::default();
        // Here the tags are known in another order, so the series have other numbers.
        let table = registry.table(&runs[0].0.name);
        table.number([("zone", "é")]);
        table.schema.write().add(&Column { name: "s".into(), kind: Kind::Text });
        let back = get(&bytes, &registry).unwrap();
        assert_eq!(back.len(), 2);
        for ((table, run), (other, same)) in runs.iter().zip(&back) {
            assert_eq!(table.name, other.name);
            assert_eq!(rows(table, run), rows(other, same));
        }
    }

    fn rows(table: &Table, run: &Run) -> Vec<String> {
        let (series, schema) = (table.series.read(), table.schema.read());
        let mut all = Vec::new();
        for span in &run.spans {
            let mut tags: Vec<String> = (series.tags().enumerate())
                .map(|(at, name)| format!("{name}={}", series.value(span.series, at)))
                .filter(|tag| !tag.ends_with('='))
                .collect();
            tags.sort();
            for row in span.rows() {
                let mut cells: Vec<String> = (run.columns.iter())
                    .filter_map(|(number, cells)| {
                        let name = &schema.columns()[*number as usize].name;
                        cells.get(row).map(|value| format!("{name}={value:?}"))
                    })
                    .collect();
                cells.sort();
                all.push(format!("{tags:?} {} {cells:?}", run.times[row]));
            }
        }
        all.sort();
        all
    }

    #[test]
    fn damaged_bytes_are_errors() {
        let mut bytes = Vec::new();
        put(&mut bytes, &batch());
        for len in 0..bytes.len() {
            assert!(get(&bytes[..len], &Registry::default()).is_err(), "cut at {len}");
        }
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 0x11;
            // Some flips give other values; the journal's checksum sees those. None may panic.
            let _ = get(&bad, &Registry::default());
        }
    }
}

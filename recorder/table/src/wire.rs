//! The self-contained encoding of a batch, as the journal stores it.

use std::sync::Arc;

use crate::cells::{Cells, Kind, Texts, Values};
use crate::name::TableName;
use crate::registry::{Registry, Table};
use crate::run::{Run, Span};
use crate::schema::Column;
use crate::stream::{
    DecodeError, Streams, put_flags, put_quick, put_quick_floats, put_quick_texts,
};

/// The common resolutions of times.
const TIME_UNITS: [i64; 3] = [1_000_000_000, 1_000_000, 1_000];

/// The most bytes that one byte of a batch may decode to, and a floor for small batches: constant columns encode to almost nothing.
const MAX_EXPANSION: usize = 1 << 10;
const MIN_DECODE_LIMIT: usize = 1 << 30;

/// Writes the rows of some tables.
pub fn put(out: &mut Vec<u8>, runs: &[(Arc<Table>, Run)]) {
    put_quick(out, &[runs.len() as i64], &[]);
    for (table, run) in runs {
        let (series, schema) = (table.series.read(), table.schema.read());
        let names: Vec<&str> = series.tags().map(|tag| &**tag).collect();
        let value = |tag| run.spans.iter().map(move |span| (span.series, tag));
        let tags = (0..names.len())
            .filter(|tag| value(*tag).any(|(of, tag)| !series.value(of, tag).is_empty()));
        let tags: Vec<usize> = tags.collect();
        let counts = [run.len(), run.spans.len(), tags.len(), run.columns.len()];
        put_quick(out, &counts.map(|count| count as i64), &[]);
        let TableName { database, policy, name } = &table.name;
        put_quick_texts(out, [database, policy, name].into_iter().map(String::as_str));
        put_quick_texts(out, tags.iter().map(|tag| names[*tag]));
        for tag in tags {
            put_quick_texts(out, value(tag).map(|(of, tag)| series.value(of, tag)));
        }
        let lens: Vec<i64> =
            run.spans.iter().map(|span| i64::from(span.end - span.start)).collect();
        put_quick(out, &lens, &[]);
        put_quick(out, &run.times, &TIME_UNITS);
        let columns = || run.columns.iter().map(|(number, _)| &schema.columns()[*number as usize]);
        put_quick_texts(out, columns().map(|column| &*column.name));
        for (_, cells) in &run.columns {
            put_cells(out, cells);
        }
    }
}

fn put_cells(out: &mut Vec<u8>, cells: &Cells) {
    let has_nulls = cells.valid.is_some();
    put_quick(out, &[cells.kind() as i64 | i64::from(has_nulls) << 8], &[]);
    if let Some(valid) = &cells.valid {
        put_flags(out, valid);
    }
    match &cells.values {
        Values::Float(values) => put_quick_floats(out, values),
        Values::Integer(values) => put_quick(out, values, &[]),
        Values::Unsigned(values) => {
            let values: Vec<i64> = values.iter().map(|value| value.cast_signed()).collect();
            put_quick(out, &values, &[]);
        }
        Values::Boolean(values) => put_flags(out, values),
        Values::Text(texts) => put_quick_texts(out, (0..texts.len()).map(|row| texts.get(row))),
    }
}

/// Reads what [`put`] wrote.
pub fn get(bytes: &[u8], registry: &Registry) -> Result<Vec<(Arc<Table>, Run)>, DecodeError> {
    let mut streams =
        Streams::within(bytes, bytes.len().saturating_mul(MAX_EXPANSION).max(MIN_DECODE_LIMIT));
    let tables = count(streams.integers(1)?[0])?;
    let mut runs = Vec::new();
    for _ in 0..tables {
        runs.push(get_run(&mut streams, registry)?);
    }
    if !streams.is_empty() {
        return Err("a batch has more bytes than its tables");
    }
    Ok(runs)
}

fn get_run(
    streams: &mut Streams<'_>,
    registry: &Registry,
) -> Result<(Arc<Table>, Run), DecodeError> {
    let counts = streams.integers(4)?;
    let [rows, spans, tags, columns] =
        [count(counts[0])?, count(counts[1])?, count(counts[2])?, count(counts[3])?];
    let names = texts(streams, 3)?;
    let table = registry.table(&TableName::of(names.get(0), names.get(1), names.get(2)));
    let names = texts(streams, tags)?;
    let values = (0..tags).map(|_| texts(streams, spans)).collect::<Result<Vec<_>, _>>()?;
    let lens = streams.integers(spans)?;
    let times = streams.integers(rows)?;
    let mut run = Run { spans: Vec::with_capacity(spans), times, columns: Vec::new() };
    let mut end = 0;
    let tags = &names;
    let own = |at| values.iter().enumerate().map(move |(tag, of)| (tags.get(tag), of.get(at)));
    let known = table.number_all((0..spans).map(own));
    for (series, len) in known.into_iter().zip(lens) {
        let start = end;
        end = count(len).ok().and_then(|len| len.checked_add(start)).ok_or(BAD_SPANS)?;
        run.spans.push(Span { series, start: start as u32, end: end as u32 });
    }
    if end != rows || run.spans.iter().any(|span| span.start == span.end) {
        return Err(BAD_SPANS);
    }
    let names = texts(streams, columns)?;
    for at in 0..columns {
        let cells = get_cells(streams, rows)?;
        let column = Column { name: names.get(at).into(), kind: cells.kind() };
        run.columns.push((table.column(&column), cells));
    }
    // The process that wrote the batch had other numbers for series and columns.
    run.columns.sort_unstable_by_key(|(number, _)| *number);
    Ok((table, run.ordered()))
}

const BAD_SPANS: DecodeError = "the series of a batch do not fit its rows";

fn count(number: i64) -> Result<usize, DecodeError> {
    u32::try_from(number).map(|number| number as usize).map_err(|_| "a batch has a wrong count")
}

fn texts(streams: &mut Streams<'_>, n: usize) -> Result<Texts, DecodeError> {
    let (ends, text) = streams.quick_texts(n)?;
    Ok(Texts { ends, text })
}

fn get_cells(streams: &mut Streams<'_>, rows: usize) -> Result<Cells, DecodeError> {
    let head = streams.integers(1)?[0];
    let kind = Kind::from_u8(head as u8).ok_or("a column has an unknown kind")?;
    let valid = if head >> 8 & 1 == 1 { Some(streams.flags(rows)?) } else { None };
    let values = match kind {
        Kind::Float => Values::Float(streams.floats(rows)?),
        Kind::Integer => Values::Integer(streams.integers(rows)?),
        Kind::Unsigned => {
            Values::Unsigned(streams.integers(rows)?.into_iter().map(i64::cast_unsigned).collect())
        }
        Kind::Boolean => Values::Boolean(streams.flags(rows)?),
        Kind::Text => Values::Text(texts(streams, rows)?),
    };
    Ok(Cells { values, valid })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Batch;
    use crate::cells::Value;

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

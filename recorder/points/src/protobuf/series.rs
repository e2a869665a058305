//! Decodes a `Series`: many rows with the same tags, column by column.

use std::borrow::Cow;

use tidewire_table::{Kind, Value};

use super::wire::{Value as Plain, Wire, put_bytes, put_varint};
use super::{Wrong, finite, measurement, point, text};
use crate::heads::HeadCache;
use crate::row_builder::{MAX_BATCH_CELLS, RowBuilder, check};

/// Encoded numbers, from packed or unpacked repeated fields.
type Numbers<'b> = Cow<'b, [u8]>;

#[derive(Debug, Default)]
struct Column<'b> {
    name: &'b str,
    kind: Option<Kind>,
    numbers: Numbers<'b>,
    texts: Vec<&'b str>,
    /// Which rows have a value, if not all have.
    rows: Numbers<'b>,
}

/// Iterates over a column's values.
struct Source<'b> {
    kind: Kind,
    numbers: Wire<'b>,
    texts: std::slice::Iter<'b, &'b str>,
    /// The next row that has a value, and the rows after it.
    next: u64,
    rows: Option<Wire<'b>>,
}

/// Adds all rows of a series. An error includes their number.
pub fn read(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    message: &[u8],
) -> Result<(), (Wrong, u64)> {
    let (mut name, mut tags) = (&b""[..], Vec::new());
    let (mut times, mut columns) = (Numbers::default(), Vec::new());
    let mut parts = || {
        let mut wire = Wire::new(message);
        while let Some(field) = wire.next()? {
            match field {
                (1, Plain::Bytes(given)) => name = given,
                (2, Plain::Bytes(entry)) => put_bytes(&mut tags, 2, entry),
                (3, value) => add_fixed(&mut times, value, "times")?,
                (4, Plain::Bytes(column)) => columns.push(Column::read(column)?),
                (1 | 2 | 4, _) => {
                    return Err(Wrong::new("", "the type of a part does not match points.proto"));
                }
                _ => {}
            }
        }
        Ok(())
    };
    let read = parts();
    let rows = times.len() as u64 / 8;
    let read = read.and_then(|()| put(into, known, name, &tags, &times, &columns));
    read.map_err(|invalid| (invalid, rows))
}

fn put(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    name: &[u8],
    tags: &[u8],
    times: &[u8],
    columns: &[Column<'_>],
) -> Result<(), Wrong> {
    let name = measurement(name)?;
    let rows = times.len() / 8;
    let mut sources = Vec::with_capacity(columns.len());
    for column in columns {
        sources.extend(column.source(rows)?);
    }
    if sources.is_empty() && rows > 0 {
        return Err(Wrong::new("columns", "expected at least one column with values"));
    }
    if sources.len() as i64 * rows as i64 > MAX_BATCH_CELLS {
        return Err(Wrong::new(
            "",
            "there are too many rows and columns to be stored together: send less at once",
        ));
    }
    let mut written = Vec::new();
    put_bytes(&mut written, 1, name.as_bytes());
    into.begin();
    let shape = into.shape(&written, || Some(Cow::Borrowed(name)));
    let shape = shape.ok_or_else(|| Wrong::kind("measurement"))?;
    let series = point::series(into, known, shape, tags)?;
    let since = into.target.since;
    let mut row = into.row(shape);
    let mut indices = Vec::with_capacity(sources.len());
    for column in columns.iter().filter(|column| column.kind.is_some()) {
        written.clear();
        put_bytes(&mut written, 1, column.name.as_bytes());
        let field = row.field(&written, || Some(Cow::Borrowed(column.name)));
        let field = field.ok_or_else(|| Wrong::kind("columns"))?;
        if !row.is_new(field) {
            return Err(Wrong::new(format!("columns.{}", column.name), "this name occurs twice"));
        }
        indices.push(field);
    }
    for (index, source) in indices.iter_mut().zip(&sources) {
        *index = row.column(*index, source.kind);
    }
    let (mut taken, mut old, mut empty) = (0, 0, 0);
    for (number, time) in (0..).zip(times.as_chunks().0) {
        let time = i64::from_le_bytes(*time);
        let mut values = 0;
        for (source, index) in sources.iter_mut().zip(&indices) {
            if let Some(value) = source.value(number)
                && time >= since
            {
                row.rows.set(*index, value);
                values += 1;
            }
        }
        match (time < since, values) {
            (true, _) => old += 1,
            (_, 0) => empty += 1,
            _ => {
                row.rows.end(series, time);
                taken += 1;
            }
        }
    }
    into.count_rows(shape, taken);
    into.report.left_out += empty;
    if old > 0 {
        into.report.refused += old - 1;
        into.report.point_error(|| Wrong::old().into());
    }
    Ok(())
}

impl<'b> Column<'b> {
    fn read(message: &'b [u8]) -> Result<Self, Wrong> {
        let (mut column, mut wire) = (Self::default(), Wire::new(message));
        let mut kinds = Vec::new();
        while let Some((field, value)) = wire.next()? {
            let member = || format!("columns.{}", column.name);
            let kind = match field {
                1 => {
                    column.name = text(value, "columns")?;
                    continue;
                }
                2 => {
                    let member = member();
                    add_fixed(&mut column.numbers, value, &member)?;
                    Kind::Float
                }
                3 | 4 | 6 => {
                    let member = member();
                    add_varints(&mut column.numbers, value, &member)?;
                    [Kind::Integer, Kind::Unsigned, Kind::Boolean][(field as usize - 3).min(2)]
                }
                5 => {
                    let text = text(value, "").map_err(|why| Wrong::new(member(), why.reason))?;
                    column.texts.push(text);
                    Kind::Text
                }
                7 => {
                    let member = member();
                    add_varints(&mut column.rows, value, &member)?;
                    continue;
                }
                _ => continue,
            };
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        check(column.name).map_err(|why| Wrong::name("columns", column.name, why))?;
        if kinds.len() > 1 {
            let member = format!("columns.{}", column.name);
            return Err(Wrong::new(member, "expected values of one type"));
        }
        column.kind = kinds.pop();
        Ok(column)
    }

    /// Its values, if it has some: as many as there are rows, or as `rows` says.
    fn source(&'b self, all: usize) -> Result<Option<Source<'b>>, Wrong> {
        let Some(kind) = self.kind else { return Ok(None) };
        let invalid = |reason: String| Err(Wrong::new(format!("columns.{}", self.name), reason));
        let values = match kind {
            Kind::Float => self.numbers.len() / 8,
            Kind::Text => self.texts.len(),
            _ => count(&self.numbers),
        };
        let expected = if self.rows.is_empty() { all } else { count(&self.rows) };
        if values != expected {
            return invalid(format!(
                "expected {expected} values, one for each row, found {values}"
            ));
        }
        let mut rows = (!self.rows.is_empty()).then(|| Wire::new(&self.rows));
        let (mut wire, mut before) = (Wire::new(&self.rows), None);
        while wire.at < wire.bytes.len() {
            let row = wire.varint()?;
            if before.is_some_and(|before| before >= row) || row >= all as u64 {
                return invalid(format!(
                    "expected its rows ascending and below {all}, found {row}"
                ));
            }
            before = Some(row);
        }
        let next = rows.as_mut().map_or(Ok(0), Wire::varint)?;
        let numbers = Wire::new(&self.numbers);
        Ok(Some(Source { kind, numbers, texts: self.texts.iter(), next, rows }))
    }
}

impl Source<'_> {
    /// The value of a row. Rows must be requested in order.
    #[inline]
    fn value(&mut self, row: u64) -> Option<Value<'_>> {
        if let Some(rows) = &mut self.rows {
            if row != self.next {
                return None;
            }
            self.next = rows.varint().unwrap_or(u64::MAX);
        }
        match self.kind {
            Kind::Float => {
                let bits = self.numbers.bytes.get(self.numbers.at..)?.first_chunk()?;
                self.numbers.at += 8;
                finite(f64::from_le_bytes(*bits))
            }
            Kind::Integer => self.numbers.varint().ok().map(|number| Value::Integer(number as i64)),
            Kind::Unsigned => self.numbers.varint().ok().map(Value::Unsigned),
            Kind::Boolean => self.numbers.varint().ok().map(|number| Value::Boolean(number != 0)),
            Kind::Text => self.texts.next().map(|text| Value::Text(text)),
        }
    }
}

fn add_fixed<'b>(to: &mut Numbers<'b>, value: Plain<'b>, member: &str) -> Result<(), Wrong> {
    match value {
        Plain::Fixed64(number) => to.to_mut().extend_from_slice(&number.to_le_bytes()),
        Plain::Bytes(packed) if packed.len() % 8 == 0 => join(to, packed),
        _ => return Err(Wrong::kind(member)),
    }
    Ok(())
}

fn add_varints<'b>(to: &mut Numbers<'b>, value: Plain<'b>, member: &str) -> Result<(), Wrong> {
    match value {
        Plain::Varint(number) => put_varint(to.to_mut(), number),
        Plain::Bytes(packed) => {
            let mut wire = Wire::new(packed);
            while wire.at < packed.len() {
                wire.varint()?;
            }
            join(to, packed);
        }
        _ => return Err(Wrong::kind(member)),
    }
    Ok(())
}

fn join<'b>(to: &mut Numbers<'b>, packed: &'b [u8]) {
    if to.is_empty() {
        *to = Cow::Borrowed(packed);
    } else {
        to.to_mut().extend_from_slice(packed);
    }
}

fn count(numbers: &[u8]) -> usize {
    numbers.iter().filter(|byte| **byte < 0x80).count()
}

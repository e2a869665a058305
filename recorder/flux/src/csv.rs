//! Annotated CSV, as clients of InfluxDB 2 read it.

use std::io::{self, Write};

use jiff::Timestamp;
use tidewire_influxql::Value;
use tidewire_influxql::result::number;

use crate::request::{Annotation, Dialect};
use crate::table::{Cells, Column, Kind, Table};

const FLUSH_BYTES: usize = 64 << 10;

/// Writes results one after the other.
pub(crate) struct Writer<'a> {
    out: &'a mut dyn Write,
    dialect: &'a Dialect,
    buffer: Vec<u8>,
    cells: CellWriter,
    pub has_written: bool,
}

/// A part of a table's rows.
enum Part<'a> {
    /// Constant in all rows, including the delimiters around it.
    Same(Vec<u8>),
    Each(&'a [Value]),
}

impl<'a> Writer<'a> {
    pub fn new(out: &'a mut dyn Write, dialect: &'a Dialect) -> Self {
        Self { out, dialect, buffer: Vec::new(), cells: CellWriter::default(), has_written: false }
    }

    /// Writes the tables of a result, and the empty line after it.
    pub fn result(&mut self, name: &str, tables: &[Table]) -> io::Result<()> {
        let mut before: Option<&Table> = None;
        for (number, table) in tables.iter().enumerate() {
            let like = |before: &Table| before.rows > 0 && table.rows > 0 && alike(before, table);
            if !before.is_some_and(like) {
                if before.is_some() {
                    self.buffer.extend(b"\r\n");
                }
                self.head(name, number, table);
            }
            self.rows(name, number, table)?;
            before = Some(table);
        }
        self.buffer.extend(b"\r\n");
        self.flush()
    }

    /// Ends the response with an error table.
    pub fn error(&mut self, message: &str) -> io::Result<()> {
        self.buffer.extend(b"\r\n");
        for annotation in &self.dialect.annotations {
            let cells = match annotation {
                Annotation::Datatype => ["#datatype", "string", "string"],
                Annotation::Group => ["#group", "true", "true"],
                Annotation::Default => ["#default", "", ""],
            };
            self.line(&cells);
        }
        self.line(&["", "error", "reference"]);
        self.line(&["", message, ""]);
        self.flush()
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.has_written |= !self.buffer.is_empty();
        self.out.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    fn line(&mut self, cells: &[&str]) {
        for (index, cell) in cells.iter().enumerate() {
            if index > 0 {
                push(self.dialect.delimiter, &mut self.buffer);
            }
            quoted(cell, self.dialect.delimiter, &mut self.buffer);
        }
        self.buffer.extend(b"\r\n");
    }

    /// Writes the annotations and the header row.
    fn head(&mut self, name: &str, number: usize, table: &Table) {
        let (is_empty, number) = (table.rows == 0, number.to_string());
        let row = |first: [&str; 3], cell: &dyn Fn(&Column) -> String| {
            let first = first.map(str::to_owned).into_iter();
            first.chain(table.columns.iter().map(cell)).collect::<Vec<String>>()
        };
        let mut rows = Vec::new();
        for annotation in &self.dialect.annotations {
            rows.push(match annotation {
                Annotation::Datatype => {
                    let kind = |column: &Column| datatype(column.kind).to_owned();
                    row(["#datatype", "string", "long"], &kind)
                }
                Annotation::Group => {
                    row(["#group", "false", "false"], &|column| column.key.to_string())
                }
                // A table without rows still has its group key.
                Annotation::Default => {
                    let value = |column: &Column| match is_empty && column.key {
                        true => text(column.cells.get(0)),
                        false => String::new(),
                    };
                    row(["#default", name, if is_empty { &number } else { "" }], &value)
                }
            });
        }
        if self.dialect.header {
            rows.push(row(["", "result", "table"], &|column| column.name.to_string()));
        }
        for row in rows {
            self.line(&row.iter().map(String::as_str).collect::<Vec<&str>>());
        }
    }

    fn rows(&mut self, name: &str, number: usize, table: &Table) -> io::Result<()> {
        let delimiter = self.dialect.delimiter;
        let has_default = self.dialect.annotations.contains(&Annotation::Default);
        let mut same = Vec::new();
        push(delimiter, &mut same);
        quoted(if has_default { "" } else { name }, delimiter, &mut same);
        push(delimiter, &mut same);
        same.extend(number.to_string().as_bytes());
        let mut parts = Vec::new();
        for column in &table.columns {
            push(delimiter, &mut same);
            match &column.cells {
                Cells::Same(value) => self.cells.cell(value, delimiter, &mut same),
                Cells::Each(values) => {
                    parts.push(Part::Same(std::mem::take(&mut same)));
                    parts.push(Part::Each(values));
                }
            }
        }
        same.extend(b"\r\n");
        parts.push(Part::Same(same));
        for row in 0..table.rows {
            for part in &parts {
                match part {
                    Part::Same(bytes) => self.buffer.extend_from_slice(bytes),
                    Part::Each(values) => {
                        self.cells.cell(&values[row], delimiter, &mut self.buffer);
                    }
                }
            }
            if self.buffer.len() >= FLUSH_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }
}

/// Whether two tables can share a header.
fn alike(a: &Table, b: &Table) -> bool {
    let like = |a: &Column, b: &Column| a.name == b.name && a.kind == b.kind && a.key == b.key;
    a.columns.len() == b.columns.len() && a.columns.iter().zip(&b.columns).all(|(a, b)| like(a, b))
}

fn datatype(kind: Kind) -> &'static str {
    match kind {
        Kind::Boolean => "boolean",
        Kind::Long => "long",
        Kind::UnsignedLong => "unsignedLong",
        Kind::Double => "double",
        Kind::Text => "string",
        Kind::Time => "dateTime:RFC3339",
    }
}

/// A value as an unquoted cell.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Text(text) => text.to_string(),
        value => {
            let mut out = Vec::new();
            CellWriter::default().cell(value, ',', &mut out);
            String::from_utf8_lossy(&out).into_owned()
        }
    }
}

fn push(c: char, out: &mut Vec<u8>) {
    out.extend(c.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Quotes a string if it needs it.
fn quoted(text: &str, delimiter: char, out: &mut Vec<u8>) {
    let special = |c: char| matches!(c, '"' | '\r' | '\n') || c == delimiter;
    if !text.contains(special) && !text.starts_with(char::is_whitespace) {
        return out.extend(text.as_bytes());
    }
    out.push(b'"');
    for (index, part) in text.split('"').enumerate() {
        if index > 0 {
            out.extend(b"\"\"");
        }
        out.extend(part.as_bytes());
    }
    out.push(b'"');
}

/// Writes cells, and caches the prefix that timestamps of one minute share.
#[derive(Default)]
struct CellWriter {
    minute: Option<i64>,
    /// `2026-05-01T12:00:`
    text: String,
}

impl CellWriter {
    fn cell(&mut self, value: &Value, delimiter: char, out: &mut Vec<u8>) {
        // Writing to memory does not fail.
        let _ = match value {
            Value::Null => Ok(()),
            Value::Float(value) if value.is_nan() => write!(out, "NaN"),
            Value::Float(value) if value.is_infinite() => {
                write!(out, "{}Inf", if *value > 0.0 { '+' } else { '-' })
            }
            Value::Float(value) => {
                number(*value, out);
                Ok(())
            }
            Value::Integer(value) => write!(out, "{value}"),
            Value::Unsigned(value) => write!(out, "{value}"),
            Value::Boolean(value) => write!(out, "{value}"),
            Value::Text(text) => {
                quoted(text, delimiter, out);
                Ok(())
            }
            Value::Time(time) => {
                self.time(*time, out);
                Ok(())
            }
        };
    }

    /// RFC 3339, with as many digits as are needed.
    fn time(&mut self, ns: i64, out: &mut Vec<u8>) {
        const MINUTE: i64 = 60_000_000_000;
        let (minute, rest) = (ns.div_euclid(MINUTE), ns.rem_euclid(MINUTE));
        if self.minute != Some(minute) {
            let start = Timestamp::from_nanosecond(i128::from(minute) * i128::from(MINUTE));
            let start = start.unwrap_or_default().to_string();
            self.text = start[..start.len().saturating_sub(3)].to_owned();
            self.minute = Some(minute);
        }
        out.extend(self.text.as_bytes());
        let (second, mut fraction) = (rest / 1_000_000_000, rest % 1_000_000_000);
        out.extend([b'0' + (second / 10) as u8, b'0' + (second % 10) as u8]);
        if fraction > 0 {
            out.push(b'.');
            while fraction > 0 {
                out.push(b'0' + (fraction / 100_000_000) as u8);
                fraction = fraction % 100_000_000 * 10;
            }
        }
        out.push(b'Z');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_the_digits_they_need() {
        let mut cells = CellWriter::default();
        for time in [
            "2023-11-14T22:13:20Z",
            "2023-11-14T22:13:59.000000001Z",
            "2023-11-14T22:14:00.5Z",
            "1969-12-31T23:59:59.99Z",
            "1677-09-21T00:12:43.145224193Z",
        ] {
            let mut out = Vec::new();
            let ns = time.parse::<Timestamp>().unwrap().as_nanosecond();
            cells.time(i64::try_from(ns).unwrap(), &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), time);
        }
    }

    #[test]
    fn strings_are_quoted_where_they_must_be() {
        for (text, written) in [
            ("plain text", "plain text"),
            ("a,b", "\"a,b\""),
            ("say \"a\"", "\"say \"\"a\"\"\""),
            ("two\nlines", "\"two\nlines\""),
            (" blank", "\" blank\""),
            ("", ""),
        ] {
            let mut out = Vec::new();
            quoted(text, ',', &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), written);
        }
    }
}

//! Writes results as the *annotated CSV* that clients of InfluxDB 2 read.
//!
//! A header names the columns. The client may ask for *annotation* rows above it, which give each
//! column's type, whether it is in the group key, and its default. Every row begins with three
//! cells: the annotation's name, the result's name, and the table's number. Consecutive tables with
//! the same columns share one header.

use std::io::{self, Write};

use jiff::Timestamp;
use tidewire_influxql::Value;
use tidewire_influxql::result::number as write_float;

use crate::request::{Annotation, Dialect};
use crate::table::{Cells, Column, ColumnKind, Table};
use crate::time::SECOND;

/// Rows are collected up to about this size before they are written out.
const FLUSH_BYTES: usize = 64 << 10;

/// Writes results one after the other.
pub(crate) struct CsvWriter<'a> {
    out: &'a mut dyn Write,
    dialect: &'a Dialect,
    buffer: Vec<u8>,
    cells: CellWriter,
    /// Whether output has begun, after which an error can only be reported inside the CSV.
    pub has_written: bool,
}

/// A piece of the template from which all rows of a table are written.
enum RowPart<'a> {
    /// Cells and delimiters that are the same in all rows, and so are formatted only once.
    Constant(Vec<u8>),
    Varying(&'a [Value]),
}

impl<'a> CsvWriter<'a> {
    pub fn new(out: &'a mut dyn Write, dialect: &'a Dialect) -> Self {
        Self { out, dialect, buffer: Vec::new(), cells: CellWriter::default(), has_written: false }
    }

    /// Writes the tables of a result, and the empty line after it.
    pub fn write_result(&mut self, name: &str, tables: &[Table]) -> io::Result<()> {
        for (table_number, table) in tables.iter().enumerate() {
            if table_number == 0 {
                self.write_header(name, table_number, table);
            } else if !can_share_header(&tables[table_number - 1], table) {
                self.buffer.extend(b"\r\n");
                self.write_header(name, table_number, table);
            }
            self.write_rows(name, table_number, table)?;
        }
        self.buffer.extend(b"\r\n");
        self.flush()
    }

    /// Ends the response with an error table.
    pub fn write_error(&mut self, message: &str) -> io::Result<()> {
        self.buffer.extend(b"\r\n");
        for annotation in &self.dialect.annotations {
            let cells = match annotation {
                Annotation::Datatype => ["#datatype", "string", "string"],
                Annotation::Group => ["#group", "true", "true"],
                Annotation::Default => ["#default", "", ""],
            };
            self.write_line(&cells);
        }
        self.write_line(&["", "error", "reference"]);
        self.write_line(&["", message, ""]);
        self.flush()
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.has_written |= !self.buffer.is_empty();
        self.out.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    fn write_line(&mut self, cells: &[&str]) {
        for (index, cell) in cells.iter().enumerate() {
            if index > 0 {
                write_char(self.dialect.delimiter, &mut self.buffer);
            }
            write_string(cell, self.dialect.delimiter, &mut self.buffer);
        }
        self.buffer.extend(b"\r\n");
    }

    /// Writes the annotations and the header row.
    fn write_header(&mut self, name: &str, table_number: usize, table: &Table) {
        // A table without rows shows its number and its group key as defaults.
        let is_empty = table.row_count == 0;
        let default_number = if is_empty { table_number.to_string() } else { String::new() };
        let default_value = |column: &Column| {
            if is_empty && column.is_key { to_text(column.cells.get(0)) } else { String::new() }
        };

        for annotation in &self.dialect.annotations {
            match annotation {
                Annotation::Datatype => {
                    let leading = ["#datatype", "string", "long"];
                    self.write_header_row(leading, table, |column| datatype(column.kind).into());
                }
                Annotation::Group => {
                    let leading = ["#group", "false", "false"];
                    self.write_header_row(leading, table, |column| column.is_key.to_string());
                }
                Annotation::Default => {
                    let leading = ["#default", name, &default_number];
                    self.write_header_row(leading, table, default_value);
                }
            }
        }
        if self.dialect.header {
            self.write_header_row(["", "result", "table"], table, |column| column.name.to_string());
        }
    }

    fn write_header_row(
        &mut self,
        leading: [&str; 3],
        table: &Table,
        cell_for: impl Fn(&Column) -> String,
    ) {
        let column_cells: Vec<String> = table.columns.iter().map(cell_for).collect();
        let mut cells = leading.to_vec();
        cells.extend(column_cells.iter().map(String::as_str));
        self.write_line(&cells);
    }

    fn row_template<'t>(
        &mut self,
        name: &str,
        table_number: usize,
        table: &'t Table,
    ) -> Vec<RowPart<'t>> {
        let delimiter = self.dialect.delimiter;
        // The result's name is left out if the annotation `#default` has it.
        let has_default = self.dialect.annotations.contains(&Annotation::Default);
        let mut constant = Vec::new();
        write_char(delimiter, &mut constant);
        write_string(if has_default { "" } else { name }, delimiter, &mut constant);
        write_char(delimiter, &mut constant);
        constant.extend(table_number.to_string().as_bytes());

        let mut parts = Vec::new();
        for column in &table.columns {
            write_char(delimiter, &mut constant);
            match &column.cells {
                Cells::Constant(value) => self.cells.write_cell(value, delimiter, &mut constant),
                Cells::Varying(values) => {
                    parts.push(RowPart::Constant(std::mem::take(&mut constant)));
                    parts.push(RowPart::Varying(values));
                }
            }
        }
        constant.extend(b"\r\n");
        parts.push(RowPart::Constant(constant));
        parts
    }

    fn write_rows(&mut self, name: &str, table_number: usize, table: &Table) -> io::Result<()> {
        let delimiter = self.dialect.delimiter;
        let parts = self.row_template(name, table_number, table);
        for row in 0..table.row_count {
            for part in &parts {
                match part {
                    RowPart::Constant(bytes) => self.buffer.extend_from_slice(bytes),
                    RowPart::Varying(values) => {
                        self.cells.write_cell(&values[row], delimiter, &mut self.buffer);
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

/// A table without rows shares no header, since only its header shows it.
fn can_share_header(a: &Table, b: &Table) -> bool {
    let is_same_column =
        |(a, b): (&Column, &Column)| a.name == b.name && a.kind == b.kind && a.is_key == b.is_key;
    a.row_count > 0
        && b.row_count > 0
        && a.columns.len() == b.columns.len()
        && a.columns.iter().zip(&b.columns).all(is_same_column)
}

fn datatype(kind: ColumnKind) -> &'static str {
    match kind {
        ColumnKind::Boolean => "boolean",
        ColumnKind::Long => "long",
        ColumnKind::UnsignedLong => "unsignedLong",
        ColumnKind::Double => "double",
        ColumnKind::Text => "string",
        ColumnKind::Time => "dateTime:RFC3339",
    }
}

/// A value as an unquoted cell.
pub(crate) fn to_text(value: &Value) -> String {
    match value {
        Value::Text(text) => text.to_string(),
        value => {
            let mut out = Vec::new();
            CellWriter::default().write_cell(value, ',', &mut out);
            String::from_utf8_lossy(&out).into_owned()
        }
    }
}

fn write_display(value: impl std::fmt::Display, out: &mut Vec<u8>) {
    // Writing to memory does not fail.
    let _ = write!(out, "{value}");
}

fn write_char(c: char, out: &mut Vec<u8>) {
    out.extend(c.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Quotes a string if it needs it.
fn write_string(text: &str, delimiter: char, out: &mut Vec<u8>) {
    let special = |c: char| matches!(c, '"' | '\r' | '\n') || c == delimiter;
    if !text.contains(special) && !text.starts_with(char::is_whitespace) {
        out.extend(text.as_bytes());
        return;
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
    /// The minute since the Unix epoch that `minute_prefix` is for.
    minute: Option<i64>,
    /// A timestamp up to its seconds, such as `2026-05-01T12:00:`.
    minute_prefix: String,
}

impl CellWriter {
    fn write_cell(&mut self, value: &Value, delimiter: char, out: &mut Vec<u8>) {
        match value {
            Value::Null => {}
            Value::Float(value) if value.is_nan() => out.extend(b"NaN"),
            Value::Float(f64::INFINITY) => out.extend(b"+Inf"),
            Value::Float(f64::NEG_INFINITY) => out.extend(b"-Inf"),
            Value::Float(value) => write_float(*value, out),
            Value::Integer(value) => write_display(value, out),
            Value::Unsigned(value) => write_display(value, out),
            Value::Boolean(value) => write_display(value, out),
            Value::Text(text) => write_string(text, delimiter, out),
            Value::Time(time) => self.write_time(*time, out),
        }
    }

    /// Writes a time in RFC 3339, with as many decimals as are needed.
    fn write_time(&mut self, ns: i64, out: &mut Vec<u8>) {
        const MINUTE: i64 = 60 * SECOND;
        const TENTH: i64 = SECOND / 10;

        let minute = ns.div_euclid(MINUTE);
        if self.minute != Some(minute) {
            let start = Timestamp::from_nanosecond(i128::from(minute) * i128::from(MINUTE));
            let start = start.unwrap_or_default().to_string();
            self.minute_prefix = start[..start.len().saturating_sub("00Z".len())].to_owned();
            self.minute = Some(minute);
        }
        out.extend(self.minute_prefix.as_bytes());

        let ns_in_minute = ns.rem_euclid(MINUTE);
        let second = ns_in_minute / SECOND;
        out.extend([b'0' + (second / 10) as u8, b'0' + (second % 10) as u8]);

        let mut fraction = ns_in_minute % SECOND;
        if fraction > 0 {
            out.push(b'.');
            // Each round writes the first decimal and shifts it out, until only zeros remain.
            while fraction > 0 {
                out.push(b'0' + (fraction / TENTH) as u8);
                fraction = fraction % TENTH * 10;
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
            cells.write_time(i64::try_from(ns).unwrap(), &mut out);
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
            write_string(text, ',', &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), written);
        }
    }
}

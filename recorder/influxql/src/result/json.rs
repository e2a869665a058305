//! Writes results in the JSON of InfluxDB 1, as one document or in chunks.
//!
//! The text is written straight into a buffer, and floats get the digits that InfluxDB gives them.

use std::fmt::Display;
use std::io::Write;

use serde::Serialize;

use crate::error::QueryError;
use crate::result::{Epoch, QueryResult, Series};
use crate::value::Value;

/// The buffer of a document starts with room for a small result.
const INITIAL_CAPACITY: usize = 256;

/// Writes the results of a query's statements. One that failed has its own error.
///
/// ```
/// use tidewire_influxql::result::{Epoch, QueryResult, Series, json};
///
/// let names = ["plant".to_owned()];
/// let results = [Ok(QueryResult::from(Series::list("databases", "name", names)))];
/// assert_eq!(
///     String::from_utf8(json(&results, Epoch::default()))?,
///     r#"{"results":[{"statement_id":0,"series":[{"name":"databases","columns":["name"],"values":[["plant"]]}]}]}"#
/// );
/// # Ok::<(), std::string::FromUtf8Error>(())
/// ```
pub fn json(results: &[Result<QueryResult, QueryError>], epoch: Epoch) -> Vec<u8> {
    let mut out = Vec::with_capacity(INITIAL_CAPACITY);
    out.extend(b"{\"results\":[");
    for (statement_id, result) in results.iter().enumerate() {
        comma_unless_first(statement_id, &mut out);
        out.extend(b"{\"statement_id\":");
        serialize(&statement_id, &mut out);
        match result {
            Err(error) => write_error(error, &mut out),
            Ok(result) if result.series.is_empty() => write_warnings(result, &mut out),
            Ok(result) => {
                write_warnings(result, &mut out);
                out.extend(b",\"series\":[");
                for (index, series) in result.series.iter().enumerate() {
                    comma_unless_first(index, &mut out);
                    write_unclosed_series(series, series.rows(), result, epoch, &mut out);
                    out.push(b'}');
                }
                out.push(b']');
            }
        }
        out.push(b'}');
    }
    out.extend(b"]}");
    out
}

/// Writes the result of one statement as several documents, each with at most `max_rows` rows of
/// one series, as InfluxDB does for `chunked=true`. What is continued is marked `partial`.
///
/// ```
/// use tidewire_influxql::result::{Epoch, QueryResult, Series, chunks};
///
/// let names = ["plant", "robots"].map(String::from);
/// let result = Ok(QueryResult::from(Series::list("databases", "name", names)));
/// let documents: Vec<Vec<u8>> = chunks(0, &result, Epoch::default(), 1).collect();
/// assert_eq!(
///     String::from_utf8(documents[0].clone())?,
///     r#"{"results":[{"statement_id":0,"series":[{"name":"databases","columns":["name"],"values":[["plant"]],"partial":true}],"partial":true}]}"#
/// );
/// # Ok::<(), std::string::FromUtf8Error>(())
/// ```
pub fn chunks(
    statement_id: usize,
    result: &Result<QueryResult, QueryError>,
    epoch: Epoch,
    max_rows: usize,
) -> impl Iterator<Item = Vec<u8>> {
    let max_rows = max_rows.max(1);

    let series_count = result.as_ref().map_or(0, |result| result.series.len());

    let documents = result.iter().flat_map(move |result| {
        let writer = ChunkWriter { statement_id, result, epoch, max_rows };
        (0..series_count).flat_map(move |series_index| writer.documents(series_index))
    });
    // An error or an empty result still needs one document.
    let sole_document = (series_count == 0).then(|| document_without_series(statement_id, result));
    documents.chain(sole_document)
}

/// Splits the series of one result into documents of at most `max_rows` rows.
#[derive(Clone, Copy)]
struct ChunkWriter<'a> {
    statement_id: usize,
    result: &'a QueryResult,
    epoch: Epoch,
    max_rows: usize,
}

impl ChunkWriter<'_> {
    /// The documents of one series. There is one even if it has no rows.
    fn documents(self, series_index: usize) -> impl Iterator<Item = Vec<u8>> {
        let row_count = self.result.series[series_index].rows().len();
        let first_rows = (0..row_count.max(1)).step_by(self.max_rows);
        first_rows.map(move |first_row| self.document(series_index, first_row))
    }

    fn document(self, series_index: usize, first_row: usize) -> Vec<u8> {
        const PARTIAL: &[u8] = b",\"partial\":true";
        let series = &self.result.series[series_index];
        let rows = series.rows().skip(first_row).take(self.max_rows);
        let has_more_rows = first_row + self.max_rows < series.rows().len();
        let has_more_series = series_index + 1 < self.result.series.len();

        let mut out = begin_document(self.statement_id);
        write_warnings(self.result, &mut out);
        out.extend(b",\"series\":[");
        write_unclosed_series(series, rows, self.result, self.epoch, &mut out);
        if has_more_rows {
            out.extend(PARTIAL);
        }
        out.extend(b"}]");
        if has_more_rows || has_more_series {
            out.extend(PARTIAL);
        }
        out.extend(b"}]}");
        out
    }
}

fn document_without_series(
    statement_id: usize,
    result: &Result<QueryResult, QueryError>,
) -> Vec<u8> {
    let mut out = begin_document(statement_id);
    match result {
        Ok(result) => write_warnings(result, &mut out),
        Err(error) => write_error(error, &mut out),
    }
    out.extend(b"}]}");
    out
}

fn write_error(error: &QueryError, out: &mut Vec<u8>) {
    out.extend(b",\"error\":");
    write_string(&error.to_string(), out);
}

/// Writes the warnings of a result, where InfluxDB has them.
fn write_warnings(result: &QueryResult, out: &mut Vec<u8>) {
    if result.warnings.is_empty() {
        return;
    }
    out.extend(b",\"messages\":[");
    for (index, warning) in result.warnings.iter().enumerate() {
        comma_unless_first(index, out);
        out.extend(b"{\"level\":\"warning\",\"text\":");
        write_string(warning, out);
        out.push(b'}');
    }
    out.push(b']');
}

fn begin_document(statement_id: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(INITIAL_CAPACITY);
    out.extend(b"{\"results\":[{\"statement_id\":");
    write_display(statement_id, &mut out);
    out
}

/// Writes a series with some of its rows. The caller adds the closing brace, so that it can mark
/// the series as partial first.
fn write_unclosed_series<'a>(
    series: &Series,
    rows: impl Iterator<Item = &'a [Value]>,
    result: &QueryResult,
    epoch: Epoch,
    out: &mut Vec<u8>,
) {
    out.push(b'{');
    if let Some(name) = &series.name {
        out.extend(b"\"name\":");
        write_string(name, out);
        out.push(b',');
    }
    if !series.tags.is_empty() {
        out.extend(b"\"tags\":{");
        for (index, (tag, value)) in series.tags.iter().enumerate() {
            comma_unless_first(index, out);
            write_string(tag, out);
            out.push(b':');
            write_string(value, out);
        }
        out.extend(b"},");
    }

    out.extend(b"\"columns\":[");
    for (index, column) in series.columns.iter().enumerate() {
        comma_unless_first(index, out);
        write_string(column, out);
    }

    out.extend(b"],\"values\":[");
    for (row_index, row) in rows.enumerate() {
        comma_unless_first(row_index, out);
        out.push(b'[');
        for (index, value) in row.iter().enumerate() {
            comma_unless_first(index, out);
            match value {
                Value::Null => out.extend(b"null"),
                Value::Float(value) => write_float(*value, out),
                Value::Integer(value) => serialize(value, out),
                Value::Unsigned(value) => serialize(value, out),
                Value::Boolean(value) => serialize(value, out),
                Value::Text(text) => write_string(text, out),
                Value::Time(ns) => epoch.write(*ns, result.zone.as_ref(), out),
            }
        }
        out.push(b']');
    }
    out.push(b']');
}

fn comma_unless_first(index: usize, out: &mut Vec<u8>) {
    if index > 0 {
        out.push(b',');
    }
}

fn write_display(value: impl Display, out: &mut Vec<u8>) {
    // Writing to memory does not fail.
    let _ = write!(out, "{value}");
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    serialize(text, out);
}

/// Writes the shortest decimal that round-trips. An integral one has no `.0`, as in InfluxDB.
fn write_float(value: f64, out: &mut Vec<u8>) {
    if value == 0.0 || (1e-4..1e15).contains(&value.abs()) {
        return number(value, out);
    }

    // Very large and very small numbers may need an exponent.
    serialize(&value, out);
    if out.ends_with(b".0") {
        out.truncate(out.len() - 2);
    }
}

/// Writes the shortest decimal that round-trips, without an exponent.
///
/// ```
/// let mut out = Vec::new();
/// tidewire_influxql::result::number(-12.50, &mut out);
/// assert_eq!(out, b"-12.5");
/// ```
pub fn number(value: f64, out: &mut Vec<u8>) {
    // With up to this many digits, at most one decimal maps to a given float.
    const MAX_EXACT: f64 = 1e15;
    // The fast path: sensor values are mostly multiples of a tenth or a hundredth.
    for (decimals, scale) in [(0, 1.0), (1, 10.0), (2, 100.0), (3, 1e3), (4, 1e4)] {
        let scaled = value.abs() * scale;
        if scaled.is_nan() || scaled >= MAX_EXACT {
            break;
        }
        let digits = (scaled + 0.5) as u64;
        if digits as f64 / scale == value.abs() {
            if value.is_sign_negative() {
                out.push(b'-');
            }
            return write_decimal(digits, decimals, out);
        }
    }
    write_display(value, out);
}

/// Writes `digits` with a point before the last `decimals` of them: 7 with 2 decimals is `0.07`.
fn write_decimal(digits: u64, decimals: usize, out: &mut Vec<u8>) {
    let start = out.len();
    serialize(&digits, out);
    if decimals > 0 {
        let leading_zeros = (decimals + 1).saturating_sub(out.len() - start);
        out.splice(start..start, std::iter::repeat_n(b'0', leading_zeros));
        out.insert(out.len() - decimals, b'.');
    }
}

pub(super) fn serialize<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) {
    // Strings and numbers always serialise, and writing to memory does not fail.
    let _ = serde_json::to_writer(out, value);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(value: f64) -> String {
        let mut out = Vec::new();
        write_float(value, &mut out);
        String::from_utf8(out).unwrap()
    }

    /// The number of significant digits.
    fn digits(text: &str) -> usize {
        let digits = text.split('e').next().unwrap_or_default().replace(['-', '.'], "");
        digits.trim_matches('0').len()
    }

    #[test]
    fn numbers_have_the_fewest_digits_that_mean_them() {
        for (value, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (12.0, "12"),
            (-0.5, "-0.5"),
            (0.07, "0.07"),
            (-100.25, "-100.25"),
            (0.0003, "0.0003"),
            (1.1 + 2.2, "3.3000000000000003"),
            (123_456_789_012_345.0, "123456789012345"),
            (0.1 + 0.2, "0.30000000000000004"),
            (1e300, "1e+300"),
            (5e-324, "5e-324"),
        ] {
            assert_eq!(written(value), text);
        }
        let mut bits = 0x9e37_79b9_7f4a_7c15u64;
        for round in 0..200_000 {
            bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let any = f64::from_bits(bits);
            let scale = 10f64.powi(round % 8);
            for value in [any, (any.rem_euclid(1e6) * scale).round() / scale] {
                if value.is_finite() {
                    let text = written(value);
                    assert_eq!(text.parse::<f64>().unwrap().to_bits(), value.to_bits(), "{text}");
                    assert_eq!(digits(&text), digits(&format!("{value:e}")), "{text}");
                }
            }
        }
    }
}

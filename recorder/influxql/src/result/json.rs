//! InfluxDB v1's JSON.

use std::fmt::Display;
use std::io::Write;

use serde::Serialize;

use crate::error::QueryError;
use crate::result::{Epoch, QueryResult, Series};
use crate::value::Value;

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
    let mut out = Vec::with_capacity(256);
    out.extend(b"{\"results\":[");
    for (number, result) in results.iter().enumerate() {
        comma(number, &mut out);
        out.extend(b"{\"statement_id\":");
        serialize(&number, &mut out);
        match result {
            Err(error) => {
                out.extend(b",\"error\":");
                quoted(&error.to_string(), &mut out);
            }
            Ok(result) if result.series.is_empty() => warn(result, &mut out),
            Ok(result) => {
                warn(result, &mut out);
                out.extend(b",\"series\":[");
                for (index, series) in result.series.iter().enumerate() {
                    comma(index, &mut out);
                    write(series, series.rows(), result, epoch, &mut out);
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

/// Writes the result of one statement as several documents, each with at most `max_rows` rows of one series, as InfluxDB
/// does for `chunked=true`. What is continued is marked `partial`.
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
    number: usize,
    result: &Result<QueryResult, QueryError>,
    epoch: Epoch,
    max_rows: usize,
) -> impl Iterator<Item = Vec<u8>> {
    let max_rows = max_rows.max(1);
    let series = || result.iter().flat_map(|result| result.series.iter().map(move |s| (result, s)));
    let all = series().count();
    let parts = (1..).zip(series()).flat_map(move |(index, (result, series))| {
        let rows = series.rows().len();
        (0..rows.max(1)).step_by(max_rows).map(move |start| {
            let mut out = begin(number);
            warn(result, &mut out);
            out.extend(b",\"series\":[");
            write(series, series.rows().skip(start).take(max_rows), result, epoch, &mut out);
            let is_cut = start + max_rows < rows;
            out.extend(if is_cut { &b",\"partial\":true}]"[..] } else { b"}]" });
            let more = is_cut || index < all;
            out.extend(if more { &b",\"partial\":true}]}"[..] } else { b"}]}" });
            out
        })
    });
    let alone = (all == 0).then(|| {
        let mut out = begin(number);
        match result {
            Ok(result) => warn(result, &mut out),
            Err(error) => {
                out.extend(b",\"error\":");
                quoted(&error.to_string(), &mut out);
            }
        }
        out.extend(b"}]}");
        out
    });
    parts.chain(alone)
}

/// Writes the warnings of a result, where InfluxDB has them.
fn warn(result: &QueryResult, out: &mut Vec<u8>) {
    if result.warnings.is_empty() {
        return;
    }
    out.extend(b",\"messages\":[");
    for (number, warning) in result.warnings.iter().enumerate() {
        comma(number, out);
        out.extend(b"{\"level\":\"warning\",\"text\":");
        quoted(warning, out);
        out.push(b'}');
    }
    out.push(b']');
}

fn begin(number: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    out.extend(b"{\"results\":[{\"statement_id\":");
    display(number, &mut out);
    out
}

/// Writes some rows of a series, up to the closing brace.
fn write<'a>(
    series: &Series,
    rows: impl Iterator<Item = &'a [Value]>,
    result: &QueryResult,
    epoch: Epoch,
    out: &mut Vec<u8>,
) {
    out.push(b'{');
    if let Some(name) = &series.name {
        out.extend(b"\"name\":");
        quoted(name, out);
        out.push(b',');
    }
    if !series.tags.is_empty() {
        out.extend(b"\"tags\":{");
        for (index, (tag, value)) in series.tags.iter().enumerate() {
            comma(index, out);
            quoted(tag, out);
            out.push(b':');
            quoted(value, out);
        }
        out.extend(b"},");
    }
    out.extend(b"\"columns\":[");
    for (index, column) in series.columns.iter().enumerate() {
        comma(index, out);
        quoted(column, out);
    }
    out.extend(b"],\"values\":[");
    for (number, row) in rows.enumerate() {
        comma(number, out);
        out.push(b'[');
        for (index, value) in row.iter().enumerate() {
            comma(index, out);
            match value {
                Value::Null => out.extend(b"null"),
                Value::Float(value) => float(*value, out),
                Value::Integer(value) => serialize(value, out),
                Value::Unsigned(value) => serialize(value, out),
                Value::Boolean(value) => serialize(value, out),
                Value::Text(text) => quoted(text, out),
                Value::Time(ns) => epoch.write(*ns, result.zone.as_ref(), out),
            }
        }
        out.push(b']');
    }
    out.push(b']');
}

fn comma(index: usize, out: &mut Vec<u8>) {
    if index > 0 {
        out.push(b',');
    }
}

fn display(value: impl Display, out: &mut Vec<u8>) {
    // Writing to memory does not fail.
    let _ = write!(out, "{value}");
}

fn quoted(text: &str, out: &mut Vec<u8>) {
    serialize(text, out);
}

/// Writes the shortest decimal that round-trips. An integral one has no `.0`, as in InfluxDB.
fn float(value: f64, out: &mut Vec<u8>) {
    if value == 0.0 || (1e-4..1e15).contains(&value.abs()) {
        return number(value, out);
    }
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
            return decimal(digits, decimals, out);
        }
    }
    display(value, out);
}

/// Writes digits with a point before the last ones.
fn decimal(digits: u64, decimals: usize, out: &mut Vec<u8>) {
    let start = out.len();
    serialize(&digits, out);
    if decimals > 0 {
        let missing = (decimals + 1).saturating_sub(out.len() - start);
        out.splice(start..start, std::iter::repeat_n(b'0', missing));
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
        float(value, &mut out);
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

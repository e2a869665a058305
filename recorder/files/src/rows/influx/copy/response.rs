//! Runs a statement on InfluxDB, and parses the answer as it arrives.
//!
//! The answer of `/query` comes in *chunks*, one JSON document in each line. All but the last are
//! marked `partial`, which is how an answer that broke off is told from a complete one.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::io::{BufRead, BufReader, Read};

use serde::Deserialize;
use serde::de::{Deserializer, Visitor};
use tidewire_line::shown;
use tidewire_store::{Kind, Value};

use super::{CopyError, Source};

/// A chunk is held in memory as a whole.
const MAX_CHUNK_BYTES: u64 = 128 << 20;
const READ_BUFFER_BYTES: usize = 256 << 10;
/// An error quotes so much of an answer that is not JSON.
const MAX_QUOTED_BYTES: usize = 200;

/// A chunk of names or counts has up to so many rows.
pub const LISTED_ROWS: usize = 10_000;

/// These errors end a query when the server shuts down, so a later attempt may succeed.
const SHUTDOWN_ERRORS: [&str; 3] =
    ["query engine shutdown", "query interrupted", "engine is closed"];

#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// The result has an infinite float or NaN.
    #[error("a float is not finite, so InfluxDB cannot send it as JSON")]
    NotFinite,
    #[error(transparent)]
    Other(#[from] CopyError),
}

impl From<QueryError> for CopyError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::NotFinite => Self::Refused(error.to_string()),
            QueryError::Other(error) => error,
        }
    }
}

pub type SeriesVisitor<'a> = dyn FnMut(&ResponseSeries<'_>) -> Result<(), CopyError> + 'a;

#[derive(Debug, Deserialize)]
struct ResponseChunk<'a> {
    #[serde(default, borrow)]
    results: Vec<StatementResult<'a>>,
    error: Option<String>,
}

#[derive(Debug, Deserialize)]
struct StatementResult<'a> {
    #[serde(default, borrow)]
    series: Vec<ResponseSeries<'a>>,
    error: Option<String>,
    /// More chunks follow.
    #[serde(default)]
    partial: bool,
}

/// Some rows of one series.
#[derive(Debug, Deserialize)]
pub struct ResponseSeries<'a> {
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[serde(default)]
    columns: Vec<String>,
    #[serde(default, borrow)]
    pub values: Vec<Vec<ResponseCell<'a>>>,
    #[serde(default)]
    partial: bool,
}

impl ResponseSeries<'_> {
    /// The index of a column. `usual` is its index in InfluxDB 1.8, for an answer that names no
    /// columns.
    pub fn column(&self, name: &str, usual: usize) -> Option<usize> {
        if self.columns.is_empty() {
            return Some(usual);
        }
        self.columns.iter().position(|column| column == name)
    }
}

/// A value of an answer. JSON does not tell a whole float from an integer: the field's type does.
#[derive(Debug)]
pub enum ResponseCell<'a> {
    Null,
    Text(Cow<'a, str>),
    Other(Value<'static>),
}

impl ResponseCell<'_> {
    /// Converts the cell for a field of this type. A null is `None`.
    pub fn value(&self, kind: Kind) -> Result<Option<Value<'_>>, CopyError> {
        Ok(Some(match (self, kind) {
            (Self::Null, _) => return Ok(None),
            (Self::Text(text), Kind::Text) => Value::Text(text),
            (Self::Other(value), _) if value.kind() == kind => *value,
            (Self::Other(Value::Integer(number)), Kind::Float) => Value::Float(*number as f64),
            (Self::Other(Value::Unsigned(number)), Kind::Float) => Value::Float(*number as f64),
            (Self::Other(Value::Integer(number @ 0..)), Kind::Unsigned) => {
                Value::Unsigned(number.unsigned_abs())
            }
            _ => return Err(unexpected(&format!("a value is not of type {}", kind.name()))),
        }))
    }

    pub fn integer(&self) -> Option<i64> {
        if let Self::Other(Value::Integer(number)) = self { Some(*number) } else { None }
    }

    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }
}

pub fn unexpected(what: &str) -> CopyError {
    CopyError::Refused(format!("its answer is not that of InfluxDB 1: {}", shown(what)))
}

/// Runs a statement, and passes on its series as they arrive. `Ok` means that the answer was
/// complete.
pub fn query(
    source: &dyn Source,
    database: &str,
    statement: &str,
    chunk_rows: usize,
    visit: &mut SeriesVisitor<'_>,
) -> Result<(), QueryError> {
    let body = source.query(database, statement, chunk_rows)?;
    let mut body = BufReader::with_capacity(READ_BUFFER_BYTES, body);
    let mut line = Vec::new();
    let mut is_complete = false;
    while read_line(&mut body, &mut line)? {
        if line.trim_ascii().is_empty() {
            continue;
        }
        let chunk = parse_chunk(&line)?;
        check_server_error(&chunk)?;
        for result in &chunk.results {
            for series in &result.series {
                visit(series)?;
            }
            is_complete = !result.partial && result.series.iter().all(|series| !series.partial);
        }
    }
    if is_complete { Ok(()) } else { Err(broke_off("").into()) }
}

/// Replaces the contents of `line`. Returns `false` at the end of the answer.
fn read_line(body: &mut impl BufRead, line: &mut Vec<u8>) -> Result<bool, CopyError> {
    line.clear();
    body.take(MAX_CHUNK_BYTES)
        .read_until(b'\n', line)
        .map_err(|error| broke_off(&format!(": {error}")))?;
    if line.len() as u64 == MAX_CHUNK_BYTES {
        return Err(unexpected("a chunk is larger than 128 MiB"));
    }
    Ok(!line.is_empty())
}

fn parse_chunk(line: &[u8]) -> Result<ResponseChunk<'_>, QueryError> {
    match serde_json::from_slice(line) {
        Ok(chunk) => Ok(chunk),
        Err(error) if error.is_eof() => Err(broke_off("").into()),
        // In place of a result that has no JSON, InfluxDB writes the error as text.
        Err(_) if line.starts_with(b"json: ") => Err(QueryError::NotFinite),
        Err(_) => {
            let start = &line[..line.len().min(MAX_QUOTED_BYTES)];
            Err(unexpected(&String::from_utf8_lossy(start)).into())
        }
    }
}

fn check_server_error(chunk: &ResponseChunk<'_>) -> Result<(), CopyError> {
    let statement_error = chunk.results.iter().find_map(|result| result.error.as_ref());
    let Some(error) = statement_error.or(chunk.error.as_ref()) else { return Ok(()) };
    if is_shutdown(error) {
        return Err(CopyError::Unreachable(shown(error)));
    }
    Err(CopyError::Refused(shown(error)))
}

/// InfluxDB's errors have no codes, so only the text tells that it is shutting down.
fn is_shutdown(error: &str) -> bool {
    SHUTDOWN_ERRORS.iter().any(|phrase| error.contains(phrase))
}

fn broke_off(detail: &str) -> CopyError {
    CopyError::Unreachable(format!("its answer broke off{detail}"))
}

impl<'de: 'a, 'a> Deserialize<'de> for ResponseCell<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CellVisitor)
    }
}

struct CellVisitor;

impl<'de> Visitor<'de> for CellVisitor {
    type Value = ResponseCell<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number, a string, a boolean or null")
    }

    fn visit_unit<E>(self) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Other(Value::Boolean(value)))
    }

    fn visit_i64<E>(self, value: i64) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Other(Value::Integer(value)))
    }

    fn visit_u64<E>(self, value: u64) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Other(i64::try_from(value).map_or(Value::Unsigned(value), Value::Integer)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Other(Value::Float(value)))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Text(text.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<ResponseCell<'de>, E> {
        Ok(ResponseCell::Text(text.to_owned().into()))
    }
}

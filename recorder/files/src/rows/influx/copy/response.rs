//! Parses the chunked answers of `/query`: one JSON document in each line.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::io::{BufRead, BufReader, Read};

use serde::Deserialize;
use serde::de::{Deserializer, Visitor};
use tidewire_line::shown;
use tidewire_store::{Kind, Value};

use super::{CopyError, Source};

const MAX_CHUNK_BYTES: u64 = 128 << 20;

/// The error for a result with an infinite float or NaN.
pub const NOT_FINITE: &str = "a float is not finite, so InfluxDB cannot send it as JSON";

/// Rows in a chunk of names or counts.
pub const LISTED_ROWS: usize = 10_000;

#[derive(Debug, Deserialize)]
struct Chunk<'a> {
    #[serde(default, borrow)]
    results: Vec<Outcome<'a>>,
    error: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Outcome<'a> {
    #[serde(default, borrow)]
    series: Vec<Series<'a>>,
    error: Option<String>,
    /// More chunks follow.
    #[serde(default)]
    partial: bool,
}

/// Some rows of one series.
#[derive(Debug, Deserialize)]
pub struct Series<'a> {
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[serde(default)]
    columns: Vec<String>,
    #[serde(default, borrow)]
    pub values: Vec<Vec<Cell<'a>>>,
    #[serde(default)]
    partial: bool,
}

impl Series<'_> {
    /// The index of a column. `usual` is its index in InfluxDB 1.8, for an answer that names no columns.
    pub fn column(&self, name: &str, usual: usize) -> Option<usize> {
        if self.columns.is_empty() {
            return Some(usual);
        }
        self.columns.iter().position(|column| column == name)
    }
}

/// Whether InfluxDB may have replaced bytes of a text. It stores any bytes, but its JSON is UTF-8.
pub fn is_garbled(text: &str) -> bool {
    text.contains(char::REPLACEMENT_CHARACTER)
}

/// JSON does not tell a whole float from an integer: the field's type does.
#[derive(Debug)]
pub enum Cell<'a> {
    Null,
    Text(Cow<'a, str>),
    Other(Value<'static>),
}

impl Cell<'_> {
    /// The value for a field of this type.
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

/// Runs a statement, and passes on its series as they arrive. `Ok` means that the answer was complete.
pub fn query(
    source: &dyn Source,
    (database, statement): (&str, &str),
    chunk_rows: usize,
    take: &mut dyn FnMut(&Series<'_>) -> Result<(), CopyError>,
) -> Result<(), CopyError> {
    let mut body =
        BufReader::with_capacity(256 << 10, source.query(database, statement, chunk_rows)?);
    let (mut line, mut is_complete) = (Vec::new(), false);
    let broken = |why: &str| CopyError::Unreachable(format!("its answer broke off{why}"));
    loop {
        line.clear();
        let read = body.by_ref().take(MAX_CHUNK_BYTES).read_until(b'\n', &mut line);
        match read.map_err(|error| broken(&format!(": {error}")))? as u64 {
            0 if is_complete => return Ok(()),
            0 => return Err(broken("")),
            MAX_CHUNK_BYTES => return Err(unexpected("a chunk is larger than 128 MiB")),
            _ if line.trim_ascii().is_empty() => continue,
            _ => {}
        }
        let chunk: Chunk<'_> =
            serde_json::from_slice(&line).map_err(|error| match error.is_eof() {
                true => broken(""),
                // In place of a result that has no JSON, InfluxDB writes the error as text.
                false if line.starts_with(b"json: ") => CopyError::Refused(NOT_FINITE.to_owned()),
                false => unexpected(&String::from_utf8_lossy(&line[..line.len().min(200)])),
            })?;
        let errors = chunk.results.iter().map(|outcome| &outcome.error);
        if let Some(error) = errors.chain([&chunk.error]).flatten().next() {
            // These end a query when the server shuts down.
            return Err(
                match ["query engine shutdown", "query interrupted", "engine is closed"]
                    .iter()
                    .any(|it| error.contains(it))
                {
                    true => CopyError::Unreachable(shown(error)),
                    false => CopyError::Refused(shown(error)),
                },
            );
        }
        for outcome in &chunk.results {
            outcome.series.iter().try_for_each(&mut *take)?;
            is_complete = !outcome.partial && outcome.series.iter().all(|series| !series.partial);
        }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Cell<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CellVisitor)
    }
}

struct CellVisitor;

impl<'de> Visitor<'de> for CellVisitor {
    type Value = Cell<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number, a string, a boolean or null")
    }

    fn visit_unit<E>(self) -> Result<Cell<'de>, E> {
        Ok(Cell::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Cell<'de>, E> {
        Ok(Cell::Other(Value::Boolean(value)))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Cell<'de>, E> {
        Ok(Cell::Other(Value::Integer(value)))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Cell<'de>, E> {
        Ok(Cell::Other(i64::try_from(value).map_or(Value::Unsigned(value), Value::Integer)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Cell<'de>, E> {
        Ok(Cell::Other(Value::Float(value)))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Cell<'de>, E> {
        Ok(Cell::Text(text.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Cell<'de>, E> {
        Ok(Cell::Text(text.to_owned().into()))
    }
}

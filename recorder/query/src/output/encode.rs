//! Streaming encoders: JSON, CSV, Arrow and Parquet.

use std::str::FromStr;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::ipc::writer::StreamWriter;
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;

use super::csv::CsvWriter;
use super::json::JsonWriter;
use crate::error::QueryError;

/// The rows of a Parquet row group, which is buffered in memory.
const ROW_GROUP_ROWS: usize = 256 << 10;

/// The Parquet writer keeps a zstd context and a dictionary for each column, about 70 KiB. Wider results do without both.
const MAX_ZSTD_COLUMNS: usize = 2048;

/// A format for streamed results.
///
/// ```
/// use tidewire_query::Encoding;
///
/// assert_eq!("csv".parse(), Ok(Encoding::Csv));
/// assert_eq!(Encoding::Parquet.media_type(), "application/vnd.apache.parquet");
/// assert!("xml".parse::<Encoding>().unwrap_err().contains("json, jsonl, csv, arrow or parquet"));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encoding {
    /// An array of objects.
    Json,
    /// An object in each line.
    Lines,
    /// A header line, quotes where needed (RFC 4180), and line ends of Unix.
    Csv,
    /// A stream of Arrow IPC messages.
    Arrow,
    /// A Parquet file, compressed with zstd, or with Snappy if it has more than 2,048 columns.
    Parquet,
}

const ENCODINGS: [(Encoding, &str, &str); 5] = [
    (Encoding::Json, "json", "application/json"),
    (Encoding::Lines, "jsonl", "application/x-ndjson"),
    (Encoding::Csv, "csv", "text/csv; charset=utf-8"),
    (Encoding::Arrow, "arrow", "application/vnd.apache.arrow.stream"),
    (Encoding::Parquet, "parquet", "application/vnd.apache.parquet"),
];

impl Encoding {
    /// Its `Content-Type`.
    pub fn media_type(self) -> &'static str {
        ENCODINGS[self as usize].2
    }

    /// The first supported encoding in an `Accept` header.
    pub fn accepted(header: &str) -> Option<Self> {
        header.split(',').find_map(|wanted| {
            let wanted = wanted.split(';').next().unwrap_or_default().trim();
            let same = |(_, _, media): &&(Self, &str, &str)| {
                media.split(';').next().is_some_and(|media| media.eq_ignore_ascii_case(wanted))
            };
            ENCODINGS.iter().find(same).map(|(encoding, ..)| *encoding)
        })
    }
}

impl FromStr for Encoding {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found =
            ENCODINGS.iter().find(|(_, name, _)| *name == text).map(|(encoding, ..)| *encoding);
        found.ok_or_else(|| {
            format!("there is no format {text:?}: write json, jsonl, csv, arrow or parquet")
        })
    }
}

/// Encodes record batches incrementally.
#[derive(Debug)]
pub struct Encoder(Kind);

enum Kind {
    Json(JsonWriter<Vec<u8>>),
    Lines(JsonWriter<Vec<u8>>),
    Csv(CsvWriter<Vec<u8>>),
    Arrow(StreamWriter<Vec<u8>>),
    Parquet(Box<ArrowWriter<Vec<u8>>>),
}

impl std::fmt::Debug for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Kind")
    }
}

fn parquet_properties(columns: usize) -> WriterProperties {
    let common = WriterProperties::builder().set_max_row_group_row_count(Some(ROW_GROUP_ROWS));
    if columns > MAX_ZSTD_COLUMNS {
        common.set_compression(Compression::SNAPPY).set_dictionary_enabled(false).build()
    } else {
        common.set_compression(Compression::ZSTD(Default::default())).build()
    }
}

impl Encoder {
    /// Fails if the format does not support a column's type.
    pub fn new(encoding: Encoding, schema: &SchemaRef) -> Result<Self, QueryError> {
        let names: Vec<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
        let failed = |error: &dyn std::fmt::Display| QueryError::Plan(error.to_string());
        Ok(Self(match encoding {
            Encoding::Json => Kind::Json(JsonWriter::new(Vec::new(), &names)?),
            Encoding::Lines => Kind::Lines(JsonWriter::lines(Vec::new(), &names)),
            Encoding::Csv => Kind::Csv(CsvWriter::new(Vec::new(), &names)?),
            Encoding::Arrow => Kind::Arrow(
                StreamWriter::try_new(Vec::new(), schema).map_err(|error| failed(&error))?,
            ),
            Encoding::Parquet => {
                let properties = parquet_properties(names.len());
                let writer = ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties));
                Kind::Parquet(Box::new(writer.map_err(|error| failed(&error))?))
            }
        }))
    }

    /// Encodes a batch, and returns the bytes that are ready. Fails if the format does not support a value.
    pub fn put(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, QueryError> {
        let failed = |error: &dyn std::fmt::Display| QueryError::Plan(error.to_string());
        Ok(std::mem::take(match &mut self.0 {
            Kind::Json(writer) => {
                writer.batch(batch)?;
                &mut writer.out
            }
            Kind::Lines(writer) => {
                (0..batch.num_rows()).try_for_each(|row| writer.line(batch, row))?;
                &mut writer.out
            }
            Kind::Csv(writer) => {
                writer.batch(batch)?;
                &mut writer.out
            }
            Kind::Arrow(writer) => {
                writer.write(batch).map_err(|error| failed(&error))?;
                writer.get_mut()
            }
            Kind::Parquet(writer) => {
                writer.write(batch).map_err(|error| failed(&error))?;
                // The writer counts its bytes, and never reads them back.
                writer.inner_mut()
            }
        }))
    }

    /// Finishes the output, and returns the remaining bytes.
    pub fn end(self) -> Result<Vec<u8>, QueryError> {
        let failed = |error: &dyn std::fmt::Display| QueryError::Plan(error.to_string());
        match self.0 {
            Kind::Json(writer) => Ok(writer.finish()?),
            Kind::Lines(writer) => Ok(writer.out),
            Kind::Csv(writer) => Ok(writer.out),
            Kind::Arrow(writer) => writer.into_inner().map_err(|error| failed(&error)),
            Kind::Parquet(writer) => writer.into_inner().map_err(|error| failed(&error)),
        }
    }
}

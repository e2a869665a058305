//! Streaming encoders: JSON, CSV, Arrow and Parquet.
//!
//! Each format's writer writes into a buffer, which an [`Encoder`] hands out after every batch. So
//! a result can be sent while the query still runs.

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

/// The Parquet writer keeps a zstd context and a dictionary for each column, about 70 KiB. Wider
/// results do without both.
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

impl Encoding {
    const ALL: [Self; 5] = [Self::Json, Self::Lines, Self::Csv, Self::Arrow, Self::Parquet];

    /// The `Content-Type` of a response in this encoding.
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Lines => "application/x-ndjson",
            Self::Csv => "text/csv; charset=utf-8",
            Self::Arrow => "application/vnd.apache.arrow.stream",
            Self::Parquet => "application/vnd.apache.parquet",
        }
    }

    /// The first supported encoding in an `Accept` header.
    pub fn accepted(header: &str) -> Option<Self> {
        header.split(',').map(without_parameters).find_map(|wanted| {
            Self::ALL.into_iter().find(|encoding| {
                without_parameters(encoding.media_type()).eq_ignore_ascii_case(wanted)
            })
        })
    }
}

/// Reduces `text/csv; charset=utf-8` to `text/csv`.
fn without_parameters(media_type: &str) -> &str {
    media_type.split(';').next().unwrap_or_default().trim()
}

impl FromStr for Encoding {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "json" => Ok(Self::Json),
            "jsonl" => Ok(Self::Lines),
            "csv" => Ok(Self::Csv),
            "arrow" => Ok(Self::Arrow),
            "parquet" => Ok(Self::Parquet),
            _ => Err(format!(
                "there is no format {text:?}: write json, jsonl, csv, arrow or parquet"
            )),
        }
    }
}

/// Encodes record batches incrementally.
#[derive(Debug)]
pub struct Encoder(FormatWriter);

enum FormatWriter {
    Json(JsonWriter<Vec<u8>>),
    Lines(JsonWriter<Vec<u8>>),
    Csv(CsvWriter<Vec<u8>>),
    Arrow(StreamWriter<Vec<u8>>),
    Parquet(Box<ArrowWriter<Vec<u8>>>),
}

impl std::fmt::Debug for FormatWriter {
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
        Ok(Self(match encoding {
            Encoding::Json => FormatWriter::Json(JsonWriter::new(Vec::new(), &names)?),
            Encoding::Lines => FormatWriter::Lines(JsonWriter::lines(Vec::new(), &names)),
            Encoding::Csv => FormatWriter::Csv(CsvWriter::new(Vec::new(), &names)?),
            Encoding::Arrow => FormatWriter::Arrow(
                StreamWriter::try_new(Vec::new(), schema).map_err(encoding_error)?,
            ),
            Encoding::Parquet => {
                let properties = parquet_properties(names.len());
                let writer = ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties));
                FormatWriter::Parquet(Box::new(writer.map_err(encoding_error)?))
            }
        }))
    }

    /// Encodes a batch, and returns the bytes that are ready. Fails if the format does not support
    /// a value.
    pub fn put(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, QueryError> {
        let buffer = match &mut self.0 {
            FormatWriter::Json(writer) => {
                writer.write_batch(batch)?;
                &mut writer.out
            }
            FormatWriter::Lines(writer) => {
                (0..batch.num_rows()).try_for_each(|row| writer.write_line(batch, row))?;
                &mut writer.out
            }
            FormatWriter::Csv(writer) => {
                writer.write_batch(batch)?;
                &mut writer.out
            }
            FormatWriter::Arrow(writer) => {
                writer.write(batch).map_err(encoding_error)?;
                writer.get_mut()
            }
            FormatWriter::Parquet(writer) => {
                writer.write(batch).map_err(encoding_error)?;
                // The bytes can be taken away: the writer counts them, and never reads them back.
                writer.inner_mut()
            }
        };
        Ok(std::mem::take(buffer))
    }

    /// Finishes the output, and returns the remaining bytes.
    pub fn end(self) -> Result<Vec<u8>, QueryError> {
        match self.0 {
            FormatWriter::Json(writer) => Ok(writer.finish()?),
            FormatWriter::Lines(writer) => Ok(writer.out),
            FormatWriter::Csv(writer) => Ok(writer.out),
            FormatWriter::Arrow(writer) => writer.into_inner().map_err(encoding_error),
            FormatWriter::Parquet(writer) => writer.into_inner().map_err(encoding_error),
        }
    }
}

fn encoding_error(error: impl std::fmt::Display) -> QueryError {
    QueryError::Plan(error.to_string())
}

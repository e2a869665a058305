//! The file formats in which `tidewire export` writes rows, and one writer for all of them.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use clap::ValueEnum;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::SchemaRef;
use tidewire_query::arrow::ipc::CompressionType;
use tidewire_query::arrow::ipc::writer::{FileWriter, IpcWriteOptions};
use tidewire_query::{Encoder, Encoding};

use super::lines::LineEncoder;

const BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For pandas, Polars, DuckDB
    Parquet,
    /// Arrow IPC, also known as Feather
    Arrow,
    /// Comma-separated values with a header
    Csv,
    /// A list of objects
    Json,
    /// An object in each line
    Jsonl,
    /// InfluxDB's line protocol
    Lp,
}

impl Format {
    /// The format that a file's extension names.
    pub fn of(path: &Path) -> Option<Self> {
        let extension = path.extension()?.to_str()?.to_lowercase();
        Some(match &*extension {
            "parquet" => Self::Parquet,
            "arrow" | "feather" => Self::Arrow,
            "csv" => Self::Csv,
            "json" => Self::Json,
            "jsonl" | "ndjson" => Self::Jsonl,
            "lp" => Self::Lp,
            _ => return None,
        })
    }

    pub fn extension(self) -> &'static str {
        match self {
            Self::Parquet => "parquet",
            Self::Arrow => "arrow",
            Self::Csv => "csv",
            Self::Json => "json",
            Self::Jsonl => "jsonl",
            Self::Lp => "lp",
        }
    }

    /// Whether a file of this format says which columns are tags, which identify a series.
    pub fn has_tags(self) -> bool {
        matches!(self, Self::Parquet | Self::Arrow | Self::Lp)
    }
}

/// Writes rows to a file, some at a time.
pub enum RowWriter {
    /// Parquet, CSV and JSON, which the query engine encodes.
    Encoded(Encoder, BufWriter<File>),
    Arrow(Box<FileWriter<BufWriter<File>>>),
    LineProtocol(LineEncoder, BufWriter<File>),
}

impl RowWriter {
    /// A writer for rows of this schema. `measurement` names the table in line protocol.
    pub fn new(
        format: Format,
        file: File,
        schema: &SchemaRef,
        measurement: &str,
    ) -> anyhow::Result<Self> {
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, file);
        let encoding = match format {
            Format::Parquet => Encoding::Parquet,
            Format::Csv => Encoding::Csv,
            Format::Json => Encoding::Json,
            Format::Jsonl => Encoding::Lines,
            Format::Lp => {
                let lines = LineEncoder::new(measurement, schema, &mut file)?;
                return Ok(Self::LineProtocol(lines, file));
            }
            Format::Arrow => {
                let options =
                    IpcWriteOptions::default().try_with_compression(Some(CompressionType::ZSTD))?;
                let writer = FileWriter::try_new_with_options(file, schema, options)?;
                return Ok(Self::Arrow(Box::new(writer)));
            }
        };
        Ok(Self::Encoded(Encoder::new(encoding, schema)?, file))
    }

    /// Writes rows, and returns how many of them the format cannot represent.
    pub fn write(&mut self, batch: &RecordBatch) -> anyhow::Result<u64> {
        match self {
            Self::Encoded(encoder, file) => file.write_all(&encoder.put(batch)?)?,
            Self::Arrow(writer) => writer.write(batch)?,
            Self::LineProtocol(lines, file) => return Ok(lines.write(batch, file)?),
        }
        Ok(0)
    }

    /// Notes on what the format could not keep of the rows so far.
    pub fn notes(&self) -> Vec<String> {
        match self {
            Self::LineProtocol(lines, _) => lines.notes(),
            Self::Encoded(..) | Self::Arrow(_) => Vec::new(),
        }
    }

    pub fn finish(self) -> anyhow::Result<()> {
        match self {
            Self::Encoded(encoder, mut file) => {
                file.write_all(&encoder.end()?)?;
                file.flush()?;
            }
            Self::Arrow(mut writer) => {
                writer.finish()?;
                writer.get_mut().flush()?;
            }
            Self::LineProtocol(_, mut file) => file.flush()?,
        }
        Ok(())
    }
}

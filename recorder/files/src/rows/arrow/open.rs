//! Opens a Parquet or Arrow file as an iterator of record batches, so that a damaged file gives an
//! error rather than a panic or a huge allocation.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Fields, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow_ipc::reader::{FileReader, StreamReader};
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};

use super::{decimal, lengths};
use crate::catch_panic;
use crate::rows::{Kind, RowsError};

const PARQUET_BATCH_ROWS: usize = 8192;

pub struct BatchReader {
    pub schema: SchemaRef,
    batches: Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>>>,
}

impl BatchReader {
    pub fn open(path: &Path, kind: Kind) -> Result<Self, RowsError> {
        let file = File::open(path).map_err(RowsError::io("open", path))?;
        let opened = guarded(|| match kind {
            Kind::Parquet => Self::parquet(file),
            Kind::ArrowStream => Self::arrow_stream(file),
            _ => Self::arrow_file(file),
        });
        opened.map_err(|error| {
            RowsError::file(path, format!("this is not a complete {} file: {error}", kind.name()))
        })
    }

    fn parquet(file: File) -> Result<Self, ArrowError> {
        let metadata = parquet_metadata(&file)?;
        let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(file, metadata);
        let schema = builder.schema().clone();
        let reader = builder.with_batch_size(PARQUET_BATCH_ROWS).build()?;
        Ok(Self { schema, batches: Box::new(reader) })
    }

    fn arrow_stream(mut file: File) -> Result<Self, ArrowError> {
        lengths::check_stream(&mut file)?;
        let reader = StreamReader::try_new(BufReader::new(file), None)?;
        Ok(Self { schema: reader.schema(), batches: Box::new(reader) })
    }

    fn arrow_file(mut file: File) -> Result<Self, ArrowError> {
        lengths::check_file(&mut file)?;
        let reader = FileReader::try_new(BufReader::new(file), None)?;
        Ok(Self { schema: reader.schema(), batches: Box::new(reader) })
    }
}

impl Iterator for BatchReader {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        guarded(|| self.batches.next().transpose()).transpose()
    }
}

/// The Parquet reader cannot make the dictionaries of decimals that a file's Arrow schema may ask
/// for, so this replaces them by plain decimals.
fn parquet_metadata(file: &File) -> Result<ArrowReaderMetadata, ArrowError> {
    let metadata = ArrowReaderMetadata::load(file, ArrowReaderOptions::new())?;
    let fields: Fields =
        metadata.schema().fields().iter().map(decimal::without_dictionary).collect();
    if fields == *metadata.schema().fields() {
        return Ok(metadata);
    }
    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    Ok(ArrowReaderMetadata::try_new(metadata.metadata().clone(), options)?)
}

/// Turns a panic into an error, since Arrow's readers panic where a file is damaged.
fn guarded<T>(read: impl FnOnce() -> Result<T, ArrowError>) -> Result<T, ArrowError> {
    catch_panic(read)
        .unwrap_or_else(|| Err(ArrowError::ParseError("its data is malformed".to_owned())))
}

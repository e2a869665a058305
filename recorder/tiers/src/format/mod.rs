//! The format of objects: plain Parquet that other programs can read, and that restores every row and every byte.

mod decimals;
mod fingerprint;
mod payload;
pub mod rows;
pub mod samples;

use std::collections::HashSet;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, SchemaRef, TimeUnit};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder};
use parquet::basic::{Compression, Encoding};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::schema::types::ColumnPath;

const ROW_GROUP_ROWS: usize = 256 << 10;
const READ_BATCH_ROWS: usize = 64 << 10;
pub const MAX_OBJECT_ROWS: u64 = 2 << 20;

/// A batch has a cell for each row and column, NULL or not, so that of a very wide object has fewer rows.
const MAX_READ_BATCH_CELLS: usize = 8 << 20;

/// Writers and readers keep a zstd context and a dictionary for each column, about 70 KiB. Wider objects do without both.
const MAX_ZSTD_COLUMNS: usize = 2048;

/// The metadata key for a column's original name, where the object uses another one.
const NAME_KEY: &str = "tidewire:name";

pub type ParquetWriter = ArrowWriter<Vec<u8>>;

fn begin(schema: &SchemaRef, note: Option<KeyValue>) -> Result<ParquetWriter, ParquetError> {
    // Timestamps are close together, so their deltas are small.
    let time = ColumnPath::from("time");
    let is_wide = schema.fields().len() > MAX_ZSTD_COLUMNS;
    let compression =
        if is_wide { Compression::SNAPPY } else { Compression::ZSTD(Default::default()) };
    let properties = WriterProperties::builder()
        .set_compression(compression)
        .set_dictionary_enabled(!is_wide)
        .set_max_row_group_row_count(Some(ROW_GROUP_ROWS))
        .set_column_dictionary_enabled(time.clone(), false)
        .set_column_encoding(time, Encoding::DELTA_BINARY_PACKED)
        .set_created_by("tidewire".to_owned())
        .set_key_value_metadata(note.map(|note| vec![note]))
        .build();
    ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties))
}

fn open(bytes: Bytes) -> Result<(ParquetRecordBatchReader, Vec<KeyValue>), ParquetError> {
    let builder = ParquetRecordBatchReaderBuilder::try_new(bytes)?;
    let columns = builder.schema().fields().len().max(1);
    let batch_rows = READ_BATCH_ROWS.min(MAX_READ_BATCH_CELLS.div_ceil(columns));
    let notes = builder.metadata().file_metadata().key_value_metadata();
    let notes = notes.cloned().unwrap_or_default();
    Ok((builder.with_batch_size(batch_rows).build()?, notes))
}

/// Time columns are UTC, in ns.
fn timestamp_type() -> DataType {
    DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()))
}

fn dictionary() -> DataType {
    DataType::Dictionary(DataType::Int32.into(), DataType::Utf8.into())
}

/// Assigns unique column names.
struct Names(HashSet<String>);

impl Names {
    /// Readers of the whole data set also see the partition folders as columns.
    fn new<'a>(taken: impl IntoIterator<Item = &'a str>) -> Self {
        Self(["time", "table", "date"].into_iter().chain(taken).map(str::to_owned).collect())
    }

    /// A field with a unique name: its own if that is free.
    fn field(&mut self, name: &str, kind: &str, ty: DataType) -> Field {
        let mut free = name.to_owned();
        if self.0.contains(name) {
            free = format!("{name}_{kind}");
        }
        while !self.0.insert(free.clone()) {
            free.push('_');
        }
        let field = Field::new(&free, ty, true);
        match free == name {
            true => field,
            false => field.with_metadata([(NAME_KEY.to_owned(), name.to_owned())].into()),
        }
    }
}

/// The original name of an object's column.
fn name(field: &Arc<Field>) -> &str {
    field.metadata().get(NAME_KEY).map_or(field.name(), String::as_str)
}

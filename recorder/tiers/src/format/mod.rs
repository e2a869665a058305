//! The format of objects: plain Parquet that other programs can read, and that restores every row
//! and every byte.
//!
//! [`rows`] encodes and decodes the objects of tables, and [`samples`] those of topics. This file
//! has what they share: the settings of Parquet, and the naming of columns.

mod cell;
mod decimals;
mod fingerprint;
mod payload;
mod row_batch;
mod row_layout;
pub mod rows;
mod sample_batch;
mod sample_layout;
pub mod samples;

use std::collections::HashSet;
use std::ops::{ControlFlow, RangeInclusive};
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
use tidewire_table::{Run, Series};

pub use fingerprint::SampleFingerprint;
pub use row_layout::RowLayout;

pub const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

const ROW_GROUP_ROWS: usize = 256 << 10;
const READ_BATCH_ROWS: usize = 64 << 10;
/// An object ends with the batch that brings it to this many rows or samples.
pub const MAX_OBJECT_ROWS: u64 = 2 << 20;

/// A batch has a cell for each row and column, NULL or not, so that of a very wide object has fewer
/// rows.
const MAX_READ_BATCH_CELLS: usize = 8 << 20;

/// Writers and readers keep a zstd context and a dictionary for each column, about 70 KiB. Wider
/// objects do without both.
const MAX_ZSTD_COLUMNS: usize = 2048;

/// The metadata key for a column's original name, where the object uses another one.
const NAME_KEY: &str = "tidewire:name";

pub type ParquetWriter = ArrowWriter<Vec<u8>>;

fn parquet_writer(
    schema: &SchemaRef,
    metadata: Option<KeyValue>,
) -> Result<ParquetWriter, ParquetError> {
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
        .set_key_value_metadata(metadata.map(|entry| vec![entry]))
        .build();
    ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties))
}

/// Returns the batches of an object, and the metadata of its file.
fn parquet_reader(bytes: Bytes) -> Result<(ParquetRecordBatchReader, Vec<KeyValue>), ParquetError> {
    let builder = ParquetRecordBatchReaderBuilder::try_new(bytes)?;
    let columns = builder.schema().fields().len().max(1);
    let batch_rows = READ_BATCH_ROWS.min(MAX_READ_BATCH_CELLS.div_ceil(columns));
    let metadata = builder.metadata().file_metadata().key_value_metadata();
    let metadata = metadata.cloned().unwrap_or_default();
    Ok((builder.with_batch_size(batch_rows).build()?, metadata))
}

/// Time columns are UTC, in ns.
fn timestamp_type() -> DataType {
    DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()))
}

/// The type of tags and collection points, which repeat few strings.
fn dictionary_type() -> DataType {
    DataType::Dictionary(DataType::Int32.into(), DataType::Utf8.into())
}

/// Assigns unique column names.
struct ColumnNames {
    taken: HashSet<String>,
}

impl ColumnNames {
    /// Begins with the names that no tag or field may take. `table` and `date` are always among
    /// them, since readers of the whole data set see those partition folders as columns.
    fn new<'a>(reserved: impl IntoIterator<Item = &'a str>) -> Self {
        let names = ["time", "table", "date"].into_iter().chain(reserved);
        Self { taken: names.map(str::to_owned).collect() }
    }

    /// Makes a nullable field. If its name is taken, it becomes `name_suffix`, and its metadata
    /// keeps the original.
    fn field(&mut self, name: &str, suffix: &str, ty: DataType) -> Field {
        let is_free = self.taken.insert(name.to_owned());
        if is_free {
            return Field::new(name, ty, true);
        }

        let mut unique = format!("{name}_{suffix}");
        while self.taken.contains(&unique) {
            unique.push('_');
        }
        self.taken.insert(unique.clone());
        Field::new(unique, ty, true).with_metadata([(NAME_KEY.to_owned(), name.to_owned())].into())
    }
}

/// The original name of an object's column.
fn original_name(field: &Arc<Field>) -> &str {
    field.metadata().get(NAME_KEY).map_or(field.name(), String::as_str)
}

/// The series of a run, sorted by their tag values as in objects and data files.
fn sorted_series(series: &Series, run: &Run) -> Vec<u32> {
    let mut numbers: Vec<u32> = run.spans.iter().map(|span| span.series).collect();
    series.sort(&mut numbers);
    numbers
}

/// The error for valid Parquet that is no valid object.
fn invalid(what: &str) -> ParquetError {
    ParquetError::General(what.to_owned())
}

/// Lets a callback that can only `Break` fail: its error is kept in `outcome` for the caller.
fn break_on_error<E>(result: Result<(), E>, outcome: &mut Result<(), E>) -> ControlFlow<()> {
    if result.is_ok() {
        return ControlFlow::Continue(());
    }
    *outcome = result;
    ControlFlow::Break(())
}

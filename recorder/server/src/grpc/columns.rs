//! Converts Arrow batches to the `Table` messages of Tidewire's gRPC service.
//!
//! Numbers are widened to 64 bits, and times become nanoseconds. A type without a list of its own
//! in the message is sent as text.

use prost::Message;
use tidewire_query::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use tidewire_query::arrow::compute::cast;
use tidewire_query::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Float64Type, Int64Type, TimeUnit, TimestampNanosecondType,
    UInt64Type,
};
use tidewire_query::arrow::util::display::array_value_to_string;

use super::proto::{Table, TableColumn};

/// By default, gRPC clients accept messages of up to 4 MiB.
const MAX_MESSAGE_BYTES: usize = 2 << 20;

impl Table {
    /// Splits a batch into messages below the size limit. One row is never split.
    pub fn split(batch: &RecordBatch) -> Vec<Self> {
        let whole = Self::from_batch(batch);
        let rows = batch.num_rows();
        let parts = whole.encoded_len().div_ceil(MAX_MESSAGE_BYTES);
        if parts <= 1 || rows <= 1 {
            return vec![whole];
        }
        drop(whole);

        // Rows differ in size, so a part may have to be split again.
        let step = rows.div_ceil(parts + 1);
        (0..rows)
            .step_by(step)
            .flat_map(|start| Self::split(&batch.slice(start, step.min(rows - start))))
            .collect()
    }

    pub fn from_batch(batch: &RecordBatch) -> Self {
        let schema = batch.schema_ref();
        let columns = schema.fields().iter().zip(batch.columns());
        Self {
            rows: batch.num_rows() as u32,
            columns: columns
                .map(|(field, array)| TableColumn::from_array(field.name(), array))
                .collect(),
            ..Self::default()
        }
    }
}

impl TableColumn {
    fn from_array(name: &str, array: &ArrayRef) -> Self {
        let null_rows = (0..array.len()).filter(|row| array.is_null(*row));
        let nulls = null_rows.map(|row| row as u32).collect();
        let mut column = Self { name: name.to_owned(), nulls, ..Self::default() };

        match array.data_type() {
            DataType::Timestamp(_, zone) => {
                let nanoseconds = DataType::Timestamp(TimeUnit::Nanosecond, zone.clone());
                column.times = numbers::<TimestampNanosecondType>(array, &nanoseconds);
            }
            DataType::Float16 | DataType::Float32 | DataType::Float64 => {
                column.floats = numbers::<Float64Type>(array, &DataType::Float64);
            }
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
                column.integers = numbers::<Int64Type>(array, &DataType::Int64);
            }
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
                column.unsigned = numbers::<UInt64Type>(array, &DataType::UInt64);
            }
            DataType::Boolean => {
                column.booleans =
                    array.as_boolean().iter().map(Option::unwrap_or_default).collect();
            }
            DataType::Binary => {
                let values = array.as_binary::<i32>().iter();
                column.bytes =
                    values.map(|value| value.unwrap_or_default().to_vec().into()).collect();
            }
            _ => column.texts = (0..array.len()).map(|row| text_at(array, row)).collect(),
        }
        column
    }
}

/// Casts an array to `wide_type`, which `T` must match. Nulls become 0, since Arrow leaves
/// arbitrary values in their slots.
fn numbers<T: ArrowPrimitiveType>(array: &ArrayRef, wide_type: &DataType) -> Vec<T::Native> {
    let widened = cast(array, wide_type).unwrap_or_else(|_| array.clone());
    widened.as_primitive::<T>().iter().map(Option::unwrap_or_default).collect()
}

fn text_at(array: &ArrayRef, row: usize) -> String {
    if array.is_null(row) {
        return String::new();
    }
    array_value_to_string(array, row).unwrap_or_default()
}

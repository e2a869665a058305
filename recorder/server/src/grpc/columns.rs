//! Converts Arrow columns to Protobuf messages.

use prost::Message;
use tidewire_query::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use tidewire_query::arrow::compute::cast;
use tidewire_query::arrow::datatypes::{
    DataType, Float64Type, Int64Type, TimeUnit, TimestampNanosecondType, UInt64Type,
};
use tidewire_query::arrow::util::display::array_value_to_string;

use super::proto::{Table, TableColumn};

/// By default, gRPC clients accept messages of up to 4 MiB.
const MAX_MESSAGE_BYTES: usize = 2 << 20;

impl Table {
    /// Splits a batch into messages below the size limit. One row is never split.
    pub fn split(batch: &RecordBatch) -> Vec<Self> {
        let (whole, rows) = (Self::of(batch), batch.num_rows());
        let parts = whole.encoded_len().div_ceil(MAX_MESSAGE_BYTES);
        if parts <= 1 || rows <= 1 {
            return vec![whole];
        }
        drop(whole);
        let step = rows.div_ceil(parts + 1);
        (0..rows)
            .step_by(step)
            .flat_map(|at| Self::split(&batch.slice(at, step.min(rows - at))))
            .collect()
    }

    pub fn of(batch: &RecordBatch) -> Self {
        let schema = batch.schema_ref();
        let columns = schema.fields().iter().zip(batch.columns());
        Self {
            rows: batch.num_rows() as u32,
            columns: columns.map(|(field, array)| TableColumn::of(field.name(), array)).collect(),
            ..Self::default()
        }
    }
}

impl TableColumn {
    fn of(name: &str, array: &ArrayRef) -> Self {
        let mut column = Self { name: name.to_owned(), ..Self::default() };
        let rows = 0..array.len();
        column.nulls =
            rows.clone().filter(|row| array.is_null(*row)).map(|row| row as u32).collect();
        // The value in a null slot is arbitrary.
        macro_rules! numbers {
            ($ty:ty, $array:expr) => {{
                let array = $array;
                array.as_primitive::<$ty>().iter().map(Option::unwrap_or_default).collect()
            }};
        }
        let plain = |ty: &DataType| cast(array, ty).unwrap_or_else(|_| array.clone());
        match array.data_type() {
            DataType::Timestamp(_, zone) => {
                let array = plain(&DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()));
                column.times = numbers!(TimestampNanosecondType, array);
            }
            DataType::Float16 | DataType::Float32 | DataType::Float64 => {
                column.floats = numbers!(Float64Type, plain(&DataType::Float64));
            }
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
                column.integers = numbers!(Int64Type, plain(&DataType::Int64));
            }
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
                column.unsigned = numbers!(UInt64Type, plain(&DataType::UInt64));
            }
            DataType::Boolean => {
                let array = array.as_boolean();
                column.booleans = array.iter().map(Option::unwrap_or_default).collect();
            }
            DataType::Binary => {
                let array = array.as_binary::<i32>();
                let bytes = array.iter().map(|value| value.unwrap_or_default().to_vec().into());
                column.bytes = bytes.collect();
            }
            _ => {
                let text = |row| match array.is_null(row) {
                    true => String::new(),
                    false => array_value_to_string(array, row).unwrap_or_default(),
                };
                column.texts = rows.map(text).collect();
            }
        }
        column
    }
}

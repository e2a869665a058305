//! The values of one sample's fields, on their way between a payload and Arrow's arrays.
//!
//! A payload has its values row by row, and Arrow by column. [`SampleCells`] holds one sample in
//! between, and is reused for the next, so that strings and bytes keep their allocations.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryBuilder, BooleanBuilder, Float32Builder, Float64Builder,
    Int64Builder, StringBuilder, UInt64Builder,
};
use arrow::datatypes::{Float32Type, Float64Type, Int64Type, UInt64Type};
use tidewire_idl::cdr::{ColumnSink, ColumnType};

/// A value of a sample's column.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Cell {
    #[default]
    Null,
    Bool(bool),
    I64(i64),
    U64(u64),
    F32(f32),
    F64(f64),
    Text(String),
    Bytes(Vec<u8>),
}

impl Cell {
    /// Sets a string, reusing the allocation.
    pub fn set_text(&mut self, text: &str) {
        match self {
            Self::Text(buffer) => {
                buffer.clear();
                buffer.push_str(text);
            }
            other => *other = Self::Text(text.to_owned()),
        }
    }

    /// Sets bytes, reusing the allocation.
    pub fn set_bytes(&mut self, bytes: &[u8]) {
        match self {
            Self::Bytes(buffer) => {
                buffer.clear();
                buffer.extend_from_slice(bytes);
            }
            other => *other = Self::Bytes(bytes.to_vec()),
        }
    }
}

/// The values of one sample, by column.
pub struct SampleCells {
    pub cells: Vec<Cell>,
}

impl SampleCells {
    pub fn new(columns: usize) -> Self {
        Self { cells: vec![Cell::Null; columns] }
    }
}

impl ColumnSink for SampleCells {
    fn null(&mut self, column: usize) {
        self.cells[column] = Cell::Null;
    }
    fn bool(&mut self, column: usize, value: bool) {
        self.cells[column] = Cell::Bool(value);
    }
    fn i64(&mut self, column: usize, value: i64) {
        self.cells[column] = Cell::I64(value);
    }
    fn u64(&mut self, column: usize, value: u64) {
        self.cells[column] = Cell::U64(value);
    }
    fn f32(&mut self, column: usize, value: f32) {
        self.cells[column] = Cell::F32(value);
    }
    fn f64(&mut self, column: usize, value: f64) {
        self.cells[column] = Cell::F64(value);
    }
    fn text(&mut self, column: usize, value: &str) {
        self.cells[column].set_text(value);
    }
    fn bytes(&mut self, column: usize, value: &[u8]) {
        self.cells[column].set_bytes(value);
    }
}

/// Builds the Arrow array of one column.
pub enum ColumnBuilder {
    Bool(BooleanBuilder),
    I64(Int64Builder),
    U64(UInt64Builder),
    F32(Float32Builder),
    F64(Float64Builder),
    Text(StringBuilder),
    Bytes(BinaryBuilder),
}

impl ColumnBuilder {
    pub fn new(ty: ColumnType) -> Self {
        match ty {
            ColumnType::Bool => Self::Bool(Default::default()),
            ColumnType::I64 => Self::I64(Default::default()),
            ColumnType::U64 => Self::U64(Default::default()),
            ColumnType::F32 => Self::F32(Default::default()),
            ColumnType::F64 => Self::F64(Default::default()),
            ColumnType::Text | ColumnType::Json => Self::Text(Default::default()),
            ColumnType::Bytes => Self::Bytes(Default::default()),
        }
    }

    /// Appends a value. `None`, and a cell of another type, become NULL.
    pub fn push(&mut self, cell: Option<&Cell>) {
        match (self, cell) {
            (Self::Bool(builder), Some(Cell::Bool(value))) => builder.append_value(*value),
            (Self::I64(builder), Some(Cell::I64(value))) => builder.append_value(*value),
            (Self::U64(builder), Some(Cell::U64(value))) => builder.append_value(*value),
            (Self::F32(builder), Some(Cell::F32(value))) => builder.append_value(*value),
            (Self::F64(builder), Some(Cell::F64(value))) => builder.append_value(*value),
            (Self::Text(builder), Some(Cell::Text(text))) => builder.append_value(text),
            (Self::Bytes(builder), Some(Cell::Bytes(bytes))) => builder.append_value(bytes),
            (Self::Bool(builder), _) => builder.append_null(),
            (Self::I64(builder), _) => builder.append_null(),
            (Self::U64(builder), _) => builder.append_null(),
            (Self::F32(builder), _) => builder.append_null(),
            (Self::F64(builder), _) => builder.append_null(),
            (Self::Text(builder), _) => builder.append_null(),
            (Self::Bytes(builder), _) => builder.append_null(),
        }
    }

    pub fn finish(&mut self) -> ArrayRef {
        match self {
            Self::Bool(builder) => Arc::new(builder.finish()),
            Self::I64(builder) => Arc::new(builder.finish()),
            Self::U64(builder) => Arc::new(builder.finish()),
            Self::F32(builder) => Arc::new(builder.finish()),
            Self::F64(builder) => Arc::new(builder.finish()),
            Self::Text(builder) => Arc::new(builder.finish()),
            Self::Bytes(builder) => Arc::new(builder.finish()),
        }
    }
}

/// Copies one row of an array into a cell. The array must have the Arrow type of `ty`.
pub fn read_cell(array: &ArrayRef, row: usize, ty: ColumnType, cell: &mut Cell) {
    if array.is_null(row) {
        *cell = Cell::Null;
        return;
    }
    match ty {
        ColumnType::Bool => *cell = Cell::Bool(array.as_boolean().value(row)),
        ColumnType::I64 => *cell = Cell::I64(array.as_primitive::<Int64Type>().value(row)),
        ColumnType::U64 => *cell = Cell::U64(array.as_primitive::<UInt64Type>().value(row)),
        ColumnType::F32 => *cell = Cell::F32(array.as_primitive::<Float32Type>().value(row)),
        ColumnType::F64 => *cell = Cell::F64(array.as_primitive::<Float64Type>().value(row)),
        ColumnType::Text | ColumnType::Json => cell.set_text(array.as_string::<i32>().value(row)),
        ColumnType::Bytes => cell.set_bytes(array.as_binary::<i32>().value(row)),
    }
}

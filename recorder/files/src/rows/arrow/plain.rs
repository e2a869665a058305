//! Converts Arrow columns of any type to the five *plain* types of a table: floats, signed and
//! unsigned integers, booleans and strings.

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, RecordBatch, StringArray,
    StructArray, UInt64Array,
};
use arrow::compute::{cast, is_null, nullif};
use arrow::datatypes::{DataType, Float64Type, Int64Type, UInt64Type};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use tidewire_store::Value;

#[derive(Clone)]
pub struct NamedArray {
    pub name: String,
    pub array: ArrayRef,
}

/// Returns the columns of a batch. The members of a struct are columns by themselves, such as
/// `engine.speed`.
pub fn flatten_structs(batch: &RecordBatch) -> Result<Vec<NamedArray>, ArrowError> {
    let mut leaves = Vec::new();
    for (field, array) in batch.schema().fields().iter().zip(batch.columns()) {
        collect_leaves(field.name().clone(), array, &mut leaves)?;
    }
    Ok(leaves)
}

fn collect_leaves(
    name: String,
    array: &ArrayRef,
    leaves: &mut Vec<NamedArray>,
) -> Result<(), ArrowError> {
    let Some(structure) = array.as_any().downcast_ref::<StructArray>() else {
        leaves.push(NamedArray { name, array: array.clone() });
        return Ok(());
    };
    for (field, member) in structure.fields().iter().zip(structure.columns()) {
        // Where the struct is null, its members may hold arbitrary values.
        let member = match array.null_count() {
            0 => member.clone(),
            _ => nullif(member, &is_null(array)?)?,
        };
        collect_leaves(format!("{name}.{}", field.name()), &member, leaves)?;
    }
    Ok(())
}

pub fn names(arrays: &[NamedArray]) -> Vec<String> {
    arrays.iter().map(|column| column.name.clone()).collect()
}

/// Whether a type is meant for few distinct strings in many rows, as tags have them.
pub fn is_string_dictionary(ty: &DataType) -> bool {
    let DataType::Dictionary(_, values) = ty else { return false };
    matches!(**values, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
}

/// A column whose values fit a table.
pub enum PlainArray {
    Float(Float64Array),
    Integer(Int64Array),
    Unsigned(UInt64Array),
    Boolean(BooleanArray),
    Text(StringArray),
}

impl PlainArray {
    /// Casts an array to its plain type, or formats it as strings if it has none.
    pub fn new(array: &ArrayRef) -> Result<Self, ArrowError> {
        let Some(ty) = table_type(array.data_type()) else {
            return to_strings(array).map(Self::Text);
        };
        let array = cast(array, &ty)?;
        Ok(match ty {
            DataType::Float64 => Self::Float(array.as_primitive::<Float64Type>().clone()),
            DataType::Int64 => Self::Integer(array.as_primitive::<Int64Type>().clone()),
            DataType::UInt64 => Self::Unsigned(array.as_primitive::<UInt64Type>().clone()),
            DataType::Boolean => Self::Boolean(array.as_boolean().clone()),
            _ => Self::Text(array.as_string::<i32>().clone()),
        })
    }

    /// The value of a row. NaN counts as null.
    #[inline]
    pub fn get(&self, row: usize) -> Option<Value<'_>> {
        Some(match self {
            Self::Float(array) if array.is_valid(row) && !array.value(row).is_nan() => {
                Value::Float(array.value(row))
            }
            Self::Integer(array) if array.is_valid(row) => Value::Integer(array.value(row)),
            Self::Unsigned(array) if array.is_valid(row) => Value::Unsigned(array.value(row)),
            Self::Boolean(array) if array.is_valid(row) => Value::Boolean(array.value(row)),
            Self::Text(array) if array.is_valid(row) => Value::Text(array.value(row)),
            _ => return None,
        })
    }
}

/// Returns the plain type that an Arrow type is cast to, if there is one.
pub fn table_type(ty: &DataType) -> Option<DataType> {
    Some(match ty {
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => DataType::Int64,
        DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
            DataType::UInt64
        }
        DataType::Float16 | DataType::Float32 | DataType::Float64 => DataType::Float64,
        DataType::Decimal32(..)
        | DataType::Decimal64(..)
        | DataType::Decimal128(..)
        | DataType::Decimal256(..) => DataType::Float64,
        DataType::Boolean => DataType::Boolean,
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View | DataType::Null => {
            DataType::Utf8
        }
        DataType::Dictionary(_, values) => return table_type(values),
        _ => return None,
    })
}

/// Formats values as strings. Bytes that are valid UTF-8 are kept as they are.
pub fn to_strings(array: &ArrayRef) -> Result<StringArray, ArrowError> {
    let bytes = match array.data_type() {
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => Some(cast(array, &DataType::LargeBinary)?),
        _ => None,
    };
    let options = FormatOptions::default();
    let format = ArrayFormatter::try_new(array, &options)?;

    let format_row = |row: usize| {
        if array.is_null(row) {
            return Ok(None);
        }
        if let Some(bytes) = &bytes
            && let Ok(text) = std::str::from_utf8(bytes.as_binary::<i64>().value(row))
        {
            return Ok(Some(text.to_owned()));
        }
        format.value(row).try_to_string().map(Some)
    };
    (0..array.len()).map(format_row).collect()
}

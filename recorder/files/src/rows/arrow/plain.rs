//! Converts Arrow columns of any type to the types of a table.

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, RecordBatch, StringArray,
    StructArray, UInt64Array,
};
use arrow::compute::{cast, is_null, nullif};
use arrow::datatypes::{DataType, Float64Type, Int64Type, UInt64Type};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use tidewire_store::Value;

/// The columns of a batch. The members of a structure are columns by themselves, such as `engine.speed`.
pub fn columns(batch: &RecordBatch) -> Result<Vec<(String, ArrayRef)>, ArrowError> {
    let mut all = Vec::new();
    for (field, array) in batch.schema().fields().iter().zip(batch.columns()) {
        add(field.name().clone(), array, &mut all)?;
    }
    Ok(all)
}

fn add(
    name: String,
    array: &ArrayRef,
    all: &mut Vec<(String, ArrayRef)>,
) -> Result<(), ArrowError> {
    let Some(structure) = array.as_any().downcast_ref::<StructArray>() else {
        all.push((name, array.clone()));
        return Ok(());
    };
    for (field, member) in structure.fields().iter().zip(structure.columns()) {
        let member = match array.null_count() {
            0 => member.clone(),
            _ => nullif(member, &is_null(array)?)?,
        };
        add(format!("{name}.{}", field.name()), &member, all)?;
    }
    Ok(())
}

/// How an Arrow type is imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TypeMapping {
    /// Few distinct strings for many rows, as in tags.
    pub is_dictionary: bool,
    /// It is formatted as a string.
    pub is_shown: bool,
}

/// A column whose values fit a table.
pub enum Plain {
    Float(Float64Array),
    Integer(Int64Array),
    Unsigned(UInt64Array),
    Boolean(BooleanArray),
    Text(StringArray),
}

impl Plain {
    pub fn mapping(ty: &DataType) -> TypeMapping {
        let is_text =
            |ty: &DataType| matches!(ty, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View);
        let is_dictionary = matches!(ty, DataType::Dictionary(_, values) if is_text(values));
        TypeMapping { is_dictionary, is_shown: target(ty).is_none() && *ty != DataType::Null }
    }

    pub fn new(array: &ArrayRef) -> Result<Self, ArrowError> {
        let Some(ty) = target(array.data_type()) else { return shown(array).map(Self::Text) };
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

/// The table type that holds all values of an Arrow type; `None` if there is none.
fn target(ty: &DataType) -> Option<DataType> {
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
        DataType::Dictionary(_, values) => return target(values),
        _ => return None,
    })
}

/// Formats values as strings. Bytes that are valid UTF-8 are kept as they are.
pub fn shown(array: &ArrayRef) -> Result<StringArray, ArrowError> {
    let bytes = match array.data_type() {
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => Some(cast(array, &DataType::LargeBinary)?),
        _ => None,
    };
    let options = FormatOptions::default();
    let format = ArrayFormatter::try_new(array, &options)?;
    let text = |row: usize| {
        if array.is_null(row) {
            return Ok(None);
        }
        let own = bytes
            .as_ref()
            .and_then(|bytes| std::str::from_utf8(bytes.as_binary::<i64>().value(row)).ok());
        own.map_or_else(|| format.value(row).try_to_string(), |own| Ok(own.to_owned())).map(Some)
    };
    (0..array.len()).map(text).collect()
}

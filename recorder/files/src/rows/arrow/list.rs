//! Converts Arrow's lists to the JSON text that a table stores.
//!
//! The table also notes the type of a list field, as JSON of the same shape: `[{"x":"float"}]` is a
//! list of structs. `docs/development/file-formats.md` describes both.

use arrow::array::{
    Array, ArrayRef, AsArray, Float32Array, Float64Array, LargeListArray, StringArray,
    StringBuilder, StructArray,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef};
use arrow::error::ArrowError;
use jiff::tz::TimeZone;
use serde::ser::{Serialize, Serializer};
use serde_json::{Value as Json, json};
use tidewire_store::{DecimalType, Value};
use tidewire_table::timestamp_text;

use super::decimal;
use super::plain::{PlainArray, to_strings};
use crate::rows::typed::{list_text, parse_time};

/// Returns the type that a table notes for a column of lists, or `None` for any other column.
pub fn stored_type(ty: &DataType) -> Option<String> {
    element_field(ty).is_some().then(|| describe(ty).to_string())
}

/// Returns the JSON text of each list. `zone` is that of times without one, unless it is UTC.
pub fn texts(lists: &ArrayRef, zone: Option<&TimeZone>) -> Result<StringArray, ArrowError> {
    let values = NestedValues::new(lists, zone)?;
    let mut texts = StringBuilder::new();
    for row in 0..lists.len() {
        if lists.is_null(row) {
            texts.append_null();
            continue;
        }
        let text = list_text(&NestedCell { values: &values, row });
        texts.append_value(text.map_err(|error| ArrowError::JsonError(error.to_string()))?);
    }
    Ok(texts.finish())
}

fn element_field(ty: &DataType) -> Option<&FieldRef> {
    match ty {
        DataType::List(element)
        | DataType::LargeList(element)
        | DataType::FixedSizeList(element, _) => Some(element),
        _ => None,
    }
}

/// IMPORTANT: this must name the types in which [`NestedValues::new`] writes the values.
fn describe(ty: &DataType) -> Json {
    if let Some(element) = element_field(ty) {
        return json!([describe(element.data_type())]);
    }
    if let Some(DecimalType { precision, scale }) = decimal::table_type(ty) {
        return json!(format!("decimal({precision},{scale})"));
    }
    match ty {
        DataType::Struct(members) if !members.is_empty() => members
            .iter()
            .map(|member| (member.name().clone(), describe(member.data_type())))
            .collect(),
        DataType::Dictionary(_, values) => describe(values),
        DataType::Null => json!("null"),
        DataType::Boolean => json!("boolean"),
        DataType::UInt64 => json!("unsigned"),
        _ if ty.is_integer() => json!("integer"),
        DataType::Float16 | DataType::Float32 => json!("float32"),
        DataType::Float64 => json!("float"),
        DataType::Timestamp(..) => json!("timestamp"),
        _ => json!("string"),
    }
}

/// The values at one level of a column of lists.
enum NestedValues {
    /// The array has the offsets and nulls of this level, and the box the next level.
    Lists(LargeListArray, Box<NestedValues>),
    Structs(StructArray, Vec<NestedValues>),
    /// Floats are not `Plain`, which would widen them and treat NaN as null.
    Floats32(Float32Array),
    Floats(Float64Array),
    Plain(PlainArray),
}

impl NestedValues {
    fn new(array: &ArrayRef, zone: Option<&TimeZone>) -> Result<Self, ArrowError> {
        if let Some(element) = element_field(array.data_type()) {
            let lists = cast(array, &DataType::LargeList(element.clone()))?;
            let lists: &LargeListArray = lists.as_list();
            return Ok(Self::Lists(lists.clone(), Self::new(lists.values(), zone)?.into()));
        }
        if let Some(texts) = decimal::texts(array)? {
            return Ok(Self::Plain(PlainArray::Text(texts)));
        }
        Ok(match array.data_type() {
            DataType::Struct(members) if !members.is_empty() => {
                let structs = array.as_struct();
                let members = structs.columns().iter().map(|member| Self::new(member, zone));
                Self::Structs(structs.clone(), members.collect::<Result<_, _>>()?)
            }
            DataType::Dictionary(_, values) => Self::new(&cast(array, values)?, zone)?,
            DataType::Float16 | DataType::Float32 => {
                Self::Floats32(cast(array, &DataType::Float32)?.as_primitive().clone())
            }
            DataType::Float64 => Self::Floats(array.as_primitive().clone()),
            DataType::Timestamp(..) => {
                let texts = to_strings(array)?;
                let texts = texts.iter().map(|text| text.map(|text| in_utc(text, zone)));
                Self::Plain(PlainArray::Text(texts.collect()))
            }
            _ => Self::Plain(PlainArray::new(array)?),
        })
    }
}

/// Rewrites a time in UTC. One that is out of range stays as it is.
fn in_utc(time: &str, zone: Option<&TimeZone>) -> String {
    parse_time(time, zone, None).map_or_else(|| time.to_owned(), timestamp_text)
}

/// The value at one index of a level, which serialises with all that it contains.
struct NestedCell<'a> {
    values: &'a NestedValues,
    row: usize,
}

impl Serialize for NestedCell<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let row = self.row;
        match self.values {
            NestedValues::Lists(lists, elements) if lists.is_valid(row) => {
                let offsets = lists.value_offsets();
                let rows = offsets[row] as usize..offsets[row + 1] as usize;
                out.collect_seq(rows.map(|row| NestedCell { values: elements, row }))
            }
            NestedValues::Structs(structs, members) if structs.is_valid(row) => {
                let names = structs.fields().iter().map(|field| field.name());
                out.collect_map(names.zip(members.iter().map(|values| NestedCell { values, row })))
            }
            // JSON has NaN and the infinities only as strings.
            NestedValues::Floats32(numbers) if numbers.is_valid(row) => match numbers.value(row) {
                number if number.is_finite() => out.serialize_f32(number),
                number => out.collect_str(&number),
            },
            NestedValues::Floats(numbers) if numbers.is_valid(row) => match numbers.value(row) {
                number if number.is_finite() => out.serialize_f64(number),
                number => out.collect_str(&number),
            },
            NestedValues::Plain(plain) => match plain.get(row) {
                Some(Value::Float(number)) => out.serialize_f64(number),
                Some(Value::Integer(number)) => out.serialize_i64(number),
                Some(Value::Unsigned(number)) => out.serialize_u64(number),
                Some(Value::Boolean(flag)) => out.serialize_bool(flag),
                Some(Value::Text(text)) => out.serialize_str(text),
                None => out.serialize_none(),
            },
            _ => out.serialize_none(),
        }
    }
}

//! Appends decoded values of any shape to a [`ColumnBuffer`], converting them to its type.
//!
//! The values come from samples or from JSON text. A *misfit* is one that cannot be converted. It
//! becomes NULL, and the buffer remembers that, so that the query can warn of it.

use datafusion::arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use serde_json::Value as Json;
use tidewire_idl::Value;
use tidewire_text::Decimal;

use super::{ColumnBuffer, ColumnData};
use crate::source::lists::{NANOSECONDS, SECONDS, nanoseconds};

impl ColumnBuffer {
    /// Appends a value, or NULL if it has another type. Members of structs are matched by name.
    pub(crate) fn push_value(&mut self, value: &Value) {
        let rows_after = self.len() + 1;
        match (&mut self.data, value) {
            (_, Value::Null) => {}
            (ColumnData::List { ends, items, .. }, Value::Sequence(values)) => {
                values.iter().for_each(|value| items.push_value(value));
                ends.push(items.len());
                self.valid.append_non_null();
            }
            (ColumnData::Struct(fields, members), Value::Struct(values)) => {
                for (index, (field, member)) in fields.iter().zip(members).enumerate() {
                    member.push_value(find_member(values, field.name(), index));
                }
                self.valid.append_non_null();
            }
            // The lists of a table have their times as strings.
            (ColumnData::Nanoseconds(..), Value::String(text)) => {
                if let Ok(time) = string_to_timestamp_nanos(text) {
                    self.push_time(time);
                }
            }
            // ROS 2's `Time` and `Duration` are structs.
            (ColumnData::Nanoseconds(..), _) => {
                let part = |name| value.get(name).and_then(Value::as_i64);
                if let (Some(seconds), Some(nanos)) = (part(SECONDS), part(NANOSECONDS)) {
                    self.push_time(nanoseconds(seconds, nanos));
                }
            }
            (ColumnData::Bool(_), Value::Bool(value)) => self.push_bool(*value),
            (ColumnData::I64(_) | ColumnData::U64(_), Value::U64(value)) => self.push_u64(*value),
            (ColumnData::I64(_) | ColumnData::U64(_), _) if let Some(number) = value.as_i64() => {
                self.push_i64(number)
            }
            (ColumnData::F32(_), _) if let Some(number) = to_float(value) => {
                self.push_f32(number as f32)
            }
            (ColumnData::F64(_), _) if let Some(number) = to_float(value) => self.push_f64(number),
            (ColumnData::Decimal(..), _) if let Some(number) = to_decimal(value) => {
                self.push_decimal(number)
            }
            (ColumnData::Bytes(_), Value::Bytes(bytes)) => self.push_bytes(bytes),
            (ColumnData::Bytes(_), Value::String(hex)) => {
                if let Some(bytes) = tidewire_text::unhex(hex) {
                    self.push_bytes(&bytes);
                }
            }
            (ColumnData::Text(_), Value::String(text)) => self.push_bytes(text.as_bytes()),
            (ColumnData::Text(_), _) => match value.to_json() {
                Json::String(text) => self.push_bytes(text.as_bytes()),
                json => self.push_bytes(json.to_string().as_bytes()),
            },
            _ => {}
        }

        if self.len() < rows_after && !matches!(value, Value::Null) {
            self.has_misfits = true;
        }
        self.pad(rows_after);
    }

    /// Whether a value of another type has become NULL, here or in an element or member.
    pub(crate) fn has_nested_misfits(&self) -> bool {
        let has_inner_misfits = match &self.data {
            ColumnData::List { items, .. } => items.has_nested_misfits(),
            ColumnData::Struct(_, members) => members.iter().any(Self::has_nested_misfits),
            _ => false,
        };
        self.has_misfits || has_inner_misfits
    }
}

/// The member of a struct with this name, or NULL. It looks at `likely_index` before it searches.
fn find_member<'m>(members: &'m [(String, Value)], name: &str, likely_index: usize) -> &'m Value {
    if let Some((member_name, value)) = members.get(likely_index)
        && member_name == name
    {
        return value;
    }
    let found = members.iter().find(|(member_name, _)| member_name == name);
    found.map_or(&Value::Null, |(_, value)| value)
}

fn to_float(value: &Value) -> Option<f64> {
    match value {
        // JSON has NaN and the infinities as strings.
        Value::String(text) => text.parse().ok().filter(|number: &f64| !number.is_finite()),
        _ => value.as_f64(),
    }
}

fn to_decimal(value: &Value) -> Option<Decimal> {
    match value {
        // JSON has decimals as strings.
        Value::String(text) => Decimal::parse(text),
        Value::U64(units) => Some(Decimal { units: (*units).into(), scale: 0 }),
        Value::F32(number) => Decimal::parse(&number.to_string()),
        Value::F64(number) => Decimal::parse(&number.to_string()),
        _ => {
            value.as_decimal().or_else(|| Some(Decimal { units: value.as_i64()?.into(), scale: 0 }))
        }
    }
}

//! Appends decoded values of any shape.

use datafusion::arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use serde_json::Value as Json;
use tidewire_idl::Value;
use tidewire_text::Decimal;

use super::{ColumnBuffer, Data};
use crate::source::lists::{NANOSECONDS, SECONDS, nanoseconds};

impl ColumnBuffer {
    /// Appends a value, or NULL if it has another type. Members of structs are matched by name.
    pub(crate) fn value(&mut self, value: &Value) {
        let rows = self.len() + 1;
        match (&mut self.data, value) {
            (_, Value::Null) => {}
            (Data::List { ends, items, .. }, Value::Sequence(values)) => {
                values.iter().for_each(|value| items.value(value));
                ends.push(items.len());
                self.valid.append_non_null();
            }
            (Data::Struct(fields, members), Value::Struct(values)) => {
                for (at, (field, member)) in fields.iter().zip(members).enumerate() {
                    let is_named = |(name, _): &&(String, Value)| name == field.name();
                    let found =
                        values.get(at).filter(is_named).or_else(|| values.iter().find(is_named));
                    member.value(found.map_or(&Value::Null, |(_, value)| value));
                }
                self.valid.append_non_null();
            }
            // The lists of a table have their times as strings.
            (Data::Nanoseconds(..), Value::String(text)) => {
                string_to_timestamp_nanos(text).into_iter().for_each(|it| self.time(it));
            }
            (Data::Nanoseconds(..), _) => {
                let part = |name| value.get(name).and_then(Value::as_i64);
                if let (Some(seconds), Some(rest)) = (part(SECONDS), part(NANOSECONDS)) {
                    self.time(nanoseconds(seconds, rest));
                }
            }
            (Data::Bool(_), Value::Bool(value)) => self.bool(*value),
            (Data::I64(_) | Data::U64(_), Value::U64(value)) => self.u64(*value),
            (Data::I64(_) | Data::U64(_), _) => {
                value.as_i64().into_iter().for_each(|it| self.i64(it))
            }
            (Data::F32(_), _) => float(value).into_iter().for_each(|it| self.f32(it as f32)),
            (Data::F64(_), _) => float(value).into_iter().for_each(|it| self.f64(it)),
            (Data::Decimal(..), _) => decimal(value).into_iter().for_each(|it| self.decimal(it)),
            (Data::Bytes(_), Value::Bytes(bytes)) => self.bytes(bytes),
            (Data::Bytes(_), Value::String(hex)) => {
                tidewire_text::unhex(hex).into_iter().for_each(|bytes| self.bytes(&bytes));
            }
            (Data::Text(_), Value::String(text)) => self.bytes(text.as_bytes()),
            (Data::Text(_), _) => match value.to_json() {
                Json::String(text) => self.bytes(text.as_bytes()),
                json => self.bytes(json.to_string().as_bytes()),
            },
            _ => {}
        }
        if self.len() < rows && !matches!(value, Value::Null) {
            self.has_misfits = true;
        }
        self.pad(rows);
    }

    /// Whether a value of another type has become NULL, here or in an element or member.
    pub(crate) fn has_nested_misfits(&self) -> bool {
        let has_inner_misfits = match &self.data {
            Data::List { items, .. } => items.has_nested_misfits(),
            Data::Struct(_, members) => members.iter().any(Self::has_nested_misfits),
            _ => false,
        };
        self.has_misfits || has_inner_misfits
    }
}

fn float(value: &Value) -> Option<f64> {
    match value {
        // JSON has NaN and the infinities as strings.
        Value::String(text) => text.parse().ok().filter(|number: &f64| !number.is_finite()),
        _ => value.as_f64(),
    }
}

fn decimal(value: &Value) -> Option<Decimal> {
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

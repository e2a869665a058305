//! Appends JSON text to a [`ColumnBuffer`] while it is parsed, without a tree of values in between.
//!
//! Arrays go straight into list columns, and objects into struct columns. Everything else becomes a
//! [`Value`] first, which the column converts to its type or replaces by NULL.

use std::fmt;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::common::{Result, exec_datafusion_err};
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value as Json;
use tidewire_idl::Value;

use super::{ColumnBuffer, ColumnData};

/// Parses the JSON text of a column as lists of this type.
pub(crate) fn lists_from_json(texts: &StringArray, ty: &DataType) -> Result<ArrayRef> {
    let mut column = ColumnBuffer::new(ty);
    for text in texts {
        let parsed = column.push_json(text.unwrap_or("null"));
        parsed.map_err(|error| exec_datafusion_err!("a list is not JSON: {error}"))?;
    }
    Ok(column.finish()?)
}

impl ColumnBuffer {
    /// Appends one row. If the text is not JSON, it fails and leaves the rows as they were.
    pub(crate) fn push_json(&mut self, text: &str) -> serde_json::Result<()> {
        if self.push_short_floats(text.as_bytes()) {
            return Ok(());
        }
        let rows = self.len();
        let mut parser = serde_json::Deserializer::from_str(text);
        let parsed = JsonAppender(self).deserialize(&mut parser).and_then(|()| parser.end());
        if parsed.is_err() {
            self.truncate(rows);
        }
        parsed
    }

    /// A shortcut for the usual list, as it is stored: `[1.5, -2.25]`. If it returns `false`, it has appended
    /// nothing.
    fn push_short_floats(&mut self, text: &[u8]) -> bool {
        let ColumnData::List { ends, items, .. } = &mut self.data else { return false };
        let ColumnData::F64(floats) = &mut items.data else { return false };
        let Some(mut rest) = text.strip_prefix(b"[") else { return false };

        let before = floats.len();
        while let Some((float, after)) = short_float(rest) {
            floats.push(float);
            if after == b"]" {
                items.valid.append_n_non_nulls(floats.len() - before);
                ends.push(floats.len());
                self.valid.append_non_null();
                return true;
            }
            rest = after.strip_prefix(b", ").unwrap_or_default();
        }
        floats.truncate(before);
        false
    }
}

/// A float holds any integer of this many digits exactly.
const MAX_SHORT_DIGITS: usize = 15;

/// Parses a number with a point and few digits, and returns it with the text after it.
#[inline]
fn short_float(text: &[u8]) -> Option<(f64, &[u8])> {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let mut mantissa = 0_i64;
    let mut append_digits = |text: &[u8]| {
        let mut count = 0;
        while let Some(digit @ b'0'..=b'9') = text.get(count) {
            mantissa = mantissa.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'));
            count += 1;
        }
        count
    };

    let whole_digits = append_digits(unsigned);
    let fraction = unsigned[whole_digits..].strip_prefix(b".")?;
    let decimals = append_digits(fraction);
    let is_json = decimals > 0 && (whole_digits == 1 || (whole_digits > 1 && unsigned[0] != b'0'));
    if !is_json || whole_digits + decimals > MAX_SHORT_DIGITS {
        return None;
    }
    // Both operands are exact, so the quotient is correctly rounded.
    let magnitude = mantissa as f64 / 10_i64.pow(decimals as u32) as f64;
    Some((if unsigned.len() < text.len() { -magnitude } else { magnitude }, &fraction[decimals..]))
}

/// Appends the next value of a parser.
struct JsonAppender<'a>(&'a mut ColumnBuffer);

impl JsonAppender<'_> {
    fn append<E>(self, value: &Value) -> Result<(), E> {
        self.0.push_value(value);
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for JsonAppender<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for JsonAppender<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.append(&Value::Null)
    }

    fn visit_bool<E: de::Error>(self, flag: bool) -> Result<(), E> {
        self.append(&Value::Bool(flag))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<(), E> {
        self.append(&Value::I64(number))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<(), E> {
        self.append(&i64::try_from(number).map_or(Value::U64(number), Value::I64))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<(), E> {
        self.append(&Value::F64(number))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.append(&Value::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        let ColumnData::List { ends, items, .. } = &mut self.0.data else {
            return self.append(&untyped(Json::deserialize(SeqAccessDeserializer::new(elements))?));
        };
        while elements.next_element_seed(JsonAppender(items))?.is_some() {}
        ends.push(items.len());
        self.0.valid.append_non_null();
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let rows = self.0.len();
        let ColumnData::Struct(fields, members) = &mut self.0.data else {
            return self.append(&untyped(Json::deserialize(MapAccessDeserializer::new(entries))?));
        };
        while let Some(index) = entries.next_key_seed(MemberIndex(fields))? {
            // Of several entries with one name, the first one counts.
            match index.filter(|index| members[*index].len() == rows) {
                Some(index) => entries.next_value_seed(JsonAppender(&mut members[index]))?,
                None => {
                    entries.next_value::<IgnoredAny>()?;
                }
            }
        }

        // The members that the object lacks are NULL.
        members.iter_mut().for_each(|member| member.pad(rows + 1));
        self.0.valid.append_non_null();
        Ok(())
    }
}

/// Looks up the next key of a parser among the members of a struct.
struct MemberIndex<'a>(&'a Fields);

impl<'de> DeserializeSeed<'de> for MemberIndex<'_> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Self::Value, D::Error> {
        parser.deserialize_str(self)
    }
}

impl Visitor<'_> for MemberIndex<'_> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a member")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Self::Value, E> {
        Ok(self.0.find(name).map(|(index, _)| index))
    }
}

/// Converts JSON to a value, without regard to the column's type.
fn untyped(json: Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(number) => {
            let integer =
                number.as_i64().map(Value::I64).or_else(|| number.as_u64().map(Value::U64));
            integer.or_else(|| number.as_f64().map(Value::F64)).unwrap_or_default()
        }
        Json::String(text) => Value::String(text),
        Json::Array(items) => Value::Sequence(items.into_iter().map(untyped).collect()),
        Json::Object(members) => Value::Struct(
            members.into_iter().map(|(name, member)| (name, untyped(member))).collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::AsArray;
    use datafusion::arrow::datatypes::Float64Type;

    use super::*;

    #[test]
    fn lists_of_floats_are_read_as_serde_json_reads_them() {
        let numbers =
            "0.1 -0.0 12.50 7 -3.25e2 0.30000000000000004 99999999999999.9 01.5 1. .5 - null";
        let numbers = || numbers.split(' ');
        let pairs =
            numbers().flat_map(|one| numbers().map(move |other| format!("[{one}, {other}]")));
        let odd = ["[]", "[1.5", "[1.5, ]", "[1.5]]", "[1.5 2.5]", "[1.5,2.5]"].map(String::from);

        let mut column = ColumnBuffer::new(&DataType::new_list(DataType::Float64, true));
        let mut expected: Vec<Vec<Option<f64>>> = Vec::new();
        for text in pairs.chain(odd) {
            let parsed = serde_json::from_str(&text).ok();
            assert_eq!(column.push_json(&text).is_ok(), parsed.is_some(), "{text}");
            expected.extend(parsed);
        }

        let lists = column.finish().unwrap();
        let lists = lists.as_list::<i32>().iter().flatten();
        let found: Vec<Vec<_>> =
            lists.map(|it| it.as_primitive::<Float64Type>().iter().collect()).collect();
        assert_eq!(format!("{found:?}"), format!("{expected:?}"));
    }
}

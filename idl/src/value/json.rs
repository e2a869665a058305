//! The JSON form of a [`Value`]. Reading it needs the type, and is in `read_json`.
//!
//! Bytes are a hexadecimal string, enumerations, characters and decimals are strings, bitmasks are
//! names joined by ` | `, a union is an object of `$discriminator` and its member, and floating
//! point numbers JSON has no form for are `"NaN"`, `"Infinity"` and `"-Infinity"`.

use serde_json::{Map, Number, Value as Json};
use tidewire_text::hex;

use super::{DISCRIMINATOR, Value};
use crate::cdr::{CdrError, Codec};
use crate::descriptor::TypeDescriptor;

impl Value {
    /// The JSON form: struct members in order, sequences as arrays, bytes as a hexadecimal string,
    /// enumerations as their literal, absent optional members as `null`.
    pub fn to_json(&self) -> Json {
        match self {
            Self::Null => Json::Null,
            Self::Bool(v) => Json::Bool(*v),
            Self::U8(v) => Json::from(*v),
            Self::I8(v) => Json::from(*v),
            Self::I16(v) => Json::from(*v),
            Self::U16(v) => Json::from(*v),
            Self::I32(v) => Json::from(*v),
            Self::U32(v) => Json::from(*v),
            Self::I64(v) => Json::from(*v),
            Self::U64(v) => Json::from(*v),
            // The shortest digits that read back as this `f32`, not those of its `f64` value.
            Self::F32(v) => float_to_json(v.to_string().parse().unwrap_or(f64::from(*v))),
            Self::F64(v) => float_to_json(*v),
            Self::Char(c) => Json::String(c.to_string()),
            Self::String(s) => Json::String(s.clone()),
            Self::Enum { name, .. } => Json::String(name.clone()),
            Self::Bitmask { value, flags } => bitmask_json(*value, flags),
            Self::Sequence(items) => Json::Array(items.iter().map(Self::to_json).collect()),
            Self::Bytes(bytes) => Json::String(hex(bytes)),
            Self::Struct(_) if let Some(text) = self.decimal_text() => Json::from(text),
            Self::Struct(members) => Json::Object(
                members.iter().map(|(name, value)| (name.clone(), value.to_json())).collect(),
            ),
            Self::Union { discriminator, member } => {
                let mut map = Map::new();
                map.insert(DISCRIMINATOR.into(), discriminator.to_json());
                if let Some((name, value)) = member {
                    map.insert(name.clone(), value.to_json());
                }
                Json::Object(map)
            }
        }
    }

    /// Reads the JSON form of a sample. Members left out take their defaults; numbers are accepted
    /// for enumerations, bitmasks and decimals, arrays of numbers for bytes.
    ///
    /// # Errors
    /// JSON of another shape than the type; the error names the member.
    pub fn from_json(descriptor: &TypeDescriptor, json: &Json) -> Result<Self, CdrError> {
        Codec::new(descriptor)?.value_from_json(json)
    }
}

pub(crate) fn float_to_json(value: f64) -> Json {
    match Number::from_f64(value) {
        Some(number) => Json::Number(number),
        None if value.is_nan() => Json::from("NaN"),
        None if value > 0.0 => Json::from("Infinity"),
        None => Json::from("-Infinity"),
    }
}

/// Names joined by ` | `; the plain number if bits have no name.
fn bitmask_json(value: u64, flags: &[String]) -> Json {
    if flags.len() == value.count_ones() as usize {
        Json::String(flags.join(" | "))
    } else {
        Json::from(value)
    }
}

//! Converts JSON messages to CDR payloads of the type that their schema describes.
//!
//! A schema need not name all properties, and columns keep neither their order nor the digits of
//! numbers. So a payload ends with the message's text and the length of that. The type is
//! appendable, which makes every reader skip both as members that it does not know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::Value as Json;
use tidewire_idl::{
    Codec, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor, TypeHandle,
    TypeRef, Value,
};

use super::conversion::MessageError;
use super::schema::{EmbeddedSchema, SchemaError, idl_name, sequence_of};

/// Objects that are nested deeper become strings.
const MAX_NESTING: usize = 24;

/// In these bytes, right after its encapsulation header, a payload has the length of its rest.
const BODY_LENGTH: std::ops::Range<usize> = 4..8;

/// Transcodes messages of one type.
pub struct JsonTranscoder {
    pub ty: TypeHandle,
    codec: Codec,
    shape: JsonShape,
    keeps_text: bool,
}

/// What a schema says that a JSON value is.
enum JsonShape {
    Bool,
    Integer,
    Number,
    Text,
    /// A Base64 string.
    Bytes,
    List(Box<JsonShape>),
    Object(Vec<(String, JsonShape)>),
    /// What a schema leaves open stays JSON.
    Any,
}

impl JsonTranscoder {
    /// Reads a JSON schema.
    pub fn new(schema: EmbeddedSchema<'_>) -> Result<Self, SchemaError> {
        Self::with_root(schema, Extensibility::Appendable)
    }

    /// Builds the type that earlier releases made of a schema. It is final, and so has no room for
    /// the text.
    pub fn without_text(schema: EmbeddedSchema<'_>) -> Result<Self, SchemaError> {
        Self::with_root(schema, Extensibility::Final)
    }

    fn with_root(schema: EmbeddedSchema<'_>, root: Extensibility) -> Result<Self, SchemaError> {
        let document: Json = serde_json::from_slice(schema.data).map_err(SchemaError::NotJson)?;
        let name = idl_name(schema.name);
        let mut types = BTreeMap::new();
        let (shape, _) = translate_schema(&document, &name, 0, &mut types);
        if !matches!(shape, JsonShape::Object(_)) {
            return Err(SchemaError::NoProperties);
        }
        if let Some(Definition::Struct { extensibility, .. }) = types.get_mut(&name) {
            *extensibility = root;
        }

        let ty = TypeDescriptor { name, types, inexact: BTreeSet::new() };
        let codec = Codec::new(&ty)?;
        Ok(Self { ty: Arc::new(ty), codec, shape, keeps_text: root == Extensibility::Appendable })
    }

    pub fn payload(&self, data: &[u8]) -> Result<Bytes, MessageError> {
        let json: Json = serde_json::from_slice(data).map_err(|_| MessageError::NotJson)?;
        let value = to_value(&self.shape, &json).ok_or(MessageError::SchemaMismatch)?;
        let mut payload = self.codec.encode(&value, Encoding::XCDR2)?;
        if self.keeps_text {
            append_text(&mut payload, data).ok_or(MessageError::TooLarge)?;
        }
        Ok(payload.into())
    }
}

/// Appends the text and its length as part of the root struct. Returns `None` if a length
/// overflows.
fn append_text(payload: &mut Vec<u8>, text: &[u8]) -> Option<()> {
    payload.extend_from_slice(text);
    payload.extend_from_slice(&u32::try_from(text.len()).ok()?.to_le_bytes());
    let body_bytes = u32::try_from(payload.len() - BODY_LENGTH.end).ok()?;
    payload[BODY_LENGTH].copy_from_slice(&body_bytes.to_le_bytes());
    Some(())
}

/// The message that [`JsonTranscoder::payload`] was given.
pub fn original_text(payload: &[u8]) -> Option<&[u8]> {
    let (rest, length) = payload.split_last_chunk()?;
    let start = rest.len().checked_sub(u32::from_le_bytes(*length) as usize)?;
    Some(&rest[start..])
}

/// Returns the shape and the type that a schema describes. An object becomes a struct called
/// `name`, which is added to `types`.
fn translate_schema(
    schema: &Json,
    name: &str,
    depth: usize,
    types: &mut BTreeMap<String, Definition>,
) -> (JsonShape, TypeRef) {
    let text = TypeRef::String { bound: None };
    match schema["type"].as_str() {
        Some("boolean") => (JsonShape::Bool, TypeRef::Primitive(Primitive::Bool)),
        Some("integer") => (JsonShape::Integer, TypeRef::Primitive(Primitive::I64)),
        Some("number") => (JsonShape::Number, TypeRef::Primitive(Primitive::F64)),
        Some("string") if schema["contentEncoding"] == "base64" => {
            (JsonShape::Bytes, sequence_of(TypeRef::Primitive(Primitive::U8)))
        }
        Some("string") => (JsonShape::Text, text),
        Some("array") if schema["items"].is_object() && depth < MAX_NESTING => {
            let (item, ty) = translate_schema(&schema["items"], name, depth + 1, types);
            (JsonShape::List(Box::new(item)), sequence_of(ty))
        }
        Some("object") if depth < MAX_NESTING => {
            let properties = match schema["properties"].as_object() {
                Some(properties) if !properties.is_empty() => properties,
                _ => return (JsonShape::Any, text),
            };
            let mut members = Vec::new();
            let mut shapes = Vec::new();
            for (property, schema) in properties {
                let nested_name = format!("{name}::{}", idl_name(property));
                let (shape, ty) = translate_schema(schema, &nested_name, depth + 1, types);
                let mut member = Member::new(members.len(), property, ty);
                // Any property may be absent, whatever the schema requires.
                member.optional = true;
                members.push(member);
                shapes.push((property.clone(), shape));
            }
            types.insert(name.to_owned(), Definition::structure(members));
            (JsonShape::Object(shapes), TypeRef::Named(name.to_owned()))
        }
        _ => (JsonShape::Any, text),
    }
}

fn to_integer(json: &Json) -> Option<i64> {
    if let Some(integer) = json.as_i64() {
        return Some(integer);
    }
    // 7.0 is an integer, too, as long as a double has kept all its digits.
    let number = json.as_f64()?;
    (number.fract() == 0.0 && number.abs() < 1e15).then_some(number as i64)
}

/// Returns `None` for a value of another type than the schema specifies.
fn to_value(shape: &JsonShape, json: &Json) -> Option<Value> {
    Some(match shape {
        JsonShape::Bool => Value::Bool(json.as_bool()?),
        JsonShape::Integer => Value::I64(to_integer(json)?),
        JsonShape::Number => Value::F64(json.as_f64()?),
        JsonShape::Text => Value::String(json.as_str()?.to_owned()),
        JsonShape::Bytes => Value::Bytes(STANDARD.decode(json.as_str()?).ok()?),
        JsonShape::List(item) => {
            let items = json.as_array()?.iter().map(|json| to_value(item, json));
            Value::Sequence(items.collect::<Option<_>>()?)
        }
        JsonShape::Object(members) => {
            let object = json.as_object()?;
            let members = members.iter().map(|(name, shape)| {
                let value = match object.get(name) {
                    None | Some(Json::Null) => Value::Null,
                    Some(json) => to_value(shape, json)?,
                };
                Some((name.clone(), value))
            });
            Value::Struct(members.collect::<Option<_>>()?)
        }
        JsonShape::Any => Value::String(json.to_string()),
    })
}

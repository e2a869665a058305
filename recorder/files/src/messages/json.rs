//! JSON messages as payloads of the type that their schema describes.
//!
//! A schema need not name all properties, and columns keep neither their order nor the digits of numbers. So a payload ends with the
//! message's text and the length of that. The type is appendable, which makes every reader skip both as members that it does not know.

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

use super::conversion::scoped;
use super::schema::Schema;

/// Objects that are nested deeper become strings.
const MAX_DEPTH: usize = 24;

/// The position in a payload of the length of the rest, which follows the encapsulation header.
const DELIMITER: std::ops::Range<usize> = 4..8;

/// Transcodes messages of one type.
pub struct Reader {
    pub ty: TypeHandle,
    codec: Codec,
    shape: Shape,
    keeps_text: bool,
}

enum Shape {
    Bool,
    Integer,
    Number,
    Text,
    /// A Base64 string.
    Bytes,
    List(Box<Shape>),
    Object(Vec<(String, Shape)>),
    /// What a schema leaves open stays JSON.
    Any,
}

impl Reader {
    /// Reads a JSON schema.
    pub fn new(schema: Schema<'_>) -> Result<Self, String> {
        Self::with(schema, Extensibility::Appendable)
    }

    /// A reader for the type that earlier releases made of a schema. It is final, and so has no room for the text.
    pub fn without_text(schema: Schema<'_>) -> Result<Self, String> {
        Self::with(schema, Extensibility::Final)
    }

    fn with(schema: Schema<'_>, root: Extensibility) -> Result<Self, String> {
        let text: Json = serde_json::from_slice(schema.data)
            .map_err(|error| format!("its schema is not JSON: {error}"))?;
        let (name, mut types) = (scoped(schema.name), BTreeMap::new());
        let (shape, _) = shape(&text, &name, 0, &mut types);
        let Shape::Object(_) = shape else {
            return Err("its schema names no properties".to_owned());
        };
        if let Some(Definition::Struct { extensibility, .. }) = types.get_mut(&name) {
            *extensibility = root;
        }
        let ty = TypeDescriptor { name, types, inexact: BTreeSet::new() };
        let codec = Codec::new(&ty).map_err(|error| error.to_string())?;
        Ok(Self { ty: Arc::new(ty), codec, shape, keeps_text: root == Extensibility::Appendable })
    }

    pub fn payload(&self, data: &[u8]) -> Result<Bytes, String> {
        let json: Json = serde_json::from_slice(data).map_err(|_| "it is not JSON".to_owned())?;
        let value = value(&self.shape, &json).ok_or("it does not fit its schema")?;
        let payload = self.codec.encode(&value, Encoding::XCDR2);
        let mut payload = payload.map_err(|error| error.to_string())?;
        if self.keeps_text {
            append_text(&mut payload, data).ok_or("it is too large")?;
        }
        Ok(payload.into())
    }
}

fn append_text(payload: &mut Vec<u8>, text: &[u8]) -> Option<()> {
    payload.extend_from_slice(text);
    payload.extend_from_slice(&u32::try_from(text.len()).ok()?.to_le_bytes());
    let body_bytes = u32::try_from(payload.len() - DELIMITER.end).ok()?;
    payload[DELIMITER].copy_from_slice(&body_bytes.to_le_bytes());
    Some(())
}

/// The message that [`Reader::payload`] was given.
pub fn original_text(payload: &[u8]) -> Option<&[u8]> {
    let (rest, length) = payload.split_last_chunk()?;
    let start = rest.len().checked_sub(u32::from_le_bytes(*length) as usize)?;
    Some(&rest[start..])
}

/// The type that a schema describes; an object gets its own name.
fn shape(
    schema: &Json,
    name: &str,
    depth: usize,
    types: &mut BTreeMap<String, Definition>,
) -> (Shape, TypeRef) {
    let text = TypeRef::String { bound: None };
    let sequence = |element| TypeRef::Sequence { element: Box::new(element), bound: None };
    match schema["type"].as_str() {
        Some("boolean") => (Shape::Bool, TypeRef::Primitive(Primitive::Bool)),
        Some("integer") => (Shape::Integer, TypeRef::Primitive(Primitive::I64)),
        Some("number") => (Shape::Number, TypeRef::Primitive(Primitive::F64)),
        Some("string") if schema["contentEncoding"] == "base64" => {
            (Shape::Bytes, sequence(TypeRef::Primitive(Primitive::U8)))
        }
        Some("string") => (Shape::Text, text),
        Some("array") if schema["items"].is_object() && depth < MAX_DEPTH => {
            let (item, ty) = shape(&schema["items"], name, depth + 1, types);
            (Shape::List(Box::new(item)), sequence(ty))
        }
        Some("object") if depth < MAX_DEPTH => {
            let Some(properties) = schema["properties"].as_object().filter(|it| !it.is_empty())
            else {
                return (Shape::Any, text);
            };
            let (mut members, mut shapes) = (Vec::new(), Vec::new());
            for (own, schema) in properties {
                let (shape, ty) =
                    shape(schema, &format!("{name}::{}", scoped(own)), depth + 1, types);
                let mut member = Member::new(members.len(), own, ty);
                // Any may be absent, whatever the schema requires.
                member.optional = true;
                members.push(member);
                shapes.push((own.clone(), shape));
            }
            types.insert(name.to_owned(), Definition::structure(members));
            (Shape::Object(shapes), TypeRef::Named(name.to_owned()))
        }
        _ => (Shape::Any, text),
    }
}

/// `None` for a value of another type than the schema specifies.
fn value(shape: &Shape, json: &Json) -> Option<Value> {
    Some(match shape {
        Shape::Bool => Value::Bool(json.as_bool()?),
        // 7.0 is an integer, too.
        Shape::Integer => Value::I64(match json.as_i64() {
            Some(whole) => whole,
            None => json.as_f64().filter(|it| it.fract() == 0.0 && it.abs() < 1e15)? as i64,
        }),
        Shape::Number => Value::F64(json.as_f64()?),
        Shape::Text => Value::String(json.as_str()?.to_owned()),
        Shape::Bytes => Value::Bytes(STANDARD.decode(json.as_str()?).ok()?),
        Shape::List(item) => {
            let items = json.as_array()?.iter().map(|json| value(item, json));
            Value::Sequence(items.collect::<Option<_>>()?)
        }
        Shape::Object(members) => {
            let object = json.as_object()?;
            let members = members.iter().map(|(name, shape)| {
                let value = match object.get(name) {
                    None | Some(Json::Null) => Value::Null,
                    Some(json) => value(shape, json)?,
                };
                Some((name.clone(), value))
            });
            Value::Struct(members.collect::<Option<_>>()?)
        }
        Shape::Any => Value::String(json.to_string()),
    })
}

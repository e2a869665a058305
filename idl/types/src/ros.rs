//! Converts between descriptors and the type descriptions of ROS 2 (REP 2011), and reads `/clock`.
//!
//! ROS 2 identifies a type by the SHA-256 of its description as JSON, which [`type_hash`] computes.
//! [`from_description`] goes the other way, from what a node's `~/get_type_description` returns.
//!
//! ```
//! let header = tidewire_types::registry().get("std_msgs/msg/Header").expect("it is shipped");
//! assert_eq!(
//!     tidewire_types::ros::type_hash(&header).as_deref(),
//!     Some("RIHS01_f49fb3ae2cf070f793645ff749683ac6b06203e41c891e17701b1cb597ce6a01")
//! );
//! ```

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};
use tidewire_idl::{Definition, Member, Primitive, TypeDescriptor, TypeRef, Value};
use tidewire_text::hex;

// The ids of `type_description_interfaces/msg/FieldType`. A field's id is the sum of its element's
// id, which is below `ARRAY`, and its container's, which is a multiple of `ARRAY`.
const NESTED: u8 = 1;
const STRING: u8 = 17;
const WSTRING: u8 = 18;
const BOUNDED_STRING: u8 = 21;
const BOUNDED_WSTRING: u8 = 22;
const NO_CONTAINER: u8 = 0;
const ARRAY: u8 = 48;
const BOUNDED_SEQUENCE: u8 = 96;
const SEQUENCE: u8 = 144;
const PRIMITIVES: [(u8, Primitive); 14] = [
    (2, Primitive::I8),
    (3, Primitive::U8),
    (4, Primitive::I16),
    (5, Primitive::U16),
    (6, Primitive::I32),
    (7, Primitive::U32),
    (8, Primitive::I64),
    (9, Primitive::U64),
    (10, Primitive::F32),
    (11, Primitive::F64),
    (13, Primitive::Char),
    (14, Primitive::WChar),
    (15, Primitive::Bool),
    (16, Primitive::Octet),
];

/// The type of `/clock`.
pub const CLOCK_TYPE: &str = "rosgraph_msgs::msg::dds_::Clock_";

/// The time in a message of that type, in ns.
pub fn clock_time(payload: &[u8]) -> Option<i64> {
    // The two members follow the 4 bytes of the encapsulation header.
    let seconds = word_at(payload, 4)? as i32;
    let nanoseconds = word_at(payload, 8)?;
    Some(i64::from(seconds) * 1_000_000_000 + i64::from(nanoseconds))
}

/// Reads 32 bits in the byte order that the payload's header names.
fn word_at(payload: &[u8], offset: usize) -> Option<u32> {
    let bytes = *payload.get(offset..)?.first_chunk()?;
    let is_little_endian = payload[1] & 1 == 1;
    Some(if is_little_endian { u32::from_le_bytes(bytes) } else { u32::from_be_bytes(bytes) })
}

/// The hash that ROS 2 computes of a type; `None` if it cannot have that type.
pub fn type_hash(ty: &TypeDescriptor) -> Option<String> {
    // The text is hashed, so its spacing, and the order of keys and of types, must be ROS 2's.
    let mut by_name = BTreeMap::new();
    for (name, definition) in &ty.types {
        let Definition::Struct { base: None, members, .. } = definition else { return None };
        let name = ros_name(name)?;
        let fields = members.iter().map(field_json).collect::<Option<Vec<_>>>()?;
        let text = format!(r#"{{"type_name": "{name}", "fields": [{}]}}"#, fields.join(", "));
        by_name.insert(name, text);
    }

    let root = by_name.remove(&ros_name(&ty.name)?)?;
    let referenced = by_name.into_values().collect::<Vec<_>>().join(", ");
    let text = format!(
        r#"{{"type_description": {root}, "referenced_type_descriptions": [{referenced}]}}"#
    );
    Some(format!("RIHS01_{}", hex(&Sha256::digest(text))))
}

fn field_json(member: &Member) -> Option<String> {
    let (element, container, capacity) = match &member.ty {
        TypeRef::Array { element, dims } if dims.len() == 1 => (&**element, ARRAY, dims[0]),
        TypeRef::Sequence { element, bound: Some(bound) } => (&**element, BOUNDED_SEQUENCE, *bound),
        TypeRef::Sequence { element, bound: None } => (&**element, SEQUENCE, 0),
        single => (single, NO_CONTAINER, 0),
    };
    let id = element_id(element)? + container;
    let length = match element {
        TypeRef::String { bound } | TypeRef::WString { bound } => bound.unwrap_or(0),
        _ => 0,
    };
    let nested = match element {
        TypeRef::Named(name) => ros_name(name)?,
        _ => String::new(),
    };

    let name = &member.name;
    Some(format!(
        r#"{{"name": "{name}", "type": {{"type_id": {id}, "capacity": {capacity}, "string_capacity": {length}, "nested_type_name": "{nested}"}}}}"#
    ))
}

/// `None` for a collection: ROS 2 has none within another, and no arrays of several dimensions.
fn element_id(element: &TypeRef) -> Option<u8> {
    match element {
        TypeRef::Primitive(primitive) => {
            PRIMITIVES.iter().find(|(_, known)| known == primitive).map(|(id, _)| *id)
        }
        TypeRef::String { bound: None } => Some(STRING),
        TypeRef::String { bound: Some(_) } => Some(BOUNDED_STRING),
        TypeRef::WString { bound: None } => Some(WSTRING),
        TypeRef::WString { bound: Some(_) } => Some(BOUNDED_WSTRING),
        TypeRef::Named(_) => Some(NESTED),
        TypeRef::Array { .. } | TypeRef::Sequence { .. } => None,
    }
}

/// The type that a `type_description_interfaces/msg/TypeDescription` describes; `None` if it is
/// incomplete, or has a `long double`.
pub fn from_description(description: &Value) -> Option<TypeDescriptor> {
    let root = description.get("type_description")?;
    let Value::Sequence(referenced) = description.get("referenced_type_descriptions")? else {
        return None;
    };

    let mut types = BTreeMap::new();
    for message in referenced.iter().chain([root]) {
        types.insert(dds_name(message.get("type_name")?)?, message_definition(message)?);
    }
    let name = dds_name(root.get("type_name")?)?;
    let ty = TypeDescriptor { name, types, inexact: BTreeSet::new() };

    let is_usable = tidewire_idl::Codec::new(&ty).is_ok();
    is_usable.then_some(ty)
}

fn message_definition(message: &Value) -> Option<Definition> {
    let Value::Sequence(fields) = message.get("fields")? else { return None };
    let mut members = Vec::new();
    for (id, field) in fields.iter().enumerate() {
        let name = field.get("name")?.as_str()?;
        let ty = field_type(field.get("type")?)?;
        members.push(Member::new(id, name, ty));
    }
    Some(Definition::structure(members))
}

fn field_type(ty: &Value) -> Option<TypeRef> {
    let number = |name| u32::try_from(ty.get(name)?.as_i64()?).ok();
    let id = u8::try_from(number("type_id")?).ok()?;
    let element_id = id % ARRAY;
    let container = id - element_id;

    let element = match element_id {
        NESTED => TypeRef::Named(dds_name(ty.get("nested_type_name")?)?),
        STRING => TypeRef::String { bound: None },
        WSTRING => TypeRef::WString { bound: None },
        BOUNDED_STRING => TypeRef::String { bound: Some(number("string_capacity")?) },
        BOUNDED_WSTRING => TypeRef::WString { bound: Some(number("string_capacity")?) },
        _ => {
            let (_, primitive) = PRIMITIVES.iter().find(|(known, _)| *known == element_id)?;
            TypeRef::Primitive(*primitive)
        }
    };
    Some(match container {
        NO_CONTAINER => element,
        ARRAY => TypeRef::Array { element: element.into(), dims: vec![number("capacity")?] },
        BOUNDED_SEQUENCE => {
            TypeRef::Sequence { element: element.into(), bound: Some(number("capacity")?) }
        }
        SEQUENCE => TypeRef::Sequence { element: element.into(), bound: None },
        _ => return None,
    })
}

fn ros_name(name: &str) -> Option<String> {
    tidewire_qos::names::ros_type(name)
}

fn dds_name(name: &Value) -> Option<String> {
    tidewire_qos::names::dds_type(name.as_str()?)
}

//! Type descriptions of ROS 2 (REP 2011): their hashes, and descriptors from what a node's
//! `~/get_type_description` returns.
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

// The ids of `type_description_interfaces/msg/FieldType`.
const NESTED: u8 = 1;
const STRING: u8 = 17;
const WSTRING: u8 = 18;
const BOUNDED_STRING: u8 = 21;
const BOUNDED_WSTRING: u8 = 22;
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
    let word = |at: usize| {
        let bytes = *payload.get(at..)?.first_chunk()?;
        Some(if payload[1] & 1 == 1 {
            u32::from_le_bytes(bytes)
        } else {
            u32::from_be_bytes(bytes)
        })
    };
    Some(i64::from(word(4)? as i32) * 1_000_000_000 + i64::from(word(8)?))
}

/// The hash that ROS 2 computes of a type; `None` if it cannot have that type.
pub fn type_hash(ty: &TypeDescriptor) -> Option<String> {
    let mut all = BTreeMap::new();
    for (name, definition) in &ty.types {
        let Definition::Struct { base: None, members, .. } = definition else { return None };
        let (name, fields) =
            (ros_name(name)?, members.iter().map(field).collect::<Option<Vec<_>>>()?);
        let text = format!(r#"{{"type_name": "{name}", "fields": [{}]}}"#, fields.join(", "));
        all.insert(name, text);
    }
    let (own, others) =
        (all.remove(&ros_name(&ty.name)?)?, all.into_values().collect::<Vec<_>>().join(", "));
    let text =
        format!(r#"{{"type_description": {own}, "referenced_type_descriptions": [{others}]}}"#);
    Some(format!("RIHS01_{}", hex(&Sha256::digest(text))))
}

fn field(member: &Member) -> Option<String> {
    let (element, container, capacity) = match &member.ty {
        TypeRef::Array { element, dims } if dims.len() == 1 => (&**element, ARRAY, dims[0]),
        TypeRef::Sequence { element, bound: Some(bound) } => (&**element, BOUNDED_SEQUENCE, *bound),
        TypeRef::Sequence { element, bound: None } => (&**element, SEQUENCE, 0),
        single => (single, 0, 0),
    };
    let (id, length, nested) = match element {
        TypeRef::Primitive(own) => (PRIMITIVES.iter().find(|it| it.1 == *own)?.0, None, None),
        TypeRef::String { bound } => (bound.map_or(STRING, |_| BOUNDED_STRING), *bound, None),
        TypeRef::WString { bound } => (bound.map_or(WSTRING, |_| BOUNDED_WSTRING), *bound, None),
        TypeRef::Named(name) => (NESTED, None, Some(ros_name(name)?)),
        TypeRef::Array { .. } | TypeRef::Sequence { .. } => return None,
    };
    let (name, id, length, nested) =
        (&member.name, id + container, length.unwrap_or(0), nested.unwrap_or_default());
    Some(format!(
        r#"{{"name": "{name}", "type": {{"type_id": {id}, "capacity": {capacity}, "string_capacity": {length}, "nested_type_name": "{nested}"}}}}"#
    ))
}

/// The type that a `type_description_interfaces/msg/TypeDescription` describes; `None` if it is
/// incomplete, or has a `long double`.
pub fn from_description(description: &Value) -> Option<TypeDescriptor> {
    let own = description.get("type_description")?;
    let Value::Sequence(others) = description.get("referenced_type_descriptions")? else {
        return None;
    };
    let definition = |one: &Value| {
        let Value::Sequence(fields) = one.get("fields")? else { return None };
        let member = |(id, field): (usize, &Value)| {
            Some(Member::new(id, field.get("name")?.as_str()?, field_type(field.get("type")?)?))
        };
        let members = fields.iter().enumerate().map(member).collect::<Option<_>>()?;
        Some((dds_name(one.get("type_name")?)?, Definition::structure(members)))
    };
    let types = others.iter().chain([own]).map(definition).collect::<Option<_>>()?;
    let ty =
        TypeDescriptor { name: dds_name(own.get("type_name")?)?, types, inexact: BTreeSet::new() };
    tidewire_idl::Codec::new(&ty).ok().map(|_| ty)
}

fn field_type(ty: &Value) -> Option<TypeRef> {
    let number = |name| u32::try_from(ty.get(name)?.as_i64()?).ok();
    let id = u8::try_from(number("type_id")?).ok()?;
    let element = match id % ARRAY {
        NESTED => TypeRef::Named(dds_name(ty.get("nested_type_name")?)?),
        STRING => TypeRef::String { bound: None },
        WSTRING => TypeRef::WString { bound: None },
        BOUNDED_STRING => TypeRef::String { bound: Some(number("string_capacity")?) },
        BOUNDED_WSTRING => TypeRef::WString { bound: Some(number("string_capacity")?) },
        id => TypeRef::Primitive(PRIMITIVES.iter().find(|it| it.0 == id)?.1),
    };
    Some(match id - id % ARRAY {
        0 => element,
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

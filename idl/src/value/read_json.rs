//! Reads JSON into a [`Value`], guided by the [`Plan`] of its type: the compiled descriptor.
//!
//! It takes what [`Value::to_json`] writes, and is lenient with what people write: members may be
//! left out, numbers may stand for enumerations, bitmasks and decimals, and a union's member may
//! stand without its discriminator. Bounds are not checked here, but when the value is encoded.

use serde_json::Value as Json;
use tidewire_text::{Decimal, unhex};

use super::{DISCRIMINATOR, Value};
use crate::cdr::default::{default_of_member, default_of_type, discriminator_value};
use crate::cdr::enumerated::{bitmask_value, enum_value};
use crate::cdr::plan::{NodeId, NodeKind, Plan, StructPlan, UnionPlan};
use crate::cdr::{CdrError, CdrErrorKind, Within};
use crate::descriptor::Primitive;
use crate::fixed::FixedType;
use crate::nearest;

/// This is just below 2^53, beyond which a float may be a rounded integer.
const EXACT_INTEGER_LIMIT: f64 = 9e15;
/// An error quotes no more than this of a string.
const MAX_QUOTED_CHARS: usize = 40;

/// Reads a value whose type is the node `id`.
pub(crate) fn from_json(plan: &Plan, id: NodeId, json: &Json) -> Result<Value, CdrError> {
    match &plan.node(id).kind {
        NodeKind::Primitive(primitive) => read_primitive(*primitive, json),
        NodeKind::Fixed(fixed) => read_decimal(*fixed, json).map(Value::from),
        NodeKind::Enum { name, literals, .. } => {
            Ok(enum_value(read_enum_number(name, literals, json)?, literals))
        }
        NodeKind::Bitmask { flags, .. } => read_bitmask(flags, json),
        NodeKind::String { .. } | NodeKind::WString { .. } => match json {
            Json::String(text) => Ok(Value::String(text.clone())),
            _ => Err(mismatch("a string", json)),
        },
        NodeKind::Sequence { element, .. } | NodeKind::Array { element, .. }
            if matches!(plan.node(*element).kind, NodeKind::Primitive(Primitive::U8)) =>
        {
            read_bytes(json)
        }
        NodeKind::Sequence { element, .. } => read_array(plan, *element, &[None], json),
        NodeKind::Array { element, dims, .. } => {
            let lengths: Vec<_> = dims.iter().map(|dim| Some(*dim as usize)).collect();
            read_array(plan, *element, &lengths, json)
        }
        NodeKind::Struct(structure) => read_struct(plan, structure, json),
        NodeKind::Union(union) => read_union(plan, id, union, json),
    }
}

#[inline]
fn read_struct(plan: &Plan, structure: &StructPlan, json: &Json) -> Result<Value, CdrError> {
    let Json::Object(map) = json else {
        return Err(mismatch(format!("an object with the members of `{}`", structure.name), json));
    };
    for name in map.keys() {
        if !structure.members.iter().any(|member| member.name == *name) {
            let known = structure.members.iter().map(|member| member.name.as_str());
            return Err(CdrError::unknown_member(name, known));
        }
    }

    let mut members = Vec::with_capacity(structure.members.len());
    for member in &structure.members {
        let value = match map.get(&member.name) {
            Some(Json::Null) if member.optional => Ok(Value::Null),
            Some(json) => from_json(plan, member.node, json),
            None => default_of_member(plan, member),
        };
        members.push((member.name.clone(), value.within(&member.name)?));
    }
    Ok(Value::Struct(members))
}

#[inline]
fn read_union(plan: &Plan, id: NodeId, union: &UnionPlan, json: &Json) -> Result<Value, CdrError> {
    let Json::Object(map) = json else {
        return Err(mismatch(format!("an object for union `{}`", union.name), json));
    };
    let given = map.iter().find(|(name, _)| *name != DISCRIMINATOR);
    let discriminator = match (map.get(DISCRIMINATOR), given) {
        (Some(json), _) => from_json(plan, union.discriminator, json).within(DISCRIMINATOR)?,
        (None, Some((name, _))) => implied_discriminator(plan, union, name, json)?,
        (None, None) => return default_of_type(plan, id),
    };

    let chosen = union.choose(discriminator.as_i64().unwrap_or_default());
    let member = match (chosen, given) {
        (Some(case), Some((name, json))) if case.member.name == *name => {
            let value = from_json(plan, case.member.node, json).within(name)?;
            Some((name.clone(), Box::new(value)))
        }
        (_, Some((name, _))) => {
            let expected = match chosen {
                Some(case) => format!("member `{}`", case.member.name),
                None => "no member".to_owned(),
            };
            return Err(CdrError::mismatch(expected, format!("member `{name}`")));
        }
        (Some(case), None) => {
            let value = default_of_member(plan, &case.member)?;
            Some((case.member.name.clone(), Box::new(value)))
        }
        (None, None) => None,
    };
    Ok(Value::Union { discriminator: Box::new(discriminator), member })
}

/// A member that stands alone chooses its first label.
fn implied_discriminator(
    plan: &Plan,
    union: &UnionPlan,
    member: &str,
    json: &Json,
) -> Result<Value, CdrError> {
    let Some(case) = union.cases.iter().find(|case| case.member.name == member) else {
        let known = union.cases.iter().map(|case| case.member.name.as_str());
        return Err(CdrError::unknown_member(member, known));
    };
    let Some(label) = case.labels.first() else {
        return Err(mismatch("\"$discriminator\" beside the default member", json));
    };
    Ok(discriminator_value(plan, union.discriminator, *label))
}

fn read_decimal(fixed: FixedType, json: &Json) -> Result<Decimal, CdrError> {
    match json {
        Json::String(text) => fixed.parse(text),
        Json::Number(number) => match number.as_f64() {
            Some(float) if number.is_f64() => fixed.of_float(float),
            _ => fixed.parse(&number.to_string()),
        },
        _ => Err(mismatch(fixed.expected(), json)),
    }
}

fn read_enum_number(name: &str, literals: &[(String, i32)], json: &Json) -> Result<i32, CdrError> {
    let Json::String(text) = json else {
        return narrow(read_integer(json, "an enumeration")?, "an enumeration");
    };
    if let Some((_, number)) = literals.iter().find(|(literal, _)| literal == text) {
        return Ok(*number);
    }
    // The name of a number unknown to the type is its decimal text.
    if let Ok(number) = text.parse() {
        return Ok(number);
    }

    let near = nearest(text, literals.iter().map(|(literal, _)| literal.as_str()));
    let suggestion = near.map(|near| format!(": did you mean `{near}`?")).unwrap_or_default();
    Err(mismatch(format!("a literal of `{name}`{suggestion}"), json))
}

fn read_integer(json: &Json, expected: &str) -> Result<i128, CdrError> {
    if let Some(signed) = json.as_i64() {
        return Ok(signed.into());
    }
    if let Some(unsigned) = json.as_u64() {
        return Ok(unsigned.into());
    }
    match json.as_f64() {
        // 1e3 and 5.0 are integers too.
        Some(float) if float.fract() == 0.0 && float.abs() < EXACT_INTEGER_LIMIT => {
            Ok(float as i128)
        }
        _ => Err(mismatch(expected, json)),
    }
}

/// Reads an integer of the type `T`, which an error calls `ty`.
fn read_narrow<T: TryFrom<i128>>(json: &Json, ty: &'static str) -> Result<T, CdrError> {
    narrow(read_integer(json, "an integer")?, ty)
}

fn read_primitive(primitive: Primitive, json: &Json) -> Result<Value, CdrError> {
    Ok(match primitive {
        Primitive::Bool => match json {
            Json::Bool(v) => Value::Bool(*v),
            _ => return Err(mismatch("a boolean", json)),
        },
        Primitive::U8 | Primitive::Octet => Value::U8(read_narrow(json, "octet")?),
        Primitive::I8 => Value::I8(read_narrow(json, "int8")?),
        Primitive::I16 => Value::I16(read_narrow(json, "short")?),
        Primitive::U16 => Value::U16(read_narrow(json, "unsigned short")?),
        Primitive::I32 => Value::I32(read_narrow(json, "long")?),
        Primitive::U32 => Value::U32(read_narrow(json, "unsigned long")?),
        Primitive::I64 => Value::I64(read_narrow(json, "long long")?),
        Primitive::U64 => Value::U64(read_narrow(json, "unsigned long long")?),
        Primitive::F32 => Value::F32(read_float(json)? as f32),
        Primitive::F64 => Value::F64(read_float(json)?),
        Primitive::Char | Primitive::WChar => match json {
            Json::String(text) if text.chars().count() == 1 => {
                Value::Char(text.chars().next().unwrap_or('\0'))
            }
            _ => return Err(mismatch("a string of one character", json)),
        },
    })
}

fn read_float(json: &Json) -> Result<f64, CdrError> {
    let value = match json {
        Json::Number(number) => number.as_f64(),
        Json::String(text) => match text.as_str() {
            "NaN" => Some(f64::NAN),
            "Infinity" => Some(f64::INFINITY),
            "-Infinity" => Some(f64::NEG_INFINITY),
            _ => None,
        },
        _ => None,
    };
    value.ok_or_else(|| mismatch("a number", json))
}

fn narrow<T: TryFrom<i128>>(v: i128, ty: &'static str) -> Result<T, CdrError> {
    T::try_from(v).map_err(|_| CdrError::of_value(CdrErrorKind::Range { value: v.to_string(), ty }))
}

fn read_bitmask(flags: &[(String, u16)], json: &Json) -> Result<Value, CdrError> {
    let Json::String(text) = json else {
        let value = narrow(read_integer(json, "a bitmask")?, "a bitmask")?;
        return Ok(bitmask_value(value, flags));
    };
    let mut value = 0u64;
    for name in text.split('|').map(str::trim).filter(|flag| !flag.is_empty()) {
        match flags.iter().find(|(flag, _)| flag == name) {
            Some((_, bit)) => value |= 1u64.checked_shl(u32::from(*bit)).unwrap_or(0),
            None => {
                let known = flags.iter().map(|(flag, _)| flag.as_str());
                return Err(CdrError::unknown_member(name, known));
            }
        }
    }
    Ok(bitmask_value(value, flags))
}

fn read_bytes(json: &Json) -> Result<Value, CdrError> {
    match json {
        Json::String(text) => match unhex(text) {
            Some(bytes) => Ok(Value::Bytes(bytes)),
            None => Err(mismatch("pairs of hexadecimal digits", json)),
        },
        Json::Array(items) => {
            let mut bytes = Vec::with_capacity(items.len());
            for (i, item) in items.iter().enumerate() {
                let byte = read_narrow(item, "octet");
                bytes.push(byte.within_index(i)?);
            }
            Ok(Value::Bytes(bytes))
        }
        _ => Err(mismatch("a hexadecimal string or an array of octets", json)),
    }
}

/// Reads one nested array per dimension. A dimension of `None` may have any length.
fn read_array(
    plan: &Plan,
    element: NodeId,
    dims: &[Option<usize>],
    json: &Json,
) -> Result<Value, CdrError> {
    let Some((outer_dim, inner_dims)) = dims.split_first() else {
        return from_json(plan, element, json);
    };
    let Json::Array(items) = json else { return Err(mismatch("an array", json)) };
    if let Some(length) = *outer_dim
        && length != items.len()
    {
        return Err(mismatch(format!("an array of {length}"), json));
    }
    let mut values = Vec::with_capacity(items.len());
    for (i, item) in items.iter().enumerate() {
        values.push(read_array(plan, element, inner_dims, item).within_index(i)?);
    }
    Ok(Value::Sequence(values))
}

fn describe(json: &Json) -> String {
    match json {
        Json::Null => "null".into(),
        Json::Bool(v) => v.to_string(),
        Json::Number(number) => number.to_string(),
        Json::String(text) => {
            let short: String = text.chars().take(MAX_QUOTED_CHARS).collect();
            format!("{short:?}")
        }
        Json::Array(items) => format!("an array of {}", items.len()),
        Json::Object(_) => "an object".into(),
    }
}

fn mismatch(expected: impl Into<String>, json: &Json) -> CdrError {
    CdrError::mismatch(expected, describe(json))
}

//! Encodes a [`Value`] by walking the [`Plan`] of its type.
//!
//! Values may be made by hand, so shapes, ranges and bounds are checked on the way. Members may be
//! in any order or left out, and a number of another kind is converted if it fits.

use tidewire_text::Decimal;

use super::default::default_of_member;
use super::error::{CdrError, CdrErrorKind, Within};
use super::parameter::{DISCRIMINATOR_ID, length_code_of_size};
use super::plan::{MemberPlan, NodeId, NodeKind, Plan, StructPlan, UnionPlan};
use super::write::Writer;
use crate::descriptor::{Extensibility, Primitive};
use crate::fixed::FixedType;
use crate::value::{DISCRIMINATOR, Value};

fn mismatch(expected: impl Into<String>, found: &Value) -> CdrError {
    CdrError::mismatch(expected, found.kind())
}

pub(crate) fn encode_node(
    plan: &Plan,
    id: NodeId,
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    match (&plan.node(id).kind, value) {
        (NodeKind::Primitive(primitive), _) => encode_primitive(*primitive, value, writer),
        (NodeKind::Fixed(fixed), _) => {
            fixed.write(to_decimal(*fixed, value)?.units, writer);
            Ok(())
        }
        (NodeKind::Enum { name, bytes, literals, .. }, _) => {
            let number = enum_number(name, literals, value)?;
            match bytes {
                1 => writer.i8(narrow(i64::from(number), "an 8-bit enumeration")?),
                2 => writer.i16(narrow(i64::from(number), "a 16-bit enumeration")?),
                _ => writer.i32(number),
            }
            Ok(())
        }
        (NodeKind::Bitmask { bytes, .. }, _) => {
            let Some(bits) = as_integer(value) else { return Err(mismatch("a bitmask", value)) };
            match bytes {
                1 => writer.u8(narrow(bits, "an 8-bit bitmask")?),
                2 => writer.u16(narrow(bits, "a 16-bit bitmask")?),
                4 => writer.u32(narrow(bits, "a 32-bit bitmask")?),
                _ => writer.u64(narrow(bits, "a 64-bit bitmask")?),
            }
            Ok(())
        }
        (NodeKind::String { bound }, Value::String(text)) => {
            check_length(text.len(), *bound)?;
            writer.string(text);
            Ok(())
        }
        (NodeKind::WString { bound }, Value::String(text)) => {
            check_length(text.encode_utf16().count(), *bound)?;
            writer.wstring(text);
            Ok(())
        }
        (NodeKind::String { .. } | NodeKind::WString { .. }, _) => Err(mismatch("a string", value)),
        (NodeKind::Sequence { element, bound }, _) => {
            encode_sequence(plan, *element, *bound, value, writer)
        }
        (NodeKind::Array { element, dims, count }, _) => {
            encode_array(plan, *element, dims, *count, value, writer)
        }
        (NodeKind::Struct(structure), Value::Struct(members)) => {
            encode_struct(plan, structure, members, writer)
        }
        (NodeKind::Struct(structure), _) => {
            Err(mismatch(format!("a struct `{}`", structure.name), value))
        }
        (NodeKind::Union(union), Value::Union { discriminator, member }) => {
            encode_union(plan, union, discriminator, member.as_ref(), writer)
        }
        (NodeKind::Union(union), _) => Err(mismatch(format!("a union `{}`", union.name), value)),
    }
}

fn check_length(length: usize, bound: usize) -> Result<(), CdrError> {
    // The length on the wire has 32 bits, and that of a string counts its terminator too.
    let bound = bound.min(u32::MAX as usize - 1);
    if length > bound {
        return Err(CdrError::of_value(CdrErrorKind::Bound { length, bound }));
    }
    Ok(())
}

/// Any integral value, wide enough for `u64` and `i64`.
fn as_integer(value: &Value) -> Option<i128> {
    match value {
        Value::U64(v) | Value::Bitmask { value: v, .. } => Some(i128::from(*v)),
        Value::F64(_) | Value::F32(_) | Value::Char(_) => None,
        other => other.as_i64().map(i128::from),
    }
}

fn to_decimal(fixed: FixedType, value: &Value) -> Result<Decimal, CdrError> {
    if let Some(text) = value.decimal_text().or(value.as_str()) {
        return fixed.parse(text);
    }
    match value {
        Value::F64(number) => fixed.of_float(*number),
        Value::F32(number) => fixed.parse(&number.to_string()),
        Value::Bool(_) => Err(mismatch(fixed.expected(), value)),
        _ => match as_integer(value) {
            Some(number) => fixed.parse(&number.to_string()),
            None => Err(mismatch(fixed.expected(), value)),
        },
    }
}

/// Converts to a smaller integer type, which the error calls `ty`.
fn narrow<T, F: Copy + ToString>(value: F, ty: &'static str) -> Result<T, CdrError>
where
    T: TryFrom<F>,
{
    T::try_from(value)
        .map_err(|_| CdrError::of_value(CdrErrorKind::Range { value: value.to_string(), ty }))
}

fn enum_number(name: &str, literals: &[(String, i32)], value: &Value) -> Result<i32, CdrError> {
    match value {
        Value::Enum { value, .. } => Ok(*value),
        Value::String(text) => match literals.iter().find(|(literal, _)| literal == text) {
            Some((_, number)) => Ok(*number),
            None => {
                let known = literals.iter().map(|(literal, _)| literal.as_str());
                Err(CdrError::unknown_member(text, known))
            }
        },
        _ => match as_integer(value) {
            Some(number) => narrow(number, "an enumeration"),
            None => Err(mismatch(format!("a literal of `{name}`"), value)),
        },
    }
}

fn encode_primitive(
    primitive: Primitive,
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    // The exact kind first: that is what decoding and JSON make.
    match (primitive, value) {
        (Primitive::Bool, Value::Bool(v)) => writer.bool(*v),
        (Primitive::F64, Value::F64(v)) => writer.f64(*v),
        (Primitive::F32, Value::F32(v)) => writer.f32(*v),
        (Primitive::Char, Value::Char(c)) => {
            writer.u8(narrow(u32::from(*c), "a char (ISO 8859-1)")?)
        }
        (Primitive::WChar, Value::Char(c)) => {
            writer.u16(narrow(u32::from(*c), "a wchar (UTF-16)")?)
        }
        (Primitive::F64, other) => match other.as_f64() {
            Some(v) => writer.f64(v),
            None => return Err(mismatch("a number", value)),
        },
        (Primitive::F32, other) => match other.as_f64() {
            Some(v) => writer.f32(v as f32),
            None => return Err(mismatch("a number", value)),
        },
        (Primitive::Bool | Primitive::Char | Primitive::WChar, _) => {
            let expected = if primitive == Primitive::Bool { "a boolean" } else { "a character" };
            return Err(mismatch(expected, value));
        }
        (_, other) => {
            let Some(v) = as_integer(other) else { return Err(mismatch("an integer", value)) };
            match primitive {
                Primitive::U8 | Primitive::Octet => writer.u8(narrow(v, "octet")?),
                Primitive::I8 => writer.i8(narrow(v, "int8")?),
                Primitive::I16 => writer.i16(narrow(v, "short")?),
                Primitive::U16 => writer.u16(narrow(v, "unsigned short")?),
                Primitive::I32 => writer.i32(narrow(v, "long")?),
                Primitive::U32 => writer.u32(narrow(v, "unsigned long")?),
                Primitive::I64 => writer.i64(narrow(v, "long long")?),
                _ => writer.u64(narrow(v, "unsigned long long")?),
            }
        }
    }
    Ok(())
}

#[inline]
fn encode_sequence(
    plan: &Plan,
    element: NodeId,
    bound: usize,
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    match value {
        // A codec from `Codec::in_place` takes numbers of any size as their bytes.
        Value::Bytes(bytes)
            if let Some(size) = plan.packed_size(element)
                && bytes.len() % size == 0 =>
        {
            let count = bytes.len() / size;
            check_length(count, bound)?;
            writer.count(count);
            writer.packed(size, bytes);
        }
        Value::Bytes(bytes) => {
            let NodeKind::Primitive(Primitive::U8) = plan.node(element).kind else {
                return Err(mismatch("a sequence of other than octets", value));
            };
            check_length(bytes.len(), bound)?;
            writer.seq_u8(bytes);
        }
        Value::Sequence(items) => {
            check_length(items.len(), bound)?;
            let mark =
                if plan.is_primitive(element) { None } else { Some(writer.begin_collection()) };
            writer.count(items.len());
            for (i, item) in items.iter().enumerate() {
                encode_node(plan, element, item, writer).within_index(i)?;
            }
            if let Some(mark) = mark {
                writer.end_collection(mark);
            }
        }
        _ => return Err(mismatch("a sequence", value)),
    }
    Ok(())
}

#[inline]
fn encode_array(
    plan: &Plan,
    element: NodeId,
    dims: &[u32],
    count: usize,
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    match value {
        Value::Bytes(bytes)
            if let Some(size) = plan.packed_size(element)
                && bytes.len() == size * count =>
        {
            writer.packed(size, bytes);
        }
        Value::Bytes(bytes) => {
            let is_octets = matches!(plan.node(element).kind, NodeKind::Primitive(Primitive::U8));
            if !is_octets || bytes.len() != count {
                return Err(mismatch(format!("an array of {count} elements"), value));
            }
            writer.array_u8(bytes);
        }
        _ if plan.is_primitive(element) => encode_dimensions(plan, element, dims, value, writer)?,
        _ => {
            let mark = writer.begin_collection();
            encode_dimensions(plan, element, dims, value, writer)?;
            writer.end_collection(mark);
        }
    }
    Ok(())
}

/// Encodes an array's elements from one nested sequence per dimension.
fn encode_dimensions(
    plan: &Plan,
    element: NodeId,
    dims: &[u32],
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    let Some((length, inner_dims)) = dims.split_first() else {
        return encode_node(plan, element, value, writer);
    };
    match value {
        Value::Sequence(items) if items.len() == *length as usize => {
            for (i, item) in items.iter().enumerate() {
                encode_dimensions(plan, element, inner_dims, item, writer).within_index(i)?;
            }
            Ok(())
        }
        Value::Sequence(items) => {
            Err(CdrError::mismatch(format!("{length} elements"), items.len().to_string()))
        }
        _ => Err(mismatch(format!("an array of {length} elements"), value)),
    }
}

fn encode_struct(
    plan: &Plan,
    structure: &StructPlan,
    values: &[(String, Value)],
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    for (name, _) in values {
        if !structure.members.iter().any(|member| member.name == *name) {
            let known = structure.members.iter().map(|member| member.name.as_str());
            return Err(CdrError::unknown_member(name, known));
        }
    }

    let mark = writer.begin_aggregate(structure.extensibility);
    for (index, member) in structure.members.iter().enumerate() {
        let default;
        let value = match find_member(values, index, &member.name) {
            Some(value) => value,
            None => {
                default = default_of_member(plan, member).within(&member.name)?;
                &default
            }
        };
        let written = if structure.extensibility == Extensibility::Mutable {
            encode_parameter(plan, member, value, writer)
        } else if member.optional {
            encode_optional(plan, member, value, writer)
        } else {
            encode_node(plan, member.node, value, writer)
        };
        written.within(&member.name)?;
    }
    writer.end_aggregate(mark);
    Ok(())
}

/// Decoded values have the type's order, so `likely_index` usually saves the search.
#[inline]
fn find_member<'v>(
    values: &'v [(String, Value)],
    likely_index: usize,
    wanted: &str,
) -> Option<&'v Value> {
    if let Some((name, value)) = values.get(likely_index)
        && name == wanted
    {
        return Some(value);
    }
    values.iter().find(|(name, _)| name == wanted).map(|(_, value)| value)
}

#[inline]
fn encode_optional(
    plan: &Plan,
    member: &MemberPlan,
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    let present = *value != Value::Null;
    let mark = writer.begin_optional(member.id, member.must_understand, present);
    let result = if present { encode_node(plan, member.node, value, writer) } else { Ok(()) };
    writer.end_optional(mark);
    result
}

/// Encodes a member of a mutable type with its header. An absent optional member has none.
fn encode_parameter(
    plan: &Plan,
    member: &MemberPlan,
    value: &Value,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    if member.optional && *value == Value::Null {
        return Ok(());
    }
    let mark = writer.begin_parameter(member.id, member.must_understand, member.length_code);
    encode_node(plan, member.node, value, writer)?;
    writer.end_parameter(mark);
    Ok(())
}

fn encode_union(
    plan: &Plan,
    union: &UnionPlan,
    discriminator: &Value,
    member: Option<&(String, Box<Value>)>,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    let given_name = member.map(|(name, _)| name);
    let default;
    let chosen = match (choose_member(plan, union, discriminator, given_name)?, member) {
        (Some(chosen), Some((_, value))) => Some((chosen, &**value)),
        (Some(chosen), None) => {
            default = default_of_member(plan, chosen)?;
            Some((chosen, &default))
        }
        (None, _) => None,
    };

    let mark = writer.begin_aggregate(union.extensibility);
    if union.extensibility == Extensibility::Mutable {
        let length_code = length_code_of_size(plan.node(union.discriminator).min_size);
        let parameter_mark = writer.begin_parameter(DISCRIMINATOR_ID, true, length_code);
        encode_node(plan, union.discriminator, discriminator, writer).within(DISCRIMINATOR)?;
        writer.end_parameter(parameter_mark);
        if let Some((member, value)) = chosen {
            encode_parameter(plan, member, value, writer).within(&member.name)?;
        }
    } else {
        encode_node(plan, union.discriminator, discriminator, writer).within(DISCRIMINATOR)?;
        if let Some((member, value)) = chosen {
            encode_node(plan, member.node, value, writer).within(&member.name)?;
        }
    }
    writer.end_aggregate(mark);
    Ok(())
}

/// The member that the discriminator chooses. It is an error if the value names another.
#[inline]
fn choose_member<'u>(
    plan: &Plan,
    union: &'u UnionPlan,
    discriminator: &Value,
    given_name: Option<&String>,
) -> Result<Option<&'u MemberPlan>, CdrError> {
    let number = match &plan.node(union.discriminator).kind {
        NodeKind::Enum { name, literals, .. } => {
            i64::from(enum_number(name, literals, discriminator).within(DISCRIMINATOR)?)
        }
        _ => match discriminator.as_i64() {
            Some(number) => number,
            None => return Err(mismatch("an integer", discriminator).within(DISCRIMINATOR)),
        },
    };
    let member = union.choose(number).map(|case| &case.member);

    let chosen_name = member.map(|member| &member.name);
    if let Some(name) = given_name
        && chosen_name != given_name
    {
        let expected = match chosen_name {
            Some(chosen) => format!("member `{chosen}`, which discriminator {number} chooses"),
            None => format!("no member: discriminator {number} chooses none"),
        };
        return Err(CdrError::mismatch(expected, format!("member `{name}`")));
    }
    Ok(member)
}
